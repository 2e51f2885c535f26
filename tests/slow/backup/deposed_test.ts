/** A backup leader, or a leader that moves segments, is held at each of its steps while a successor works. */

import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import { BackupWorld } from "../../quick/backup/simulation/backup_world.ts";
import { SimulatedDisk } from "../../support/simulation/simulated_disk.ts";
import { assertFenced, type Machines } from "../cluster/simulation/fence/late_owner.ts";

async function worldWithBackup({ rivalDisk, clock }: Machines): Promise<BackupWorld> {
  const world = await BackupWorld.open(rivalDisk as SimulatedDisk, clock, 1);
  await world.append({ rolls: true });
  await world.append();
  await world.backUp();
  return world;
}

/** The world's own broker goes on tidying its write-ahead log, whatever the deposed process does. */
const WAL_FILES = /\.wal\b/;

for (const work of ["backUp", "collectGarbage"] as const) {
  Deno.test(`A deposed backup leader harms neither the next backup nor a tiered segment: ${work}`, () =>
    assertFenced(async (machines) => {
      const world = await worldWithBackup(machines);
      await world.append({ rolls: true });
      if (work === "collectGarbage") {
        // Leaves objects that the deposed backup leader is about to delete.
        for (let round = 0; round < 2; round++) await world.append().then(() => world.backUp());
        await world.backupLeader.collectGarbage(new SharedProgress());
      }
      let end = 0;
      return {
        act: () => world.backupLeaderOn(machines.ownerDisk, undefined, () => end === 0)[work](new SharedProgress()),
        async rival() {
          machines.clock.advance(1000);
          end = await world.append();
          await world.backUp();
          await world.tier("on");
        },
        async check() {
          await world.assertServes(await world.log(), 0, end);
          await world.assertRestores(0, end);
        },
        ignored: new RegExp(`^/store|${WAL_FILES.source}`),
      };
    }));
}

for (const [tiering, opposite] of [["on", "off"], ["off", "on"]] as const) {
  Deno.test(`A deposed leader that turns tiering ${tiering} does not change its successor's segments`, () =>
    assertFenced(async (machines) => {
      const world = await worldWithBackup(machines);
      await world.tier(opposite);
      const log = await world.takeOver("data/t/0", 2, machines.ownerDisk);
      return {
        act: () => world.tier(tiering, log),
        rival: async () => await world.tier(opposite, await world.takeOver("data/t/0", 3)),
        check: async () => await world.assertServes(await world.takeOver("data/t/0", 4), 0, 4),
        ignored: WAL_FILES,
      };
    }));
}

Deno.test("A deposed leader that heals a segment does not change its successor's log", () =>
  assertFenced(async ({ rivalDisk, ownerDisk, clock }) => {
    const world = await BackupWorld.open(rivalDisk as SimulatedDisk, clock, 1);
    const end = await world.damageAfterBackup();
    return {
      act: await world.takeOverToHeal(2, ownerDisk),
      rival: async () => void await (await world.takeOverToHeal(3))(),
      check: async () => await world.assertServes(await world.takeOver("data/t/0", 4), 0, end),
    };
  }));
