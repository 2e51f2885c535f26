/** The disks for leases, while the calling thread is overloaded. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { afterMicrotasks } from "../../../../lib/base/clock.ts";
import { Overload } from "../../../../lib/base/overload.ts";
import { blockingDisk } from "../../../../lib/volume/disk/blocking_disk.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { DiskThread, threadDisk } from "../../../../lib/volume/disk/disk_thread.ts";
import { sleepThread } from "../../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { Fence, FencedError } from "../../../../lib/volume/fence.ts";
import { openBelow } from "../../../support/processes/open_descriptors.ts";
import { needsLinux } from "../../../support/processes/programs.ts";
import { LateClock } from "../../../support/simulation/late_clock.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { type DiskUnderTest, testDisk } from "./disk_suite.ts";

const THREAD_MODULE = import.meta.resolve("../../../support/processes/thread.ts");

const disks: Record<string, (clock: SimulatedClock, overload: Overload) => Disk> = {
  local: (_, overload) => blockingDisk(realDisk, overload),
  network: (clock, overload) => threadDisk(new DiskThread(THREAD_MODULE, clock, { idleMs: 10_000, overload })),
};

function overloaded(kind: string): Promise<DiskUnderTest> {
  const { path: folder, remove } = temporaryFolder();
  const time = new SimulatedClock();
  const clock = new LateClock(time);
  clock.lateMs = 500;
  const overload = new Overload(clock);
  time.advance(5000);
  const dispose = () => {
    time.advance(60_000); // ends the idle thread
    return Promise.resolve(remove());
  };
  const disk = disks[kind](time, overload);
  return Promise.resolve({ disk, folder, openHandles: () => openBelow(folder).length, dispose });
}

if (!needsLinux("telling a local volume from others")) testDisk("Blocking disk", () => overloaded("local"));

for (const kind of Object.keys(disks)) {
  Deno.test(`An overloaded thread replaces a file on a ${kind} volume through its fence, until it is revoked`, async () => {
    const { disk, folder, openHandles, dispose } = await overloaded(kind);
    const path = `${folder}/lease`;
    const fence = await Fence.acquire(disk, folder, { role: "holder", epoch: 1 });
    // The second content is too large for the shared memory in which a disk thread returns results.
    for (const bytes of [Uint8Array.of(1, 2), new Uint8Array(300_000).fill(3), Uint8Array.of(4)]) {
      await fence.replace([{ path, bytes }]);
      assert.deepEqual(await disk.readFile(path), bytes);
    }
    await Fence.revokeUpTo(realDisk, folder, "holder", 1);
    await assert.rejects(fence.replace([{ path, bytes: Uint8Array.of(5) }]), FencedError);
    assert.deepEqual([await disk.readFile(path), openHandles()], [Uint8Array.of(4), 0]);
    await dispose();
  });
}

Deno.test("An overloaded thread renews a lease on a local volume within one turn of its event loop", {
  ignore: needsLinux("telling a local volume from others"),
}, async () => {
  const { disk, folder, dispose } = await overloaded("local");
  const fence = await Fence.acquire(disk, folder, { role: "holder", epoch: 1 });
  let hasTurned = false;
  const turn = setImmediate(() => hasTurned = true);
  await fence.replace([{ path: `${folder}/lease`, bytes: Uint8Array.of(1) }]);
  await disk.readFile(`${folder}/lease`);
  clearImmediate(turn);
  assert.equal(hasTurned, false);
  await dispose();
});

Deno.test("An overloaded thread stops blocking for a call that hangs, and keeps later results apart", {
  ignore: needsLinux("a FIFO"),
}, async () => {
  const { disk, folder, dispose } = await overloaded("network");
  await Deno.writeFile(`${folder}/file`, Uint8Array.of(1));
  await new Deno.Command("mkfifo", { args: [`${folder}/pipe`] }).output();
  const hung = disk.readFile(`${folder}/pipe`);
  assert.deepEqual(await disk.readFile(`${folder}/file`), Uint8Array.of(1));
  await new Deno.Command("sh", { args: ["-c", 'printf x > "$0"', `${folder}/pipe`] }).output();
  assert.deepEqual(await hung, new TextEncoder().encode("x"));
  assert.deepEqual(await disk.readFile(`${folder}/file`), Uint8Array.of(1));
  await dispose();
});

Deno.test("The thread of the leases gets a call within the caller's turn, also before an overload is noticed", async () => {
  const { path: folder, remove } = temporaryFolder();
  const clock = new SimulatedClock();
  const overload = new Overload(clock);
  const disk = disks.network(clock, overload);
  await disk.stat(folder);
  const making = disk.makeFolder(`${folder}/made`);
  await afterMicrotasks();
  for (let polls = 0; polls < 6000 && !existsSync(`${folder}/made`); polls++) sleepThread(10);
  assert.ok(existsSync(`${folder}/made`));
  await making;
  clock.advance(60_000); // ends the idle thread
  remove();
});
