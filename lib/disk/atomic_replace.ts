/**
 * Small state files: replaced as a whole, so that a reader or a crash meets the old content or the new, nothing between.
 *
 * A temporary name lies in the same folder, starts with a dot, ends in `.tmp`, is at most 255 bytes long, and is used by
 * one call of one process only. What a crash leaves of one is known by {@link isTemporaryName} and may be removed by
 * whoever owns the folder.
 */

import { isTemporaryName } from "../partition_state.ts";
import { assert } from "../errors.ts";
import { settleAll } from "./settle_all.ts";
import { type Disk, DiskError } from "./disk.ts";

/** No file system in use takes a longer name, in bytes of UTF-8. */
export const MAX_NAME_BYTES = 255;

/** A state file that is there but does not hold what it should; `cause` says what the parser met. */
export class DamagedFileError extends Error {
  override readonly name = "DamagedFileError";

  constructor(readonly path: string, options?: ErrorOptions) {
    super(`${path}: the content is not what this file should hold`, options);
  }
}

let replacements = 0;

/** What a file is to hold from now on. */
export interface Replacement {
  readonly path: string;
  readonly bytes: Uint8Array;
}

/** Replaces (or creates) the file at `path`; durable when it resolves. See {@link replaceFiles}. @throws {DiskError} */
export function replaceFile(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  return replaceFiles(disk, [{ path, bytes }]);
}

/**
 * Replaces (or creates) files of one folder; all are durable when it resolves. Together they take hardly longer than one.
 *
 * 1. the contents go into temporary files, which are synced — a crash leaves the old contents and maybe leftovers;
 * 2. renames over the paths, in their order — a crash leaves the old content or the new, of each file by itself;
 * 3. sync of the folder — from here on it is the new contents.
 *
 * `meanwhile` runs beside step 1; where it fails, nothing is replaced.
 * @throws {DiskError} after a failure in step 2 or 3 either content of each file may be what a crash leaves
 */
export async function replaceFiles(
  disk: Disk,
  files: readonly Replacement[],
  meanwhile: () => Promise<void> = () => Promise.resolve(),
): Promise<void> {
  if (files.length === 0) return await meanwhile();
  const folder = folderOf(files[0].path);
  assert(files.every(({ path }) => folderOf(path) === folder), "files of several folders cannot be replaced together");
  const replacements = files.map(({ path, bytes }) => ({ path, bytes, temporary: temporaryPath(disk, path) }));
  try {
    await settleAll([meanwhile(), ...replacements.map(({ temporary, bytes }) => writeSynced(disk, temporary, bytes))]);
    for (const { temporary, path } of replacements) await disk.rename(temporary, path);
  } catch (error) {
    for (const { temporary } of replacements) await disk.remove(temporary).catch(() => {});
    throw error;
  }
  await disk.syncFolder(folder);
}

async function writeSynced(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const handle = await disk.open(path, "create");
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

/** A path for a temporary file that is to take the place of the one at `path`; never the same twice. */
export function temporaryPath(disk: Disk, path: string): string {
  const name = path.lastIndexOf("/") + 1;
  return `${path.slice(0, name)}${temporaryName(disk, path.slice(name))}`;
}

/** Replaces the file at `path` by `value` as JSON; durable when it resolves. @throws {DiskError} */
export function replaceJson(disk: Disk, path: string, value: unknown): Promise<void> {
  return replaceFile(disk, path, new TextEncoder().encode(`${JSON.stringify(value, null, 2)}\n`));
}

/**
 * The content of the JSON file at `path` as `parse` understands it; null when there is no such file. A file that is being
 * replaced may be out of sight for a moment (NFS renames what a process has open aside first): where the folder shows signs of
 * that, it is looked for again.
 * @throws {DamagedFileError} when it is no JSON, or `parse` throws
 * @throws {DiskError}
 */
export async function readJson<T>(disk: Disk, path: string, parse: (json: unknown) => T): Promise<T | null> {
  return await new JsonFile(disk, path, parse).read();
}

/** A JSON file that is read again and again; see {@link readJson}. */
export class JsonFile<T> {
  #last: { readonly text: string; readonly value: T } | null = null;

  constructor(
    private readonly disk: Disk,
    private readonly path: string,
    private readonly parse: (json: unknown) => T,
  ) {}

  /** What it holds now: the same object as long as its text is the same. */
  async read(): Promise<T | null> {
    const bytes = await visibleContentOf(this.disk, this.path);
    if (bytes === null) return null;
    try {
      const text = new TextDecoder("utf-8", { fatal: true }).decode(bytes);
      if (this.#last?.text !== text) this.#last = { text, value: this.parse(JSON.parse(text)) };
      return this.#last.value;
    } catch (error) {
      throw new DamagedFileError(this.path, { cause: error });
    }
  }
}

async function visibleContentOf(disk: Disk, path: string): Promise<Uint8Array | null> {
  let bytes = await contentOf(disk, path);
  for (let looks = 0; bytes === null && looks < HIDDEN_LOOKS; looks++) {
    if (!await mayBeHidden(disk, path)) return null;
    bytes = await contentOf(disk, path);
  }
  return bytes;
}

/** Looks at a file that may be out of sight; what a crash left beside it can look the same, and then it is not there. */
const HIDDEN_LOOKS = 20;
/** What NFS and FUSE make of a file that is replaced or removed while somebody has it open. */
const silly = /^\.(nfs[0-9a-f]+|fuse_hidden[0-9a-f]+)$/i;

async function contentOf(disk: Disk, path: string): Promise<Uint8Array | null> {
  try {
    return await disk.readFile(path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return null;
    throw error;
  }
}

/** Whether the folder shows the file, a successor in the making, or a file that was put aside. */
async function mayBeHidden(disk: Disk, path: string): Promise<boolean> {
  const name = path.slice(path.lastIndexOf("/") + 1);
  try {
    const entries = await disk.list(folderOf(path));
    return entries.some((entry) =>
      entry.name === name || silly.test(entry.name) ||
      (entry.name.startsWith(`.${name}.`) && isTemporaryName(entry.name))
    );
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return false;
    throw error;
  }
}

/** A name for a temporary file that is to become `name`; never the same twice. */
export function temporaryName(disk: Disk, name: string): string {
  const suffix = `.${disk.writerId}-${(++replacements).toString(36)}.tmp`;
  const bytes = new TextEncoder().encode(name);
  const room = MAX_NAME_BYTES - 1 - suffix.length;
  const kept = bytes.byteLength <= room ? name : truncated(bytes, room);
  const temporary = `.${kept}${suffix}`;
  assert(isTemporaryName(temporary), `no temporary name: ${temporary}`);
  return temporary;
}

/** As many whole characters as fit. */
function truncated(bytes: Uint8Array, room: number): string {
  let end = room;
  while (end > 0 && (bytes[end] & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.subarray(0, end));
}
