/** Entry point of helper threads. Dispatches on the thread's name. */

import type { ThreadName } from "../base/async/thread.ts";
import { unreachable } from "../base/errors.ts";

/** Serves calls from the main thread until this thread is terminated. */
export async function serveThread(): Promise<void> {
  const { name } = globalThis as unknown as { readonly name: ThreadName };
  switch (name) {
    case "cleaner":
      return (await import("../storage/compaction/cleaner_thread_entry.ts")).serveAsCleaner();
    case "batches":
      return (await import("./partitions/batch_thread_entry.ts")).serveBatchWork();
    case "disk":
      return (await import("../volume/disk/disk_thread_entry.ts")).serveDisk();
    case "store":
      return (await import("../backup/store_thread_entry.ts")).serveStores();
    case "schemas":
      return (await import("../registry/schema_work.ts")).serveSchemaWork();
    default:
      return unreachable(name);
  }
}
