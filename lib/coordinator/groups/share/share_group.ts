/**
 * The members of a share group (KIP-932). Records are locked at their partition's leader, so members may share
 * partitions, and move to a new assignment at once, without revoking anything.
 */

import { ErrorCode } from "../../../base/errors.ts";
import type { Assignor } from "../membership/assignor.ts";
import type { GroupPhase, MembershipSettings } from "../membership/group_membership.ts";
import {
  clientMetadataAfter,
  commonProblem,
  handleHeartbeat,
  type HeartbeatContext,
  type MemberHeartbeat,
} from "../membership/heartbeat.ts";
import { JOINING_EPOCH, LEAVING_EPOCH, memoryOfTexts } from "../membership/member.ts";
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

/** One share group. */
export class ShareGroup extends SubscribingGroup<Subscriber> {
  readonly type = "share";
  /** The topics whose partitions may have state of the group. By name, since a restored topic brings its state back. */
  usedTopics: readonly string[] = [];
  /** Whether that state is being reset. Members have to wait meanwhile. */
  isResetting = false;

  override get bytes(): number {
    return super.bytes + memoryOfTexts(this.usedTopics);
  }

  /** Changes {@link usedTopics}. */
  use(topics: ReadonlySet<string>): void {
    this.usedTopics = [...topics];
    this.changes.group = true;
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
    this.use(
      new Set([...this.usedTopics, ...this.consumedTopics().values().filter((name) => this.topics.byName(name))]),
    );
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
