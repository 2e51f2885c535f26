/**
 * Runs file operations on helper threads, so that a hung network volume cannot block the calling thread.
 *
 * A disk thread runs `real_disk.ts`. Deno gives each such thread its own pool of I/O threads, so many calls are in
 * flight together. But Deno makes a few system calls, such as close(2), on the disk thread itself, and those can block
 * it. The calls that a blocked thread has not begun then fail with {@link WithdrawnError}, and can be run elsewhere.
 *
 * A reply waits for a turn of the caller's event loop, and those turns are long in an overload. So an overloaded caller
 * blocks for the calls to the thread of the leases, but only briefly. A renewal then takes one turn.
 */

import { collect, type Mailbox, newMailbox } from "../../base/async/mailbox.ts";
import { Thread } from "../../base/async/thread.ts";
import { type Clock, repeat, type Timer } from "../../base/clock.ts";
import type { Overload } from "../../base/overload.ts";
import {
  type Disk,
  DiskError,
  type DiskErrorKind,
  type FileHandle,
  type FileWrite,
  ignoreDiskError,
  type OpenHints,
  type OpenMode,
} from "./disk.ts";
import { type MachineLocks, requireDescriptors } from "./machine.ts";
import { realDisk } from "./real_disk.ts";
import { SharedBuffers } from "./shared_buffers.ts";
import { asDiskError } from "./system_errors.ts";
import { putFiles, writeThrough } from "./write_through.ts";

/** A thread is blocked if it begins none of its waiting calls between two checks. */
const CHECK_INTERVAL_MS = 500;
/** The longest time that an overloaded caller blocks for one call. A slower call is awaited as usual. */
const MAX_BLOCK_MS = 500;

/** Matches the files whose syncs clients wait for: segments, journals and write-ahead logs. */
const COMMITTED_TO = /\.(log|wal)$/;

/**
 * A message to a disk thread: a method to call on the disk, the file locks or an open file. For an open file, `handle`
 * is the `id` of the call that opened the file.
 */
export interface DiskCall {
  readonly id: number;
  readonly handle?: number;
  readonly method:
    | Exclude<keyof Disk | keyof FileHandle | keyof MachineLocks, "writerId" | "path">
    | "probeDelegations"
    | "start";
  readonly args: unknown[];
  /** Set if the caller blocks for the result. The usual reply follows anyway. */
  readonly mailbox?: Mailbox;
}

/** A {@link DiskError} on its way between threads. */
export interface DiskFailure {
  readonly kind: DiskErrorKind;
  readonly operation: string;
  readonly path: string;
  readonly cause: string;
}

/** A call was taken back from a blocked thread, which will never begin it. Another thread may run the call. */
export class WithdrawnError extends Error {
  override readonly name = "WithdrawnError";
}

/** A disk with its own threads for file operations. Its calls may fail with {@link WithdrawnError}. */
export interface DiskPool extends Disk {
  /** Whether the disk thread is stuck in a system call, so that new calls would wait, whichever file they are for. */
  readonly isBlocked?: boolean;
}

export interface DiskThreadOptions {
  /** How long the thread stays without calls and open files; for ever by default. */
  readonly idleMs?: number;
  /** The overload of the calling thread, during which that thread blocks for its calls. By default it never blocks. */
  readonly overload?: Overload;
}

/** One helper thread. It starts with the first call. */
export class DiskThread {
  isBlocked = false;
  readonly #thread: Thread<DiskCall, DiskFailure>;
  /** The id of the last call that was begun or withdrawn. Both threads change the id atomically. */
  readonly #taken = new BigInt64Array(new SharedArrayBuffer(8));
  #takenAtCheck: bigint | null = null;
  #lastId = 0;
  #checks: Timer | null = null;
  #starting: Promise<unknown> | null = null;
  /** The number of calls in flight plus open files. The thread is idle at 0. */
  #uses = 0;
  #idle: Timer | null = null;
  readonly #buffers = new SharedBuffers();
  #mailbox: Mailbox | null = null;

  /** @param module the program's main module */
  constructor(module: string, private readonly clock: Clock, private readonly options: DiskThreadOptions = {}) {
    this.#thread = new Thread({
      name: "disk",
      // A batch waits for the next turn. A caller that blocks never gets there, and after a long turn the thread would
      // seem blocked.
      isBatched: options.overload === undefined,
      module,
      requireDescriptors,
      errorOf: ({ kind, operation, path, cause }) => new DiskError(kind, operation, path, { cause: new Error(cause) }),
    });
  }

  /** Resolves when the thread serves calls. */
  start(): Promise<unknown> {
    if (!this.#thread.isRunning) this.#starting = this.#send("start", [this.#taken]);
    return this.#starting!;
  }

  /** @throws {DiskError} @throws {WithdrawnError} */
  async call<T>(method: DiskCall["method"], path: string, args: unknown[] = [path], handle?: number): Promise<T> {
    this.#count(1);
    try {
      await this.start();
      this.#checks ??= repeat(this.clock, CHECK_INTERVAL_MS, () => this.#check());
      const { overload } = this.options;
      if (overload?.shouldBlock) return await overload.block(() => this.#sendAndBlock(method, args, handle)) as T;
      return await this.#send(method, args, handle) as T;
    } catch (error) {
      throw error instanceof WithdrawnError ? error : asDiskError(method, path, error);
    } finally {
      this.#count(-1);
    }
  }

  /**
   * Like {@link call}, but sends a withdrawn call again. For work that no other thread can take over, such as closing a
   * file that this thread has opened.
   * @throws {DiskError}
   */
  async insist<T>(...call: Parameters<DiskThread["call"]>): Promise<T> {
    for (;;) {
      try {
        return await this.call(...call);
      } catch (error) {
        if (!(error instanceof WithdrawnError)) throw error;
      }
    }
  }

  /** With `identifies`, the file's identity is read at once, so that it is known while the thread is blocked. */
  async open(opened: string, mode: OpenMode, hints: OpenHints, identifies: boolean): Promise<FileHandle> {
    const [handle, identity] = await this.call<[number, string?]>("open", opened, [opened, mode, hints, identifies]);
    const path = hints.finalPath ?? opened;
    let closing: Promise<void> | undefined;
    this.#count(1);
    return {
      path,
      ...this.#buffers.methodsFor((method, position, buffer) => this.call(method, path, [position, buffer], handle)),
      sync: () => this.call("sync", path, [], handle),
      truncate: (size) => this.call("truncate", path, [size], handle),
      size: () => this.call("size", path, [], handle),
      identity: async () => identity ?? await this.insist("identity", path, [], handle),
      close: () =>
        closing ??= this.insist("close", path, [], handle).catch(ignoreDiskError).then(() => this.#count(-1)),
    };
  }

  /** See `write_through.ts`. */
  writeThrough({ position, bytes, ...paths }: FileWrite): Promise<void> {
    const { write } = this.#buffers.methodsFor((_, position, bytes) =>
      this.call("writeThrough", paths.path, [{ ...paths, position, bytes }])
    );
    return write(position, bytes);
  }

  #send(method: DiskCall["method"], args: unknown[], handle?: number, mailbox?: Mailbox): Promise<unknown> {
    return this.#thread.call((id) => ({ id: this.#lastId = id, handle, method, args, mailbox }));
  }

  /** Returns the result if it comes in time, and otherwise a promise of it. */
  #sendAndBlock(method: DiskCall["method"], args: unknown[], handle?: number): unknown {
    const mailbox = this.#mailbox ??= newMailbox();
    const reply = this.#send(method, args, handle, mailbox);
    const result = collect(mailbox, MAX_BLOCK_MS);
    if (result === "timed out") this.#mailbox = null;
    if (typeof result === "string") return reply;
    reply.catch(() => {});
    return result.value;
  }

  #check(): void {
    const taken = Atomics.load(this.#taken, 0);
    const last = BigInt(this.#lastId);
    const isStuck = taken === this.#takenAtCheck;
    this.#takenAtCheck = taken === last ? null : taken;
    if (taken === last) {
      this.#checks?.cancel();
      this.#checks = null;
    } else if (isStuck && !this.isBlocked && Atomics.compareExchange(this.#taken, 0, taken, last) === taken) {
      this.isBlocked = true;
      for (let id = Number(taken) + 1; id <= this.#lastId; id++) this.#thread.reject(id, new WithdrawnError());
      void this.#send("start", [this.#taken]).catch(() => {}).then(() => this.isBlocked = false);
    }
  }

  #count(change: 1 | -1): void {
    this.#idle?.cancel();
    this.#uses += change;
    const { idleMs } = this.options;
    if (this.#uses > 0 || idleMs === undefined) return;
    this.#idle = this.clock.schedule(idleMs, () => {
      this.#thread.end();
      this.#buffers.clear();
    });
  }
}

/**
 * Returns the disk that `thread` serves. Its files must be used by one call at a time, as `GuardedDisk` does.
 * @param logThread serves the open `.log` and `.wal` files, so that their writes and syncs do not wait for the opens
 *   and closes of other files
 */
export function threadDisk(thread: DiskThread, logThread = thread): DiskPool {
  return {
    writerId: realDisk.writerId,
    get isBlocked() {
      return thread.isBlocked || logThread.isBlocked;
    },
    open(path, mode, hints = {}) {
      const isLog = COMMITTED_TO.test(hints.finalPath ?? path);
      return (isLog ? logThread : thread).open(path, mode, hints, isLog);
    },
    list: (path) => thread.call("list", path),
    refresh: (path) => thread.call("refresh", path),
    stat: (path) => thread.call("stat", path),
    readFile: (path) => thread.call("readFile", path),
    makeFolder: (path, options) => thread.call("makeFolder", path, [path, options]),
    rename: (from, to) => thread.call("rename", from, [from, to]),
    link: (from, to) => thread.call("link", from, [from, to]),
    remove: (path, options) => thread.call("remove", path, [path, options]),
    syncFolder: (path, hints) => thread.call("syncFolder", path, [path, hints]),
    space: (path) => thread.call("space", path),
    writeThrough: (write) => thread.writeThrough(write),
  };
}

/** Returns a local disk that leaves the writes of several steps to `thread`, unless that is blocked or cannot start. */
export function withWriterThread(disk: Disk, thread: DiskThread): DiskPool {
  const isUsable = async () => !thread.isBlocked && await thread.start().then(() => true, () => false);
  return {
    ...disk,
    writeThrough: async (write) => await (await isUsable() ? thread.writeThrough(write) : writeThrough(disk, write)),
    putFiles: async (put) =>
      await (await isUsable() ? thread.call<void>("putFiles", put.files[0].path, [put]) : putFiles(disk, put)),
  };
}

/** Returns file lock operations that run on `thread`. The locks are released when that thread ends. */
export function threadLocks(thread: DiskThread): MachineLocks {
  return {
    lockForLife: (path, waitMs) => thread.insist("lockForLife", path, [path, waitMs]),
    isLockFree: (path) => thread.insist("isLockFree", path),
    unlock: (path) => thread.insist("unlock", path),
  };
}
