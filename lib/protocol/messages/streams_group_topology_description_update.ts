/** StreamsGroupTopologyDescriptionUpdate (KIP-1331). */

import { int16, int32, message, string } from "../schema.ts";
import { topologyDescriptionStruct } from "../streams_structs.ts";

export const streamsGroupTopologyDescriptionUpdateRequest = message(
  { name: "StreamsGroupTopologyDescriptionUpdateRequest", apiKey: 93, type: "request", versions: "0", flexible: "0+" },
  { groupId: string(), memberId: string(), topologyEpoch: int32(), topologyDescription: topologyDescriptionStruct },
);

export const streamsGroupTopologyDescriptionUpdateResponse = message(
  {
    name: "StreamsGroupTopologyDescriptionUpdateResponse",
    apiKey: 93,
    type: "response",
    versions: "0",
    flexible: "0+",
  },
  { throttleTimeMs: int32(), errorCode: int16(), errorMessage: string().nullable().default(null) },
);
