/** The thread of `disk_thread.ts`. */

import type { FromThread } from "../../base/async/thread.ts";
import { DiskError, type FileHandle, type OpenMode } from "./disk.ts";
import type { DiskCall, DiskFailure } from "./disk_thread.ts";
import { realDisk } from "./real_disk.ts";
import { asDiskError } from "./system_errors.ts";

/** The thread's global scope. */
declare const self: {
  onmessage: (event: MessageEvent<DiskCall>) => void;
  postMessage(message: FromThread<DiskFailure>): void;
};

const files = new Map<number, FileHandle>();

/** Serves calls from the main thread until this thread is terminated. */
export function serveDisk(): void {
  self.onmessage = async ({ data }) => {
    try {
      self.postMessage({ id: data.id, value: await answer(data) });
    } catch (error) {
      const { kind, operation, path, cause } = asDiskError(data.method, "", error);
      self.postMessage({ id: data.id, failure: { kind, operation, path, cause: String(cause) } });
    }
  };
  self.postMessage("ready");
}

async function answer({ id, handle, method, args }: DiskCall): Promise<unknown> {
  const invoke = (target: object) => Reflect.apply(Reflect.get(target, method), target, args);
  if (method === "open") {
    files.set(id, await realDisk.open(...args as [string, OpenMode]));
    return id;
  }
  if (handle === undefined) return await invoke(realDisk);
  const file = files.get(handle);
  if (file === undefined) throw new DiskError("closed", method, "a file");
  if (method === "close") files.delete(handle);
  if (method !== "read") return await invoke(file);
  const [position, length] = args as [number, number];
  const bytes = new Uint8Array(length);
  return bytes.subarray(0, await file.read(position, bytes));
}
