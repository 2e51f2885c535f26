/** What an upload costs after a failure, and after many small changes. */

import assert from "node:assert/strict";
import { EntryKind } from "../../../lib/backup/increments/increment.ts";
import { OBJECT_BYTES } from "../../../lib/backup/repository/object_writer.ts";
import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import { backupKey, type FoundBackup, hashOf } from "../../../lib/backup/repository/repository.ts";
import { type Stores, StoreWork } from "../../../lib/backup/store_work.ts";
import { systemClock, systemRandom } from "../../../lib/base/clock.ts";
import { PartWriter } from "../../../lib/broker/backup/increments/part_writer.ts";
import { commandSizes, FULL_SIZES } from "../../../lib/config/memory_plan.ts";
import { segmentStem } from "../../../lib/partition_state.ts";
import { concatenate } from "../../../lib/protocol/records/concatenate.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const STEM = segmentStem(0, 0);
const SMALLEST_SIZES = commandSizes(0);

function setUp(folder: { path: string; url: string }, bytes: number, sizes = FULL_SIZES) {
  const path = `${folder.path}/${STEM}.log`;
  const url = `${folder.url}/repository`;
  // Objects get the keys data/1, data/2 and so on.
  let count = 0;
  const disk = { ...realDisk };
  const random = { ...systemRandom, uuid: () => String(++count) };
  const content = new Uint8Array(Uint32Array.from({ length: bytes / 4 }, (_, i) => i).buffer);
  Deno.writeFileSync(`${folder.path}/segment`, content);
  const clusterFolder = temporaryFolder({ dir: folder.path }).path;
  const stores = new StoreWork(
    { disk, clock: systemClock, random },
    { environment: {}, timeoutMs: 60_000, sizes: sizes.stores },
  );
  async function upload(
    logBytes: number,
    { previous, sweptMs = 0 }: { previous?: FoundBackup; sweptMs?: number } = {},
  ) {
    const progress = new SharedProgress();
    Deno.linkSync(`${folder.path}/segment`, path);
    const segment = {
      epoch: 0,
      baseOffset: 0,
      bytes: logBytes,
      isGrowing: true,
      isDamaged: false,
      mayHaveAborted: false,
      files: [`${STEM}.log`],
    };
    const image = {
      epoch: 0,
      logStartOffset: 0,
      logEndOffset: 1,
      segments: [segment],
      producers: [],
      undecided: [],
      shares: [],
      cleaner: null,
    };
    const snapshot = {
      takenMs: 0,
      topics: [{ name: "t", topicId: "id", partitionCount: 1, replicationFactor: 1, config: {} }],
      partitions: [{ topicId: "id", index: 0, folder: null, image, prefix: `${folder.path}/` }],
      clusterFolder,
      deletedIds: [],
      followsHealing: false,
      acceptsLosses: false,
    };
    const { root, bytes } = await stores.upload(url, snapshot, { previous, lost: [], sweptMs }, progress);
    const backup = { url, root, bytes, id: "", takenMs: 0, formatVersion: 1 };
    const { files } = (await stores.log(backup, "topics/id/0"))!;
    const { extents } = await stores.stub(url, files.get(`${STEM}.remote`)!);
    const stored = concatenate(await Array.fromAsync(extents, (extent) => stores.extent(url, extent)));
    assert.equal(hashOf(stored), hashOf(content.subarray(0, logBytes)));
    return { backup, extents, objects: Math.floor(progress.uploadedBytes / OBJECT_BYTES) };
  }
  return { disk, stores, upload };
}

Deno.test("An upload resumes after a full object store, but starts over if garbage collection has run since", async () => {
  for (const [sweptMs, objects] of [[0, 1], [1, 3]]) {
    using folder = temporaryFolder();
    const { disk, upload } = setUp(folder, 3 * OBJECT_BYTES);
    disk.rename = (from, to) =>
      to.endsWith("data/3") ? Promise.reject(new DiskError("no-space", "rename", to)) : realDisk.rename(from, to);
    await assert.rejects(upload(3 * OBJECT_BYTES), /no-space/);
    assert.equal((await upload(3 * OBJECT_BYTES, { sweptMs })).objects, objects);
  }
});

Deno.test("The backup of a slowly growing segment consists of a logarithmic number of byte ranges", async () => {
  using folder = temporaryFolder();
  const { upload } = setUp(folder, 10_000);
  let previous: FoundBackup | undefined;
  for (let size = 100, step = 100; step > 0; size += step--) {
    const { backup, extents } = await upload(size, { previous });
    assert.ok(extents.length <= Math.log2(size), `${extents.length} extents`);
    previous = backup;
  }
});

Deno.test("With minimum memory, backup verification reads one object at a time", async () => {
  using folder = temporaryFolder();
  const { disk, stores, upload } = setUp(folder, 3 * OBJECT_BYTES, SMALLEST_SIZES);
  const { url, ...backup } = (await upload(3 * OBJECT_BYTES)).backup;
  await stores.publish(url, backupKey("b"), { ...backup, id: "b" });
  let reading = 0;
  let most = 0;
  disk.readFile = async (path) => {
    if (!path.includes("/data/")) return await realDisk.readFile(path);
    most = Math.max(most, ++reading);
    return await realDisk.readFile(path).finally(() => reading--);
  };
  assert.deepEqual((await stores.assess(url, { id: "b", readBytes: Infinity }, new SharedProgress())).losses, []);
  assert.equal(most, 1);
});

Deno.test("With minimum memory, an incremental backup uploads one part at a time", () => {
  const stores = { create: () => new Promise(() => {}) } as unknown as Stores;
  for (const [{ partsAtOnce }, atOnce] of [[SMALLEST_SIZES, 1], [FULL_SIZES, 4]] as const) {
    const writer = new PartWriter({ stores, random: systemRandom, url: () => "", key: "k", partsAtOnce });
    let uploads = 0;
    while (!writer.add(EntryKind.records, 0, new Uint8Array(OBJECT_BYTES))) uploads++;
    assert.equal(uploads, atOnce);
  }
});
