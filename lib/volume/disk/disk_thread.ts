/**
 * The machine's file systems through a helper thread. Each thread has its own pool of threads for file operations, so it
 * works while those of the main thread hang. Bytes are copied on the way. The thread ends when it is no longer used.
 */

import { Thread } from "../../base/async/thread.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { type Disk, DiskError, type DiskErrorKind, type FileHandle, ignoreDiskError } from "./disk.ts";
import { requireDescriptors } from "./machine.ts";
import { asDiskError } from "./system_errors.ts";

const IDLE_MS = 10_000;

/** A method of the disk or, with `handle`, of the file that the call with that id has opened. */
export interface DiskCall {
  readonly id: number;
  readonly handle?: number;
  readonly method: Exclude<keyof Disk | keyof FileHandle, "writerId" | "path">;
  readonly args: unknown[];
}

/** A {@link DiskError} on its way between threads. */
export interface DiskFailure {
  readonly kind: DiskErrorKind;
  readonly operation: string;
  readonly path: string;
  readonly cause: string;
}

/** Creates the disk. `module` is the program's main module. The thread starts with the first operation. */
export function threadDisk(module: string, clock: Clock, writerId: string): Disk {
  const thread = new Thread<DiskCall, DiskFailure>({
    name: "disk",
    module,
    requireDescriptors,
    errorOf: ({ kind, operation, path, cause }) => new DiskError(kind, operation, path, { cause: new Error(cause) }),
  });
  /** Calls in flight and open files. */
  let uses = 0;
  let idle: Timer | null = null;
  const count = (change: 1 | -1) => {
    idle?.cancel();
    uses += change;
    idle = uses === 0 ? clock.schedule(IDLE_MS, () => thread.end()) : null;
  };
  const call = async <T>(method: DiskCall["method"], path: string, args: unknown[] = [path], handle?: number) => {
    count(1);
    try {
      return await thread.call((id) => ({ id, handle, method, args })) as T;
    } catch (error) {
      throw asDiskError(method, path, error);
    } finally {
      count(-1);
    }
  };
  const fileOf = (path: string, handle: number): FileHandle => {
    let closing: Promise<void> | undefined;
    count(1);
    return {
      path,
      async read(position, into) {
        const bytes = await call<Uint8Array>("read", path, [position, into.length], handle);
        into.set(bytes);
        return bytes.length;
      },
      // Copy the bytes: posting a view would clone its whole underlying buffer.
      write: (position, bytes) => call("write", path, [position, new Uint8Array(bytes)], handle),
      sync: () => call("sync", path, [], handle),
      truncate: (size) => call("truncate", path, [size], handle),
      size: () => call("size", path, [], handle),
      identity: () => call("identity", path, [], handle),
      close: () => closing ??= call("close", path, [], handle).catch(ignoreDiskError).then(() => count(-1)),
    };
  };
  return {
    writerId,
    open: async (path, mode) => fileOf(path, await call("open", path, [path, mode])),
    list: (path) => call("list", path),
    stat: (path) => call("stat", path),
    readFile: (path) => call("readFile", path),
    makeFolder: (path, options) => call("makeFolder", path, [path, options]),
    rename: (from, to) => call("rename", from, [from, to]),
    remove: (path, options) => call("remove", path, [path, options]),
    syncFolder: (path) => call("syncFolder", path),
    space: (path) => call("space", path),
  };
}
