/**
 * The members of a share group (KIP-932). Records are locked at their partition's leader, so members may share
 * partitions, and move to a new assignment at once, without revoking anything.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { type TopicPartition } from "../../../base/topic_partition.ts";
import type { Assignor } from "../membership/assignor.ts";
import type { GroupPhase, MembershipSettings } from "../membership/group_membership.ts";
import {
  clientMetadataAfter,
  commonProblem,
  handleHeartbeat,
  type HeartbeatContext,
  type MemberHeartbeat,
} from "../membership/heartbeat.ts";
import { JOINING_EPOCH, LEAVING_EPOCH, type Member, memoryOfTexts } from "../membership/member.ts";
import {
  type GroupRefusal,
  type HeartbeatReply,
  invalidRequest,
  refusal,
  refusedHeartbeat,
} from "../membership/replies.ts";
import type { Subscriber } from "../membership/subscribed_topics.ts";
import { SubscribingGroup, subscriptionProblem, topicNamesAfter } from "../membership/subscribing_group.ts";
import { NO_PARTITIONS, type TopicPartitions } from "../membership/topic_partitions.ts";
import { type TopicInfo } from "../membership/topic_view.ts";
import { assignSimply } from "./simple_assignor.ts";

export interface ShareHeartbeat extends MemberHeartbeat {
  readonly topicNames: readonly string[] | null;
}

/** The common fields that ShareGroupHeartbeat lacks: members are never static, and have nothing to revoke. */
export const SHARE_DEFAULTS = { instanceId: null, rebalanceTimeoutMs: 0, owned: NO_PARTITIONS } as const;

/** Returns the error for an invalid heartbeat, or null. */
export function shareHeartbeatProblem(heartbeat: ShareHeartbeat): GroupRefusal | null {
  const { memberEpoch, topicNames } = heartbeat;
  if (memberEpoch < LEAVING_EPOCH) return invalidRequest(`MemberEpoch ${memberEpoch} is invalid.`);
  if (memberEpoch === JOINING_EPOCH && !topicNames?.length) {
    return invalidRequest("A joining member must subscribe to a topic.");
  }
  return commonProblem(heartbeat) ?? subscriptionProblem(topicNames);
}

/**
 * The partitions that a topic had when a group first used it. `share.auto.offset.reset` applies only to these. Added
 * partitions, and those of a recreated topic, are newer than the subscription, so the group reads them from the start.
 */
export type InitialPartitions = TopicInfo;

/** One share group. */
export class ShareGroup extends SubscribingGroup<Subscriber> {
  readonly type = "share";
  /** The topics whose partitions may have state of the group. By name, since a restored topic brings its state back. */
  usedTopics: readonly string[] = [];
  /** The {@link InitialPartitions} of the topics in {@link usedTopics}. */
  initialPartitions: readonly InitialPartitions[] = [];
  /** The subscribed topics that did not exist at the last assignment. */
  #awaited = new Set<string>();
  /** Whether the state is being reset. Members have to wait meanwhile. */
  isResetting = false;

  override get bytes(): number {
    return super.bytes + 2 * memoryOfTexts(this.usedTopics);
  }

  /**
   * Changes {@link usedTopics}.
   * @param initialCount returns the number of initial partitions of a topic that is new to the group
   */
  use(topics: ReadonlySet<string>, initialCount = (topic: TopicInfo) => topic.partitionCount): void {
    const known = new Map(this.initialPartitions.map((one) => [one.name, one]));
    this.usedTopics = [...topics];
    this.initialPartitions = this.usedTopics.flatMap((name) => {
      const topic = this.topics.byName(name);
      return known.get(name) ?? (topic ? { name, topicId: topic.topicId, partitionCount: initialCount(topic) } : []);
    });
    this.changes.group = true;
  }

  /** Makes `share.auto.offset.reset` apply to used topics up to these partitions. */
  includeAsInitial(partitions: readonly TopicPartition[]): void {
    const byName = new Map(this.initialPartitions.map((one) => [one.name, one]));
    for (const { topic: name, partition } of partitions) {
      const topicId = this.topics.byName(name)?.topicId;
      if (topicId === undefined) continue;
      const known = byName.get(name);
      const count = known?.topicId === topicId ? known.partitionCount : 0;
      byName.set(name, { name, topicId, partitionCount: Math.max(count, partition + 1) });
    }
    this.initialPartitions = [...byName.values()];
    this.changes.group = true;
  }

  override restored(): void {
    const used = new Set(this.usedTopics);
    // Version 0.1.0 stored only the names.
    if (this.initialPartitions.length < used.size) this.use(used);
    if (this.epoch === this.targetEpoch) this.#awaited = this.consumedTopics().difference(used);
    super.restored();
  }

  override remove(member: Member<Subscriber>, wallMs: number): void {
    super.remove(member, wallMs);
    if (this.isIdle) this.#awaited.clear();
  }

  override get phase(): GroupPhase {
    return this.isIdle ? "Empty" : "Stable";
  }

  /** Returns by how many bytes a heartbeat would grow the group. */
  growthByHeartbeat(heartbeat: ShareHeartbeat): number {
    return this.growthBy(heartbeat.memberId, metadataAfter(this.members.get(heartbeat.memberId)?.metadata, heartbeat));
  }

  /** Handles a heartbeat that has passed {@link shareHeartbeatProblem}. */
  heartbeat(heartbeat: ShareHeartbeat, context: HeartbeatContext): HeartbeatReply {
    if (this.isResetting) {
      return refusedHeartbeat(
        refusal(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "The group's offsets are being changed."),
      );
    }
    return handleHeartbeat(this, heartbeat, {
      isFull: heartbeat.topicNames !== null,
      metadataAfter: (before) => metadataAfter(before, heartbeat),
    }, context);
  }

  protected override assign(settings: MembershipSettings): ReadonlyMap<string, TopicPartitions> {
    const consumed = this.consumedTopics();
    const used = new Set([...this.usedTopics, ...consumed.values().filter((name) => this.topics.byName(name))]);
    this.use(used, ({ name, partitionCount }) => this.#awaited.has(name) ? 0 : partitionCount);
    this.#awaited = consumed.difference(used);
    return super.assign(settings);
  }

  protected claimsOf(): readonly string[] {
    return [];
  }

  protected assignorOf(): Assignor {
    return assignSimply;
  }
}

function metadataAfter(before: Subscriber | undefined, heartbeat: ShareHeartbeat): Subscriber {
  const topicNames = topicNamesAfter(before?.topicNames ?? [], heartbeat.topicNames);
  return { ...clientMetadataAfter(before, heartbeat), topicNames, regex: null };
}
