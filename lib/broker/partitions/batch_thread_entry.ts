/** The thread of `batch_thread.ts`. */

import { serveCalls, textOfFailure } from "../../base/async/thread.ts";
import { collectGarbageIfGrown } from "../../base/observability/garbage.ts";
import { answerBatchCall, type BatchCall } from "./batch_thread.ts";

/** Serves calls from the main thread until this thread is terminated. */
export function serveBatchWork(): void {
  const answer = (call: BatchCall) => {
    collectGarbageIfGrown(call.maxProducedBytes / 2);
    return answerBatchCall(call);
  };
  serveCalls({ answer, failureOf: textOfFailure });
}
