/** The store thread: executes the calls of `store_thread.ts`. */

import type { FromThread } from "../base/async/thread.ts";
import { keepAlive, systemClock, systemRandom } from "../base/clock.ts";
import { errorText } from "../base/observability/logger.ts";
import { StoreError } from "../storage/remote/object_store.ts";
import { realDisk } from "../volume/disk/real_disk.ts";
import type { StoreCall, StoreFailure } from "./store_thread.ts";
import { limitStoreGarbage, StoreWork } from "./store_work.ts";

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
    using _ = limitStoreGarbage(systemClock, access);
    try {
      self.postMessage({ id, value: await keepAlive(Reflect.apply(work[method], work, args)) });
    } catch (error) {
      self.postMessage({
        id,
        failure: error instanceof StoreError ? { ...error } : errorText(error, { forPeople: true }),
      });
    }
  };
  self.postMessage("ready");
}
