/**
 * How consumer, share and streams groups are stored in the journal: one entry for the group, and three per member
 * (metadata, target assignment, current assignment), which keeps writes small. See `entry_types.ts`.
 */

import { Buffer } from "node:buffer";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import type { ConsumerMetadata } from "./consumer/consumer_member.ts";
import { consumerTypes, shareTypes, streamsTypes } from "./entry_types.ts";
import type { ManagedGroup, ManagedType } from "./group_types.ts";
import type { GroupChanges } from "./membership/group_membership.ts";
import {
  type ClientMetadata,
  type CurrentAssignment,
  INITIAL_ASSIGNMENT,
  Member,
  type ReconciliationState,
} from "./membership/member.ts";
import { listPartitions, NO_PARTITIONS, type TopicPartitions } from "./membership/topic_partitions.ts";

/** Indexed by the state's number in the journal and in `__consumer_offsets`. */
const states: readonly ReconciliationState[] = ["stable", "unrevoked", "unreleased"];

/** An entry type whose values are the fields of the same name in a group, or in a member's metadata. */
interface Fields<Key, Value> {
  encode(key: Key, value: Value | null): JournalEntry;
  decode(entry: JournalEntry): { key: Key; value: Value } | null;
}

interface Format extends Pick<typeof consumerTypes, "target" | "current"> {
  readonly group: Fields<{ groupId: string }, object>;
  /** The fields of the group that have entries of their own. */
  readonly fields?: Readonly<Record<string, Format["group"]>>;
  readonly member: Fields<{ groupId: string; memberId: string }, ClientMetadata>;
}

const formats: Record<ManagedType, Format> = {
  consumer: {
    ...consumerTypes,
    member: {
      encode: (key, metadata: ConsumerMetadata | null) =>
        consumerTypes.member.encode(
          key,
          metadata && { ...metadata, user: metadata.user === undefined ? null : Buffer.from(metadata.user) },
        ),
      decode(entry) {
        const stored = consumerTypes.member.decode(entry);
        if (stored === null) return null;
        const { user, ...metadata } = stored.value;
        return { ...stored, value: { ...metadata, ...user && { user: Buffer.from(user).toString() } } };
      },
    },
  },
  share: shareTypes,
  streams: streamsTypes,
};

/** A decoded entry of a group or member. */
export type MembershipEntry =
  & { readonly kind: ManagedType; readonly groupId: string }
  & (
    | { readonly part: "group"; readonly group: object }
    | { readonly part: "metadata"; readonly memberId: string; readonly metadata: ClientMetadata }
    | { readonly part: "target"; readonly memberId: string; readonly target: TopicPartitions }
    | { readonly part: "current"; readonly memberId: string; readonly current: CurrentAssignment }
  );

/** Returns the entries for the changes. Removed members come first, because their partitions may have new owners. */
export function changeEntries(group: ManagedGroup, changes: GroupChanges): JournalEntry[] {
  const { groupId } = group;
  const format = formats[group.type];
  const entries = memberRemovals(format, groupId, changes.removed);
  for (const name of changes.fields) entries.push(format.fields![name].encode({ groupId }, group));
  for (const { memberId, metadata } of changes.metadata) {
    entries.push(format.member.encode({ groupId, memberId }, metadata));
  }
  for (const { memberId, target } of changes.targets) {
    entries.push(format.target.encode({ groupId, memberId }, { target: listPartitions(target) }));
  }
  for (const { memberId, current } of changes.currents) {
    entries.push(
      format.current.encode(
        { groupId, memberId },
        {
          ...current,
          state: states.indexOf(current.state),
          assigned: listPartitions(current.assigned),
          revoking: listPartitions(current.revoking),
          assignedAt: Array.from(current.assignedAt, ([topicId, epochs]) => ({
            topicId,
            partitions: [...epochs.keys()],
            epochs: [...epochs.values()],
          })),
        },
      ),
    );
  }
  if (changes.group) entries.push(format.group.encode({ groupId }, group));
  return entries;
}

/** Returns the tombstones for a group and these members. */
export function membershipRemovals(
  { type, groupId }: Pick<ManagedGroup, "type" | "groupId">,
  memberIds: Iterable<string>,
): JournalEntry[] {
  return [
    ...memberRemovals(formats[type], groupId, memberIds),
    ...ofGroup(formats[type]).map((one) => one.encode({ groupId }, null)),
  ];
}

function ofGroup({ fields = {}, group }: Format): Format["group"][] {
  return [...Object.values(fields), group];
}

function memberRemovals({ current, target, member }: Format, groupId: string, memberIds: Iterable<string>) {
  return [...memberIds].flatMap((memberId) =>
    [current, target, member].map((type) => type.encode({ groupId, memberId }, null))
  );
}

/** Decodes an entry. Returns null for an unknown type or version. @throws {MalformedFrame} */
export function readMembershipEntry(entry: JournalEntry): MembershipEntry | null {
  return readAs("consumer", entry) ?? readAs("share", entry) ?? readAs("streams", entry);
}

function readAs(kind: ManagedType, entry: JournalEntry): MembershipEntry | null {
  const format = formats[kind];
  const group = ofGroup(format).map((type) => type.decode(entry)).find(Boolean);
  if (group) return { kind, ...group.key, part: "group", group: group.value };
  const member = format.member.decode(entry);
  if (member) return { kind, ...member.key, part: "metadata", metadata: member.value };
  const target = format.target.decode(entry);
  if (target) return { kind, ...target.key, part: "target", target: setsOf(target.value.target) };
  const stored = format.current.decode(entry);
  if (!stored) return null;
  const { state, assigned, revoking, assignedAt } = stored.value;
  const current = {
    ...stored.value,
    state: states[state] ?? "stable",
    assigned: setsOf(assigned),
    revoking: setsOf(revoking),
    assignedAt: new Map(assignedAt.map(({ topicId, partitions, epochs }) => [
      topicId,
      new Map(partitions.map((partition, at) => [partition, epochs[at]])),
    ])),
  };
  return { kind, ...stored.key, part: "current", current };
}

/** Assembles a group from its entries, which may arrive in any order. */
export class StoredMembership {
  group: object | null = null;
  readonly #metadata = new Map<string, ClientMetadata>();
  readonly #targets = new Map<string, TopicPartitions>();
  readonly #currents = new Map<string, CurrentAssignment>();

  add(entry: MembershipEntry): void {
    if (entry.part === "group") this.group = { ...this.group, ...entry.group };
    else if (entry.part === "metadata") this.#metadata.set(entry.memberId, entry.metadata);
    else if (entry.part === "target") this.#targets.set(entry.memberId, entry.target);
    else this.#currents.set(entry.memberId, entry.current);
  }

  members(): Member[] {
    return Array.from(this.#metadata, ([memberId, metadata]) => {
      const member = new Member(memberId, metadata);
      member.target = this.#targets.get(memberId) ?? NO_PARTITIONS;
      member.current = this.#currents.get(memberId) ?? INITIAL_ASSIGNMENT;
      return member;
    });
  }

  /** Returns the ids of all members that have at least one entry. */
  memberIds(): Set<string> {
    return new Set([...this.#metadata.keys(), ...this.#targets.keys(), ...this.#currents.keys()]);
  }
}

function setsOf(topics: ReturnType<typeof listPartitions>): TopicPartitions {
  return new Map(topics.map(({ topicId, partitions }) => [topicId, new Set(partitions)]));
}
