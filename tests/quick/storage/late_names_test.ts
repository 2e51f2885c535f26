/** Takeovers on a volume that shows names and sizes late, as network file systems do that cache them. */

import assert from "node:assert/strict";
import { CLEANER_CHECKPOINT_NAME } from "../../../lib/partition_state.ts";
import { Journal } from "../../../lib/storage/journal/journal.ts";
import { defaultLogConfig } from "../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../lib/storage/partition_log.ts";
import { readPartitionFolder } from "../../../lib/storage/takeover/partition_folder.ts";
import type { Disk } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { CachingDisk } from "../../support/simulation/caching_disk.ts";
import { takeOverFolder } from "../../support/take_over.ts";
import { noSession, soleOwner } from "../../support/volumes/no_session.ts";
import { batchOf, type Bench, numbers, offsetsOf, produce, storageTest } from "./support.ts";

const CACHE_MS = 60_000;

interface Machine {
  readonly disk: Disk;
  takeOver(leaderEpoch: number): Promise<PartitionLog>;
}

/** Two machines that lead a partition in turn. */
function machines({ folder, clock }: Bench): Machine[] {
  return [0, 1].map(() => {
    const disk = new CachingDisk(realDisk, clock, CACHE_MS);
    const config = { ...defaultLogConfig, segmentBytes: 300 };
    return {
      disk,
      takeOver: (leaderEpoch) => takeOverFolder(disk, folder, { barrier: noSession, leaderEpoch, config, clock }),
    };
  });
}

storageTest(
  "A broker that regains leadership at once finds the interim leader's records, despite stale file caches",
  async (bench) => {
    const [here, there] = machines(bench);
    const first = await here.takeOver(0);
    await produce(first, batchOf(1));
    await first.relinquish();
    const idle = await here.takeOver(1);
    await idle.relinquish();
    const other = await there.takeOver(2);
    for (let i = 0; i < 8; i++) await produce(other, batchOf(1));
    await other.relinquish();
    const back = await here.takeOver(3);
    assert.deepEqual(await offsetsOf(back), numbers(0, 9));
    await back.relinquish();
  },
);

storageTest("A takeover recovers the whole segment although its cached size is stale", async (bench) => {
  const { folder, clock } = bench;
  const [here, there] = machines(bench);
  const other = await there.takeOver(0);
  await produce(other, batchOf(1));
  await readPartitionFolder(here.disk, folder);
  for (let i = 0; i < 8; i++) await produce(other, batchOf(1));
  await other.relinquish();
  const now = await here.takeOver(1);
  assert.deepEqual(await offsetsOf(now), numbers(0, 9));
  await now.relinquish();
  const journal = (at: Machine, epoch: number) =>
    Journal.open({ ...soleOwner, disk: at.disk, folder: `${folder}/journal`, epoch });
  for (const [epoch, at] of [here, there, here, there].entries()) {
    const opened = await journal(at, epoch);
    assert.equal([...opened.entries()].length, epoch);
    const key = new Uint8Array([epoch]);
    await opened.append([{ key, value: key }]);
    await opened.close();
  }
  assert.ok(clock.monotonicMs() < CACHE_MS, "nothing was forgotten for its age");
});

storageTest("Old segments are loaded a few at a time", async (bench) => {
  const first = await bench.takeOver(0, { segmentBytes: 100 });
  for (let i = 0; i < 40; i++) await produce(first, batchOf(1));
  await first.relinquish();
  bench.writeJson(CLEANER_CHECKPOINT_NAME, { cleanedUpTo: 0 });
  let most = 0;
  bench.hooked.hook = () => void (most = Math.max(most, bench.registry.openCount));
  const second = await bench.takeOver(1);
  await second.tidy();
  assert.equal(second.sizeBytes, first.sizeBytes);
  assert.ok(most <= 8, `${most} were open`);
  await second.relinquish();
});
