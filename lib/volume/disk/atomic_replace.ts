/**
 * Atomic replacement of small state files. Readers see either the old or the new content, even after a crash.
 *
 * A temporary file is in the same folder. Its name starts with a dot, ends in `.tmp`, is at most 255 bytes long, and is
 * unique to one call of one process. {@link isTemporaryName} recognizes those left by a crash; the folder's owner may
 * remove them.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { assert } from "../../base/errors.ts";
import { isTemporaryName, temporaryFileName } from "../../partition_state.ts";
import { type Disk, DiskError } from "./disk.ts";

/** Longest file name on common file systems, in UTF-8 bytes. */
export const MAX_NAME_BYTES = 255;

let replacements = 0;

export interface Replacement {
  readonly path: string;
  readonly bytes: Uint8Array;
  /** Whether only the file's owner may read it. */
  readonly isPrivate?: boolean;
}

/** Replaces or creates a file durably. See {@link replaceFiles}. @throws {DiskError} */
export function replaceFile(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  return replaceFiles(disk, [{ path, bytes }]);
}

/**
 * Replaces or creates files in one folder. All are durable when it resolves. Several take barely longer than one.
 *
 * 1. Write and sync temporary files. A crash leaves the old contents, and possibly temporary files.
 * 2. Rename them over the targets, in order. A crash leaves each file with either its old or its new content.
 * 3. Sync the folder. The new contents are now durable.
 *
 * `meanwhile` runs concurrently with step 1. If it fails, nothing is replaced. The change lock passes its `fence` for
 * step 2.
 * @throws {DiskError} after a failure in step 2 or 3, a crash may leave each file with either content
 */
export async function replaceFiles(
  disk: Disk,
  files: readonly Replacement[],
  meanwhile: () => Promise<void> = () => Promise.resolve(),
  fence: Pick<Disk, "rename"> = disk,
): Promise<void> {
  if (files.length === 0) return await meanwhile();
  const folder = folderOf(files[0].path);
  assert(files.every(({ path }) => folderOf(path) === folder), "files of several folders cannot be replaced together");
  const replacements = files.map((file) => ({ ...file, temporary: temporaryPath(disk, file.path) }));
  try {
    await settleAll([meanwhile(), ...replacements.map((file) => writeSynced(disk, file.temporary, file))]);
    for (const { temporary, path } of replacements) await fence.rename(temporary, path);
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

/** Returns the folder that contains `path`. */
export function folderOf(path: string): string {
  const slash = Math.max(path.lastIndexOf("/"), Deno.build.os === "windows" ? path.lastIndexOf("\\") : -1);
  return slash < 0 ? "." : path.slice(0, slash) || "/";
}

/** Returns a unique path for a temporary file that will replace `path`. */
export function temporaryPath(disk: Disk, path: string): string {
  const name = path.lastIndexOf("/") + 1;
  return `${path.slice(0, name)}${temporaryName(disk, path.slice(name))}`;
}

/** Reads a whole file. Returns null if it does not exist. @throws {DiskError} */
export async function readIfExists(disk: Pick<Disk, "readFile">, path: string): Promise<Uint8Array | null> {
  try {
    return await disk.readFile(path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return null;
    throw error;
  }
}

/** Returns a unique name for a temporary file that will be renamed to `name`. */
export function temporaryName(disk: Disk, name: string): string {
  const unique = `${disk.writerId}-${(++replacements).toString(36)}`;
  const bytes = new TextEncoder().encode(name);
  const room = MAX_NAME_BYTES - temporaryFileName("", unique).length;
  const kept = bytes.byteLength <= room ? name : truncated(bytes, room);
  const temporary = temporaryFileName(kept, unique);
  assert(isTemporaryName(temporary), `invalid temporary name: ${temporary}`);
  return temporary;
}

/** Returns as many whole characters as fit in `room` bytes. */
function truncated(bytes: Uint8Array, room: number): string {
  let end = room;
  while (end > 0 && (bytes[end] & 0xc0) === 0x80) end--;
  return new TextDecoder().decode(bytes.subarray(0, end));
}
