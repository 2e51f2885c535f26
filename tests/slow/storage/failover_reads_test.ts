/** Counts the bytes that a successor reads until it has served all partitions of a crashed broker, at the real budget. */

import assert from "node:assert/strict";
import { SCAN_BUDGET_BYTES } from "../../../lib/storage/checkpoint_scheduler.ts";
import { WAL_LIMITS } from "../../../lib/storage/wal/write_ahead_log.ts";
import { append, batchOf, batchOfBytes, numbers, offsetsOf, produce } from "../../quick/storage/support.ts";
import { type BrokerStorage, openStorage } from "../../support/brokers/broker_storage.ts";
import { addTopic } from "../../support/brokers/cluster_state.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";
import { intercept } from "../../support/volumes/intercept.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { unsyncedDisk } from "../../support/volumes/unsynced_disk.ts";

const MB = 1_000_000;

class Site {
  readonly #clock = new SimulatedClock();
  #epoch = 0;
  #callsInFlight = 0;
  readBytes = 0;
  indexBytesWritten = 0;
  broker!: BrokerStorage;

  constructor(private readonly folder: string, private readonly partitionCount: number) {}

  get logs() {
    return Array.from(this.broker.partitions.all(), ({ openLog }) => openLog!);
  }

  async start(): Promise<void> {
    const epoch = ++this.#epoch;
    const disk = this.#counting(unsyncedDisk);
    const broker = await openStorage({ disk, clock: this.#clock, dataFolders: [this.folder], epoch, nodeId: epoch });
    this.broker = broker;
    if (epoch === 1) await addTopic(broker, "t", this.partitionCount);
    await Promise.all(numbers(0, this.partitionCount).map((index) => broker.lead("t", index, epoch).opened()));
  }

  async crash(): Promise<void> {
    await Promise.all([this.broker.partitions.abandonAll(), this.broker.wals.sessionLost()]);
    assert.equal(this.broker.checkpoints.uncheckpointedBytes, 0);
  }

  /** Returns the bytes that the successor has read when each partition has acknowledged a record. */
  async failOver(): Promise<number> {
    const endOffsets = this.logs.map(({ highWatermark }) => highWatermark);
    const { uncheckpointedBytes } = this.broker.checkpoints;
    await this.crash();
    this.readBytes = 0;
    await this.start();
    assert.deepEqual(this.logs.map(({ highWatermark }) => highWatermark), endOffsets);
    assert.equal(this.logs.reduce((sum, { report }) => sum + report.scannedBytes, 0), uncheckpointedBytes);
    await this.#during(Promise.all(this.logs.map((log) => produce(log, batchOf(1)))));
    return this.readBytes;
  }

  /** Every 100 ms, each partition gets `perStep` batches, until the broker has taken `totalBytes`. */
  async write({ totalBytes, batchBytes, perStep = 1 }: { totalBytes: number; batchBytes: number; perStep?: number }) {
    for (let bytes = 0; bytes < totalBytes; bytes += this.partitionCount * perStep * batchBytes) {
      for (let count = 0; count < perStep; count++) {
        const batch = batchOfBytes(batchBytes, { timestamp: this.logs[0].logEndOffset });
        for (const log of this.logs) append(log, batch);
      }
      await this.#during(Promise.all(this.logs.map((log) => log.durable(log.logEndOffset))));
      await this.pass(100);
    }
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 100) {
      this.#clock.advance(100);
      await this.#settle();
    }
  }

  async #during(work: Promise<unknown>): Promise<void> {
    let isDone = false;
    void work.finally(() => isDone = true);
    await this.#settle();
    while (!isDone) await this.pass(100);
  }

  async #settle(): Promise<void> {
    do await new Promise((resolve) => setTimeout(resolve)); while (this.#callsInFlight > 0);
  }

  #counting<T extends object>(target: T): T {
    return intercept(target, async ({ name, args, proceed }) => {
      this.#callsInFlight++;
      const result = await proceed().finally(() => this.#callsInFlight--);
      if (name === "read") this.readBytes += result as number;
      if (name === "readFile") this.readBytes += (result as Uint8Array).length;
      const isIndex = "path" in target && String(target.path).includes("index.");
      if (name === "write" && isIndex) this.indexBytesWritten += (args[1] as Uint8Array).length;
      return name === "open" ? this.#counting(result as object) : result;
    });
  }
}

function siteTest(name: string, partitionCount: number, test: (site: Site) => Promise<void>): void {
  Deno.test(name, async () => {
    using folder = temporaryFolder();
    const site = new Site(`${folder.path}/data`, partitionCount);
    await site.start();
    await test(site).finally(() => site.crash());
  });
}

function assertAtMost(bytes: number, limit: number): void {
  assert.ok(bytes <= limit, `${bytes} bytes, but at most ${limit} are expected`);
}

siteTest("A failover after large batches reads only the budget, also in two crashes in a row", 50, async (site) => {
  for (const totalBytes of [600 * MB, 150 * MB, 0]) {
    await site.write({ totalBytes, batchBytes: MB / 2 });
    assertAtMost(site.broker.checkpoints.uncheckpointedBytes, SCAN_BUDGET_BYTES);
    // The last write of each log is read twice, to be synced again.
    assertAtMost(await site.failOver(), SCAN_BUDGET_BYTES + 30 * MB);
  }
  await site.pass(3000);
  assertAtMost(await site.failOver(), MB);
});

siteTest("A failover after small keyed batches reads only the budget and the write-ahead log", 200, async (site) => {
  await site.write({ totalBytes: 500 * MB, batchBytes: 2000, perStep: 10 });
  assert.ok(site.broker.wals.current.values().some(({ sizeBytes }) => sizeBytes > 0));
  // If the crash comes just after a new set has begun, the successor reads about three and a half sets' worth.
  assertAtMost(await site.failOver(), SCAN_BUDGET_BYTES + 3.75 * WAL_LIMITS.minSetBytes);
});

siteTest("A failover of a quiet broker reads no records", 50, async (site) => {
  await site.write({ totalBytes: 150 * MB, batchBytes: MB });
  await site.pass(35_000);
  assertAtMost(await site.failOver(), 50 * 70_000);
});

siteTest("Neither a failover nor a consumer at the end reads the indexes of a segment of 1 GiB", 1, async (site) => {
  await site.write({ totalBytes: 1040 * MB, batchBytes: 4100, perStep: 2000 });
  assertAtMost(site.broker.checkpoints.uncheckpointedBytes, SCAN_BUDGET_BYTES / 3);
  assertAtMost(site.indexBytesWritten, 50 * MB);
  await site.pass(31_000);
  await site.write({ totalBytes: 100_000, batchBytes: 4100 });
  const [{ logEndOffset }] = site.logs;
  await site.failOver();
  const [log] = site.logs;
  assert.deepEqual(log.segmentBaseOffsets(), [0, logEndOffset]);
  assert.deepEqual(await offsetsOf(log, logEndOffset - 3), numbers(logEndOffset - 3, 4));
  // The index has 2 MB. The write-ahead log is read with its zeros.
  assertAtMost(site.readBytes, MB);

  // Each record has its offset as its timestamp. The lookup completes the saved indexes, instead of rebuilding them.
  for (const offset of [1234, logEndOffset - 10]) assert.equal((await log.offsetForTimestamp(offset))?.offset, offset);
  assertAtMost(site.readBytes, 30 * MB);
});
