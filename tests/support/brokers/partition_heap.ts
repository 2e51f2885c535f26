/**
 * A program that prints the bytes of heap that a partition takes, once eight producers have filled their windows. It needs
 * V8's `--expose-gc`. It measures what the topic's deletion frees, because the heap also grows by compiled code.
 */

import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { getHeapSpaceStatistics } from "node:v8";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../lib/protocol/messages/delete_topics.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { WINDOW_BATCHES } from "../../../lib/storage/side_files/producer_table.ts";
import { WAL_FOLDER } from "../../../lib/volume/layout.ts";
import { until } from "../processes/broker_process.ts";
import { WireBroker } from "./wire_broker.ts";

const PARTITIONS = 1000;
const PRODUCERS = 8;

async function heapBytes(): Promise<number> {
  // What the last requests hold is freed only in later turns.
  for (let round = 0; round < 3; round++) await sleep(300).then(() => Reflect.get(globalThis, "gc")());
  return getHeapSpaceStatistics().find((space) => space.space_name === "old_space")!.space_used_size;
}

// Small buffers keep few records in memory. Those have a budget that all partitions share.
await using wire = await WireBroker.start({ "buffer.memory.max.bytes": 48 * 1024 * 1024 });
await wire.createTopic("wide", {}, PARTITIONS);
for (let baseSequence = 0; baseSequence < WINDOW_BATCHES; baseSequence++) {
  for (let producerId = 0; producerId < PRODUCERS; producerId++) {
    const records = [{ value: new Uint8Array(200) }];
    const batch = buildBatch({ records, timestamp: Date.now(), producerId, producerEpoch: 0, baseSequence });
    const input = wire.produceInput("wide", { ...Array(PARTITIONS).fill(batch) }, { timeoutMs: 60_000 });
    await until(
      async () => {
        const { responses } = await wire.client.call(produceRequest, produceResponse, 12, input);
        return responses[0].partitionResponses.every(({ errorCode }) => errorCode === ErrorCode.NONE);
      },
      "all partitions to take a batch",
      120_000,
    );
  }
}
assert.equal((await wire.listOffset("wide", -1)).offset, PRODUCERS * WINDOW_BATCHES);
// A write-back that is under way would count too, by up to a tenth.
const walFolder = `${wire.folder}/${WAL_FOLDER}`;
const hasEntries = (name) => name.endsWith(".wal") && statSync(`${walFolder}/${name}`, { throwIfNoEntry: false })?.size;
await until(() => !readdirSync(walFolder, { recursive: true }).some(hasEntries), "the write-back", 120_000);
const withTopic = await heapBytes();
await wire.client.call(deleteTopicsRequest, deleteTopicsResponse, 5, {
  topics: [],
  topicNames: ["wide"],
  timeoutMs: 120_000,
});
console.log(Math.round((withTopic - await heapBytes()) / PARTITIONS));
