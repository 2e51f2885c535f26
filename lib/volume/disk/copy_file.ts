/** Copies files piece by piece. */

import { type Disk, DiskError, type FileHandle, type ReadOnlyDisk } from "./disk.ts";

const PIECE_BYTES = 1 << 20;

/**
 * The bytes `[start, end)` of a file; by default all. `onPiece` is awaited after each piece, so it can slow the copy.
 */
export interface CopiedRange {
  readonly start?: number;
  readonly end?: number;
  onPiece?(bytes: number): Promise<void>;
}

/** Creates the file `path` from `source`, and syncs its content, but not its name. @throws {DiskError} */
export async function copyInto<Path extends string>(
  disk: { open(path: Path, mode: "create"): Promise<FileHandle> },
  source: Pick<FileHandle, "read">,
  path: Path,
  { start = 0, end = Infinity, onPiece }: CopiedRange,
): Promise<void> {
  const piece = new Uint8Array(Math.min(PIECE_BYTES, end - start));
  const target = await disk.open(path, "create");
  try {
    for (let at = start; at < end;) {
      const length = await source.read(at, piece.subarray(0, end - at));
      if (length === 0) break;
      await target.write(at - start, piece.subarray(0, length));
      at += length;
      await onPiece?.(length);
    }
    await target.sync();
  } finally {
    await target.close();
  }
}

/** Like {@link copyInto}, from a path. */
export async function copyFile(disk: Disk, from: string, to: string, range: CopiedRange = {}): Promise<void> {
  const source = await disk.open(from, "read");
  await copyInto(disk, source, to, range).finally(() => source.close());
}

/**
 * Opens a file, reads as {@link FileHandle.read} does, and closes the file. A slow reader that kept the file open would
 * keep its space allocated after an unlink.
 */
export async function readAt(disk: ReadOnlyDisk, path: string, position: number, into: Uint8Array): Promise<number> {
  const file = await disk.open(path, "read");
  return await file.read(position, into).finally(() => file.close());
}

/** Hard-links a file. Copies it if the volume has no hard links, or the file has too many. @throws {DiskError} */
export function linkOrCopy(disk: Disk, from: string, to: string): Promise<void> {
  return disk.link(from, to).catch((error) => {
    if (error instanceof DiskError && (error.kind === "permission" || error.kind === "io")) {
      return copyFile(disk, from, to);
    }
    throw error;
  });
}
