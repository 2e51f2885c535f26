/**
 * Three whole brokers change the same topics at once, and are killed and paused in the middle of that. Each change of
 * a topic's settings increments a counter, so a lost update shows as a value that is answered twice.
 */

import assert from "node:assert/strict";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../../../lib/base/errors.ts";
import type { ClusterNode } from "../../../../lib/broker/join_cluster.ts";
import { stateOf, type Topic, type Topics } from "../../../../lib/cluster/topics/topic_registry.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { ClusterWorld, commitOffset } from "../../../quick/cluster/simulation/cluster_world.ts";
import { loadState } from "../../../support/brokers/cluster_state.ts";
import { forEachSeed, isReplay } from "../../../support/seeds.ts";

const SESSION_MS = 1000;
const NODES = [0, 1, 2];

const counterOf = ({ overrides }: Topic) => Number(overrides.get("flush.ms") ?? 0);

async function play(world: ClusterWorld): Promise<number> {
  const { random } = world;
  const answered: Topic[] = [];
  const counted: string[] = [];
  /** Whether the deletion was answered, by topic id. */
  const deletions = new Map<string, boolean>();

  const change = async ({ metadata: { topics } }: ClusterNode, name: string) => {
    const topic = topics.get(name);
    const leaders = new Map();
    let outcome: Topic | Refusal;
    if (topic === undefined) {
      outcome = await topics.create(
        name,
        () => ({ name, partitionCount: 2, replicationFactor: 1, overrides: new Map(), leaders }),
      );
    } else if (random.chance(0.1)) {
      if (!deletions.has(topic.topicId)) deletions.set(topic.topicId, false);
      if (await topics.delete(topic) === null) deletions.set(topic.topicId, true);
      return;
    } else if (random.chance(0.2)) {
      const count = topic.partitionCount + 2;
      outcome = await topics.addPartitions(
        topic,
        count,
        ({ partitionCount }) => partitionCount < count ? { leaders } : refuse(ErrorCode.INVALID_PARTITIONS, ""),
      );
    } else {
      outcome = await topics.configure(topic, (present) => new Map([["flush.ms", counterOf(present) + 1]]));
      if (!isRefusal(outcome)) counted.push(`${outcome.topicId} ${counterOf(outcome)}`);
    }
    if (!isRefusal(outcome)) answered.push(outcome);
  };
  const startMissing = () =>
    NODES.filter((nodeId) => !world.processes.has(nodeId)).forEach((nodeId) => world.start(nodeId));

  await world.prepare();
  for (let round = 0; round < 20; round++) {
    startMissing();
    await world.pass(random.below(SESSION_MS));
    const name = random.pick(["t", "a.b", "a_b"]);
    const running = [...world.processes.values()].filter(({ gate, leads }) => leads && gate.isRunning);
    for (const { node } of running) void change(node!, name);
    if (running.length === 0 || random.chance(0.5)) continue;
    await world.pass(random.below(6));
    const victim = random.pick(running);
    world.clock.advance(3);
    await world.pause(victim, random.below(800));
    if (random.chance(0.5)) world.kill(victim);
    else world.clock.schedule(random.below(3 * SESSION_MS), () => victim.gate.resume());
  }
  for (let second = 0; second < 10; second++) {
    startMissing();
    await world.pass(SESSION_MS);
  }

  const { topics: stored } = await loadState({ disk: world.disk, clock: world.clock, dataFolder: "/data", nodeId: 9 });
  assert.equal(new Set(counted).size, counted.length, "an update was lost");
  assert.ok(stored.namesLike("a_b").length <= 1, "names collide");
  for (const topic of answered) {
    const found = stored.getById(topic.topicId);
    if (found === undefined) assert.ok(deletions.has(topic.topicId), `${topic.name} was lost`);
    else {
      assert.ok(
        !deletions.get(topic.topicId) && found.partitionCount >= topic.partitionCount &&
          counterOf(found) >= counterOf(topic),
        `a change of ${topic.name} was undone`,
      );
    }
  }
  const picture = (topics: Topics) => Array.from(topics.all(), (topic) => `${topic.topicId} ${stateOf(topic)}`).sort();
  for (const { node, nodeId } of world.processes.values()) {
    assert.deepEqual(picture(node!.metadata.topics), picture(stored), `broker ${nodeId} is out of date`);
  }
  for (const { name, partitionCount } of stored.all()) {
    for (let index = 0; index < partitionCount; index++) {
      assert.equal(world.leaders(name, index).length, 1, `leaders of ${name}/${index}`);
    }
  }
  return answered.length;
}

Deno.test("Brokers that die or pause while they change topics lose no acknowledged change, and end up agreeing", async () => {
  let answered = 0;
  await forEachSeed(12, async (seed) => {
    const world = new ClusterWorld(seed, SESSION_MS);
    world.disk.isWindows = seed % 3 === 2;
    answered += await play(world).finally(() => isReplay && console.log(world.log.join("\n")));
  });
  assert.ok(answered > 0);
});

Deno.test("A change reaches the other brokers even if its broker dies before announcing it", async () => {
  const world = new ClusterWorld(1, SESSION_MS);
  await world.prepare();
  for (const nodeId of NODES) world.start(nodeId);
  await world.pass(3 * SESSION_MS);
  world.createTopic(world.processes.get(0)!, "t", 1);
  await world.pass(2 * SESSION_MS);
  // This registry has no listeners, so it writes the change and tells nobody.
  const { topics } = await loadState({ disk: world.disk, clock: world.clock, dataFolder: "/data", nodeId: 2 });
  await topics.configure(topics.get("t")!, () => new Map([["flush.ms", 7]]));
  world.kill(world.processes.get(2)!);
  await world.pass(5 * SESSION_MS);
  assert.deepEqual(Array.from(world.processes.values(), ({ node }) => counterOf(node!.metadata.topics.get("t")!)), [
    7,
    7,
  ]);
});

/** Three brokers, a topic `t`, and an offset in it of the group `g`. */
async function withOffset() {
  const world = new ClusterWorld(1, SESSION_MS, {}, { isOneMachine: true });
  await world.prepare();
  for (const nodeId of NODES) world.start(nodeId);
  await world.pass(3 * SESSION_MS);
  world.createTopic(world.processes.get(0)!, "t", 3);
  await world.pass(3 * SESSION_MS);
  const nodes = NODES.map((nodeId) => world.processes.get(nodeId)!.node!);
  const coordinator = nodes.find(({ coordinators }) => coordinators.groups.of("g").availability === ErrorCode.NONE)!;
  const topic = coordinator.metadata.topics.get("t")!;
  assert.deepEqual(await commitOffset(coordinator.coordinators.groups, "g", topic), [ErrorCode.NONE]);
  return { world, nodes, coordinator, topic };
}

Deno.test("DeleteTopics times out, and recreation waits, while any broker still serves the topic", async () => {
  const { world, nodes, topic } = await withOffset();
  const slow = nodes.find(({ assignment, membership }) => assignment.controllerId !== membership.nodeId)!;
  const [first, second] = nodes.filter((node) => node !== slow);
  const caughtUp = Promise.withResolvers<void>();
  const reloadEach = slow.metadata.topics.reloadEach.bind(slow.metadata.topics);
  slow.metadata.topics.reloadEach = (names) => caughtUp.promise.then(() => reloadEach(names));
  const deleting = first.metadata.topics.delete(topic, 3000);
  await world.pass(4000);
  assert.equal((await deleting)?.errorCode, ErrorCode.REQUEST_TIMED_OUT);
  world.createTopic(world.processes.get(second.membership.nodeId)!, "t", 1);
  await world.pass(3000);
  assert.deepEqual(
    [slow.metadata.topics.get("t")?.topicId, second.metadata.topics.get("t")],
    [topic.topicId, undefined],
  );
  caughtUp.resolve();
  await world.pass(2000);
  assert.deepEqual(nodes.map(({ metadata }) => metadata.topics.get("t")?.partitionCount), [1, 1, 1]);
});

/** Replaces a topic with an empty one, as a restore in place does. */
function replace({ metadata: { topics } }: ClusterNode, { name, topicId, partitionCount, overrides }: Topic) {
  const done = () => Promise.resolve();
  const content = { replaces: topicId, write: done, beforeCommit: done, overrides: () => overrides };
  return topics.create(
    name,
    () => ({ name, partitionCount, replicationFactor: 1, overrides, leaders: new Map(), content }),
  );
}

/** Three brokers on Windows, each with a file of the topic `t` open. */
async function openOnWindows() {
  const given = await withOffset();
  given.world.disk.isWindows = true;
  for (const index of [0, 1, 2]) {
    void given.world.leaders("t", index)[0].node!.storage.partitions.get("t", index)!.opened();
  }
  await given.world.pass(SESSION_MS);
  const names = async (folder: string) => (await given.world.disk.list(folder)).map(({ name }) => name);
  return { ...given, names };
}

Deno.test("On Windows, a topic whose files other brokers have open is deleted", async () => {
  const { world, nodes, topic, names } = await openOnWindows();
  const deleting = nodes[1].metadata.topics.delete(topic);
  await world.pass(3 * SESSION_MS);
  assert.equal(await deleting, null);
  assert.deepEqual(
    [(await names("/data")).includes("t"), await names("/data/.deleted")],
    [false, [
      `t-${topic.topicId}`,
    ]],
  );
});

Deno.test("On Windows, a topic whose files other brokers have open is restored in place", async () => {
  const { world, nodes, topic } = await openOnWindows();
  const restoring = replace(nodes[1], topic);
  await world.pass(3 * SESSION_MS);
  const { topicId } = await restoring as Topic;
  assert.deepEqual(nodes.map(({ metadata }) => metadata.topics.get("t")?.topicId), Array(3).fill(topicId));
  assert.notEqual(topicId, topic.topicId);
});

Deno.test("On Windows, a deletion is final while another program has a file open, and the next start completes it", async () => {
  const { world, nodes, topic, names } = await openOnWindows();
  const file = await world.disk.open("/data/t/0/manifest.json", "read");
  const deleting = nodes[1].metadata.topics.delete(topic);
  await world.pass(3 * SESSION_MS);
  assert.deepEqual([await deleting, nodes.flatMap(({ metadata }) => metadata.topics.get("t") ?? [])], [null, []]);
  await file.close();
  await world.verifyAfterRestart();
  assert.equal((await names("/data")).includes("t"), false);
});

Deno.test("A topic that is restored in place gets no leaders while any broker still serves the former one", async () => {
  const { world, nodes, topic } = await withOffset();
  const slow = nodes.find(({ assignment, membership }) => assignment.controllerId !== membership.nodeId)!;
  const caughtUp = Promise.withResolvers<void>();
  const reloadEach = slow.metadata.topics.reloadEach.bind(slow.metadata.topics);
  slow.metadata.topics.reloadEach = (names) => caughtUp.promise.then(() => reloadEach(names));
  const ledIds = () =>
    [0, 1, 2].flatMap((index) => nodes.flatMap(({ storage }) => storage.partitions.get("t", index)?.topicId ?? []));
  let restored: Topic | Refusal | undefined;
  void replace(nodes.find((node) => node !== slow)!, topic).then((outcome) => restored = outcome);
  await world.pass(5000);
  assert.deepEqual([restored, ledIds()], [undefined, [topic.topicId]]);
  caughtUp.resolve();
  await world.pass(2000);
  assert.deepEqual(ledIds(), Array(3).fill((restored as Topic).topicId));
});

Deno.test("A broker that cannot read a restored topic takes no offsets for the former one", async () => {
  const { world, nodes, topic } = await withOffset();
  const sick = nodes.find(({ assignment, membership }) => assignment.controllerId !== membership.nodeId)!;
  const { topics } = sick.metadata;
  const { reload } = topics;
  topics.reload = () => Promise.reject(new DiskError("hung", "read", "t"));
  const restoring = replace(nodes.find((node) => node !== sick)!, topic);
  await world.pass(3000);
  const { topicId } = await restoring as Topic;
  assert.equal(topics.get("t"), undefined);
  topics.reload = reload;
  await world.pass(4000);
  assert.equal(topics.get("t")?.topicId, topicId);
  assert.deepEqual([0, 1, 2].map((index) => world.leaders("t", index).length), [1, 1, 1]);
  assert.deepEqual(nodes.flatMap(({ coordinators }) => coordinators.groups.of("g").offsetCount("g") ?? []), [0]);
});

Deno.test("The offsets of a topic that was deleted while their group had no coordinator are dropped", async () => {
  const { world, nodes, coordinator, topic } = await withOffset();
  const others = nodes.filter((node) => node !== coordinator);
  world.kill(world.processes.get(coordinator.membership.nodeId)!);
  const deleting = others[0].metadata.topics.delete(topic);
  await world.pass(5 * SESSION_MS);
  assert.equal(await deleting, null);
  assert.deepEqual(others.flatMap(({ coordinators }) => coordinators.groups.of("g").offsetCount("g") ?? []), [0]);
});

Deno.test("A group that is deleted concurrently with its topic is no longer listed", async () => {
  const { coordinator, topic } = await withOffset();
  const { groups } = coordinator.coordinators;
  await Promise.all([groups.of("g").deleteGroup("g"), groups.of("g").topicDeleted("t", topic.topicId)]);
  assert.deepEqual(groups.list(), []);
});
