/**
 * A program that prints the bytes of heap that a partition takes, once eight producers have filled their windows. It needs
 * `--v8-flags=--expose-gc`.
 */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { getHeapStatistics } from "node:v8";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { WINDOW_BATCHES } from "../../../lib/storage/side_files/producer_table.ts";
import { until } from "../processes/broker_process.ts";
import { WireBroker } from "./wire_broker.ts";

const PARTITIONS = 1000;
const PRODUCERS = 8;

await using wire = await WireBroker.start();

async function heapAfterFilling(topic: string): Promise<number> {
  await wire.createTopic(topic, {}, PARTITIONS);
  for (let baseSequence = 0; baseSequence < WINDOW_BATCHES; baseSequence++) {
    for (let producerId = 0; producerId < PRODUCERS; producerId++) {
      const records = [{ value: new Uint8Array(1000) }];
      const batch = buildBatch({ records, timestamp: Date.now(), producerId, producerEpoch: 0, baseSequence });
      const input = wire.produceInput(topic, { ...Array(PARTITIONS).fill(batch) }, { timeoutMs: 60_000 });
      await until(async () => {
        const { responses } = await wire.client.call(produceRequest, produceResponse, 12, input);
        return responses[0].partitionResponses.every(({ errorCode }) => errorCode === ErrorCode.NONE);
      }, "all partitions to take a batch");
    }
  }
  assert.equal((await wire.listOffset(topic, -1)).offset, PRODUCERS * WINDOW_BATCHES);
  // What the last requests hold is freed only in later turns.
  for (let round = 0; round < 3; round++) await sleep(300).then(() => Reflect.get(globalThis, "gc")());
  return getHeapStatistics().used_heap_size;
}

// The first topic pays for the compiled code.
const before = await heapAfterFilling("first");
console.log(Math.round((await heapAfterFilling("second") - before) / PARTITIONS));
