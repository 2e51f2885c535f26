/** Work on the records of batches: here where it is short, else on a real thread. */

import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { MemoryPool } from "../../../../lib/base/memory_budget.ts";
import { BatchThread } from "../../../../lib/broker/partitions/batch_thread.ts";
import { Compression, compressionOf } from "../../../../lib/protocol/records/batch.ts";
import { RecordsFault } from "../../../../lib/protocol/records/fault.ts";
import type { PrepareBatchParams } from "../../../../lib/protocol/records/prepare_batch.ts";
import { buildBatch, recordsOf } from "../../../../lib/protocol/records/record.ts";
import { produceRules } from "../../protocol/records/golden.ts";

const MODULE = new URL("../../../support/processes/thread.ts", import.meta.url).href;
const { nowMs } = produceRules;
const preparation: PrepareBatchParams = { rules: { ...produceRules, requiresKeys: true }, recompression: null };

/** A small batch with 3 MB of values, and records from `nowMs` on. */
function packed(compression: Compression, { lastKey = "c" as string | null } = {}): Uint8Array {
  const value = new Uint8Array(1_000_000);
  const keys = ["a", "b", lastKey];
  return buildBatch({ compression, records: keys.map((key, at) => ({ key, value, timestamp: nowMs + at })) });
}

async function withWork(run: (work: BatchThread) => Promise<void>, module: string | null = MODULE): Promise<void> {
  const work = new BatchThread({ module, clock: systemClock, memory: new MemoryPool(64 << 20) });
  try {
    await run(work);
  } finally {
    work.close();
  }
}

Deno.test("BatchThread processes a small batch synchronously", async () => {
  await withWork((work) => {
    const records = buildBatch({ compression: Compression.lz4, records: [{ key: "k", value: "v", timestamp: nowMs }] });
    assert.deepEqual(work.run("prepare", [records, preparation]), { kind: "valid", batch: records });
    assert.deepEqual(work.run("findByTime", [records, { timestampMs: nowMs, fromOffset: 0 }]), {
      offset: 0,
      timestamp: nowMs,
    });
    return Promise.resolve();
  });
});

for (const codec of ["gzip", "snappy", "lz4", "zstd"] as const) {
  Deno.test(`BatchThread gives the same results for a large ${codec} batch on its thread as inline`, async () => {
    // A view into more: the thread gets the batch alone.
    const batch = packed(Compression[codec]);
    const records = new Uint8Array(batch.length + 20).subarray(20);
    records.set(batch);
    const outcomes = (work: BatchThread) => [
      work.run("prepare", [records, preparation]),
      work.run("prepare", [packed(Compression[codec], { lastKey: null }), preparation]),
      work.run("findByTime", [records, { timestampMs: nowMs + 1, fromOffset: 0 }]),
      work.run("findByTime", [records, { timestampMs: null, fromOffset: 0 }]),
      work.run("downConvert", [records, 1, 1]),
    ];
    await withWork(async (there) => {
      const promised = outcomes(there);
      // Old clients cannot read zstd, whatever its size.
      const isAtOnce = (at: number) => codec === "zstd" && at === 4;
      promised.forEach((outcome, at) => assert.equal(outcome instanceof Promise, !isAtOnce(at), `outcome ${at}`));
      await withWork(async (here) => assert.deepEqual(await Promise.all(promised), outcomes(here)), null);
      const [prepared, refused, first, newest] = await Promise.all(promised) as { kind?: string; offset?: number }[];
      assert.deepEqual([prepared.kind, refused.kind, first.offset, newest.offset], ["valid", "refused", 1, 2]);
    });
  });
}

Deno.test("BatchThread recompresses a large batch with the topic's codec", async () => {
  await withWork(async (work) => {
    const records = packed(Compression.gzip);
    const recompression = { codec: Compression.zstd, level: 1 };
    const outcome = await work.run("prepare", [records, { ...preparation, recompression }]);
    assert.ok(outcome.kind === "valid");
    assert.equal(compressionOf(outcome.batch), Compression.zstd);
    assert.deepEqual(recordsOf(outcome.batch), recordsOf(records));
  });
});

Deno.test("BatchThread returns INVALID_RECORD from its thread for a malformed large batch", async () => {
  await withWork(async (work) => {
    // Bytes behind the last record, which are seen when all is unpacked.
    const records = packed(Compression.gzip);
    records[60] = 2;
    const fault = await work.run("findByTime", [records, { timestampMs: null, fromOffset: 0 }]);
    assert.ok(fault instanceof RecordsFault);
    assert.deepEqual([fault.errorCode, /left over/.test(fault.message)], [ErrorCode.INVALID_RECORD, true]);
  });
});

Deno.test("BatchThread fails the pending call when its thread dies, and starts a new thread for the next", async () => {
  const query = { timestampMs: null, fromOffset: 0 };
  await withWork(async (work) => {
    for (let i = 0; i < 2; i++) {
      await assert.rejects(
        async () => await work.run("findByTime", [packed(Compression.gzip), query]),
        /failed: .*broken/,
      );
    }
  }, `data:text/javascript,throw new Error("broken")`);
  await withWork(async (work) => {
    const lost = work.run("findByTime", [packed(Compression.gzip), query]) as Promise<unknown>;
    work.close();
    await assert.rejects(lost, /was terminated/);
    assert.deepEqual(await work.run("findByTime", [packed(Compression.gzip), query]), {
      offset: 2,
      timestamp: nowMs + 2,
    });
  });
});

Deno.test("BatchThread runs calls in order, skips cancelled ones, and rejects them when its queue is full", async () => {
  const query = { timestampMs: null, fromOffset: 0 };
  const found = { offset: 2, timestamp: nowMs + 2 };
  await withWork(async (work) => {
    const order: string[] = [];
    const wait = (name: string, batch: Uint8Array, isWanted = () => true) =>
      Promise.resolve(work.run("findByTime", [batch, query], isWanted)).finally(() => order.push(name));
    const large = new Uint8Array(40 * 1024 * 1024);
    large.set(packed(Compression.gzip));
    const first = wait("first", large);
    const unwanted = wait("unwanted", packed(Compression.gzip), () => false);
    const tooMuch = wait("too much", large);
    const last = wait("last", packed(Compression.gzip));
    await assert.rejects(tooMuch, /too many large batches queued/);
    await assert.rejects(unwanted, /request cancelled/);
    assert.deepEqual([await first, await last], [found, found]);
    assert.deepEqual(order, ["too much", "first", "unwanted", "last"]);
    assert.deepEqual(await work.run("findByTime", [large, query]), found, "there is room again");
  });
});

Deno.test("BatchThread's limit on decompressed size applies to produced batches, not to stored ones", async () => {
  for (const [maxBytes, hasThread] of [[4 << 20, false], [8 << 20, true]] as const) {
    const work = new BatchThread({ module: MODULE, clock: systemClock, maxProducedBytes: maxBytes });
    using _ = { [Symbol.dispose]: () => work.close() };
    const [fitting, excessive] = [maxBytes - 100, maxBytes].map((bytes) =>
      buildBatch({
        compression: Compression.lz4,
        records: [{ key: "k", value: new Uint8Array(bytes), timestamp: nowMs }],
      })
    );
    const preparing = work.run("prepare", [fitting, preparation]);
    assert.equal(preparing instanceof Promise, hasThread);
    assert.equal((await preparing).kind, "valid");
    assert.equal((await work.run("prepare", [excessive, preparation])).kind, "refused");
    assert.ok(!(await work.run("summarize", [excessive]) instanceof RecordsFault));
  }
});
