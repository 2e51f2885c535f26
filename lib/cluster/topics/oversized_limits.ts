/** Warns of size limits that Kafka would honor, but that are above kaas's bound on batches. */

import type { Logger } from "../../base/observability/logger.ts";
import { MAX_BATCH_BYTES } from "../../storage/segment/batch_scan.ts";

/** Warns if `bytes`, the value of a broker's or a topic's setting, cannot take full effect. */
export function warnIfOversized(logger: Logger, setting: string, bytes: number, topic?: string): void {
  if (bytes <= MAX_BATCH_BYTES) return;
  const fields = { ...topic !== undefined && { topic }, bytes, boundBytes: MAX_BATCH_BYTES };
  logger.warn(`${setting} is above the bound on batches, which applies instead`, fields);
}
