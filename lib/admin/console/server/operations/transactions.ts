/** Open and hanging transactions. */

import { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { text, topicPartition } from "../../../../operations/declaration.ts";
import { planAbort, planHangingAbort } from "../../../operations/changes/transactions.ts";
import { findHangingTransactions } from "../../../operations/hanging_transactions.ts";
import { partitionsOf } from "../../../operations/partitions.ts";
import { nullIfUnreachable } from "../../../operations/status.ts";
import { describeTransaction, listTransactions } from "../../../operations/transactions.ts";
import type { Transaction } from "../../api.ts";
import { change, offset, query } from "./operation.ts";

async function transactionsOf(client: ClusterClient, nodeId: number): Promise<Transaction[]> {
  const isOpen = ({ state }: { state: string }) => /^(Ongoing|Prepare)/.test(state);
  return await Array.fromAsync(await listTransactions(client, {}, [nodeId]), async (listed) => {
    const one = isOpen(listed) ? await describeTransaction(client, listed.transactionalId) : null;
    const openMs = one?.startedAtMs && isOpen(one) ? Math.max(0, Date.now() - one.startedAtMs) : null;
    return { ...listed, partitions: [], startedAtMs: null, ...one, openMs };
  });
}

export const transactions = {
  transactions: query({}, async (_, client) => {
    const nodeIds = await client.nodeIds();
    const answers = await Promise.all(nodeIds.map((nodeId) => nullIfUnreachable(transactionsOf(client, nodeId))));
    return {
      all: answers.flatMap((one) => one ?? []).sort((a, b) => (b.openMs ?? -1) - (a.openMs ?? -1)),
      missing: nodeIds.filter((_, at) => answers[at] === null),
    };
  }),
  hangingTransactions: query(
    { olderThanMs: offset },
    async ({ olderThanMs }, client) =>
      await findHangingTransactions(client, partitionsOf((await client.metadata(null)).topics), olderThanMs),
  ),
  abortTransaction: change(
    { transactionalId: text, startedAtMs: offset.nullish() },
    (params, client) => planAbort(client, params),
  ),
  abortHanging: change(
    { ...topicPartition, startOffset: offset },
    (params, client) => planHangingAbort(client, params),
  ),
};
