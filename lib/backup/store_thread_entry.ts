/** The store thread: executes the calls of `store_thread.ts`. */

import type { FromThread } from "../base/async/thread.ts";
import { keepAlive, systemClock, systemRandom } from "../base/clock.ts";
import { collectGarbageIfGrown, limitGarbage } from "../base/observability/garbage.ts";
import { errorText } from "../base/observability/logger.ts";
import { StoreError } from "../storage/remote/object_store.ts";
import { realDisk } from "../volume/disk/real_disk.ts";
import type { StoreCall, StoreFailure } from "./store_thread.ts";
import { StoreWork } from "./store_work.ts";

/** Shrinks with the broker's buffers. At their full size, collecting is left to V8. */
const FULL_GARBAGE_BYTES = 256 << 20;

/** The thread's global scope. */
declare const self: {
  onmessage: (event: MessageEvent<StoreCall>) => void;
  postMessage(message: FromThread<StoreFailure>): void;
};

/** Serves calls from the main thread until this thread is terminated. */
export function serveStores(): void {
  let work: StoreWork;
  self.onmessage = async ({ data: { id, access, method, args } }) => {
    work ??= new StoreWork({ disk: realDisk, clock: systemClock, random: systemRandom }, access);
    // Each object that passes leaves a buffer behind, and one call can read a whole backup.
    const { scale = 1 } = access;
    const maxGarbageBytes = scale < 1 ? scale * FULL_GARBAGE_BYTES : Infinity;
    collectGarbageIfGrown(maxGarbageBytes);
    const garbageLimit = limitGarbage(systemClock, maxGarbageBytes);
    try {
      self.postMessage({ id, value: await keepAlive(Reflect.apply(work[method], work, args)) });
    } catch (error) {
      self.postMessage({
        id,
        failure: error instanceof StoreError ? { ...error } : errorText(error, { forPeople: true }),
      });
    } finally {
      garbageLimit.stop();
    }
  };
  self.postMessage("ready");
}
