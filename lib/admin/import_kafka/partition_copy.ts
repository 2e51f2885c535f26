/**
 * Copies one partition. Batches are unchanged, but segments get new boundaries, because in kaas a segment has one
 * leader epoch, and ends with the offset before the next segment. A takeover then makes the indexes and side files.
 */

import type { Clock } from "../../base/clock.ts";
import type { Int64 } from "../../base/int64.ts";
import { segmentStem } from "../../partition_state.ts";
import {
  baseOffset,
  isControl,
  isTransactional,
  lastOffset,
  leaderEpoch,
  MAX_OFFSET_DELTA,
  maxTimestamp,
  nextOffset,
  NO_TIMESTAMP,
  producerEpoch,
  producerId,
  setBaseOffset,
  setLeaderEpoch,
} from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { buildEndTransactionMarker } from "../../protocol/records/control.ts";
import { buildBatch } from "../../protocol/records/record.ts";
import type { LogConfig } from "../../storage/log/log_config.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import { manifestFile } from "../../storage/side_files/manifest.ts";
import { replaceFiles } from "../../volume/disk/atomic_replace.ts";
import type { Disk, FileHandle } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { batchesOfReplica, type LogReadContext } from "./kafka_log.ts";
import { ImportError, type Replica } from "./log_folders.ts";

const WRITE_BYTES = 1024 * 1024;

/** What a copy needs besides the replica. */
export interface CopyContext extends LogReadContext {
  readonly clock: Clock;
  readonly config: LogConfig;
  /** The partition's last leader epoch in Kafka. */
  readonly leaderEpoch: number;
  /** The producers whose open transactions are committed. All other open transactions are aborted. */
  readonly committing: ReadonlySet<number>;
  onCopied(bytes: number): void;
}

/** Copies a replica to a new `folder`; durable when it resolves. @throws {ImportError} @throws {DiskError} */
export async function copyPartition(copyContext: CopyContext, replica: Replica, folder: string): Promise<void> {
  const { disk, clock, config } = copyContext;
  await makeDurableFolder(disk, folder);
  const writer = new SegmentWriter(disk, folder, replica.segments.at(0)?.baseOffset ?? 0);
  try {
    /** The epochs of the producers that have a transaction open. */
    const open = new Map<number, number>();
    let current = 0;
    for await (const { batch, segment } of batchesOfReplica(copyContext, replica)) {
      if (segment !== current) await writer.finishSegment();
      current = segment;
      if (isControl(batch)) open.delete(producerId(batch));
      else if (isTransactional(batch)) open.set(producerId(batch), producerEpoch(batch));
      await writer.add(batch);
      copyContext.onCopied(batch.length);
    }
    await writer.padTo(Math.max(replica.startOffset, replica.segments.at(-1)?.baseOffset ?? 0));
    for (const [producerId, producerEpoch] of open) {
      const result = copyContext.committing.has(producerId) ? "commit" : "abort";
      const marker = buildEndTransactionMarker(
        { result, producerId, producerEpoch, coordinatorEpoch: 0 },
        clock.wallMs(),
      );
      setBaseOffset(marker, 0, writer.endOffset);
      await writer.add(marker);
      if (result === "abort") {
        copyContext.note(`An open transaction in ${replica.topic}-${replica.partition} was aborted.`);
      }
    }
    await writer.finishSegment();
  } finally {
    await writer.close();
  }
  // With an empty last segment of a later epoch, recovery takes the gaps in the others for the work of compaction.
  const epoch = Math.max(writer.epoch, copyContext.leaderEpoch) + 1;
  await createMarker(disk, `${folder}/${segmentStem(epoch, writer.endOffset)}.log`);
  const manifest = { epoch, highWatermark: writer.endOffset, logStartOffset: replica.startOffset, others: {} };
  await replaceFiles(disk, [manifestFile(folder, manifest)]);
  const log = await PartitionLog.takeOver(disk, folder, { leaderEpoch: epoch, config, clock });
  await log.relinquish();
  if (log.report.damages.length > 0) {
    throw new ImportError(`the copy in ${folder} does not read back as it was written`);
  }
}

class SegmentWriter {
  epoch = 0;
  #baseOffset: number;
  #timestamp: Int64 = NO_TIMESTAMP;
  #file: FileHandle | null = null;
  #position = 0;
  #unwritten: Uint8Array[] = [];
  #unwrittenBytes = 0;

  constructor(private readonly disk: Disk, private readonly folder: string, public endOffset: number) {
    this.#baseOffset = endOffset;
  }

  async add(batch: Uint8Array): Promise<void> {
    // Indexes hold offsets relative to the segment, in 32 bits.
    while (lastOffset(batch) - this.#baseOffset > MAX_OFFSET_DELTA) {
      await this.padTo(Math.min(baseOffset(batch), this.#baseOffset + MAX_OFFSET_DELTA));
      await this.finishSegment();
    }
    if (leaderEpoch(batch) > this.epoch) {
      await this.finishSegment();
      this.epoch = leaderEpoch(batch);
    }
    setLeaderEpoch(batch, 0, this.epoch);
    this.#file ??= await this.disk.open(`${this.folder}/${segmentStem(this.epoch, this.#baseOffset)}.log`, "create");
    this.#unwritten.push(batch);
    this.#unwrittenBytes += batch.length;
    this.endOffset = nextOffset(batch);
    this.#timestamp = maxTimestamp(batch);
    if (this.#unwrittenBytes >= WRITE_BYTES) await this.#write(this.#file);
  }

  /** Makes the log end at `offset` or later, with an empty batch if necessary. */
  async padTo(offset: number): Promise<void> {
    if (offset <= this.endOffset) return;
    await this.add(buildBatch({ records: [], baseOffset: offset - 1, maxTimestamp: this.#timestamp }));
  }

  /** Syncs the current segment. The next batch starts another. */
  async finishSegment(): Promise<void> {
    if (this.#file === null) return;
    await this.#write(this.#file);
    await this.#file.sync();
    await this.close();
    this.#baseOffset = this.endOffset;
    this.#position = 0;
  }

  async close(): Promise<void> {
    await this.#file?.close();
    this.#file = null;
  }

  async #write(file: FileHandle): Promise<void> {
    await file.write(this.#position, concatenate(this.#unwritten.splice(0)));
    this.#position += this.#unwrittenBytes;
    this.#unwrittenBytes = 0;
  }
}
