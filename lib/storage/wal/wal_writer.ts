/**
 * Writes commits to the files of one set. Each commit in flight has a file of its own, because Linux's NFS client makes
 * a sync wait for all dirty pages of its file.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import type { Clock } from "../../base/clock.ts";
import { assert } from "../../base/errors.ts";
import type { SegmentFile } from "../segment/segment_file.ts";
import { encodeTable, laneOf, LANES, ROW_BYTES, TABLE_HEADER_BYTES } from "./commit_table.ts";
import { ENTRY_HEADER_BYTES, MAX_BATCHES_BYTES, writePiece, writeTable } from "./wal_entry.ts";
import type { WalFile } from "./wal_files.ts";
import type { WalFolder } from "./wal_folder.ts";
import type { CommittedPiece, LogInSet, WalLog } from "./wal_log.ts";

const MAX_COMMIT_BYTES = 2 * 1024 * 1024;
/** Interval between checks that a file still exists. Writes and syncs to an unlinked file would still succeed. */
const PRESENCE_INTERVAL_MS = 1000;

/** One file of the set. */
interface Lane {
  readonly handle: SegmentFile;
  bytes: number;
  buffer: Uint8Array;
  seenAtMs: number;
}

export class WalWriter {
  readonly sequence: number;
  /** The size of the commits so far. */
  bytes = 0;
  /** When the first commit began, in monotonic ms. */
  firstCommitMs = Infinity;
  /** Set once a commit has failed or hung. The set then takes no more commits. */
  hasFailed = false;
  /** The table that the next commit repeats. */
  lastTable: Uint8Array | null = null;
  /** The logs that have entries in the set, by id. */
  readonly logs = new Map<number, LogInSet>();
  #commitCount = 0;
  /** The number of commits that are durable, counted from commit 0 without a gap. */
  #durableCount = 0;
  #hasEnded = false;
  readonly #lanes: readonly Lane[];
  readonly #walId: number;

  constructor(
    readonly folder: WalFolder,
    { walId, sequence }: Pick<WalFile, "walId" | "sequence">,
    handles: readonly SegmentFile[],
    private readonly clock: Clock,
  ) {
    this.sequence = sequence;
    this.#walId = parseInt(walId, 16);
    this.#lanes = handles.map((handle) => ({
      handle,
      bytes: 0,
      buffer: new Uint8Array(0),
      seenAtMs: clock.monotonicMs(),
    }));
  }

  /** Dequeues as many logs as fit in one commit, and returns the new batches of each. */
  takePieces(queue: WalLog[]): CommittedPiece[] {
    const nowMs = this.clock.monotonicMs();
    const pieces: CommittedPiece[] = [];
    let batchesBytes = 0;
    let tableBytes = TABLE_HEADER_BYTES;
    let count = 0;
    while (count < queue.length && batchesBytes < MAX_COMMIT_BYTES && tableBytes < MAX_BATCHES_BYTES) {
      const log = queue[count++];
      const piece = log.takePiece(nowMs);
      if (piece === null) continue;
      if (!this.logs.has(log.id)) piece.label = log.label;
      this.logs.set(log.id, { log, endOffset: piece.endOffset });
      pieces.push(piece);
      batchesBytes += piece.length;
      tableBytes += ROW_BYTES + (piece.label?.length ?? 0);
    }
    queue.splice(0, count);
    return pieces;
  }

  /**
   * Writes the pieces as the next commit, which is durable when the promise resolves. Their bytes are copied before
   * this call returns. The previous commit in the same lane must have completed.
   * @throws {DiskError}
   */
  commit(pieces: readonly CommittedPiece[]): Promise<void> {
    return this.#commit(pieces, false);
  }

  /** Notes that the oldest commit in flight is durable. */
  completed(): void {
    this.#durableCount++;
  }

  /** Ends the set with two empty commits that record all earlier commits as durable. Call with no commit in flight. */
  async commitEnd(): Promise<void> {
    await settleAll([this.#commit([], false), this.#commit([], true)]);
  }

  async close(): Promise<void> {
    await Promise.all(this.#lanes.map(({ handle }) => handle.close()));
  }

  async #commit(pieces: readonly CommittedPiece[], isLast: boolean): Promise<void> {
    const { sequence } = this;
    const durableCount = this.#durableCount;
    const number = this.#commitCount++;
    assert(!this.hasFailed && !this.#hasEnded, "no commit follows a failed commit, or the last of its set");
    assert(durableCount <= number, "only commits that have begun are durable");
    assert(number - durableCount < LANES, "each commit in flight has a file of its own");
    this.#hasEnded = isLast;
    const table = encodeTable({ sequence, number, durableCount, isLast, rows: pieces });
    const tables = this.lastTable === null ? [table] : [table, this.lastTable];
    this.lastTable = table;
    const lane = this.#lanes[laneOf(number)];
    await this.#append(lane, this.#encode(lane, tables, pieces));
  }

  #encode(lane: Lane, tables: readonly Uint8Array[], pieces: readonly CommittedPiece[]): Uint8Array {
    let size = 0;
    for (const table of tables) size += ENTRY_HEADER_BYTES + table.length;
    for (const piece of pieces) size += ENTRY_HEADER_BYTES + piece.length;
    if (size > lane.buffer.length) lane.buffer = new Uint8Array(Math.max(size, Math.min(2 * size, MAX_COMMIT_BYTES)));
    const { buffer } = lane;
    let end = 0;
    for (const table of tables) end = writeTable(buffer, end, this.#walId, table);
    for (const piece of pieces) {
      const body = end + ENTRY_HEADER_BYTES;
      const isInMemory = piece.segment.readFromMemory(piece.position, buffer.subarray(body, body + piece.length));
      assert(isInMemory, "a piece is in memory when its commit begins");
      end = writePiece(buffer, end, this.#walId, piece);
    }
    return buffer.subarray(0, end);
  }

  async #append(lane: Lane, bytes: Uint8Array): Promise<void> {
    const { handle, bytes: position } = lane;
    const nowMs = this.clock.monotonicMs();
    this.firstCommitMs = Math.min(this.firstCommitMs, nowMs);
    this.bytes += bytes.length;
    lane.bytes += bytes.length;
    if (handle.opensNext) lane.seenAtMs = nowMs;
    await handle.write(position, bytes);
    if (nowMs - lane.seenAtMs < PRESENCE_INTERVAL_MS) return await handle.sync();
    const { fence } = this.folder;
    await settleAll([handle.sync(), fence.check(), fence.disk.stat(handle.path)]);
    lane.seenAtMs = nowMs;
  }
}
