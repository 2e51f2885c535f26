/** Group descriptions for DescribeGroups and ConsumerGroupDescribe. */

import type { ClassicGroup } from "./classic/classic_group.ts";
import type { GroupState } from "./classic/classic_requests.ts";
import type { ConsumerGroup } from "./consumer/consumer_group.ts";
import type { GroupPhase, MembershipSettings } from "./membership/group_membership.ts";
import { type TopicPartitions, union } from "./membership/topic_partitions.ts";

export interface GroupDescription {
  readonly groupId: string;
  readonly protocolType: string;
  readonly state: GroupState;
  /** The elected protocol; "" unless the group is stable. */
  readonly protocolName: string;
  readonly members: readonly {
    readonly memberId: string;
    readonly groupInstanceId: string | null;
    readonly clientId: string;
    readonly clientHost: string;
    readonly memberMetadata: Uint8Array;
    readonly memberAssignment: Uint8Array;
  }[];
}

export interface ConsumerGroupDescription {
  readonly groupId: string;
  readonly phase: GroupPhase;
  readonly epoch: number;
  readonly targetEpoch: number;
  readonly assignor: string;
  readonly members: readonly {
    readonly memberId: string;
    readonly instanceId: string | null;
    readonly rackId: string | null;
    readonly memberEpoch: number;
    readonly clientId: string;
    readonly clientHost: string;
    readonly topicNames: readonly string[];
    readonly regex: string | null;
    /** Includes the partitions that it has yet to revoke. */
    readonly assigned: TopicPartitions;
    readonly target: TopicPartitions;
    readonly isClassic: boolean;
  }[];
}

export function describeClassic(group: ClassicGroup): GroupDescription {
  const { groupId, protocolType, state } = group;
  const isStable = state === "Stable";
  const members = Array.from(group.members.values(), (member) => ({
    memberId: member.memberId,
    groupInstanceId: member.metadata.instanceId,
    clientId: member.metadata.clientId,
    clientHost: member.metadata.clientHost,
    memberMetadata: isStable ? member.metadataFor(group.protocolName) : new Uint8Array(0),
    memberAssignment: member.assignment,
  }));
  const protocolName = isStable ? group.protocolName ?? "" : "";
  return { groupId, protocolType: protocolType ?? "", state, protocolName, members };
}

export function describeConsumer(group: ConsumerGroup, settings: MembershipSettings) {
  const members = Array.from(group.members.values(), ({ memberId, metadata, current, target }) => ({
    memberId,
    instanceId: metadata.instanceId,
    rackId: metadata.rackId,
    memberEpoch: current.epoch,
    clientId: metadata.clientId,
    clientHost: metadata.clientHost,
    topicNames: metadata.topicNames,
    regex: metadata.regex,
    assigned: union(current.assigned, current.revoking),
    target,
    isClassic: metadata.classic !== null,
  }));
  const { groupId, phase, epoch, targetEpoch } = group;
  const described: ConsumerGroupDescription = {
    groupId,
    phase,
    epoch,
    targetEpoch,
    assignor: group.preferredAssignor(settings),
    members,
  };
  return described;
}
