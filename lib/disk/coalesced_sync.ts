/**
 * Coalesces the syncs of a busy folder: all calls made while a sync is in flight share the next one.
 *
 * Invariant: a call is settled only by a sync that started after it.
 */

import type { Disk } from "./disk.ts";

export class CoalescedSync {
  #running: Promise<void> = Promise.resolve();
  /** The sync that starts when the running one has finished. */
  #next: Promise<void> | null = null;

  constructor(private readonly disk: Pick<Disk, "syncFolder">, private readonly path: string) {}

  /** Makes the names in the folder durable. @throws {DiskError} */
  sync(): Promise<void> {
    return this.#next ??= this.#running.then(() => {
      const sync = this.disk.syncFolder(this.path);
      this.#next = null;
      // A failure affects only this sync's callers. Later callers get a new sync.
      this.#running = sync.catch(() => {});
      return sync;
    });
  }
}
