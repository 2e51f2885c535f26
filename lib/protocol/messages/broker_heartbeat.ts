/**
 * BrokerHeartbeat (KIP-631): a broker reports how much of the cluster metadata it has applied.
 *
 * v1 failed folders (KIP-858) · v2 cordoned folders (KIP-1066).
 */

import { array, bool, int16, int32, int64, message, uuid } from "../schema.ts";

export const brokerHeartbeatRequest = message(
  { name: "BrokerHeartbeatRequest", apiKey: 63, type: "request", versions: "0-2", flexible: "0+" },
  {
    brokerId: int32(),
    brokerEpoch: int64().default(-1),
    currentMetadataOffset: int64(),
    wantFence: bool(),
    wantShutDown: bool(),
    offlineLogDirs: array(uuid()).tagged(0, 1),
    cordonedLogDirs: array(uuid()).nullable(2).default(null).tagged(1, 2),
  },
);

export const brokerHeartbeatResponse = message(
  { name: "BrokerHeartbeatResponse", apiKey: 63, type: "response", versions: "0-2", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    isCaughtUp: bool(),
    isFenced: bool().default(true),
    shouldShutDown: bool(),
  },
);
