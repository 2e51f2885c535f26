import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { SHARE_DEFAULTS } from "../../../../../lib/coordinator/groups/share/share_group.ts";
import { join, SILENT, told } from "../../../../support/groups/consumer_group_world.ts";
import { type GroupWorld, offsetOf, withGroups } from "../../../../support/groups/group_world.ts";

async function beat(world: GroupWorld, memberId: string, memberEpoch = 0, groupId = "g") {
  const topicNames = memberEpoch === 0 ? ["t"] : null;
  const reply = world.groups.shareHeartbeat(groupId, {
    ...SILENT,
    ...SHARE_DEFAULTS,
    memberId,
    memberEpoch,
    topicNames,
  });
  await world.settle();
  return await reply;
}

Deno.test("Share group members share a partition, also after a crash, and are reassigned without revocation", () =>
  withGroups(async (world) => {
    world.topics.set("t", 1);
    for (const id of ["a", "b"]) assert.equal(told(world, await beat(world, id)), "t: 0");
    await world.crash();
    assert.equal((await beat(world, "a", 2)).memberEpoch, 3);
    assert.equal(told(world, await beat(world, "a", 2)), "t: 0", "a lost response is repeated");
    assert.equal((await beat(world, "a", 4)).errorCode, ErrorCode.FENCED_MEMBER_EPOCH);
    world.topics.set("t", 2);
    assert.equal(told(world, await beat(world, "b", 3)), "t: 1");
    await beat(world, "b", -1);
    assert.equal(told(world, await beat(world, "a", 3)), "t: 0,1");
  }));

Deno.test("A share group outlasts its members and keeps its type until it is deleted", () =>
  withGroups(async (world) => {
    await beat(world, "a");
    assert.equal(await world.groups.deleteGroup("g"), ErrorCode.NON_EMPTY_GROUP);
    await world.pass(45_000);
    await world.groups.expire();
    await world.crash();
    assert.equal((await join(world, "c")).errorCode, ErrorCode.GROUP_ID_NOT_FOUND);
    assert.equal((await world.join("g")).reply.errorCode, ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
    const commit = { groupId: "g", memberId: "", instanceId: null, generationId: -1, retentionMs: -1 };
    assert.equal(await world.groups.commit({ ...commit, offsets: [offsetOf(0, 1)] }), ErrorCode.GROUP_ID_NOT_FOUND);
    assert.deepEqual(world.groups.list(), [{ groupId: "g", protocolType: "share", type: "share", state: "Empty" }]);
    assert.equal(await world.groups.deleteGroup("g"), ErrorCode.NONE);
    await world.crash();
    assert.equal((await join(world, "c")).errorCode, ErrorCode.NONE);
    assert.equal((await beat(world, "a")).errorCode, ErrorCode.GROUP_ID_NOT_FOUND);
  }));
