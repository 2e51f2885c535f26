/** The object store thread: executes the calls of `store_thread.ts`. */

import { serveCalls } from "../base/async/thread.ts";
import { keepAlive, systemClock, systemRandom } from "../base/clock.ts";
import { errorText } from "../base/observability/logger.ts";
import { StoreError } from "../storage/remote/object_store.ts";
import { realDisk } from "../volume/disk/real_disk.ts";
import type { StoreCall, StoreFailure } from "./store_thread.ts";
import { limitStoreGarbage, StoreWork } from "./store_work.ts";

/** Serves calls from the main thread until this thread is terminated. */
export function serveStores(): void {
  let work: StoreWork;
  const answer = async ({ access, method, args }: StoreCall) => {
    work ??= new StoreWork({ disk: realDisk, clock: systemClock, random: systemRandom }, access);
    using _ = limitStoreGarbage(systemClock, access);
    return await keepAlive(Reflect.apply(work[method], work, args));
  };
  const failureOf = (error: unknown): StoreFailure =>
    error instanceof StoreError ? { ...error } : errorText(error, { forPeople: true });
  serveCalls({ answer, failureOf });
}
