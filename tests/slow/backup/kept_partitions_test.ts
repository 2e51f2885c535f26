/** A base backup has all that the incremental backups before it had, also if the volume cannot supply it. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { INCREMENT, type Site, Sites, textOf, transaction } from "../../support/backup/sites.ts";
import { archived, pathsIn, write } from "../../support/backup/support.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const EXPIRING = { "backup.increment.retention.ms": 0, "backup.sweep.interval.ms": 1 };

/** Returns a site whose topic `t` has "ab" in a base backup, if at all, and "CdE" only in incremental backups. */
async function siteWithIncrements(sites: Sites, { isInBase = true, config = {} } = {}): Promise<Site> {
  const site = await sites.serve();
  await site.createTopic("t", config);
  await write(site, "t", "ab", 60);
  if (isInBase) await admin("backup run", site);
  await (await transaction(site, "C")).end(true);
  await (await transaction(site, "X")).end(false);
  await write(site, "t", "dE", 60);
  await archived(site);
  return site;
}

/** Stops a site, and makes its partition fail to open. Returns a function that undoes that. */
async function breakPartition(site: Site): Promise<() => void> {
  await site.stop();
  const folder = `${site.data}/t/0`;
  Deno.renameSync(folder, `${site.data}/.away`);
  Deno.writeTextFileSync(folder, "");
  return () => {
    Deno.removeSync(folder);
    Deno.renameSync(`${site.data}/.away`, folder);
  };
}

async function backUpIncompletely(site: Site, reason: RegExp): Promise<void> {
  assert.match(JSON.stringify(await tryAdmin("backup run", site)), reason);
}

for (const isInBase of [true, false]) {
  Deno.test(`Base backups keep the newest records of ${isInBase ? "an old" : "a new"} offline partition`, async () => {
    await using sites = new Sites();
    const first = await siteWithIncrements(sites, { isInBase, config: { "segment.bytes": "200" } });
    const mend = await breakPartition(first);
    const early = sites.objects(INCREMENT);
    const second = await sites.start(first.data, EXPIRING);
    for (let count = 0; count < 2; count++) await backUpIncompletely(second, /from offset 8 on: .* was offline/);
    await until(() => !sites.objects(INCREMENT).some((path) => early.includes(path)), "the expiry");
    await second.stop();
    assert.deepEqual(JSON.parse((await tryAdmin(`backup verify ${sites.store.url} --json`)).out).losses, []);
    assert.equal(await textOf(await sites.restored("--accept-data-loss")), "abCdE");

    mend();
    const identities = () => pathsIn(`${first.data}/t/0`, /\.log$/).slice(0, 2).map((path) => Deno.statSync(path).ino);
    const before = identities();
    const third = await sites.start(first.data);
    await write(third, "t", "f");
    await admin("backup run", third);
    assert.deepEqual(identities(), before, "intact segments are not replaced");
    assert.equal(await textOf(await sites.restored()), "abCdEf");
  });
}

Deno.test("A segment is healed from a base backup that has kept its offline partition", async () => {
  await using sites = new Sites();
  const first = await siteWithIncrements(sites);
  const mend = await breakPartition(first);
  const early = sites.objects(INCREMENT);
  const second = await sites.start(first.data, EXPIRING);
  await backUpIncompletely(second, /was offline/);
  await until(() => !sites.objects(INCREMENT).some((path) => early.includes(path)), "the expiry");
  await second.stop();
  mend();
  Deno.truncateSync(pathsIn(`${first.data}/t/0`, /\.log$/)[0], 10);
  const third = await sites.start(first.data);
  await until(async () => (await tryAdmin("backup run", third)).code === 0, "the healing");
  assert.equal(await textOf(third), "abCdE");
});

Deno.test("Damage that a base backup finds does not replace the records of the incremental backups", async () => {
  await using sites = new Sites();
  const first = await siteWithIncrements(sites);
  await first.stop();
  const [path] = pathsIn(`${first.data}/t/0`, /\.log$/);
  const bytes = readFileSync(path);
  Deno.writeFileSync(path, bytes.with(bytes.indexOf("d    "), 0));
  const { id } = await admin("backup run", await sites.start(first.data));
  assert.equal(await textOf(await sites.restored(`--backup ${id}`)), "abCdE");
});

Deno.test("A base backup keeps a vanished topic that only the incremental backups have", async () => {
  await using sites = new Sites();
  const first = await siteWithIncrements(sites, { isInBase: false });
  await first.stop();
  Deno.removeSync(`${first.data}/t`, { recursive: true });
  const second = await sites.start(first.data);
  await backUpIncompletely(second, /from offset 8 on: the topic has vanished/);
  assert.equal(await textOf(await sites.restored("--accept-data-loss")), "abCdE");
});
