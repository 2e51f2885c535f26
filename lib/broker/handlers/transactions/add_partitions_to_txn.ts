/**
 * AddPartitionsToTxn (0–5): adds partitions to a transaction, all or none. Responds once that is durable. Producers
 * send versions 0 to 3, with one transaction. Brokers send 4 and 5, with several transactions and a verify-only mode
 * (KIP-890). @platformatic/kafka sends those as a producer, and then gets only what version 3 offers.
 */

import { YieldingItems } from "../../../base/async/yielding.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { GROUP_SHARD_COUNT, GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { isInternalTopic } from "../../../cluster/topics/topic_name.ts";
import { deferReply } from "../../../network/server/handler.ts";
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
} from "../../../protocol/messages/add_partitions_to_txn.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Access } from "../../../security/authorization/authorizer.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { transactionErrorFor } from "../shared/transaction_errors.ts";

type Request = ValueOf<typeof addPartitionsToTxnRequest>;
type Response = InputOf<typeof addPartitionsToTxnResponse>;
type TopicResults = Response["resultsByTopicV3AndBelow"] & unknown[];
type Dependencies = Pick<Broker, "transactions" | "topics">;

/** First version that is sent by brokers and carries several transactions. */
const SEVERAL_SINCE = 4;
/** First version that supports PRODUCER_FENCED (KIP-588). */
const FENCED_SINCE = 2;

export function addPartitionsToTxnHandler(broker: Dependencies): CheckingHandler<Request, Response> {
  return {
    request: addPartitionsToTxnRequest,
    response: addPartitionsToTxnResponse,
    handle: (request, { apiVersion }, access) =>
      deferReply(
        apiVersion < SEVERAL_SINCE
          ? one(broker, request, apiVersion, access)
          : several(broker, request, apiVersion, access),
      ),
  };
}

async function one(broker: Dependencies, request: Request, apiVersion: number, access: Access): Promise<Response> {
  const topicResults = await answer(
    broker,
    {
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
      topics: request.v3AndBelowTopics,
      verifyOnly: false,
    },
    apiVersion,
    access,
  );
  return {
    throttleTimeMs: 0,
    errorCode: ErrorCode.NONE,
    resultsByTransaction: [],
    resultsByTopicV3AndBelow: topicResults,
  };
}

async function several(broker: Dependencies, request: Request, apiVersion: number, access: Access): Promise<Response> {
  if (!access.allows("ClusterAction", "cluster")) throw new KafkaError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED);
  if (!access.mayActAsBroker && request.transactions.some(({ verifyOnly }) => verifyOnly)) {
    throw new KafkaError(access.denyInternalCall());
  }
  const resultsByTransaction = await new YieldingItems().map(request.transactions, async (asked) => ({
    transactionalId: asked.transactionalId,
    topicResults: await answer(broker, asked, apiVersion, access),
  }));
  return { throttleTimeMs: 0, errorCode: ErrorCode.NONE, resultsByTransaction, resultsByTopicV3AndBelow: [] };
}

async function answer(
  { transactions, topics }: Dependencies,
  asked: Request["transactions"][number],
  apiVersion: number,
  access: Access,
): Promise<TopicResults> {
  const isFromBroker = apiVersion >= SEVERAL_SINCE && access.mayActAsBroker;
  const problemOf = ({ topic, partition }: TopicPartition) => {
    if (!isFromBroker && (isInternalTopic(topic) || !access.allows("Write", "topic", topic))) {
      return ErrorCode.TOPIC_AUTHORIZATION_FAILED;
    }
    // Group shards take part like partitions.
    const count = isFromBroker && topic === GROUP_SHARDS ? GROUP_SHARD_COUNT : topics.get(topic)?.partitionCount ?? 0;
    return partition >= 0 && partition < count ? ErrorCode.NONE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
  };
  const participants = asked.topics.flatMap(({ name, partitions }) =>
    partitions.map((partition) => ({ topic: name, partition }))
  );
  // A forwarding broker has already authorized its client.
  const denial = !isFromBroker && access.check("Write", "transactionalId", asked.transactionalId);
  if (denial) return sameForAll(asked, denial);
  if (participants.some(problemOf)) {
    return resultsOf(participants, (participant) => problemOf(participant) || ErrorCode.OPERATION_NOT_ATTEMPTED);
  }
  const { transactionalId, verifyOnly } = asked;
  const coordinator = transactions.of(transactionalId);
  if (verifyOnly) {
    return resultsOf(participants, (participant) => coordinator.verify(transactionalId, asked, [participant]));
  }
  const known = { knowsFenced: apiVersion >= FENCED_SINCE, knowsAbortable: true };
  return sameForAll(asked, transactionErrorFor(await coordinator.add(transactionalId, asked, participants), known));
}

/** Returns one result for each partition as it was asked for, also if it is repeated. */
function sameForAll(asked: Request["transactions"][number], partitionErrorCode: ErrorCode): TopicResults {
  return asked.topics.map(({ name, partitions }) => ({
    name,
    resultsByPartition: partitions.map((partitionIndex) => ({ partitionIndex, partitionErrorCode })),
  }));
}

/** Returns one result for each distinct partition. */
function resultsOf(
  participants: readonly TopicPartition[],
  codeOf: (participant: TopicPartition) => ErrorCode,
): TopicResults {
  return Array.from(Map.groupBy(participants, ({ topic }) => topic), ([topic, own]) => ({
    name: topic,
    resultsByPartition: Array.from(new Set(own.map(({ partition }) => partition)), (partition) => ({
      partitionIndex: partition,
      partitionErrorCode: codeOf({ topic, partition }),
    })),
  }));
}
