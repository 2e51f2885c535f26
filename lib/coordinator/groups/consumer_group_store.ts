/**
 * How consumer-protocol groups are stored in the journal. There is one entry for the group and three per member
 * (metadata, target assignment, current assignment), which keeps writes small. See `entry_types.ts`.
 */

import { Buffer } from "node:buffer";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import type { ConsumerGroupChanges, ConsumerGroupState } from "./consumer/consumer_group_state.ts";
import {
  ConsumerMember,
  type ConsumerMetadata,
  type Current,
  NOTHING_YET,
  type ReconciliationState,
} from "./consumer/consumer_member.ts";
import { NO_PARTITIONS, type TopicPartitions } from "./consumer/topic_partitions.ts";
import { consumerGroupType, currentAssignmentType, memberType, targetAssignmentType } from "./entry_types.ts";

/** Indexed by the state's number in the journal and in `__consumer_offsets`. */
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
    | { readonly part: "metadata"; readonly memberId: string; readonly metadata: ConsumerMetadata }
    | { readonly part: "target"; readonly memberId: string; readonly target: TopicPartitions }
    | { readonly part: "current"; readonly memberId: string; readonly current: Current }
  );

/** Returns the entries for the changes. Removed members come first, because their partitions may have new owners. */
export function changeEntries(group: ConsumerGroupState, changes: ConsumerGroupChanges): JournalEntry[] {
  const { groupId } = group;
  const entries = [...changes.removed].flatMap((memberId) => memberRemovals(groupId, memberId));
  for (const { memberId, metadata } of changes.metadata) {
    const user = metadata.user === undefined ? null : Buffer.from(metadata.user);
    entries.push(memberType.encode({ groupId, memberId }, { ...metadata, user }));
  }
  for (const { memberId, target } of changes.targets) {
    entries.push(targetAssignmentType.encode({ groupId, memberId }, { target: listed(target) }));
  }
  for (const { memberId, current } of changes.currents) {
    entries.push(currentAssignmentType.encode({ groupId, memberId }, {
      ...current,
      state: states.indexOf(current.state),
      assigned: listed(current.assigned),
      revoking: listed(current.revoking),
      assignedAt: Array.from(current.assignedAt, ([topicId, epochs]) => ({
        topicId,
        partitions: [...epochs.keys()],
        epochs: [...epochs.values()],
      })),
    }));
  }
  if (changes.group) entries.push(consumerGroupType.encode({ groupId }, group));
  return entries;
}

/** Returns the tombstones for a group and these members. */
export function consumerGroupRemovals(groupId: string, memberIds: Iterable<string>): JournalEntry[] {
  const entries = Array.from(memberIds).flatMap((memberId) => memberRemovals(groupId, memberId));
  return [...entries, consumerGroupType.encode({ groupId }, null)];
}

/** Decodes an entry. Returns null for an unknown type or version. @throws {MalformedFrame} */
export function readConsumerEntry(entry: JournalEntry): StoredConsumerEntry | null {
  const kind = "consumer";
  const group = consumerGroupType.decode(entry);
  if (group) return { kind, ...group.key, part: "group", group: group.value };
  const member = memberType.decode(entry);
  if (member) {
    const { user, ...metadata } = member.value;
    return {
      kind,
      ...member.key,
      part: "metadata",
      metadata: user ? { ...metadata, user: Buffer.from(user).toString() } : metadata,
    };
  }
  const target = targetAssignmentType.decode(entry);
  if (target) return { kind, ...target.key, part: "target", target: setsOf(target.value.target) };
  const stored = currentAssignmentType.decode(entry);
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
export class StoredConsumerMembers {
  group: StoredConsumerGroup | null = null;
  readonly #metadata = new Map<string, ConsumerMetadata>();
  readonly #targets = new Map<string, TopicPartitions>();
  readonly #currents = new Map<string, Current>();

  add(entry: StoredConsumerEntry): void {
    if (entry.part === "group") this.group = entry.group;
    else if (entry.part === "metadata") this.#metadata.set(entry.memberId, entry.metadata);
    else if (entry.part === "target") this.#targets.set(entry.memberId, entry.target);
    else this.#currents.set(entry.memberId, entry.current);
  }

  members(): ConsumerMember[] {
    return Array.from(this.#metadata, ([memberId, metadata]) => {
      const member = new ConsumerMember(memberId, metadata);
      member.target = this.#targets.get(memberId) ?? NO_PARTITIONS;
      member.current = this.#currents.get(memberId) ?? NOTHING_YET;
      return member;
    });
  }

  /** Returns the ids of all members that have at least one entry. */
  memberIds(): Set<string> {
    return new Set([...this.#metadata.keys(), ...this.#targets.keys(), ...this.#currents.keys()]);
  }
}

/** Returns the tombstones for one member. */
function memberRemovals(groupId: string, memberId: string): JournalEntry[] {
  return [currentAssignmentType, targetAssignmentType, memberType].map((type) =>
    type.encode({ groupId, memberId }, null)
  );
}

function listed(partitions: TopicPartitions): { topicId: string; partitions: number[] }[] {
  return Array.from(partitions, ([topicId, indexes]) => ({ topicId, partitions: [...indexes].sort((a, b) => a - b) }));
}

function setsOf(topics: ReturnType<typeof listed>): TopicPartitions {
  return new Map(topics.map(({ topicId, partitions }) => [topicId, new Set(partitions)]));
}
