/**
 * Migrates a group between the classic and the consumer protocol, keeping members and assignments (KIP-848).
 *
 * - Upgrade, when the first consumer-protocol member joins: the generation becomes the epoch, and each member's owned
 *   partitions become its assignment. No partition is reassigned before its owner has rejoined without it.
 * - Downgrade, when the last consumer-protocol member leaves: the others form a classic group.
 */

import { ErrorCode } from "../../base/errors.ts";
import {
  CONSUMER_PROTOCOL_TYPE,
  hasUserData,
  readAssignment,
  readSubscription,
  writeAssignment,
} from "../../protocol/messages/consumer_protocol.ts";
import type { ClassicGroup } from "./classic/classic_group.ts";
import type { GroupMember } from "./classic/group_member.ts";
import { partitionsOf, toNamedPartitions } from "./consumer/classic_protocol_adapter.ts";
import type { ConsumerGroup } from "./consumer/consumer_group.ts";
import type { ConsumerMember, ConsumerMetadata } from "./consumer/consumer_member.ts";
import { Member } from "./membership/member.ts";
import { type GroupRefusal, refusal } from "./membership/replies.ts";
import {
  PartitionsBuilder,
  samePartitions,
  type TopicPartitions,
  union,
  withEpochs,
  without,
} from "./membership/topic_partitions.ts";
import type { TopicView } from "./membership/topic_view.ts";

export type MigrationPolicy = "disabled" | "downgrade" | "upgrade" | "bidirectional";

export function mayUpgrade(policy: MigrationPolicy): boolean {
  return policy === "upgrade" || policy === "bidirectional";
}

export function mayDowngrade(policy: MigrationPolicy): boolean {
  return policy === "downgrade" || policy === "bidirectional";
}

/** As in Kafka, the error code is that for a group of another type. */
export function upgradeRefusal(groupId: string, reason: string): GroupRefusal {
  const message =
    `The classic group ${groupId} cannot change to the consumer protocol while it has members: ${reason}.`;
  return refusal(ErrorCode.GROUP_ID_NOT_FOUND, message);
}

/**
 * Fills the new `group` from `classic`, which then fails its pending requests and must no longer be used. Returns a
 * refusal instead if the members are not consumers, their metadata cannot be parsed, or their assignor needs user data.
 */
export function upgradeGroup(classic: ClassicGroup, group: ConsumerGroup, nowMs: number): GroupRefusal | null {
  const { groupId } = group;
  if (classic.protocolType !== CONSUMER_PROTOCOL_TYPE) {
    return upgradeRefusal(groupId, `its protocol type is ${classic.protocolType}, not ${CONSUMER_PROTOCOL_TYPE}`);
  }
  const { topics } = group;
  group.epoch = group.targetEpoch = Math.max(classic.generationId, 1);
  const converted: {
    readonly member: ConsumerMember;
    readonly claimed: TopicPartitions;
    readonly timeoutMs: number;
  }[] = [];
  for (const one of classic.members.values()) {
    const conversion = asConsumer(one, classic.protocolName, topics);
    if (conversion === null) {
      return upgradeRefusal(groupId, `the subscription or assignment of ${one.memberId} is malformed`);
    }
    if (hasUserData(one.assignment)) {
      return upgradeRefusal(
        groupId,
        `its assignor ${classic.protocolName} puts user data into assignments; use a built-in assignor first`,
      );
    }
    converted.push({ ...conversion, timeoutMs: one.metadata.sessionTimeoutMs });
  }
  const assigned = new PartitionsBuilder();
  for (const { member } of converted) assigned.addAll(member.current.assigned);
  let isFinal = classic.state === "Stable";
  for (const { member, claimed, timeoutMs } of converted) {
    const has = union(member.current.assigned, without(claimed, assigned.build()));
    isFinal &&= samePartitions(has, member.current.assigned);
    const { epoch } = group;
    member.current = {
      ...member.current,
      epoch,
      previousEpoch: epoch,
      assigned: has,
      assignedAt: withEpochs(has, () => epoch),
    };
    member.target = has;
    // If two members claim the same partition, the later one must rejoin.
    if (!group.restore(member)) continue;
    member.sessionEndMs = nowMs + timeoutMs;
    group.wakeBy(member);
  }
  group.inherit(isFinal);
  classic.dissolve(ErrorCode.REBALANCE_IN_PROGRESS);
  return null;
}

/**
 * Converts a member with its last assignment, and also returns the partitions it claims. With a cooperative assignor, a
 * member keeps the partitions it reported on joining until it has received its assignment and rejoined without the
 * revoked ones.
 */
function asConsumer(member: GroupMember, protocolName: string | null, topics: TopicView) {
  const { metadata } = member;
  const elected = protocolName === null ? null : member.metadataFor(protocolName);
  const subscription = readSubscription(
    elected?.length ? elected : metadata.protocols[0]?.metadata ?? new Uint8Array(0),
  );
  const assigned = readAssignment(member.assignment);
  if (subscription === null || assigned === null) return null;
  const converted = new Member<ConsumerMetadata>(member.memberId, {
    instanceId: metadata.instanceId,
    rackId: subscription.rackId,
    clientId: metadata.clientId,
    clientHost: metadata.clientHost,
    rebalanceTimeoutMs: metadata.rebalanceTimeoutMs,
    topicNames: [...new Set(subscription.topics)],
    regex: null,
    assignor: null,
    classic: { sessionTimeoutMs: metadata.sessionTimeoutMs, protocols: metadata.protocols },
  });
  converted.current = { ...converted.current, assigned: partitionsOf(assigned, topics) };
  return { member: converted, claimed: partitionsOf(subscription.ownedPartitions, topics) };
}

/**
 * Fills the new `classic` from a group that has only classic members. The caller must then call {@link
 * ClassicGroup.begin}.
 */
export function downgradeGroup(group: ConsumerGroup, classic: ClassicGroup, nowMs: number): ClassicGroup {
  // Use a generation that members are in, so that they see a normal rebalance and keep their partitions.
  classic.generationId = group.members.values().reduce((highest, { current }) => Math.max(highest, current.epoch), 1);
  classic.protocolType = CONSUMER_PROTOCOL_TYPE;
  classic.state = "Stable";
  for (const { memberId, metadata, current } of group.members.values()) {
    const { sessionTimeoutMs, protocols } = metadata.classic!;
    const version = readSubscription(protocols[0].metadata)?.version ?? 0;
    const { instanceId, clientId, clientHost, rebalanceTimeoutMs } = metadata;
    classic.leaderId ??= memberId;
    classic.restore(
      memberId,
      { instanceId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs, protocols },
      // Include all partitions it may own, in case the group is upgraded again before it rejoins.
      writeAssignment(version, toNamedPartitions(union(current.assigned, current.revoking), group.topics)),
      nowMs,
    );
  }
  return classic;
}
