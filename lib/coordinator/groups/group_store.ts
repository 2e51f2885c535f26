/** Converts between groups with their offsets and the journal entries of `entry_types.ts`. */

import type { TopicPartition } from "../../base/topic_partition.ts";
import { writeInt32 } from "../../protocol/records/batch.ts";
import { ZERO_UUID } from "../../protocol/schema.ts";
import type { Journal, JournalEntry } from "../../storage/journal/journal.ts";
import type { ClassicGroup } from "./classic/classic_group.ts";
import type { MemberMetadata } from "./classic/group_member.ts";
import { classicGroupType, departuresType, offsetType, pendingOffsetType, successorType } from "./entry_types.ts";
import { type MembershipEntry, readMembershipEntry } from "./membership_store.ts";
import type { CommittedOffset } from "./offsets.ts";

export interface StoredMember {
  readonly memberId: string;
  readonly metadata: MemberMetadata;
  readonly assignment: Uint8Array;
}

export interface StoredGroup {
  readonly generationId: number;
  readonly protocolType: string | null;
  readonly protocolName: string | null;
  readonly leaderId: string | null;
  readonly emptySinceMs: number;
  readonly members: readonly StoredMember[];
  /** Whether the assignments are out of date, as after a member has left. */
  readonly isRebalancing: boolean;
}

/** The static member that has replaced `memberId` since its group was saved. */
export interface StoredSuccessor {
  readonly kind: "successor";
  readonly groupId: string;
  readonly memberId: string;
  readonly successorId: string;
  readonly metadata: MemberMetadata;
}

/** A decoded entry. */
export type StoredEntry =
  | { readonly kind: "group"; readonly groupId: string; readonly group: StoredGroup }
  | {
    readonly kind: "offset";
    readonly groupId: string;
    readonly topic: string;
    readonly partition: number;
    readonly offset: CommittedOffset;
  }
  | {
    readonly kind: "pending-offset";
    readonly groupId: string;
    readonly producerId: number;
    readonly topic: string;
    readonly partition: number;
    readonly offset: CommittedOffset;
  }
  | { readonly kind: "departures"; readonly groupId: string; readonly leftAtMs: ReadonlyMap<string, number> }
  | StoredSuccessor
  | MembershipEntry;

export function groupEntry(group: ClassicGroup): JournalEntry {
  const { generationId, protocolType, protocolName, leaderId, emptySinceMs } = group;
  return classicGroupType.encode(group, {
    generationId,
    protocolType,
    protocolName,
    leaderId,
    emptySinceMs,
    // A new member may not know its id yet. It would join the next coordinator under another, and hold the rebalance up.
    members: group.members.values().filter(({ isNew }) => !isNew).toArray(),
    isRebalancing: group.state === "PreparingRebalance" || group.state === "CompletingRebalance",
  });
}

export function groupRemoval(groupId: string): JournalEntry {
  return classicGroupType.encode({ groupId }, null);
}

/** @param memberId the id in the group's own entry */
export function successorEntry(groupId: string, memberId: string, successor: StoredMember): JournalEntry {
  return successorType.encode({ groupId, memberId }, { successorId: successor.memberId, metadata: successor.metadata });
}

export function successorRemovals(groupId: string, memberIds: Iterable<string>): JournalEntry[] {
  return Array.from(memberIds, (memberId) => successorType.encode({ groupId, memberId }, null));
}

export function offsetEntry(groupId: string, topic: string, partition: number, offset: CommittedOffset): JournalEntry {
  return offsetType.encode({ groupId, topic, partition }, offset);
}

export function offsetRemoval(groupId: string, topic: string, partition: number): JournalEntry {
  return offsetType.encode({ groupId, topic, partition }, null);
}

/** Returns a function that looks up a group's offsets in one topic. */
export function offsetReader(journal: Pick<Journal, "get">, groupId: string, topic: string) {
  const { key } = offsetRemoval(groupId, topic, 0);
  return (partition: number): CommittedOffset | undefined => {
    // The key ends with the partition. Encoding the whole key would take as long as the rest of the lookup.
    writeInt32(key, key.length - 4, partition);
    const offset = offsetType.decodeValue(journal.get(key));
    return offset && withoutZeroId(offset);
  };
}

export function pendingOffsetEntry(
  groupId: string,
  producerId: number,
  pending: CommittedOffset & TopicPartition,
): JournalEntry {
  return pendingOffsetType.encode({ ...pending, groupId, producerId }, pending);
}

export function pendingOffsetRemoval(groupId: string, producerId: number, pending: TopicPartition): JournalEntry {
  return pendingOffsetType.encode({ ...pending, groupId, producerId }, null);
}

/** @param leftAtMs by topic: when a subscriber last left it, in wall-clock ms */
export function departuresEntry(groupId: string, leftAtMs: ReadonlyMap<string, number>): JournalEntry {
  const topics = Array.from(leftAtMs, ([topic, leftAtMs]) => ({ topic, leftAtMs }));
  return departuresType.encode({ groupId }, { topics });
}

export function departuresRemoval(groupId: string): JournalEntry {
  return departuresType.encode({ groupId }, null);
}

/** Decodes an entry. Returns null for an unknown type or version. @throws {MalformedFrame} */
export function readEntry(entry: JournalEntry): StoredEntry | null {
  const offset = offsetType.decode(entry);
  if (offset) return { kind: "offset", ...offset.key, offset: withoutZeroId(offset.value) };
  const pending = pendingOffsetType.decode(entry);
  if (pending) return { kind: "pending-offset", ...pending.key, offset: withoutZeroId(pending.value) };
  const group = classicGroupType.decode(entry);
  if (group) return { kind: "group", ...group.key, group: group.value };
  const successor = successorType.decode(entry);
  if (successor) return { kind: "successor", ...successor.key, ...successor.value };
  const departures = departuresType.decode(entry);
  if (!departures) return readMembershipEntry(entry);
  const leftAtMs = new Map(departures.value.topics.map(({ topic, leftAtMs }) => [topic, leftAtMs]));
  return { kind: "departures", ...departures.key, leftAtMs };
}

function withoutZeroId(offset: CommittedOffset): CommittedOffset {
  if (offset.topicId !== ZERO_UUID) return offset;
  const { topicId: _, ...rest } = offset;
  return rest;
}
