/** Which base backup and which incremental backups a restore chooses. */

import assert from "node:assert/strict";
import { findBackups } from "../../../lib/backup/catalog.ts";
import { StoreWork } from "../../../lib/backup/store_work.ts";
import { isComplete } from "../../../lib/backup/verdict.ts";
import { promotionOptions, Sites, textOf } from "../../support/backup/sites.ts";
import { archived, write } from "../../support/backup/support.ts";
import { admin } from "../../support/processes/admin.ts";

Deno.test("A restore reads all records that have a fallback, however many, and only a sample of the others", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  const large = () => sites.objects(/\/data\//).filter((path) => Deno.statSync(path).size >= 1 << 20);
  for (const topic of ["old", "new"]) await site.createTopic(topic);
  await write(site, "old", "ab", 900_000);
  await archived(site);
  // The incremental backups so far will have expired, so the records of `old` have only one copy.
  const expired = sites.objects(/\/increments\//);
  await admin("backup run", site);
  const ofOld = large();
  await write(site, "new", "cd", 900_000);
  await archived(site);
  const { id } = await admin("backup run", site);
  await site.stop();
  for (const path of expired) Deno.removeSync(path);
  const [damaged] = large().filter((path) => !ofOld.includes(path));
  Deno.writeFileSync(damaged, Deno.readFileSync(damaged).with(1000, 0));

  const options = promotionOptions(sites.folder());
  const stores = new StoreWork(options, options.access);
  const beyondSamples = { readBytes: 0, readDownloadBytes: 0, readsIncrements: true };
  const { best, losses } = await stores.assess(
    await findBackups(stores, sites.store.url),
    beyondSamples,
    options.progress,
  );
  assert.deepEqual(losses.map(({ problem }) => problem), ["damaged"]);
  assert.ok(typeof best !== "string" && isComplete(best) && best.backup.id < id);
  assert.equal(Math.floor(best.unreadBytes / 900_000), 2);
});

Deno.test("topics restore finds the last topic of a name, although only incremental backups have it", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  for (const letters of ["ab", "cd"]) {
    await site.createTopic("t");
    await write(site, "t", letters);
    await archived(site);
    await admin("topics delete t --purge --yes", site);
    await archived(site);
    await admin("backup run", site);
    await admin("topics restore t --from backup --execute", site);
    assert.equal(await textOf(site), letters);
    await admin("topics delete t --purge --yes", site);
    await admin("backup run", site);
  }
});
