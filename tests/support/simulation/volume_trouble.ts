/** Lasting faults of a simulated volume, as all processes see them through their pools of 32 threads. */

import { type Clock, sleep } from "../../../lib/base/clock.ts";
import { type Disk, DiskError } from "../../../lib/volume/disk/disk.ts";
import { HookedDisk } from "../../quick/storage/support.ts";

const THREADS = 32;

export class VolumeTrouble {
  /** Operations on matching paths do not return, and keep their thread. */
  hangs: RegExp | null = null;
  /** Operations on matching paths fail. */
  fails: RegExp | null = null;
  isReadOnly = false;
  /** Added to each sync. */
  syncMs = 0;
  /** Whether the reported space ignores the capacity, as with a quota. */
  hidesCapacity = false;
  #ended = Promise.withResolvers<void>();

  /** Ends all faults. */
  end(): void {
    Object.assign(this, { hangs: null, fails: null, isReadOnly: false, syncMs: 0 });
    this.#ended.resolve();
    this.#ended = Promise.withResolvers();
  }

  /** Returns a process's disk behind a new pool of threads. */
  poolOf({ disk, clock }: { disk: Disk; clock: Clock }): Disk {
    const pool = new HookedDisk(disk);
    let hung = 0;
    pool.hook = async (operation, path) => {
      if (hung >= THREADS || this.hangs?.test(path)) {
        hung++;
        await this.#ended.promise;
        hung--;
      }
      if (this.fails?.test(path)) throw new DiskError("io", operation, path);
      if (this.isReadOnly && /create|write|rename|remove|truncate|make/.test(operation)) {
        throw new DiskError("permission", operation, path);
      }
      if (this.syncMs > 0 && operation.startsWith("sync")) await sleep(clock, this.syncMs);
    };
    pool.space = async (path) => {
      await pool.hook("space", path);
      return this.hidesCapacity ? { freeBytes: 2 ** 40, totalBytes: 2 ** 40 } : await disk.space(path);
    };
    return pool;
  }
}
