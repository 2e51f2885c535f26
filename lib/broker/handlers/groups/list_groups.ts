/** ListGroups (0–5): the groups that this broker coordinates, filtered by state and type. */

import { ErrorCode } from "../../../base/errors.ts";
import { listGroupsRequest, listGroupsResponse } from "../../../protocol/messages/list_groups.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

export function listGroupsHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<ValueOf<typeof listGroupsRequest>, InputOf<typeof listGroupsResponse>> {
  return {
    request: listGroupsRequest,
    response: listGroupsResponse,
    largeReplies: true,
    isRepeatable: true,
    handle({ statesFilter, typesFilter }, _, access) {
      const errorCode = groups.availability;
      if (errorCode !== ErrorCode.NONE) return { throttleTimeMs: 0, errorCode, groups: [] };
      const states = new Set(statesFilter.map((state) => state.toLowerCase().trim()));
      const types = new Set(typesFilter.map((type) => type.toLowerCase()));
      const isWanted = (filter: ReadonlySet<string>, value: string) =>
        filter.size === 0 || filter.has(value.toLowerCase());
      const visible = groups.list().filter(({ groupId }) => access.sees("cluster") || access.sees("group", groupId));
      const listed = visible.map(({ groupId, protocolType, type, state }) => ({
        groupId,
        protocolType,
        groupState: state,
        groupType: type,
      })).filter(({ groupState, groupType }) => isWanted(states, groupState) && isWanted(types, groupType));
      return { throttleTimeMs: 0, errorCode, groups: listed };
    },
  };
}
