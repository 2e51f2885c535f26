/** A batch header as a flat object, for text and JSON output. */

import type { Int64 } from "../../lib/base/int64.ts";
import * as batch from "../../lib/protocol/records/batch.ts";
import { compressionName } from "../../lib/protocol/records/compression.ts";
import { readEndTransactionMarker } from "../../lib/protocol/records/control.ts";

/** The fields of a batch header. Offsets are inclusive; timestamps are in ms since 1970. */
export interface BatchHeader {
  readonly position: number;
  readonly sizeBytes: number;
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly recordsCount: number;
  readonly leaderEpoch: number;
  readonly timestampType: batch.TimestampType;
  readonly baseTimestamp: Int64;
  readonly maxTimestamp: Int64;
  readonly compression: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly baseSequence: number;
  readonly isTransactional: boolean;
  readonly isControl: boolean;
  readonly hasDeleteHorizon: boolean;
  /** How a transaction ended, if the batch is its marker. */
  readonly marker: "commit" | "abort" | null;
}

/** Reads the header of the complete, valid batch in `bytes`. `position` is its byte position in the file. */
export function batchHeader(bytes: Uint8Array, position: number): BatchHeader {
  return {
    position,
    sizeBytes: batch.sizeInBytes(bytes),
    baseOffset: batch.baseOffset(bytes),
    lastOffset: batch.lastOffset(bytes),
    recordsCount: batch.recordsCount(bytes),
    leaderEpoch: batch.leaderEpoch(bytes),
    timestampType: batch.timestampTypeOf(bytes),
    baseTimestamp: batch.baseTimestamp(bytes),
    maxTimestamp: batch.maxTimestamp(bytes),
    compression: compressionName(batch.compressionOf(bytes)) ?? `unknown (${batch.compressionOf(bytes)})`,
    producerId: batch.producerId(bytes),
    producerEpoch: batch.producerEpoch(bytes),
    baseSequence: batch.baseSequence(bytes),
    isTransactional: batch.isTransactional(bytes),
    isControl: batch.isControl(bytes),
    hasDeleteHorizon: batch.hasDeleteHorizon(bytes),
    marker: readEndTransactionMarker(bytes)?.result ?? null,
  };
}
