/**
 * The WAL files of one node in one data folder. Each session of the node writes a WAL with a new id.
 *
 *     DATA/.wal@kaas/<node id>/manifest.json                       the folder's id and its files; has a .copy
 *     DATA/.wal@kaas/<node id>/<WAL id>-<sequence>-<version>.wal   entries; see `wal_entry.ts`
 *
 * Invariants:
 * - A file is in the manifest before its first commit, and leaves the manifest before it is removed. So a lost file is
 *   noticed, and so is a lost folder: the next folder has another id.
 * - Only entries that no takeover needs are dropped. A file that keeps some entries is replaced by its next version.
 * - All changes pass through the fence, whose epoch is that of the session.
 */

import { Buffer } from "node:buffer";
import * as z from "zod";
import { mapLimited } from "../../base/async/map_limited.ts";
import { Mutex } from "../../base/async/mutex.ts";
import type { Random } from "../../base/clock.ts";
import { stopOnFailure } from "../../base/lifecycle.ts";
import { WAL_FOLDER, type WalPointer } from "../../partition_state.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { DiskError, ignoreNotFound, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { Fence } from "../../volume/fence.ts";
import type { Platform } from "../../volume/platform.ts";
import { scanEntries, type WalEntry, type WalLabel, type WalScan } from "./wal_entry.ts";

/** How long a damaged file is kept as evidence for takeovers, and how long entries wait for a lost topic. */
export const DOUBT_KEPT_MS = 7 * 24 * 3_600_000;

const FILE_NAME = /^([0-9a-f]{8})-(\d+)-(\d+)\.wal$/;
const ASKED_AT_ONCE = 8;

const fileSchema = z.object({
  walId: z.string(),
  sequence: z.int(),
  version: z.int(),
  /** Wall-clock ms; null if the manifest was lost. */
  createdMs: z.number().nullable(),
  /** The synced size, once the writer has finished with the file. */
  bytes: z.int().nullable(),
});
const manifestSchema = z.object({ folderId: z.string(), files: z.array(fileSchema) });

export type WalFile = Readonly<z.infer<typeof fileSchema>>;

/** The entries of one member in one file. */
export interface LeftEntries extends WalLabel, Pick<WalPointer, "walId" | "memberId"> {
  readonly sequence: number;
  readonly ageMs: number;
}

/** Returns whether a takeover may need some entries. Once false, it must stay so. */
export type EntriesNeeded = (entries: LeftEntries) => boolean | Promise<boolean>;

/** Whose entries a file has. */
interface Contents {
  readonly labels: ReadonlyMap<number, WalLabel>;
  readonly isDamaged: boolean;
}

export function walFolderOf(dataFolder: string, nodeId: number): string {
  return `${dataFolder}/${WAL_FOLDER}/${nodeId}`;
}

export function walFilePath(folder: string, { walId, sequence, version }: WalFile): string {
  return `${folder}/${walId}-${sequence}-${version}.wal`;
}

/** Returns an id for a WAL or its folder: 8 hexadecimal digits. */
export function newId(random: Random): string {
  return random.uuid().slice(0, 8);
}

/** Returns whether a node's folder has any WAL file. @throws {DiskError} */
export async function hasWalFiles(disk: ReadOnlyDisk, folder: string): Promise<boolean> {
  return (await listCurrent(disk, folder)).some(({ name }) => FILE_NAME.test(name));
}

/** Reads the manifest. Without one, the id is null and the files are those that exist. @throws {DiskError} */
export async function readWalFolder(
  disk: ReadOnlyDisk,
  folder: string,
): Promise<{ readonly folderId: string | null; readonly files: readonly WalFile[] }> {
  const entries = await listCurrent(disk, folder);
  const { value: manifest } = await manifestIn(disk, folder).read();
  if (manifest !== undefined) return manifest;
  const files = entries.flatMap(({ name }) => {
    const [, walId, sequence, version] = FILE_NAME.exec(name) ?? [];
    return walId ? { walId, sequence: Number(sequence), version: Number(version), createdMs: null, bytes: null } : [];
  });
  return { folderId: null, files };
}

/** See {@link scanEntries}. The file is open only meanwhile. @throws {DiskError} */
export async function scanWalFile(
  disk: ReadOnlyDisk,
  { folder, file, position = 0 }: { readonly folder: string; readonly file: WalFile; readonly position?: number },
  visit: (entry: WalEntry) => void,
): Promise<WalScan> {
  const handle = await disk.open(walFilePath(folder, file), "read");
  try {
    const range = { position, endPosition: file.bytes ?? await handle.size(), isSynced: file.bytes !== null };
    return await scanEntries(handle, parseInt(file.walId, 16), range, visit);
  } finally {
    await handle.close();
  }
}

/** A node's WAL folder, for its owner. Changes are durable when they resolve, and throw {@link DiskError}. */
export class WalFolder implements AsyncDisposable {
  readonly #changing = new Mutex();
  readonly #contents = new WeakMap<WalFile, Contents>();

  private constructor(
    private readonly platform: Platform,
    readonly fence: Fence,
    readonly folderId: string,
    public files: readonly WalFile[],
  ) {}

  /** Creates the folder if needed, and deposes the owners up to this session's epoch. */
  static async acquire(platform: Platform, folder: string, brokerEpoch: number): Promise<WalFolder> {
    const { disk, clock, random } = platform;
    for (const path of [folderOf(folder), folder]) {
      // No parents: a data folder that is gone must not come back empty.
      await disk.makeFolder(path, { parents: false }).catch((error) => {
        if (!(error instanceof DiskError && error.kind === "exists")) throw error;
      });
      await disk.syncFolder(folderOf(path));
    }
    const fence = await Fence.acquire(disk, folder, { role: "wal", epoch: brokerEpoch });
    const { folderId, files } = await stopOnFailure({ stop: () => fence.release() }, () => readWalFolder(disk, folder));
    const dated = files.map((file) => ({ ...file, createdMs: file.createdMs ?? clock.wallMs() }));
    return new WalFolder(platform, fence, folderId ?? newId(random), dated);
  }

  /** Adds an empty file. */
  create(walId: string, sequence: number): Promise<WalFile> {
    const file = { walId, sequence, version: 0, createdMs: this.platform.clock.wallMs(), bytes: null };
    return this.#changing.run(async () => {
      await this.fence.create(this.pathOf(file));
      await this.fence.sync();
      await this.#setFiles([...this.files, file]);
      return file;
    });
  }

  /** Notes the synced size of a file that gets no more commits. */
  seal(file: WalFile, bytes: number): Promise<WalFile> {
    const sealed = { ...file, bytes };
    return this.#changing.run(() => this.#replace(file, [sealed])).then(() => sealed);
  }

  /** Removes a file, none of whose entries is needed. */
  remove(file: WalFile): Promise<void> {
    return this.#changing.run(() => this.#replace(file, []));
  }

  /** Drops the entries that are not needed from files that get no more commits, and removes unlisted files. */
  async sweep(files: readonly WalFile[], areNeeded: EntriesNeeded): Promise<void> {
    for (const file of files) await this.#sweep(file, areNeeded);
    // The manifest is written again, because a former owner may have crashed before it was durable.
    if ((await this.#unlisted()).length > 0) await this.#changing.run(() => this.#setFiles(this.files));
  }

  pathOf(file: WalFile): string {
    return walFilePath(this.fence.folder, file);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.fence.release();
  }

  async #sweep(file: WalFile, areNeeded: EntriesNeeded): Promise<void> {
    const { walId, sequence } = file;
    const ageMs = this.platform.clock.wallMs() - file.createdMs!;
    const { labels, isDamaged } = this.#contents.get(file) ?? await this.#read(file);
    const needed = new Set<number>();
    await mapLimited([...labels], ASKED_AT_ONCE, async ([memberId, label]) => {
      if (await areNeeded({ ...label, walId, memberId, sequence, ageMs })) needed.add(memberId);
    });
    if (isDamaged && ageMs < DOUBT_KEPT_MS) return;
    if (needed.size === 0) await this.remove(file);
    else if (needed.size < labels.size) await this.#keepOnly(file, needed);
  }

  async #read(file: WalFile): Promise<Contents> {
    const { disk, folder } = this.fence;
    const contents = { labels: new Map<number, WalLabel>(), isDamaged: false };
    const scan = await scanWalFile(disk, { folder, file }, ({ memberId, label, bytes }) => {
      if (label !== null) contents.labels.set(memberId, label);
      contents.isDamaged ||= bytes === null;
    }).catch(ignoreNotFound);
    await this.fence.check();
    contents.isDamaged ||= scan?.lossPosition !== null;
    if (contents.isDamaged) this.platform.logger.error("write-ahead log is damaged", { file: this.pathOf(file) });
    this.#contents.set(file, contents);
    return contents;
  }

  async #keepOnly(file: WalFile, memberIds: ReadonlySet<number>): Promise<void> {
    const { disk, folder } = this.fence;
    const kept: Uint8Array[] = [];
    await scanWalFile(disk, { folder, file }, ({ memberId, bytes }) => {
      if (bytes !== null && memberIds.has(memberId)) kept.push(bytes.slice());
    });
    const bytes = Buffer.concat(kept);
    const next = { ...file, version: file.version + 1, bytes: bytes.length };
    await this.#changing.run(async () => {
      if (!this.files.includes(file)) return;
      // The manifest of a failed attempt may list this version, with another size.
      await this.#setFiles(this.files);
      await this.fence.replace([{ path: this.pathOf(next), bytes }]);
      await this.#replace(file, [next]);
    });
  }

  #replace(file: WalFile, replacement: readonly WalFile[]): Promise<void> {
    return this.#setFiles(this.files.flatMap((other) => other === file ? replacement : other));
  }

  async #setFiles(files: readonly WalFile[]): Promise<void> {
    const { fence, folderId } = this;
    await manifestIn(fence.disk, fence.folder).write(fence, { folderId, files: [...files] });
    this.files = files;
    await fence.remove(await this.#unlisted());
  }

  async #unlisted(): Promise<string[]> {
    const { disk, folder } = this.fence;
    const found = (await disk.list(folder)).filter(({ name }) => FILE_NAME.test(name));
    const listed = this.files.map((file) => this.pathOf(file));
    return found.map(({ name }) => `${folder}/${name}`).filter((path) => !listed.includes(path));
  }
}

function manifestIn(disk: ReadOnlyDisk, folder: string) {
  return new JsonFile(disk, `${folder}/manifest.json`, manifestSchema.parse, { hasCopy: true });
}

/** Lists a node's folder, which a cached lookup may wrongly call missing. That also drops the cached names in it. */
async function listCurrent(disk: ReadOnlyDisk, folder: string) {
  const entries = await disk.list(folder).catch(ignoreNotFound);
  if (entries !== undefined) return entries;
  await disk.list(folderOf(folderOf(folder)));
  await listIfExists(disk, folderOf(folder));
  return await listIfExists(disk, folder);
}
