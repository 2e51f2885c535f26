/** Continuous backup: what incremental backups hold, what they cost, and how their chain survives trouble. */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { folderOf } from "../../../lib/volume/disk/atomic_replace.ts";
import { INCREMENT, offsetOf, Sites, textOf, transaction } from "../../support/backup/sites.ts";
import { archived, assertRefused, pathsIn, valuesOf, write } from "../../support/backup/support.ts";
import { batchOf, fetchedValues } from "../../support/brokers/wire_broker.ts";
import { Queue, Sharer } from "../../support/groups/share_client.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

Deno.test("A point-in-time restore has that time's records, transactions, offsets, share state and users", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  const member = new Sharer(site.client, await site.createTopic("q"));
  await site.createTopic("t");
  await write(site, "t", "ab");
  await write(site, "q", "xyz");
  await new Queue(() => site.client, "q").begin();
  await member.take();
  await member.acknowledge([1, 1, "accept"]);
  const password = `${sites.folder()}/password`;
  Deno.writeTextFileSync(password, "a long password");
  await admin(`users create early --password-file ${password}`, site);
  const kept = await transaction(site, "C");
  const undone = await transaction(site, "X");
  const first = await archived(site);
  await admin("backup run", site);
  await undone.end(false);
  await kept.end(true);
  await write(site, "q", "!");
  await archived(site);
  await site.deleteTopic("q");
  await admin("users delete early", site);
  await admin("configs alter --topic t --set retention.ms=9223372036854775807", site);
  await archived(site);

  const early = await sites.restored(`--to-datetime ${first}`);
  assert.deepEqual([await textOf(early), await offsetOf(early, "C")], ["ab", -1]);
  assert.equal(await new Sharer(early.client, member.topicId).take(), "0-0#1 2-2#1");
  assert.match((await tryAdmin("users list", early)).out, /early/);
  const late = await sites.restored();
  assert.deepEqual([await textOf(late), await offsetOf(late, "C"), await offsetOf(late, "X")], ["abC", 1, -1]);
  assert.doesNotMatch((await tryAdmin("users list", late)).out, /early/);
  assert.deepEqual(pathsIn(`${late.data}/q`, /./), []);
  assert.match((await tryAdmin("topics describe t", late)).out, /9223372036854775807/);

  await admin(`topics clone t then --from backup --to-datetime ${first}`, site);
  await admin("topics restore q --from backup --execute", site);
  assert.deepEqual([await textOf(site, "then"), await textOf(site, "q")], ["ab", "xyz!"]);
  await assertRefused(
    /no backup from before that time/,
    "topics clone t x --from backup --to-datetime 2020-01-01T00:00:00Z",
    site,
  );
});

Deno.test("An idle cluster uploads nothing, and backups skip unchanged partitions", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t", {}, 50);
  for (let partition = 0; partition < 50; partition++) await site.append("t", batchOf(["a"]), { partition });
  const { id } = await admin("backup run", site);
  await archived(site);
  const before = sites.objects(/./);
  for (let rounds = 0; rounds < 3; rounds++) await archived(site);
  assert.deepEqual(sites.objects(/./), before);
  await write(site, "t", "b");
  await archived(site);
  assert.deepEqual(
    sites.objects(/./).filter((path) => !before.includes(path)).map((path) => Deno.statSync(path).size < 700),
    [true],
  );

  site.faults.linked.length = 0;
  await admin("configs alter --all-brokers --set backup.base.interval.ms=100", site);
  await until(async () => (await admin("backup status", site)).backups.at(-1).id !== id, "a backup");
  assert.deepEqual(site.faults.linked.map(folderOf), [`${site.data}/t/0`]);
  const copy = await sites.restored();
  await copy.opened("t", 49);
  assert.deepEqual(
    [await textOf(copy), fetchedValues((await copy.fetch("t", 0, { partition: 49 })).records)],
    ["ab", [
      "a",
    ]],
  );
});

Deno.test("During an object store outage, Produce fails only past backup.max.lag.ms, and backups catch up later", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t", { "segment.bytes": "3000000" });
  await write(site, "t", "a");
  await archived(site);
  site.faults.isStoreAway = true;
  await write(site, "t", "bcdefghijk", 1e6);
  await site.deleteRecords("t", 4);
  await until(async () => (await tryAdmin("health", site)).out.includes("incremental backup failed"), "the report");
  await admin("configs alter --all-brokers --set backup.max.lag.ms=1", site);
  assert.equal((await site.produce("t", batchOf(["x"]))).errorCode, ErrorCode.NOT_ENOUGH_REPLICAS);
  await admin("configs alter --all-brokers --set backup.max.lag.ms=600000", site);
  await write(site, "t", "l");
  await site.restart();
  await site.opened("t");
  assert.equal((await site.produce("t", batchOf(["x"]))).errorCode, ErrorCode.NOT_ENOUGH_REPLICAS);
  site.faults.isStoreAway = false;
  await archived(site);
  await admin("configs alter --all-brokers --set backup.interval.ms=200000", site);
  await write(site, "t", "m");
  assert.equal((await admin("backup status", site)).backups.length, 1);
  await site.stop();
  const copy = await sites.restored();
  assert.equal((await valuesOf(copy, "t", 4)).join(""), "efghijklm");
  assert.equal((await copy.listOffset("t", -2)).offset, 4);
});

Deno.test("restore names a missing, damaged or foreign incremental backup, and the last consistent point", async () => {
  await using sites = new Sites();
  await using others = new Sites();
  await others.serve();
  const site = await sites.serve();
  await site.createTopic("t");
  for (const letter of "abc") await write(site, "t", letter).then(() => archived(site));
  const path = sites.objects(INCREMENT).at(-2)!;
  const bytes = Deno.readFileSync(path);
  const faults = [
    [/is missing/, () => Deno.removeSync(path)],
    [/is misplaced/, () => Deno.copyFileSync(others.objects(INCREMENT)[0], path)],
    [/wrong checksum/, () => Deno.writeFileSync(path, bytes.subarray(0, 40))],
    [/wrong checksum/, () => Deno.writeFileSync(path, bytes.with(-2, ~bytes.at(-2)!))],
  ] as const;
  for (const [problem, cause] of faults) {
    cause();
    const message = new RegExp(`last consistent point is 20[^]*${path}.*${problem.source}`);
    await assertRefused(message, `restore ${sites.store.url} --data ${sites.folder()} --drill`);
    await assertRefused(problem, `standby ${sites.store.url} --data ${sites.folder()} --once`);
    assert.equal(await textOf(await sites.restored("--accept-data-loss")), "a");
  }
  await assertRefused(/the changes after/, "backup verify", site);
  await until(async () => (await tryAdmin("backup status", site)).code === 0, "a new backup");
  assert.equal(await textOf(await sites.restored()), "abc");
});

Deno.test("A rolled-back volume backs up to a new repository, and leaves the old one restorable", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t");
  await write(site, "t", "a");
  const { url } = await admin("backup status", site);
  const saved = sites.folder();
  const filter = (path: string) => !path.endsWith("/mark");
  await site.restart(() => Promise.resolve(cpSync(site.data, saved, { recursive: true, filter })));
  await site.opened("t");
  await write(site, "t", "b");
  await archived(site);
  await site.stop();
  Deno.renameSync(`${site.data}/__cluster/backup/mark`, `${saved}/__cluster/backup/mark`);
  const cloned = await sites.start(saved);
  await cloned.opened("t");
  await write(cloned, "t", "XY");
  await archived(cloned);
  assert.equal(await textOf(await sites.restored("--accept-data-loss", url)), "ab");
  assert.equal(await textOf(await sites.restored("", (await admin("backup status", cloned)).url)), "aXY");
});

Deno.test("Cloning a large topic triggers a base backup, and old incremental backups expire", async () => {
  await using sites = new Sites();
  const site = await sites.serve(undefined, { "backup.increment.retention.ms": 0, "backup.sweep.interval.ms": 1 });
  await site.createTopic("t");
  await write(site, "t", "a".repeat(18), 1e6);
  const time = await archived(site);
  const early = sites.objects(/increments/);
  await admin("topics clone t copy", site);
  await archived(site);
  assert.equal(sites.objects(/\/backups\//).length, 2);
  await write(site, "copy", "b");
  await archived(site);
  await until(() => !sites.objects(/increments/).some((path) => early.includes(path)), "the expiry");
  assert.deepEqual(await valuesOf(await sites.restored(), "copy", 17), ["a", "b"]);
  await assertRefused(
    /incremental backups expire/,
    `restore ${sites.store.url} --data ${sites.folder()} --to-datetime ${time} --drill`,
  );
});
