/** Transaction queries: transactional ids from the coordinators, producer state from the leaders. */

import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { keysOf } from "../../network/client/leaders.ts";
import { describeProducersRequest, describeProducersResponse } from "../../protocol/messages/describe_producers.ts";
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from "../../protocol/messages/describe_transactions.ts";
import { listTransactionsRequest, listTransactionsResponse } from "../../protocol/messages/list_transactions.ts";

export interface ListedTransaction {
  readonly transactionalId: string;
  readonly state: string;
  readonly producerId: number;
  /** Node id. */
  readonly coordinator: number;
}

export interface TransactionFilter {
  readonly states?: readonly string[] | undefined;
  readonly producerIds?: readonly number[] | undefined;
  readonly longerThanMs?: number | undefined;
  readonly idPattern?: string | undefined;
}

export interface DescribedTransaction {
  readonly transactionalId: string;
  readonly state: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly timeoutMs: number;
  /** Null if no transaction is open. */
  readonly startedAtMs: number | null;
  readonly partitions: readonly TopicPartition[];
}

/** A producer's state in one partition. */
export interface ActiveProducer extends TopicPartition {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly lastTimestamp: Int64;
  readonly coordinatorEpoch: number;
  /** First offset of the producer's open transaction; -1 if there is none. */
  readonly transactionStart: number;
}

/** Lists the matching transactional ids of all coordinators, sorted by id. @throws {CommandFailure} */
export async function listTransactions(
  client: ClusterClient,
  { states = [], producerIds = [], longerThanMs = -1, idPattern }: TransactionFilter,
  coordinators?: readonly number[],
): Promise<ListedTransaction[]> {
  const listed: ListedTransaction[] = [];
  for (const coordinator of coordinators ?? await client.nodeIds()) {
    const reply = await client.node(coordinator, listTransactionsRequest, listTransactionsResponse, {
      stateFilters: [...states],
      producerIdFilters: [...producerIds],
      durationFilter: longerThanMs,
      transactionalIdPattern: idPattern ?? null,
    });
    const { errorCode, unknownStateFilters } = reply;
    if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`transactions of broker ${coordinator}`, errorCode);
    if (unknownStateFilters.length > 0) {
      throw new CommandFailure(
        `unknown state ${unknownStateFilters.join(", ")}; expected Ongoing, CompleteCommit, …`,
      );
    }
    for (const { transactionalId, transactionState, producerId } of reply.transactionStates) {
      listed.push({ transactionalId, state: transactionState, producerId, coordinator });
    }
  }
  return listed.sort((a, b) => a.transactionalId < b.transactionalId ? -1 : 1);
}

/** Describes a transactional id. @throws {BrokerRefusal} if it does not exist */
export async function describeTransaction(client: ClusterClient, id: string): Promise<DescribedTransaction> {
  const reply = await client.coordinator(
    id,
    describeTransactionsRequest,
    describeTransactionsResponse,
    { transactionalIds: [id] },
    ({ transactionStates }) => transactionStates[0].errorCode,
    "transactional id",
  );
  const [found] = reply.transactionStates;
  if (found.errorCode !== ErrorCode.NONE) {
    throw new BrokerRefusal(`transactional id ${id}`, found.errorCode, null, "Describe");
  }
  return {
    transactionalId: id,
    state: found.transactionState,
    producerId: found.producerId,
    producerEpoch: found.producerEpoch,
    timeoutMs: found.transactionTimeoutMs,
    startedAtMs: found.transactionStartTimeMs < 0 ? null : found.transactionStartTimeMs,
    partitions: found.topics.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition }))),
  };
}

/** Returns the active producers of these partitions. @throws {KafkaError} */
export async function activeProducers(
  client: ClusterClient,
  keys: readonly TopicPartition[],
): Promise<ActiveProducer[]> {
  const producers: ActiveProducer[] = [];
  await client.leaders().ask(keys, async (nodeId, led) => {
    const { topics } = await client.node(nodeId, describeProducersRequest, describeProducersResponse, {
      topics: led.map(({ name, keys }) => ({ name, partitionIndexes: [...keys.keys()] })),
    });
    return topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partitionIndex: partition, errorCode, activeProducers }) => {
        for (const producer of activeProducers) {
          const { producerId, producerEpoch, lastTimestamp, coordinatorEpoch, currentTxnStartOffset } = producer;
          producers.push({
            topic,
            partition,
            producerId,
            producerEpoch,
            lastTimestamp,
            coordinatorEpoch,
            transactionStart: currentTxnStartOffset,
          });
        }
        return { key: keysOf(led, topic).get(partition)!, errorCode };
      })
    );
  }, "Read");
  // Brokers answer in any order.
  return producers.sort((a, b) => a.topic.localeCompare(b.topic) || a.partition - b.partition);
}
