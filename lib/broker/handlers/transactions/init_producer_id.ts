/**
 * InitProducerId (0–6). Without a transactional id, returns a producer id that was never used, regardless of the id and
 * epoch sent (KIP-360: sequence numbers restart). With one, the caller becomes its only producer; see
 * lib/coordinator/transactions/transaction.ts. Two-phase commit (KIP-939) is not supported.
 */
import { ErrorCode } from "../../../base/errors.ts";
import { deferReply } from "../../../network/server/handler.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../protocol/messages/init_producer_id.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { newProducerId } from "../../shards/transaction_coordinators.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import type { Broker } from "../shared/served_broker.ts";
import { transactionErrorFor } from "../shared/transaction_errors.ts";

type Request = ValueOf<typeof initProducerIdRequest>;
type Response = InputOf<typeof initProducerIdResponse>;
type Dependencies = Pick<Broker, "producerIds" | "transactions" | "logger">;

/** First version that supports PRODUCER_FENCED (KIP-588). */
const FENCED_SINCE = 4;

export function initProducerIdHandler(broker: Dependencies): CheckingHandler<Request, Response> {
  return {
    request: initProducerIdRequest,
    response: initProducerIdResponse,
    denied: (_, errorCode) => refusal(errorCode),
    handle: (request, { apiVersion }) => deferReply(init(broker, request, apiVersion)),
  };
}

async function init(
  { producerIds, transactions, logger }: Dependencies,
  { transactionalId, transactionTimeoutMs: timeoutMs, producerId, producerEpoch, enable2Pc, keepPreparedTxn }: Request,
  apiVersion: number,
): Promise<Response> {
  // Producer id and epoch must be both set or both unset.
  if ((producerId === -1) !== (producerEpoch === -1)) return refusal(ErrorCode.INVALID_REQUEST);
  if (transactionalId === null) {
    const freshId = await newProducerId(producerIds, logger);
    if (freshId === null) return refusal(ErrorCode.COORDINATOR_NOT_AVAILABLE);
    return { ...refusal(ErrorCode.NONE), producerId: freshId, producerEpoch: 0 };
  }
  if (transactionalId === "") return refusal(ErrorCode.INVALID_REQUEST);
  if (enable2Pc) return refusal(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
  if (keepPreparedTxn) return refusal(ErrorCode.UNSUPPORTED_VERSION);
  const expected = producerId === -1 ? null : { producerId, producerEpoch };
  const reply = await transactions.of(transactionalId).init(transactionalId, { expected, timeoutMs });
  const known = { knowsFenced: apiVersion >= FENCED_SINCE, knowsAbortable: true };
  return { throttleTimeMs: 0, ...reply, errorCode: transactionErrorFor(reply.errorCode, known) };
}

function refusal(errorCode: ErrorCode): Response {
  return { throttleTimeMs: 0, errorCode, producerId: -1, producerEpoch: -1 };
}
