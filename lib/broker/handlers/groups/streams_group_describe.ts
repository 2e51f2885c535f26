/** StreamsGroupDescribe (0–1): the state, topology, members and tasks of streams groups (KIP-1071). */

import { listTasks } from "../../../coordinator/groups/streams/tasks.ts";
import { topicsOfTopology } from "../../../coordinator/groups/streams/topology.ts";
import {
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
} from "../../../protocol/messages/streams_group_describe.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { describeEach } from "./managed_groups.ts";

const DescriptionStatus = { NOT_STORED: 1, AVAILABLE: 3 } as const;

export function streamsGroupDescribeHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<ValueOf<typeof streamsGroupDescribeRequest>, InputOf<typeof streamsGroupDescribeResponse>> {
  return {
    request: streamsGroupDescribeRequest,
    response: streamsGroupDescribeResponse,
    largeReplies: true,
    isRepeatable: true,
    handle: (request, _, access) =>
      describeEach(request, access, { members: [] }, (groupId) => {
        const group = groups.of(groupId).find("streams", groupId);
        if ("errorCode" in group) return group;
        const { topology, configured, description } = group;
        const fields = {
          assignorName: "sticky",
          topology: topology && configured.obstacle === null
            ? { ...topology, subtopologies: [...configured.subtopologies.values()] }
            : topology,
          members: Array.from(group.members.values(), ({ memberId, metadata, current, target }) => ({
            ...metadata,
            ...group.progressOf(memberId),
            memberId,
            memberEpoch: current.epoch,
            assignment: listTasks(current.assigned),
            targetAssignment: listTasks(target),
            isClassic: false,
          })),
          ...request.includeTopologyDescription && {
            topologyDescription: description,
            topologyDescriptionStatus: description ? DescriptionStatus.AVAILABLE : DescriptionStatus.NOT_STORED,
          },
        };
        return { group, fields, topics: topicsOfTopology(topology) };
      }),
  };
}
