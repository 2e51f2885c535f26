/**
 * TxnOffsetCommit (0–6): stores offsets that become visible when the transaction commits. Responds once they are
 * durable. Version 5 adds the group to the transaction implicitly (KIP-890); earlier versions need AddOffsetsToTxn
 * first.
 */

import { within } from "../../../base/clock.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { groupParticipant } from "../../../cluster/membership/shard_layout.ts";
import type { OffsetToCommit } from "../../../coordinator/groups/coordinator.ts";
import { deferReply, type Reply } from "../../../network/server/handler.ts";
import { txnOffsetCommitRequest, txnOffsetCommitResponse } from "../../../protocol/messages/txn_offset_commit.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import { verifyOrAddPartitions } from "../../shards/transaction_verification.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { deniedCommit } from "../shared/offset_topics.ts";
import type { Broker } from "../shared/served_broker.ts";
import { transactionErrorFor } from "../shared/transaction_errors.ts";

type Request = ValueOf<typeof txnOffsetCommitRequest>;
type Response = InputOf<typeof txnOffsetCommitResponse>;
type Dependencies = Pick<
  Broker,
  | "clock"
  | "cluster"
  | "config"
  | "groups"
  | "verificationGuards"
  | "connections"
  | "nodeId"
  | "partitions"
  | "topics"
  | "transactions"
>;

/** First version whose clients retry COORDINATOR_LOAD_IN_PROGRESS. */
const LOADING_SINCE = 2;
/** First version that supports TRANSACTION_ABORTABLE. */
const ABORTABLE_SINCE = 4;
/** First version that adds the group to the transaction implicitly. */
const JOINS_SINCE = 5;
/** First version with topic ids and the errors for member epochs (KIP-1319). */
const TOPIC_IDS_SINCE = 6;

export function txnOffsetCommitHandler(broker: Dependencies): CheckingHandler<Request, Response> {
  return {
    request: txnOffsetCommitRequest,
    response: txnOffsetCommitResponse,
    denied: deniedCommit,
    handle: (request, { apiVersion }, access) => commit(broker, request, apiVersion, access),
  };
}

/** Resolves when the offsets are queued for the journal, so that the next request cannot overtake them. */
async function commit(
  broker: Dependencies,
  request: Request,
  apiVersion: number,
  access: Access,
): Promise<Reply<Response>> {
  const { groups, topics } = broker;
  const { transactionalId, groupId, producerId } = request;
  const offsets: OffsetToCommit[] = [];
  const results: { errorCode: number }[] = [];
  const answered = request.topics.map(({ partitions, ...asked }) => {
    const byId = apiVersion >= TOPIC_IDS_SINCE;
    const name = byId ? topics.readable.getById(asked.topicId)?.name ?? "" : asked.name;
    const denial = byId && name === "" ? ErrorCode.UNKNOWN_TOPIC_ID : access.check("Read", "topic", name);
    const { topicId, partitionCount: count = 0 } = topics.readable.get(name) ?? {};
    return {
      ...asked,
      partitions: partitions.map(({ partitionIndex, committedOffset, committedLeaderEpoch, committedMetadata }) => {
        if (denial || partitionIndex < 0 || partitionIndex >= count) {
          return { partitionIndex, errorCode: denial || ErrorCode.UNKNOWN_TOPIC_OR_PARTITION as number };
        }
        const result = { partitionIndex, errorCode: ErrorCode.NONE as number };
        results.push(result);
        offsets.push({
          topic: name,
          topicId,
          partition: partitionIndex,
          offset: committedOffset,
          leaderEpoch: committedLeaderEpoch,
          metadata: committedMetadata ?? "",
        });
        return result;
      }),
    };
  });
  if (offsets.length === 0) return { throttleTimeMs: 0, topics: answered };
  const refusal = groupId === "" ? ErrorCode.INVALID_GROUP_ID : groups.of(groupId).availability;
  const participant = groupParticipant(groupId);
  const admission = refusal !== ErrorCode.NONE
    ? null
    : await verifyOrAddPartitions(broker, transactionalId, request, [participant], apiVersion >= JOINS_SINCE);
  // No await between this check and the commit: offsets added after the end marker would stay pending forever.
  const verdict = refusal || groups.of(groupId).availability || (admission?.refusalOf(participant) ?? ErrorCode.NONE);
  // Drop offsets of a topic that was deleted meanwhile, or a new topic with its name would inherit them.
  const isPresent = offsets.map(({ topic, topicId }) => topics.readable.get(topic)?.topicId === topicId);
  const committing = verdict !== ErrorCode.NONE ? errorFor(verdict, apiVersion) : groups.of(groupId).commit({
    groupId,
    producerId,
    producerEpoch: request.producerEpoch,
    memberId: request.memberId,
    instanceId: request.groupInstanceId,
    generationId: request.generationIdOrMemberEpoch,
    knowsEpochs: apiVersion >= TOPIC_IDS_SINCE,
    retentionMs: -1,
    offsets: offsets.filter((_, at) => isPresent[at]),
  });
  admission?.release();
  const late = ErrorCode.COORDINATOR_NOT_AVAILABLE;
  const limitMs = broker.config.get("offsets.commit.timeout.ms");
  return deferReply(
    within(broker.clock, limitMs, Promise.resolve(committing), late).then((outcome) => {
      let taken = 0;
      results.forEach((result, at) => {
        if (!isPresent[at]) result.errorCode = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
        else result.errorCode = Array.isArray(outcome) ? outcome[taken++] : outcome;
      });
      return { throttleTimeMs: 0, topics: answered };
    }),
  );
}

function errorFor(errorCode: ErrorCode, apiVersion: number): ErrorCode {
  return errorCode === ErrorCode.COORDINATOR_LOAD_IN_PROGRESS && apiVersion < LOADING_SINCE
    ? ErrorCode.COORDINATOR_NOT_AVAILABLE
    : transactionErrorFor(errorCode, { knowsFenced: false, knowsAbortable: apiVersion >= ABORTABLE_SINCE });
}
