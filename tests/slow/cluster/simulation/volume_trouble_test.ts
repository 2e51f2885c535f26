/**
 * Brokers on a volume with lasting trouble. The swarm checks that nothing is lost; these schedules also check that what is
 * not hit goes on, and that the rest comes back by itself.
 */

import assert from "node:assert/strict";
import { sleep } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { SCHEMA_SHARDS } from "../../../../lib/cluster/membership/shard_layout.ts";
import { workerId } from "../../../../lib/cluster/membership/worker_ids.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { exists } from "../../../../lib/volume/disk/exists.ts";
import { Ballast } from "../../../../lib/volume/isolation/ballast.ts";
import { ClusterWorld, commitOffset, type WorldOptions } from "../../../quick/cluster/simulation/cluster_world.ts";
import { forEachSeed, isReplay } from "../../../support/seeds.ts";

const SESSION_MS = 3000;

/** A batch of this size is synced in its own segment, and not in the write-ahead log. */
const BYPASSING_WAL_BYTES = 80_000;

/** Brokers with the topic `healthy`. Their number follows from the seed. */
class World extends ClusterWorld {
  readonly nodeIds = [0, 1, 2].slice(0, 1 + this.seed % 3);

  async until(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const endMs = this.clock.monotonicMs() + 20 * SESSION_MS;
    while (!await condition()) {
      assert.ok(this.clock.monotonicMs() < endMs, `waited in vain for ${what}`);
      await this.pass(100);
    }
  }

  async startAll(): Promise<void> {
    for (const process of [...this.processes.values()]) this.kill(process);
    for (const nodeId of this.nodeIds) this.start(nodeId);
    await this.until("the start", () => this.nodeIds.every((nodeId) => this.processes.get(nodeId)?.leads));
  }

  async create(topic: string, partitions: number): Promise<void> {
    this.createTopic(this.processes.get(0)!, topic, partitions);
    await this.until(topic, async () => await this.write(topic, partitions) === partitions);
  }

  /** Writes to the first partitions of a topic. Returns how many records are acknowledged within `withinMs`. */
  async write(topic: string, partitions: number, { bytes = 0, withinMs = 50 } = {}): Promise<number> {
    const before = this.acknowledged;
    for (let index = 0; index < partitions; index++) {
      for (const leader of this.leaders(topic, index)) this.produce(leader, topic, index, bytes);
    }
    await this.pass(withinMs);
    return this.acknowledged - before;
  }

  async isReadable(): Promise<boolean> {
    const before = this.reads;
    for (const leader of this.leaders("healthy", 0)) this.consume(leader, "healthy", 0, 0);
    await this.pass(20);
    return this.reads > before;
  }

  /** The epochs of the sessions, the controller, and the shards that have a journal. The registry has none here. */
  epochs(): number[] {
    const nodes = this.nodeIds.map((nodeId) => this.processes.get(nodeId)!.node!);
    const { controllerEpoch, coordinators = [] } = nodes[0].assignment.latest!;
    return [
      ...nodes.map(({ membership }) => membership.brokerEpoch),
      controllerEpoch,
      ...coordinators.filter(({ topic }) => topic !== SCHEMA_SHARDS).map(({ epoch }) => epoch),
    ];
  }

  /** For longer than a session: reads work, no epoch rises, and, with `writes`, a write takes less than a second. */
  async goesOn(epochs: number[], { writes }: { writes: boolean }): Promise<void> {
    for (let round = 0; round < 6; round++) {
      assert.ok(await this.isReadable(), "a read");
      if (writes) assert.equal(await this.write("healthy", 1, { withinMs: 900 }), 1, "a write");
      else await this.pass(900);
    }
    assert.deepEqual(this.epochs(), epochs);
  }
}

function simulation(name: string, options: WorldOptions, run: (world: World) => Promise<void>): void {
  Deno.test(name, async () => {
    await forEachSeed(3, async (seed) => {
      const world = new World(seed, SESSION_MS, {}, { isGuarded: true, ...options });
      try {
        await world.prepare();
        await world.startAll();
        await world.create("healthy", 1);
        await world.pass(2 * SESSION_MS);
        await run(world);
        await world.until("writes", async () => await world.write("healthy", 1) > 0);
        await world.verifyAfterRestart();
      } finally {
        if (isReplay) console.log(world.log.join("\n"));
      }
    });
  });
}

for (const hidesCapacity of [false, true]) {
  const name = hidesCapacity ? "A quota that free space does not show" : "A full volume";
  // The ballast grows after a commit, so it must hold one, which is 90 KB here.
  const options = { settings: { "log.dir.ballast.bytes": 128 * 1024 } };
  simulation(`${name} stops producers only, through a restart, until records are deleted`, options, async (world) => {
    await world.create("large", 3);
    const epochs = world.epochs();
    world.disk.capacityBytes = 2 * 1024 * 1024;
    world.trouble.hidesCapacity = hidesCapacity;
    await world.pass(1000);
    const fill = () => world.until("refusals", async () => await world.write("large", 3, { bytes: 30_000 }) === 0);
    await fill();
    await world.goesOn(epochs, { writes: false });
    await fill();
    await world.startAll();
    await world.until("reads", () => world.isReadable());
    await world.until("room", async () => {
      for (const index of [0, 1, 2]) {
        for (const leader of world.leaders("large", index)) world.deleteRecords(leader, "large", index);
      }
      await world.pass(50); // a concurrent write would keep the active segment
      return await world.write("large", 3, { bytes: 200_000 }) === 3;
    });
  });
}

simulation("Hung partitions do not block others, even if they outnumber the threads", {}, async (world) => {
  const count = 40 * world.nodeIds.length;
  await world.create("sick", count);
  const epochs = world.epochs();
  world.trouble.hangs = /\/sick/;
  assert.equal(await world.write("sick", count, { bytes: BYPASSING_WAL_BYTES }), 0);
  await world.goesOn(epochs, { writes: true });
  await world.pass(30_000); // the controller rereads all topics
  await world.create("new", 3);
  world.trouble.end();
  await world.until("the hung partitions", async () => await world.write("sick", count) === count);
});

simulation("A hung data folder blocks no other", { otherFolders: ["/other"] }, async (world) => {
  const count = 80 * world.nodeIds.length;
  await world.create("spread", count);
  const epochs = world.epochs();
  world.trouble.hangs = /^\/other/;
  assert.equal(await world.write("spread", count), count / 2);
  await world.goesOn(epochs, { writes: true });
  await world.create("new", 3);
  await world.startAll();
  await world.until("reads after a restart", () => world.isReadable());
  world.trouble.end();
  await world.until("the hung partitions", async () => await world.write("spread", count) === count);
});

simulation("A broker retries an assignment that it could not apply because of a read error", {}, async (world) => {
  const { topics } = world.processes.get(world.nodeIds.at(-1)!)!.node!.metadata;
  const reloadEach = topics.reloadEach.bind(topics);
  const exists = () => world.processes.get(0)!.node!.metadata.topics.get("new") !== undefined;
  topics.reloadEach = (names) => exists() ? Promise.reject(new DiskError("io", "read", "new")) : reloadEach(names);
  world.clock.schedule(1000, () => topics.reloadEach = reloadEach);
  await world.create("new", 6);
});

simulation("A partition that cannot be read does not stop the controller", {}, async (world) => {
  await world.create("sick", 1);
  world.trouble.fails = /\/sick\/0/;
  for (let round = 0; round < 4; round++) await world.write("sick", 1, { withinMs: 1000 });
  await world.create("new", 3);
  world.trouble.end();
});

simulation("Partitions are readable under a new session although a group journal hangs", {}, async (world) => {
  world.trouble.hangs = /\/groups\//;
  await world.startAll();
  for (const { gate } of world.processes.values()) gate.pause();
  await world.pass(SESSION_MS + 100);
  for (const { gate } of world.processes.values()) gate.resume();
  await world.until("reads", () => world.isReadable());
  world.trouble.end();
});

simulation("An assignment that arrives before its session is durable is applied", {}, async (world) => {
  world.trouble.isReadOnly = true;
  await world.pass(2 * SESSION_MS);
  world.trouble.end();
  // Removing the claim of the first session is the last step of starting the second.
  world.trouble.hangs = /\.json\.1$/;
  await world.pass(SESSION_MS * 0.8);
  world.trouble.end();
});

simulation("No session expires while syncs take 250 ms", {}, async (world) => {
  await world.create("busy", 100);
  const epochs = world.epochs();
  world.trouble.syncMs = 250;
  for (let round = 0; round < 20; round++) await world.write("busy", 100, { withinMs: 250 });
  world.trouble.end();
  await world.pass(500);
  await world.goesOn(epochs, { writes: true });
});

simulation(
  "Nothing is acknowledged while the volume is read-only, and the cluster recovers afterwards",
  {},
  async (world) => {
    world.trouble.isReadOnly = true;
    for (let round = 0; round < 6; round++) assert.equal(await world.write("healthy", 1, { withinMs: 1000 }), 0);
    world.trouble.end();
  },
);

simulation("Wall clock jumps of hours end no session and lose no write", {}, async (world) => {
  const epochs = world.epochs();
  for (const hours of [1, -5, 24, 1]) {
    const writing = world.write("healthy", 1, { withinMs: 100 });
    for (const { gate } of world.processes.values()) gate.jumpWall(hours * 3_600_000);
    assert.equal(await writing, 1);
    await world.pass(world.random.below(SESSION_MS));
  }
  await world.goesOn(epochs, { writes: true });
});

simulation("Emptied control files are restored, and no epoch decreases", {}, async (world) => {
  const files = ["controller.lease", "assignment.json", ...world.nodeIds.map((nodeId) => `brokers/${nodeId}.json`)];
  const epochs = world.epochs();
  for (const file of files) await world.empty(file);
  await world.goesOn(epochs, { writes: true });
  for (const process of [...world.processes.values()]) world.kill(process);
  for (const file of files) await world.empty(file);
  await world.startAll();
  assert.ok(world.epochs().every((epoch, at) => epoch > epochs[at]), `${world.epochs()} after ${epochs}`);
});

simulation("A topic whose deletion hangs and then fails never leaves the assignment", {}, async (world) => {
  await world.create("kept", 2);
  const { assignment, metadata: { topics } } = world.processes.get(0)!.node!;
  // The leaders may know the topic before this broker does.
  await world.until("the assignment", () => assignment.entryOf("kept", 1) !== undefined);
  world.trouble.hangs = /\/\.deleted$/;
  const deleting = topics.delete(topics.get("kept")!);
  for (let second = 0; second < 6; second++) {
    await world.pass(1000);
    assert.ok(assignment.entryOf("kept", 1));
  }
  world.trouble.end();
  world.trouble.fails = /\/\.deleted$/;
  await world.pass(100);
  assert.notEqual(await deleting, null);
  world.trouble.end();
  await world.until("the topic", async () => await world.write("kept", 2) === 2);
});

simulation("A topic folder that can be read but not changed does not stop the controller", {}, async (world) => {
  await world.create("sick", 1);
  const { membership, metadata: { topics } } = world.processes.get(0)!.node!;
  await Promise.all([topics.reload("sick"), world.pass(500)]);
  world.trouble.hangs = /\/sick\/\.probe/;
  void membership.report.topicChanged("sick");
  await world.pass(500);
  await world.create("new", 3);
  world.trouble.end();
});

simulation("A data folder that rejects new partitions blocks only the topic placed in it", {
  otherFolders: ["/other"],
}, async (world) => {
  world.trouble.hangs = /^\/other\/[0-9a-f-]{36}/;
  world.createTopic(world.processes.get(0)!, "first", 2);
  await world.pass(2 * SESSION_MS);
  for (let count = 0; count < 64; count++) world.createTopic(world.processes.get(0)!, `t${count}`, 2);
  await world.until("the topics", () => world.processes.get(0)!.node!.metadata.topics.size === 65);
  world.trouble.end();
});

simulation("A topic stays marked as possibly stale until a reload succeeds", {}, async (world) => {
  await world.create("sick", 1);
  const { topics } = world.processes.get(0)!.node!.metadata;
  const { reload } = topics;
  topics.reload = () => sleep(world.clock, 500).then(() => Promise.reject(new DiskError("hung", "read", "sick")));
  await Promise.all([topics.reloadEach(["sick"]), world.pass(600)]);
  for (let step = 0; step < 40; step++) {
    await world.pass(100);
    assert.ok(topics.isInDoubt("sick"));
  }
  topics.reload = reload;
  await world.until("the reread", () => !topics.isInDoubt("sick"));
});

simulation("A drain moves hung partitions and shards, whose writes are then never acknowledged", {}, async (world) => {
  if (world.nodeIds.length === 1) return;
  await world.create("sick", 6);
  const { assignment, membership, coordinators: { groups } } = world.processes.get(0)!.node!;
  const groupId = [..."abcdefghijkl"].find((id) => groups.of(id).availability === ErrorCode.NONE)!;
  world.trouble.hangs = /\/sick\/\d\/.*log|\/groups\//;
  for (let index = 0; index < 6; index++) world.produce(world.processes.get(0)!, "sick", index);
  const committing = commitOffset(groups, groupId, { name: "sick" });
  await world.pass(100);
  world.trouble.hangs = null;
  void membership.report.drain(true);
  await world.until("the drain", () => assignment.duties().length === 0);
  await world.until("the new leaders", async () => await world.write("sick", 6) === 6);
  const after = world.acknowledged;
  world.trouble.end();
  await world.pass(500);
  assert.deepEqual([world.acknowledged, await committing], [after, ErrorCode.COORDINATOR_NOT_AVAILABLE]);
});

simulation("A broker removes the ballast of the workers that it no longer has", {}, async (world) => {
  const paths = [workerId(0, 1), workerId(9, 1), 9].map((nodeId) => Ballast.of(world.disk, "/data", nodeId).path);
  for (const path of paths) await (await world.disk.open(path, "create")).close();
  await world.startAll();
  assert.deepEqual(await Promise.all(paths.map((path) => exists(world.disk, path))), [false, true, true]);
});
