/**
 * Shortens an image to a point in time: keeps the records before the first record with a later timestamp.
 *
 * The markers of a transaction have the time of its decision, in all partitions. So each partition can keep exactly the
 * transactions that were committed by then, and abort the others. Example: offset 50 is the first that is too late, but
 * a transaction that was committed in time has records up to offset 52. The image then ends at 53.
 */

import { ErrorCode, errorName, KafkaError } from "../../base/errors.ts";
import {
  baseOffset,
  Compression,
  compressionOf,
  isControl,
  isTransactional,
  nextOffset,
  producerEpoch,
  producerId,
  roundedMaxTimestamp,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { buildBatch, recordsOf } from "../../protocol/records/record.ts";
import type { FoundRecord } from "../log/log_lookup.ts";
import type { ReadOutcome, ReadRequest } from "../log/log_reader.ts";
import type { ProducerEntry } from "../side_files/producer_table.ts";
import { type DetachOptions, isIndexName, isInTransaction, type LogImage } from "./log_image.ts";

/** The image, opened as a log. */
interface ImagedLog {
  read(request: ReadRequest): ReadOutcome | Promise<ReadOutcome>;
  offsetForTimestamp(timestampMs: number): Promise<FoundRecord | null>;
}

/** A shortened image, with the transactions to commit and the partial batch to append at its end. */
export interface DetachedImage extends Pick<DetachOptions, "committing" | "lastBatch"> {
  readonly image: LogImage;
}

const READ_BYTES = 1024 * 1024;

/**
 * @param committing the producers whose transactions were committed by `timeMs`, but have no marker in the image
 * @throws {KafkaError} if records cannot be read, or compaction has gone past that time @throws {DiskError}
 */
export async function imageAt(
  log: ImagedLog,
  image: LogImage,
  timeMs: number,
  committing: ReadonlySet<number>,
): Promise<DetachedImage> {
  const late = await log.offsetForTimestamp(timeMs + 1);
  if (late === null) return { image, committing };
  let endOffset = late.offset;
  /** Where the records of each producer's current transaction end. */
  const dataEnds = new Map(image.producers.filter(isInTransaction).map(({ producerId }) => [producerId, 0]));
  /** The transactions that were decided by `timeMs`, but whose markers lie at or past `endOffset`. */
  let decided: { readonly id: number; readonly offset: number; readonly commits: boolean }[] = [];
  const decide = (id: number, offset: number, commits: boolean) => {
    if (commits) endOffset = Math.max(endOffset, dataEnds.get(id) ?? 0);
    decided = [...decided.filter((one) => one.offset >= endOffset), { id, offset, commits }];
  };
  await forEachBatch(log, late.offset, image.logEndOffset, (batch) => {
    if (!isTransactional(batch)) return;
    if (isControl(batch) && roundedMaxTimestamp(batch) <= timeMs) {
      decide(producerId(batch), baseOffset(batch), readEndTransactionMarker(batch)?.result === "commit");
    }
    dataEnds.set(producerId(batch), isControl(batch) ? 0 : nextOffset(batch));
  });
  for (const id of committing) decide(id, Infinity, true);
  if ((image.cleaner?.cleanedUpTo ?? 0) > endOffset) {
    throw new KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, "compaction may have removed values of that time");
  }

  let lastBatch: Uint8Array | undefined;
  await forEachBatch(log, endOffset, Math.min(endOffset + 1, image.logEndOffset), (batch) => {
    if (baseOffset(batch) >= endOffset) return;
    if (!isTransactional(batch)) lastBatch = recordsBelow(batch, endOffset);
    endOffset = baseOffset(batch);
  });
  const kept = image.segments.filter((segment) => segment.baseOffset < endOffset);
  const shortened = {
    ...image,
    logEndOffset: endOffset,
    segments: kept.map((one) =>
      one === kept.at(-1) ? { ...one, files: one.files.filter((name) => !isIndexName(name)) } : one
    ),
    undecided: image.undecided.filter(({ firstOffset }) => firstOffset < endOffset),
  };
  return {
    image: { ...shortened, producers: await openTransactions(log, shortened, new Set(dataEnds.keys())) },
    committing: { has: (id) => decided.find((one) => one.id === id)?.commits === true },
    lastBatch,
  };
}

/** Finds the transactions of these producers that are open at the image's end. Reads back to each one's last marker. */
async function openTransactions(log: ImagedLog, image: LogImage, unknown: Set<number>): Promise<ProducerEntry[]> {
  const open = new Map<number, ProducerEntry>();
  let endOffset = image.logEndOffset;
  for (const segment of image.segments.toReversed()) {
    if (unknown.size === 0) break;
    const begun = new Map<number, ProducerEntry>();
    const ended = new Set<number>();
    await forEachBatch(log, Math.max(segment.baseOffset, image.logStartOffset), endOffset, (batch) => {
      const id = producerId(batch);
      if (!isTransactional(batch) || !unknown.has(id)) return;
      if (isControl(batch)) {
        begun.delete(id);
        ended.add(id);
      } else if (!begun.has(id)) {
        begun.set(id, {
          producerId: id,
          producerEpoch: producerEpoch(batch),
          transactionFirstOffset: baseOffset(batch),
          coordinatorEpoch: -1,
          lastTimestampMs: 0,
          window: [],
        });
      }
    });
    for (const [id, entry] of begun) open.set(id, entry);
    unknown = unknown.difference(ended);
    endOffset = segment.baseOffset;
  }
  return [...open.values()];
}

function recordsBelow(batch: Uint8Array, endOffset: number): Uint8Array | undefined {
  const all = recordsOf(batch);
  if (all instanceof RecordsFault) throw unreadable(ErrorCode.CORRUPT_MESSAGE, endOffset);
  const first = baseOffset(batch);
  const records = all.filter(({ offset }) => offset < endOffset).map((one) => ({
    ...one,
    offsetDelta: one.offset - first,
  }));
  if (records.length === 0) return undefined;
  return buildBatch({ records, baseOffset: first, compression: compressionOf(batch) as Compression });
}

/** Visits the batches that overlap `[offset, endOffset)`. Each is valid only during its visit. @throws {KafkaError} */
export async function forEachBatch(
  log: ImagedLog,
  offset: number,
  endOffset: number,
  visit: (batch: Uint8Array) => void,
): Promise<void> {
  while (offset < endOffset) {
    const read = await log.read({ offset, maxBytes: READ_BYTES, minOneBatch: true, limit: "highWatermark" });
    if (read.kind === "refused") throw unreadable(read.errorCode, offset);
    try {
      if (read.bytes.length === 0) return;
      for (let at = 0; at < read.bytes.length; at += sizeInBytes(read.bytes, at)) {
        const batch = read.bytes.subarray(at, at + sizeInBytes(read.bytes, at));
        if (baseOffset(batch) >= endOffset) return;
        visit(batch);
        offset = nextOffset(batch);
      }
    } finally {
      read.release();
    }
  }
}

function unreadable(errorCode: ErrorCode, offset: number): KafkaError {
  return new KafkaError(errorCode, `offset ${offset} cannot be read: ${errorName(errorCode)}`);
}
