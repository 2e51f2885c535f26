/** What the write-ahead log needs from a partition's log. `log/log_wal.ts` implements this interface. */

import type { Segment } from "../segment/segment.ts";
import type { SegmentPiece, WalLabel } from "./wal_entry.ts";

/** One log's new batches in a WAL commit. They are copied from the segment's memory tail when the commit begins. */
export interface CommittedPiece extends SegmentPiece {
  readonly log: WalLog;
  readonly segment: Segment;
  /** The encoded topic and partition (`WalLabel`). Set only in the log's first entry in each set of WAL files. */
  label: Uint8Array | null;
}

/** A log that has entries in a file set. */
export interface LogInSet {
  /** Once the log is closed, only its label and flushed offset are kept, so that the log's memory can be freed. */
  log: WalLog | Pick<WalLog, "label" | "flushedOffset">;
  /** The offset after the log's last entry in the set. */
  endOffset: number;
}

export interface WalLog {
  readonly id: number;
  readonly label: WalLabel;
  /** The log's segments are synced below this offset. */
  readonly flushedOffset: number;
  /** Monotonic; see `segment_visits.ts`. */
  visitedAtMs: number;
  /**
   * Returns the next batches that are not yet part of a commit, and joins the queue again if they do not all fit into an
   * entry. Null if there are none, or if the log syncs its segment instead.
   */
  takePiece(nowMs: number): CommittedPiece | null;
  /** Acknowledges a piece's batches. Called when their commit is durable and has passed the `CommitBarrier`. */
  committed(piece: CommittedPiece): void;
  /** Called when a WAL commit with this log's batches has failed. The log must sync its own segment instead. */
  commitFailed(): void;
  /** Called when the WAL is unusable. The log must sync its own segment instead. */
  refused(): void;
  /** Makes the log reject appends. Called if synced batches must not be acknowledged, as after the session's end. */
  fail(error: unknown): void;
  /**
   * Has the log sync its segment. Resolves when that is done, or takes too long. Never rejects.
   * @param isHoldingUp returns whether the commits of other logs wait for this write-back
   */
  writeBack(isHoldingUp: () => boolean): Promise<void>;
  /**
   * Called about once a second. Removes the partition's pointer to this WAL if its segments are synced, and it is idle or
   * the WAL failed. Otherwise, brings the pointer's copy up to date. Returns null if there is nothing to do.
   */
  tendPointer(nowMs: number, hasWalFailed: boolean): Promise<unknown> | null;
}
