/**
 * Reads the WALs of former leaders for takeovers. All takeovers of a process share one pass over a WAL, and keep only the
 * entries that follow the last known write-back of their log.
 *
 * Invariant: an answer includes all that was committed before the question. The writer may be alive, so each question
 * looks for new commits.
 */

import { Mutex } from "../../base/async/mutex.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import type { WalPointer } from "../../partition_state.ts";
import { DiskError, isGone, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import type { SegmentPiece, WalEntry } from "./wal_entry.ts";
import { readWalFolder, scanWalFile, type WalFile, walFilePath, walFolderOf } from "./wal_folder.ts";

/** A WAL that no takeover has asked for in this time leaves the memory. */
const KEPT_MS = 10_000;

export interface LoggedPiece extends Pick<SegmentPiece, "segmentBase" | "position" | "endOffset"> {
  /** Null if they are damaged. */
  readonly batches: Uint8Array | null;
}

/** What a WAL has of one log. */
export interface LoggedTail {
  /** In log order. */
  readonly pieces: readonly LoggedPiece[];
  /** False if later entries may have been lost. */
  readonly isEndKnown: boolean;
}

export class WalReader {
  readonly #wals = new Map<string, ReadWal>();

  /** Returns the entries that a partition's pointer refers to. No handle stays open. @throws {DiskError} */
  async read(
    { disk, clock, dataFolder }: { readonly disk: ReadOnlyDisk; readonly clock: Clock; readonly dataFolder: string },
    pointer: WalPointer,
  ): Promise<LoggedTail> {
    const folder = walFolderOf(dataFolder, pointer.nodeId);
    const key = `${folder}/${pointer.walId}`;
    const wal = this.#wals.get(key) ?? new ReadWal(folder, pointer.walId);
    this.#wals.set(key, wal);
    try {
      await wal.catchUp(disk);
      return wal.tailOf(pointer);
    } finally {
      wal.expiry?.cancel();
      wal.expiry = clock.schedule(KEPT_MS, () => this.#wals.delete(key));
    }
  }
}

interface ReadMember {
  /** By end offset, because an entry may be read twice. */
  readonly pieces: Map<number, LoggedPiece>;
  /** The rank of the member's last entry. */
  lastRank: number;
}

/** One WAL, as far as it has been read. */
class ReadWal {
  expiry: Timer | null = null;
  #folderId: string | null = null;
  readonly #members = new Map<number, ReadMember>();
  /** Where reading goes on in each file, by path. */
  readonly #positions = new Map<string, number>();
  /** The rank of the last loss that may concern any member. */
  #lossRank = -1;
  readonly #reading = new Mutex();
  #questions = 0;
  #answered = 0;

  constructor(private readonly folder: string, private readonly walId: string) {}

  /** Reads what is new. Callers that arrive during a read share the next read. */
  catchUp(disk: ReadOnlyDisk): Promise<void> {
    const question = ++this.#questions;
    return this.#reading.run(async () => {
      if (this.#answered >= question) return;
      const asked = this.#questions;
      await this.#readFiles(disk, new Set());
      this.#answered = asked;
    });
  }

  tailOf({ folderId, memberId }: WalPointer): LoggedTail {
    const member = this.#members.get(memberId);
    return {
      pieces: [...member?.pieces.values() ?? []].sort((a, b) => a.endOffset - b.endOffset),
      isEndKnown: folderId === this.#folderId && this.#lossRank <= (member?.lastRank ?? -1),
    };
  }

  /** @param missed the files that were gone after an earlier read of the manifest */
  async #readFiles(disk: ReadOnlyDisk, missed: Set<string>): Promise<void> {
    const { folder } = this;
    const { folderId, files } = await readWalFolder(disk, folder);
    this.#folderId = folderId;
    for (const file of files.filter(({ walId }) => walId === this.walId)) {
      const path = walFilePath(folder, file);
      const position = this.#positions.get(path) ?? 0;
      if (position === file.bytes) continue;
      try {
        const scan = await scanWalFile(disk, { folder, file, position }, (entry) => this.#add(file, entry));
        this.#positions.set(path, scan.resumePosition);
        if (scan.lossPosition !== null) this.#lost(file, scan.lossPosition);
      } catch (error) {
        // The folder's owner may have replaced or removed the file meanwhile.
        if (isGone(error) && !missed.has(path)) return await this.#readFiles(disk, missed.add(path));
        if (!(error instanceof DiskError && error.kind === "not-found")) throw error;
        this.#lost(file, position);
      }
    }
  }

  #add(file: WalFile, entry: WalEntry): void {
    const { memberId, segmentBase, position, length, endOffset, bytes } = entry;
    let member = this.#members.get(memberId);
    if (member === undefined) this.#members.set(memberId, member = { pieces: new Map(), lastRank: -1 });
    if (entry.followsWriteBack) {
      for (const earlier of member.pieces.keys()) if (earlier < endOffset) member.pieces.delete(earlier);
    }
    member.pieces.set(endOffset, { segmentBase, position, endOffset, batches: bytes?.slice(-length) ?? null });
    member.lastRank = Math.max(member.lastRank, rankOf(file, entry.filePosition));
  }

  #lost(file: WalFile, position: number): void {
    this.#lossRank = Math.max(this.#lossRank, rankOf(file, position));
  }
}

/** Orders the positions in all files of a WAL. No file reaches 256 MiB. */
function rankOf({ sequence }: WalFile, position: number): number {
  return sequence * 2 ** 28 + position;
}
