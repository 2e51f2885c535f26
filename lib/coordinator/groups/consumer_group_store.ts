/**
 * How consumer-protocol groups are stored in the journal. There is one entry for the group and three per member
 * (metadata, target assignment, current assignment), which keeps writes small. See `group_store.ts`.
 */

import type { JournalEntry } from "../../storage/journal/journal.ts";
import { FieldReader, FieldWriter } from "../../storage/journal/fields.ts";
import type { ConsumerGroupChanges, ConsumerGroupState } from "./consumer/consumer_group_state.ts";
import {
  assignmentEpoch,
  type ConsumerFacts,
  ConsumerMember,
  type Current,
  JOINING_EPOCH,
  NOTHING_YET,
  type ReconciliationState,
} from "./consumer/consumer_member.ts";
import { NO_PARTITIONS, PartitionsBuilder, type TopicPartitions, union } from "./consumer/topic_partitions.ts";

const LAYOUT = 1;
/** Entry kinds. Must not collide with those in `group_store.ts`. */
export const Kind = { GROUP: 10, FACTS: 11, TARGET: 12, CURRENT: 13 } as const;
const states: readonly ReconciliationState[] = ["stable", "unrevoked", "unreleased"];

export interface StoredConsumerGroup {
  readonly epoch: number;
  readonly targetEpoch: number;
  readonly fingerprint: number;
  readonly emptySinceMs: number;
}

/** A decoded entry of a consumer-protocol group. */
export type StoredConsumerEntry =
  & { readonly kind: "consumer"; readonly groupId: string }
  & (
    | { readonly part: "group"; readonly group: StoredConsumerGroup }
    | { readonly part: "facts"; readonly memberId: string; readonly facts: ConsumerFacts }
    | { readonly part: "target"; readonly memberId: string; readonly target: TopicPartitions }
    | { readonly part: "current"; readonly memberId: string; readonly current: Current }
  );

/** Returns the entries for the changes. Removed members come first, because their partitions may have new owners. */
export function changeEntries(group: ConsumerGroupState, changes: ConsumerGroupChanges): JournalEntry[] {
  const { groupId } = group;
  const entries = [...changes.removed].flatMap((memberId) => memberRemovals(groupId, memberId));
  for (const { memberId, facts } of changes.facts) {
    entries.push({ key: keyOf(Kind.FACTS, groupId, memberId), value: factsValue(facts) });
  }
  for (const { memberId, target } of changes.targets) {
    const value = writePartitions(new FieldWriter().int8(LAYOUT), target).finish();
    entries.push({ key: keyOf(Kind.TARGET, groupId, memberId), value });
  }
  for (const { memberId, current } of changes.currents) {
    entries.push({ key: keyOf(Kind.CURRENT, groupId, memberId), value: currentValue(current) });
  }
  if (changes.group) {
    const { epoch, targetEpoch, fingerprint, emptySinceMs } = group;
    const value = new FieldWriter().int8(LAYOUT).int32(epoch).int32(targetEpoch).int64(fingerprint).int64(emptySinceMs);
    entries.push({ key: keyOf(Kind.GROUP, groupId), value: value.finish() });
  }
  return entries;
}

/** Returns the tombstones for a group and these members. */
export function consumerGroupRemovals(groupId: string, memberIds: Iterable<string>): JournalEntry[] {
  const entries = Array.from(memberIds).flatMap((memberId) => memberRemovals(groupId, memberId));
  return [...entries, { key: keyOf(Kind.GROUP, groupId), value: null }];
}

/** Decodes an entry. Returns null for an unknown kind. @throws {RangeError} for truncated fields */
export function readConsumerEntry(
  kind: number,
  groupId: string,
  keys: FieldReader,
  values: FieldReader,
): StoredConsumerEntry | null {
  const of = { kind: "consumer", groupId } as const;
  if (kind === Kind.GROUP) {
    const [epoch, targetEpoch, fingerprint, emptySinceMs] = [
      values.int32(),
      values.int32(),
      values.int64(),
      values.int64(),
    ];
    return { ...of, part: "group", group: { epoch, targetEpoch, fingerprint, emptySinceMs } };
  }
  if (kind !== Kind.FACTS && kind !== Kind.TARGET && kind !== Kind.CURRENT) return null;
  const memberId = keys.string() ?? "";
  if (kind === Kind.FACTS) return { ...of, part: "facts", memberId, facts: readFacts(values) };
  if (kind === Kind.TARGET) return { ...of, part: "target", memberId, target: readPartitions(values) };
  return { ...of, part: "current", memberId, current: readCurrent(values) };
}

/** Assembles a group from its entries, which may arrive in any order. */
export class StoredConsumerMembers {
  group: StoredConsumerGroup | null = null;
  readonly #facts = new Map<string, ConsumerFacts>();
  readonly #targets = new Map<string, TopicPartitions>();
  readonly #currents = new Map<string, Current>();

  add(entry: StoredConsumerEntry): void {
    if (entry.part === "group") this.group = entry.group;
    else if (entry.part === "facts") this.#facts.set(entry.memberId, entry.facts);
    else if (entry.part === "target") this.#targets.set(entry.memberId, entry.target);
    else this.#currents.set(entry.memberId, entry.current);
  }

  members(): ConsumerMember[] {
    return Array.from(this.#facts, ([memberId, facts]) => {
      const member = new ConsumerMember(memberId, facts);
      member.target = this.#targets.get(memberId) ?? NO_PARTITIONS;
      member.current = this.#currents.get(memberId) ?? NOTHING_YET;
      return member;
    });
  }

  /** Returns the ids of all members that have at least one entry. */
  memberIds(): Set<string> {
    return new Set([...this.#facts.keys(), ...this.#targets.keys(), ...this.#currents.keys()]);
  }
}

/** Returns the tombstones for one member. */
function memberRemovals(groupId: string, memberId: string): JournalEntry[] {
  return [Kind.CURRENT, Kind.TARGET, Kind.FACTS].map((kind) => ({ key: keyOf(kind, groupId, memberId), value: null }));
}

function keyOf(kind: number, groupId: string, memberId?: string): Uint8Array {
  const key = new FieldWriter().int8(LAYOUT).int8(kind).string(groupId);
  return (memberId === undefined ? key : key.string(memberId)).finish();
}

function factsValue(facts: ConsumerFacts): Uint8Array {
  const value = new FieldWriter().int8(LAYOUT).string(facts.instanceId).string(facts.rackId).string(facts.clientId)
    .string(facts.clientHost).int32(facts.rebalanceTimeoutMs).string(facts.regex).string(facts.assignor)
    .int32(facts.topicNames.length);
  for (const name of facts.topicNames) value.string(name);
  const { classic } = facts;
  value.int8(classic === null ? 0 : 1);
  if (classic === null) return (facts.user === undefined ? value : value.string(facts.user)).finish();
  value.int32(classic.sessionTimeoutMs).int32(classic.protocols.length);
  for (const { name, metadata } of classic.protocols) value.string(name).bytes(metadata);
  return value.finish();
}

function readFacts(values: FieldReader): ConsumerFacts {
  const [instanceId, rackId, clientId, clientHost] = [
    values.string(),
    values.string(),
    values.string() ?? "",
    values.string() ?? "",
  ];
  const rebalanceTimeoutMs = values.int32();
  const [regex, assignor] = [values.string(), values.string()];
  const topicNames = Array.from({ length: values.int32() }, () => values.string() ?? "");
  const said = { instanceId, rackId, clientId, clientHost, rebalanceTimeoutMs, regex, assignor, topicNames };
  if (values.int8() === 0) return { ...said, classic: null, ...!values.isAtEnd && { user: values.string() ?? "" } };
  const sessionTimeoutMs = values.int32();
  const protocols = Array.from(
    { length: values.int32() },
    () => ({ name: values.string() ?? "", metadata: values.bytes() ?? new Uint8Array(0) }),
  );
  return { ...said, classic: { sessionTimeoutMs, protocols } };
}

function currentValue(current: Current): Uint8Array {
  const { epoch, previousEpoch, state, assigned, revoking } = current;
  const value = new FieldWriter().int8(LAYOUT).int32(epoch).int32(previousEpoch).int8(states.indexOf(state));
  writePartitions(writePartitions(value, assigned), revoking);
  for (const [topicId, indexes] of union(assigned, revoking)) {
    for (const index of sorted(indexes)) value.varint(assignmentEpoch(current, topicId, index));
  }
  return value.finish();
}

function readCurrent(values: FieldReader): Current {
  const [epoch, previousEpoch] = [values.int32(), values.int32()];
  const state = states[values.int8()] ?? "stable";
  const [assigned, revoking] = [readPartitions(values), readPartitions(values)];
  // Earlier versions stored no assignment epochs.
  const nextEpoch = values.isAtEnd ? () => Math.max(epoch, JOINING_EPOCH) : () => values.varint();
  const assignedAt = new Map(Array.from(union(assigned, revoking), ([topicId, indexes]) => [
    topicId,
    new Map(sorted(indexes).map((index) => [index, nextEpoch()])),
  ]));
  return { epoch, previousEpoch, state, assigned, revoking, assignedAt };
}

/** Writes each topic's partitions, sorted and delta-encoded. */
function writePartitions(value: FieldWriter, partitions: TopicPartitions): FieldWriter {
  value.varint(partitions.size);
  for (const [topicId, indexes] of partitions) {
    value.uuid(topicId).varint(indexes.size);
    let before = 0;
    for (const index of sorted(indexes)) {
      value.varint(index - before);
      before = index;
    }
  }
  return value;
}

function readPartitions(values: FieldReader): TopicPartitions {
  const builder = new PartitionsBuilder();
  for (let topics = values.varint(); topics > 0; topics--) {
    const topicId = values.uuid();
    let index = 0;
    for (let count = values.varint(); count > 0; count--) {
      index += values.varint();
      builder.add(topicId, index);
    }
  }
  return builder.build();
}

function sorted(indexes: ReadonlySet<number>): number[] {
  return [...indexes].sort((a, b) => a - b);
}
