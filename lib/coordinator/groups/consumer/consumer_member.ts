/** One member of a consumer-protocol group (KIP-848). */

import type { MemberProtocol } from "../classic/group_member.ts";
import { NO_PARTITIONS, type PartitionEpochs, type TopicPartitions } from "./topic_partitions.ts";
import { memoryOfClassic } from "../classic/classic_members.ts";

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

/** Additional metadata of a member that uses the classic protocol. */
export interface ClassicSide {
  readonly sessionTimeoutMs: number;
  readonly protocols: readonly MemberProtocol[];
}

/** The metadata that a member sends, as far as it is needed after a restart. */
export interface ConsumerMetadata {
  readonly instanceId: string | null;
  readonly rackId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly rebalanceTimeoutMs: number;
  /** Subscribed topic names. The topics need not exist. */
  readonly topicNames: readonly string[];
  /** Subscription regex, in addition to the names; null for none. */
  readonly regex: string | null;
  /** The user whose rights limit what the regex matches. */
  readonly user?: string;
  /** The preferred assignor; null for no preference. */
  readonly assignor: string | null;
  /** Null for a member that speaks the consumer protocol. */
  readonly classic: ClassicSide | null;
}

/** A member's current epoch and assignment. */
export interface Current {
  readonly epoch: number;
  readonly previousEpoch: number;
  readonly state: ReconciliationState;
  /** The partitions assigned to it so far. */
  readonly assigned: TopicPartitions;
  /** The partitions that it must revoke and may still own. */
  readonly revoking: TopicPartitions;
  /** The epoch in which it got each assigned or revoking partition (KIP-1251). */
  readonly assignedAt: PartitionEpochs;
}

/** Returns the epoch since which the member owns the partition, or its current epoch if it does not own it. */
export function assignmentEpoch(current: Current, topicId: string, partition: number): number {
  return current.assignedAt.get(topicId)?.get(partition) ?? current.epoch;
}

/** The state of a member that has just joined. */
export const NOTHING_YET: Current = {
  epoch: JOINING_EPOCH,
  previousEpoch: JOINING_EPOCH,
  state: "stable",
  assigned: NO_PARTITIONS,
  revoking: NO_PARTITIONS,
  assignedAt: new Map(),
};

/** A member's metadata, current and target assignment, and deadlines. */
export class ConsumerMember {
  current: Current = NOTHING_YET;
  target: TopicPartitions = NO_PARTITIONS;
  /** Topics subscribed to by name or regex, sorted. Members with the same subscription share the array. */
  topics: readonly string[] = [];
  /** When the session expires unless renewed, in monotonic ms. */
  sessionEndMs = Infinity;
  /** Deadline for revoking partitions or, in the classic protocol, for joining or syncing; in monotonic ms. */
  rebalanceDueMs = Infinity;

  constructor(readonly memberId: string, public metadata: ConsumerMetadata) {}

  /** Whether it is a static member that has left and may rejoin. */
  get isAway(): boolean {
    return this.current.epoch === STATIC_LEAVING_EPOCH;
  }

  get dueMs(): number {
    return Math.min(this.sessionEndMs, this.rebalanceDueMs);
  }
}

/** Returns the approximate memory of a member with its three journal entries, excluding its partitions. */
export function memoryOfConsumer(
  groupId: string,
  memberId: string,
  { clientId, instanceId, rackId, regex, topicNames, classic }: Pick<
    ConsumerMetadata,
    "clientId" | "instanceId" | "rackId" | "regex" | "topicNames" | "classic"
  >,
): number {
  const texts = [rackId, regex, ...topicNames].reduce((sum, text) => sum + 64 + 3 * (text?.length ?? 0), 0);
  const keys = 3 * (512 + 2 * (groupId.length + memberId.length));
  return keys + texts + memoryOfClassic({ clientId, instanceId, protocols: classic?.protocols ?? [] });
}

/** Whether the subscriptions are equal. */
export function sameSubscription(a: ConsumerMetadata, b: ConsumerMetadata): boolean {
  return a.regex === b.regex && a.user === b.user && sameTexts(a.topicNames, b.topicNames);
}

/** Whether all metadata is equal. */
export function sameMetadata(a: ConsumerMetadata, b: ConsumerMetadata): boolean {
  return sameSubscription(a, b) && a.instanceId === b.instanceId && a.rackId === b.rackId &&
    a.clientId === b.clientId && a.clientHost === b.clientHost && a.rebalanceTimeoutMs === b.rebalanceTimeoutMs &&
    a.assignor === b.assignor && a.classic === b.classic;
}

/** Whether two lists have the same members, in any order. */
export function sameTexts(a: readonly string[], b: readonly string[]): boolean {
  return a === b || new Set(a).symmetricDifference(new Set(b)).size === 0;
}
