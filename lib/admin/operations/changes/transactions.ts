/** Aborts transactions. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { ErrorCode } from "../../../base/errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../protocol/messages/init_producer_id.ts";
import { abortHanging } from "../hanging_transactions.ts";
import { describeTransaction } from "../transactions.ts";
import { identityFact, readTopicFacts } from "./basis.ts";
import type { Outcome, Plan } from "./plan.ts";

export interface TransactionAbort {
  readonly transactionalId: string;
  /** When the transaction that is meant began. By default, whichever is open. */
  readonly startedAtMs?: number | null | undefined;
}

/** Fences the producer with InitProducerId, which aborts its open transaction. */
export async function planAbort(client: ClusterClient, params: TransactionAbort): Promise<Plan<TransactionAbort>> {
  const { transactionalId: id } = params;
  const { timeoutMs, state, startedAtMs } = await describeTransaction(client, id);
  if (state !== "Ongoing" && state !== "PrepareAbort") {
    throw new CommandFailure(`${id} has nothing to abort: it is ${state}`);
  }
  if ((params.startedAtMs ?? startedAtMs) !== startedAtMs) {
    throw new CommandFailure(`nothing was aborted: that transaction has ended, and ${id} has begun another`);
  }
  const fence = async (isPassing: (errorCode: number) => boolean) => {
    const { errorCode } = await client.coordinator(
      id,
      initProducerIdRequest,
      initProducerIdResponse,
      { transactionalId: id, transactionTimeoutMs: timeoutMs },
      ({ errorCode }) => isPassing(errorCode) ? errorCode : ErrorCode.NONE,
      "transactional id",
    );
    if (errorCode === ErrorCode.NONE || errorCode === ErrorCode.CONCURRENT_TRANSACTIONS) return;
    throw new BrokerRefusal(`transactional id ${id}`, errorCode, null, "Write");
  };
  return {
    subject: `transaction ${id}`,
    loss: {
      question: `Abort ${id}?`,
      effects: ["The transaction's records are discarded, and its producer is fenced."],
    },
    pinned: { transactionalId: id, startedAtMs },
    basis: () => [identityFact(`transaction ${id}`, startedAtMs)],
    async run() {
      // The first request only begins the abort. The second makes the coordinator forget how the transaction has ended.
      await fence((errorCode) => errorCode !== ErrorCode.CONCURRENT_TRANSACTIONS);
      const after = await describeTransaction(client, id);
      const isAborted = after.state.endsWith("Abort");
      if (isAborted) await fence(() => true);
      if (isAborted && after.startedAtMs === startedAtMs) return aborted(id);
      throw new CommandFailure(
        after.state.endsWith("Commit")
          ? `nothing was aborted: ${id} has just committed`
          : `that transaction ended just before the abort, and may have committed; ${
            isAborted ? `the next one of ${id} was aborted, and its producer` : `the producer of ${id}`
          } was fenced`,
      );
    },
  };
}

export interface HangingAbort extends TopicPartition {
  readonly startOffset: number;
}

export function planHangingAbort(client: ClusterClient, params: HangingAbort): Plan {
  const { topic, partition, startOffset } = params;
  const what = `the transaction at offset ${startOffset} of ${topic}:${partition}`;
  return {
    subject: what,
    loss: { question: `Abort ${what}?`, effects: ["The transaction's records in this partition are discarded."] },
    basis: () => readTopicFacts(client, [topic]),
    run: () => abortHanging(client, { topic, partition }, startOffset).then(() => aborted(what)),
  };
}

function aborted(what: string): Outcome {
  return { result: { aborted: what }, lines: [`${what} aborted`] };
}
