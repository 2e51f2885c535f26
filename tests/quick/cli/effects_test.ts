/** A change of settings, or a restore, says how many records it removes, whichever words led to it. */

import assert from "node:assert/strict";
import { readdirSync, rmSync } from "node:fs";
import { planCopy } from "../../../lib/admin/operations/changes/recovery.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { Sites, textOf } from "../../support/backup/sites.ts";
import { archived, write } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const DAY_MS = 86_400_000;
const ASKS = /Nothing was changed: confirm at the prompt or use --yes/;

/** Writes 100 records, of which the first 60 are 30 days old. */
async function fill(wire, topic, keyCount = 5) {
  const lines = Array.from({ length: 100 }, (_, at) => {
    const timestamp = Date.now() - (at < 60 ? 30 * DAY_MS : 0);
    return `${JSON.stringify({ key: `k${at % keyCount}`, value: "x".repeat(100), timestamp })}\n`;
  });
  await startCommand(`127.0.0.1:${wire.port}`, `produce ${topic} --json --yes`, lines).output();
}

const forever = { "retention.ms": "-1" };
const compact = { "cleanup.policy": "compact" };
const ofAll = "configs alter --all-brokers";

/** The topic's settings, commands that prepare, the change, and what it says; null if it must not ask. */
const CHANGES = [
  [forever, [], "topics alter t --config retention.ms=7", /older than 7 milliseconds .* about 100 of 100/],
  [forever, [], "topics alter t --config retention.ms=7d", /older than 7 days .* about 60 of 100/],
  [forever, [], "topics alter t --config retention.ms=50h", /older than 50 hours .*whole segment .* possibly later/s],
  [forever, [], "topics alter t --config retention.ms=31d", null],
  [forever, [], "topics alter t --delete retention.ms", /older than 7 days .* about 60 of 100/],
  [forever, [], "configs alter --topic t --delete retention.ms", /about 60 of 100/],
  [forever, [`${ofAll} --set log.retention.ms=-1`], "topics alter t --delete retention.ms", null],
  [{ "retention.ms": `${20 * DAY_MS}` }, [], "topics alter t --config retention.ms=25d", null],
  [forever, [], "topics alter t --config retention.bytes=1k", /beyond the newest 1 KiB .* about 9\d of 100/],
  [forever, [], "topics alter t --config retention.bytes=1G", null],
  [forever, [], "topics alter t --config cleanup.policy=compact", /compaction .* about 95 of 100/],
  [forever, [], "topics alter t --config cleanup.policy=compact --config min.compaction.lag.ms=1d", /about 60 of/],
  [compact, [], "topics alter t --delete cleanup.policy", /older than 7 days .* about 60 of 100/],
  [compact, [], "topics alter t --config retention.ms=7", null],
  [compact, [], "topics alter t --partitions 2", /t is compacted.*Move the keys of t/s],
  [forever, [], "topics alter t --partitions 2", null],
  [forever, [], "topics alter t --partitions 2 --config cleanup.policy=compact", /about 95.*Delete.*Move the keys/s],
  [forever, [], "topics alter t --config segment.ms=1h", null],
  [forever, [], `${ofAll} --set log.retention.ms=7`, null],
  [forever, [], `${ofAll} --set log.cleanup.policy=compact`, /t: .* about 95 of 100/],
  [{}, [`${ofAll} --set log.retention.ms=-1`], `${ofAll} --delete log.retention.ms`, /t: .* 7 days .* about 60 of/],
  [{}, [`${ofAll} --set log.retention.ms=-1`], "configs alter --broker 0 --set log.retention.ms=1h", /about 60 of/],
  [{}, ["configs alter --broker 0 --set log.retention.ms=-1"], `${ofAll} --set log.retention.ms=7`, null],
  [forever, ["topics delete t --yes"], `${ofAll} --set delete.topic.retention.ms=0`, /topic t, which was deleted/],
  [forever, ["topics delete t --yes"], `${ofAll} --set delete.topic.retention.ms=1h`, null],
  [forever, ["topics delete t --yes"], "topics undelete t --config retention.ms=7", /older than 7 milliseconds may/],
  [forever, ["topics delete t --yes"], "topics undelete t --config retention.ms=1h", /older than 1 hour may be/],
  [forever, ["topics delete t --yes"], "topics undelete t --config retention.bytes=1k", /newest 1 KiB .* may be/],
  [forever, ["topics delete t --yes"], "topics undelete t --config cleanup.policy=compact", /compaction .* may be/],
  [compact, ["topics delete t --yes"], "topics undelete t --config cleanup.policy=delete", /retention .* may be/],
  [compact, ["topics delete t --yes"], "topics undelete t --config delete.retention.ms=0", /compaction .* may be/],
  [forever, ["topics delete t --yes"], "topics undelete t --config retention.ms=-1 --config segment.ms=1h", null],
];

for (const [settings, before, change, says] of CHANGES) {
  const condition = [JSON.stringify(settings), ...before].join(", and ");
  Deno.test(`kaas ${change} ${says ? "asks" : "does not ask"}, after ${condition}`, async () => {
    await using wire = await WireBroker.start();
    await wire.createTopic("t", settings);
    await fill(wire, "t");
    for (const line of before) await adminText(line, wire);
    const state = async () => (await tryAdmin("configs describe --topic t --broker 0", wire)).out;
    const former = await state();
    const { code, err } = await tryAdmin(change, wire);
    assert.equal(code, says ? 1 : 0, err);
    if (says === null) return;
    assert.match(err, says);
    assert.match(err, ASKS);
    assert.equal(await state(), former);
    await adminText(`${change} --yes`, wire);
  });
}

Deno.test("A change that removes nothing does not ask, but spells its limit out", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("empty", compact);
  await wire.createTopic("unique", forever);
  await fill(wire, "unique", 100);
  await adminText("topics alter empty --partitions 2", wire);
  await adminText("topics alter unique --config cleanup.policy=compact", wire);
  const { code, err } = await tryAdmin(
    "topics alter empty --config cleanup.policy=delete --config retention.ms=7",
    wire,
  );
  assert.deepEqual([code, err], [0, "From now on, records older than 7 milliseconds are deleted for good.\n"]);
});

Deno.test("A dry run, and a change with --yes, say how many records go", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", forever);
  await fill(wire, "t");
  for (const flag of ["--dry-run", "--yes"]) {
    const { code, err } = await tryAdmin(`configs alter --topic t --delete retention.ms ${flag}`, wire);
    assert.match(err, /about 60 of 100 records/);
    assert.equal(code, 0);
  }
});

Deno.test("A restore and a clone say which records their --config may remove", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", forever);
  await fill(wire, "t");
  await admin("snapshots create s", wire);
  for (const line of ["topics restore t --snapshot s", "topics clone t u", "topics restore t --snapshot s --execute"]) {
    const { code, err } = await tryAdmin(`${line} --config retention.ms=1h`, wire);
    assert.match(err, /records older than 1 hour may be deleted/);
    assert.equal(code, 0);
  }
});

Deno.test("A restore of the latest state lets the incremental backups catch up first", async () => {
  await using sites = new Sites();
  const site = await sites.start(sites.folder(), { "backup.interval.ms": 30_000 });
  await site.createTopic("t");
  await write(site, "t", "ab");
  await admin("backup run", site);
  await write(site, "t", "cde");
  assert.match(await adminText("topics restore t --from backup --execute", site), /This drops 0 records of t\./);
  assert.equal(await textOf(site), "abcde");
});

Deno.test("A restore does not count what the backup has received since its preview", async () => {
  await using sites = new Sites();
  const site = await sites.start(sites.folder(), { "backup.interval.ms": 0 });
  await site.createTopic("t");
  await admin("backup run", site);
  await write(site, "t", "abc");
  const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: site.port }], timeoutMs: 60_000 });
  using _ = { [Symbol.dispose]: () => client.close() };
  const plan = await planCopy(client, { kind: "restore", topic: "t", newName: "t", from: { url: null, backup: null } });
  assert.ok(plan.loss!.estimate!.lines.includes("This drops 3 records of t."));
  await admin("backup run", site);
  assert.ok((await plan.run()).lines.includes("This drops 0 records of t."));
  assert.equal(await textOf(site), "abc");
});

Deno.test("A restore is refused while a producer writes to the topic", async () => {
  await using sites = new Sites();
  const site = await sites.start(sites.folder(), { "backup.interval.ms": 0 });
  await site.createTopic("t");
  await admin("snapshots create empty", site);
  await admin("backup run", site);
  let acknowledged = "";
  for (const source of ["--snapshot empty", "--from backup"]) {
    let isRestoring = true;
    const restoring = tryAdmin(`topics restore t ${source} --execute`, site).finally(() => isRestoring = false);
    // A write that meets the pause before the swap gets a retriable error.
    while (isRestoring) await write(site, "t", "a").then(() => acknowledged += "a", () => {});
    assert.match((await restoring).err, /a producer is writing to t/);
    await write(site, "t", "b");
    assert.equal(await textOf(site), acknowledged += "b");
  }
});

Deno.test("A restore says how many records it drops, and names only the backups that exist", async () => {
  await using sites = new Sites();
  const site = await sites.start(sites.folder(), { "backup.interval.ms": 0 });
  await site.createTopic("t");
  await write(site, "t", "ab");
  await admin("backup run", site);
  await admin("snapshots create s", site);
  for (const source of ["--from backup", "--snapshot s"]) {
    await until(async () => await textOf(site) === "ab", "the topic");
    await write(site, "t", "cde");
    for (const flag of ["", " --execute"]) {
      const out = await adminText(`topics restore t ${source}${flag}`, site);
      assert.match(out, /This drops 3 records of t\./);
      assert.doesNotMatch(out, /incremental/);
    }
    await admin("backup run", site);
  }
});

Deno.test("A group with a member stops a restore, also before its first commit", async () => {
  await using sites = new Sites();
  const site = await sites.serve();
  await site.createTopic("t");
  await archived(site);
  const member = startCommand(`127.0.0.1:${site.port}`, "consume t --group fresh --follow");
  await until(async () => /fresh.*Stable/.test(await adminText("groups list", site)), "the member");
  const { err } = await tryAdmin("topics restore t --from backup --execute", site);
  member.interrupt();
  await member.ended;
  assert.match(err, /stop these groups first: "fresh"/);
});

Deno.test("An offset with a thousands separator is refused", async () => {
  const { code, err } = await tryAdmin("groups reset-offsets g --topic t --to-offset 2.000 --execute");
  assert.match(err, /without a point or a comma/);
  assert.equal(code, 2);
});

Deno.test("Deleted topics of one name have sizes to choose by", async () => {
  await using wire = await WireBroker.start();
  for (const letters of ["abc", ""]) {
    await wire.createTopic("t");
    await write(wire, "t", letters, 1000);
    await wire.deleteTopic("t");
  }
  assert.match((await tryAdmin("topics undelete t", wire)).err, /AT LEAST\n.* [\d.]+ KiB\n.* 0 B\n/);
});

Deno.test("Health names a topic whose replacement cannot be ended, until it has", async () => {
  let isFailing = true;
  const remove = (path: string, ...rest) =>
    isFailing && path.includes(".sealed-")
      ? Promise.reject(new DiskError("io", "remove", path))
      : realDisk.remove(path, ...rest);
  await using wire = await WireBroker.start({}, { disk: { ...realDisk, remove } });
  await wire.createTopic("t");
  await admin("snapshots create s", wire);
  assert.match((await tryAdmin("topics restore t --snapshot s --execute", wire)).err, /will finish replacing t/);
  const isNamed = async () =>
    /degraded.*t is being replaced, which cannot be/s.test((await tryAdmin("health", wire)).out);
  await until(isNamed, "the problem");
  isFailing = false;
  await until(async () => !await isNamed(), "its end");
});

Deno.test("Health names a repository that the cluster has left, until that is deleted", async () => {
  using former = temporaryFolder();
  using present = temporaryFolder();
  await using wire = await WireBroker.start({ "backup.url": former.url });
  await wire.createTopic("t");
  await write(wire, "t", "a");
  await admin("backup run", wire);
  await wire.restart(async () => {
    await using moved = await WireBroker.start({ "log.dir": wire.folder, "backup.url": present.url });
    await admin("backup run", moved);
    const [, url] = /this cluster has left .* kaas backup delete (\S+)/.exec((await tryAdmin("health", moved)).out)!;
    // The command would refuse for three minutes if a pause had kept the first broker from reporting its stop.
    for (const entry of readdirSync(new URL(url), { recursive: true, withFileTypes: true })) {
      if (entry.isFile()) rmSync(`${entry.parentPath}/${entry.name}`, { force: true });
    }
    assert.doesNotMatch((await tryAdmin("health", moved)).out, /this cluster has left/);
  });
});
