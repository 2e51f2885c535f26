/** What a topic must hold, and the comparison with what a `read_committed` consumer gets. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { checkBatch, nextOffset } from "../../../../lib/protocol/records/batch.ts";
import { batchesOf, fetchedRecords, type WireClient } from "../../../support/brokers/wire_broker.ts";
import { committedBatches } from "../../../support/clients/committed_values.ts";
import { until } from "../../../support/processes/broker_process.ts";

export interface ModelRecord {
  readonly offset: number;
  readonly key: string;
  readonly value: string;
}

/** A topic of one partition. */
export interface TopicModel {
  readonly name: string;
  readonly kind: "plain" | "tiered" | "compacted";
  startOffset: number;
  /** The committed records, including those that compaction may remove. */
  records: ModelRecord[];
}

/** Consumers retry these errors without telling their application. */
const PAUSES: readonly number[] = [ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.KAFKA_STORAGE_ERROR];
const decoder = new TextDecoder();

/** @param isReported whether kaas has said that a record is lost */
export async function assertHolds(wire: WireClient, topic: TopicModel, isReported = (_offset: number) => false) {
  const served = topic.records.filter(({ offset }) => offset >= topic.startOffset);
  const required = new Set(topic.kind === "compacted" ? new Map(served.map((one) => [one.key, one])).values() : served);
  let { startOffset } = topic;
  while (isReported(startOffset)) startOffset++;
  const found = await read(wire, topic.name, startOffset);
  const offsets = new Set(found.map(({ offset }) => offset));
  const expected = served.filter((one) => offsets.has(one.offset) || (required.has(one) && !isReported(one.offset)));
  assert.deepEqual(found, expected, `${topic.name} has ${[...offsets]} for ${expected.map(({ offset }) => offset)}`);
}

async function read(wire: WireClient, topic: string, startOffset: number): Promise<ModelRecord[]> {
  const found: ModelRecord[] = [];
  let offset = startOffset;
  await until(async () => {
    for (;;) {
      const fetched = await wire.fetch(topic, offset, { isolationLevel: 1 });
      if (PAUSES.includes(fetched.errorCode)) return false;
      assert.equal(fetched.errorCode, ErrorCode.NONE, `${topic} gives error ${fetched.errorCode} at offset ${offset}`);
      const batches = batchesOf(fetched.records);
      if (batches.length === 0) return offset === fetched.highWatermark;
      assert.ok(batches.every((batch) => checkBatch(batch, 0) === "whole"), `${topic} has a wrong CRC after ${offset}`);
      for (const record of committedBatches(fetched).flatMap(fetchedRecords)) {
        const { key, value } = record;
        if (record.offset >= offset) {
          found.push({ offset: record.offset, key: decoder.decode(key ?? undefined), value: decoder.decode(value!) });
        }
      }
      offset = nextOffset(batches.at(-1)!);
    }
  }, `the records of ${topic}`);
  return found;
}
