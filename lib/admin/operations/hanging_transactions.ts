/**
 * Finds and aborts hanging transactions (KIP-664): open in a log, but unknown to every coordinator. Such a transaction
 * never ends, and blocks every read_committed consumer.
 */

import { sleep, systemClock, systemRandom } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../protocol/messages/write_txn_markers.ts";
import { type ActiveProducer, activeProducers, describeTransaction, listTransactions } from "./transactions.ts";

const RECHECK_MS = 2000;

/** Returns the hanging transactions of these partitions. @throws {BrokerRefusal} */
export async function findHangingTransactions(
  client: ClusterClient,
  keys: readonly TopicPartition[],
  olderThanMs: number,
) {
  const before = systemClock.wallMs() - olderThanMs;
  const open = (await activeProducers(client, keys))
    .filter(({ transactionStart, lastTimestamp }) => transactionStart >= 0 && lastTimestamp <= before);
  let hanging = await unknownAmong(client, open);
  if (hanging.length > 0) {
    await assertSeesAll(client);
    // A shard that is moving is listed by neither of its brokers.
    await sleep(systemClock, RECHECK_MS);
    hanging = await unknownAmong(client, hanging);
  }
  return hanging.map(({ topic, partition, transactionStart, producerId, producerEpoch, lastTimestamp }) => ({
    topic,
    partition,
    startOffset: transactionStart,
    producerId,
    producerEpoch,
    lastRecordAt: new Date(Number(lastTimestamp)).toJSON() ?? String(lastTimestamp),
  }));
}

/** Listings hide the ids that the user may not describe, so their transactions would seem to hang. */
async function assertSeesAll(client: ClusterClient): Promise<void> {
  await describeTransaction(client, systemRandom.uuid()).catch((error) => {
    if (!(error instanceof BrokerRefusal)) throw error;
    if (error.code === ErrorCode.TRANSACTIONAL_ID_NOT_FOUND) return;
    throw new BrokerRefusal("all transactional ids", error.code, null, "Describe");
  });
}

/** Returns the producers whose open transaction no coordinator lists. */
async function unknownAmong(client: ClusterClient, open: readonly ActiveProducer[]): Promise<ActiveProducer[]> {
  const hanging = [];
  for (const producer of open) {
    const { producerId, topic, partition } = producer;
    const ids = await listTransactions(client, { producerIds: [producerId] });
    const known = await Promise.all(ids.map(({ transactionalId }) => describeTransaction(client, transactionalId)));
    const isKnown = known.some(({ producerEpoch, partitions, state }) =>
      state !== "CompleteCommit" && state !== "CompleteAbort" && state !== "Empty" &&
      producerEpoch >= producer.producerEpoch &&
      partitions.some((one) => one.topic === topic && one.partition === partition)
    );
    if (!isKnown) hanging.push(producer);
  }
  return hanging;
}

/** Writes an abort marker for the hanging transaction that starts at `startOffset`. @throws {CommandFailure} */
export async function abortHanging(client: ClusterClient, key: TopicPartition, startOffset: number): Promise<void> {
  const keys = [key];
  const name = `${key.topic}:${key.partition}`;
  const producers = await activeProducers(client, keys);
  const [producer] = producers.filter(({ transactionStart }) => transactionStart === startOffset);
  if (producer === undefined) {
    throw new CommandFailure(`no open transaction starts at ${startOffset} of ${name}`);
  }
  // The producer of a live transaction could still commit in the other partitions, which would break atomicity.
  if (!(await findHangingTransactions(client, keys, -Infinity)).some((one) => one.startOffset === startOffset)) {
    throw new CommandFailure(
      `the transaction at ${startOffset} of ${name} is not hanging: abort it by its transactional id`,
    );
  }
  const { producerId, producerEpoch, coordinatorEpoch } = producer;
  await client.leaders().ask(keys, async (nodeId) => {
    const reply = await client.node(nodeId, writeTxnMarkersRequest, writeTxnMarkersResponse, {
      markers: [{
        producerId,
        producerEpoch,
        transactionResult: false,
        topics: keys.map(({ topic, partition }) => ({ name: topic, partitionIndexes: [partition] })),
        // A log that has not seen a coordinator epoch yet accepts any.
        coordinatorEpoch: Math.max(0, coordinatorEpoch),
      }],
    });
    const code = reply.markers[0]?.topics[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
    return [{ key, errorCode: code }];
  }, "Alter");
}
