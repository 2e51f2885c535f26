/** What of groups of the consumer protocol is stored, and what comes back after a crash in between. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { ConsumerGroup } from "../../../../lib/coordinator/groups/consumer/consumer_group.ts";
import type { ConsumerMember, ConsumerMetadata } from "../../../../lib/coordinator/groups/consumer/consumer_member.ts";
import { readEntry, type StoredEntry } from "../../../../lib/coordinator/groups/group_store.ts";
import { INITIAL_ASSIGNMENT, Member } from "../../../../lib/coordinator/groups/membership/member.ts";
import {
  PartitionsBuilder,
  type TopicPartitions,
  union,
  withEpochs,
} from "../../../../lib/coordinator/groups/membership/topic_partitions.ts";
import { changeEntries, membershipRemovals } from "../../../../lib/coordinator/groups/membership_store.ts";
import { MalformedFrame } from "../../../../lib/protocol/malformed_frame.ts";
import { Journal, type JournalEntry } from "../../../../lib/storage/journal/journal.ts";
import { described, join } from "../../../support/groups/consumer_group_world.ts";
import { type GroupWorld, ToyTopics, withGroups } from "../../../support/groups/group_world.ts";
import { soleOwner } from "../../../support/volumes/no_session.ts";

const TOPIC = "0f1e2d3c-4b5a-4978-8695-a4b3c2d1e0ff";
const metadata: ConsumerMetadata = {
  instanceId: "i",
  rackId: "r",
  clientId: "größe",
  clientHost: "/::1",
  rebalanceTimeoutMs: 2 ** 31 - 1,
  topicNames: ["t", ""],
  regex: "t.*",
  assignor: "range",
  classic: { sessionTimeoutMs: 6000, protocols: [{ name: "sticky", metadata: Uint8Array.of(0, 255) }] },
};

function partitions(...indexes: number[]): TopicPartitions {
  const builder = new PartitionsBuilder();
  for (const index of indexes) builder.add(TOPIC, index);
  return builder.build();
}

/** A group with one member, and all that is to be saved of it. */
function groupOf(member: ConsumerMember): { group: ConsumerGroup; entries: JournalEntry[] } {
  const group = new ConsumerGroup("g", new ToyTopics(), 1234, String);
  Object.assign(group, { epoch: 7, targetEpoch: 6, fingerprint: 2 ** 53 - 1 });
  group.restore(member);
  group.markAll();
  return { group, entries: changeEntries(group, group.takeChanges()) };
}

Deno.test("A consumer group and its members round-trip through their journal entries", () => {
  const member = new Member<ConsumerMetadata>("m", metadata);
  member.target = partitions(0, 5, 300, 100_000);
  const assigned = partitions(2);
  const revoking = partitions(1, 0);
  member.current = {
    epoch: 5,
    previousEpoch: 4,
    state: "unrevoked",
    assigned,
    revoking,
    assignedAt: withEpochs(union(assigned, revoking), (_, partition) => partition % 5),
  };
  const read = groupOf(member).entries.map(readEntry);
  const of = { kind: "consumer", groupId: "g", memberId: "m" };
  assert.deepEqual(read, [
    { ...of, part: "metadata", metadata },
    { ...of, part: "target", target: member.target },
    { ...of, part: "current", current: { ...member.current, revoking: partitions(0, 1) } },
    {
      kind: "consumer",
      groupId: "g",
      part: "group",
      group: { epoch: 7, targetEpoch: 6, fingerprint: 2 ** 53 - 1, emptySinceMs: 1234 },
    },
  ]);
});

Deno.test("A member's journal entry holds a user name of more than 32,767 bytes", () => {
  const user = "ü".repeat(40_000);
  const stored = readEntry(groupOf(new Member<ConsumerMetadata>("m", { ...metadata, user })).entries[0])!;
  assert.equal("metadata" in stored && (stored.metadata as ConsumerMetadata).user, user);
});

Deno.test("A consumer group member's null fields round-trip through its journal entries", () => {
  const plain = { ...metadata, instanceId: null, rackId: null, regex: null, assignor: null, classic: null };
  const [said, , current] = groupOf(new Member<ConsumerMetadata>("m", plain)).entries.map(
    readEntry,
  ) as (StoredEntry & object)[];
  assert.deepEqual("metadata" in said && said.metadata, plain);
  assert.deepEqual("current" in current && current.current, INITIAL_ASSIGNMENT);
});

Deno.test("A stored target assignment takes four bytes for each partition, as in Kafka", () => {
  const member = new Member<ConsumerMetadata>("m", metadata);
  member.target = partitions(...Array.from({ length: 1000 }, (_, index) => index));
  const target = groupOf(member).entries[1];
  assert.ok(target.value!.length < 4050, String(target.value!.length));
});

Deno.test("Reading a truncated journal entry of a consumer group throws MalformedFrame", () => {
  for (const { key, value } of groupOf(new Member<ConsumerMetadata>("m", metadata)).entries) {
    for (let length = 0; length < value!.length; length++) {
      assert.throws(() => readEntry({ key, value: value!.slice(0, length) }), MalformedFrame);
    }
  }
});

Deno.test("A consumer group's tombstones have the keys of its journal entries", () => {
  const { group, entries } = groupOf(new Member<ConsumerMetadata>("m", metadata));
  const keys = (some: readonly JournalEntry[]) => some.map(({ key }) => String(key)).sort();
  assert.deepEqual(keys(membershipRemovals(group, ["m"])), keys(entries));
});

/** Adds to what is stored, as a crash may leave it, and starts again. */
async function storedToo(world: GroupWorld, entries: readonly JournalEntry[]): Promise<void> {
  await world.groups.stop();
  const journal = await Journal.open({ ...soleOwner, disk: world.disk, folder: "data/groups", epoch: 2 });
  await Promise.all([journal.append(entries), world.settle()]);
  await journal.close();
  await world.crash();
  await world.settle();
  await world.crash();
}

Deno.test("A group stored as both a classic and a consumer group loads as classic, and the other is deleted", () =>
  withGroups(async (world) => {
    world.topics.set("t", 1);
    const [member] = await world.stable("g", [{}]);
    await storedToo(world, groupOf(new Member<ConsumerMetadata>("m", metadata)).entries);
    assert.equal(world.groups.describe("g")?.members.length, 1);
    await world.settle();
    await world.leave("g", member.id);
    assert.equal(await world.groups.deleteGroup("g"), ErrorCode.NONE);
    await world.crash();
    assert.deepEqual(world.groups.list(), [], "nothing of the other form comes back when it has gone");
  }));

Deno.test("If two stored members own the same partition, loading drops one and reports it", () =>
  withGroups(async (world) => {
    world.topics.set("t", 2);
    await join(world, "a");
    const [{ assigned }] = described(world).members;
    const thief = new Member<ConsumerMetadata>("b", { ...metadata, instanceId: null, classic: null });
    thief.current = { ...INITIAL_ASSIGNMENT, epoch: 1, assigned };
    const { entries } = groupOf(thief);
    await storedToo(world, entries.slice(0, 3));
    assert.deepEqual(described(world).members.map(({ memberId }) => memberId), ["a"]);
    assert.equal(world.problems.length, 1);
    assert.equal(described(world).phase, "Assigning", "its target must go to others");
  }));

for (const [what, other] of [["leave", null], ["join", new Member<ConsumerMetadata>("b", metadata)]] as const) {
  Deno.test(`A consumer group loads in state Assigning if a ${what} was only partly saved`, () => {
    const topics = new ToyTopics();
    const { topicId } = topics.set("t", 2);
    const state = new ConsumerGroup("g", topics, 0, String);
    const member = new Member<ConsumerMetadata>("a", metadata);
    member.target = new Map([[topicId, new Set(other === null ? [0] : [0, 1])]]);
    member.current = { ...INITIAL_ASSIGNMENT, epoch: 3, assigned: member.target };
    for (const one of other === null ? [member] : [member, other]) state.restore(one);
    state.restored();
    assert.equal(state.phase, "Assigning");
  });
}
