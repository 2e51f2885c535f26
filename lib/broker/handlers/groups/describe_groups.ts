/**
 * DescribeGroups (0–6): state, protocol and members. An unknown group is reported as "Dead", since version 6 with an
 * error (KIP-1043). The same applies to consumer-protocol groups, which need ConsumerGroupDescribe.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { describeGroupsRequest, describeGroupsResponse } from "../../../protocol/messages/describe_groups.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { AUTHORIZED_OPERATIONS_OMITTED, authorizedOperations } from "../shared/authorized_operations.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { RepeatedKeyResponses } from "../shared/repeated_keys.ts";
import type { Broker } from "../shared/served_broker.ts";

/** First version in which an unknown group is an error. */
const NOT_FOUND_SINCE = 6;

export function describeGroupsHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<ValueOf<typeof describeGroupsRequest>, InputOf<typeof describeGroupsResponse>> {
  return {
    request: describeGroupsRequest,
    response: describeGroupsResponse,
    largeReplies: true,
    isRepeatable: true,
    handle(request, { apiVersion }, access) {
      const describe = (groupId: string) => {
        const denial = access.check("Describe", "group", groupId);
        if (denial) return absent(groupId, denial, "", apiVersion);
        const operations = request.includeAuthorizedOperations
          ? authorizedOperations(access, "group", groupId)
          : AUTHORIZED_OPERATIONS_OMITTED;
        const group = groups.of(groupId).availability === ErrorCode.NONE
          ? groups.of(groupId).describe(groupId)
          : undefined;
        if (group === undefined) {
          const isOther = groups.of(groupId).availability === ErrorCode.NONE &&
            groups.of(groupId).offsetCount(groupId) !== undefined;
          const problem = isOther ? `Group ${groupId} is not a classic group.` : `Group ${groupId} not found.`;
          const answer = absent(groupId, groups.of(groupId).availability, problem, apiVersion);
          return {
            ...answer,
            authorizedOperations: answer.errorCode === ErrorCode.NONE ? operations : AUTHORIZED_OPERATIONS_OMITTED,
          };
        }
        return {
          errorCode: ErrorCode.NONE,
          errorMessage: null,
          groupId,
          groupState: group.state,
          protocolType: group.protocolType,
          protocolData: group.protocolName,
          members: [...group.members],
          authorizedOperations: operations,
        };
      };
      const answers = new RepeatedKeyResponses();
      return { throttleTimeMs: 0, groups: request.groups.map((id) => answers.of(id, () => describe(id))) };
    },
  };
}

function absent(groupId: string, availability: ErrorCode, problem: string, apiVersion: number) {
  const isServed = availability === ErrorCode.NONE;
  const isError = isServed && apiVersion >= NOT_FOUND_SINCE;
  return {
    errorCode: isError ? ErrorCode.GROUP_ID_NOT_FOUND : availability,
    errorMessage: isError ? problem : null,
    groupId,
    groupState: isServed ? "Dead" : "",
    protocolType: "",
    protocolData: "",
    members: [],
  };
}
