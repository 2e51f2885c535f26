/** Error values for invalid records from a client or from disk. Imports only the error codes. */
import { ErrorCode } from "../../base/errors.ts";

/** Name of a compression kind, as in Kafka's `CompressionType`. */
export type CompressionName = "none" | "gzip" | "snappy" | "lz4" | "zstd";

/** Describes invalid records: the Kafka error code and message for the response. */
export class RecordsFault {
  /** @param isTooLarge whether size is the only known problem, so a retry with a higher limit may succeed */
  constructor(readonly errorCode: ErrorCode, readonly message: string, readonly isTooLarge = false) {}
}

/** Returns the fault for input that decompresses to more than `maxBytes`. */
export function tooLarge(maxBytes: number): RecordsFault {
  return new RecordsFault(
    ErrorCode.INVALID_RECORD,
    `Compressed records decompress to more than ${maxBytes} bytes`,
    true,
  );
}

/** Returns the fault for malformed compressed data. */
export function malformed(codec: CompressionName, what: string): RecordsFault {
  return new RecordsFault(ErrorCode.INVALID_RECORD, `Malformed ${codec} data: ${what}`);
}
