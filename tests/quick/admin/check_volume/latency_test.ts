import assert from "node:assert/strict";
import { measure, measurements, percentile } from "../../../../lib/admin/check_volume/latency.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { diskWithHandles, faultyDisk, folderTest, HastyClock } from "./support.ts";

function trialOn(folder: string, disk = realDisk, clock = new HastyClock()) {
  const view = { disk, folder };
  const signal = new AbortController().signal;
  const hasRound = (done: number, least: number) => done < least;
  return { own: view, other: view, areTwoMounts: false, clock, signal, boundMs: 5000, hasRound };
}

Deno.test("percentile() returns the nearest-rank value, rounded to three decimals", () => {
  const values = Array.from({ length: 200 }, (_, i) => i + 1);
  assert.deepEqual([percentile(values, 0.5), percentile(values, 0.99), percentile(values, 1)], [100, 198, 200]);
  assert.deepEqual([percentile([1.23456], 0.5), percentile([1.23456], 0.99)], [1.235, 1.235]);
});

folderTest("Each latency measurement takes 20 samples and passes on a local folder", async (folder) => {
  for (const measurement of measurements) {
    await Deno.mkdir(`${folder}/${measurement.name}`);
    const latency = await measure(measurement, trialOn(`${folder}/${measurement.name}`));
    assert.deepEqual([latency.samples, latency.verdict, latency.finding], [20, "pass", "good"], measurement.name);
  }
  assert.equal([...Deno.readDirSync(`${folder}/list`)].length, 1000);
});

folderTest("A latency measurement warns of slow syncs, and fails on an I/O error", async (folder) => {
  const clock = new HastyClock();
  const slow = diskWithHandles((handle) => ({
    async sync() {
      clock.schedule(80, () => {});
      await handle.sync();
    },
  }));
  const latency = await measure(measurements[0], trialOn(folder, slow, clock));
  assert.deepEqual([latency.p50Ms, latency.p99Ms, latency.maxMs, latency.verdict], [80, 80, 80, "warn"]);
  assert.match(latency.finding, /^slow, but works: a producer with acks=all waits that long/);
  const broken = faultyDisk({ open: (path) => Promise.reject(new DiskError("io", "open", path)) });
  const failed = await measure(measurements[0], trialOn(folder, broken));
  assert.deepEqual(
    [failed.samples, failed.p99Ms, failed.verdict, failed.finding],
    [0, null, "fail", "open failed: io"],
  );
});
