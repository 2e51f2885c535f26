/** Restores and promotions where the object store, the old site or the person is not as planned. */

import assert from "node:assert/strict";
import { cp } from "node:fs/promises";
import { backupStateFile } from "../../../lib/backup/backup_state.ts";
import { promote } from "../../../lib/backup/standby/promotion.ts";
import { Standby } from "../../../lib/backup/standby/standby.ts";
import { keepAlive, sleep } from "../../../lib/base/clock.ts";
import { unfenced } from "../../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { OBJECT } from "../../support/backup/backup_case.ts";
import {
  fastClock,
  INCREMENT,
  offsetOf,
  promotionOptions,
  type Site,
  Sites,
  textOf,
} from "../../support/backup/sites.ts";
import {
  archived,
  assertRefused,
  follow,
  tiered,
  untilLocalFrom,
  valuesOf,
  write,
} from "../../support/backup/support.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const DAY_MS = 86_400_000;
const bytesOf = (paths: readonly string[]) => paths.reduce((sum, path) => sum + Deno.statSync(path).size, 0);

/** Starts a site whose topic `t` has these letters, also in the object store. */
async function siteWith(sites: Sites, letters: string, settings = {}, bytes = 1): Promise<Site> {
  const site = await sites.serve(undefined, settings);
  await site.createTopic("t");
  await write(site, "t", letters, bytes);
  await archived(site);
  return site;
}

/** Runs `work` while the object store's volume is not mounted. */
async function withoutStore<T>({ store: { path } }: Sites, work: () => Promise<T>): Promise<T> {
  Deno.renameSync(path, `${path}.away`);
  Deno.writeTextFileSync(path, "");
  try {
    return await work();
  } finally {
    Deno.removeSync(path);
    Deno.renameSync(`${path}.away`, path);
  }
}

Deno.test("promote loses nothing if an object is missing, because the old site uploads it again", async () => {
  await using sites = new Sites();
  const old = await sites.start(sites.folder(), { "backup.interval.ms": 0 });
  await admin("backup run", old);
  const folder = await sites.standby();
  await old.createTopic("t");
  await write(old, "t", "abc", 1e6);
  await admin("backup run", old);
  Deno.removeSync(sites.objects(OBJECT).find((path) => bytesOf([path]) > 1e6)!);
  const { out } = await tryAdmin(`promote --data ${folder} --yes --wait 1m`);
  assert.match(out, /^Switched without loss/);
  assert.equal(await textOf(await sites.start(folder)), "abc");
});

Deno.test("promote requires --accept-data-loss if the old site has an offline partition", async () => {
  await using sites = new Sites();
  const old = await siteWith(sites, "a");
  await old.createTopic("u");
  await write(old, "u", "x");
  await admin("backup run", old);
  const folder = await sites.standby();
  await old.restart(() => Deno.remove(`${old.data}/u/0`, { recursive: true }));
  await assertRefused(/continues to serve clients: 1 partition offline/, `promote --data ${folder} --yes --wait 1m`);
  await write(old, "t", "b");
  const { isLossless, lacks } = await admin(`promote --data ${folder} --yes --wait 1m --accept-data-loss`);
  assert.deepEqual([isLossless, lacks.gaps.map(({ topic }: { topic: string }) => topic)], [false, ["u"]]);
  assert.equal(await textOf(await sites.start(folder)), "ab");
});

Deno.test("A restored cluster reuses the repository without a full upload, and its standbys keep following", async () => {
  await using sites = new Sites();
  const lost = await siteWith(sites, "abc", { "backup.max.lag.ms": 60_000 }, 1e6);
  const { url } = await admin("backup status", lost);
  await admin("backup run", lost);
  const standby = await sites.standby();
  await lost.stop();
  const before = sites.objects(/./);
  const folder = sites.folder();
  assert.match((await tryAdmin(`restore ${sites.store.url} --data ${folder} --wait 1ms --yes`)).out, /^Took over from/);
  const site = await sites.serve(folder);
  await write(site, "t", "d");
  await admin("backup run", site);
  assert.equal((await admin("backup status", site)).url, url);
  assert.ok(bytesOf(sites.objects(/./).filter((path) => !before.includes(path))) < 100_000);
  await assert.rejects(sites.start(lost.data), /another site has been promoted/);
  await follow(`${sites.store.url} --data ${standby}`);
  await assertRefused(/old site is running/, `promote --data ${standby} --wait 1m`);
  await site.stop();
  await admin(`promote --data ${standby} --wait 1ms --yes`);
  assert.equal(await textOf(await sites.start(standby)), "abcd");
});

Deno.test("restore --to-datetime can be repeated with a later time until backup.retention.ms expires", async () => {
  await using sites = new Sites();
  const first = await siteWith(sites, "a");
  const early = await archived(first);
  await write(first, "t", "b");
  await admin("backup run", first);
  await write(first, "t", "c");
  const late = await archived(first);
  await first.stop();
  const restored = async (time: string, settings = {}) => {
    const folder = sites.folder();
    await admin(`restore ${sites.store.url} --data ${folder} --wait 1ms --yes --to-datetime ${time}`);
    return await sites.serve(folder, settings);
  };
  const second = await restored(early, { "backup.sweep.interval.ms": 1 });
  await write(second, "t", "XYZ");
  await admin("backup run", second);
  assert.equal(await textOf(await sites.restored()), "aXYZ");
  await second.stop();

  const third = await restored(late);
  await write(third, "t", "d");
  await archived(third);
  assert.equal(await textOf(await sites.restored()), "abcd");
  assert.deepEqual((await admin(`diverged --data ${second.data}`)).partitions.map(Object.values), [["t", 0, 1, 3, 0]]);
  await third.stop();
  const last = await sites.serve(third.data, { "backup.sweep.interval.ms": 1, "backup.retention.ms": 0 });
  await admin("backup run", last);
  await until(() => sites.objects(/\/(backups\/(b|t000001)|increments\/00000[01])/).length === 0, "the expiry");
  assert.equal(await textOf(await sites.restored()), "abcd");
});

Deno.test("promote --accept-data-loss works during an object store outage, and fences the old site afterwards", async () => {
  await using sites = new Sites();
  const old = await siteWith(sites, "ab", { "remote.log.manager.task.interval.ms": 50 });
  await old.createTopic("cold", tiered);
  await write(old, "cold", "xy");
  await admin("backup run", old);
  await untilLocalFrom(old, "cold", 1);
  await admin("backup run", old);
  await write(old, "t", "c");
  await archived(old);
  const folder = await sites.standby();
  await write(old, "t", "L");
  await archived(old);
  const site = await withoutStore(sites, async () => {
    const lacking = /cannot be contacted or stopped[^]*cold\/0 lacks offset 0: they are only in the object store/;
    await assertRefused(lacking, `promote --data ${folder} --yes`);
    const drill = sites.folder();
    await admin(`promote --data ${folder} --drill ${drill} --accept-data-loss`);
    assert.equal(await textOf(await sites.start(drill)), "abc");
    assert.match((await tryAdmin(`promote --data ${folder} --accept-data-loss --yes`)).out, lacking);
    const site = await sites.start(folder, { "remote.fetch.max.wait.ms": 60_000 });
    assert.equal(await textOf(site), "abc");
    await write(site, "t", "d");
    await assertRefused(/this site's promotion is not recorded/, "health", site);
    return site;
  });
  await old.broker.superseded;
  await old.stop();
  await archived(site);
  await until(async () => (await site.fetch("cold", 0)).errorCode === 0, "the tiered records");
  assert.deepEqual([await textOf(site, "cold"), await textOf(await sites.restored())], ["xy", "abcd"]);
  assert.deepEqual((await admin(`diverged --data ${old.data}`)).partitions.map(Object.values), [["t", 0, 3, 1, 0]]);
});

/** Writes 24 MB, of which no command reads the end by chance, and damages that end in the next backup. */
async function damageLargeBackup(sites: Sites, site: Site): Promise<void> {
  await write(site, "t", `${"b".repeat(23)}Z`, 1e6);
  await archived(site);
  const before = sites.objects(OBJECT);
  await admin("backup run", site);
  const isLast = (path: string) => !before.includes(path) && Deno.readTextFileSync(path).includes("Z".padEnd(99));
  const path = sites.objects(OBJECT).find(isLast)!;
  const bytes = Deno.readFileSync(path);
  bytes[bytes.length >> 1] ^= 1;
  Deno.writeFileSync(path, bytes);
}

Deno.test("restore and promote detect damage deep inside a large backup, and use an intact copy", async () => {
  await using sites = new Sites();
  const old = await siteWith(sites, "a");
  const folder = await sites.standby();
  await damageLargeBackup(sites, old);
  const all = `a${"b".repeat(23)}Z`;
  assert.equal(await textOf(await sites.restored()), all);
  assert.equal((await admin(`promote --data ${folder} --yes --wait 1m`)).isLossless, true);
  assert.equal(await textOf(await sites.start(folder)), all);
});

Deno.test("backup run fails on lost tiered records, and drops them with --accept-data-loss", async () => {
  await using sites = new Sites();
  const site = await sites.serve(undefined, { "remote.log.manager.task.interval.ms": 50 });
  await site.createTopic("t", tiered);
  await write(site, "t", "XYz", 20);
  await admin("backup run", site);
  await untilLocalFrom(site, "t", 2);
  for (const path of sites.objects(OBJECT).filter((one) => Deno.readTextFileSync(one).includes("X".padEnd(20)))) {
    Deno.removeSync(path);
  }
  await assertRefused(/t\/0 lacks offset 0:/, "backup run", site);
  await admin("backup run --accept-data-loss", site);
  assert.match(await textOf(site), /^Y?z$/);
});

Deno.test("A site promoted during an object store outage fences the old site, even with another backup.url", async () => {
  await using sites = new Sites();
  const old = await siteWith(sites, "a");
  const folder = await sites.standby();
  const site = await withoutStore(sites, async () => {
    await admin(`promote --data ${folder} --accept-data-loss --yes`);
    const site = await sites.serve(folder, { "backup.url": `file://${sites.folder()}` });
    assert.match((await tryAdmin("health", site)).out, /this site's promotion is not recorded/);
    return site;
  });
  await admin("backup run", site);
  await old.broker.superseded;
});

Deno.test("promote fails if the old site still uploads but does not answer the handover request", async () => {
  await using sites = new Sites();
  const old = await siteWith(sites, "a");
  const folder = await sites.standby();
  const disk = {
    ...realDisk,
    async readFile(path: string) {
      if (!path.endsWith(".answer")) return await realDisk.readFile(path);
      await write(old, "t", "b");
      await archived(old);
      return await realDisk.readFile(`${path}.lost`);
    },
  };
  const options = { ...promotionOptions(folder, disk), clock: fastClock(10), waitMs: 20_000 };
  await assert.rejects(keepAlive(promote({ ...options, confirmed: "all but stopping a site" })), /still uploads/);
});

Deno.test("A backup from a copied data folder does not mark the running original's repository as moved", async () => {
  await using sites = new Sites();
  const site = await siteWith(sites, "a");
  const folder = sites.folder();
  await site.restart(() => cp(site.data, folder, { recursive: true }));
  const { url } = await admin("backup status", site);
  const state = async () => JSON.parse((await tryAdmin(`backup status ${url} --json`)).out).cluster.state;
  await until(async () => await state() === "running", "a heartbeat");
  await admin("backup run", await sites.serve(folder));
  assert.equal(await state(), "running");
});

Deno.test("restore finds a promoted site's backups without the promotion objects, which the site rewrites", async () => {
  await using sites = new Sites(10);
  await (await siteWith(sites, "a")).stop();
  const folder = await sites.standby();
  await admin(`promote --data ${folder} --wait 1ms --yes`);
  const site = await sites.serve(folder);
  for (const letter of "bc") {
    await write(site, "t", letter);
    await archived(site);
    await site.restart(async () => {
      for (const path of sites.objects(/promotions/)) Deno.removeSync(path);
      assert.match(await textOf(await sites.restored()), new RegExp(`^ab?${letter}$`));
    });
    await until(() => sites.objects(/1\.(done|heartbeat)$/).length === 2, "the records of the timeline");
    await admin("backup run", site);
  }
});

Deno.test("backup status and standbys tell a running, silent, stopped and moved cluster apart", async () => {
  await using sites = new Sites(10);
  const site = await siteWith(sites, "a");
  const status = async () => JSON.parse((await tryAdmin(`backup status ${sites.store.url} --json`)).out);
  const sinceMs = Date.now();
  await until(async () => (await status()).takenMs > sinceMs, "a heartbeat");
  assert.equal((await status()).cluster.state, "running");
  const folder = await sites.standby();
  const clock = { ...fastClock(1), wallMs: () => Date.now() + DAY_MS };
  const standby = await Standby.open({ ...promotionOptions(folder), clock }, (await status()).url);
  await standby.follow();
  assert.equal(standby.owner.state, "silent");
  await site.stop();
  await standby.follow();
  assert.equal(standby.owner.state, "stopped");

  const second = `file://${sites.folder()}`;
  const moved = await sites.start(site.data, { "backup.url": second });
  await admin("backup run", moved);
  const { url, cluster } = await status();
  assert.equal(cluster.state, "moved");
  await standby.follow();
  assert.match(standby.problem!, new RegExp(`has continued its backups in ${second}`));
  await follow(`${second} --data ${folder}`);
  assert.equal((await tryAdmin(`backup delete ${url} --yes --accept-data-loss`)).code, 0);
  assert.deepEqual(sites.objects(/./), []);
});

Deno.test("A standby polls for incremental backups without listing the object store", async () => {
  await using sites = new Sites();
  const site = await siteWith(sites, "a");
  const requests: string[] = [];
  const disk = {
    ...realDisk,
    list: (path: string) => (path.startsWith(sites.store.path) && requests.push("list"), realDisk.list(path)),
  };
  const folder = await sites.standby();
  const standby = await Standby.open(promotionOptions(folder, disk), (await admin("backup status", site)).url);
  await standby.follow();
  requests.length = 0;
  await standby.follow();
  const beforeMs = standby.pointMs!;
  await write(site, "t", "b");
  await archived(site);
  await standby.follow();
  assert.deepEqual([requests, standby.problem, standby.pointMs! > beforeMs], [[], null, true]);
});

Deno.test("OffsetCommit causes an incremental backup only if the offset has changed", async () => {
  await using sites = new Sites();
  const site = await siteWith(sites, "ab");
  const commit = (committedOffset: number) =>
    until(async () => {
      const topics = [{ name: "t", partitions: [{ partitionIndex: 0, committedOffset }] }];
      const request = { groupId: "g", generationIdOrMemberEpoch: -1, topics };
      return (await new LooseClient(site.client).call("OffsetCommit", request, 8)).topics[0].partitions[0].errorCode ===
        0;
    }, "the commit").then(() => archived(site));
  await commit(1);
  const before = sites.objects(INCREMENT);
  for (let count = 0; count < 3; count++) await commit(1);
  assert.deepEqual(sites.objects(INCREMENT), before);
  await commit(2);
  assert.equal(await offsetOf(await sites.restored(), "g"), 2);
});

Deno.test("topics undelete, clone and restore return once the topic is backed up, without uploading it again", async (t) => {
  await t.step("a small partition", () => assertCopiesAreNotUploaded(1e5));
  await t.step("a large partition", () => assertCopiesAreNotUploaded(1e6));
});

async function assertCopiesAreNotUploaded(recordBytes: number): Promise<void> {
  await using sites = new Sites();
  const site = await siteWith(sites, "a".repeat(20), {}, recordBytes);
  const middle = new Date().toISOString();
  await site.append("t", { timestamp: Date.now() + 60_000, records: [{ value: "z" }] });
  await admin("backup run", site);
  await admin("topics delete t --yes", site);
  await admin("backup run", site);
  const commands = {
    "topics undelete t": ["t", "z"],
    "topics clone t copy": ["copy", "z"],
    [`topics restore t --to-datetime ${middle} --execute`]: ["t", ""],
  };
  for (const [command, [topic, end]] of Object.entries(commands)) {
    const before = sites.objects(/./);
    await admin(command, site);
    site.faults.isStoreAway = true;
    assert.ok(bytesOf(sites.objects(/./).filter((path) => !before.includes(path))) < 5 * recordBytes, command);
    await using copy = await sites.restored();
    assert.equal(await textOf(copy, topic), "a".repeat(20) + end, command);
    site.faults.isStoreAway = false;
  }
}

Deno.test("topics undelete waits for a slow object store, and reports an error if it is unavailable", async () => {
  const speed = 20;
  await using sites = new Sites(speed);
  const site = await siteWith(sites, "a".repeat(20), {}, 1e6);
  await admin("backup run", site);
  await admin("topics delete t --yes", site);
  await archived(site);
  const before = sites.objects(/./);
  site.faults.storeStall = sleep(fastClock(speed), 60_000);
  await admin("topics undelete t", site);
  site.faults.isStoreAway = true;
  assert.ok(bytesOf(sites.objects(/./).filter((path) => !before.includes(path))) < 5e6);
  assert.equal((await valuesOf(await sites.restored(), "t")).length, 20);

  await admin("topics delete t --yes", site);
  await assertRefused(/t is ready for use, but not in the backup yet/, "topics undelete t", site);
  assert.equal((await valuesOf(site, "t")).length, 20);
  await assertRefused(/no deleted topic t/, "topics undelete t --as again", site);
});

Deno.test("A drill rewrites its lost pin or warns that it cannot, and the pin expires after the drill stops", async () => {
  await using sites = new Sites(20);
  const site = await siteWith(sites, "a", { "backup.sweep.interval.ms": 1 });
  await admin("backup run", site);
  const folder = sites.folder();
  await admin(`restore ${sites.store.url} --data ${folder} --drill`);
  const drill = await sites.start(folder, { "remote.log.manager.task.interval.ms": 1e9 });
  await drill.restart(() => {
    Deno.removeSync(sites.objects(/pins/)[0]);
    drill.faults.isStoreAway = true;
    return Promise.resolve();
  });
  const warns = async () => /records that this cluster needs may expire/.test((await tryAdmin("health", drill)).out);
  await until(warns, "the warning");
  drill.faults.isStoreAway = false;
  await until(async () => sites.objects(/pins/).length === 1 && !await warns(), "the pin");
  await drill.stop();

  const file = backupStateFile(realDisk, site.data);
  const renewedMs = JSON.parse(Deno.readTextFileSync(sites.objects(/pins/)[0])).renewedMs;
  await until(
    async () => Object.values((await file.readOrThrow())!.seenPins).some((pin) => pin.renewedMs === renewedMs),
    "a garbage collection",
  );
  await site.restart(async () => {
    const state = (await file.readOrThrow())!;
    await file.write(unfenced(realDisk), { ...state, uptimeMs: state.uptimeMs + 8 * DAY_MS });
  });
  await until(() => sites.objects(/pins/).length === 0, "the pin to lapse");
});
