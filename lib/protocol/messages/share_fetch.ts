/**
 * ShareFetch and ShareAcknowledge (KIP-932): a member of a share group acquires records, and says what became of them.
 *
 * v2 acquire modes (KIP-1206), and the renewal of locks (KIP-1222).
 */

import { array, bool, int16, int32, int64, int8, message, records, string, struct, uuid } from "../schema.ts";

/** What a member says about an offset. `gap`: the offset has no record. */
export const AcknowledgeType = { gap: 0, accept: 1, release: 2, reject: 3, renew: 4 } as const;
/** Whether `maxRecords` may be exceeded to finish a batch. */
export const AcquireMode = { batchOptimized: 0, recordLimit: 1 } as const;
/** The epochs that open and close a share session. Those in between count the requests. */
export const ShareSessionEpoch = { open: 0, close: -1 } as const;

const outcome = { errorCode: int16(), errorMessage: string().nullable().default(null) };
const session = {
  groupId: string().nullable().default(null),
  memberId: string().nullable(),
  shareSessionEpoch: int32(),
};
const acknowledgements = {
  isRenewAck: bool().since(2).default(false),
  topics: array(struct({
    topicId: uuid(),
    partitions: array(struct({
      partitionIndex: int32(),
      /** A batch has one type, or one for each offset. */
      acknowledgementBatches: array(
        struct({ firstOffset: int64(), lastOffset: int64(), acknowledgeTypes: array(int8()) }),
      ),
    })),
  })),
};
const currentLeader = struct({ leaderId: int32(), leaderEpoch: int32() });
const nodeEndpoints = array(
  struct({ nodeId: int32(), host: string(), port: int32(), rack: string().nullable().default(null) }),
);

export const shareFetchRequest = message(
  { name: "ShareFetchRequest", apiKey: 78, type: "request", versions: "1-2", flexible: "0+" },
  {
    ...session,
    maxWaitMs: int32(),
    minBytes: int32(),
    maxBytes: int32().default(0x7fffffff),
    maxRecords: int32(),
    batchSize: int32(),
    shareAcquireMode: int8().since(2).default(0),
    ...acknowledgements,
    forgottenTopicsData: array(struct({ topicId: uuid(), partitions: array(int32()) })),
  },
);

export const shareFetchResponse = message(
  { name: "ShareFetchResponse", apiKey: 78, type: "response", versions: "1-2", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    ...outcome,
    acquisitionLockTimeoutMs: int32(),
    responses: array(struct({
      topicId: uuid(),
      partitions: array(struct({
        partitionIndex: int32(),
        ...outcome,
        acknowledgeErrorCode: int16(),
        acknowledgeErrorMessage: string().nullable().default(null),
        currentLeader,
        records: records(),
        acquiredRecords: array(struct({ firstOffset: int64(), lastOffset: int64(), deliveryCount: int16() })),
      })),
    })),
    nodeEndpoints,
  },
);

export const shareAcknowledgeRequest = message(
  { name: "ShareAcknowledgeRequest", apiKey: 79, type: "request", versions: "1-2", flexible: "0+" },
  {
    ...session,
    ...acknowledgements,
  },
);

export const shareAcknowledgeResponse = message(
  { name: "ShareAcknowledgeResponse", apiKey: 79, type: "response", versions: "1-2", flexible: "0+" },
  {
    throttleTimeMs: int32(),
    ...outcome,
    acquisitionLockTimeoutMs: int32().since(2),
    responses: array(struct({
      topicId: uuid(),
      partitions: array(struct({ partitionIndex: int32(), ...outcome, currentLeader })),
    })),
    nodeEndpoints,
  },
);
