/** DeleteGroups (0–3): removes groups without members, with their offsets. */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { deleteGroupsRequest, deleteGroupsResponse } from "../../../protocol/messages/delete_groups.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

export function deleteGroupsHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<ValueOf<typeof deleteGroupsRequest>, InputOf<typeof deleteGroupsResponse>> {
  return {
    request: deleteGroupsRequest,
    response: deleteGroupsResponse,
    async handle({ groupsNames }, _, access) {
      const results = await new YieldingItems().map([...new Set(groupsNames)], async (groupId) => {
        const errorCode = access.check("Delete", "group", groupId) || await groups.of(groupId).deleteGroup(groupId);
        if (errorCode === ErrorCode.NONE) access.changed("group deleted", { group: groupId });
        return { groupId, errorCode };
      });
      return { throttleTimeMs: 0, results };
    },
  };
}
