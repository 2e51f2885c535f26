/** What the copy of a partition makes of a source that compacts, truncates, or sends nonsense. */

import assert from "node:assert/strict";
import { PartitionCopy } from "../../../../lib/admin/import_kafka/from_cluster/partition_copy.ts";
import { ProducerIdMap } from "../../../../lib/admin/import_kafka/from_cluster/producer_ids.ts";
import type { Fetched } from "../../../../lib/admin/import_kafka/from_cluster/source.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { effectiveSettings } from "../../../../lib/config/topic_config.ts";
import { setBaseOffset, setLeaderEpoch } from "../../../../lib/protocol/records/batch.ts";
import { concatenate } from "../../../../lib/protocol/records/concatenate.ts";
import { buildEndTransactionMarker } from "../../../../lib/protocol/records/control.ts";
import { type BatchInput, buildBatch } from "../../../../lib/protocol/records/record.ts";
import { logConfigOf } from "../../../../lib/storage/log/log_config.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { ManualClock } from "../../storage/support.ts";

const DELETE_RETENTION_MS = 1000;

function batch(baseOffset: number, more: Partial<BatchInput> = {}): Uint8Array {
  return buildBatch({ baseOffset, leaderEpoch: 0, timestamp: 1, records: [{ key: "k", value: "v" }], ...more });
}

/** An empty copy, which is never flushed. */
function newCopy({ compacts }: { readonly compacts: boolean }) {
  const clock = new ManualClock();
  const defaults = logConfigOf(effectiveSettings(new Map(), BrokerConfig.of()), BrokerConfig.of());
  const config = () => ({ ...defaults, compacts, deleteRetentionMs: DELETE_RETENTION_MS });
  const options = { disk: realDisk, clock, folder: "", config, newPrefix: () => "", note() {} };
  const source = { topic: "t", topicId: "", partition: 0, leaderId: 0, leaderEpoch: 0 };
  const copy = new PartitionCopy({ ...options, producerIds: new ProducerIdMap([]) }, source);
  copy.beginAt(0);
  const take = (highWatermark: number, ...batches: Uint8Array[]) =>
    copy.takeFetched({ records: concatenate(batches), highWatermark, logStartOffset: 0 } as Fetched, clock.wallMs());
  /** Reads a log with these offsets and the end 10 from its start, with a pause after the first batch. */
  const pass = (pauseMs: number, [first, ...rest]: number[]) => {
    copy.beginAt(0);
    take(10, batch(first));
    clock.advance(pauseMs);
    take(10, ...rest.map((offset) => batch(offset)));
  };
  return { copy, clock, take, pass };
}

Deno.test("An import copies a compacted partition once if no tombstone can have expired meanwhile", () => {
  for (const [pauseMs, offsets] of [[DELETE_RETENTION_MS, [0, 9]], [1e6, [7, 8, 9]]] as const) {
    const { copy, pass } = newCopy({ compacts: true });
    pass(pauseMs, [...offsets]);
    assert.deepEqual([copy.hasReachedGoal, copy.log.endOffset], [true, 10]);
  }
});

Deno.test("A compacted copy slower than delete.retention.ms is repeated until two passes agree, or fails", () => {
  const slowMs = DELETE_RETENTION_MS + 1;
  const settling = newCopy({ compacts: true });
  for (const offsets of [[0, 4, 9], [4, 9]]) {
    settling.pass(slowMs, offsets);
    assert.deepEqual([settling.copy.hasReachedGoal, settling.copy.log.endOffset], [false, 0]);
  }
  settling.pass(slowMs, [4, 9]);
  assert.ok(settling.copy.hasReachedGoal);

  const changing = newCopy({ compacts: true });
  for (const offsets of [[0, 2, 4, 9], [2, 4, 9], [4, 9]]) changing.pass(slowMs, offsets);
  assert.ok(!changing.copy.hasReachedGoal);
  assert.match(changing.copy.problem!.text, /raise delete\.retention\.ms/);
});

Deno.test("An import that keeps up with a compacted partition does not restart its copy", () => {
  const { copy, clock, take } = newCopy({ compacts: true });
  for (let offset = 0; offset < 20; offset += 2) {
    take(offset + 1, batch(offset));
    clock.advance(DELETE_RETENTION_MS);
  }
  assert.equal(copy.log.endOffset, 19);
});

Deno.test("An import restarts a compacted partition's copy at three times the size of the source or last pass", () => {
  const records = [{ key: "k", value: new Uint8Array(400_000) }];
  const cases = [[true, undefined, 0], [true, 500_000, 0], [true, 600_000, 4], [false, 1, 4]] as const;
  for (const [compacts, sourceBytes, endOffset] of cases) {
    const { copy, take } = newCopy({ compacts });
    for (let offset = 0; offset < 4; offset++) {
      assert.equal(copy.log.endOffset, offset);
      take(offset + 1, batch(offset, { records }));
      copy.restartIfOversized(sourceBytes);
    }
    assert.equal(copy.log.endOffset, endOffset);
  }
});

Deno.test("A diverged copy is truncated to the last common leader epoch, which reopens transactions", () => {
  const { copy, take } = newCopy({ compacts: false });
  const producer = { producerId: 7, producerEpoch: 0 };
  const marker = buildEndTransactionMarker({ ...producer, result: "commit", coordinatorEpoch: 0 }, 1);
  setBaseOffset(marker, 0, 1);
  setLeaderEpoch(marker, 0, 2);
  take(3, batch(0, { ...producer, baseSequence: 0, isTransactional: true }), marker, batch(2, { leaderEpoch: 4 }));
  assert.deepEqual(copy.log.openProducerIds, []);
  // The source has never had the epochs 2 and 4, and its epoch 1 is longer than the copy.
  copy.takeEpochEnd({ leaderEpoch: 1, endOffset: 50 });
  assert.deepEqual([copy.log.endOffset, copy.log.openProducerIds, copy.phase], [1, [7], "locating"]);
});

Deno.test("An import rejects a batch with a wrong CRC, offset or format, and keeps the earlier batches", () => {
  const wrong = [
    [batch(1).with(66, 0xff), /damaged batch at offset 1/],
    [batch(0), /damaged batch at offset 1/],
    [batch(2 ** 20), /damaged batch at offset 1/],
    [batch(1).with(16, 1), /before Kafka 0\.11/],
  ] as const;
  for (const [bytes, message] of wrong) {
    const { copy, take } = newCopy({ compacts: false });
    take(3, batch(0), bytes, batch(2));
    assert.match(copy.problem!.text, message);
    assert.deepEqual([copy.log.endOffset, copy.hasReachedGoal], [1, false]);
  }
});

Deno.test("ProducerIdMap keeps Kafka's producer IDs, and maps those of another kaas reversibly below 2^39", () => {
  const ids = new ProducerIdMap([]);
  const sourceIds = [-1, 0, 2 ** 38 - 1, 2 ** 38 + 5, 2 ** 40 + 5, 2 ** 41 + 5, 2 ** 53 - 1];
  const imported = sourceIds.map((id) => ids.imported(id));
  assert.deepEqual(imported.slice(0, 3), sourceIds.slice(0, 3));
  assert.ok(imported.every((id) => id < 2 ** 39));
  const resumed = new ProducerIdMap([...ids.blocks]);
  assert.deepEqual(imported.map((id) => resumed.atSource(id)), sourceIds);
});
