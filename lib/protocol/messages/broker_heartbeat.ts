/**
 * BrokerHeartbeat (KIP-631): a broker reports how much of the cluster metadata it has applied.
 *
 * v1 failed folders (KIP-858) · v2 cordoned folders (KIP-1066). The tags from 900 on are kaas's own.
 */

import { array, bool, bytes, int16, int32, int64, int8, message, string, uuid } from "../schema.ts";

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
    /** 1: the sender is the active controller. 2: the sender has resigned. */
    controllerState: int8().tagged(900, 0),
    /** Whether the sender has changed settings, ACLs or users. */
    stateChanged: bool().tagged(901, 0),
    /** The sender's broker record as JSON, or nothing. */
    record: bytes().tagged(902, 0),
    /** The version of the receiver's record that the sender has. */
    knownRecord: string().tagged(903, 0),
    /** What keeps a dedicated controller from working, for people. */
    problems: array(string()).tagged(904, 0),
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
    /** The broker's record as JSON, unless it is `knownRecord`. */
    record: bytes().tagged(900, 0),
  },
);
