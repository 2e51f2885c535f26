/**
 * Serves classic members of a consumer-protocol group, which allows online migration (KIP-848). They see their epoch as
 * the generation. There is no leader: the group computes the assignment. JoinGroup and SyncGroup never wait for other
 * members.
 *
 * A member must rejoin when the group has a new target, when it has partitions to revoke, and when partitions of its
 * target have been released. Its heartbeat then gets REBALANCE_IN_PROGRESS, and its rebalance timeout starts.
 */

import { limitReached } from "../../../base/client.ts";
import { ErrorCode } from "../../../base/errors.ts";
import {
  CONSUMER_PROTOCOL_TYPE,
  type NamedPartitions,
  type Subscription,
  subscriptionOf,
  writeAssignment,
} from "../../../protocol/messages/consumer_protocol.ts";
import type { JoinRequest, LeavingMember, SyncRequest } from "../classic/classic_requests.ts";
import { type JoinReply, refusedJoin, refusedSync, type SyncReply } from "../classic/replies.ts";
import type { MembershipSettings } from "../membership/group_membership.ts";
import { Member } from "../membership/member.ts";
import { SubscribingGroup } from "../membership/subscribing_group.ts";
import { PartitionsBuilder, type TopicPartitions } from "../membership/topic_partitions.ts";
import type { TopicView } from "../membership/topic_view.ts";
import type { ConsumerMember, ConsumerMetadata } from "./consumer_member.ts";

/** Handles classic-protocol requests for one consumer-protocol group. */
export class ClassicProtocolAdapter {
  constructor(
    readonly group: SubscribingGroup<ConsumerMetadata> & { readonly classicCount: number },
    readonly newMemberId: () => string,
  ) {}

  join(request: JoinRequest, settings: MembershipSettings, nowMs: number): JoinReply {
    const { metadata: sent } = request;
    const { group } = this;
    if (request.protocolType !== CONSUMER_PROTOCOL_TYPE || !this.#sharesProtocol(request)) {
      return refusedJoin(ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
    }
    if (request.memberId === "" && sent.instanceId === null && request.needsKnownId) {
      return this.#refusalIfFull(settings.maxSize) ?? refusedJoin(ErrorCode.MEMBER_ID_REQUIRED, this.newMemberId());
    }
    const subscription = subscriptionOf(sent.protocols);
    if (subscription === null) return refusedJoin(ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
    const metadata: ConsumerMetadata = {
      instanceId: sent.instanceId,
      rackId: subscription.rackId,
      clientId: sent.clientId,
      clientHost: sent.clientHost,
      rebalanceTimeoutMs: sent.rebalanceTimeoutMs,
      topicNames: [...new Set(subscription.topics)],
      regex: null,
      assignor: null,
      classic: { sessionTimeoutMs: sent.sessionTimeoutMs, protocols: sent.protocols },
    };
    const member = this.#memberFor(request, metadata, subscription, settings.maxSize);
    if ("errorCode" in member) return member;
    const { instanceId, rackId, assignor } = member.metadata;
    group.update(member, { ...metadata, instanceId, rackId: metadata.rackId || rackId, assignor });
    group.refreshTarget(settings, nowMs);
    group.reconcile(member, partitionsOf(subscription.ownedPartitions, group.topics));
    member.rebalanceDueMs = nowMs + metadata.rebalanceTimeoutMs;
    this.#renewSession(member, nowMs);
    return {
      errorCode: ErrorCode.NONE,
      generationId: member.current.epoch,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocolName: sent.protocols[0].name,
      leader: "",
      memberId: member.memberId,
      skipAssignment: false,
      members: [],
    };
  }

  sync(request: SyncRequest, nowMs: number): SyncReply {
    const { memberId, instanceId, generationId, protocolType, protocolName } = request;
    const member = this.#find(memberId, instanceId, generationId);
    if (!(member instanceof Member)) return refusedSync(member);
    const { protocols } = member.metadata.classic!;
    const disagrees = (protocolType !== null && protocolType !== CONSUMER_PROTOCOL_TYPE) ||
      (protocolName !== null && protocolName !== protocols[0].name);
    if (disagrees) return refusedSync(ErrorCode.INCONSISTENT_GROUP_PROTOCOL);
    const { current: { epoch, state, assigned } } = member;
    if (this.#epochToReach > epoch && state !== "unrevoked") {
      this.#mustJoin(member, nowMs);
      return refusedSync(ErrorCode.REBALANCE_IN_PROGRESS);
    }
    if (state !== "unrevoked") member.rebalanceDueMs = Infinity;
    this.#renewSession(member, nowMs);
    return {
      errorCode: ErrorCode.NONE,
      protocolType: CONSUMER_PROTOCOL_TYPE,
      protocolName: protocols[0].name,
      assignment: writeAssignment(
        subscriptionOf(protocols)?.version ?? 0,
        toNamedPartitions(assigned, this.group.topics),
      ),
    };
  }

  heartbeat(memberId: string, instanceId: string | null, generationId: number, nowMs: number): ErrorCode {
    const member = this.#find(memberId, instanceId, generationId);
    if (!(member instanceof Member)) return member;
    const { epoch, state } = member.current;
    this.#renewSession(member, nowMs);
    const isBehind = this.#epochToReach > epoch || state === "unrevoked" ||
      (state === "unreleased" && !this.group.waitsForOthers(member));
    if (!isBehind) return ErrorCode.NONE;
    this.#mustJoin(member, nowMs);
    return ErrorCode.REBALANCE_IN_PROGRESS;
  }

  /** Removes members of either protocol. Returns one code for each. */
  leave(leaving: readonly LeavingMember[], wallMs: number): ErrorCode[] {
    const { group } = this;
    const found = new Set<ConsumerMember>();
    const codes = leaving.map(({ memberId, groupInstanceId: instanceId }) => {
      const member = instanceId === null ? group.members.get(memberId) : group.byInstance(instanceId);
      if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID;
      if (memberId !== "" && memberId !== member.memberId) return ErrorCode.FENCED_INSTANCE_ID;
      found.add(member);
      return ErrorCode.NONE;
    });
    for (const member of found) group.remove(member, wallMs);
    return codes;
  }

  /** The epoch that members must rejoin to reach. If all members are classic, only a rejoin computes a new target. */
  get #epochToReach(): number {
    const { classicCount, members, targetEpoch, epoch } = this.group;
    return classicCount < members.size ? targetEpoch : epoch;
  }

  #memberFor(
    request: JoinRequest,
    metadata: ConsumerMetadata,
    { ownedPartitions }: Subscription,
    maxSize: number,
  ): ConsumerMember | JoinReply {
    const { group } = this;
    const { instanceId } = metadata;
    const holder = instanceId === null ? group.members.get(request.memberId) : group.byInstance(instanceId);
    if (holder !== undefined && (holder.memberId === request.memberId || instanceId === null)) return holder;
    if (holder !== undefined) {
      if (request.memberId !== "") return refusedJoin(ErrorCode.FENCED_INSTANCE_ID);
      return group.replace(holder, this.newMemberId());
    }
    const memberId = request.memberId === "" ? this.newMemberId() : request.memberId;
    // Issued ids are not tracked. But a client that claims partitions is a former member and must give them up first.
    const wasRemoved = request.memberId !== "" && (instanceId !== null || ownedPartitions.length > 0);
    if (wasRemoved) return refusedJoin(ErrorCode.UNKNOWN_MEMBER_ID);
    const full = this.#refusalIfFull(maxSize);
    if (full !== null) return full;
    const member = new Member(memberId, metadata);
    group.enter(member);
    return member;
  }

  #refusalIfFull(maxSize: number): JoinReply | null {
    if (this.group.members.size < maxSize) return null;
    limitReached("group.consumer.max.size");
    return refusedJoin(ErrorCode.GROUP_MAX_SIZE_REACHED);
  }

  /** Whether the member shares a protocol with all classic members, as a later downgrade requires. */
  #sharesProtocol({ metadata }: JoinRequest): boolean {
    let common = metadata.protocols.map(({ name }) => name);
    if (this.group.classicCount === 0) return true;
    for (const other of this.group.members.values()) {
      const theirs = other.metadata.classic?.protocols;
      if (theirs === undefined) continue;
      common = common.filter((name) => theirs.some((protocol) => protocol.name === name));
    }
    return common.length > 0;
  }

  #find(memberId: string, instanceId: string | null, generationId: number): ConsumerMember | ErrorCode {
    const member = instanceId === null ? this.group.members.get(memberId) : this.group.byInstance(instanceId);
    if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID;
    if (member.memberId !== memberId) return ErrorCode.FENCED_INSTANCE_ID;
    if (member.metadata.classic === null) return ErrorCode.UNKNOWN_MEMBER_ID;
    return member.current.epoch === generationId ? member : ErrorCode.ILLEGAL_GENERATION;
  }

  #mustJoin(member: ConsumerMember, nowMs: number): void {
    if (member.rebalanceDueMs !== Infinity) return;
    member.rebalanceDueMs = nowMs + member.metadata.rebalanceTimeoutMs;
    this.group.wakeBy(member);
  }

  #renewSession(member: ConsumerMember, nowMs: number): void {
    member.sessionEndMs = nowMs + member.metadata.classic!.sessionTimeoutMs;
    this.group.wakeBy(member);
  }
}

/** Converts topic names to ids. Omits partitions that do not exist. */
export function partitionsOf(named: readonly NamedPartitions[], topics: TopicView): TopicPartitions {
  const builder = new PartitionsBuilder();
  for (const { topic, partitions } of named) {
    const info = topics.byName(topic);
    if (info === undefined) continue;
    for (const partition of partitions) {
      if (partition >= 0 && partition < info.partitionCount) builder.add(info.topicId, partition);
    }
  }
  return builder.build();
}

/** Converts topic ids to names. Omits deleted topics. */
export function toNamedPartitions(partitions: TopicPartitions, topics: TopicView): NamedPartitions[] {
  return Array.from(partitions).flatMap(([topicId, indexes]) => {
    const topic = topics.byId(topicId)?.name;
    return topic === undefined ? [] : { topic, partitions: [...indexes].sort((a, b) => a - b) };
  });
}
