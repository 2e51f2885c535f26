/** Groups without members take little memory, and behave like all others. */

import assert from "node:assert/strict";
import { runAsClient } from "../../../../lib/base/client.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { memoryBudget, MemoryPool } from "../../../../lib/base/memory_budget.ts";
import type { OffsetToCommit } from "../../../../lib/coordinator/groups/coordinator.ts";
import { beat, described, join } from "../../../support/groups/consumer_group_world.ts";
import { GroupWorld, offsetOf } from "../../../support/groups/group_world.ts";
import { ToyThread } from "../../../support/groups/streams_group_world.ts";

const TOPIC = "shop.orders.events.v1";

function commit(world: GroupWorld, groupId: string, offsets: readonly OffsetToCommit[]) {
  return world.groups.commit({ groupId, memberId: "", instanceId: null, generationId: -1, retentionMs: -1, offsets });
}

async function useOtherGroups(world: GroupWorld): Promise<void> {
  for (let at = 0; at < 40; at++) await world.commit(`other-${at}`, { 0: 1 });
}

Deno.test("Idle groups keep their epochs, offsets and retention", async () => {
  const world = await GroupWorld.start();
  const { offsetRetentionMs } = world.settings;
  world.topics.set("t", 1);
  for (const groupId of ["classic", "g"]) await world.commit(groupId, { 0: 7 });
  await world.pass(offsetRetentionMs / 2);
  const [member] = await world.stable("classic", [{}]);
  await world.leave("classic", member.id);
  await join(world, "a");
  await beat(world, "g", { memberId: "a", memberEpoch: -1 });
  await world.groups.shareTopics.adopt("queue", "t");
  const view = () => [
    world.groups.list().slice(0, 3),
    world.committed("g"),
    described(world),
    world.groups.describe("classic"),
    world.groups.shareTopics.of("queue"),
  ];
  const before = view();
  await useOtherGroups(world);
  assert.deepEqual(view(), before);

  await world.pass(offsetRetentionMs - 1000);
  await useOtherGroups(world);
  await world.groups.expire();
  assert.equal(world.committed("g"), 7);
  assert.equal((await world.stable("classic", [{}]))[0].generation, member.generation + 2);
  await world.pass(1000);
  await world.groups.expire();
  await world.groups.topicDeleted("t");
  await world.crash();
  assert.deepEqual([world.groups.offsetsOf("g"), world.committed("other-0")], [undefined, null]);
  await world.stop();
});

Deno.test("Over 1,500 idle groups fit in 1 MiB, and leave room for groups with members", async () => {
  const world = await GroupWorld.start();
  world.memory = new MemoryPool(1 << 20);
  await world.crash();
  let count = 0;
  do await world.commit(`idle-${++count}`, { 0: 1 }); while (world.committed(`idle-${count}`) !== null);
  assert.ok(count > 1500, `${count} groups`);
  for (const groupId of "abc") assert.equal((await join(world, "m", {}, groupId)).errorCode, ErrorCode.NONE);
  await world.commit("idle-1", { 0: 2 });
  assert.equal(world.committed("idle-1"), 2);
  await world.stop();
  assert.equal(world.memory.usedBytes, 0);
});

// A thousandth of what Kafka holds in a heap of 1 GB; see `deno task bench idle-groups`.
for (const [groups, partitions, metadata] of [[836, 1, ""], [56, 100, ""], [45, 100, "x".repeat(20)]] as const) {
  Deno.test(`0.1% of the default coordinator memory holds ${groups} groups of ${partitions} offsets`, async () => {
    const world = await GroupWorld.start();
    world.memory = new MemoryPool(memoryBudget().coordinators.limitBytes / 1000);
    await world.crash();
    const groupIds = Array.from({ length: groups }, () => `job-${world.random.uuid()}`);
    const offsets = Array.from({ length: partitions }, (_, at) => ({ ...offsetOf(at, 7, TOPIC), metadata }));
    for (const groupId of groupIds) await runAsClient("jobs", () => commit(world, groupId, offsets));
    await world.crash();
    for (const groupId of groupIds) {
      const last = world.groups.offsetsOf(groupId)?.get(TOPIC, partitions - 1);
      assert.deepEqual([last?.offset, last?.metadata], [7, metadata]);
    }
    await world.stop();
  });
}

Deno.test("Idle offsets expire by elapsed time, each after its own retention", async () => {
  const world = await GroupWorld.start();
  await world.commit("g", { 0: 1 }, { retentionMs: 60_000 });
  await world.commit("g", { 1: 2 });
  await useOtherGroups(world);
  world.clock.jumpWall(2 * world.settings.offsetRetentionMs);
  await world.pass(60_000);
  await world.groups.expire();
  assert.deepEqual([world.committed("g", 0), world.committed("g", 1)], [null, 2]);
  await world.stop();
});

Deno.test("OffsetCommit succeeds while a topic deletion or an expiry check goes through 35,000 groups", async () => {
  const world = await GroupWorld.start();
  for (let round = 0; round < 35; round++) {
    await Promise.all(Array.from({ length: 1000 }, (_, at) => world.commit(`idle-${round}-${at}`, { 0: 1 })));
  }
  for (const sweep of [() => world.groups.topicDeleted("t"), () => world.groups.expire()]) {
    const [, outcome] = await Promise.all([sweep(), world.commit("live", { 0: 1 }, { topic: "other" })]);
    assert.deepEqual(outcome, [ErrorCode.NONE]);
  }
  assert.deepEqual(world.groups.list().map(({ groupId }) => groupId), ["live"]);
  await world.stop();
});

Deno.test("Groups that once had a member free their memory when their topic is deleted", async () => {
  const world = await GroupWorld.start();
  world.topics.set("t", 1);
  for (let at = 0; at < 100; at++) {
    await world.commit(`g${at}`, { 0: 1 });
    await join(world, "a", {}, `g${at}`);
    await beat(world, `g${at}`, { memberId: "a", memberEpoch: -1 });
  }
  assert.equal(world.groups.fetchProblem("g0", "a", 1), ErrorCode.UNKNOWN_MEMBER_ID);
  await world.groups.topicDeleted("t");
  await world.groups.expire();
  assert.deepEqual([world.groups.list(), world.memory.usedBytes], [[], 0]);
  await world.stop();
});

Deno.test("An empty share group takes less than 1,000 bytes of memory after an offset reset", async () => {
  const world = await GroupWorld.start();
  await world.groups.shareTopics.whileEmpty("queue", { creates: true }, ({ setTopics }) => setTopics(new Set(["t"])));
  assert.ok(world.memory.usedBytes < 1000, `${world.memory.usedBytes} bytes`);
  await world.stop();
});

Deno.test("A topic's deletion spares a commit for the recreated topic that is being written", async () => {
  const world = await GroupWorld.start();
  const topicId = world.random.uuid();
  await commit(world, "g", [{ ...offsetOf(0, 1, "t"), topicId }]);
  const committing = commit(world, "g", [{ ...offsetOf(0, 2, "t"), topicId: world.random.uuid() }]);
  await Promise.all([committing, world.groups.topicDeleted("t", topicId)]);
  await world.crash();
  assert.equal(world.committed("g"), 2);
  await world.stop();
});

Deno.test("An idle streams group keeps its epoch and its subtopologies", async () => {
  const world = await GroupWorld.start();
  for (const topic of ["t", "log"]) world.topics.set(topic, 2);
  const thread = new ToyThread(world, "a");
  await thread.beat();
  await thread.beat({ memberEpoch: -1 });
  const view = () => {
    const group = world.groups.find("streams", "g");
    assert.ok("configured" in group);
    return [group.epoch, group.configured];
  };
  const before = view();
  await useOtherGroups(world);
  assert.deepEqual(view(), before);
  await world.stop();
});
