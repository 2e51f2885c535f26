/** Upgrades and downgrades between the group protocols, and classic members ("guests") of consumer groups. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { readAssignment, writeAssignment } from "../../../../lib/protocol/messages/consumer_protocol.ts";
import { beat, described, join, shownParts, told } from "../../../support/groups/consumer_group_world.ts";
import {
  type GroupWorld,
  type JoinOptions,
  type Membership,
  membershipOf,
  withGroups,
} from "../../../support/groups/group_world.ts";
import { subscribing } from "../simulation/groups/consumer_group_clients.ts";

const { NONE } = ErrorCode;

function test(name: string, fn: (world: GroupWorld) => Promise<void>): void {
  Deno.test(name, () =>
    withGroups((world) => {
      world.topics.set("t", 4);
      return fn(world);
    }));
}

function policy(world: GroupWorld, migrationPolicy: "disabled" | "upgrade" | "downgrade"): void {
  world.settings = { ...world.settings, consumer: { ...world.settings.consumer, migrationPolicy } };
}

/** Joins as a classic consumer that has these partitions of "t". */
async function enter(world: GroupWorld, has: readonly number[], options: JoinOptions = {}) {
  const metadata = subscribing(["t"], has.map((partition) => `t/${partition}`));
  return (await world.join("g", { protocols: { sticky: metadata }, ...options })).reply;
}

async function assigned(world: GroupWorld, member: Membership): Promise<string> {
  const { reply } = await world.sync("g", member);
  assert.equal(reply.errorCode, NONE);
  return readAssignment(reply.assignment)!.map(({ topic, partitions }) => `${topic}: ${partitions}`).join("; ");
}

/** A classic group of one member, which has all of "t". */
async function classicGroup(
  world: GroupWorld,
  options: JoinOptions = {},
  assignment = writeAssignment(1, [{ topic: "t", partitions: [0, 1, 2, 3] }]),
): Promise<Membership> {
  const member = membershipOf(await enter(world, [], options), options.instance);
  const synced = world.groups.sync("g", {
    memberId: member.id,
    instanceId: member.instance,
    generationId: member.generation,
    protocolType: null,
    protocolName: null,
    assignments: [{ memberId: member.id, assignment }],
  });
  await world.settle();
  assert.equal((await synced).errorCode, NONE);
  return member;
}

/** The classic member gives up what it is asked for: joins, syncs, joins again with what is left. */
async function rejoin(world: GroupWorld, { id, instance }: Membership, has: readonly number[]): Promise<Membership> {
  return membershipOf(await enter(world, has, { id, instance }), instance);
}

async function assertNoUpgrade(world: GroupWorld, reason: RegExp): Promise<void> {
  const { errorCode, errorMessage } = await join(world, "new");
  assert.equal(errorCode, ErrorCode.GROUP_ID_NOT_FOUND);
  assert.match(errorMessage!, reason);
}

test("A group whose assignments have user data is not upgraded, and the new member is told why", async (world) => {
  const withoutUserData = writeAssignment(1, [{ topic: "t", partitions: [0] }]).slice(0, -4);
  await classicGroup(world, {}, Uint8Array.of(...withoutUserData, 0, 0, 0, 1, 42));
  await assertNoUpgrade(world, /assignor sticky puts user data/);
});

test("A group with a malformed assignment is not upgraded, and the new member is told why", async (world) => {
  await classicGroup(world, {}, Uint8Array.of(0, 1, 2));
  await assertNoUpgrade(world, /is malformed/);
});

test("A consumer-protocol member upgrades a classic group, and waits for classic members to revoke", async (world) => {
  const old = await classicGroup(world);
  const newMember = await join(world, "new");
  assert.equal(told(world, newMember), "");
  assert.deepEqual(world.groups.list().map(({ type, state }) => [type, state]), [["consumer", "Reconciling"]]);
  assert.equal(world.groups.describe("g"), undefined);
  assert.equal(world.beat("g", old), ErrorCode.REBALANCE_IN_PROGRESS);

  const asked = await rejoin(world, old, [0, 1, 2, 3]);
  assert.equal(asked.generation, old.generation);
  assert.equal(await assigned(world, asked), "t: 0,1");
  assert.equal(world.beat("g", asked), ErrorCode.REBALANCE_IN_PROGRESS, "it has to say that it gave the rest up");
  const done = await rejoin(world, old, [0, 1]);
  assert.equal(await assigned(world, done), "t: 0,1");
  assert.equal(world.beat("g", done), NONE);
  const reply = await beat(world, "g", { memberId: "new", memberEpoch: newMember.memberEpoch });
  assert.equal(told(world, reply), "t: 2,3");
  assert.deepEqual(described(world).members.map(({ isClassic }) => isClassic), [true, false]);
  assert.equal(described(world).phase, "Stable");
});

test("A group is downgraded and rebalances when its last consumer-protocol member leaves", async (world) => {
  const old = await classicGroup(world);
  await join(world, "new");
  await rejoin(world, old, [0, 1]);
  await beat(world, "g", { memberId: "new", memberEpoch: -1 });
  const description = world.groups.describe("g")!;
  assert.deepEqual([description.state, description.members.length], ["PreparingRebalance", 1]);
  const after = membershipOf(await enter(world, [0, 1], { id: old.id }));
  assert.equal(world.stateOf("g"), "CompletingRebalance");
  assert.equal(after.id, old.id);
});

test("A group is downgraded when the session of its last consumer-protocol member expires", async (world) => {
  const old = await classicGroup(world, { sessionMs: 100_000 });
  await join(world, "new");
  await enter(world, [0, 1], { id: old.id, sessionMs: 100_000 });
  await world.pass(45_001);
  assert.equal(world.groups.list()[0].type, "classic");
  const lost = await beat(world, "g", { memberId: "new", memberEpoch: 2 });
  assert.equal(lost.errorCode, ErrorCode.UNKNOWN_MEMBER_ID, "it may join again");
});

test("A group is upgraded or downgraded only if group.consumer.migration.policy allows it", async (world) => {
  policy(world, "disabled");
  const old = await classicGroup(world);
  await assertNoUpgrade(world, /group\.consumer\.migration\.policy is disabled/);
  assert.equal(world.beat("g", old), NONE);
  policy(world, "upgrade");
  assert.equal((await join(world, "new")).errorCode, NONE);
  await rejoin(world, old, [0, 1]);
  await beat(world, "g", { memberId: "new", memberEpoch: -1 });
  assert.equal(world.groups.list()[0].type, "consumer", "without leave to go down it stays up");
  const alone = await rejoin(world, old, [0, 1]);
  assert.equal(await assigned(world, alone), "t: 0,1,2,3");
  policy(world, "downgrade");
  assert.equal(world.beat("g", alone), NONE);
  assert.equal(world.groups.list()[0].type, "classic");
});

test("An empty group takes the protocol of its first member, and keeps its offsets", async (world) => {
  policy(world, "disabled");
  await world.commit("g", { 0: 7 });
  await join(world, "a");
  await beat(world, "g", { memberId: "a", memberEpoch: -1 });
  assert.deepEqual(world.groups.list().map(({ type, state }) => [type, state]), [["consumer", "Empty"]]);
  const member = await classicGroup(world);
  assert.equal(world.groups.list()[0].type, "classic");
  await world.leave("g", member.id);
  assert.equal((await join(world, "a")).errorCode, NONE);
  await world.crash();
  assert.equal(world.groups.list()[0].type, "consumer");
  assert.equal(world.committed("g"), 7);
});

test("A Connect group is not upgraded, and a consumer group rejects members that are no consumers", async (world) => {
  await world.stable("g", [{ type: "connect" }]);
  await assertNoUpgrade(world, /protocol type is connect/);
  await join(world, "a", {}, "other");
  const joined = (type: string, metadata: Uint8Array) => world.join("other", { type, protocols: { range: metadata } });
  const { INCONSISTENT_GROUP_PROTOCOL } = ErrorCode;
  assert.equal((await joined("connect", subscribing(["t"], []))).reply.errorCode, INCONSISTENT_GROUP_PROTOCOL);
  assert.equal((await joined("consumer", new Uint8Array(1))).reply.errorCode, INCONSISTENT_GROUP_PROTOCOL);
});

test("A consumer group gives a classic member its ID before it reads the member's subscription", async (world) => {
  await join(world, "a");
  const { reply } = await world.join("g", { protocols: { range: new Uint8Array(0) }, needsKnownId: true });
  assert.equal(reply.errorCode, ErrorCode.MEMBER_ID_REQUIRED);
  assert.equal(
    (await enter(world, [], { id: reply.memberId, protocols: { range: subscribing(["t"], []) } })).errorCode,
    NONE,
  );
});

test("A consumer group rejects a classic member that shares no protocol with the other classic ones", async (world) => {
  await join(world, "a");
  const metadata = subscribing(["t"], []);
  const joined = async (...names: string[]) => {
    const protocols = Object.fromEntries(names.map((name) => [name, metadata]));
    return (await world.join("g", { protocols })).reply.errorCode;
  };
  assert.equal(await joined("range", "sticky"), NONE);
  assert.equal(await joined("sticky"), NONE);
  assert.equal(await joined("range"), ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
});

test("JoinGroup to a consumer group gets MEMBER_ID_REQUIRED, or UNKNOWN_MEMBER_ID for an unknown owner of partitions", async (world) => {
  await join(world, "a");
  const first = await enter(world, [], { needsKnownId: true });
  assert.equal(first.errorCode, ErrorCode.MEMBER_ID_REQUIRED);
  assert.equal((await enter(world, [], { needsKnownId: true, id: first.memberId })).errorCode, NONE);
  assert.equal((await enter(world, [1], { id: "ghost" })).errorCode, ErrorCode.UNKNOWN_MEMBER_ID);
});

test("A consumer group checks the generation, protocol and instance ID of its classic members", async (world) => {
  await join(world, "a");
  const guest = membershipOf(await enter(world, [], { instance: "i" }), "i");
  const codeOf = async (member: Membership, name: string | null = null) =>
    (await world.sync("g", member, {}, { name })).reply.errorCode;
  assert.equal(await codeOf({ ...guest, generation: 99 }), ErrorCode.ILLEGAL_GENERATION);
  assert.equal(await codeOf({ ...guest, id: "other" }), ErrorCode.FENCED_INSTANCE_ID);
  assert.equal(await codeOf(guest, "range"), ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
  assert.equal(await codeOf({ id: "a", instance: null, generation: 2 }), ErrorCode.UNKNOWN_MEMBER_ID);
  assert.equal(await codeOf(guest, "sticky"), NONE);
  assert.equal(world.beat("g", { ...guest, generation: 99 }), ErrorCode.ILLEGAL_GENERATION);
  assert.equal(await world.leave("g", "", "i"), NONE);
  assert.equal(world.beat("g", guest), ErrorCode.UNKNOWN_MEMBER_ID);
});

test("A consumer group removes a classic member that heartbeats but sends no SyncGroup in time", async (world) => {
  await join(world, "a");
  const guest = membershipOf(await enter(world, [], { rebalanceMs: 10_000 }));
  for (let second = 0; second < 10; second += 2) {
    assert.equal(world.beat("g", guest), NONE);
    await beat(world, "g", { memberId: "a", memberEpoch: 2 });
    await world.pass(2_000);
  }
  assert.equal(world.beat("g", guest), ErrorCode.UNKNOWN_MEMBER_ID);
});

test("A static member can switch between the classic and the consumer protocol", async (world) => {
  const old = await classicGroup(world, { instance: "i" });
  const up = await join(world, "new", { instanceId: "i" });
  assert.equal(told(world, up), "t: 0,1,2,3");
  assert.equal(world.beat("g", old), ErrorCode.FENCED_INSTANCE_ID);
  await beat(world, "g", { memberId: "new", memberEpoch: -2, instanceId: "i" });
  const down = await enter(world, [], { instance: "i" });
  assert.equal(down.errorCode, NONE);
  assert.equal(world.groups.list()[0].type, "classic");
});

test("OffsetCommit and OffsetFetch in a mixed group check the member's epoch or generation", async (world) => {
  await join(world, "a");
  const guest = membershipOf(await enter(world, []));
  const commit = (memberId: string, generationId: number, knowsEpochs = true) =>
    world.groups.commit({
      groupId: "g",
      memberId,
      instanceId: null,
      generationId,
      knowsEpochs,
      retentionMs: -1,
      offsets: [{ topic: "t", partition: 0, offset: 1, leaderEpoch: -1, metadata: "" }],
    });
  assert.deepEqual(await commit("a", 2), [NONE]);
  assert.equal(await commit("a", 3), ErrorCode.STALE_MEMBER_EPOCH);
  assert.equal(await commit("a", 2, false), ErrorCode.UNSUPPORTED_VERSION);
  assert.equal(await commit("x", 1), ErrorCode.UNKNOWN_MEMBER_ID);
  assert.equal(await commit("", -1), ErrorCode.UNKNOWN_MEMBER_ID);
  assert.deepEqual(await commit(guest.id, guest.generation, false), [NONE]);
  assert.equal(await commit(guest.id, guest.generation + 1), ErrorCode.ILLEGAL_GENERATION);
  const { groups } = world;
  assert.deepEqual(
    [groups.fetchProblem("g", null, -1), groups.fetchProblem("g", "a", 2), groups.fetchProblem("g", "a", 4)],
    [NONE, NONE, ErrorCode.STALE_MEMBER_EPOCH],
  );
  assert.equal(groups.fetchProblem("g", "x", 1), ErrorCode.UNKNOWN_MEMBER_ID);
  assert.equal(groups.fetchProblem("none", "x", 1), NONE);
});

test("A consumer group's subscribed offsets cannot be deleted, nor the group until it is empty", async (world) => {
  world.topics.set("u", 1);
  await join(world, "a", { topicNames: [], regex: "t" });
  const as = { id: "a", instance: null, generation: 2 };
  const commit = (topic: string) =>
    world.groups.commit({
      groupId: "g",
      memberId: as.id,
      instanceId: null,
      generationId: as.generation,
      knowsEpochs: true,
      retentionMs: -1,
      offsets: [{ topic, partition: 0, offset: 1, leaderEpoch: -1, metadata: "" }],
    });
  await commit("t");
  await commit("u");
  const both = ["t", "u"].map((topic) => ({ topic, partition: 0 }));
  assert.deepEqual(await world.groups.deleteOffsets("g", both), [ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC, NONE]);
  assert.equal(await world.groups.deleteGroup("g"), ErrorCode.NON_EMPTY_GROUP);
  await beat(world, "g", { memberId: "a", memberEpoch: -1 });
  await world.pass(world.settings.offsetRetentionMs - 1);
  await world.groups.expire();
  assert.equal(world.committed("g"), 1, "retention runs from when the group was left");
  assert.equal(await world.groups.deleteGroup("g"), NONE);
  await world.crash();
  assert.deepEqual(world.groups.list(), []);
});

test("An upgrade in a cooperative rebalance leaves unrevoked partitions with their classic member", async (world) => {
  const old = await classicGroup(world);
  // It is told to keep two of four, and has not joined again without the others.
  const again = await rejoin(world, old, [0, 1, 2, 3]);
  const assignment = writeAssignment(1, [{ topic: "t", partitions: [0, 1] }]);
  void world.groups.sync("g", {
    memberId: again.id,
    instanceId: null,
    generationId: again.generation,
    protocolType: null,
    protocolName: null,
    assignments: [{ memberId: again.id, assignment }],
  });
  await world.settle();
  assert.equal(told(world, await join(world, "new")), "");
  const [first] = described(world).members;
  assert.equal(shownParts(world, first.assigned), "t: 0,1,2,3");
});

test("A static member that changes its protocol causes no rebalance, unless it changes its topics too", async (world) => {
  const { generation } = await classicGroup(world, { instance: "i" });
  assert.equal((await join(world, "new", { instanceId: "i" })).memberEpoch, generation);
  assert.equal(await assigned(world, membershipOf(await enter(world, [], { instance: "i" }))), "t: 0,1,2,3");
  assert.equal(world.stateOf("g"), "Stable");
  await join(world, "newer", { instanceId: "i", topicNames: [] });
  await enter(world, [], { instance: "i" });
  assert.equal(world.stateOf("g"), "PreparingRebalance");
});

test("An upgrade assigns the partitions that the classic group had left unassigned", async (world) => {
  await classicGroup(world, { instance: "i" });
  world.topics.set("t", 5);
  assert.equal(told(world, await join(world, "new", { instanceId: "i" })), "t: 0,1,2,3,4");
});

test("A classic member whose protocol is not selected in a downgrade gets REBALANCE_IN_PROGRESS", async (world) => {
  await join(world, "a");
  await enter(world, []);
  const metadata = subscribing(["t"], []);
  const guest = membershipOf(await enter(world, [], { protocols: { range: metadata, sticky: metadata } }));
  await world.leave("g", "a");
  assert.equal((await world.sync("g", guest, {}, { name: "range" })).reply.errorCode, ErrorCode.REBALANCE_IN_PROGRESS);
});

test("With migration disabled, JoinGroup to a consumer group gets INCONSISTENT_GROUP_PROTOCOL", async (world) => {
  policy(world, "disabled");
  await join(world, "a");
  assert.equal((await enter(world, [])).errorCode, ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
});
