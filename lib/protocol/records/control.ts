/**
 * Control batches: the markers that end a transaction in a partition (KIP-98).
 *
 * A control batch holds one record: key = version int16, type int16 (0 abort, 1 commit); value = version int16,
 * coordinator epoch int32. Readers accept later versions, which only append fields.
 */
import { ErrorCode } from "../../base/errors.ts";
import {
  HEADER_BYTES,
  isControl,
  producerEpoch,
  producerId,
  readInt16,
  readInt32,
  writeInt16,
  writeInt32,
} from "./batch.ts";
import { RecordsFault } from "./fault.ts";
import { buildBatch, openRecords } from "./record.ts";

/** How a transaction ended. */
export type TransactionResult = "abort" | "commit";

/** The end of one producer's transaction in one partition. */
export interface EndTransactionMarker {
  result: TransactionResult;
  producerId: number;
  producerEpoch: number;
  /** Epoch of the transaction coordinator that ended the transaction. */
  coordinatorEpoch: number;
}

/** A marker as a coordinator sends it. */
export interface SentMarker extends EndTransactionMarker {
  /** Whether `producerEpoch` is above the epoch of the transaction that the marker ends (KIP-1228). */
  bumpsEpoch: boolean;
  /** When the outcome was decided, in wall-clock ms: the marker's timestamp in all partitions. Default: on arrival. */
  decidedMs?: number | undefined;
}

/** Producer epochs are int16. */
export const MAX_PRODUCER_EPOCH = 32767;

/** What a partition or group shard knows about a producer. */
export interface ProducerStatus {
  readonly producerEpoch: number;
  /** Of the last marker; −1 if there was none. */
  readonly coordinatorEpoch: number;
  /** Whether a transaction is open here. */
  readonly isOpen: boolean;
}

const UNKNOWN_PRODUCER: ProducerStatus = { producerEpoch: -1, coordinatorEpoch: -1, isOpen: false };

/** Returns the error for a marker that comes too late, and could end a later transaction than its own; else NONE. */
export function markerRefusal(marker: Omit<SentMarker, "result">, known = UNKNOWN_PRODUCER): ErrorCode {
  const { producerEpoch, coordinatorEpoch, bumpsEpoch } = marker;
  const nextHasBegun = bumpsEpoch && known.isOpen && producerEpoch === known.producerEpoch &&
    producerEpoch < MAX_PRODUCER_EPOCH;
  if (producerEpoch < known.producerEpoch || nextHasBegun) return ErrorCode.INVALID_PRODUCER_EPOCH;
  return coordinatorEpoch < known.coordinatorEpoch ? ErrorCode.TRANSACTION_COORDINATOR_FENCED : ErrorCode.NONE;
}

const ABORT = 0;
const COMMIT = 1;
const KEY_BYTES = 4;
const VALUE_BYTES = 6;
/** Limit on the decompressed size of a control batch. */
const MAX_MARKER_BYTES = 4096;

/** Builds the control batch that ends a transaction; the append stamps offset and leader epoch. */
export function buildEndTransactionMarker(marker: EndTransactionMarker, timestampMs: number): Uint8Array {
  const key = new Uint8Array(KEY_BYTES);
  writeInt16(key, 2, marker.result === "commit" ? COMMIT : ABORT);
  const value = new Uint8Array(VALUE_BYTES);
  writeInt32(value, 2, marker.coordinatorEpoch);
  return buildBatch({
    records: [{ timestamp: timestampMs, key, value }],
    producerId: marker.producerId,
    producerEpoch: marker.producerEpoch,
    isTransactional: true,
    isControl: true,
  });
}

/**
 * Reads the transaction marker at `start`. Returns null if the batch is not a control batch, holds another type of
 * control record (readers skip those), or was emptied by compaction.
 */
export function readEndTransactionMarker(bytes: Uint8Array, start = 0): EndTransactionMarker | null {
  if (bytes.length - start < HEADER_BYTES || !isControl(bytes, start)) return null;
  const cursor = openRecords(bytes, start, MAX_MARKER_BYTES);
  if (cursor instanceof RecordsFault || !cursor.next()) return null;
  if (cursor.keyLength < KEY_BYTES || cursor.valueLength < VALUE_BYTES) return null;
  const type = readInt16(cursor.bytes, cursor.keyStart + 2);
  if (type !== ABORT && type !== COMMIT) return null;
  return {
    result: type === COMMIT ? "commit" : "abort",
    producerId: producerId(bytes, start),
    producerEpoch: producerEpoch(bytes, start),
    coordinatorEpoch: readInt32(cursor.bytes, cursor.valueStart + 2),
  };
}
