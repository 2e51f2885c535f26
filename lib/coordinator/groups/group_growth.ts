/** By how many bytes a classic request would grow its group's memory. A member that changes nothing needs no room. */

import type { GroupEntry } from "./group_registry.ts";
import type { JoinRequest, SyncRequest } from "./classic/classic_requests.ts";
import { memoryOfClassic } from "./classic/classic_members.ts";
import { bytesIn } from "./classic/classic_group.ts";

type Group = GroupEntry["group"] | undefined;

export function growthByJoin(group: Group, { memberId, metadata }: JoinRequest): number {
  const protocols = group?.type === "classic"
    ? group.members.get(memberId)?.metadata.protocols
    : group?.type === "consumer" && group.members.get(memberId)?.metadata.classic?.protocols;
  return memoryOfClassic(metadata) - (protocols ? memoryOfClassic({ ...metadata, protocols }) : 0);
}

export function growthBySync(group: Group, { assignments }: SyncRequest): number {
  if (group?.type !== "classic" || assignments.length === 0) return 0;
  return 2 * (bytesIn(assignments) - bytesIn([...group.members.values()]));
}
