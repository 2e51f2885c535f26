/** Open and hanging transactions. */

import { abortHanging, hangingIn } from "../../../operations/hanging_transactions.ts";
import { partitionsOf } from "../../../operations/partitions.ts";
import { describeTransaction, fenceProducer, listTransactions } from "../../../operations/transactions.ts";
import type { Transaction } from "../../api.ts";
import { change, offset, query, text, topicPartition } from "./operation.ts";

export const transactions = {
  transactions: query({}, async (_, client) => {
    const all: Transaction[] = [];
    const isOpen = ({ state }: { state: string }) => /^(Ongoing|Prepare)/.test(state);
    for (const listed of await listTransactions(client, {})) {
      const one = isOpen(listed) ? await describeTransaction(client, listed.transactionalId) : null;
      const openMs = one?.startedAtMs && isOpen(one) ? Math.max(0, Date.now() - one.startedAtMs) : null;
      all.push({ ...listed, partitions: [], ...one, openMs });
    }
    return all.sort((a, b) => (b.openMs ?? -1) - (a.openMs ?? -1));
  }),
  hangingTransactions: query(
    { olderThanMs: offset },
    async ({ olderThanMs }, client) =>
      await hangingIn(client, partitionsOf((await client.metadata(null)).topics), olderThanMs),
  ),
  abortTransaction: change(
    { transactionalId: text },
    ({ transactionalId }, client) => fenceProducer(client, transactionalId),
  ),
  abortHanging: change(
    { ...topicPartition, startOffset: offset },
    ({ topic, partition, startOffset }, client) => abortHanging(client, { topic, partition }, startOffset),
  ),
};
