/**
 * TxnOffsetCommit (KIP-98): commits offsets as part of a transaction.
 *
 * v2 leader epoch (KIP-320) · v3 flexible; generation and member (KIP-447) · v4 abortable errors (KIP-890) · v5 the
 * group joins the transaction by this request · v6 topic ids, and errors for member epochs (KIP-1319).
 */

import { array, int16, int32, int64, int64Exact, message, string, struct, uuid, ZERO_UUID } from "../schema.ts";

export const txnOffsetCommitRequest = message(
  { name: "TxnOffsetCommitRequest", apiKey: 28, type: "request", versions: "0-6", flexible: "3+" },
  {
    transactionalId: string(),
    groupId: string(),
    producerId: int64(),
    producerEpoch: int16(),
    generationIdOrMemberEpoch: int32().since(3).default(-1),
    memberId: string().since(3).default(""),
    groupInstanceId: string().since(3).nullable(3).default(null),
    topics: array(struct({
      name: string().until(5),
      topicId: uuid().since(6).default(ZERO_UUID),
      partitions: array(struct({
        partitionIndex: int32(),
        committedOffset: int64Exact(),
        committedLeaderEpoch: int32().since(2).default(-1),
        committedMetadata: string().nullable(),
      })),
    })),
  },
);

export const txnOffsetCommitResponse = message(
  { name: "TxnOffsetCommitResponse", apiKey: 28, type: "response", versions: "0-6", flexible: "3+" },
  {
    throttleTimeMs: int32(),
    topics: array(struct({
      name: string().until(5),
      topicId: uuid().since(6).default(ZERO_UUID),
      partitions: array(struct({ partitionIndex: int32(), errorCode: int16() })),
    })),
  },
);
