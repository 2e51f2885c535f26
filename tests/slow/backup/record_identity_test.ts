/** Erasures and counts in the situations that `topic_life_test.ts` has no step for, or meets only by chance. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { cpSync, linkSync, renameSync, rmSync } from "node:fs";
import { confirmedPlan, previewOf } from "../../../lib/admin/operations/changes/plan.ts";
import { planUndeletion } from "../../../lib/admin/operations/changes/recovery.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { damage } from "../../quick/storage/support.ts";
import { backupTest, onRequest } from "../../support/backup/backup_case.ts";
import { archived, assertRefused, follow, pathsIn, valuesOf } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { erase, filesWith } from "../../support/clients/erasing.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const SECRET = "anna@example.test";
const TIMESTAMP = Date.now();
const ALL = ["a", SECRET, "b"];

/** Each call writes the same bytes. */
async function load(wire: WireBroker, values = ALL, topic = "t") {
  for (const value of values) await wire.append(topic, { records: [{ value }], timestamp: TIMESTAMP });
}

async function withSecret(wire: WireBroker, configs = {}) {
  await wire.createTopic("t", configs);
  await load(wire);
}

const remove = (paths: string[]) => Promise.resolve(paths.forEach((path) => rmSync(path, { recursive: true })));
const copy = (from: string, to: string) => Promise.resolve(cpSync(from, to, { recursive: true }));

backupTest("An erasure spares the same bytes in a later topic of that name", {}, async ({ wire, restored }) => {
  await withSecret(wire);
  await erase(wire, "t", [1]);
  await admin("topics delete t --purge --yes", wire);
  await withSecret(wire);
  await admin("topics delete t --yes", wire);
  await admin("topics undelete t", wire);
  await admin("backup run", wire);
  assert.deepEqual([await valuesOf(wire, "t"), await valuesOf(await restored(), "t")], [ALL, ALL]);
});

backupTest(
  "A topic's folder that is copied back lacks the erased records, and keeps new ones",
  {},
  async ({ wire }) => {
    using saved = temporaryFolder();
    await withSecret(wire);
    await wire.restart(() => copy(`${wire.folder}/t`, saved.path));
    await load(wire, [SECRET]);
    await erase(wire, "t", [1, 3]);
    await wire.restart(() => remove([`${wire.folder}/t`]).then(() => copy(saved.path, `${wire.folder}/t`)));
    assert.deepEqual(await valuesOf(wire, "t"), ["a", "b"]);
    await until(() => filesWith(SECRET, `${wire.folder}/t`).length === 0, "the bytes to go");
    await load(wire, [SECRET]);
    await admin("topics clone t u", wire);
    for (const topic of "tu") assert.deepEqual(await valuesOf(wire, topic), ["a", "b", SECRET]);
  },
);

backupTest("Healing brings no erased record back, although the partition has lost its list", {}, async ({ wire }) => {
  await withSecret(wire);
  await admin("backup run", wire);
  await erase(wire, "t", [1]);
  await wire.restart(() => remove(pathsIn(`${wire.folder}/t`, /erased\.json|-0+\.log$/)));
  assert.deepEqual(await valuesOf(wire, "t"), ["a", "b"]);
});

backupTest("An erasure in a log that has lost its manifest holds in a snapshot", {}, async ({ wire }) => {
  await withSecret(wire);
  await admin("snapshots create s", wire);
  await wire.restart(() => Promise.resolve(damage(`${wire.folder}/t/0/manifest.json`, 5)));
  await erase(wire, "t", [1]);
  await load(wire, ["c"]);
  assert.match(await adminText("topics restore t --snapshot s --execute", wire), /drops 1 record of/);
  assert.deepEqual(await valuesOf(wire, "t"), ["a", "b"]);
});

Deno.test("Without backups, an idle partition's own list stands in for the cluster's", async () => {
  await using wire = await WireBroker.start();
  await withSecret(wire);
  await admin("snapshots create s", wire);
  await erase(wire, "t", [1]);
  await wire.restart(() => remove([`${wire.folder}/__cluster/erasures`]));
  await admin("topics clone t u --snapshot s", wire);
  assert.deepEqual(await valuesOf(wire, "u"), ["a", "b"]);
});

backupTest("A standby that has missed an erasure applies it when the object store is back", {}, async (setup) => {
  const { wire, store } = setup;
  using folder = temporaryFolder();
  await withSecret(wire);
  await admin("backup run", wire);
  await follow(`${store.url} --data ${folder.path}`);
  await erase(wire, "t", [1]);
  await wire.stop();
  renameSync(store.path, `${store.path}.away`);
  await admin(`promote --yes --accept-data-loss --wait 1ms --data ${folder.path}`);
  await using promoted = await WireBroker.start({ "log.dir": folder.path });
  assert.deepEqual(await valuesOf(promoted, "t"), ALL);
  renameSync(`${store.path}.away`, store.path);
  await admin("backup run", promoted);
  await until(async () => (await valuesOf(promoted, "t")).join() === "a,b", "the erasure");
});

backupTest(
  "With backups turned off, the repository learns of an erasure, and the receipt names it",
  {},
  async (setup) => {
    const { wire, store, restored } = setup;
    await withSecret(wire);
    await admin("backup run", wire);
    await wire.restart(async () => {
      await using off = await WireBroker.start({ "log.dir": wire.folder, "backup.url": "none" });
      const { copies } = await admin("erase t:0 --offset 1 --yes", off);
      assert.deepEqual(copies.map(({ kind, name }) => [kind, name.startsWith(store.url)]), [["backup", true]]);
      assert.deepEqual(await valuesOf(await restored(), "t"), ["a", "b"]);
    });
  },
);

/** Adds a listener that no client uses. */
const advertising = (host: string) => ({
  listeners: ["PLAINTEXT://127.0.0.1:0", "OUTSIDE://127.0.0.1:0"],
  "advertised.listeners": [`OUTSIDE://${host}:9092`],
  "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT",
});

for (const way of ["its own backup.url", "the same backup.url", "no backups", "another address"]) {
  const production = advertising("production.example.test");
  backupTest(
    `A cloned volume with ${way} leaves the original's records and repository alone`,
    production,
    async (setup) => {
      const { wire, store, restored } = setup;
      using other = temporaryFolder();
      using clone = temporaryFolder();
      await withSecret(wire);
      await admin("backup run", wire);
      const [repository] = Array.from(Deno.readDirSync(store.path), ({ name }) => `${store.url}/${name}`);
      const objects = () =>
        pathsIn(new URL(repository).pathname, /\/(backups|erasures|increments|claims|promotions)\//);
      await wire.restart(async () => {
        const before = objects();
        // A block-level clone keeps the inodes.
        const mark = "__cluster/backup/mark";
        await copy(wire.folder, clone.path);
        await remove([`${clone.path}/${mark}`]);
        linkSync(`${wire.folder}/${mark}`, `${clone.path}/${mark}`);
        // On a machine of its own, the clone has the original's path.
        const isOtherMachine = way === "another address";
        const swap = () => {
          if (!isOtherMachine) return;
          renameSync(wire.folder, `${clone.path}.x`);
          renameSync(clone.path, wire.folder);
          renameSync(`${clone.path}.x`, clone.path);
        };
        swap();
        const staging = await WireBroker.start({
          ...onRequest,
          "backup.url": { "its own backup.url": other.url, "no backups": "none" }[way] ?? store.url,
          ...isOtherMachine ? advertising("staging.example.test") : production,
          "log.dir": isOtherMachine ? wire.folder : clone.path,
        });
        if (way !== "no backups") await admin("backup run", staging);
        await erase(staging, "t", [1]);
        await staging.stop();
        swap();
        assert.deepEqual(objects(), before);
      });
      await admin("backup run", wire);
      assert.equal((await admin("backup status", wire)).url, repository);
      assert.deepEqual([await valuesOf(wire, "t"), await valuesOf(await restored({}, repository), "t")], [ALL, ALL]);
    },
  );
}

backupTest("A copy of the volume keeps what its original erases later", {}, async ({ wire, store }) => {
  using folder = temporaryFolder();
  await withSecret(wire);
  await admin("backup run", wire);
  await wire.restart(() => copy(wire.folder, folder.path));
  await admin("backup run", wire);
  await using staging = await WireBroker.start({ ...onRequest, "backup.url": store.url, "log.dir": folder.path });
  await admin("backup run", staging);
  await erase(wire, "t", [1]);
  await admin("backup run", staging);
  await staging.restart();
  assert.deepEqual(await valuesOf(staging, "t"), ALL);
});

backupTest("Incremental backups keep the history, and that an erasure has spared a key's value", {
  "backup.interval.ms": 100,
}, async ({ wire }) => {
  await wire.createTopic("t", { "cleanup.policy": "compact" });
  await admin("backup run", wire);
  await wire.restart();
  await wire.append("t", { records: [{ key: "account", value: "100" }] });
  const producer = await transactionalAt(wire, "p");
  const records = [{ key: "account", value: SECRET }];
  const batch = buildBatch({ ...producer.identity, baseSequence: 0, isTransactional: true, records });
  const input = { ...wire.produceInput("t", { 0: batch }), transactionalId: "p" };
  await wire.client.call(produceRequest, produceResponse, 12, input);
  await archived(wire);
  assert.deepEqual(await erase(wire, "t", [1]), [1]);
  await succeeds(() => producer.end(true));
  await until(async () => (await wire.listOffset("t", -1)).offset === 3, "the marker");
  assert.match(await adminText("topics restore t --from backup --execute", wire), /drops 0 records/);
  await until(async () => (await wire.fetch("t", 0)).errorCode === 0, "the partition");
  assert.equal(await startCommand(`127.0.0.1:${wire.port}`, "consume t").output(), "100\n");
});

Deno.test("An undelete replaces a topic only with the records that were confirmed", async () => {
  await using wire = await WireBroker.start();
  await withSecret(wire);
  await admin("topics delete t --yes", wire);
  await withSecret(wire);
  const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: wire.port }], timeoutMs: 60_000 });
  using _ = { [Symbol.dispose]: () => client.close() };
  const params = { topic: "t", newName: "t", replaces: true };
  const preview = await previewOf(await planUndeletion(client, params), params);
  assert.match(preview.effects.join(), /drops 3 records/);
  await load(wire);
  await assert.rejects(confirmedPlan((one) => planUndeletion(client, one), preview), /a producer is writing to t/);
  const renewed = await previewOf(await planUndeletion(client, params), params);
  const plan = await confirmedPlan((one) => planUndeletion(client, one), renewed);
  assert.match((await plan.run(() => {})).lines.join(), /drops 6 records/);
});

backupTest("The receipt names deleted dead letters, and records that only a copy has", {}, async ({ wire }) => {
  await withSecret(wire);
  await admin("snapshots create whole", wire);
  await wire.deleteRecords("t", 1);
  await admin("snapshots create later", wire);
  await wire.createTopic("dlq", { "errors.deadletterqueue.group.enable": "true" });
  await admin("topics delete dlq --yes", wire);
  const out = await adminText("erase t:0 --offset 1 --yes", wire);
  assert.match(out, /snapshot +whole +never served +not searched/);
  assert.match(out, /snapshot +later +never served +none/);
  assert.match(out, /deleted topic +dlq +may be served/);
  assert.match(out, /If you bring that copy back, erase again/);
});

Deno.test("A snapshot with a hole says so, when it is made and before it is used", async () => {
  await using wire = await WireBroker.start();
  await withSecret(wire, { "segment.bytes": "100" });
  let path = "";
  let bytes = new Uint8Array(0);
  await wire.restart(() => {
    path = pathsIn(`${wire.folder}/t`, /0001\.log$/)[0];
    bytes = Deno.readFileSync(path);
    return remove([path]);
  });
  await until(async () => /lost|lack/.test((await tryAdmin("health", wire)).out), "the loss");
  await assertRefused(/t\/0 lacks offset 1/, "snapshots create s", wire);
  await wire.restart(() => Deno.writeFile(path, bytes));
  await until(async () => (await wire.fetch("t", 1)).errorCode === 0, "the segment");
  assert.match(await adminText("topics restore t --snapshot s", wire), /t\/0 lacks offset 1.*drops 1 record of/s);
  for (const command of ["restore t --execute", "clone t u"]) {
    await assertRefused(/t\/0 lacks offset 1.*--accept-data-loss/, `topics ${command} --snapshot s`, wire);
  }
  assert.deepEqual(await valuesOf(wire, "t"), ALL);
  assert.match(await adminText("topics clone t u --snapshot s --accept-data-loss", wire), /t\/0 lacks offset 1/);
  assert.deepEqual(await valuesOf(wire, "u"), ["a", "b"]);
  await admin("topics restore t --snapshot s --execute --accept-data-loss", wire);
  await wire.restart();
  for (const topic of "tu") assert.deepEqual(await valuesOf(wire, topic), ["a", "b"]);
  await admin("health", wire);
});

Deno.test("A clone that accepts a damaged batch in a snapshot has the rest of its segment", async () => {
  await using wire = await WireBroker.start();
  await withSecret(wire, { "segment.bytes": "300" });
  await load(wire, ["c", "d", "e"]);
  await wire.restart(() => {
    const [path] = pathsIn(`${wire.folder}/t`, /0000\.log$/);
    const bytes = Buffer.from(Deno.readFileSync(path));
    bytes[bytes.indexOf(SECRET)] ^= 1;
    return Deno.writeFile(path, bytes);
  });
  await wire.fetch("t", 1);
  await until(async () => /lost|lack/.test((await tryAdmin("health", wire)).out), "the loss");
  await assertRefused(/t\/0 lacks offset 1,/, "snapshots create s", wire);
  await admin("topics clone t u --snapshot s --accept-data-loss", wire);
  await admin("topics delete t --purge --yes", wire);
  await wire.restart();
  assert.deepEqual(await valuesOf(wire, "u"), [..."abcde"]);
  await admin("health", wire);
});

for (const place of ["a base backup", "incremental backups alone"]) {
  backupTest(
    `A restore names an earlier topic of that name in ${place}`,
    { "backup.interval.ms": 100 },
    async (setup) => {
      const { wire } = setup;
      await admin("backup run", wire);
      await withSecret(wire);
      if (place === "a base backup") await admin("backup run", wire);
      await load(wire, ["c"]);
      await archived(wire);
      assert.doesNotMatch(await adminText("topics restore t --from backup", wire), /earlier topic/);
      await admin("topics delete t --purge --yes", wire);
      await wire.createTopic("t");
      await load(wire, ["x", "y"]);
      if (place === "a base backup") await admin("backup run", wire);
      const [, flag] = /earlier topic named t.*give (--to-datetime \S+)\./.exec(
        await adminText("topics restore t --from backup", wire),
      )!;
      assert.match(await adminText(`topics restore t --from backup ${flag} --execute`, wire), /drops 2 records/);
      assert.deepEqual(await valuesOf(wire, "t"), [...ALL, "c"]);
    },
  );
}
