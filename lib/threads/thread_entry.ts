/** Entry point of helper threads. Dispatches on the thread's name. */

import { unreachable } from "../errors.ts";
import type { ThreadName } from "./thread.ts";

/** Serves calls from the main thread until this thread is terminated. */
export async function serveThread(): Promise<void> {
  const { name } = globalThis as unknown as { readonly name: ThreadName };
  switch (name) {
    case "cleaner":
      return (await import("./cleaner_thread_entry.ts")).serveAsCleaner();
    case "batches":
      return (await import("./batch_thread_entry.ts")).serveBatchWork();
    case "disk":
      return (await import("./disk_thread_entry.ts")).serveDisk();
    default:
      return unreachable(name);
  }
}
