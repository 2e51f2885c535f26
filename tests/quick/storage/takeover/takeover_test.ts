import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { sizeInBytes } from "../../../../lib/protocol/records/batch.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { FencedError } from "../../../../lib/volume/fence.ts";
import { CachingDisk } from "../../../support/simulation/caching_disk.ts";
import { takeOverFolder } from "../../../support/take_over.ts";
import { noSession } from "../../../support/volumes/no_session.ts";
import {
  append,
  batchOf,
  batchOfBytes,
  type Bench,
  consume,
  damage,
  failing,
  healWithoutBackup,
  numbers,
  offlineFor,
  offsetRange,
  offsetsOf,
  produce,
  storageTest,
} from "../support.ts";

function segmentName(epoch: number, base: number, suffix = "log"): string {
  return `${epoch.toString(16).padStart(8, "0")}-${String(base).padStart(20, "0")}.${suffix}`;
}

/** Like {@link killedLog}, but all batches are of one commit. */
async function killedInOneWrite(bench: Bench, batches: number): Promise<string> {
  const log = await bench.takeOver(1);
  for (let i = 0; i < batches; i++) append(log, batchOf(1));
  await log.flush();
  await bench.kill(log);
  return segmentName(1, 0);
}

/** A log of single-record batches that was killed; returns the name of its one segment. */
async function killedLog(bench: Bench, batches: number): Promise<string> {
  const log = await bench.takeOver(1);
  for (let i = 0; i < batches; i++) await produce(log, batchOf(1));
  await bench.kill(log);
  return segmentName(1, 0);
}

function truncateBy(path: string, bytes: number): void {
  Deno.truncateSync(path, Deno.statSync(path).size - bytes);
}

function addTo(path: string, bytes: Uint8Array): void {
  Deno.writeFileSync(path, bytes, { append: true });
}

/** Where batch number `index` begins in a file. */
function positionOf(path: string, index: number): number {
  const bytes = Deno.readFileSync(path);
  let at = 0;
  for (let i = 0; i < index; i++) at += sizeInBytes(bytes, at);
  return at;
}

storageTest("A torn last batch is discarded, and offsets continue without a gap", async (bench) => {
  const name = await killedLog(bench, 10);
  truncateBy(bench.path(name), 7);
  const log = await bench.takeOver(2);
  assert.equal(log.logEndOffset, 9);
  const { length } = batchOf(1);
  assert.deepEqual(log.report.tornTail, { position: 9 * length, offset: 9, bytes: length - 7, isWorthKeeping: false });
  assert.ok(bench.messages.join().includes(`dropped ${length - 7} bytes of an unfinished write from ${name} at byte`));
  assert.equal((await produce(log, batchOf(1))).baseOffset, 9);
  await bench.kill(log);
  const again = await bench.takeOver(3);
  assert.deepEqual(await offsetsOf(again), numbers(0, 10));
  await again.relinquish();
});

storageTest(
  "Garbage after the last batch is discarded, and the next append survives another restart",
  async (bench) => {
    const name = await killedLog(bench, 10);
    const size = Deno.statSync(bench.path(name)).size;
    addTo(bench.path(name), new Uint8Array(30).fill(0x5a));
    const log = await bench.takeOver(2);
    assert.equal(log.logEndOffset, 10);
    assert.deepEqual([log.sizeBytes, Deno.statSync(bench.path(name)).size], [size, size]);
    await produce(log, batchOf(1));
    await bench.kill(log);
    const again = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(again), numbers(0, 11));
    await again.relinquish();
  },
);

storageTest("A zero-filled tail is cut off", async (bench) => {
  const name = await killedLog(bench, 4);
  addTo(bench.path(name), new Uint8Array(100_000));
  const log = await bench.takeOver(2);
  assert.deepEqual([log.logEndOffset, log.report.tornTail?.bytes], [4, 100_000]);
  assert.ok(!bench.names().some((entry) => entry.includes("cut")));
  await log.relinquish();
});

storageTest("A leader that restarts with the same epoch begins a new segment at the torn tail", async (bench) => {
  const name = await killedLog(bench, 5);
  truncateBy(bench.path(name), 3);
  const log = await bench.takeOver(1);
  assert.equal((await produce(log, batchOf(2))).baseOffset, 4);
  assert.deepEqual(bench.names().filter((entry) => entry.endsWith(".log")), [name, segmentName(1, 4)]);
  await bench.kill(log);
  const again = await bench.takeOver(1);
  assert.deepEqual(await offsetsOf(again), numbers(0, 6));
  await again.relinquish();
});

storageTest("A restart rebuilds the high watermark, cleanly closed or killed, epoch raised or not", async (bench) => {
  let log = await bench.takeOver(1);
  for (let i = 0; i < 50; i++) await produce(log, batchOf(1));
  for (const [epoch, kill] of [[1, true], [1, false], [2, true], [3, false]] as const) {
    if (kill) await bench.kill(log);
    else await log.relinquish();
    log = await bench.takeOver(epoch);
    assert.deepEqual([log.highWatermark, log.logEndOffset], [50, 50]);
  }
  await log.relinquish();
});

storageTest("Every acknowledged record is present exactly once after a kill", async (bench) => {
  let log = await bench.takeOver(1, { segmentBytes: 3_000 });
  let acknowledged = 0;
  for (let epoch = 2; epoch < 6; epoch++) {
    for (let i = 0; i < 20; i++) acknowledged = (await produce(log, batchOfBytes(200))).lastOffset + 1;
    append(log, batchOf(1));
    await bench.kill(log);
    log = await bench.takeOver(epoch, { segmentBytes: 3_000 });
    const offsets = await offsetsOf(log);
    assert.deepEqual(offsets, numbers(0, offsets.length));
    assert.ok(offsets.length >= acknowledged);
  }
  await log.relinquish();
});

storageTest(
  "With only an empty segment, the log is empty and continues at the offset in the side files",
  async (bench) => {
    Deno.writeFileSync(bench.path(segmentName(0, 700)), new Uint8Array(0));
    bench.writeJson("manifest.json", { epoch: 0, highWatermark: 1500, logStartOffset: 0 });
    const log = await bench.takeOver(1);
    assert.deepEqual([log.logStartOffset, log.highWatermark, log.logEndOffset], [1500, 1500, 1500]);
    await log.tidy();
    assert.deepEqual(bench.names().filter((entry) => entry.endsWith(".log")), [
      segmentName(1, 1500),
    ]);
    assert.equal((await produce(log, batchOf(1))).baseOffset, 1500);
    await bench.kill(log);
    const again = await bench.takeOver(2);
    assert.deepEqual(await offsetsOf(again), [1500]);
    await again.relinquish();
  },
);

storageTest(
  "An emptied segment before another is a loss, and a higher offset in another program's manifest is logged",
  async (bench) => {
    for (const base of [0, 700]) Deno.writeFileSync(bench.path(segmentName(0, base)), new Uint8Array(0));
    bench.writeJson("manifest.json", { epoch: 0, highWatermark: 1500, logStartOffset: 0 });
    assert.deepEqual(await offlineFor(bench.takeOver(1)), [offsetRange(0, 700)]);
    const log = await bench.takeOverAccepting(1);
    assert.match(bench.messages.join(), /another program has recorded offsets .*"claimedOffset":1500/);
    assert.equal((await produce(log, batchOf(1))).baseOffset, 700);
    await bench.kill(log);
    const again = await bench.takeOver(2);
    assert.deepEqual(await offsetsOf(again), [700]);
    await again.relinquish();
  },
);

storageTest("A partition stays offline if records are missing below the stored high watermark", async (bench) => {
  const name = await killedLog(bench, 10);
  bench.writeJson("manifest.json", { epoch: 1, highWatermark: 1500, logStartOffset: 0, segments: [name] });
  assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(10, Infinity)]);
  const log = await bench.takeOverAccepting(3);
  const { baseOffset } = await produce(log, batchOf(1));
  assert.ok(baseOffset >= 1500, "no offset is used again");
  assert.deepEqual(await offsetsOf(log), [...numbers(0, 10), baseOffset]);
  await log.relinquish();
});

storageTest("Another implementation's high watermark beyond the segments is no loss", async (bench) => {
  await killedLog(bench, 10);
  bench.writeJson("manifest.json", { epoch: 1, highWatermark: 1500, logStartOffset: 0 });
  const log = await bench.takeOver(2);
  assert.deepEqual([log.highWatermark, log.lostOffsets, await offsetsOf(log)], [10, [], numbers(0, 10)]);
  await log.relinquish();
});

storageTest("A manifest that is older than the segments does not shorten the log", async (bench) => {
  await killedLog(bench, 10);
  bench.writeJson("manifest.json", { epoch: 0, highWatermark: 2, logStartOffset: 1 });
  const log = await bench.takeOver(2);
  assert.deepEqual([log.logStartOffset, log.highWatermark], [1, 10]);
  await log.relinquish();
});

storageTest("Unknown keys of the manifest are preserved", async (bench) => {
  bench.writeJson("manifest.json", { epoch: 0, highWatermark: 0, logStartOffset: 0, note: { a: [1] } });
  const log = await bench.takeOver(2);
  await produce(log, batchOf(1));
  await log.relinquish();
  assert.deepEqual(bench.json("manifest.json"), {
    epoch: 2,
    fingerprintEpoch: 2,
    highWatermark: 1,
    logStartOffset: 0,
    segments: [segmentName(2, 0)],
    note: { a: [1] },
  });
});

storageTest("A log start past all records empties the log and reuses no offset", async (bench) => {
  await killedLog(bench, 10);
  bench.writeJson("manifest.json", { epoch: 1, highWatermark: 40, logStartOffset: 40 });
  const log = await bench.takeOver(1);
  assert.deepEqual([log.logStartOffset, log.logEndOffset], [40, 40]);
  await log.tidy();
  assert.deepEqual(bench.names().filter((entry) => entry.endsWith(".log")), [segmentName(1, 40)]);
  await log.relinquish();
});

const checkpoints = {
  "names a byte past the end": { segmentBase: 0, bytePos: 1_000_000, highWatermark: 5_000 },
  "names a missing segment": { segmentBase: 900, bytePos: 12, highWatermark: 5_000 },
  "names no batch boundary": { segmentBase: 0, bytePos: 100, highWatermark: 3 },
  "belongs to a segment of another epoch": { segmentBase: 0, bytePos: 79, highWatermark: 3, leaderEpoch: 7 },
  "is older than everything": { segmentBase: 0, bytePos: 0, highWatermark: 0 },
  "has fields that cannot be": { segmentBase: -4, bytePos: "x", highWatermark: 3 },
};
for (const [what, checkpoint] of Object.entries(checkpoints)) {
  storageTest(`A takeover recovers all records despite a checkpoint that ${what}`, async (bench) => {
    await killedLog(bench, 10);
    bench.writeJson("recovery-checkpoint.json", checkpoint);
    const log = await bench.takeOver(2);
    assert.equal(log.highWatermark, 10);
    assert.deepEqual([log.report.tornTail, log.lostOffsets], [null, []]);
    assert.deepEqual(await offsetsOf(log), numbers(0, 10));
    await log.relinquish();
  });
}

storageTest("Missing side files are rebuilt from the segments", async (bench) => {
  const log = await bench.takeOver(1, { segmentBytes: 2_000 });
  for (let i = 0; i < 12; i++) {
    await produce(log, batchOfBytes(500, { producerId: 7, producerEpoch: 0, baseSequence: i }));
  }
  await log.relinquish();
  for (const name of bench.names()) if (!name.endsWith(".log")) Deno.removeSync(bench.path(name));
  const again = await bench.takeOver(2);
  assert.deepEqual(await offsetsOf(again), numbers(0, 12));
  const duplicate = again.append(batchOfBytes(500, { producerId: 7, producerEpoch: 0, baseSequence: 9 }), 0);
  assert.equal(duplicate.kind === "duplicate" && duplicate.baseOffset, 9);
  await again.relinquish();
});

storageTest("Corrupt side files are ignored", async (bench) => {
  await killedLog(bench, 10);
  for (const name of ["manifest.json", "recovery-checkpoint.json", "producer-state.snapshot"]) {
    Deno.writeFileSync(bench.path(name), new Uint8Array([0, 0xff, 0x7b]));
  }
  const log = await bench.takeOver(2);
  assert.equal(log.highWatermark, 10);
  assert.equal(log.report.events.filter(({ message }) => message.includes("damaged")).length, 3);
  await log.relinquish();
});

storageTest(
  "Damage followed by valid but unsynced batches is cut off and set aside",
  async (bench) => {
    const name = await killedInOneWrite(bench, 10);
    const path = bench.path(name);
    const position = positionOf(path, 6);
    const tail = Deno.readFileSync(path).subarray(position);
    damage(path, position + 70);
    const log = await bench.takeOver(2);
    assert.equal(log.logEndOffset, 6);
    assert.deepEqual(log.report.tornTail, { position, offset: 6, bytes: tail.length, isWorthKeeping: true });
    assert.ok(bench.messages.join().includes(`from ${name} at byte ${position} (offset 6) and saved a copy`));
    assert.equal(log.sizeBytes, position);
    const aside = Deno.readFileSync(bench.path(`${name}.cut-2`));
    assert.equal(aside.byteLength, tail.byteLength);
    assert.deepEqual(aside.subarray(sizeInBytes(tail)), tail.subarray(sizeInBytes(tail)));
    assert.equal((await produce(log, batchOf(1))).baseOffset, 6);
    await bench.kill(log);
    const again = await bench.takeOver(3);
    assert.deepEqual(await offsetsOf(again), numbers(0, 7));
    await again.relinquish();
  },
);

storageTest(
  "Damage in an older segment is left in place: its offsets are rejected, and the rest is served",
  async (bench) => {
    const log = await bench.takeOver(1);
    for (let i = 0; i < 10; i++) await produce(log, batchOf(1));
    await log.roll();
    await log.relinquish();
    const path = bench.path(segmentName(1, 0));
    damage(path, positionOf(path, 7) - 1);
    const again = await bench.takeOver(2, {}, { onSuspect() {} });
    await healWithoutBackup(again);
    assert.equal(again.logEndOffset, 10);
    await produce(again, batchOf(1));
    const outcome = await again.read({ offset: 6, maxBytes: 1000, minOneBatch: true, limit: "highWatermark" });
    assert.equal(outcome.kind === "refused" && outcome.errorCode, ErrorCode.CORRUPT_MESSAGE);
    assert.deepEqual(await offsetsOf(again, 7), [7, 8, 9, 10]);
    const { bytes } = await again.read({ offset: 0, maxBytes: 10000, minOneBatch: true, limit: "highWatermark" }) as {
      bytes: Uint8Array;
    };
    assert.equal(bytes.byteLength, positionOf(path, 6));
    await again.relinquish();
  },
);

storageTest(
  "Damage that a takeover meets below the checkpoint in the last segment costs only its batch",
  async (bench) => {
    const log = await bench.takeOver(1);
    for (let i = 0; i < 10; i++) await produce(log, batchOf(1));
    await log.relinquish();
    const path = bench.path(segmentName(1, 0));
    damage(path, positionOf(path, 6) + 16);
    assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(6, 7)]);
    const again = await bench.takeOverAccepting(3);
    await produce(again, batchOf(1));
    assert.deepEqual(await offsetsOf(again), [...numbers(0, 6), 7, 8, 9, 10]);
    await again.relinquish();
  },
);

storageTest(
  "Damage below the manifest's high watermark is a loss, and the acknowledged records after it are kept",
  async (bench) => {
    const name = await killedLog(bench, 10);
    const path = bench.path(name);
    damage(path, positionOf(path, 6) + 70);
    bench.writeJson("manifest.json", { epoch: 1, highWatermark: 10, logStartOffset: 0 });
    const damaged = Deno.readFileSync(path);
    assert.deepEqual(await offlineFor(bench.takeOver(2)), [offsetRange(6, 7)]);
    assert.deepEqual(Deno.readFileSync(path), damaged);
    const log = await bench.takeOverAccepting(3);
    assert.deepEqual([log.logEndOffset, await offsetsOf(log)], [10, [...numbers(0, 6), 7, 8, 9]]);
    await log.relinquish();
  },
);

storageTest("An empty active segment of a lower epoch is replaced", async (bench) => {
  await (await bench.takeOver(1)).relinquish();
  const log = await bench.takeOver(2);
  await log.tidy();
  assert.deepEqual(bench.names().filter((entry) => entry.endsWith(".log")), [segmentName(2, 0)]);
  await produce(log, batchOf(3));
  await log.relinquish();
  await (await bench.takeOver(3)).relinquish();
  const last = await bench.takeOver(4);
  await last.tidy();
  assert.deepEqual(bench.names().filter((entry) => entry.endsWith(".log")), [segmentName(2, 0), segmentName(4, 3)]);
  await last.relinquish();
});

storageTest(
  "Dead segments are set aside, orphaned indexes and unfinished replacements removed; foreign files stay",
  async (bench) => {
    await killedLog(bench, 3);
    const log = await bench.takeOver(3);
    await produce(log, batchOf(1));
    await bench.kill(log);
    Deno.writeFileSync(bench.path(segmentName(2, 5)), batchOf(1));
    for (const name of [segmentName(2, 5, "index"), segmentName(9, 9, "timeindex"), ".manifest.json.abc-1.tmp"]) {
      Deno.writeTextFileSync(bench.path(name), "x");
    }
    Deno.writeTextFileSync(bench.path("notes.txt"), "mine");
    const again = await bench.takeOver(4);
    await again.tidy();
    assert.deepEqual(await offsetsOf(again), numbers(0, 4));
    const names = bench.names();
    assert.ok(names.includes("notes.txt"));
    assert.deepEqual(names.filter((name) => /^0000000[29]|tmp$/.test(name)), [
      "00000002-00000000000000000005.log.cut-4",
    ]);
    await again.relinquish();
  },
);

storageTest("A takeover under an epoch below the volume's is refused and leaves no handle", async (bench) => {
  const log = await bench.takeOver(5);
  await log.relinquish();
  await assert.rejects(bench.takeOver(4), FencedError);
  bench.assertClosed();
});

storageTest("A takeover that fails on a disk error leaks no handle and can be retried", async (bench) => {
  await killedLog(bench, 5);
  bench.writeJson("manifest.json", { epoch: 1, highWatermark: 0, logStartOffset: 0 });
  for (const operation of ["makeFolder", "list", "readFile", "read", "sync", "open-create", "rename", "syncFolder"]) {
    bench.hooked.hook = failing(operation, /./);
    await assert.rejects(bench.takeOver(2), { name: "DiskError" }, operation);
    bench.assertClosed();
  }
  bench.hooked.hook = () => {};
  const log = await bench.takeOver(2);
  assert.deepEqual(await offsetsOf(log), numbers(0, 5));
  await log.relinquish();
});

storageTest(
  "A takeover makes the last segment durable before its own segment, and that before the manifest",
  async (bench) => {
    await killedLog(bench, 5);
    const before = bench.hooked.operations.length;
    const log = await bench.takeOver(2);
    const operations = bench.hooked.operations.slice(before);
    const folder = bench.folder.slice(bench.folder.lastIndexOf("/") + 1);
    const order = [
      `sync ${segmentName(1, 0)}`,
      `rename ${segmentName(2, 5)}`,
      `syncFolder ${folder}`,
      "rename manifest.json",
    ];
    const places = order.map((operation) => operations.indexOf(operation));
    assert.ok(!places.includes(-1));
    assert.deepEqual(places, [...places].sort((a, b) => a - b));
    await log.relinquish();
  },
);

storageTest("A takeover rewrites data that a failed sync may have lost, before it syncs", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(3));
  bench.hooked.hook = failing("sync", /\.log$/);
  const { ticket } = append(log, batchOf(2));
  assert.equal(await log.durable(ticket), ErrorCode.KAFKA_STORAGE_ERROR);
  await log.abandon();
  bench.hooked.hook = () => {};
  const before = bench.hooked.operations.length;
  const again = await bench.takeOver(2);
  const operations = bench.hooked.operations.slice(before);
  const written = operations.indexOf(`write ${segmentName(1, 0)}`);
  assert.ok(written >= 0 && written < operations.indexOf(`sync ${segmentName(1, 0)}`), operations.join("\n"));
  assert.deepEqual(await offsetsOf(again), numbers(0, 5));
  await again.relinquish();
});

storageTest("A takeover rewrites all that a failed sync covered, however large the commit was", async (bench) => {
  for (const [epoch, sizes] of [[1, Array(40).fill(1_000_000)], [3, [40_000_000]]] as const) {
    const log = await bench.takeOver(epoch);
    const path = bench.path(segmentName(epoch, log.logEndOffset));
    const batches = sizes.map((size) => batchOfBytes(size));
    const totalBytes = batches.reduce((sum, batch) => sum + batch.length, 0);
    let syncedBytes = 0;
    bench.hooked.hook = (operation, synced) => {
      if (operation !== "sync" || synced !== path) return;
      const { size } = Deno.statSync(path);
      if (size === totalBytes) throw new DiskError("io", operation, path);
      syncedBytes = size;
    };
    const tickets = batches.map((batch) => append(log, batch).ticket);
    assert.equal(await log.durable(tickets.at(-1)!), ErrorCode.KAFKA_STORAGE_ERROR);
    await log.abandon();
    bench.hooked.hook = () => {};
    bench.hooked.bytesWritten.clear();
    await (await bench.takeOver(epoch + 1)).relinquish();
    assert.ok(bench.hooked.bytesWritten.get(path)! >= totalBytes - syncedBytes, `${syncedBytes} bytes were synced`);
  }
});

storageTest("A takeover scans and syncs a segment through one handle, and fails if that sync fails", async (bench) => {
  const log = await bench.takeOver(1);
  await produce(log, batchOf(3));
  await bench.kill(log);
  // Only a handle that was open at that time is told.
  bench.hooked.operations.length = 0;
  bench.hooked.hook = failing("sync", /\.log$/);
  await assert.rejects(bench.takeOver(2), { name: "DiskError", kind: "io" });
  assert.equal(
    bench.hooked.operations.filter((one) => /^open.*log$/.test(one)).length,
    1,
    "scan and sync share a handle",
  );
  bench.assertClosed();
  bench.hooked.hook = () => {};
  const again = await bench.takeOver(3);
  assert.deepEqual(await offsetsOf(again), numbers(0, 3));
  await again.relinquish();
});

for (const lost of [["recovery-checkpoint.json"], ["recovery-checkpoint.json", "producer-state.snapshot"]]) {
  storageTest(
    `Recovery without ${lost.join(" and ")} keeps the segments that follow a truncated one`,
    async (bench) => {
      const log = await bench.takeOver(1, { segmentBytes: 300 });
      for (let i = 0; i < 6; i++) await produce(log, batchOf(1));
      await bench.kill(log);
      const [first, second] = bench.names().filter((name) => name.endsWith(".log"));
      assert.ok(second !== undefined);
      truncateBy(bench.path(first), 1);
      for (const name of lost) Deno.removeSync(bench.path(name));
      // Only the rebuild of the producer state needs the first segment.
      if (lost.includes("producer-state.snapshot")) {
        assert.deepEqual(await offlineFor(bench.takeOver(1)), [offsetRange(3, 4)]);
      } else {
        const damaged = await bench.takeOver(1);
        assert.deepEqual([damaged.lostOffsets, await offsetsOf(damaged, 4)], [[offsetRange(3, 4)], [4, 5]]);
        await damaged.relinquish();
      }
      const again = await bench.takeOverAccepting(1, { segmentBytes: 300 });
      assert.equal((await produce(again, batchOf(1))).baseOffset, 6);
      assert.deepEqual(await offsetsOf(again), [0, 1, 2, 4, 5, 6]);
      await again.relinquish();
    },
  );
}

storageTest("A takeover that crashes at any operation is completed by the next one", async (bench) => {
  const name = await killedInOneWrite(bench, 6);
  const path = bench.path(name);
  damage(path, positionOf(path, 4) + 70);
  const original = new Map(bench.names().map((entry) => [entry, Deno.readFileSync(bench.path(entry))]));
  let crashed = true;
  for (let after = 1; crashed; after++) {
    bench.clear();
    for (const [entry, bytes] of original) Deno.writeFileSync(bench.path(entry), bytes);
    let left = after;
    bench.hooked.hook = (operation, at) => {
      if (--left <= 0) failing(operation, /./)(operation, at);
    };
    crashed = await bench.takeOver(2).then((log) => bench.kill(log).then(() => false), () => true);
    bench.hooked.hook = () => {};
    const log = await bench.takeOver(3);
    await produce(log, batchOf(1));
    assert.deepEqual(await offsetsOf(log), numbers(0, 5), `after operation ${after}`);
    await bench.kill(log);
  }
});

storageTest("Leader epoch lookups cover the former leader's segments after a takeover", async (bench) => {
  const first = await bench.takeOver(1);
  await produce(first, batchOf(3));
  await first.relinquish();
  const second = await bench.takeOver(3);
  await produce(second, batchOf(2));
  assert.deepEqual(second.endOffsetForEpoch(1), { epoch: 1, endOffset: 3 });
  assert.deepEqual(second.endOffsetForEpoch(2), { epoch: 1, endOffset: 3 });
  assert.deepEqual(second.endOffsetForEpoch(3), { epoch: 3, endOffset: 5 });
  assert.deepEqual(second.endOffsetForEpoch(4), { epoch: -1, endOffset: -1 });
  assert.deepEqual([0, 2, 3, 5].map((offset) => second.epochAt(offset)), [1, 1, 3, 3]);
  await second.relinquish();
});

storageTest(
  "A takeover scans nothing after a clean close, and only data past the checkpoint after a kill",
  async (bench) => {
    const log = await bench.takeOver(1);
    for (let i = 0; i < 50; i++) {
      await produce(log, batchOfBytes(1_000));
      if (i === 30) await log.checkpoint();
    }
    await bench.kill(log);
    const killed = await bench.takeOver(2);
    assert.ok(killed.report.scannedBytes > 0 && killed.report.scannedBytes < 25_000, `${killed.report.scannedBytes}`);
    await produce(killed, batchOf(1));
    await killed.relinquish();
    const clean = await bench.takeOver(3);
    assert.equal(clean.report.scannedBytes, 0);
    assert.equal((await consume(clean)).length, 51);
    await clean.relinquish();
  },
);

storageTest("The scan of a takeover changes no file, even without a checkpoint and indexes", async (bench) => {
  const log = await bench.takeOver(1, { segmentBytes: 100_000 });
  for (let i = 0; i < 10; i++) await produce(log, batchOfBytes(30_000));
  await log.relinquish();
  for (const name of bench.names()) if (!name.endsWith(".log")) Deno.removeSync(bench.path(name));
  const operationsOf = new Map<string, string[]>();
  bench.hooked.operations.length = 0;
  const next = await bench.takeOver(
    2,
    {},
    { onStep: (step) => operationsOf.set(step, bench.hooked.operations.splice(0)) },
  );
  assert.deepEqual(
    operationsOf.get("log scanned")!.filter((one) => !/^(open-read|read|stat|list|makeFolder \.owner)/.test(one)),
    [],
  );
  await next.relinquish();
});

storageTest("A takeover yields to the event loop while it scans a long log", async (bench) => {
  const log = await bench.takeOver(1);
  for (let i = 0; i < 24; i++) append(log, batchOfBytes(1 << 20));
  await log.flush();
  await bench.kill(log);
  let turns = 0;
  let scanning = true;
  const others = (async () => {
    for (; scanning; turns++) await new Promise((resolve) => setImmediate(resolve));
  })();
  const next = await bench.takeOver(2);
  scanning = false;
  await others;
  assert.ok(next.report.scannedBytes > 24 << 20, "there is something to scan");
  assert.ok(turns >= 24, `${turns} turns`);
  await next.relinquish();
});

storageTest("A takeover of an empty partition needs three syncs", async (bench) => {
  for (let epoch = 1; epoch <= 3; epoch++) {
    bench.hooked.operations.length = 0;
    const log = await bench.takeOver(epoch);
    const syncs = bench.hooked.operations.filter((operation) => operation.startsWith("sync"));
    assert.equal(syncs.length, 3, syncs.join(", "));
    if (epoch < 3) await (epoch === 1 ? log.relinquish() : bench.kill(log));
    else {
      await produce(log, batchOfBytes(10));
      await bench.kill(log);
    }
  }
  const again = await bench.takeOver(4);
  assert.deepEqual([again.logStartOffset, again.logEndOffset, again.report.tornTail], [0, 1, null]);
  await again.relinquish();
});

for (const [first, next, logStartOffset] of [[0, 0, 0], [0, 0, 1], [0, 1, 0], [0, 1, 1], [1, 0, 0], [1, 0, 1]]) {
  const history = `epoch ${next} after ${first}, log start ${logStartOffset}`;
  storageTest(`A new leader loses no record to a stale folder listing: ${history}`, async (bench) => {
    const caching = new CachingDisk(bench.disk, bench.clock, Infinity);
    await caching.list(bench.folder);
    const log = await bench.takeOver(first);
    await produce(log, batchOf(1));
    await log.deleteRecords(logStartOffset);
    await produce(log, batchOf(1));
    await bench.kill(log);
    const options = { leaderEpoch: next, config: defaultLogConfig, clock: bench.clock };
    const taking = takeOverFolder(caching, bench.folder, { ...options, barrier: noSession });
    if (next < first) await assert.rejects(taking, /already has epoch 1/);
    const found = await (next < first ? bench.takeOver(2) : taking);
    assert.deepEqual([found.logStartOffset, found.logEndOffset, found.report.tornTail], [logStartOffset, 2, null]);
    await bench.kill(found);
  });
}
