/** EndTxn (0–5): commits or aborts a transaction. Version 5 bumps the producer epoch and returns it (KIP-890). */

import { deferReply, type Handler } from "../../../network/server/handler.ts";
import { endTxnRequest, endTxnResponse } from "../../../protocol/messages/end_txn.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";
import { transactionErrorFor } from "../shared/transaction_errors.ts";

type Request = ValueOf<typeof endTxnRequest>;
type Response = InputOf<typeof endTxnResponse>;

/** First version that supports PRODUCER_FENCED (KIP-588). */
const FENCED_SINCE = 2;
/** First version in which every commit or abort bumps the epoch. */
const EPOCH_RISES_SINCE = 5;

export function endTxnHandler(broker: Pick<Broker, "transactions">): Handler<Request, Response> {
  return {
    request: endTxnRequest,
    response: endTxnResponse,
    handle: (request, { apiVersion }) => deferReply(end(broker, request, apiVersion)),
  };
}

async function end(
  { transactions }: Pick<Broker, "transactions">,
  { transactionalId, producerId, producerEpoch, committed }: Request,
  apiVersion: number,
): Promise<Response> {
  const ended = await transactions.of(transactionalId).end(transactionalId, {
    producerId,
    producerEpoch,
    commits: committed,
    protocol: apiVersion >= EPOCH_RISES_SINCE ? 2 : 1,
  });
  const known = { knowsFenced: apiVersion >= FENCED_SINCE, knowsAbortable: true };
  return { throttleTimeMs: 0, ...ended, errorCode: transactionErrorFor(ended.errorCode, known) };
}
