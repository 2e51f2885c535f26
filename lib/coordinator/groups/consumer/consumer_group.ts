/**
 * Request handling for a consumer-protocol group (KIP-848). Heartbeats are handled here; requests of classic members go
 * through {@link ClassicProtocolAdapter}. Pure, like {@link ConsumerGroupState}.
 *
 * A heartbeat from an unknown or fenced member, or with the wrong epoch, is rejected and has no effect, not even on the
 * session. The previous epoch is accepted if the member owns only partitions assigned to it, because the response with
 * the new epoch may have been lost. A member that rejoins has given up all its partitions.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { ClassicProtocolAdapter } from "./classic_protocol_adapter.ts";
import { type AssignmentRules, type ConsumerGroupPhase, ConsumerGroupState } from "./consumer_group_state.ts";
import { type ConsumerHeartbeat, regexProblem } from "./consumer_heartbeat.ts";
import {
  assignmentEpoch,
  ConsumerMember,
  type ConsumerMetadata,
  JOINING_EPOCH,
  LEAVING_EPOCH,
  STATIC_LEAVING_EPOCH,
} from "./consumer_member.ts";
import {
  fencedEpoch,
  fencedInstance,
  groupIsFull,
  type GroupRefusal,
  type HeartbeatReply,
  refusedHeartbeat,
  unknownInstance,
  unknownMember,
  unreleasedInstance,
} from "./consumer_replies.ts";
import { isSubset, NO_PARTITIONS, samePartitions, withEpochs } from "./topic_partitions.ts";
import type { TopicView } from "./topic_view.ts";

export interface ConsumerGroupRules extends AssignmentRules {
  readonly maxSize: number;
  readonly sessionTimeoutMs: number;
}

/** One consumer-protocol group. */
export class ConsumerGroup {
  readonly type = "consumer";
  readonly state: ConsumerGroupState;
  readonly classicMembers: ClassicProtocolAdapter;

  constructor(
    readonly groupId: string,
    topics: TopicView,
    wallMs: number,
    /** Returns an id for a member that has none. */
    readonly newMemberId: () => string,
  ) {
    this.state = new ConsumerGroupState(groupId, topics, wallMs);
    this.classicMembers = new ClassicProtocolAdapter(this.state, newMemberId);
  }

  get phase(): ConsumerGroupPhase {
    return this.state.phase;
  }

  get wakeMs(): number {
    return this.state.wakeMs;
  }

  get emptySinceMs(): number {
    return this.state.emptySinceMs;
  }

  /** Whether the group has no members. */
  get isIdle(): boolean {
    return this.state.members.size === 0;
  }

  /** Handles a heartbeat that has passed {@link heartbeatProblem}. */
  heartbeat(heartbeat: ConsumerHeartbeat, rules: ConsumerGroupRules, nowMs: number, wallMs: number): HeartbeatReply {
    if (heartbeat.memberEpoch === LEAVING_EPOCH || heartbeat.memberEpoch === STATIC_LEAVING_EPOCH) {
      return this.#leave(heartbeat, wallMs);
    }
    const found = heartbeat.memberEpoch === JOINING_EPOCH ? this.#join(heartbeat, rules) : this.#find(heartbeat);
    if ("errorCode" in found) return refusedHeartbeat(found);
    const invalid = heartbeat.regex === found.metadata.regex ? null : regexProblem(heartbeat.regex);
    if (invalid !== null) return refusedHeartbeat(invalid);
    const before = found.current;
    this.state.update(found, metadataAfter(found.metadata, heartbeat));
    this.state.refreshTarget(rules, nowMs);
    this.state.reconcile(found, heartbeat.owned);
    found.sessionEndMs = nowMs + rules.sessionTimeoutMs;
    if (found.current.state !== "unrevoked") found.rebalanceDueMs = Infinity;
    else if (found.rebalanceDueMs === Infinity || found.current !== before) {
      found.rebalanceDueMs = nowMs + found.metadata.rebalanceTimeoutMs;
    }
    this.state.wakeBy(found);
    const { epoch, assigned } = found.current;
    const isFull = heartbeat.rebalanceTimeoutMs !== -1 && (heartbeat.topicNames !== null || heartbeat.regex !== null) &&
      heartbeat.owned !== null;
    // A member that sends its previous epoch has missed a response, so the assignment is resent.
    const sendsAssignment = isFull || heartbeat.memberEpoch !== before.epoch ||
      heartbeat.memberEpoch === JOINING_EPOCH ||
      !samePartitions(before.assigned, assigned);
    return {
      errorCode: ErrorCode.NONE,
      errorMessage: null,
      memberId: found.memberId,
      memberEpoch: epoch,
      assignment: sendsAssignment ? assigned : null,
    };
  }

  /** Precedes every request. Removes members whose session or rebalance timeout has expired. */
  advance(nowMs: number, wallMs: number): void {
    this.state.isRaised = false;
    for (const member of this.state.expired(nowMs)) this.state.remove(member, wallMs);
  }

  /**
   * Returns the error for an offset commit or fetch by this member in this epoch, or NONE.
   *
   * @param generationOrEpoch negative for a non-member
   * @param knowsEpochs whether the request version supports member epochs
   */
  offsetsProblem(memberId: string, generationOrEpoch: number, knowsEpochs: boolean): ErrorCode {
    const member = this.state.members.get(memberId);
    if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID;
    const { metadata: { classic }, current: { epoch } } = member;
    if (classic === null && !knowsEpochs) return ErrorCode.UNSUPPORTED_VERSION;
    if (generationOrEpoch === epoch) return ErrorCode.NONE;
    return classic === null ? ErrorCode.STALE_MEMBER_EPOCH : ErrorCode.ILLEGAL_GENERATION;
  }

  /**
   * Like {@link offsetsProblem}, for a commit. An earlier epoch is accepted if the member has owned all the partitions
   * ever since (KIP-1251): the responses with later epochs may have crossed the commit.
   */
  commitProblem(
    memberId: string,
    epoch: number,
    knowsEpochs: boolean,
    partitions: readonly { readonly topic: string; readonly partition: number }[],
  ): ErrorCode {
    if (epoch < 0 && this.isIdle) return ErrorCode.NONE;
    const { members, topics } = this.state;
    const current = members.get(memberId)?.current;
    const isOnlyLate = current !== undefined && epoch < current.epoch &&
      partitions.every(({ topic, partition }) =>
        assignmentEpoch(current, topics.byName(topic)?.topicId ?? "", partition) <= epoch
      );
    return this.offsetsProblem(memberId, isOnlyLate ? current.epoch : epoch, knowsEpochs);
  }

  #join(heartbeat: ConsumerHeartbeat, { maxSize }: ConsumerGroupRules): ConsumerMember | GroupRefusal {
    const { members } = this.state;
    const memberId = heartbeat.memberId === "" ? this.newMemberId() : heartbeat.memberId;
    const { instanceId } = heartbeat;
    const known = members.get(memberId);
    const holder = instanceId === null ? known : this.state.byInstance(instanceId) ?? known;
    if (holder === undefined) {
      if (members.size >= maxSize) return groupIsFull(maxSize);
      const member = new ConsumerMember(memberId, metadataAfter(NO_METADATA, heartbeat));
      this.state.enter(member);
      return member;
    }
    if (holder.memberId === memberId) return holder;
    // A static classic member may be replaced: it is being restarted with the consumer protocol.
    if (!holder.isAway && holder.metadata.classic === null) {
      return unreleasedInstance(memberId, instanceId!, holder.memberId);
    }
    if (known !== undefined) return fencedInstance(memberId, instanceId!, holder.memberId);
    return this.state.replace(holder, memberId);
  }

  #find(heartbeat: ConsumerHeartbeat): ConsumerMember | GroupRefusal {
    const member = this.#named(heartbeat);
    if ("errorCode" in member) return member;
    const { epoch, previousEpoch, assigned } = member.current;
    if (heartbeat.memberEpoch === epoch) return member;
    const isRetry = !member.isAway && heartbeat.memberEpoch === previousEpoch && heartbeat.owned !== null &&
      isSubset(heartbeat.owned, assigned);
    return isRetry ? member : fencedEpoch(heartbeat.memberEpoch, epoch);
  }

  #named({ memberId, instanceId }: ConsumerHeartbeat): ConsumerMember | GroupRefusal {
    if (instanceId === null) return this.state.members.get(memberId) ?? unknownMember(memberId, this.groupId);
    const member = this.state.byInstance(instanceId);
    if (member === undefined) return unknownInstance(instanceId);
    return member.memberId === memberId ? member : fencedInstance(memberId, instanceId, member.memberId);
  }

  #leave(heartbeat: ConsumerHeartbeat, wallMs: number): HeartbeatReply {
    const member = this.#named(heartbeat);
    if ("errorCode" in member) return refusedHeartbeat(member);
    const { memberId, current } = member;
    if (heartbeat.memberEpoch === STATIC_LEAVING_EPOCH) {
      // Release the partitions pending revocation. The assigned ones are kept for its return.
      const assignedAt = withEpochs(current.assigned, () => JOINING_EPOCH);
      this.state.setCurrent(member, { ...current, epoch: STATIC_LEAVING_EPOCH, revoking: NO_PARTITIONS, assignedAt });
      member.rebalanceDueMs = Infinity;
    } else this.state.remove(member, wallMs);
    const { memberEpoch } = heartbeat;
    return { errorCode: ErrorCode.NONE, errorMessage: null, memberId, memberEpoch, assignment: null };
  }
}

const NO_METADATA: ConsumerMetadata = {
  instanceId: null,
  rackId: null,
  clientId: "",
  clientHost: "",
  rebalanceTimeoutMs: 0,
  topicNames: [],
  regex: null,
  assignor: null,
  classic: null,
};

/** Returns the member's metadata after applying this heartbeat. */
function metadataAfter(before: ConsumerMetadata, heartbeat: ConsumerHeartbeat): ConsumerMetadata {
  const { topicNames } = heartbeat;
  const regex = (heartbeat.regex ?? before.regex) || null;
  return {
    instanceId: heartbeat.instanceId ?? before.instanceId,
    rackId: heartbeat.rackId ?? before.rackId,
    clientId: heartbeat.clientId,
    clientHost: heartbeat.clientHost,
    rebalanceTimeoutMs: heartbeat.rebalanceTimeoutMs === -1 ? before.rebalanceTimeoutMs : heartbeat.rebalanceTimeoutMs,
    topicNames: topicNames === null ? before.topicNames : [...new Set(topicNames)],
    regex,
    ...regex !== null && heartbeat.user !== undefined && { user: heartbeat.user },
    assignor: heartbeat.assignor ?? before.assignor,
    classic: null,
  };
}
