/**
 * An open file whose operations can run in any thread pool. A descriptor belongs to one pool, so the file is opened
 * again when it moves to another. That fails with `"stale"` if the path names another file by then.
 *
 * Invariant: a descriptor with unsynced writes stays open until a sync has succeeded. That sync may use another
 * descriptor: it covers all writes to the file, and reports errors that no descriptor has reported yet.
 */

import { Mutex } from "../../base/async/mutex.ts";
import { DiskError, type FileHandle, ignoreDiskError, type OpenMode } from "../disk/disk.ts";
import type { DiskPool } from "../disk/disk_thread.ts";
import { writeAndSync } from "../disk/write_through.ts";
import type { Operation } from "./io_queue.ts";

/** What a handle needs from the disk that opened it. */
export interface HandleGuard<Route> {
  /** @param mayRepeat whether the operation may be retried after it found no space */
  run<T>(route: Route, operation: Operation<T>, mayRepeat: boolean): Promise<T>;
  closed(): void;
}

/** The handle that `GuardedDisk.open` returns. */
export class GuardedHandle<Route extends { readonly scope: string }> implements FileHandle {
  readonly path: string;
  /** The descriptor of each pool. Nearly always there is one, for which a `Map` would be too large. */
  #handles: readonly { readonly pool: DiskPool; readonly handle: FileHandle }[];
  readonly #mutex = new Mutex();
  #isUnsynced = false;
  #closing: Promise<void> | null = null;

  constructor(
    handle: FileHandle,
    private pool: DiskPool,
    private readonly mode: OpenMode,
    private readonly route: Route,
    private readonly guard: HandleGuard<Route>,
  ) {
    this.path = handle.path;
    this.#handles = [{ pool, handle }];
  }

  read(position: number, into: Uint8Array): Promise<number> {
    return this.#use("read", (handle) => handle.read(position, into));
  }

  write(position: number, bytes: Uint8Array): Promise<void> {
    return this.#use("write", (handle) => {
      this.#isUnsynced = true;
      return handle.write(position, bytes);
    });
  }

  sync(): Promise<void> {
    return this.#use("sync", async (handle) => {
      await handle.sync();
      this.#isUnsynced = false;
    });
  }

  writeAndSync(position: number, bytes: Uint8Array): Promise<void> {
    return this.#use("sync", async (handle) => {
      this.#isUnsynced = true;
      await writeAndSync(handle, position, bytes);
      this.#isUnsynced = false;
    });
  }

  truncate(size: number): Promise<void> {
    return this.#use("truncate", (handle) => handle.truncate(size));
  }

  size(): Promise<number> {
    return this.#use("size", (handle) => handle.size());
  }

  identity(): Promise<string> {
    return this.#use("identify", (handle) => handle.identity());
  }

  close(): Promise<void> {
    return this.#closing ??= this.#exclusively("close", async (pool) => {
      // Probe the file by opening it in `pool`, which has a thread reserved for this call. If the file is hung, the
      // call then blocks here, and not while closing a descriptor in another pool that may have no free thread.
      await this.#handleIn(pool).catch(ignoreDiskError);
      await this.#closeAllBut(null);
      this.guard.closed();
    });
  }

  #use<T>(name: string, run: (handle: FileHandle) => Promise<T>): Promise<T> {
    if (this.#closing !== null) return Promise.reject(new DiskError("closed", name, this.path));
    return this.#exclusively(name, (pool) => {
      const [first] = this.#handles;
      return first.pool === pool && this.#handles.length === 1 ? run(first.handle) : this.#moveTo(pool, run);
    });
  }

  #exclusively<T>(name: string, run: (pool: DiskPool) => Promise<T>): Promise<T> {
    const { path, route, guard } = this;
    return this.#mutex.run(() => {
      // Retry a write after ENOSPC only if all earlier writes are synced. On NFS, the error may belong to an earlier
      // write, and a successful retry would hide that loss.
      const mayRepeat = name === "write" && !this.#isUnsynced;
      return guard.run(route, { name, path, scope: route.scope, ifHung: "wait", preferred: this.pool, run }, mayRepeat);
    });
  }

  async #moveTo<T>(pool: DiskPool, run: (handle: FileHandle) => Promise<T>): Promise<T> {
    const result = await run(await this.#handleIn(pool));
    this.pool = pool;
    if (!this.#isUnsynced) await this.#closeAllBut(pool);
    return result;
  }

  async #handleIn(pool: DiskPool): Promise<FileHandle> {
    const present = this.#presentIn(pool);
    if (present !== undefined) return present;
    const handle = await pool.open(this.path, this.mode === "read" ? "read" : "write");
    try {
      // Stat the new descriptor first, so that a hung file does not block a thread of the old pool.
      const isSame = await handle.identity() === await this.#presentIn(this.pool)!.identity();
      if (!isSame) throw new DiskError("stale", "reopen", this.path);
    } catch (error) {
      await handle.close();
      throw error;
    }
    this.#handles = [...this.#handles, { pool, handle }];
    return handle;
  }

  #presentIn(pool: DiskPool): FileHandle | undefined {
    return this.#handles.find((one) => one.pool === pool)?.handle;
  }

  async #closeAllBut(kept: DiskPool | null): Promise<void> {
    for (const { pool, handle } of this.#handles) {
      // Closing in a blocked pool would hang this operation too, so leave that descriptor to a later operation.
      if (pool === kept || (kept !== null && pool.isBlocked)) continue;
      this.#handles = this.#handles.filter((one) => one.pool !== pool);
      await handle.close();
    }
  }
}
