/**
 * Atomic replacement of small state files. Readers see either the old or the new content, even after a crash.
 *
 * A temporary file is in the same folder. Its name starts with a dot, ends in `.tmp`, is at most 255 bytes long, and is
 * unique to one call of one process. {@link isTemporaryName} recognizes those left by a crash; the folder's owner may
 * remove them.
 */

import { Buffer } from "node:buffer";
import { settleAll } from "../../base/async/settle_all.ts";
import { type Clock, finishesWithin } from "../../base/clock.ts";
import { assert } from "../../base/errors.ts";
import { isTemporaryName } from "../../partition_state.ts";
import { decodeChecked, encodeChecked } from "./checked_text.ts";
import { type Disk, DiskError, ignoreDiskError } from "./disk.ts";

/** Longest file name on common file systems, in UTF-8 bytes. */
export const MAX_NAME_BYTES = 255;

/** A state file exists but its content is invalid. `cause` is the parse error. */
export class DamagedFileError extends Error {
  override readonly name = "DamagedFileError";

  constructor(readonly path: string, options?: ErrorOptions) {
    super(`${path}: invalid file content`, options);
  }
}

/** A `catch` handler for files whose content can be found elsewhere. Rethrows all but a {@link DamagedFileError}. */
export function nullIfDamaged(error: unknown): null {
  if (error instanceof DamagedFileError) return null;
  throw error;
}

let replacements = 0;

/** A file and its new content. */
export interface Replacement {
  readonly path: string;
  readonly bytes: Uint8Array;
  /** Whether only its owner may read it. */
  readonly isPrivate?: boolean;
}

/** Replaces or creates a file durably. See {@link replaceFiles}. @throws {DiskError} */
export function replaceFile(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
  renamer?: Pick<Disk, "rename">,
): Promise<void> {
  return replaceFiles(disk, [{ path, bytes }], undefined, renamer);
}

/**
 * Replaces or creates files in one folder. All are durable when it resolves. Several take barely longer than one.
 *
 * 1. Write and sync temporary files. A crash leaves the old contents, and possibly temporary files.
 * 2. Rename them over the targets, in order. A crash leaves each file with either its old or its new content.
 * 3. Sync the folder. The new contents are now durable.
 *
 * `meanwhile` runs concurrently with step 1. If it fails, nothing is replaced. `renamer` performs step 2.
 * @throws {DiskError} after a failure in step 2 or 3, a crash may leave each file with either content
 */
export async function replaceFiles(
  disk: Disk,
  files: readonly Replacement[],
  meanwhile: () => Promise<void> = () => Promise.resolve(),
  renamer: Pick<Disk, "rename"> = disk,
): Promise<void> {
  if (files.length === 0) return await meanwhile();
  const folder = folderOf(files[0].path);
  assert(files.every(({ path }) => folderOf(path) === folder), "files of several folders cannot be replaced together");
  const replacements = files.map((file) => ({ ...file, temporary: temporaryPath(disk, file.path) }));
  try {
    await settleAll([meanwhile(), ...replacements.map((file) => writeSynced(disk, file.temporary, file))]);
    for (const { temporary, path } of replacements) await renamer.rename(temporary, path);
  } catch (error) {
    for (const { temporary } of replacements) await disk.remove(temporary).catch(() => {});
    throw error;
  }
  await disk.syncFolder(folder);
}

/** Creates a file and syncs its content, but not its name. @throws {DiskError} */
export async function writeSynced(disk: Disk, path: string, { bytes, isPrivate }: Replacement): Promise<void> {
  const handle = await disk.open(path, isPrivate ? "create-private" : "create");
  try {
    await handle.write(0, bytes);
    await handle.sync();
  } finally {
    await handle.close();
  }
}

function folderOf(path: string): string {
  const slash = path.lastIndexOf("/");
  return slash < 0 ? "." : path.slice(0, slash) || "/";
}

/** Returns a unique path for a temporary file that will replace `path`. */
export function temporaryPath(disk: Disk, path: string): string {
  const name = path.lastIndexOf("/") + 1;
  return `${path.slice(0, name)}${temporaryName(disk, path.slice(name))}`;
}

/** Replaces the file at `path` by `value` as JSON; durable when it resolves. See {@link replaceFiles}. @throws {DiskError} */
export function replaceJson(disk: Disk, path: string, value: unknown, renamer?: Pick<Disk, "rename">): Promise<void> {
  const bytes = encodeChecked(`${JSON.stringify(value, null, 2)}\n`);
  return replaceFiles(disk, [{ path, bytes }], undefined, renamer);
}

/**
 * Reads and parses the JSON file at `path`. Returns null if it does not exist. A file may be briefly invisible while it
 * is replaced (NFS first silly-renames an open file), so the read is retried if the folder shows signs of that.
 * @throws {DamagedFileError} if it is not JSON, its checksum is wrong, or `parse` throws
 * @throws {DiskError}
 */
export async function readJson<T>(
  disk: Disk,
  path: string,
  parse: (json: unknown, text: string) => T,
): Promise<T | null> {
  return await new JsonFile(disk, path, parse).read();
}

interface Parsed<T> {
  readonly bytes: Uint8Array;
  readonly value: T;
  /** The attributes that the file had just before it was read, and since when it is known to have them. */
  seen?: { readonly attributes: string; readonly sinceMs: number; isSettled: boolean };
}

/** From this size on, checking a file's attributes costs less than reading it. */
const LARGE_FILE_BYTES = 256 * 1024;
/** Two writes that are further apart than this have different modification times on any file system. */
const SETTLED_MS = 3000;
/** For this long after a change, the file is read without first checking its attributes. */
const BURST_MS = 500;
/** Timeout of the attribute check, after which the file is read: unlike an open, a read fails on a hung volume. */
const STAT_TIMEOUT_MS = 1000;

/** A JSON file that is read repeatedly; see {@link readJson}. */
export class JsonFile<T> {
  #last: Parsed<T> | null = null;
  /** A read can find this content before its write has returned. */
  #writing: Parsed<T> | null = null;
  #changedAtMs = -Infinity;

  /** With a `clock`, a large file that has stopped changing is only opened, and not read again. */
  constructor(
    private readonly disk: Disk,
    private readonly path: string,
    private readonly parse: (json: unknown, text: string) => T,
    private readonly clock?: Clock,
  ) {}

  /** Reads the current content. Returns the same object as long as the text is unchanged. */
  async read(): Promise<T | null> {
    const { clock } = this;
    const last = this.#last;
    if (clock === undefined || last === null || last.bytes.length < LARGE_FILE_BYTES) return await this.#read();
    // Changes come in bursts, and checking the attributes would delay each of them.
    if (clock.monotonicMs() - this.#changedAtMs < BURST_MS) return await this.#read();
    const checking = freshAttributesOf(this.disk, this.path).catch(ignoreDiskError);
    const attributes = await finishesWithin(clock, STAT_TIMEOUT_MS, checking) ? await checking : undefined;
    const nowMs = clock.monotonicMs();
    const { seen } = last;
    if (seen?.isSettled && seen.attributes === attributes) return last.value;
    const value = await this.#read();
    if (value === last.value && attributes !== undefined) {
      if (seen?.attributes === attributes) seen.isSettled ||= nowMs - seen.sinceMs >= SETTLED_MS;
      else last.seen = { attributes, sinceMs: nowMs, isSettled: false };
    }
    return value;
  }

  async #read(): Promise<T | null> {
    const bytes = await visibleContentOf(this.disk, this.path);
    if (bytes === null) return null;
    const known = [this.#last, this.#writing].find((one) => one !== null && Buffer.compare(one.bytes, bytes) === 0);
    if (known) return known.value;
    try {
      return this.#changedTo({ bytes, value: this.decode(bytes) });
    } catch (error) {
      throw new DamagedFileError(this.path, { cause: error });
    }
  }

  /** Durably replaces the content by compact JSON. Reading that back returns `value` itself. @throws {DiskError} */
  async write(value: T, renamer?: Pick<Disk, "rename">): Promise<void> {
    const bytes = this.encode(value);
    this.#writing = { bytes, value };
    await replaceFile(this.disk, this.path, bytes, renamer).finally(() => this.#writing = null);
    this.#changedTo({ bytes, value });
  }

  #changedTo(parsed: Parsed<T>): T {
    this.#last = parsed;
    this.#changedAtMs = this.clock?.monotonicMs() ?? -Infinity;
    return parsed.value;
  }

  /** Parses the file. Throws if it is invalid. */
  protected decode(bytes: Uint8Array): T {
    const text = decodeChecked(bytes);
    return this.parse(JSON.parse(text), text);
  }

  protected encode(value: T): Uint8Array {
    return encodeChecked(`${JSON.stringify(value)}\n`);
  }
}

/** Returns a file's identity, size and modification time. A network file system caches them until it is opened. */
async function freshAttributesOf(disk: Disk, path: string): Promise<string> {
  const handle = await disk.open(path, "read");
  const identity = await handle.identity().finally(() => handle.close());
  const { size, modifiedMs } = await disk.stat(path);
  return `${identity} ${size} ${modifiedMs}`;
}

async function visibleContentOf(disk: Disk, path: string): Promise<Uint8Array | null> {
  let bytes = await readIfExists(disk, path);
  for (let rereads = 0; bytes === null && rereads < REREADS; rereads++) {
    if (!await mayBeHidden(disk, path)) return null;
    bytes = await readIfExists(disk, path);
  }
  return bytes;
}

/** Retries for a file that may be briefly invisible. Bounded, because the leftovers of a crash can look the same. */
const REREADS = 20;
/** The names that NFS and FUSE give to a file that is replaced or removed while open. */
const SILLY_RENAMED = /^\.(nfs[0-9a-f]+|fuse_hidden[0-9a-f]+)$/i;

/** Reads a whole file. Returns null if it does not exist. @throws {DiskError} */
export async function readIfExists(disk: Disk, path: string): Promise<Uint8Array | null> {
  try {
    return await disk.readFile(path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return null;
    throw error;
  }
}

/** Returns whether the folder lists the file, a temporary file for it, or a silly-renamed file. */
async function mayBeHidden(disk: Disk, path: string): Promise<boolean> {
  const name = path.slice(path.lastIndexOf("/") + 1);
  try {
    const entries = await disk.list(folderOf(path));
    return entries.some((entry) =>
      entry.name === name || SILLY_RENAMED.test(entry.name) ||
      (entry.name.startsWith(`.${name}.`) && isTemporaryName(entry.name))
    );
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return false;
    throw error;
  }
}

/** Returns a unique name for a temporary file that will be renamed to `name`. */
export function temporaryName(disk: Disk, name: string): string {
  const suffix = `.${disk.writerId}-${(++replacements).toString(36)}.tmp`;
  const bytes = new TextEncoder().encode(name);
  const room = MAX_NAME_BYTES - 1 - suffix.length;
  const kept = bytes.byteLength <= room ? name : truncated(bytes, room);
  const temporary = `.${kept}${suffix}`;
  assert(isTemporaryName(temporary), `invalid temporary name: ${temporary}`);
  return temporary;
}

/** Returns as many whole characters as fit in `room` bytes. */
function truncated(bytes: Uint8Array, room: number): string {
  let end = room;
  while (end > 0 && (bytes[end] & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.subarray(0, end));
}
