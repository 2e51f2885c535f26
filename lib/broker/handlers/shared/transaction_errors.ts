/** Maps transaction coordinator errors to the codes that each request version supports. */

import { ErrorCode } from "../../../base/errors.ts";

/** The error codes that a request version supports. */
export interface SupportedErrors {
  /** PRODUCER_FENCED (KIP-588); without it, INVALID_PRODUCER_EPOCH. */
  readonly knowsFenced: boolean;
  /** TRANSACTION_ABORTABLE (KIP-890); without it, INVALID_TXN_STATE. */
  readonly knowsAbortable: boolean;
}

/** Returns the error code for the response. */
export function transactionErrorFor(errorCode: ErrorCode, { knowsFenced, knowsAbortable }: SupportedErrors): ErrorCode {
  if (errorCode === ErrorCode.PRODUCER_FENCED && !knowsFenced) return ErrorCode.INVALID_PRODUCER_EPOCH;
  if (errorCode === ErrorCode.TRANSACTION_ABORTABLE && !knowsAbortable) return ErrorCode.INVALID_TXN_STATE;
  return errorCode;
}

/** First Produce version that supports TRANSACTION_ABORTABLE. */
const PRODUCE_ABORTABLE_SINCE = 11;
/** First Produce version whose clients retry CONCURRENT_TRANSACTIONS. */
const PRODUCE_CONCURRENT_SINCE = 12;

/**
 * Returns the code for a Produce request that failed transaction verification. Producers do not expect transient
 * coordinator errors there, so these become NOT_ENOUGH_REPLICAS, which is retried without a metadata refresh.
 */
export function produceErrorFor(errorCode: ErrorCode, apiVersion: number): ErrorCode {
  switch (errorCode) {
    case ErrorCode.CONCURRENT_TRANSACTIONS:
      return apiVersion >= PRODUCE_CONCURRENT_SINCE ? errorCode : ErrorCode.NOT_ENOUGH_REPLICAS;
    case ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
    case ErrorCode.COORDINATOR_NOT_AVAILABLE:
    case ErrorCode.NOT_COORDINATOR:
    case ErrorCode.OPERATION_NOT_ATTEMPTED:
      return ErrorCode.NOT_ENOUGH_REPLICAS;
    default:
      return transactionErrorFor(errorCode, {
        knowsFenced: false,
        knowsAbortable: apiVersion >= PRODUCE_ABORTABLE_SINCE,
      });
  }
}
