/** The code that runs inside a disk thread: executes the calls that `disk_thread.ts` sends. */

import { deliver } from "../../base/async/mailbox.ts";
import { serveCalls } from "../../base/async/thread.ts";
import { probeDelegations } from "./delegation_probe.ts";
import {
  type Disk,
  DiskError,
  type FileHandle,
  type FilesPut,
  type FileWrite,
  type OpenHints,
  type OpenMode,
} from "./disk.ts";
import type { DiskCall, DiskFailure } from "./disk_thread.ts";
import { type FileSystem, fileSystemOf } from "./file_system.ts";
import { inlineDisk } from "./inline_disk.ts";
import { machineLocks } from "./machine.ts";
import { openFile, realDisk } from "./real_disk.ts";
import { asDiskError } from "./system_errors.ts";
import { putFiles, writeAndSync, writeThrough } from "./write_through.ts";

const volume = {
  ...realDisk,
  ...machineLocks,
  probeDelegations,
  writeThrough: async (write: FileWrite) => await writeThrough(await diskForSteps(write.path), write),
  putFiles: async (put: FilesPut) => await putFiles(await diskForSteps(put.requiredFolder), put),
};
const files = new Map<number, FileHandle>();
/** Determined at the first open. That is enough, because a thread serves only one data folder. */
let fileSystem: FileSystem | undefined;
/** The id of the last call that was begun or withdrawn. */
let taken: BigInt64Array;

/** Serves calls from the main thread until this thread is terminated. */
export function serveDisk(): void {
  serveCalls({ answer, failureOf, isBatched: true });
}

function failureOf(error: unknown, { method }: DiskCall): DiskFailure {
  const { kind, operation, path, cause } = asDiskError(method, "", error);
  return { kind, operation, path, cause: String(cause) };
}

/** Marks a call as begun. Returns false if the main thread has withdrawn the call first, so that it must not run. */
function take({ id, method, args }: DiskCall): boolean {
  const own = BigInt(id);
  if (method !== "start") return Atomics.compareExchange(taken, 0, own - 1n, own) === own - 1n;
  taken = args[0] as BigInt64Array;
  Atomics.store(taken, 0, own);
  return true;
}

function answer(call: DiskCall): Promise<unknown> {
  const { mailbox } = call;
  const result = execute(call);
  // A failure travels only in the usual reply.
  if (mailbox) result.then((value) => deliver(mailbox, { value }), () => deliver(mailbox));
  return result;
}

async function execute(call: DiskCall): Promise<unknown> {
  const { id, handle, method, args } = call;
  if (!take(call) || method === "start") return;
  if (method === "open") return await open(id, ...args as [string, OpenMode, OpenHints, boolean]);
  const target = handle === undefined ? volume : files.get(handle);
  if (target === undefined) throw new DiskError("closed", method, "a file");
  if (method === "close") files.delete(handle!);
  if (method === "writeAndSync") return await writeAndSync(target as FileHandle, ...args as [number, Uint8Array]);
  return await Reflect.apply(Reflect.get(target, method), target, args);
}

async function diskForSteps(path: string): Promise<Disk> {
  fileSystem ??= await fileSystemOf(path);
  if (fileSystem === "local") return inlineDisk;
  return { ...realDisk, open: (path, mode) => openFile(path, mode, {}, fileSystem === "nfs") };
}

async function open(
  id: number,
  path: string,
  mode: OpenMode,
  hints: OpenHints,
  identifies: boolean,
): Promise<[number, string?]> {
  // After an asynchronous write, Deno closes a duplicate descriptor on this thread. On NFS that close sends the data
  // and waits, so only one file would be written at a time. A synchronous write leaves the sending to the sync.
  fileSystem ??= await fileSystemOf(path);
  const file = await openFile(path, mode, hints, fileSystem === "nfs");
  try {
    const identity = identifies ? await file.identity() : undefined;
    files.set(id, file);
    return [id, identity];
  } catch (error) {
    await file.close();
    throw error;
  }
}
