/**
 * Opens files on NFS without keeping a delegation (RFC 8881, section 10.4).
 *
 * A server delegates a file to a client that opens it for reading. If that client dies, no other client can write,
 * replace or remove the file until the NFS lease has expired, which takes 90 s or more. Linux's client declines the
 * delegation in an O_DIRECT open (NFS 4.1 and later), and returns it before a chmod, as well as at the end of an
 * exclusive create. A write-only open gets no read delegation.
 */

import { constants, type FileHandle as NodeFile, open } from "node:fs/promises";
import { DiskError, type FileHandle } from "./disk.ts";
import { asDiskError } from "./system_errors.ts";

/** NFS needs no alignment for O_DIRECT. */
const DIRECT = constants.O_RDONLY | constants.O_DIRECT;

/** Reads a whole file from the server: OPEN, READ and CLOSE. @throws the system error */
export async function readUndelegated(path: string): Promise<Uint8Array> {
  const file = await open(path, DIRECT);
  try {
    // The open has fetched the size. Reading on until the end of the file would take another READ.
    const bytes = new Uint8Array((await file.stat()).size);
    return bytes.subarray(0, await readFully(file, 0, bytes));
  } finally {
    await file.close();
  }
}

/** Returns the delegation of a file that was just opened. `mode` is the file's present mode. Never rejects. */
export async function returnDelegation(path: string, mode: number): Promise<void> {
  // The client returns the delegation first, so a server that refuses the chmod does no harm.
  await Deno.chmod(path, mode & 0o7777).catch(() => {});
}

/** Opens a file for reading past the page cache. @throws the system error */
export async function openUndelegated(path: string): Promise<FileHandle> {
  const file = await open(path, DIRECT);
  const reading = <T>(result: Promise<T>) => result.catch((error) => Promise.reject(asDiskError("read", path, error)));
  const refuse = () => Promise.reject(new DiskError("permission", "write", path));
  return {
    path,
    read: (position, into) => reading(readFully(file, position, into)),
    size: async () => (await reading(file.stat())).size,
    identity: async () => String((await reading(file.stat())).ino),
    close: () => file.close().catch(() => {}),
    write: refuse,
    sync: refuse,
    truncate: refuse,
  };
}

async function readFully(file: NodeFile, position: number, into: Uint8Array): Promise<number> {
  let done = 0;
  while (done < into.length) {
    const { bytesRead } = await file.read(into, done, into.length - done, position + done);
    if (bytesRead === 0) break;
    done += bytesRead;
  }
  return done;
}
