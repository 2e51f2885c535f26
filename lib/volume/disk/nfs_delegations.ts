/**
 * Opens files on NFS without keeping a delegation (RFC 8881, section 10.4).
 *
 * A server delegates a file to a client that opens it. If that client dies, no other client can write, replace or
 * remove the file until the NFS lease has expired, which takes 90 s or more. Three rules keep that from delaying a
 * takeover:
 *
 * - Writes use a write-only `Deno.FsFile`, which gets no read delegation. Linux's server makes an exception if a reader
 *   has the file open at that moment. So a leader keeps the handle that has created its segment, and closes its own
 *   reader before it opens a segment for writing again. For other readers, a chmod returns the delegation.
 * - Reads use O_DIRECT, for which Linux's client declines the delegation (NFS 4.1 and later). `Deno.open` has no
 *   O_DIRECT, so these opens use `node:fs`. Writes cannot do the same: `node:fs` would block its thread until the
 *   server has synced.
 * - Consumers read a sealed segment, which no takeover changes, through the page cache. A chmod returns its delegation.
 *
 * A server that grants write delegations defeats the first rule; `delegation_probe.ts` detects that.
 */

import { constants, type FileHandle as NodeFile, open } from "node:fs/promises";
import { type Descriptor, FsFileDescriptor } from "./descriptor.ts";
import { DiskError } from "./disk.ts";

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

/**
 * Gives the delegation of a file that was just opened back to the server, by a chmod that changes nothing. `mode` is
 * the file's present mode. Never rejects.
 */
export async function returnDelegation(path: string, mode: number): Promise<void> {
  // Ignore errors: the NFS client returns the delegation before it sends the chmod to the server.
  await Deno.chmod(path, mode & 0o7777).catch(() => {});
}

/**
 * Opens a file for reading past the page cache. With `"write"`, the server recalls the delegations of others.
 * @throws the system error
 */
export async function openUndelegated(path: string, mode: "read" | "write"): Promise<Descriptor> {
  const file = await open(path, mode === "read" ? DIRECT : DIRECT | constants.O_RDWR);
  const refuse = () => Promise.reject(new DiskError("permission", "write", path));
  return {
    read: async (position, into) => (await file.read(into, 0, into.length, position)).bytesRead,
    write: refuse,
    sync: refuse,
    truncate: refuse,
    size: async () => (await file.stat()).size,
    // Where `Deno.FsFile` reports no birth time, `node:fs` reports 0.
    stat: () =>
      file.stat().then(({ ino, birthtime, birthtimeMs }) => ({ ino, birthtime: birthtimeMs ? birthtime : null })),
    close: () => file.close().catch(() => {}),
  };
}

/** A file that was opened write-only. Its first read opens it a second time. */
export class WriteOnlyDescriptor extends FsFileDescriptor {
  #reader: Descriptor | null = null;

  constructor(private readonly path: string, file: Deno.FsFile, writesInline: boolean) {
    super(file, writesInline);
  }

  override async read(position: number, into: Uint8Array): Promise<number | null> {
    this.#reader ??= await this.#openReader();
    return await this.#reader.read(position, into);
  }

  override async close(): Promise<void> {
    await this.#reader?.close();
    await super.close();
  }

  async #openReader(): Promise<Descriptor> {
    const reader = await openUndelegated(this.path, "read");
    try {
      if ((await reader.stat()).ino !== (await this.stat()).ino) throw new DiskError("stale", "reopen", this.path);
      return reader;
    } catch (error) {
      await reader.close();
      throw error;
    }
  }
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
