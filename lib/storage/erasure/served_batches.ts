/** Keeps erased records out of every read, whatever the segments still have or have again. */

import {
  baseOffset,
  isControl,
  lastOffset,
  leaderEpoch,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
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

/** @param onFound called with the offsets of each batch that still had an erased record */
export function servedWithout(
  erased: RecordList,
  read: ReadOutcome,
  request: ReadRequest,
  onFound: (offsets: readonly number[]) => void,
): ReadOutcome {
  if (read.kind === "refused" || read.bytes.length === 0) return read;
  const { bytes } = read;
  const parts: Uint8Array[] = [];
  let copied = 0;
  let last = bytes;
  for (let at = 0; at < bytes.length; at += sizeInBytes(bytes, at)) {
    const rest = withoutErased(bytes, at, erased);
    if (rest instanceof Uint8Array) {
      onFound(offsetsIn(erased.offsets, { firstOffset: baseOffset(rest), endOffset: lastOffset(rest) + 1 }));
      parts.push(bytes.subarray(copied, at), last = rest);
      copied = at + sizeInBytes(bytes, at);
    } else if (at + sizeInBytes(bytes, at) === bytes.length) {
      parts.push(bytes.subarray(copied, at), last = bytes.subarray(at));
    }
  }
  const endOffset = read[request.limit];
  const endsErased = request.isForConsumer && lastOffset(last) === endOffset - 1 && !isControl(last) &&
    offsetsIn(erased.offsets, { firstOffset: endOffset - 1, endOffset }).length > 0;
  if (endsErased) parts.splice(-1, 1, ...passableEnd(last, request.offset));
  else if (copied === 0) return read;
  const served = concatenate(parts);
  read.release();
  return { ...read, bytes: served, release: () => {} };
}

/**
 * librdkafka's position passes only records and markers, so it would never reach the end of a log whose last record is
 * erased. It gets a marker of no transaction at that offset, which all clients skip.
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
