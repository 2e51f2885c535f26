/**
 * Power failures between the steps of backups, tiering, garbage collections and restores. The object store loses power
 * too.
 */

import assert from "node:assert/strict";
import { backupStateFile } from "../../../../lib/backup/backup_state.ts";
import { findBackups } from "../../../../lib/backup/catalog.ts";
import { readInheritance } from "../../../../lib/backup/settings/inheritance.ts";
import { ProducerIds } from "../../../../lib/broker/shards/producer_ids.ts";
import { refuseKafkaFolders, refuseUnfinishedRestore } from "../../../../lib/cluster/controller/startup_checks.ts";
import { readGeneration } from "../../../../lib/cluster/membership/generation_file.ts";
import { idFile } from "../../../../lib/cluster/topics/topic_files.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { exists } from "../../../../lib/volume/disk/exists.ts";
import { listIfExists } from "../../../../lib/volume/disk/list_if_exists.ts";
import { BackupWorld, STORE } from "../../../quick/backup/simulation/backup_world.ts";
import { forEachSeed } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";

/** What has been answered so far. `start` is raised before the request. */
interface Promised {
  start: number;
  end: number;
  backedUp: number;
}

async function story(world: BackupWorld, promised: Promised): Promise<void> {
  for (let round = 0; round < 2; round++) {
    promised.end = await world.append({ rolls: true });
    promised.end = await world.append();
    await world.backUp();
    promised.backedUp = promised.end;
    await world.tier("on");
  }
  const log = await world.log();
  assert.equal(log.localStartOffset, 6);
  await world.backUp();
  await log.deleteRecords(promised.start = 2);
  await world.backUp();
  assert.ok(await world.collectGarbageTwice() > 0);
  await world.tier("off");
  assert.equal(log.remoteBytes, 0);
}

/** Runs `act` up to a crash that the seed chooses, and returns the world after the restart. */
async function crashIn(
  seed: number,
  steps: { count: number },
  prepare: (world: BackupWorld) => Promise<() => Promise<unknown>>,
) {
  const clock = new SimulatedClock();
  const disk = new SimulatedDisk({ random: new SeededRandom(seed), clock, syncTurns: 2 });
  const act = await prepare(await BackupWorld.open(disk, clock, 1));
  const before = disk.operations;
  // A prime stride reaches every step before it repeats one.
  if (steps.count > 0) disk.crashAfter(before + 1 + seed * 7919 % steps.count);
  await act().catch((error) => assert.ok(disk.crashed, error));
  steps.count ||= disk.operations - before;
  clock.advance(1000);
  return await BackupWorld.open(disk.restart(), clock, 2);
}

Deno.test("A crash during backup or tiering leaves the log and the latest backup intact, and both resume", async () => {
  const steps = { count: 0 };
  const run = async (seed: number) => {
    const promised = { start: 0, end: 0, backedUp: 0 };
    const world = await crashIn(seed, steps, (world) => Promise.resolve(() => story(world, promised)));
    await world.collectGarbageTwice();
    await world.assertServes(await world.log(), promised.start, promised.end);
    if (promised.backedUp > 0) await world.assertRestores(promised.start, promised.backedUp);
    const end = await world.append();
    const { id } = await world.backUp();
    await world.tier(seed % 2 === 0 ? "on" : "off");
    await world.collectGarbageTwice();
    await world.assertServes(await world.log(), promised.start, end);
    await world.assertRestores(promised.start, end);
    assert.deepEqual(await world.stores.ids(await findBackups(world.stores, STORE)), [id]);
    assert.deepEqual(await world.broker.snapshots.store.list(), []);
  };
  await run(0);
  await forEachSeed(30, run);
});

Deno.test("A restore that a crash interrupts is never served, and can be run again", async () => {
  const steps = { count: 0 };
  const folder = "store/new";
  const run = async (seed: number) => {
    let isDone = false;
    const world = await crashIn(seed, steps, async (world) => {
      await world.append();
      await world.backUp();
      return () => world.restore(folder).then(() => isDone = true);
    });
    const config = BrokerConfig.of({ "log.dir": folder });
    const setup = { disk: world.broker.disk, clock: world.broker.clock, logger: world.broker.logger, config };
    const isRefused = await refuseKafkaFolders(setup).then(() => false, () => true);
    if (isRefused || (await listIfExists(world.broker.disk, folder)).length === 0) {
      assert.ok(!isDone);
      await world.restore(folder);
    } else await assert.rejects(world.restore(folder), /is not empty/);
    const firstIdIn = (root: string) =>
      new ProducerIds(world.broker.disk, `${root}/__cluster/producer_ids`, seed % 2 * 9000).next();
    assert.ok(await firstIdIn(folder) > await firstIdIn("data") + 1e9, "producer IDs are used again");
    assert.ok((await readInheritance(world.broker.disk, folder))?.settings, "the settings are lost");
    const { number } = await readGeneration(world.broker.disk, folder);
    assert.ok(number > 0);
    await world.restore("store/next");
    assert.ok((await readGeneration(world.broker.disk, "store/next")).number > number, "the store has no record");
    assert.ok(await idFile(world.broker.disk, `${folder}/t`).readOrThrow());
    await world.assertServes(await world.takeOver(`${folder}/t/0`, 2 ** 31 - 1), 0, 2);
  };
  await run(0);
  await forEachSeed(15, run);
});

Deno.test("The next leader finishes healing a segment after a crash at any step", async () => {
  const steps = { count: 0 };
  const run = async (seed: number) => {
    let end = 0;
    const world = await crashIn(seed, steps, async (world) => {
      end = await world.damageAfterBackup();
      return await world.takeOverToHeal(2);
    });
    await (await world.takeOverToHeal(3))();
    await world.assertServes(await world.takeOver("data/t/0", 4), 0, end);
  };
  await run(0);
  await forEachSeed(30, run);
});

Deno.test("After a crash at any step, completed incremental backups are restorable and new ones succeed", async () => {
  const steps = { count: 0 };
  const run = async (seed: number) => {
    let promised = 0;
    const world = await crashIn(seed, steps, async (world) => {
      await world.backUp();
      return async () => {
        for (let round = 0; round < 4; round++) {
          const end = await world.append({ rolls: round === 1 });
          await (round === 2 ? world.backUp() : world.archive());
          promised = end;
        }
        await world.collectGarbageTwice();
      };
    });
    await world.assertRestores(0, promised);
    const end = await world.append();
    await world.backupLeader.update();
    await world.archive();
    await world.assertRestores(0, end);
  };
  await run(0);
  await forEachSeed(30, run);
});

Deno.test("standby and promote can be repeated after a crash at any step, and lose no backed-up record", async () => {
  const steps = { count: 0 };
  const run = async (seed: number) => {
    const world = await crashIn(seed, steps, async (world) => {
      await world.append({ rolls: true });
      await world.append();
      await world.backUp();
      await world.follow("/second");
      await world.append();
      await world.backUp();
      await world.append();
      await world.archive();
      return () => world.follow("/second").then(() => world.promote("/second"));
    });
    await refuseUnfinishedRestore(world.broker.disk, "/second").catch(async () => {
      if (seed % 2 === 0) {
        await world.follow("/second").catch((error) => assert.match(error.message, /a promotion has begun/));
      }
      const isFinished = seed % 3 === 0 && await world.cancel("/second");
      if (isFinished) return;
      if (seed % 3 === 0) await world.follow("/second");
      await world.promote("/second");
    });
    await world.assertServes(await world.takeOver("/second/t/0", 2 ** 31 - 1), 0, 8);
    const { url, takeover } = (await backupStateFile(world.broker.disk, "/second").readOrThrow())!;
    assert.deepEqual((await world.stores.history(url!)).timelines.map(({ id }) => id), [undefined, takeover!.id]);
    await assert.rejects(world.backUp(), /another site has been promoted/);
  };
  await run(0);
  await forEachSeed(30, run);
});

Deno.test("A restore that takes the repository over survives a crash at any step, and can be run again", async () => {
  const steps = { count: 0 };
  const run = async (seed: number) => {
    const world = await crashIn(seed, steps, async (world) => {
      await world.append();
      await world.backUp();
      await world.append();
      await world.archive();
      return () => world.takeOverRepository("/second");
    });
    const { disk } = world.broker;
    const isServed = await refuseUnfinishedRestore(disk, "/second").then(() => exists(disk, "/second/t"), () => false);
    if (!isServed) await world.takeOverRepository("/second");
    await world.assertServes(await world.takeOver("/second/t/0", 2 ** 31 - 1), 0, 4);
    await assert.rejects(world.backUp(), /another site has been promoted/);
  };
  await run(0);
  await forEachSeed(30, run);
});
