/** AddOffsetsToTxn (0–4): adds a group's offsets to a transaction. Responds once that is durable. */

import { groupParticipant } from "../../../cluster/membership/shard_layout.ts";
import { deferReply, type Handler } from "../../../network/server/handler.ts";
import { addOffsetsToTxnRequest, addOffsetsToTxnResponse } from "../../../protocol/messages/add_offsets_to_txn.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import type { Broker } from "../shared/served_broker.ts";
import { transactionErrorFor } from "../shared/transaction_errors.ts";

type Request = ValueOf<typeof addOffsetsToTxnRequest>;
type Response = InputOf<typeof addOffsetsToTxnResponse>;

/** First version that supports PRODUCER_FENCED (KIP-588). */
const FENCED_SINCE = 2;

export function addOffsetsToTxnHandler(broker: Pick<Broker, "transactions">): Handler<Request, Response> {
  return {
    request: addOffsetsToTxnRequest,
    response: addOffsetsToTxnResponse,
    handle: (request, { apiVersion }) => deferReply(add(broker, request, apiVersion)),
  };
}

async function add({ transactions }: Pick<Broker, "transactions">, request: Request, apiVersion: number) {
  const { transactionalId, groupId } = request;
  const code = await transactions.of(transactionalId).add(transactionalId, request, [groupParticipant(groupId)]);
  const errorCode = transactionErrorFor(code, { knowsFenced: apiVersion >= FENCED_SINCE, knowsAbortable: true });
  return { throttleTimeMs: 0, errorCode };
}
