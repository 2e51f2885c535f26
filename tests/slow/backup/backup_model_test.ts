/** Random histories of a cluster with backups; see `model/history.ts`. */

import { forEachSeed, isReplay } from "../../support/seeds.ts";
import { History } from "./model/history.ts";

const ROUTINE = [
  "write",
  "transact",
  "compact",
  "expire",
  "tier",
  "snapshot",
  "clone",
  "delete",
  "undelete",
  "purge",
  "backUp",
  "collectGarbage",
  "archive",
  "archive",
  "follow",
] as const;
const ACCIDENTS = [
  "changeUrl",
  "copyFolder",
  "damageVolume",
  "damageVolume",
  "backUpOffline",
  "loseObject",
  "refuseReads",
  "refuseBrokersReads",
  "jumpClock",
  "crash",
  "restore",
  "failOver",
  "switchOver",
  "transactAcrossRestore",
] as const;
const STEPS = 12;

Deno.test("After each random operation or failure, backed-up records are restorable or reported as lost", () =>
  forEachSeed(3, async (seed) => {
    await using history = new History(seed);
    await history.begin();
    const steps: string[] = [];
    try {
      for (let count = 1; count <= STEPS; count++) {
        const step = count % 3 === 0 ? history.random.pick(ACCIDENTS) : history.random.pick(ROUTINE);
        steps.push(step);
        if (isReplay) console.log(`--- ${step}`);
        await history[step]();
        await history.assertServed();
        await history.assertRecoverable();
      }
    } catch (cause) {
      throw new Error(`after ${steps.join(", ")}: ${cause}`, { cause });
    }
  }));

Deno.test("Refused reads lose no record, whichever steps the seeds above have chosen", () =>
  forEachSeed(2, async (seed) => {
    await using history = new History(seed);
    await history.begin();
    for (const step of ["tier", "refuseReads", "refuseBrokersReads"] as const) await history[step]();
    await history.assertServed();
    await history.assertRecoverable();
  }));

Deno.test("A backup never gets worse, whichever steps the seeds above have chosen", () =>
  forEachSeed(2, async (seed) => {
    // Only the histories of even seeds have incremental backups.
    await using history = new History(2 * seed);
    await history.begin();
    for (const step of ["tier", "transact", "compact", "backUpOffline"] as const) await history[step]();
    await history.assertServed();
    await history.assertRecoverable();
  }));

Deno.test("An erased record is never served again, whichever steps the seeds above have chosen", () =>
  forEachSeed(1, async (seed) => {
    await using history = new History(2 * seed);
    await history.begin();
    for (const step of ["tier", "snapshot", "archive", "follow", "erase", "clone", "failOver"] as const) {
      await history[step]();
    }
    await history.assertServed();
    await history.assertRecoverable();
  }));
