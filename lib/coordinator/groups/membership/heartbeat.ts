/**
 * The heartbeat with which members of consumer, share and streams groups join, stay and leave.
 *
 * A heartbeat from an unknown or fenced member, or with the wrong epoch, is rejected and has no effect, not even on the
 * session. The previous epoch is accepted if the member owns only partitions assigned to it, because the response with
 * the new epoch may have been lost. A member that rejoins has given up all its partitions.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { GroupMembership, type MembershipSettings } from "./group_membership.ts";
import { type ClientMetadata, JOINING_EPOCH, Member, STATIC_LEAVING_EPOCH } from "./member.ts";
import {
  fencedEpoch,
  fencedInstance,
  groupIsFull,
  type GroupRefusal,
  type HeartbeatReply,
  invalidRequest,
  refusedHeartbeat,
  unknownInstance,
  unknownMember,
  unreleasedInstance,
} from "./replies.ts";
import { isSubset, NO_PARTITIONS, samePartitions, type TopicPartitions, withEpochs } from "./topic_partitions.ts";

/** The common fields of heartbeats. Those that are null or −1 are unchanged since the last heartbeat. */
export interface MemberHeartbeat extends ClientMetadata {
  readonly memberId: string;
  /** The member epoch, or a special value for joining or leaving. */
  readonly memberEpoch: number;
  readonly owned: TopicPartitions | null;
}

/** What one heartbeat means in its type of group. */
export interface InterpretedHeartbeat<M extends ClientMetadata> {
  /** Whether the member needs its assignment, even if that is unchanged. */
  readonly isFull: boolean;
  /** Returns the member's new metadata. `before` is undefined for a new member. */
  metadataAfter(before: M | undefined): M;
  /** Returns the reason to refuse a heartbeat whose member and epoch are in order, or null. */
  problem?(before: M | undefined): GroupRefusal | null;
  /** Called when the heartbeat has passed all checks, before it changes the members. */
  accept?(before: M | undefined): void;
  /** Whether a static member that has not left gives way to the joining member. */
  isReplaceable?(holder: M): boolean;
}

/** The circumstances of a heartbeat. */
export interface HeartbeatContext<Settings extends MembershipSettings = MembershipSettings> {
  readonly settings: Settings;
  readonly nowMs: number;
  readonly wallMs: number;
}

/** Returns the error for a field that is empty or blank, or null. */
export function emptinessProblem(field: string, value: string | null): GroupRefusal | null {
  return value?.trim() === "" ? invalidRequest(`${field} can't be empty.`) : null;
}

/** Returns the error for invalid common fields, or null. */
export function commonProblem(heartbeat: MemberHeartbeat, needsMemberId = true): GroupRefusal | null {
  const { memberEpoch: epoch, instanceId } = heartbeat;
  const empty = emptinessProblem("MemberId", needsMemberId ? heartbeat.memberId : null) ??
    emptinessProblem("InstanceId", instanceId) ?? emptinessProblem("RackId", heartbeat.rackId);
  if (empty !== null) return empty;
  if (epoch < STATIC_LEAVING_EPOCH) return invalidRequest(`MemberEpoch ${epoch} is invalid.`);
  if (epoch === STATIC_LEAVING_EPOCH && instanceId === null) return invalidRequest("InstanceId can't be null.");
  if (epoch !== JOINING_EPOCH) return null;
  if (heartbeat.rebalanceTimeoutMs === -1) {
    return invalidRequest("RebalanceTimeoutMs must be provided in first request.");
  }
  return heartbeat.owned?.size === 0 ? null : invalidRequest("A joining member must report that it owns nothing.");
}

/** Returns the common metadata after a heartbeat. */
export function clientMetadataAfter(before: ClientMetadata | undefined, sent: ClientMetadata): ClientMetadata {
  return {
    instanceId: sent.instanceId ?? before?.instanceId ?? null,
    rackId: sent.rackId ?? before?.rackId ?? null,
    clientId: sent.clientId,
    clientHost: sent.clientHost,
    rebalanceTimeoutMs: (sent.rebalanceTimeoutMs === -1 ? before ?? sent : sent).rebalanceTimeoutMs,
  };
}

/** Handles a heartbeat that has passed {@link commonProblem}. */
export function handleHeartbeat<M extends ClientMetadata>(
  group: GroupMembership<M>,
  heartbeat: MemberHeartbeat,
  interpreted: InterpretedHeartbeat<M>,
  { settings, nowMs, wallMs }: HeartbeatContext,
): HeartbeatReply {
  const { memberId, memberEpoch } = heartbeat;
  if (memberEpoch < 0) return leave(group, heartbeat, wallMs);
  const found = memberEpoch === JOINING_EPOCH
    ? findPlace(group, heartbeat, interpreted, settings)
    : findInEpoch(group, heartbeat);
  if (found !== undefined && "errorCode" in found) return refusedHeartbeat(found);
  const problem = interpreted.problem?.(found?.metadata);
  if (problem) return refusedHeartbeat(problem);

  interpreted.accept?.(found?.metadata);
  const metadata = interpreted.metadataAfter(found?.metadata);
  let member = found ?? new Member(memberId, metadata);
  if (found === undefined) group.enter(member);
  else if (found.memberId !== memberId) member = group.replace(found, memberId);
  const before = member.current;
  group.update(member, metadata);
  group.refreshTarget(settings, nowMs);
  group.reconcile(member, heartbeat.owned);
  if (member.current !== before) member.rebalanceDueMs = Infinity;
  group.renew(member, settings.sessionTimeoutMs, nowMs);

  const { epoch, assigned } = member.current;
  // A member that sends its previous epoch has missed a response, so the assignment is resent.
  const sendsAssignment = interpreted.isFull || memberEpoch !== before.epoch || memberEpoch === JOINING_EPOCH ||
    !samePartitions(before.assigned, assigned);
  return {
    errorCode: ErrorCode.NONE,
    errorMessage: null,
    memberId,
    memberEpoch: epoch,
    assignment: sendsAssignment ? assigned : null,
  };
}

/** Returns the member that a joining member continues or replaces; undefined if it is new. */
function findPlace<M extends ClientMetadata>(
  group: GroupMembership<M>,
  { memberId, instanceId }: MemberHeartbeat,
  { isReplaceable }: InterpretedHeartbeat<M>,
  { maxSize }: MembershipSettings,
): Member<M> | GroupRefusal | undefined {
  const known = group.members.get(memberId);
  const holder = instanceId === null ? known : group.byInstance(instanceId) ?? known;
  if (holder === undefined) return group.members.size >= maxSize ? groupIsFull(group.type, maxSize) : undefined;
  if (holder === known) return holder;
  if (!holder.isAway && !isReplaceable?.(holder.metadata)) {
    return unreleasedInstance(memberId, instanceId!, holder.memberId);
  }
  return known === undefined ? holder : fencedInstance(memberId, instanceId!, holder.memberId);
}

function findInEpoch<M extends ClientMetadata>(
  group: GroupMembership<M>,
  heartbeat: MemberHeartbeat,
): Member<M> | GroupRefusal {
  const member = find(group, heartbeat);
  if ("errorCode" in member) return member;
  const { epoch, previousEpoch, assigned } = member.current;
  if (heartbeat.memberEpoch === epoch) return member;
  const isRetry = !member.isAway && heartbeat.memberEpoch === previousEpoch && heartbeat.owned !== null &&
    isSubset(heartbeat.owned, assigned);
  return isRetry ? member : fencedEpoch(heartbeat.memberEpoch, epoch);
}

function find<M extends ClientMetadata>(
  group: GroupMembership<M>,
  { memberId, instanceId }: MemberHeartbeat,
): Member<M> | GroupRefusal {
  if (instanceId === null) return group.members.get(memberId) ?? unknownMember(memberId, group.groupId);
  const member = group.byInstance(instanceId);
  if (member === undefined) return unknownInstance(instanceId);
  return member.memberId === memberId ? member : fencedInstance(memberId, instanceId, member.memberId);
}

function leave<M extends ClientMetadata>(
  group: GroupMembership<M>,
  heartbeat: MemberHeartbeat,
  wallMs: number,
): HeartbeatReply {
  const member = find(group, heartbeat);
  if ("errorCode" in member) return refusedHeartbeat(member);
  const { memberId, current } = member;
  if (heartbeat.memberEpoch === STATIC_LEAVING_EPOCH) {
    // Release the partitions pending revocation. The assigned ones are kept for its return.
    const assignedAt = withEpochs(current.assigned, () => JOINING_EPOCH);
    group.setCurrent(member, { ...current, epoch: STATIC_LEAVING_EPOCH, revoking: NO_PARTITIONS, assignedAt });
    member.rebalanceDueMs = Infinity;
  } else group.remove(member, wallMs);
  const { memberEpoch } = heartbeat;
  return { errorCode: ErrorCode.NONE, errorMessage: null, memberId, memberEpoch, assignment: null };
}
