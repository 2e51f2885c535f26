/** The thread of `batch_thread.ts`. */

import { type FromThread, textOfFailure } from "../../base/async/thread.ts";
import { collectGarbageIfGrown } from "../../base/observability/garbage.ts";
import { answerBatchCall, type BatchCall } from "./batch_thread.ts";

/** The thread's global scope. */
declare const self: {
  onmessage: (event: MessageEvent<BatchCall>) => void;
  postMessage(message: FromThread<string>): void;
};

/** Serves calls from the main thread until this thread is terminated. */
export function serveBatchWork(): void {
  self.onmessage = ({ data }) => {
    collectGarbageIfGrown(data.maxProducedBytes / 2);
    try {
      self.postMessage({ id: data.id, value: answerBatchCall(data) });
    } catch (error) {
      self.postMessage({ id: data.id, failure: textOfFailure(error) });
    }
  };
  self.postMessage("ready");
}
