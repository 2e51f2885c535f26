/** A standby, its promotion, and the way back. */

import assert from "node:assert/strict";
import { cpSync, existsSync } from "node:fs";
import { promote } from "../../../lib/backup/standby/promotion.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { eagerGc } from "../../support/backup/backup_case.ts";
import {
  INCREMENT,
  offsetOf,
  promotionOptions,
  type Site,
  Sites,
  textOf,
  transaction,
} from "../../support/backup/sites.ts";
import { archived, assertRefused, follow, pathsIn, write } from "../../support/backup/support.ts";
import { batchOf } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { record, Rest } from "../../support/schemas/rest.ts";

const bytesOf = (paths: readonly string[]) => paths.reduce((sum, path) => sum + Deno.statSync(path).size, 0);

Deno.test("A planned promote loses no record and uploads no segment again, and failback loses none either", async () => {
  await using sites = new Sites();
  const first = await sites.serve();
  await first.createTopic("t", { "segment.bytes": "2500000" });
  await write(first, "t", "abc", 1e6);
  await admin("backup run", first);
  const folder = await sites.standby();
  await assert.rejects(sites.start(folder), /belongs to a standby/);
  await write(first, "t", "d", 1e6);
  await admin("backup run", first);
  await follow(`${sites.store.url} --data ${folder}`);
  await admin("configs alter --all-brokers --set backup.interval.ms=0", first);
  await (await transaction(first, "E")).end(true);
  await transaction(first, "X");
  assert.equal((await admin(`promote --yes --wait 1m --data ${folder}`)).isLossless, true);
  const late = first.produce("t", batchOf(["late"])).then(({ errorCode }) => errorCode, () => -1);
  assert.match(await first.broker.superseded, /another site has been promoted/);
  await assertRefused(/./, "topics create late", first);
  await first.stop();
  assert.notEqual(await late, 0);
  await assert.rejects(sites.start(first.data), /another site has been promoted/);
  assert.deepEqual(pathsIn(folder, /\.remote$|standby/), []);

  const storedBytes = bytesOf(sites.objects(/./));
  const second = await sites.start(folder);
  assert.deepEqual([await textOf(second), await offsetOf(second, "E"), await offsetOf(second, "X")], ["abcdE", 1, -1]);
  await admin("backup run", second);
  assert.ok(bytesOf(sites.objects(/./)) - storedBytes < 50_000);
  await write(second, "t", "f");

  const inodes = () => pathsIn(`${first.data}/t`, /\.log$/).slice(0, 2).map((path) => Deno.statSync(path).ino);
  const before = inodes();
  const foreign = ["notes.txt", ".env", "photos/2024/a.jpg"].map((name) => `${first.data}/${name}`);
  Deno.mkdirSync(`${first.data}/photos/2024`, { recursive: true });
  for (const path of foreign) Deno.writeTextFileSync(path, "");
  await follow(`${sites.store.url} --data ${first.data}`);
  // Brokers that start while the promotion waits hand over too.
  await second.stop();
  const promoting = admin(`promote --yes --wait 1m --data ${first.data}`);
  await until(() => sites.objects(/2\.request$/).length > 0, "the request");
  await sites.start(folder);
  assert.equal((await promoting).isLossless, true);
  assert.deepEqual(inodes(), before);
  assert.deepEqual(foreign.filter(existsSync), foreign);
  const again = await sites.start(first.data);
  assert.equal(await textOf(again), "abcdEf");
  await admin("backup run", again);
  assert.equal(await textOf(await sites.restored()), "abcdEf");
});

Deno.test("An isolated old site cannot change the promoted site's backups, and diverged exports its records", async () => {
  await using sites = new Sites();
  const old = await sites.serve(undefined, eagerGc);
  await old.createTopic("t");
  await write(old, "t", "a");
  const spanning = await transaction(old, "S");
  await admin("backup run", old);
  await write(old, "t", "b");
  await archived(old);
  const folder = await sites.standby();
  old.faults.isStoreAway = true;
  assert.equal((await admin(`promote --data ${folder} --wait 1ms --yes`)).isLossless, false);
  await spanning.end(true);
  await (await transaction(old, "X")).end(false);
  await transaction(old, "O");
  await old.createTopic("u");
  await write(old, "u", "y");
  const site = await sites.serve(folder);
  await write(site, "t", "c");
  await assertRefused(/a broker is running/, `diverged --data ${old.data}`);
  old.faults.isStoreAway = false;
  await assertRefused(/promoted/, "backup run", old);
  await old.broker.superseded;
  await old.stop();
  await archived(site);
  assert.equal(await textOf(await sites.restored()), "abc");

  await assertRefused(/has 3 records.*--accept-data-loss/, `standby ${sites.store.url} --data ${old.data} --once`);
  const file = `${sites.folder()}/lost`;
  assert.deepEqual((await admin(`diverged --data ${old.data} --export ${file}`)).partitions, [
    { topic: "t", partition: 0, firstOffset: 1, records: 2, uncommitted: 1 },
    { topic: "u", partition: 0, firstOffset: 0, records: 1, uncommitted: 0 },
  ]);
  const lines = Deno.readTextFileSync(file).trim().split("\n").map((line) => JSON.parse(line));
  assert.deepEqual(lines.map(({ value, uncommitted }) => uncommitted ? `${value}?` : value).sort(), ["O?", "S", "y"]);
  assert.match(await adminText(`diverged --data ${old.data} --export ${file}2`), /Wrote \S+lost2/);
  assert.equal((await admin(`schemas import ${file}`, site)).versions, 0);
  Deno.writeTextFileSync(`${file}2`, '{"value":"no export"}\n');
  await assertRefused(/not written by kaas diverged/, `schemas import ${file}2`, site);
  await assertRefused(
    /no other site has taken over/,
    `standby ${sites.store.url} --data ${folder} --once --accept-data-loss`,
  );
  await follow(`${sites.store.url} --data ${old.data} --accept-data-loss`);
  await admin(`promote --yes --wait 1m --data ${old.data}`);
  assert.equal(await textOf(await sites.start(old.data)), "abc");
});

Deno.test("diverged exports the schemas that only the old site has, so that its records stay decodable", async () => {
  await using sites = new Sites();
  const old = await sites.serve();
  const at = ({ port }: Site, line: string, input = "") => startCommand(`127.0.0.1:${port}`, line, [input]).output();
  const references = [{ name: "City", subject: "city", version: 1 }];
  const rest = Rest.of(old.broker);
  await rest.register("city", record("City"));
  await rest.register("t-value", record("T"));
  await archived(old);
  const folder = await sites.standby();
  old.faults.isStoreAway = true;
  await rest.register("t-value", record("T", { to: ["null", "City"] }), { references });
  await at(old, "produce t --schema t-value", '{"to":{}}');
  await old.stop();
  await admin(`promote --data ${folder} --wait 1ms --yes`);

  await assertRefused(/1 record, 1 schema.*--accept-data-loss/, `standby ${sites.store.url} --data ${old.data} --once`);
  const file = `${sites.folder()}/lost`;
  const { schemas } = await admin(`diverged --data ${old.data} --export ${file}`);
  assert.deepEqual(schemas, [{ subject: "t-value", version: 2, id: 3 }]);
  const site = await sites.start(folder);
  await Rest.of(site.broker).register("t-value", record("T", { other: ["null", "int"] }));
  await at(site, `schemas import ${file} --context old`);
  const { code, err } = await startCommand(`127.0.0.1:${site.port}`, `produce t --json --yes ${file}`, []).ended;
  assert.deepEqual([code, err], [0, "Skipped 1 line of schemas.\n"]);
  assert.equal(await at(site, "consume t"), '{"to":{}}\n');
});

Deno.test("restore ignores objects from the old site that arrive after a promotion", async () => {
  await using sites = new Sites();
  const old = await sites.serve();
  await old.createTopic("t");
  await write(old, "t", "a");
  await archived(old);
  const folder = await sites.standby();
  const before = sites.objects(/./);
  await write(old, "t", "XY");
  await admin("backup run", old);
  await old.stop();
  const late = sites.objects(/./).filter((path) => !before.includes(path) || path.endsWith(".heartbeat")).map((
    path,
  ) => ({
    path,
    bytes: Deno.readFileSync(path),
  }));
  for (const { path } of late) Deno.removeSync(path);
  const { url } = await admin(`promote --data ${folder} --wait 1ms --yes`);
  for (const { path, bytes } of late) Deno.writeFileSync(path, bytes);
  const site = await sites.serve(folder);
  await write(site, "t", "b");
  await archived(site);
  assert.equal(await textOf(await sites.restored()), "ab");
  await admin("backup run", site);
  assert.equal((await admin("backup status", site)).url, url);
});

Deno.test("Exactly one of two concurrent promotions succeeds, and the other site remains a standby", async () => {
  await using sites = new Sites();
  const old = await sites.serve();
  await old.createTopic("t");
  await write(old, "t", "a");
  await old.stop();
  const folders = [await sites.standby(), await sites.standby()];
  // With --yes, the slower promotion would replace the faster one if that had already finished.
  // Null stands for no terminal, so that the error repeats the question.
  const confirm = (question: string) => question.includes("Another folder has taken over") ? null : true;
  const tryPromote = (folder: string) => run(["admin", "promote", "--data", folder, "--wait", "1ms"], { confirm });
  const codes = await Promise.all(folders.map(async (folder) => (await tryPromote(folder)).code));
  assert.deepEqual(codes.toSorted(), [0, 1]);
  const [winner, loser] = codes[0] === 0 ? folders : folders.toReversed();
  assert.match((await tryPromote(loser)).err, /Another folder has taken over/);
  await assert.rejects(sites.start(loser), /belongs to a standby/);
  assert.deepEqual(pathsIn(loser, /\.log$/), []);
  await write(await sites.serve(winner), "t", "b");
  await follow(`${sites.store.url} --data ${loser}`);
  await admin(`promote --yes --wait 1m --data ${loser}`);
  assert.equal(await textOf(await sites.start(loser)), "ab");
});

Deno.test("promote --drill, and a rejected promote, do not affect the running site", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t", { "segment.bytes": "100" });
  await write(site, "t", "ab");
  await admin("backup run", site);
  await write(site, "t", "c");
  await archived(site);
  const folder = await sites.standby();
  const drill = sites.folder();
  const { out } = await tryAdmin(`promote --data ${folder} --drill ${drill}`);
  assert.match(out, /^Made a separate cluster/);
  const practice = await sites.start(drill);
  assert.equal(await textOf(practice), "abc");
  await write(practice, "t", "X");
  await admin("configs alter --all-brokers --set backup.interval.ms=1 --set backup.max.lag.ms=1", practice);
  await write(practice, "t", "YZ");
  await assertRefused(/no backup.url/, "backup run", practice);
  assert.equal([...Deno.readDirSync(sites.store.path)].filter(({ name }) => name !== "generations").length, 1);

  const disk = { ...realDisk, link: (from: string) => Promise.reject(new DiskError("permission", "link", from)) };
  await assertRefused(/old site is running.*--yes/, `promote --data ${folder} --wait 1m`);
  await write(site, "t", "d");
  await site.stop();
  const options = { ...promotionOptions(folder, disk), confirmed: undefined, answered: ["retiring"] as const };
  await assert.rejects(promote(options), /does not support conditional writes/);
  assert.equal(await textOf(await sites.start(site.data)), "abcd");
});

Deno.test("promote requires --accept-data-loss if an incremental backup is missing", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t");
  await write(site, "t", "abc");
  await archived(site);
  const folder = await sites.standby();
  for (const letter of "de") await write(site, "t", letter).then(() => archived(site));
  const { url } = await admin("backup status", site);
  await site.stop();
  Deno.removeSync(pathsIn(new URL(url).pathname, INCREMENT).at(-2)!);
  await assertRefused(/last consistent point/, `promote --data ${folder} --wait 1ms --yes`);
  await admin(`promote --data ${folder} --accept-data-loss --wait 1ms --yes`);
  assert.equal(await textOf(await sites.serve(folder)), "abc");
});

Deno.test("standby refuses to overwrite an old site's records that the object store had lost before promotion", async () => {
  await using sites = new Sites();
  const old = await sites.start(sites.folder(), { "backup.interval.ms": 0 });
  await admin("backup run", old);
  const folder = await sites.standby();
  await old.createTopic("t", { "segment.bytes": "5500000" });
  await write(old, "t", "abcdef", 1e6);
  await admin("backup run", old);
  await old.stop();
  Deno.removeSync(sites.objects(/\/data\//).find((path) => bytesOf([path]) > 4e6)!);
  await assertRefused(/missing/, `standby ${sites.store.url} --data ${folder} --once`);
  await admin(`promote --data ${folder} --accept-data-loss --wait 1ms --yes`);
  await assertRefused(/has 5 records.*--accept-data-loss/, `standby ${sites.store.url} --data ${old.data} --once`);
});

Deno.test("standby removes nothing of an old site that has a copy of a topic's folder", async () => {
  await using sites = new Sites();
  const old = await sites.serve();
  await old.createTopic("kept");
  await old.stop();
  cpSync(`${old.data}/kept`, `${old.data}/kept.bak`, { recursive: true });
  await assertRefused(/kept\.bak is a copy .* move it/, `standby ${sites.store.url} --data ${old.data} --once`);
  for (const name of ["kept", "kept.bak"]) Deno.statSync(`${old.data}/${name}/0`);
});

for (const cluster of ["its cluster", "a promoted cluster"]) {
  Deno.test(`standby and promote fail if ${cluster} has moved its backups to another repository`, async () => {
    await using sites = new Sites();
    const site = await sites.serve();
    const folder = await sites.standby();
    await site.stop();
    let { data } = site;
    if (cluster === "a promoted cluster") {
      await admin(`promote --data ${data = await sites.standby()} --wait 1ms --yes`);
      await (await sites.serve(data)).stop();
    }
    const moved = sites.folder();
    cpSync(data, moved, { recursive: true });
    const later = await sites.serve(moved);
    await admin("backup run", later);
    const { url } = await admin("backup status", later);
    await assertRefused(
      new RegExp(`has continued its backups in ${url}`),
      `standby ${sites.store.url} --data ${folder} --once`,
    );
    await assertRefused(/has continued its backups in/, `promote --data ${folder} --wait 1ms --yes`);
    await follow(`${url} --data ${folder}`);
  });
}
