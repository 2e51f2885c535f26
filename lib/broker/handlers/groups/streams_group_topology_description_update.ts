/**
 * StreamsGroupTopologyDescriptionUpdate (0): a member sends the graph of its processors (KIP-1331). Responds once that
 * is durable.
 */

import { ErrorCode } from "../../../base/errors.ts";
import { deferReply } from "../../../network/server/handler.ts";
import {
  streamsGroupTopologyDescriptionUpdateRequest,
  streamsGroupTopologyDescriptionUpdateResponse,
} from "../../../protocol/messages/streams_group_topology_description_update.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";

export function streamsGroupTopologyDescriptionUpdateHandler(
  { groups }: Pick<Broker, "groups">,
): CheckingHandler<
  ValueOf<typeof streamsGroupTopologyDescriptionUpdateRequest>,
  InputOf<typeof streamsGroupTopologyDescriptionUpdateResponse>
> {
  return {
    request: streamsGroupTopologyDescriptionUpdateRequest,
    response: streamsGroupTopologyDescriptionUpdateResponse,
    handle: (request) =>
      deferReply(
        groups.of(request.groupId).setTopologyDescription(request).then((refusal) => ({
          throttleTimeMs: 0,
          errorCode: ErrorCode.NONE,
          ...refusal,
        })),
      ),
  };
}
