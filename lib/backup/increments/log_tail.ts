/**
 * The records that incremental backups add to a partition of a base backup. They become new segments, and the base
 * backup's stay as they are.
 */

import { segmentFileName, type SegmentName, segmentStem } from "../../partition_state.ts";
import { baseOffset, leaderEpoch, nextOffset, sizeInBytes } from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { buildBatch } from "../../protocol/records/record.ts";
import type { LogImage, SegmentImage } from "../../storage/image/log_image.ts";
import type { StoredShare } from "../../storage/log/share_store.ts";
import { AbortedTransactions } from "../../storage/segment/aborted_transactions.ts";
import { MAX_SEGMENT_OFFSETS } from "../../storage/segment/record_check.ts";
import { branched, type LogHistory } from "../../storage/side_files/log_history.ts";
import { ProducerState } from "../../storage/side_files/producer_state.ts";
import { replayBatch } from "../../storage/takeover/producer_replay.ts";
import { writeSynced } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import type { LogChange } from "./increment.ts";

const SEGMENT_BYTES = 256 << 20;

/** The log at the end of the incremental backups. `segments` are only the new segments. */
export type TailImage = Omit<LogImage, "cleaner">;

interface TailSegment extends SegmentName {
  readonly aborted: AbortedTransactions;
  endOffset: number;
  bytes: number;
  writtenBytes: number;
  readonly unwritten: Uint8Array[];
}

/** Writes the new segments of one partition. Asynchronous methods throw `DiskError`. */
export class LogTail {
  endOffset: number;
  shares: readonly StoredShare[];
  #history: LogHistory;
  /** Where the log ended before the present change. */
  #formerEndOffset = 0;
  #startOffset: number;
  #epoch: number;
  /**
   * The leader epoch of the last segment. It never falls: no segment may have a lower epoch than the segment before.
   */
  #segmentEpoch: number;
  #producers = new ProducerState();
  #segments: TailSegment[] = [];

  /** @param prefix is put before the name of each new file to form its path */
  constructor(private readonly disk: Disk, private readonly prefix: string, base: LogImage) {
    this.endOffset = base.logEndOffset;
    this.shares = base.shares;
    this.#history = base.history ?? [];
    this.#startOffset = base.logStartOffset;
    this.#epoch = base.epoch;
    this.#segmentEpoch = base.segments.at(-1)?.epoch ?? 0;
    this.#producers.undecided = base.undecided;
    for (const producer of base.producers) this.#producers.restore(producer);
  }

  /** Applies the log start offset and leader epoch of a change. Call before appending the change's batches. */
  begin({ startOffset, epoch }: LogChange): void {
    this.#formerEndOffset = this.endOffset;
    this.#epoch = Math.max(this.#epoch, epoch);
    this.#startOffset = Math.max(this.#startOffset, startOffset);
    if (startOffset <= this.endOffset) return;
    // The log start offset has passed the backed-up end (say 120 against 100), so restart the log there. Drop the
    // producer state too: the deleted records may have included the markers that ended its open transactions.
    this.endOffset = startOffset;
    this.#producers = new ProducerState();
    this.#segments = [];
  }

  /** Adds the stretches of the present change, except those that the base backup has already. */
  branch(stretches: LogHistory): void {
    for (const [id, firstOffset] of stretches) {
      if (firstOffset >= this.#formerEndOffset) this.#history = branched(this.#history, id, firstOffset);
    }
  }

  /**
   * Appends the batches that reach past the log's end. `batches` is not copied, and must not change until
   * {@link write}.
   * @param takenMs the wall-clock time of the incremental backup that has the batches
   */
  append(batches: Uint8Array, takenMs: number): void {
    for (let at = 0; at < batches.length; at += sizeInBytes(batches, at)) {
      if (nextOffset(batches, at) <= this.endOffset) continue;
      const batch = batches.subarray(at, at + sizeInBytes(batches, at));
      const segment = this.#segmentFor(batch);
      segment.unwritten.push(batch);
      segment.bytes += batch.length;
      segment.endOffset = this.endOffset = nextOffset(batch);
      const aborted = replayBatch(this.#producers, batch, 0, takenMs);
      if (aborted !== null) segment.aborted.add(aborted);
    }
  }

  /**
   * Call after appending the batches of a change. If the change ends at offset 100 but compaction has removed 95 to 99,
   * appends an empty batch at offset 99, so that the log still ends at 100.
   */
  end({ endOffset }: LogChange): void {
    if (this.endOffset >= endOffset) return;
    this.append(
      buildBatch({ records: [], baseOffset: endOffset - 1, lastOffsetDelta: 0, leaderEpoch: this.#segmentEpoch }),
      0,
    );
  }

  async write({ syncs = false } = {}): Promise<void> {
    this.#segments = this.#segments.filter(({ endOffset }) => endOffset > this.#startOffset);
    for (const segment of this.#segments.filter(({ unwritten }) => syncs || unwritten.length > 0)) {
      const file = await this.disk.open(
        `${this.prefix}${segmentFileName(stemOf(segment), "log")}`,
        segment.writtenBytes === 0 ? "create" : "write",
      );
      try {
        await file.write(segment.writtenBytes, concatenate(segment.unwritten.splice(0)));
        segment.writtenBytes = segment.bytes;
        if (syncs) await file.sync();
      } finally {
        await file.close();
      }
    }
  }

  /** Makes the contents of the files durable. */
  async finish(): Promise<TailImage> {
    await this.write({ syncs: true });
    const segments = await Array.fromAsync(this.#segments, async (segment): Promise<SegmentImage> => {
      const { epoch, baseOffset, bytes, aborted } = segment;
      const mayHaveAborted = aborted.count > 0;
      const files = [segmentFileName(stemOf(segment), "log")];
      if (mayHaveAborted) {
        files.push(segmentFileName(stemOf(segment), "txnindex"));
        const path = this.prefix + files[1];
        await writeSynced(this.disk, path, { path, bytes: aborted.encode() });
      }
      return { epoch, baseOffset, bytes, files, mayHaveAborted, isGrowing: false, isDamaged: false };
    });
    return {
      epoch: Math.max(this.#epoch, this.#segmentEpoch),
      logStartOffset: this.#startOffset,
      logEndOffset: this.endOffset,
      history: this.#history,
      segments,
      producers: [...this.#producers.entries()],
      undecided: this.#producers.undecided,
      shares: this.shares,
    };
  }

  /**
   * Starts a new segment for each leader epoch, because truncation detection (KIP-320) takes the start of each epoch
   * from the segment names.
   */
  #segmentFor(batch: Uint8Array): TailSegment {
    const epoch = this.#segmentEpoch = Math.max(this.#segmentEpoch, leaderEpoch(batch));
    const last = this.#segments.at(-1);
    const hasRoom = last && last.bytes < SEGMENT_BYTES && nextOffset(batch) - last.baseOffset <= MAX_SEGMENT_OFFSETS;
    if (hasRoom && last.epoch === epoch) return last;
    const name = { epoch, baseOffset: Math.min(this.endOffset, baseOffset(batch)) };
    this.#segments.push({
      ...name,
      aborted: new AbortedTransactions(),
      endOffset: 0,
      bytes: 0,
      writtenBytes: 0,
      unwritten: [],
    });
    return this.#segments.at(-1)!;
  }
}

function stemOf({ epoch, baseOffset }: SegmentName): string {
  return segmentStem(epoch, baseOffset);
}
