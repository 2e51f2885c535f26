/** Takeovers on a volume that shows names and sizes late, as network file systems do that cache them. */

import assert from "node:assert/strict";
import { segmentStem } from "../../../lib/partition_state.ts";
import { Journal } from "../../../lib/storage/journal/journal.ts";
import { defaultLogConfig } from "../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../lib/storage/partition_log.ts";
import { readPartitionFolder, withCurrentSizes } from "../../../lib/storage/takeover/partition_folder.ts";
import type { Disk, FileHandle, OpenMode } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { CachingDisk } from "../../support/simulation/caching_disk.ts";
import { HandleRegistry } from "../../support/volumes/handle_registry.ts";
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
    return { disk, takeOver: (leaderEpoch) => PartitionLog.takeOver(disk, folder, { leaderEpoch, config, clock }) };
  });
}

storageTest("A partition that comes back at once has all that was written elsewhere meanwhile", async (bench) => {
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
});

storageTest("A segment that grew since its size was looked at is taken over whole", async (bench) => {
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
  const journal = (at: Machine, epoch: number) => Journal.open({ disk: at.disk, folder: `${folder}/journal`, epoch });
  for (const [epoch, at] of [here, there, here, there].entries()) {
    const opened = await journal(at, epoch);
    assert.equal([...opened.entries()].length, epoch);
    const key = new Uint8Array([epoch]);
    await opened.append([{ key, value: key }]);
    await opened.close();
  }
  assert.ok(clock.monotonicMs() < CACHE_MS, "nothing was forgotten for its age");
});

storageTest("However many segments there are, few are open at a time while they are looked at", async ({ folder }) => {
  const segments = 500;
  for (let i = 0; i < segments; i++) {
    await Deno.writeFile(`${folder}/${segmentStem(0, i)}.log`, new Uint8Array(i));
  }
  let most = 0;
  class Counting extends HandleRegistry {
    override async open(path: string, mode: OpenMode): Promise<FileHandle> {
      const handle = await super.open(path, mode);
      most = Math.max(most, this.openCount);
      return handle;
    }
  }
  const { state } = await withCurrentSizes(new Counting(realDisk), folder, await realDisk.list(folder));
  assert.deepEqual(state.segments.map(({ logBytes }) => logBytes), [...numbers(0, segments - 1), 0]);
  assert.ok(most <= 32, `${most} were open`);
});
