/** DeleteGroups (0–3): removes groups without members, with their offsets. */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { deleteGroupsRequest, deleteGroupsResponse } from "../../../protocol/messages/delete_groups.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { deleteShareGroup } from "../../shares/share_offsets.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

export function deleteGroupsHandler(
  { groups, shares }: Pick<Broker, "groups" | "shares">,
): CheckingHandler<ValueOf<typeof deleteGroupsRequest>, InputOf<typeof deleteGroupsResponse>> {
  const remove = (groupId: string) =>
    groups.of(groupId).shareTopics.of(groupId)
      ? deleteShareGroup(shares, groupId)
      : groups.of(groupId).deleteGroup(groupId);
  return {
    request: deleteGroupsRequest,
    response: deleteGroupsResponse,
    async handle({ groupsNames }, _, access) {
      const results = await new YieldingItems().map([...new Set(groupsNames)], async (groupId) => {
        const errorCode = access.check("Delete", "group", groupId) || await remove(groupId);
        if (errorCode === ErrorCode.NONE) access.changed("group deleted", { group: groupId });
        return { groupId, errorCode };
      });
      return { throttleTimeMs: 0, results };
    },
  };
}
