/**
 * Reads the WAL files of one node in one data folder. Each session of the node writes a WAL with a new id.
 *
 *     DATA/.wal@kaas/<node id>/manifest-<WAL id>.json                     the files that must exist; has a .copy
 *     DATA/.wal@kaas/<node id>/<WAL id>-<sequence>-<lane>-<version>.wal   entries; see `wal_entry.ts`
 *     DATA/.wal@kaas/<node id>/emptied.json                               in place of old manifests; has a .copy
 *
 * The files with the same WAL id and sequence number form a *set*. Between two sets, a file that will be reused has a
 * temporary name.
 *
 * A file enters the manifest before its first commit, and leaves the manifest before its removal, so a lost file is
 * noticed. The manifest stays after the last file is gone. So a missing manifest (unless `emptied.json` has the id)
 * shows that the folder was lost, or replaced by an older copy. The WAL id in the names lets an operator put lost files
 * back beside those of a later session.
 */

import * as z from "zod";
import type { WalPointer } from "../../partition_state.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { DiskError, ignoreNotFound, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { WAL_FOLDER } from "../../volume/layout.ts";
import { KnownCommits, tableIn } from "./commit_table.ts";
import {
  hasEntryAt,
  saltOf,
  scanEntries,
  type ScanProgress,
  type SegmentPiece,
  UNSCANNED,
  type WalEntry,
  type WalLabel,
} from "./wal_entry.ts";

const FILE_NAME = /^([0-9a-f]{8})-(\d+)-(\d)-(\d+)\.wal$/;
const MANIFEST_NAME = /^manifest-[0-9a-f]{8}\.json/;

const fileSchema = z.object({
  walId: z.string(),
  sequence: z.int(),
  lane: z.int(),
  /** Rises each time the file is rewritten without the entries that are no longer needed. */
  version: z.int(),
});
const manifestSchema = z.object({
  /** The id of the WAL. */
  folderId: z.string(),
  /** The epoch of the session that wrote the WAL. */
  brokerEpoch: z.int().default(-1),
  files: z.array(fileSchema),
});
const emptiedSchema = z.object({ walIds: z.array(z.string()) });

export type WalFile = Readonly<z.infer<typeof fileSchema>>;

export type WalManifest = z.infer<typeof manifestSchema> & { readonly name: string };

export interface WalListing {
  readonly manifests: readonly WalManifest[];
  /** The files that exist, whether or not a manifest has them. */
  readonly found: readonly WalFile[];
  /** The names of the manifests that were not read. */
  readonly unread: ReadonlySet<string>;
  /** All names in the folder. */
  readonly names: readonly string[];
}

/** Which logs have entries in a file set. */
export interface SetContents {
  /** The partition of each log, by log id; null if the commit table that named the partition is lost. */
  readonly labels: Map<number, WalLabel | null>;
  /** The logs that have batches in each file, by the file's name. */
  readonly logsIn: Map<string, Set<number>>;
  /** Whether a commit table is lost, so that the set may concern partitions that `labels` does not name. */
  hasUnknownLogs: boolean;
  /** Whether the set's own files have its last commit table, which gives the final count of durable commits. */
  isClosed: boolean;
}

export interface LoggedPiece extends Pick<SegmentPiece, "segmentBase" | "position" | "endOffset"> {
  /** A view of a resizable buffer, which not every API of the runtime accepts. */
  readonly batches: Uint8Array;
}

/** The records of one log that were found in a WAL, and what is known about lost records. */
export interface LoggedTail {
  /** The intact pieces, in log order. The last ones may follow a torn commit. */
  readonly pieces: readonly LoggedPiece[];
  /** The offset below which the log was synced; 0 if the WAL does not tell. */
  readonly syncedOffset: number;
  /** False if damage to the WAL may hide acknowledged records at or past `syncedOffset`. */
  readonly isEndKnown: boolean;
  /** The damaged WAL files that may have held entries of this log; the WAL's folder if its manifest is lost. */
  readonly damagedPaths: readonly string[];
  /** Set if one of `damagedPaths` exists, but cannot be read. */
  readonly readError: DiskError | undefined;
}

/** The entries of one log in one file set. */
export interface LeftEntries extends WalLabel, Pick<WalPointer, "walId" | "logId"> {
  readonly sequence: number;
}

/** Returns whether a takeover may still need the entries. Sweeps remember the answer false, so it must be final. */
export type EntriesNeeded = (entries: LeftEntries) => boolean | Promise<boolean>;

export function walFolderOf(dataFolder: string, nodeId: number): string {
  return `${dataFolder}/${WAL_FOLDER}/${nodeId}`;
}

export function walFileName({ walId, sequence, lane, version }: WalFile): string {
  return `${walId}-${sequence}-${lane}-${version}.wal`;
}

/** Groups files into their sets, oldest first within each WAL. A file that is given twice counts once. */
export function setsOf(files: readonly WalFile[]): WalFile[][] {
  const byName = new Map(files.toReversed().map((file) => [walFileName(file), file]));
  const sets = Map.groupBy(byName.values(), ({ walId, sequence }) => `${walId}-${sequence}`);
  return [...sets.values()].sort(([a], [b]) => a.walId.localeCompare(b.walId) || a.sequence - b.sequence);
}

export function manifestNameOf(walId: string): string {
  return `manifest-${walId}.json`;
}

/**
 * Lists a node's folder, which may be missing, and reads its manifests.
 * @param walId the WAL whose manifest is read. Default: all WALs that still have a file.
 * @throws {DiskError}
 */
export async function readWalFolder(disk: ReadOnlyDisk, folder: string, walId?: string): Promise<WalListing> {
  const names = (await listCurrent(disk, folder)).map(({ name }) => name);
  const found = names.flatMap((name) => {
    const [, walId, sequence, lane, version] = FILE_NAME.exec(name) ?? [];
    if (walId === undefined) return [];
    return { walId, sequence: Number(sequence), lane: Number(lane), version: Number(version) };
  });
  const wanted = new Set((walId === undefined ? found.map((file) => file.walId) : [walId]).map(manifestNameOf));
  const present = new Set(names.flatMap((name) => MANIFEST_NAME.exec(name)?.[0] ?? []));
  const manifests: WalManifest[] = [];
  for (const name of wanted.intersection(present)) {
    const { value } = await manifestFile(disk, folder, name).read();
    if (value !== undefined) manifests.push({ name, ...value });
  }
  if (walId !== undefined && manifests.length === 0 && (await readEmptied(disk, folder)).includes(walId)) {
    manifests.push({ name: manifestNameOf(walId), folderId: walId, brokerEpoch: -1, files: [] });
  }
  return { manifests, found, unread: present.difference(wanted), names };
}

/** Returns the files that a manifest lists and the files that exist. Most files therefore appear twice. */
export function allFilesOf({ manifests, found }: Pick<WalListing, "manifests" | "found">): WalFile[] {
  return [...manifests.flatMap(({ files }) => files), ...found];
}

export function manifestFile(disk: ReadOnlyDisk, folder: string, name: string) {
  return new JsonFile(disk, `${folder}/${name}`, manifestSchema.parse, { hasCopy: true });
}

export function emptiedFile(disk: ReadOnlyDisk, folder: string) {
  return new JsonFile(disk, `${folder}/emptied.json`, emptiedSchema.parse, { hasCopy: true, isCompact: true });
}

/** Returns the ids of the WALs whose empty manifests were removed, oldest first. @throws {DiskError} */
export async function readEmptied(disk: ReadOnlyDisk, folder: string): Promise<string[]> {
  await listCurrent(disk, folder);
  return (await emptiedFile(disk, folder).read()).value?.walIds ?? [];
}

interface ScannedFile {
  readonly folder: string;
  readonly file: WalFile;
  /** The result of an earlier scan, which this one continues. */
  readonly progress?: ScanProgress | undefined;
  /** Whether to search the rest of the file even if nothing is where the last scan has found its end. */
  readonly searches?: boolean;
}

/** Opens a WAL file, scans it with {@link scanEntries}, and closes it. @throws {DiskError} */
export async function scanWalFile(
  disk: ReadOnlyDisk,
  { folder, file, progress, searches = false }: ScannedFile,
  visit: (entry: WalEntry) => void,
): Promise<ScanProgress> {
  const key = { walId: parseInt(file.walId, 16), salt: saltOf(file.sequence) };
  const handle = await disk.open(`${folder}/${walFileName(file)}`, "read");
  try {
    // The rest may be megabytes of an earlier set.
    const wasAtEnd = progress !== undefined && !searches && progress.position >= progress.lastCommitPosition;
    if (wasAtEnd && !await hasEntryAt(handle, key, progress.position)) return progress;
    return await scanEntries(handle, key, { ...progress ?? UNSCANNED, endPosition: await handle.size() }, visit);
  } finally {
    await handle.close();
  }
}

/** Returns whether an error means that one file is missing or unreadable, and not that the volume is unavailable. */
export function isFileLost(error: unknown): error is DiskError {
  return error instanceof DiskError && ["not-found", "io", "permission"].includes(error.kind);
}

/** Finds out which logs have entries in a file set. @throws {DiskError} except those of {@link isFileLost} */
export async function readSet(disk: ReadOnlyDisk, folder: string, set: readonly WalFile[]): Promise<SetContents> {
  const contents: SetContents = { labels: new Map(), logsIn: new Map(), hasUnknownLogs: false, isClosed: false };
  const { labels } = contents;
  const note = (logId: number, label: WalLabel | null) => labels.set(logId, label ?? labels.get(logId) ?? null);
  const commits = new KnownCommits();
  for (const file of set) {
    const logs = new Set<number>();
    const visit = (entry: WalEntry) => {
      const table = tableIn(entry);
      if (table?.sequence === file.sequence && commits.add(table)) {
        for (const { logId, label } of table.rows) note(logId, label);
      }
      if (entry.isTable) return;
      note(entry.logId, null);
      logs.add(entry.logId);
    };
    try {
      await scanWalFile(disk, { folder, file }, visit);
      contents.logsIn.set(walFileName(file), logs);
    } catch (error) {
      if (!isFileLost(error)) throw error;
      commits.lostLanes.add(file.lane);
    }
  }
  commits.expectDurable();
  contents.hasUnknownLogs ||= commits.lastUnknown() !== null || labels.values().some((label) => label === null);
  contents.isClosed = commits.isClosed;
  return contents;
}

/**
 * Lists a node's folder. An NFS client may have cached that the folder is missing, so in that case the parent folders
 * are listed first. Listing a folder refreshes the client's cached names in that folder.
 */
export async function listCurrent(disk: ReadOnlyDisk, folder: string) {
  const entries = await disk.list(folder).catch(ignoreNotFound);
  if (entries !== undefined) return entries;
  await disk.list(folderOf(folderOf(folder)));
  await listIfExists(disk, folderOf(folder));
  return await listIfExists(disk, folder);
}
