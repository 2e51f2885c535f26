/** What the tests of compaction share. */

import assert from "node:assert/strict";
import { buildBatch, type RecordInput } from "../../../../lib/protocol/records/record.ts";
import type { CleaningOptions } from "../../../../lib/storage/compaction/cleaner.ts";
import { inlineCleaner } from "../../../../lib/storage/compaction/cleaning_task.ts";
import { defaultLogConfig, type LogConfig } from "../../../../lib/storage/log/log_config.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { produce } from "../support.ts";

/** Segments of two of the batches that `put` makes. */
export const compacting = { deletes: false, compacts: true, segmentBytes: 700, indexIntervalBytes: 1 };
export const value = "v".repeat(200);

export const options: CleaningOptions = {
  dedupeBytes: 100_000,
  loadFactor: 0.9,
  ioBufferBytes: 100_000,
  executor: inlineCleaner({ moved: () => {}, isDue: () => false, pause: () => Promise.resolve() }),
  mayChange: () => true,
};

export function configOf(config: Partial<LogConfig>): LogConfig {
  return { ...defaultLogConfig, ...compacting, ...config };
}

export function batchOf(key: string, record: Partial<RecordInput> = {}): Uint8Array {
  return buildBatch({ records: [{ key, value, timestamp: 1_000, ...record }] });
}

export async function put(log: PartitionLog, ...keys: string[]): Promise<void> {
  for (const key of keys) await produce(log, batchOf(key));
}

export async function clean(log: PartitionLog, changed: Partial<CleaningOptions> = {}) {
  const outcome = await log.clean({ ...options, ...changed });
  assert.equal(outcome.kind, "cleaned", JSON.stringify(outcome));
  return outcome.kind === "cleaned" ? outcome : assert.fail();
}
