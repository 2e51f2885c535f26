/**
 * Moves a member one step towards its target assignment (KIP-848). Revocation comes first: until the member
 * acknowledges it, it keeps its epoch and gets no new partitions. It gets a partition owned by another member only
 * after that member has released it.
 */

import { unreachable } from "../../../base/errors.ts";
import { assignmentEpoch, type CurrentAssignment } from "./member.ts";
import {
  hasPartition,
  NO_PARTITIONS,
  overlap,
  PartitionsBuilder,
  type TopicPartitions,
  union,
  withEpochs,
  without,
} from "./topic_partitions.ts";

export interface TargetAssignment {
  readonly epoch: number;
  readonly partitions: TopicPartitions;
}

/**
 * Returns the member's next state, or `current` itself if nothing changes.
 *
 * @param owned the partitions that the member reports as owned; null if not reported
 * @param isTaken whether another member owns, or may still own, a partition
 */
export function reconcile(
  current: CurrentAssignment,
  targetAssignment: TargetAssignment,
  owned: TopicPartitions | null,
  isTaken: (topicId: string, partition: number) => boolean,
): CurrentAssignment {
  switch (current.state) {
    case "stable":
      return current.epoch === targetAssignment.epoch ? current : step(current, targetAssignment, owned, isTaken);
    case "unrevoked":
      return mayHave(current.revoking, owned) ? current : step(current, targetAssignment, owned, isTaken);
    case "unreleased":
      return step(current, targetAssignment, owned, isTaken);
    default:
      return unreachable(current.state);
  }
}

/** Adds the partitions of all other topics to a revocation that is in progress. */
export function revokeUnsubscribed(current: CurrentAssignment, subscribedIds: ReadonlySet<string>): CurrentAssignment {
  const others = new Map([...current.assigned].filter(([topicId]) => !subscribedIds.has(topicId)));
  if (others.size === 0) return current;
  return { ...current, assigned: without(current.assigned, others), revoking: union(current.revoking, others) };
}

function step(
  current: CurrentAssignment,
  targetAssignment: TargetAssignment,
  owned: TopicPartitions | null,
  isTaken: (topicId: string, partition: number) => boolean,
): CurrentAssignment {
  const kept = new PartitionsBuilder();
  const revoking = new PartitionsBuilder();
  const gained = new PartitionsBuilder();
  let waits = false;
  for (const [topicId, partitions] of current.assigned) {
    const wanted = targetAssignment.partitions.get(topicId);
    for (const partition of partitions) (wanted?.has(partition) ? kept : revoking).add(topicId, partition);
  }
  for (const [topicId, partitions] of targetAssignment.partitions) {
    const had = current.assigned.get(topicId);
    for (const partition of partitions) {
      if (had?.has(partition)) continue;
      if (isTaken(topicId, partition)) waits = true;
      else gained.add(topicId, partition);
    }
  }
  const epochOf = (topicId: string, partition: number) =>
    hasPartition(current.assigned, topicId, partition)
      ? assignmentEpoch(current, topicId, partition)
      : targetAssignment.epoch;
  const toRevoke = revoking.build();
  if (mayHave(toRevoke, owned)) {
    return {
      ...current,
      previousEpoch: current.epoch,
      state: "unrevoked",
      assigned: kept.build(),
      revoking: toRevoke,
      // This drops the partitions of an earlier revocation, which others may own by now.
      assignedAt: withEpochs(current.assigned, epochOf),
    };
  }
  if (
    current.state === "unreleased" && waits && gained.isEmpty && toRevoke.size === 0 &&
    current.epoch === targetAssignment.epoch
  ) {
    return current.previousEpoch === current.epoch ? current : { ...current, previousEpoch: current.epoch };
  }
  const assigned = union(kept.build(), gained.build());
  return {
    epoch: targetAssignment.epoch,
    previousEpoch: current.epoch,
    state: waits ? "unreleased" : "stable",
    assigned,
    revoking: NO_PARTITIONS,
    assignedAt: withEpochs(assigned, epochOf),
  };
}

function mayHave(partitions: TopicPartitions, owned: TopicPartitions | null): boolean {
  return partitions.size > 0 && (owned === null || overlap(partitions, owned));
}
