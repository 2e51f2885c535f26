/**
 * Turns a producer's records for one partition into the batch to append: validates them, converts old formats, and
 * recompresses if the topic sets a codec. In the common case the producer's bytes are used without copying.
 */

import { ErrorCode } from "../../base/errors.ts";
import { compressionOf } from "./batch.ts";
import { MAX_UNPACKED_BYTES } from "./compression.ts";
import { upConvert } from "./legacy.ts";
import { recompressBatch, type Recompression } from "./rewrite.ts";
import {
  type ProducedOutcome,
  type ProduceRules,
  RECORD_BATCHES_SINCE,
  refused,
  refusedBy,
  validateProduced,
} from "./validate.ts";

/** Parameters of {@link prepareBatch}. Plain data, so they can be sent to a helper thread. */
export interface PrepareBatchParams {
  readonly rules: ProduceRules;
  /** Null where the topic keeps the producer's codec. */
  readonly recompression: Recompression | null;
}

/** Returns the batch to append, or a refusal. `maxUnpackedBytes` applies if records must be decompressed. */
export function prepareBatch(
  records: Uint8Array | null,
  { rules, recompression }: PrepareBatchParams,
  maxUnpackedBytes: number = MAX_UNPACKED_BYTES,
): ProducedOutcome {
  const outcome = rules.apiVersion < RECORD_BATCHES_SINCE
    ? upConvert(records, rules, maxUnpackedBytes)
    : validateProduced(records, rules, maxUnpackedBytes);
  if (outcome.kind === "refused") return outcome;
  if (recompression === null || recompression.codec === compressionOf(outcome.batch)) return outcome;
  const recompressed = recompressBatch(outcome.batch, 0, recompression, maxUnpackedBytes);
  if (!(recompressed instanceof Uint8Array)) return refusedBy(recompressed);
  if (recompressed.length > rules.maxMessageBytes) {
    return refused(
      ErrorCode.MESSAGE_TOO_LARGE,
      `The batch for ${rules.partition} takes ${recompressed.length} bytes in the topic's compression.type, ` +
        `more than the ${rules.maxMessageBytes} that max.message.bytes allows`,
    );
  }
  return { kind: "valid", batch: recompressed };
}
