/**
 * Reads and removes the write-ahead logs of data format 2, which a crash of kaas 0.2.0 leaves behind.
 *
 *     DATA/.wal@kaas/<node id>/manifest.json                       the files of all WALs of the node; has a .copy
 *     DATA/.wal@kaas/<node id>/<WAL id>-<sequence>-<version>.wal   entries
 *
 * An entry has the header of `wal_entry.ts` without a salt. In place of the padding, it has the length of a label, which
 * precedes the batches in a log's first entry of each file. There are no commit tables.
 *
 * The files are never converted. A takeover replays them like any WAL, and stops its partition if records are missing.
 * A file is removed when no partition needs it, so a crash at any step only repeats work. The partitions' pointers say
 * which format a WAL has. The volume's format does not, because it is raised before the replay.
 */

import * as z from "zod";
import type { Timer } from "../../base/clock.ts";
import type { WalPointer } from "../../partition_state.ts";
import { readInt16, readInt32, readInt64, readUint32 } from "../../protocol/records/batch.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import { type DiskError, isGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import type { Fence } from "../../volume/fence.ts";
import { decodeLabel, ENTRY_HEADER_BYTES, type SegmentPiece, type WalLabel } from "../wal/wal_entry.ts";
import { type EntriesNeeded, isFileLost, listCurrent, type LoggedTail } from "../wal/wal_files.ts";

const FILE_NAME = /^([0-9a-f]{8})-(\d+)-(\d+)\.wal$/;
const BEGINS_COMMIT = 1;
const FOLLOWS_WRITE_BACK = 2;

const fileSchema = z.looseObject({
  walId: z.string(),
  sequence: z.int(),
  version: z.int(),
  /** The synced size, if the writer had finished with the file. */
  bytes: z.int().nullish(),
});
const manifestSchema = z.object({ folderId: z.string(), files: z.array(fileSchema) });

type ListedFile = z.infer<typeof fileSchema>;
type Manifest = z.infer<typeof manifestSchema>;

interface Entry extends Omit<SegmentPiece, "length"> {
  readonly filePosition: number;
  readonly label: WalLabel | null;
  /** Null if they are damaged. */
  readonly batches: Uint8Array | null;
}

interface Contents {
  readonly file: ListedFile;
  /** The intact entries, and the damaged ones that had been synced. */
  readonly entries: readonly Entry[];
  /** Where synced entries of unknown logs were last lost; null if none were. */
  readonly lossPosition: number | null;
  /** Why the whole file is lost. */
  readonly error?: DiskError;
}

export function isFormat2Pointer({ manifestId, walId }: WalPointer): boolean {
  return manifestId !== walId;
}

export function isFormat2File(name: string): boolean {
  return FILE_NAME.test(name);
}

/** One WAL, which all takeovers of a process share. Its writer is gone, so one reading of intact files is enough. */
export class Format2Wal {
  expiry: Timer | undefined;
  #reading: Promise<{ isListed: boolean; contents: Contents[] }> | undefined;

  constructor(private readonly folder: string, private readonly pointer: WalPointer) {}

  /** @throws {DiskError} */
  async tailOf({ disk }: { readonly disk: ReadOnlyDisk }, logId: number): Promise<LoggedTail> {
    const { isListed, contents } = await (this.#reading ??= this.#read(disk)).catch((error) => {
      this.#reading = undefined;
      throw error;
    });
    let needed: { entry: Entry; path: string }[] = [];
    let isEndKnown = true;
    const damaged = new Set<string>(isListed ? [] : [this.folder]);
    for (const { file, entries, lossPosition } of contents) {
      const path = `${this.folder}/${nameOf(file)}`;
      const own = entries.filter((entry) => entry.logId === logId);
      for (const entry of own) {
        if (entry.followsWriteBack) needed = [];
        needed.push({ entry, path });
      }
      if (lossPosition !== null) damaged.add(path);
      // A later entry shows how far the log had come, so the takeover can tell whether the loss concerns it.
      if (own.some(({ filePosition }) => filePosition > (lossPosition ?? -1))) isEndKnown = true;
      else if (lossPosition !== null) isEndKnown = false;
    }
    for (const { entry, path } of needed) if (entry.batches === null) damaged.add(path);
    // An operator may put the files back.
    if (damaged.size > 0) this.#reading = undefined;
    return {
      pieces: needed.flatMap(({ entry, entry: { batches } }) => batches === null ? [] : { ...entry, batches }),
      syncedOffset: needed.at(-1)?.entry.endOffset ?? 0,
      isEndKnown: isListed && isEndKnown,
      damagedPaths: [...damaged],
      readError: contents.find(({ error }) => error !== undefined && !isGone(error))?.error,
    };
  }

  async #read(disk: ReadOnlyDisk): Promise<{ isListed: boolean; contents: Contents[] }> {
    const { folder, pointer: { manifestId, walId } } = this;
    const list = async (): Promise<{ isListed: boolean; files: ListedFile[] }> => {
      const { manifest, found } = await readFolder(disk, folder);
      const isListed = manifest?.folderId === manifestId;
      const files = (isListed ? manifest.files : found).filter((file) => file.walId === walId);
      return { isListed, files: files.sort((a, b) => a.sequence - b.sequence || a.version - b.version) };
    };
    const contents = await Array.fromAsync((await list()).files, (file) => readContents(disk, folder, file));
    // A file that has left the manifest meanwhile was removed on purpose, and is not lost.
    const { isListed, files } = await list();
    const names = new Set(files.map(nameOf));
    return { isListed, contents: contents.filter(({ file }) => names.has(nameOf(file))) };
  }
}

/**
 * Removes the files that no partition needs. Durable when it resolves.
 * @param isPointedTo returns whether any partition needs a WAL. Only asked if damage hides whose entries a file had.
 * @returns whether any file stays
 * @throws {DiskError}
 */
export async function sweepFormat2Files(
  fence: Fence,
  areNeeded: EntriesNeeded,
  isPointedTo: (walId: string) => Promise<boolean>,
): Promise<boolean> {
  const { disk, folder } = fence;
  const { manifest, found } = await readFolder(disk, folder);
  const isNeeded = async (file: ListedFile): Promise<boolean> => {
    const { walId, sequence } = file;
    const { entries, lossPosition } = await readContents(disk, folder, file);
    let isAnyNeeded = false;
    // Ask about every log, because the question also replays the entries of a deleted topic.
    for (const { label, logId } of entries) {
      if (label !== null && await areNeeded({ ...label, walId, logId, sequence })) isAnyNeeded = true;
    }
    const isDamaged = lossPosition !== null || entries.some(({ batches }) => batches === null);
    return isAnyNeeded || (isDamaged && await isPointedTo(walId));
  };
  const files = new Map([...found, ...manifest?.files ?? []].map((file) => [nameOf(file), file]));
  const unneeded = new Set<string>();
  for (const [name, file] of files) if (!await isNeeded(file)) unneeded.add(name);
  if (unneeded.size === 0) return files.size > 0;
  // The manifest goes first, or the files would count as lost. It stays for good, for the pointers that have no entries.
  if (manifest !== undefined) {
    const kept = manifest.files.filter((file) => !unneeded.has(nameOf(file)));
    await manifestIn(disk, folder).write(fence, { ...manifest, files: kept });
  }
  await fence.remove(Array.from(unneeded, (name) => `${folder}/${name}`));
  await fence.sync();
  return files.size > unneeded.size;
}

function nameOf({ walId, sequence, version }: ListedFile): string {
  return `${walId}-${sequence}-${version}.wal`;
}

function manifestIn(disk: ReadOnlyDisk, folder: string): JsonFile<Manifest> {
  return new JsonFile(disk, `${folder}/manifest.json`, manifestSchema.parse, { hasCopy: true });
}

async function readFolder(
  disk: ReadOnlyDisk,
  folder: string,
): Promise<{ manifest: Manifest | undefined; found: ListedFile[] }> {
  const found = (await listCurrent(disk, folder)).flatMap(({ name }) => {
    const [, walId, sequence, version] = FILE_NAME.exec(name) ?? [];
    return walId === undefined ? [] : { walId, sequence: Number(sequence), version: Number(version) };
  });
  return { manifest: (await manifestIn(disk, folder).read()).value, found };
}

async function readContents(disk: ReadOnlyDisk, folder: string, file: ListedFile): Promise<Contents> {
  try {
    const bytes = await disk.readFile(`${folder}/${nameOf(file)}`);
    return scan(file, bytes.subarray(0, file.bytes ?? bytes.length));
  } catch (error) {
    if (!isFileLost(error)) throw error;
    return { file, entries: [], lossPosition: 0, error };
  }
}

/**
 * A commit was written only after the one before it was synced. So bad bytes are damage if another commit follows them,
 * or if the manifest has the file's size. Otherwise they are a write that the crash has interrupted.
 */
function scan(file: ListedFile, bytes: Uint8Array): Contents {
  const walId = parseInt(file.walId, 16);
  const entries: Entry[] = [];
  let badPosition: number | null = null;
  let lossPosition: number | null = null;
  let syncedBytes = 0;
  for (let start = 0; start < bytes.length;) {
    const body = start + ENTRY_HEADER_BYTES;
    const isHeader = body <= bytes.length && readUint32(bytes, start) === walId &&
      readUint32(bytes, start + 4) === crc32c(bytes, start + 8, body);
    if (!isHeader) {
      badPosition = start++;
      continue;
    }
    const flags = readInt16(bytes, start + 12);
    if (flags & BEGINS_COMMIT) {
      syncedBytes = start;
      lossPosition = badPosition;
    }
    const labelEnd = body + readInt16(bytes, start + 14);
    const end = labelEnd + readInt32(bytes, start + 20);
    const isIntact = end <= bytes.length && readUint32(bytes, start + 8) === crc32c(bytes, body, end);
    entries.push({
      filePosition: start,
      followsWriteBack: (flags & FOLLOWS_WRITE_BACK) !== 0,
      logId: readInt32(bytes, start + 16),
      position: readInt32(bytes, start + 24),
      segmentBase: readInt64(bytes, start + 28),
      endOffset: readInt64(bytes, start + 36),
      label: isIntact && labelEnd > body ? decodeLabel(bytes.subarray(body, labelEnd)) : null,
      batches: isIntact ? bytes.subarray(labelEnd, end) : null,
    });
    start = end;
  }
  if (file.bytes != null) {
    return { file, entries, lossPosition: bytes.length < file.bytes ? bytes.length : badPosition };
  }
  return {
    file,
    entries: entries.filter((one) => one.batches !== null || one.filePosition < syncedBytes),
    lossPosition,
  };
}
