/**
 * Implements `kaas admin transactions find-hanging`: finds open transactions in the logs and checks them against the
 * coordinators. A transaction that no coordinator knows never ends, and blocks every read_committed consumer.
 */

import type { PartitionKey } from "../../../lib/network/client/leaders.ts";
import { keepAlive, sleep, systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { type ClusterClient, Refused } from "../../../lib/network/client/cluster_client.ts";
import { partitionsOf } from "../../../lib/admin/operations/partitions.ts";
import {
  type ActiveProducer,
  activeProducers,
  describeTransaction,
  listTransactions,
} from "../../../lib/admin/operations/transactions.ts";
import type { CommandContext } from "../../command_context.ts";
import { CommandFailure } from "../../exit.ts";
import { type ConnectedOptions, counted, say, table, withCluster } from "../connected.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

/** Longest transaction that brokers allow by default (transaction.max.timeout.ms). */
const DEFAULT_AGE_S = 900;
const SECOND_LOOK_MS = 2000;

export async function findHanging(
  context: CommandContext,
  options: ConnectedOptions & { readonly topic?: string[] | undefined; readonly olderThan?: number | undefined },
): Promise<void> {
  await withCluster(context, options, async (client) => {
    const keys = options.topic === undefined
      ? partitionsOf((await client.metadata(null)).topics)
      : await topicsAndPartitions(client, options.topic, "--topic");
    const found = await hangingIn(client, keys, (options.olderThan ?? DEFAULT_AGE_S) * 1000);
    say(context, options, found, (found) =>
      found.length === 0 ? "no hanging transactions\n" : table(
        ["TOPIC", "#PARTITION", "#START OFFSET", "#PRODUCER", "#EPOCH", "LAST RECORD"],
        found.map((one) => [
          ...[one.topic, one.partition, one.startOffset, one.producerId, one.producerEpoch],
          one.lastRecordAt,
        ]),
      ));
    if (found.length > 0) {
      throw new CommandFailure(
        `${counted(found.length, "transaction")} hang${found.length === 1 ? "s" : ""}: ` +
          "'kaas admin transactions abort --topic TOPIC:P --start-offset N' aborts one",
      );
    }
  });
}

/** Returns the hanging transactions of these partitions. @throws {Refused} */
export async function hangingIn(client: ClusterClient, keys: readonly PartitionKey[], olderThanMs: number) {
  const before = Date.now() - olderThanMs;
  const open = (await activeProducers(client, keys))
    .filter(({ transactionStart, lastTimestamp }) => transactionStart >= 0 && lastTimestamp <= before);
  let hanging = await unknownAmong(client, open);
  if (hanging.length > 0) {
    await assertSeesAll(client);
    // A shard that is moving is listed by neither of its brokers.
    await keepAlive(sleep(systemClock, SECOND_LOOK_MS));
    hanging = await unknownAmong(client, hanging);
  }
  return hanging.map(({ topic, partition, transactionStart, producerId, producerEpoch, lastTimestamp }) => ({
    ...{ topic, partition, startOffset: transactionStart, producerId, producerEpoch },
    lastRecordAt: new Date(Number(lastTimestamp)).toJSON() ?? String(lastTimestamp),
  }));
}

/** Listings hide the ids that the user may not describe, so their transactions would seem to hang. */
async function assertSeesAll(client: ClusterClient): Promise<void> {
  await describeTransaction(client, crypto.randomUUID()).catch((error) => {
    if (!(error instanceof Refused)) throw error;
    if (error.errorCode === ErrorCode.TRANSACTIONAL_ID_NOT_FOUND) return;
    throw new Refused("all transactional ids", error.errorCode);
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
