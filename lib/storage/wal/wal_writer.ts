/** Appends commits to one WAL file. */

import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock } from "../../base/clock.ts";
import type { HandleBudget } from "../segment/handle_budget.ts";
import type { Segment } from "../segment/segment.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import { ENTRY_HEADER_BYTES, MAX_ENTRY_BYTES, type SegmentPiece, writeEntry } from "./wal_entry.ts";
import type { WalFile, WalFolder } from "./wal_folder.ts";

const MAX_COMMIT_BYTES = 2 * 1024 * 1024;
/** Writes and syncs to a removed file still succeed, so the file is looked for at this interval. */
const PRESENCE_INTERVAL_MS = 1000;
const NO_LABEL = new Uint8Array(0);

export class WalWriter {
  /** The size of the synced commits. */
  bytes = 0;
  /** When the first commit began, in monotonic ms. */
  firstCommitMs = Infinity;
  /** Set once a commit has failed or hung. No other may follow. */
  hasFailed = false;
  /** The members that have entries in the file. */
  readonly memberIds = new Set<number>();
  readonly #handle: SegmentFile;
  readonly #walId: number;
  #commit = new Uint8Array(0);
  #commitBytes = 0;
  #seenAtMs = -Infinity;

  constructor(
    readonly folder: WalFolder,
    readonly file: WalFile,
    private readonly clock: Clock,
    handles: HandleBudget,
  ) {
    this.#handle = new SegmentFile(folder.fence, handles, folder.pathOf(file), "write");
    this.#walId = parseInt(file.walId, 16);
  }

  /** Whether the next commit can take another entry. */
  get hasRoom(): boolean {
    return this.#commitBytes < MAX_COMMIT_BYTES;
  }

  /** Copies a piece into the next commit. Returns false if the segment has been closed. */
  add(segment: Segment, piece: SegmentPiece, memberLabel: Uint8Array): boolean {
    const label = this.memberIds.has(piece.memberId) ? NO_LABEL : memberLabel;
    const start = this.#commitBytes;
    if (start + MAX_ENTRY_BYTES > this.#commit.length) {
      const grown = new Uint8Array(2 * start + MAX_ENTRY_BYTES);
      grown.set(this.#commit.subarray(0, start));
      this.#commit = grown;
    }
    const end = start + ENTRY_HEADER_BYTES + label.length + piece.length;
    if (!segment.readFromMemory(piece.position, this.#commit.subarray(end - piece.length, end))) return false;
    writeEntry(this.#commit, start, this.#walId, label, piece);
    this.memberIds.add(piece.memberId);
    this.#commitBytes = end;
    return true;
  }

  /** Writes the added pieces; durable when it resolves. @throws {DiskError} */
  async commit(): Promise<void> {
    const nowMs = this.clock.monotonicMs();
    this.firstCommitMs = Math.min(this.firstCommitMs, nowMs);
    await this.#handle.write(this.bytes, this.#commit.subarray(0, this.#commitBytes));
    if (nowMs - this.#seenAtMs < PRESENCE_INTERVAL_MS) await this.#handle.sync();
    else {
      const { fence } = this.folder;
      await settleAll([this.#handle.sync(), fence.check(), fence.disk.stat(this.#handle.path)]);
      this.#seenAtMs = nowMs;
    }
    this.bytes += this.#commitBytes;
    this.#commitBytes = 0;
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}
