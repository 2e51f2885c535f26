/**
 * WriteTxnMarkers (KIP-98): a coordinator asks leaders to write control records to the partitions of a transaction.
 *
 * v1 flexible · v2 transaction version (KIP-1228). Tag 900 is kaas's own.
 */

import { array, bool, int16, int32, int64, int64Exact, int8, message, string, struct } from "../schema.ts";

export const writeTxnMarkersRequest = message(
  { name: "WriteTxnMarkersRequest", apiKey: 27, type: "request", versions: "0-2", flexible: "1+" },
  {
    markers: array(struct({
      producerId: int64Exact(),
      producerEpoch: int16(),
      transactionResult: bool(),
      topics: array(struct({ name: string(), partitionIndexes: array(int32()) })),
      coordinatorEpoch: int32(),
      transactionVersion: int8().since(2).default(0),
    })),
    /** The timestamp of the markers, or 0. */
    decidedMs: int64().tagged(900, 1),
  },
);

export const writeTxnMarkersResponse = message(
  { name: "WriteTxnMarkersResponse", apiKey: 27, type: "response", versions: "0-2", flexible: "1+" },
  {
    markers: array(struct({
      producerId: int64Exact(),
      topics: array(struct({
        name: string(),
        partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
      })),
    })),
  },
);
