/**
 * No transaction spans the moment at which a topic comes back: its earlier records in that topic are aborted or gone, so a
 * commit would be half a commit. The coordinators abort such transactions, and their producers get an error.
 *
 * A transaction that ends while its topic is deleted leaves its result there; see `DeletedTopics.saveResult`.
 */

import { settleAll } from "../../../base/async/settle_all.ts";
import { ErrorCode, errorName } from "../../../base/errors.ts";
import { coordinatorKinds, TRANSACTION_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import type { TopicAbort } from "../../../coordinator/transactions/transaction_coordinator.ts";
import { abortTransactionsRequest, abortTransactionsResponse } from "../../../protocol/messages/snapshots.ts";
import { ZERO_UUID } from "../../../protocol/schema.ts";
import { retryDuringFailover, type SnapshotContext, unavailable } from "./snapshot_context.ts";

/** Runs `TransactionCoordinator.abortIn` in all shards; durable when it resolves. @throws {KafkaError} */
export async function abortTransactionsIn(
  context: SnapshotContext,
  topic: string,
  { sparedTopicId = ZERO_UUID, pauseMs = 0 }: Partial<Omit<TopicAbort, "topic">> = {},
): Promise<void> {
  const { cluster, links, transactions } = context;
  async function ask(shard: number): Promise<void> {
    const request = { shard, topic, sparedTopicId, pauseMs };
    const nodeId = cluster.coordinatorOf(TRANSACTION_SHARDS, shard) ?? context.nodeId;
    const errorCode = nodeId === context.nodeId
      ? await transactions.ofShard(shard).abortIn(request)
      : (await links.call(nodeId, abortTransactionsRequest, abortTransactionsResponse, 0, request))?.errorCode;
    if (errorCode === ErrorCode.NONE) return;
    const problem = errorName(errorCode ?? ErrorCode.NETWORK_EXCEPTION);
    throw unavailable(`broker ${nodeId} cannot end the transactions in ${topic}: ${problem}`);
  }
  const { partitionCount } = coordinatorKinds.find(({ name }) => name === TRANSACTION_SHARDS)!;
  await settleAll(Array.from({ length: partitionCount }, (_, shard) => retryDuringFailover(context, () => ask(shard))));
}
