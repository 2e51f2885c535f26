/** A group of the consumer protocol: joining, moving partitions, fencing, static members, time-outs, topics. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import type { TopicView } from "../../../../../lib/coordinator/groups/membership/topic_view.ts";
import { beat, described, join, partsOf, shownParts, told } from "../../../../support/groups/consumer_group_world.ts";
import { type GroupWorld, withGroups } from "../../../../support/groups/group_world.ts";

const { NONE } = ErrorCode;

function test(name: string, fn: (world: GroupWorld) => Promise<void>): void {
  Deno.test(name, () =>
    withGroups((world) => {
      world.topics.set("t", 4);
      return fn(world);
    }));
}

/** Members "a" and "b" that have two partitions each. */
async function twoMembers(world: GroupWorld, said: { readonly a?: object; readonly b?: object } = {}) {
  await join(world, "a", said.a);
  await join(world, "b", said.b);
  await beat(world, "g", { memberId: "a", memberEpoch: 2 });
  await beat(world, "g", { memberId: "a", memberEpoch: 2, owned: partsOf(world, [0, 1]) });
  const reply = await beat(world, "g", { memberId: "b", memberEpoch: 3 });
  assert.equal(told(world, reply), "t: 2,3");
  assert.equal(described(world).phase, "Stable");
}

function codeOf({ errorCode }: { readonly errorCode: ErrorCode }): ErrorCode {
  return errorCode;
}

test("ConsumerGroupHeartbeat returns the assignment only when it has changed, or for a full request", async (world) => {
  const reply = await join(world, "a");
  assert.deepEqual([reply.memberId, reply.memberEpoch, told(world, reply)], ["a", 2, "t: 0,1,2,3"]);
  const next = await beat(world, "g", { memberId: "a", memberEpoch: 2 });
  assert.deepEqual([next.memberEpoch, told(world, next)], [2, null]);
  const all = { rebalanceTimeoutMs: 1000, topicNames: ["t"], owned: partsOf(world, [0]) };
  const full = await beat(world, "g", { memberId: "a", memberEpoch: 2, ...all });
  assert.equal(told(world, full), "t: 0,1,2,3", "who says everything is told everything");
});

test("A consumer group reassigns a partition only after its former owner acknowledges the revocation", async (world) => {
  await join(world, "a");
  const newMember = await join(world, "b");
  assert.deepEqual([newMember.memberEpoch, told(world, newMember)], [3, ""]);
  assert.equal(described(world).phase, "Reconciling");
  const asked = await beat(world, "g", { memberId: "a", memberEpoch: 2 });
  assert.deepEqual([asked.memberEpoch, told(world, asked)], [2, "t: 0,1"], "the epoch stays until it has done so");
  const silent = await beat(world, "g", { memberId: "a", memberEpoch: 2 });
  assert.deepEqual([silent.memberEpoch, told(world, silent)], [2, null]);
  assert.equal(told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3 })), null);
  const done = await beat(world, "g", { memberId: "a", memberEpoch: 2, owned: partsOf(world, [0, 1]) });
  assert.equal(done.memberEpoch, 3);
  assert.equal(told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3 })), "t: 2,3");
  assert.equal(described(world).phase, "Stable");
});

test("A consumer group reassigns the partitions of a member that leaves at once", async (world) => {
  await twoMembers(world);
  const gone = await beat(world, "g", { memberId: "a", memberEpoch: -1 });
  assert.deepEqual([codeOf(gone), gone.memberEpoch], [NONE, -1]);
  assert.equal(described(world).phase, "Assigning");
  const reply = await beat(world, "g", { memberId: "b", memberEpoch: 3 });
  assert.deepEqual([reply.memberEpoch, told(world, reply)], [4, "t: 0,1,2,3"]);
  await beat(world, "g", { memberId: "b", memberEpoch: -1 });
  assert.equal(described(world).phase, "Empty");
  assert.equal(codeOf(await beat(world, "g", { memberId: "b", memberEpoch: -1 })), ErrorCode.UNKNOWN_MEMBER_ID);
});

test("A wrong member epoch gets FENCED_MEMBER_EPOCH, except the previous one after a lost response", async (world) => {
  await twoMembers(world);
  await beat(world, "g", { memberId: "b", memberEpoch: -1 });
  const moved = await beat(world, "g", { memberId: "a", memberEpoch: 3 });
  assert.deepEqual([moved.memberEpoch, told(world, moved)], [4, "t: 0,1,2,3"]);
  const at = (memberEpoch: number, owned: number[] | null) =>
    beat(world, "g", { memberId: "a", memberEpoch, owned: owned && partsOf(world, owned) });
  assert.equal(codeOf(await at(5, null)), ErrorCode.FENCED_MEMBER_EPOCH);
  assert.equal(codeOf(await at(2, [])), ErrorCode.FENCED_MEMBER_EPOCH);
  assert.equal(codeOf(await at(3, null)), ErrorCode.FENCED_MEMBER_EPOCH);
  const retried = await at(3, [0, 1]);
  assert.deepEqual([retried.memberEpoch, told(world, retried)], [4, "t: 0,1,2,3"]);
  const again = await join(world, "a");
  assert.deepEqual([again.memberEpoch, told(world, again)], [4, "t: 0,1,2,3"], "who begins anew is told all again");
});

test("ConsumerGroupHeartbeat returns GROUP_ID_NOT_FOUND or UNKNOWN_MEMBER_ID for unknown IDs", async (world) => {
  assert.equal(codeOf(await beat(world, "none", { memberId: "a", memberEpoch: 2 })), ErrorCode.GROUP_ID_NOT_FOUND);
  assert.equal(codeOf(await beat(world, "none", { memberId: "a", memberEpoch: -1 })), ErrorCode.GROUP_ID_NOT_FOUND);
  await join(world, "a");
  assert.equal(codeOf(await beat(world, "g", { memberId: "x", memberEpoch: 2 })), ErrorCode.UNKNOWN_MEMBER_ID);
  const asStatic = await beat(world, "g", { memberId: "a", memberEpoch: 2, instanceId: "i" });
  assert.equal(codeOf(asStatic), ErrorCode.UNKNOWN_MEMBER_ID);
});

test("ConsumerGroupHeartbeat v0 generates a missing member ID, and v1 returns INVALID_REQUEST", async (world) => {
  const reply = await beat(world, "g", {
    memberEpoch: 0,
    rebalanceTimeoutMs: 1000,
    topicNames: ["t"],
    owned: partsOf(world, []),
  }, 0);
  assert.match(reply.memberId!, /^[0-9a-f-]{36}$/);
  assert.equal(codeOf(await join(world, "")), ErrorCode.INVALID_REQUEST);
});

test("A full consumer group returns GROUP_MAX_SIZE_REACHED, except to a returning static member", async (world) => {
  world.settings = { ...world.settings, consumer: { ...world.settings.consumer, maxSize: 1 } };
  await join(world, "a", { instanceId: "i" });
  assert.equal(codeOf(await join(world, "b")), ErrorCode.GROUP_MAX_SIZE_REACHED);
  await beat(world, "g", { memberId: "a", memberEpoch: -2, instanceId: "i" });
  assert.equal(codeOf(await join(world, "c", { instanceId: "i" })), NONE);
});

test("A consumer group removes a member whose session expires, and reassigns its partitions", async (world) => {
  await twoMembers(world);
  await world.pass(30_000);
  await beat(world, "g", { memberId: "b", memberEpoch: 3 });
  await world.pass(15_001);
  assert.deepEqual(described(world).members.map(({ memberId }) => memberId), ["b"]);
  assert.equal(told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3 })), "t: 0,1,2,3");
  assert.equal(codeOf(await beat(world, "g", { memberId: "a", memberEpoch: 3 })), ErrorCode.UNKNOWN_MEMBER_ID);
});

test("A member that heartbeats but does not revoke is removed after its rebalance timeout", async (world) => {
  await join(world, "a", { rebalanceTimeoutMs: 20_000 });
  await join(world, "b");
  for (let second = 0; second < 20; second += 5) {
    assert.equal(codeOf(await beat(world, "g", { memberId: "a", memberEpoch: 2 })), NONE);
    await beat(world, "g", { memberId: "b", memberEpoch: 3 });
    await world.pass(5_000);
  }
  assert.equal(codeOf(await beat(world, "g", { memberId: "a", memberEpoch: 2 })), ErrorCode.UNKNOWN_MEMBER_ID);
  assert.equal(told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3 })), "t: 0,1,2,3");
});

test("A static member that rejoins a consumer group keeps its partitions, and its old ID is fenced", async (world) => {
  await twoMembers(world, { a: { instanceId: "i" } });
  const beatOfA = { memberId: "a", instanceId: "i" };
  assert.equal((await beat(world, "g", { ...beatOfA, memberEpoch: -2 })).memberEpoch, -2);
  assert.equal(
    told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3 })),
    null,
    "nobody gets it meanwhile",
  );
  const late = await beat(world, "g", { ...beatOfA, memberEpoch: 2, owned: partsOf(world, []) });
  assert.equal(codeOf(late), ErrorCode.FENCED_MEMBER_EPOCH, "a delayed heartbeat does not bring it back");
  const back = await join(world, "a2", { instanceId: "i" });
  assert.equal(told(world, back), "t: 0,1");
  const fenced = await beat(world, "g", { ...beatOfA, memberEpoch: 3 });
  assert.equal(codeOf(fenced), ErrorCode.FENCED_INSTANCE_ID);
  assert.equal(codeOf(await beat(world, "g", { ...beatOfA, memberEpoch: -2 })), ErrorCode.FENCED_INSTANCE_ID);
});

test("An instance ID in use gets UNRELEASED_INSTANCE_ID, and an absent static member expires", async (world) => {
  await join(world, "a", { instanceId: "i" });
  assert.equal(codeOf(await join(world, "b", { instanceId: "i" })), ErrorCode.UNRELEASED_INSTANCE_ID);
  assert.equal(codeOf(await join(world, "a", { instanceId: "i" })), NONE, "it may begin anew itself");
  await beat(world, "g", { memberId: "a", memberEpoch: -2, instanceId: "i" });
  await world.pass(45_001);
  assert.equal(described(world).phase, "Empty");
  assert.equal(codeOf(await join(world, "b", { instanceId: "i" })), NONE);
});

test("The target assignment changes when a subscribed topic is created, expanded or deleted", async (world) => {
  await join(world, "a", { topicNames: ["t", "u"] });
  const next = (memberEpoch: number, owned: ReturnType<typeof partsOf> | null = null) =>
    beat(world, "g", { memberId: "a", memberEpoch, owned });
  world.topics.set("u", 1);
  assert.equal(told(world, await next(2)), "t: 0,1,2,3; u: 0");
  world.topics.set("t", 5);
  assert.equal(told(world, await next(3)), "t: 0,1,2,3,4; u: 0");
  world.topics.set("other", 5);
  assert.equal((await next(4)).memberEpoch, 4, "what nobody consumes changes nothing");
  world.topics.delete("t");
  const reply = await next(4);
  assert.deepEqual([reply.memberEpoch, told(world, reply)], [4, "u: 0"]);
  assert.equal((await next(4, partsOf(world, [0], "u"))).memberEpoch, 5);
});

test("A regex subscription matches existing and new topics, and can be cleared", async (world) => {
  world.topics.set("__consumer_offsets", 1);
  const reply = await join(world, "a", { topicNames: [], regex: "(t|v.*|__.*)" });
  assert.equal(told(world, reply), "t: 0,1,2,3");
  world.topics.set("v1", 1);
  assert.equal(told(world, await beat(world, "g", { memberId: "a", memberEpoch: 2 })), "t: 0,1,2,3; v1: 0");
  const taken = await beat(world, "g", { memberId: "a", memberEpoch: 3, regex: "", owned: partsOf(world, []) });
  assert.equal(told(world, taken), "");
  const invalid = await beat(world, "g", { memberId: "a", memberEpoch: taken.memberEpoch, regex: "(" });
  assert.equal(codeOf(invalid), ErrorCode.INVALID_REGULAR_EXPRESSION);
});

test("The partitions of a topic that a member unsubscribes from go to other members", async (world) => {
  world.topics.set("u", 2);
  await join(world, "a", { topicNames: ["t", "u"] });
  await join(world, "b", { topicNames: ["u"] });
  const reply = await beat(world, "g", { memberId: "a", memberEpoch: 2, topicNames: ["t"] });
  assert.equal(told(world, reply), "t: 0,1,2,3");
  await beat(world, "g", { memberId: "a", memberEpoch: 2, owned: partsOf(world, [0, 1, 2, 3]) });
  assert.equal(told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3 })), "u: 0,1");
});

test("A consumer group uses the assignor that most members name, or else the first configured one", async (world) => {
  await join(world, "a");
  assert.equal(described(world).assignor, "uniform");
  await join(world, "b", { assignor: "range" });
  await join(world, "c", { assignor: "range" });
  await join(world, "d", { assignor: "uniform" });
  assert.equal(described(world).assignor, "range");
});

test("The default assignment interval delays a new target only in a group of over 200 members", async (world) => {
  const consumer = { ...world.settings.consumer, assignmentIntervalMs: 1000, isIntervalDefault: true };
  world.settings = { ...world.settings, consumer };
  for (let count = 1; count <= 201; count++) {
    assert.equal((await join(world, `m${count}`)).memberEpoch === described(world).epoch, count <= 200);
  }
});

test("The assignment interval delays a new target for a join or a further topic, but not for a dropped topic", async (world) => {
  world.settings = { ...world.settings, consumer: { ...world.settings.consumer, assignmentIntervalMs: 1000 } };
  await join(world, "m0");
  await join(world, "m1");
  const { targetEpoch } = described(world);
  assert.equal(described(world).phase, "Assigning");
  await beat(world, "g", {
    memberId: "m1",
    memberEpoch: targetEpoch,
    topicNames: ["t", "x"],
    owned: partsOf(world, []),
  });
  assert.equal(described(world).targetEpoch, targetEpoch);
  await beat(world, "g", { memberId: "m1", memberEpoch: targetEpoch, topicNames: ["x"], owned: partsOf(world, []) });
  assert.ok(described(world).targetEpoch > targetEpoch);
  await join(world, "late");
  assert.equal(described(world).phase, "Assigning");
  await world.pass(1_000);
  await beat(world, "g", { memberId: "late", memberEpoch: described(world).targetEpoch });
  assert.equal(described(world).phase, "Reconciling");
});

test("A consumer group keeps its epochs, assignments and pending revocations through a crash", async (world) => {
  await twoMembers(world, { a: { instanceId: "i", assignor: "uniform", rackId: "r" } });
  await join(world, "c");
  const asked = await beat(world, "g", { memberId: "a", memberEpoch: 3, instanceId: "i" });
  assert.equal(told(world, asked), "t: 0");
  const before = described(world);
  await world.crash();
  assert.deepEqual(described(world), before);
  assert.deepEqual(world.problems, []);
  const beatOfA = { memberId: "a", memberEpoch: 3, instanceId: "i" };
  assert.equal((await beat(world, "g", beatOfA)).memberEpoch, 3, "what is to be given up still is");
  const done = await beat(world, "g", { ...beatOfA, owned: partsOf(world, [0]) });
  assert.equal(done.memberEpoch, before.targetEpoch);
  await world.crash();
  const [first] = described(world).members;
  assert.equal(shownParts(world, first.assigned), "t: 0");
});

test("ConsumerGroupHeartbeat returns COORDINATOR_NOT_AVAILABLE if the journal cannot be synced", async (world) => {
  await join(world, "a");
  world.disk.faults = { ...world.disk.faults, sync: 1 };
  const code = codeOf(await join(world, "b"));
  assert.equal(code, ErrorCode.COORDINATOR_NOT_AVAILABLE);
});

test("A commit with an earlier epoch gets STALE_MEMBER_EPOCH if any partition was assigned since", async (world) => {
  await twoMembers(world);
  const committing = (memberId: string, generationId: number, producerId?: number, knowsEpochs = true) =>
    world.groups.commit({
      groupId: "g",
      memberId,
      instanceId: null,
      generationId,
      knowsEpochs,
      retentionMs: -1,
      ...producerId === undefined ? {} : { producerId },
      offsets: [0, 1, 2, 3].map((partition) => ({ topic: "t", partition, offset: 5, leaderEpoch: -1, metadata: "" })),
    });
  const { STALE_MEMBER_EPOCH: stale, ILLEGAL_GENERATION: illegal } = ErrorCode;
  await beat(world, "g", { memberId: "b", memberEpoch: -1 });
  const raised = await beat(world, "g", { memberId: "a", memberEpoch: 3 });
  assert.deepEqual([raised.memberEpoch, told(world, raised)], [4, "t: 0,1,2,3"]);
  assert.deepEqual(await committing("a", 3), stale, "2 and 3 came with the new epoch");
  assert.deepEqual(await committing("a", 3, 77), stale, "also in a transaction");
  assert.deepEqual(await committing("a", 3, 77, false), illegal, "before KIP-1319");
  assert.equal(await committing("a", 2), stale, "an epoch before that is over");
  assert.equal(await committing("a", 5), stale);
  assert.deepEqual(await committing("a", 4), [NONE, NONE, NONE, NONE]);
});

/** Members "a" and "b" share the topic by a regex. Members on the hosts in the result may not describe it. */
async function regexMembers(world: GroupWorld): Promise<Set<string>> {
  const denied = new Set<string>();
  const visible: TopicView["visible"] = (names, { clientHost }) => denied.has(clientHost) ? [] : names;
  Object.assign(world.topics, { visible });
  const byRegex = { topicNames: [], regex: "t" };
  await twoMembers(world, { a: byRegex, b: byRegex });
  return denied;
}

test("A regex subscriber loses a topic whose access was revoked while the coordinator was down", async (world) => {
  const denied = await regexMembers(world);
  const b = { memberId: "b", clientHost: "/b" };
  const { memberEpoch } = await beat(world, "g", { ...b, memberEpoch: 3 });
  denied.add("/b");
  await world.crash();
  assert.equal(told(world, await beat(world, "g", { ...b, memberEpoch })), "");
});

test("A regex subscriber loses a topic when it heartbeats from a host that may not describe it", async (world) => {
  (await regexMembers(world)).add("/b");
  const moved = await beat(world, "g", { memberId: "b", memberEpoch: 3, clientHost: "/other" });
  assert.equal(moved.memberEpoch, 3, "a host with the same rights changes nothing");
  assert.equal(told(world, await beat(world, "g", { memberId: "b", memberEpoch: 3, clientHost: "/b" })), "");
});
