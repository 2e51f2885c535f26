import assert from "node:assert/strict";
import { manifestFile, readManifest } from "../../../../lib/storage/side_files/manifest.ts";
import { readSnapshot, snapshotFile } from "../../../../lib/storage/side_files/producer_snapshot.ts";
import { ProducerState } from "../../../../lib/storage/side_files/producer_state.ts";
import { checkpointFile, readCheckpoint } from "../../../../lib/storage/side_files/recovery_checkpoint.ts";
import { replaceFiles } from "../../../../lib/volume/disk/atomic_replace.ts";
import { failing, storageTest } from "../support.ts";

storageTest("A manifest round-trips with its unknown keys", async (bench) => {
  const manifest = {
    epoch: 3,
    highWatermark: 9,
    logStartOffset: 4,
    history: [["a", 2]],
    others: { later: { x: [1, null] } },
  };
  await replaceFiles(bench.disk, [manifestFile(bench.folder, manifest)]);
  assert.deepEqual(await readManifest(bench.disk, bench.folder), { kind: "present", value: manifest });
});

storageTest("A checkpoint round-trips; one from another implementation has no epoch", async (bench) => {
  const checkpoint = { segmentBase: 3, position: 9, highWatermark: 4, leaderEpoch: 2, replacements: {} };
  await replaceFiles(bench.disk, [checkpointFile(bench.folder, checkpoint)]);
  assert.deepEqual(await readCheckpoint(bench.disk, bench.folder), { kind: "present", value: checkpoint });
  bench.writeJson("recovery-checkpoint.json", { segmentBase: 0, bytePos: 5389, highWatermark: 500 });
  assert.deepEqual(await readCheckpoint(bench.disk, bench.folder), {
    kind: "present",
    value: { segmentBase: 0, position: 5389, highWatermark: 500, leaderEpoch: null, replacements: {} },
  });
});

storageTest("A producer snapshot round-trips; one from another implementation has no offset", async (bench) => {
  const state = new ProducerState();
  const batch = { producerId: 1099511627776, producerEpoch: 2, lastOffsetDelta: 1, isTransactional: true };
  state.record({ ...batch, baseSequence: 0 }, 10, 77);
  state.record({ ...batch, baseSequence: 2 }, 12, 78);
  await replaceFiles(bench.disk, [snapshotFile(bench.folder, state, { offset: 14, abortedIn: [5] })]);
  const read = await readSnapshot(bench.disk, bench.folder);
  assert.deepEqual(read, {
    kind: "present",
    value: { offset: 14, abortedIn: [5], entries: [...state.entries()] },
  });
  bench.writeJson("producer-state.snapshot", { version: 1 });
  assert.deepEqual(await readSnapshot(bench.disk, bench.folder), {
    kind: "present",
    value: { offset: null, abortedIn: [], entries: [] },
  });
});

const shapes = {
  "manifest.json": [
    "",
    "null",
    "[]",
    "{",
    '{"epoch":1}',
    '{"epoch":-1,"highWatermark":0,"logStartOffset":0}',
    '{"epoch":1,"highWatermark":1.5,"logStartOffset":0}',
    '{"epoch":1,"highWatermark":"9","logStartOffset":0}',
    '{"epoch":1,"highWatermark":1e300,"logStartOffset":0}',
  ],
  "recovery-checkpoint.json": ["{}", '{"segmentBase":0,"bytePos":-1,"highWatermark":0}', "7"],
  "producer-state.snapshot": [
    '{"version":2}',
    '{"version":1,"entries":{}}',
    '{"version":1,"entries":[null]}',
    '{"version":1,"entries":[{"producer_id":-3,"epoch":0}]}',
    '{"version":1,"entries":[{"producer_id":3,"epoch":0,"recent":[{"first_seq":0}]}]}',
  ],
};
for (const [name, texts] of Object.entries(shapes)) {
  storageTest(`A malformed ${name} is reported as damaged, without throwing`, async (bench) => {
    const read = name === "manifest.json" ? readManifest : name.endsWith("snapshot") ? readSnapshot : readCheckpoint;
    for (const text of texts) {
      Deno.writeTextFileSync(bench.path(name), text);
      assert.equal((await read(bench.disk, bench.folder)).kind, "damaged", text);
    }
    Deno.removeSync(bench.path(name));
    assert.equal((await read(bench.disk, bench.folder)).kind, "missing");
  });
}

storageTest("An I/O error while reading a side file is thrown", async (bench) => {
  bench.hooked.hook = failing("readFile", /./);
  await assert.rejects(readManifest(bench.disk, bench.folder), { name: "DiskError", kind: "io" });
});
