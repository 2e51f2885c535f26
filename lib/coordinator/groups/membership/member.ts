/** One member of a consumer, share or streams group. */

import { NO_PARTITIONS, type PartitionEpochs, type TopicPartitions } from "./topic_partitions.ts";

/**
 * A member's progress towards its target assignment:
 * - `stable`: it has been sent its whole assignment;
 * - `unrevoked`: it must revoke partitions and has not yet acknowledged that;
 * - `unreleased`: it is waiting for partitions that other members have not yet revoked.
 */
export type ReconciliationState = "stable" | "unrevoked" | "unreleased";

/** Member epochs with a special meaning. */
export const JOINING_EPOCH = 0;
export const LEAVING_EPOCH = -1;

/** Sent by a static member that leaves and will rejoin within its session timeout. */
export const STATIC_LEAVING_EPOCH = -2;

/** What members of all types of groups say about themselves. */
export interface ClientMetadata {
  /** Null unless the member is static. */
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
}

/** A member's current epoch and assignment. */
export interface CurrentAssignment {
  readonly epoch: number;
  readonly previousEpoch: number;
  readonly state: ReconciliationState;
  /** The partitions assigned to it so far. */
  readonly assigned: TopicPartitions;
  /** The partitions that the member must revoke and may still own. */
  readonly revoking: TopicPartitions;
  /** The epoch in which the member got each assigned or revoking partition (KIP-1251). */
  readonly assignedAt: PartitionEpochs;
}

/** Returns the epoch since which the member owns the partition, or its current epoch if it does not own it. */
export function assignmentEpoch(current: CurrentAssignment, topicId: string, partition: number): number {
  return current.assignedAt.get(topicId)?.get(partition) ?? current.epoch;
}

/** The state of a member that has just joined. */
export const INITIAL_ASSIGNMENT: CurrentAssignment = {
  epoch: JOINING_EPOCH,
  previousEpoch: JOINING_EPOCH,
  state: "stable",
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  assignedAt: new Map(),
};

/** A member's metadata, current and target assignment, and deadlines. */
export class Member<M extends ClientMetadata = ClientMetadata> {
  current: CurrentAssignment = INITIAL_ASSIGNMENT;
  target: TopicPartitions = NO_PARTITIONS;
  /** Topics subscribed to by name or regex, sorted. Members with the same subscription share the array. */
  topics: readonly string[] = [];
  /** When the session expires unless renewed, in monotonic ms. */
  sessionEndMs = Infinity;
  /** Deadline for revoking partitions or, in the classic protocol, for joining or syncing; in monotonic ms. */
  rebalanceDueMs = Infinity;

  constructor(readonly memberId: string, public metadata: M) {}

  /** Whether this is a static member that has left and may rejoin. */
  get isAway(): boolean {
    return this.current.epoch === STATIC_LEAVING_EPOCH;
  }

  get dueMs(): number {
    return Math.min(this.sessionEndMs, this.rebalanceDueMs);
  }
}

/** Returns the approximate memory of strings that are also in the journal. */
export function memoryOfTexts(texts: readonly (string | null)[]): number {
  return texts.reduce((sum, text) => sum + 64 + 3 * (text?.length ?? 0), 0);
}

/** Returns the approximate memory of a member with its three journal entries, excluding its partitions. */
export function memoryOfMember(groupId: string, memberId: string, { clientId, instanceId, rackId }: ClientMetadata) {
  return 2560 + 6 * (groupId.length + memberId.length) + memoryOfTexts([clientId, instanceId, rackId]);
}
