import assert from "node:assert/strict";
import { type LeaseRecord, parseLease } from "../../../../lib/cluster/lease/lease.ts";
import { LeaseMarks } from "../../../../lib/cluster/lease/lease_marks.ts";
import { LeaseWatch } from "../../../../lib/cluster/lease/lease_watch.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { createMarker } from "../../../../lib/volume/disk/marker_file.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { beforeEachCall } from "../../../support/volumes/intercept.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";

const DURATION_MS = 8000;
const POLL_MS = 250;

/** An observer of leases that the test renews. */
class World {
  readonly clock = new SimulatedClock();
  readonly disk = new SimulatedDisk({ random: new SeededRandom(1), clock: this.clock, syncTurns: 1 });
  readonly dead = new Set<string>();
  /** What the observer has accessed. */
  readonly paths: string[] = [];
  readonly watch = new LeaseWatch<LeaseRecord>({
    durationMs: DURATION_MS,
    disk: beforeEachCall(this.disk, (_, path) => this.paths.push(path)),
    clock: this.clock,
    folder: "/data/brokers",
    parse: parseLease,
    isGone: ({ holder }) => Promise.resolve(this.dead.has(holder)),
  });

  static async make(): Promise<World> {
    const world = new World();
    await world.disk.makeFolder("/data/brokers");
    return world;
  }

  async renew(holder: string, renewals: number, more: Partial<LeaseRecord> = {}): Promise<void> {
    await replaceJson(this.disk, `/data/brokers/${holder}.json`, {
      holder,
      incarnation: holder,
      epoch: 1,
      durationMs: DURATION_MS,
      renewals,
      released: false,
      process: { host: holder, bootMs: 0, address: "" },
      ...more,
    });
  }

  /** Looks again and again for so long. */
  async look(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += POLL_MS) {
      this.clock.advance(POLL_MS);
      await this.watch.observe();
    }
  }

  alive(): string[] {
    return this.watch.observations().filter(({ alive }) => alive).map(({ record }) => record.holder).sort();
  }
}

Deno.test("A broker counts as alive until its lease has been observed unchanged for its duration", async () => {
  const world = await World.make();
  await world.renew("a", 1);
  await world.renew("b", 1, { durationMs: 2 * DURATION_MS });
  await world.watch.observe();
  await world.look(DURATION_MS - POLL_MS);
  assert.deepEqual(world.alive(), ["a", "b"]);
  await world.renew("a", 2);
  await world.look(DURATION_MS - POLL_MS);
  assert.deepEqual(world.alive(), ["a", "b"]);
  await world.look(POLL_MS * 2);
  assert.deepEqual(world.alive(), []);
  await world.renew("b", 2);
  await world.look(POLL_MS);
  assert.deepEqual(world.alive(), ["b"]);
});

Deno.test("After a gap in observation, each lease gets its full duration again", async () => {
  const world = await World.make();
  await world.renew("a", 1);
  await world.look(POLL_MS);
  world.clock.advance(10 * DURATION_MS);
  await world.watch.observe();
  assert.deepEqual(world.alive(), ["a"]);
  await world.look(DURATION_MS - POLL_MS);
  assert.deepEqual(world.alive(), ["a"]);
  await world.look(POLL_MS);
  assert.deepEqual(world.alive(), []);
});

Deno.test("A broker that released its lease, or whose process is gone, counts as dead before the expiry", async () => {
  const world = await World.make();
  for (const holder of ["a", "b", "c"]) await world.renew(holder, 1);
  await world.watch.observe();
  await world.renew("a", 1, { released: true });
  world.dead.add("b");
  await world.look(POLL_MS);
  assert.deepEqual(world.alive(), ["b", "c"], "whether one has died is looked at when it is overdue");
  await world.look(DURATION_MS / 2);
  assert.deepEqual(world.alive(), ["c"]);
});

Deno.test("A released lease is not read again until a successor has claimed an epoch", async () => {
  const world = await World.make();
  const marks = new LeaseMarks(world.disk, "/data/brokers/a.json");
  await marks.claim(1);
  // An upgraded volume may have this mark, which is no claim.
  await marks.claim(2 ** 53);
  await world.renew("a", 1, { released: true });
  await world.watch.observe();
  world.paths.length = 0;
  await world.look(DURATION_MS);
  assert.deepEqual(new Set(world.paths), new Set(["/data/brokers"]));
  await marks.claim(2);
  await world.look(POLL_MS);
  await world.renew("a", 0, { epoch: 2 });
  await world.look(POLL_MS);
  assert.deepEqual(world.alive(), ["a"]);
});

Deno.test("A wall clock jump or an unreadable lease does not change a holder's liveness", async () => {
  const world = await World.make();
  await world.renew("a", 1);
  await world.look(POLL_MS);
  world.clock.jumpWall(600_000);
  await world.look(POLL_MS);
  world.clock.jumpWall(-1_200_000);
  await replaceFile(world.disk, "/data/brokers/a.json", new TextEncoder().encode("{"));
  await world.look(POLL_MS);
  assert.deepEqual(world.alive(), ["a"]);
  world.disk.faults = { ...world.disk.faults, names: 1 };
  await assert.rejects(world.watch.observe(), { name: "DiskError" });
  assert.deepEqual(world.alive(), ["a"]);
});

Deno.test("A broker counts as dead only after the expiry of its lease is marked on the volume", async () => {
  const world = await World.make();
  await world.renew("a", 1);
  world.disk.faults = { ...world.disk.faults, noSpace: 1 };
  await world.look(2 * DURATION_MS);
  assert.deepEqual(world.alive(), ["a"]);
  world.disk.calm();
  await world.look(POLL_MS);
  assert.deepEqual(world.alive(), []);
  await world.disk.stat("/data/brokers/a.json.1.expired");
});

Deno.test("LeaseWatch.isComplete is false until a lease that was never readable has expired", async () => {
  const world = await World.make();
  await createMarker(world.disk, "/data/brokers/a.json");
  await world.look(DURATION_MS);
  assert.equal(world.watch.isComplete, false);
  await world.look(POLL_MS);
  assert.equal(world.watch.isComplete, true);
});

Deno.test("LeaseWatch ignores a slow poll's released lease once it has seen a newer session", async () => {
  const world = await World.make();
  await world.renew("a", 9, { released: true });
  await world.renew("b", 1);
  const readFile = world.disk.readFile.bind(world.disk);
  const slowRead = Promise.withResolvers<void>();
  world.disk.readFile = (path) =>
    path.endsWith("b.json") ? slowRead.promise.then(() => readFile(path)) : readFile(path);
  const slow = world.watch.observe();
  await world.disk.settle();
  world.disk.readFile = readFile;
  await world.renew("a", 0, { epoch: 2 });
  await world.watch.observe();
  slowRead.resolve();
  await slow;
  assert.deepEqual(world.alive(), ["a", "b"]);
});

Deno.test("A late release of an older lease epoch does not end the current session before its expiry", async () => {
  const world = await World.make();
  await world.renew("a", 1, { epoch: 2 });
  await world.look(POLL_MS);
  await world.renew("a", 9, { released: true });
  await world.look(DURATION_MS - POLL_MS);
  assert.deepEqual(world.alive(), ["a"]);
  await world.look(3 * POLL_MS);
  assert.deepEqual(world.alive(), []);
});
