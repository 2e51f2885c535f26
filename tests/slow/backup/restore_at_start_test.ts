/** A restore in front of the brokers' start never replaces data. */

import assert from "node:assert/strict";
import { restoreAtStart } from "../../../lib/backup/standby/restore_at_start.ts";
import { keepAlive } from "../../../lib/base/clock.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { promotionOptions, Sites, textOf } from "../../support/backup/sites.ts";
import { archived, assertRefused, write } from "../../support/backup/support.ts";
import { admin } from "../../support/processes/admin.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

Deno.test("restoreAtStart() leaves a data folder alone that was filled while it listed the backups", async () => {
  using folder = temporaryFolder();
  const dataFolder = folder.path;
  const names = ["__cluster", "imported"];
  using store = temporaryFolder();
  Deno.mkdirSync(`${store.path}/backups`);
  Deno.writeTextFileSync(`${store.path}/backups/0001-id.json`, "");
  async function list(path: string) {
    if (path.endsWith("/backups")) {
      for (const name of names) await Deno.mkdir(`${dataFolder}/${name}`);
      await Deno.writeTextFile(`${dataFolder}/imported/.topic-id.json`, "");
    }
    return await realDisk.list(path);
  }
  const options = promotionOptions(dataFolder, { ...realDisk, list });
  assert.equal(await keepAlive(restoreAtStart(options, { url: store.url, nodeId: 0, isDrill: false })), null);
  assert.deepEqual((await realDisk.list(dataFolder)).map(({ name }) => name).sort(), names);
});

Deno.test("restore --before-node fails while the old site runs, but succeeds with --drill", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t");
  const folder = sites.folder();
  const command = `restore ${sites.store.url} --data ${folder} --before-node 0`;
  await assertRefused(/old site is running/, `${command} --wait 1m`);
  await write(site, "t", "a");
  await archived(site);
  await admin(`${command} --drill`);
  assert.equal(await textOf(await sites.start(folder)), "a");
  await write(site, "t", "b");
});
