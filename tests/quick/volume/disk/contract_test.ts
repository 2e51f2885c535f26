/** The suite of `disk_suite.ts` over the real disk, the simulated one, and a registry of open handles around each. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { DiskThread, threadDisk, withWriterThread } from "../../../../lib/volume/disk/disk_thread.ts";
import { fillRandom } from "../../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { GuardedDisk } from "../../../../lib/volume/isolation/guarded_disk.ts";
import { openBelow } from "../../../support/processes/open_descriptors.ts";
import { needsLinux } from "../../../support/processes/programs.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { HandleRegistry } from "../../../support/volumes/handle_registry.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { type DiskUnderTest, openEmpty, testDisk } from "./disk_suite.ts";

function real(): Promise<DiskUnderTest> {
  const { path: folder, remove } = temporaryFolder();
  const dispose = () => Promise.resolve(remove());
  return Promise.resolve({ disk: realDisk, folder, openHandles: () => openBelow(folder).length, dispose });
}

async function simulated(): Promise<DiskUnderTest> {
  const disk = new SimulatedDisk({ random: new SeededRandom(1) });
  await disk.makeFolder("/data");
  return { disk, folder: "/data", openHandles: () => disk.openHandles, dispose: () => Promise.resolve() };
}

/** The real disk as a broker uses it on a network volume. */
async function guardedThread(): Promise<DiskUnderTest> {
  const under = await real();
  const clock = new SimulatedClock();
  const worker = threadDisk(
    new DiskThread(import.meta.resolve("../../../support/processes/thread.ts"), clock, { idleMs: 10_000 }),
  );
  const config = BrokerConfig.of({ "log.dir": under.folder });
  return {
    ...under,
    disk: new GuardedDisk({ disk: worker, clock, logger: silentLogger, config }),
    dispose() {
      clock.advance(60_000); // ends the idle worker
      return under.dispose();
    },
  };
}

/** The real disk as a broker uses it on a local volume. */
async function withWriter(): Promise<DiskUnderTest> {
  const under = await real();
  const clock = new SimulatedClock();
  const thread = new DiskThread(import.meta.resolve("../../../support/processes/thread.ts"), clock, { idleMs: 10_000 });
  const registry = new HandleRegistry(under.disk);
  const { writeThrough, putFiles } = withWriterThread(under.disk, thread);
  return {
    ...under,
    disk: Object.assign(registry, { writeThrough, putFiles }),
    openHandles: () => registry.openCount,
    dispose() {
      clock.advance(60_000);
      return under.dispose();
    },
  };
}

function registered(make: () => Promise<DiskUnderTest>): () => Promise<DiskUnderTest> {
  return async () => {
    const under = await make();
    const registry = new HandleRegistry(under.disk);
    return { ...under, disk: registry, openHandles: () => registry.openCount };
  };
}

const counted = needsLinux("counting the descriptors of the real disk") ? registered : (make: typeof real) => make;

testDisk("Real disk", counted(real));
testDisk("Guarded disk on a worker", counted(guardedThread));
testDisk("Real disk with a writer thread", withWriter);
testDisk("Simulated disk", simulated);
testDisk("Registry over the real disk", registered(real));
testDisk("Registry over the simulated disk", registered(simulated));

Deno.test("A disk thread moves more bytes than its shared buffer holds", async () => {
  const { disk, folder, dispose } = await guardedThread();
  const bytes = fillRandom(new Uint8Array(2_500_000));
  const into = new Uint8Array(4_000_000);
  const file = await openEmpty(disk, `${folder}/large.log`);
  await file.write(7, bytes.toReversed());
  await file.writeAndSync!(7, bytes);
  const count = await file.read(7, into);
  await file.close();
  await dispose();
  assert.deepEqual(into.subarray(0, count), bytes);
});
