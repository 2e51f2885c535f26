/** A restore in front of the brokers' start never replaces data. */

import assert from "node:assert/strict";
import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import { restoreAtStart } from "../../../lib/backup/restore_at_start.ts";
import type { Stores } from "../../../lib/backup/store_work.ts";
import { keepAlive, systemClock, systemRandom } from "../../../lib/base/clock.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { temporaryFolder } from "../../support/backup/support.ts";

Deno.test("A restore at the start spares a folder that was filled while the store was asked", async () => {
  using folder = temporaryFolder();
  const dataFolder = folder.path;
  const names = ["__cluster", "imported"];
  const stores = {
    names: () => Promise.resolve([]),
    async ids() {
      for (const name of names) await Deno.mkdir(`${dataFolder}/${name}`);
      return ["0001-id"];
    },
  } as unknown as Stores;
  const machine = { disk: realDisk, clock: systemClock, random: systemRandom };
  const options = { ...machine, stores, url: "s3://bucket", dataFolder, progress: new SharedProgress() };
  assert.equal(await keepAlive(restoreAtStart(options, 0)), null);
  assert.deepEqual((await realDisk.list(dataFolder)).map(({ name }) => name).sort(), names);
});
