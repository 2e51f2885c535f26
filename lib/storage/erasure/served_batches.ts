/** Keeps erased records out of every read, whatever the segments still have or have again. */

import {
  baseOffset,
  isControl,
  lastOffset,
  leaderEpoch,
  nextOffset,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  recordsCount,
  roundedMaxTimestamp,
  setBaseOffset,
  setLeaderEpoch,
  sizeInBytes,
} from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { buildEndTransactionMarker } from "../../protocol/records/control.ts";
import { visitRecords } from "../../protocol/records/record.ts";
import type { ReadOutcome, ReadRequest } from "../log/log_reader.ts";
import { offsetsIn, type RecordList, withoutErased } from "../side_files/erased_records.ts";

/**
 * Returns the offset at which to read on if nothing is left for a consumer, although the log has more.
 * @param onFound called with the offsets of each batch that still had an erased record
 */
export function servedWithout(
  erased: RecordList,
  read: ReadOutcome,
  request: ReadRequest,
  onFound: (offsets: readonly number[]) => void,
): ReadOutcome | number {
  if (read.kind === "refused" || read.bytes.length === 0) return read;
  const { bytes } = read;
  const endOffset = read[request.limit];
  const erasedIn = (batch: Uint8Array) =>
    offsetsIn(erased.offsets, { firstOffset: baseOffset(batch), endOffset: nextOffset(batch) });

  /** Returns what to serve for a batch that lacks its erased records. */
  function shown(batch: Uint8Array): Uint8Array[] {
    if (request.consumer === undefined || isControl(batch) || erasedIn(batch).length === 0) return [batch];
    const getsMarker = request.consumer === "skipsMarkers" && nextOffset(batch) === endOffset;
    if (getsMarker) return passableEnd(batch, request.offset);
    // As the reader will once the segment is rewritten; see `isLeftOut` in `batch_window.ts`.
    return recordsCount(batch) === 0 ? [] : [batch];
  }

  const parts: Uint8Array[] = [];
  let copied = 0;
  let last = bytes;
  for (let at = 0, end; at < bytes.length; at = end) {
    end = at + sizeInBytes(bytes, at);
    const rest = withoutErased(bytes, at, erased);
    const isChanged = rest instanceof Uint8Array;
    if (isChanged) onFound(erasedIn(rest));
    // Of the stored batches, the reader has hidden all empty ones but the last.
    else if (end < bytes.length) continue;
    last = isChanged ? rest : bytes.subarray(at);
    const batches = shown(last);
    if (!isChanged && copied === 0 && batches.length === 1 && batches[0] === last) return read;
    parts.push(bytes.subarray(copied, at), ...batches);
    copied = end;
  }
  // A single part would not be copied, but its buffer is released.
  const served = concatenate([...parts, new Uint8Array(0)]);
  const nextRead = nextOffset(last);
  read.release();
  return served.length === 0 && nextRead < endOffset ? nextRead : { ...read, bytes: served, release: () => {} };
}

/**
 * librdkafka's position passes only records and markers, so it would never reach the end of a log whose last record is
 * erased. It gets a marker of no transaction at that offset.
 */
function passableEnd(batch: Uint8Array, fetchOffset: number): Uint8Array[] {
  let lastKept = -1;
  visitRecords(batch, 0, ({ offset }) => lastKept = offset);
  if (lastKept === lastOffset(batch)) return [batch];
  const marker = buildEndTransactionMarker(
    { result: "commit", producerId: NO_PRODUCER_ID, producerEpoch: NO_PRODUCER_EPOCH, coordinatorEpoch: 0 },
    roundedMaxTimestamp(batch),
  );
  setBaseOffset(marker, 0, lastOffset(batch));
  setLeaderEpoch(marker, 0, leaderEpoch(batch));
  // Sarama adds one to its position for each batch that gives it no record.
  return lastKept >= fetchOffset ? [batch, marker] : [marker];
}
