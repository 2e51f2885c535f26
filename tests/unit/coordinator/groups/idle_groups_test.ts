/** Groups without members take little memory, and behave like all others. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { MemoryPool } from "../../../../lib/base/memory_budget.ts";
import { beat, described, join } from "../../../support/groups/consumer_group_world.ts";
import { GroupWorld } from "../../../support/groups/group_world.ts";
import { ToyThread } from "../../../support/groups/streams_group_world.ts";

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

Deno.test("Offsets that nobody uses are small, and leave room for a group with members", async () => {
  const world = await GroupWorld.start();
  world.memory = new MemoryPool(1 << 20);
  await world.crash();
  let count = 0;
  do await world.commit(`idle-${++count}`, { 0: 1 }); while (world.committed(`idle-${count}`) !== null);
  assert.ok(count > 500, `${count} groups`);
  for (const groupId of "abc") assert.equal((await join(world, "m", {}, groupId)).errorCode, ErrorCode.NONE);
  await world.commit("idle-1", { 0: 2 });
  assert.equal(world.committed("idle-1"), 2);
  await world.stop();
  assert.equal(world.memory.usedBytes, 0);
});

Deno.test("A MiB holds the offsets of forty jobs with a hundred partitions each", async () => {
  const world = await GroupWorld.start();
  world.memory = new MemoryPool(1 << 20);
  await world.crash();
  for (let job = 1; job <= 40; job++) await world.commit(`job-${job}`, { ...new Array(100).fill(job) });
  await world.crash();
  assert.equal(world.committed("job-40", 99), 40);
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
