/**
 * Syncs of one folder in which many names change at a time: those asked for while one runs share the next.
 *
 * Invariant: a call is answered by a sync that began after it, and by nothing else.
 */

import type { Disk } from "./disk.ts";

export class CoalescedSync {
  #running: Promise<void> = Promise.resolve();
  /** The sync that begins when the running one has ended. */
  #next: Promise<void> | null = null;

  constructor(private readonly disk: Pick<Disk, "syncFolder">, private readonly path: string) {}

  /** Makes the names in the folder durable. @throws {DiskError} */
  sync(): Promise<void> {
    return this.#next ??= this.#running.then(() => {
      const sync = this.disk.syncFolder(this.path);
      this.#next = null;
      // What failed was its callers'; the next ones ask anew.
      this.#running = sync.catch(() => {});
      return sync;
    });
  }
}
