/** A log as its write-ahead log sees it. `log/log_wal.ts` is the log's side. */

import type { Segment } from "../segment/segment.ts";
import type { SegmentPiece } from "./wal_entry.ts";

/** A piece on its way through a commit. Its bytes are in the segment's memory tail when the commit begins. */
export interface CommittedPiece extends SegmentPiece {
  readonly log: WalLog;
  readonly segment: Segment;
  /** The log's label, if this is its first piece in the file set. */
  label: Uint8Array | null;
}

/** A log that has entries in a file set. */
export interface LogInSet {
  /** Of a closed log, only the flushed offset is kept. */
  log: WalLog | Pick<WalLog, "flushedOffset">;
  /** The offset after its last entry. */
  readonly endOffset: number;
}

export interface WalLog {
  readonly id: number;
  readonly label: Uint8Array;
  /** The log's segments are synced below this offset. */
  readonly flushedOffset: number;
  /** Returns the batches not yet part of a commit. Null if there are none, or if the log syncs its segment instead. */
  takePiece(nowMs: number): CommittedPiece | null;
  /** Acknowledges a piece, which has passed the barrier. */
  committed(piece: CommittedPiece): void;
  /** Has the log sync its segment, because a commit has failed. */
  commitFailed(): void;
  /** Has the log sync its segment, because the WAL takes no commit now. */
  refused(): void;
  /** Stalls the log, because a durable piece may not be acknowledged. */
  fail(error: unknown): void;
  /**
   * Has the log sync its segment. Resolves when that is done, or takes too long. Never rejects.
   * @param isHoldingUp returns whether the commits of other logs wait for this write-back
   */
  writeBack(isHoldingUp: () => boolean): Promise<void>;
  /** Removes the log's pointer if the segments have all entries, and the log is quiet or the WAL has failed. */
  dropPointerIfIdle(nowMs: number, hasWalFailed: boolean): Promise<unknown> | null;
}
