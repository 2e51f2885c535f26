/** By how many bytes a request would grow its group's memory. A member that changes nothing needs no room. */

import type { GroupEntry } from "./group_registry.ts";
import type { JoinRequest, SyncRequest } from "./classic/classic_requests.ts";
import type { ConsumerHeartbeat } from "./consumer/consumer_heartbeat.ts";
import { memoryOfClassic } from "./classic/classic_members.ts";
import { memoryOfConsumer } from "./consumer/consumer_member.ts";
import { bytesIn } from "./classic/classic_group.ts";

type Group = GroupEntry["group"] | undefined;

export function growthByJoin(group: Group, { memberId, metadata }: JoinRequest): number {
  const protocols = group?.type === "classic"
    ? group.members.get(memberId)?.metadata.protocols
    : group?.state.members.get(memberId)?.metadata.classic?.protocols;
  return memoryOfClassic(metadata) - (protocols ? memoryOfClassic({ ...metadata, protocols }) : 0);
}

export function growthBySync(group: Group, { assignments }: SyncRequest): number {
  if (group?.type !== "classic" || assignments.length === 0) return 0;
  return 2 * (bytesIn(assignments) - bytesIn([...group.members.values()]));
}

export function growthByHeartbeat(group: Group, groupId: string, heartbeat: ConsumerHeartbeat): number {
  const { memberId, memberEpoch, clientId, instanceId, rackId, regex, topicNames } = heartbeat;
  const before = group?.type === "consumer" ? group.state.members.get(memberId)?.metadata : undefined;
  const isUnchanged = clientId === before?.clientId && (instanceId ?? rackId ?? regex ?? topicNames) === null;
  if (memberEpoch < 0 || isUnchanged) return 0;
  const after = { ...heartbeat, topicNames: topicNames ?? before?.topicNames ?? [], classic: null };
  return memoryOfConsumer(groupId, memberId, after) - (before ? memoryOfConsumer(groupId, memberId, before) : 0);
}
