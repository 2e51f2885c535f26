/** Backups, restores and tiering of one broker, with a folder as the object store. */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import type { ListedBackup } from "../../../lib/backup/backup_state.ts";
import { retainedBackups } from "../../../lib/backup/good_copy.ts";
import { OBJECT_BYTES } from "../../../lib/backup/repository/object_writer.ts";
import { PROMOTIONS } from "../../../lib/backup/repository/promotions.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { damage } from "../../quick/storage/support.ts";
import { backupTest, eagerGc, OBJECT, onRequest } from "../../support/backup/backup_case.ts";
import {
  archived,
  assertRefused,
  incompleteBackup,
  pathsIn,
  tiered,
  untilLocalFrom,
  valuesOf,
  write,
} from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { Queue, Sharer } from "../../support/groups/share_client.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

backupTest("A backup uploads only new data, and a restored cluster downloads only on demand", {}, async (setup) => {
  const { wire, store, restored } = setup;
  await assertRefused(/no backup yet/, "backup status", wire);
  await wire.createTopic("t", { "retention.ms": "9223372036854775807" });
  await write(wire, "t", "abcdefghijklmnopqrst", 1e6);
  const first = await admin("backup run", wire);
  assert.ok(first.uploadedBytes > 20e6);
  // The cluster writes its heartbeat into the repository on a timer, whether or not a backup runs.
  const objects = () => pathsIn(store.path, /./).filter((path) => !path.includes(`/${PROMOTIONS}`));
  const before = objects();
  assert.deepEqual(await admin("backup run", wire), { ...first, uploadedBytes: 0 });
  assert.deepEqual(objects(), before);
  await wire.restart();
  for (const letter of "uvwxyz") {
    await write(wire, "t", letter);
    assert.ok((await admin("backup run", wire)).uploadedBytes < 10_000);
  }
  assert.deepEqual((await admin(`backup status ${store.url}`)).backups, (await admin("backup status", wire)).backups);
  const copy = await restored();
  assert.equal((await valuesOf(copy, "t")).join(""), "abcdefghijklmnopqrstuvwxyz");
  assert.match((await tryAdmin("topics describe t", copy)).out, /9223372036854775807/);
  assert.equal(await copy.append("t", { records: [{ value: "next" }] }), 26);

  // The end of a segment that was still growing is served without the 16 MiB in front of it.
  const earlier = await restored({}, `${store.url} --backup ${first.id}`);
  for (const path of pathsIn(store.path, OBJECT)) if (Deno.statSync(path).size === OBJECT_BYTES) Deno.removeSync(path);
  assert.deepEqual(await valuesOf(earlier, "t", 19), ["t"]);
});

for (const kind of ["base", "incremental"]) {
  const settings = kind === "base" ? {} : { "backup.interval.ms": 50 };
  backupTest(
    `Of the CA in a ${kind} backup, a restore writes the key with mode 0600, and a drill nothing`,
    settings,
    async (setup) => {
      const { wire, store } = setup;
      if (kind === "incremental") await archived(wire);
      Deno.mkdirSync(`${wire.folder}/__cluster/secure`);
      for (const name of ["ca.pem", "ca.crt", "admin.properties"]) {
        Deno.writeTextFileSync(`${wire.folder}/__cluster/secure/${name}`, "secret");
      }
      await (kind === "base" ? admin("backup run", wire) : archived(wire));
      using folders = temporaryFolder();
      await admin(`restore ${store.url} --data ${folders.path}/drill --drill`);
      assert.deepEqual(pathsIn(`${folders.path}/drill`, /secure\//), []);
      await admin(`restore ${store.url} --data ${folders.path}/restored --yes`);
      assert.equal(Deno.statSync(`${folders.path}/restored/__cluster/secure/ca.pem`).mode! & 0o777, 0o600);
      assert.deepEqual(pathsIn(folders.path, /admin.properties/), []);
    },
  );
}

backupTest("A restored cluster keeps backing up after the old repository has lost an object", {}, async (setup) => {
  const { wire, store, restored } = setup;
  using second = temporaryFolder();
  await wire.createTopic("t");
  await write(wire, "t", "abcdefg", 1e6);
  await admin("backup run", wire);
  const copy = await restored({ "backup.url": second.url, "backup.interval.ms": 0 });
  Deno.removeSync(pathsIn(store.path, OBJECT).find((path) => Deno.statSync(path).size === OBJECT_BYTES)!);
  await incompleteBackup(copy);
  await write(copy, "t", "h");
  assert.ok((await incompleteBackup(copy)).uploadedBytes < 10_000);
  await assertRefused(/missing or damaged/, "backup status", copy);
  assert.deepEqual(await valuesOf(await restored({}, `${second.url} --accept-data-loss`), "t"), [..."fgh"]);
});

backupTest(
  "A damaged or missing object fails backup verify, is never served, and is uploaded again by backup run",
  {},
  async ({ wire, store, restored }) => {
    await wire.createTopic("t");
    await write(wire, "t", "ab", 1e6);
    await admin("backup run", wire);
    const large = () => pathsIn(store.path, OBJECT).filter((path) => Deno.statSync(path).size > 1e6);
    const [object] = large();
    const copy = await restored({ "remote.fetch.max.wait.ms": 60_000 });
    damage(object, 5000);
    await assertRefused(new RegExp(`${object} +damaged +t/0/\\S+log`), `backup verify ${store.url}`);
    await assertRefused(/t\/0 lacks offsets/, `restore ${store.url} --data ${store.path}/new --drill`);
    await copy.opened("t");
    assert.equal((await copy.fetch("t", 0)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);

    const small = () => pathsIn(store.path, OBJECT).filter((path) => !large().includes(path));
    for (const lost of [() => [], large, small, () => pathsIn(store.path, /backups\//)]) {
      for (const path of lost()) Deno.removeSync(path);
      await assertRefused(/has lost \d object/, "backup verify", wire);
      await assertRefused(/missing or damaged/, "backup status", wire);
      await admin("backup run", wire);
      assert.deepEqual((await admin("backup verify", wire)).losses, []);
      await admin("backup status", wire);
    }
    assert.deepEqual(await valuesOf(await restored(), "t"), ["a", "b"]);
  },
);

backupTest("Tiering follows Kafka's topic configs and ListOffsets, and can be disabled", {}, async ({ wire }) => {
  const places = () => Array.fromAsync([-2, -4, -5, -6], async (place) => (await wire.listOffset("t", place)).offset);
  const set = (settings: string) =>
    admin(`configs alter --topic t --set ${settings.replace(" ", " --set ")} --yes`, wire);
  await wire.createTopic("t", { ...tiered, "local.retention.bytes": "100" });
  await write(wire, "t", "abcde");
  assert.deepEqual(await places(), [0, 0, -1, 0]);
  await admin("backup run", wire);
  await untilLocalFrom(wire, "t", 3);
  assert.deepEqual(await places(), [0, 3, 3, 4]);
  await wire.restart(async () => {
    assert.equal(pathsIn(`${wire.folder}/t`, /\.log$/).length, 2);
    const { code, out } = await tryAdmin(`inspect-partition t/0 --data ${wire.folder} --verify`);
    assert.deepEqual([code, out.match(/ remote /g)?.length], [0, 3]);
    // The backup has what a stub says.
    damage(pathsIn(`${wire.folder}/t`, /\.remote$/)[0], 20);
  });
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcde"]);
  assert.equal((await wire.listOffset("t", 1)).offset, 0);
  await assert.rejects(set("cleanup.policy=compact"), /cannot be combined/);
  await assert.rejects(set("local.retention.ms=-1"), /must not exceed retention.ms/);
  await set("remote.storage.enable=false");
  await untilLocalFrom(wire, "t", 0);
  assert.deepEqual(await places(), [0, 0, -1, -1]);
  await set("remote.storage.enable=true local.retention.ms=1");
  await untilLocalFrom(wire, "t", 5);
  await set("remote.log.copy.disable=true");
  await write(wire, "t", "fg");
  await admin("backup run", wire);
  await set("remote.storage.enable=false remote.log.delete.on.disable=true");
  await until(async () => (await places())[0] === 5, "the tiered records to be deleted");
  assert.deepEqual(await valuesOf(wire, "t", 5), [..."fg"]);
});

backupTest("Tiering keeps a segment whose remote copy is damaged, and retention works during a store outage", {
  "log.retention.check.interval.ms": 50,
  "remote.fetch.max.wait.ms": 60_000,
}, async ({ wire, store }) => {
  await wire.createTopic("t", { ...tiered, "segment.bytes": "2500000", "remote.log.copy.disable": "true" });
  await write(wire, "t", "abc", 1e6);
  await admin("backup run", wire);
  damage(pathsIn(store.path, OBJECT).find((path) => Deno.statSync(path).size > 2e6)!, 5000);
  await admin("configs alter --topic t --set remote.log.copy.disable=false", wire);
  await until(async () => (await wire.listOffset("t", -6)).offset === 2, "tiering to find the copy");
  await assertRefused(/damaged/, "backup verify", wire);
  assert.equal((await wire.listOffset("t", -4)).offset, 0);
  await admin("backup run", wire);
  await untilLocalFrom(wire, "t", 2);

  Deno.removeSync(store.path, { recursive: true });
  await wire.restart();
  await write(wire, "t", "d");
  await assertRefused(/unavailable/, "backup run", wire);
  assert.equal((await wire.fetch("t", 0)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  await admin("configs alter --topic t --set retention.ms=1 --yes", wire);
  await until(async () => (await wire.listOffset("t", -2)).offset === 4, "retention");
  // An empty mount point.
  Deno.mkdirSync(store.path);
  const [, url] = /(file:\S+) is unavailable: .*mount its volume/.exec((await tryAdmin("backup run", wire)).err)!;
  await admin("backup run --accept-data-loss", wire);
  assert.equal((await admin("backup status", wire)).url, url);
});

backupTest(
  "Garbage collection keeps tiered segments only while a deleted topic or a snapshot needs them",
  eagerGc,
  async ({ wire, store, garbageCollected }) => {
    const collectGarbage = () => admin("backup run", wire).then(() => garbageCollected());
    await wire.createTopic("t", { ...tiered, "segment.bytes": "2500000" });
    await write(wire, "t", "abc", 1e6);
    await admin("backup run", wire);
    await untilLocalFrom(wire, "t", 2);
    await wire.deleteTopic("t");
    await collectGarbage();
    await admin("topics undelete t", wire);
    const { id } = await admin("snapshots create", wire);
    await admin("topics delete t --purge --yes", wire);
    await collectGarbage();
    await admin(`topics clone t u --snapshot ${id}`, wire);
    assert.deepEqual(await valuesOf(wire, "u"), [..."abc"]);
    await admin(`snapshots delete ${id} --yes`, wire);
    await admin("topics delete u --purge --yes", wire);
    await admin("backup run", wire);
    const isLarge = (path: string) => Deno.stat(path).then(({ size }) => size > 2e6, () => false);
    await until(
      async () => !(await Promise.all(pathsIn(store.path, OBJECT).map(isLarge))).includes(true),
      "the garbage collection",
    );
    await admin("backup verify", wire);
  },
);

backupTest(
  "Clusters on one backup.url keep each other's objects, and a drill with its own store outlives the source repository",
  {
    ...eagerGc,
    "cluster.id": "same",
  },
  async ({ wire, store, restored, garbageCollected }) => {
    const own = { "backup.url": store.url, ...onRequest, ...eagerGc };
    await wire.createTopic("t", tiered);
    await write(wire, "t", "abc");
    await admin("backup run", wire);
    await untilLocalFrom(wire, "t", 2);
    await admin("backup run", wire);
    await using cloned = await WireBroker.start({ ...own, "cluster.id": "same" });
    await admin("backup run", cloned);
    const { url } = await admin("backup status", wire);
    await assertRefused(
      new RegExp(`several clusters[^]*${url}`),
      `restore ${store.url} --data ${store.path}/new --drill`,
    );
    using second = temporaryFolder();
    const copy = await restored({ ...own, "backup.url": second.url }, url);
    await admin("topics delete t --purge --yes", wire);
    await admin("backup run", wire);
    await garbageCollected();
    await admin("backup verify", cloned);
    await admin("backup run", copy);
    await until(() => pathsIn(new URL(`${url}/pins`).pathname, /json$/).length === 0, "the pin to be released");
    await assertRefused(/is in use/, `backup delete ${url} --yes --accept-data-loss`);
    await wire.stop();
    await assertRefused(/only backups of a cluster/, `backup delete ${url} --yes`);
    assert.equal((await tryAdmin(`backup delete ${url} --yes --accept-data-loss`)).code, 0);
    assert.deepEqual(pathsIn(new URL(url).pathname, /./), []);
    await copy.restart();
    assert.deepEqual(await valuesOf(copy, "t"), [..."abc"]);
    await untilLocalFrom(copy, "t", 2);
  },
);

backupTest("A copied data folder starts a new repository, and keeps its tiered records", eagerGc, async (setup) => {
  const { wire, store, garbageCollected } = setup;
  using folder = temporaryFolder();
  await wire.createTopic("t", { ...tiered, "segment.bytes": "2500000" });
  await write(wire, "t", "abc", 1e6);
  await admin("backup run", wire);
  await untilLocalFrom(wire, "t", 2);
  await admin("snapshots create kept", wire);
  await admin("topics delete t --purge --yes", wire);
  await wire.restart(() => Promise.resolve(cpSync(wire.folder, folder.path, { recursive: true })));
  await admin("backup run", wire);
  await using copy = await WireBroker.start({
    "backup.url": store.url,
    ...onRequest,
    ...eagerGc,
    "log.dir": folder.path,
  });
  await admin("backup run", copy);
  assert.notEqual((await admin("backup status", copy)).url, (await admin("backup status", wire)).url);
  await admin("snapshots delete kept --yes", wire);
  await garbageCollected();
  await admin("backup verify", wire);
  await admin("topics clone t u --snapshot kept", copy);
  assert.deepEqual(await valuesOf(copy, "u"), [..."abc"]);
});

backupTest("A backup notices a compacted segment with unchanged name and size, and a restored topic is compacted", {
  "log.cleaner.backoff.ms": 50,
}, async ({ wire, restored }) => {
  const untilLeft = (at: WireBroker, left: string) =>
    until(async () => (await valuesOf(at, "t")).join("") === left, "compaction");
  await wire.createTopic("t", { "segment.bytes": "100", "min.cleanable.dirty.ratio": "0" });
  await write(wire, "t", "abc");
  await admin("backup run", wire);
  // The merged file has the name and the size of the first segment.
  await admin("configs alter --topic t --set cleanup.policy=compact --set segment.bytes=1000 --yes", wire);
  await untilLeft(wire, "bc");
  await admin("backup run", wire);
  assert.deepEqual(await valuesOf(await restored(), "t"), [..."bc"]);
  await untilLeft(await restored({ ...onRequest, "log.cleaner.backoff.ms": 50 }), "c");
});

backupTest(
  "topics restore and clone --from backup work in a running cluster, and reject invalid requests",
  {},
  async ({ wire, store }) => {
    await assertRefused(/has no backup/, `restore ${store.url} --data ${store.path}/new --drill`);
    await wire.createTopic("t");
    await write(wire, "t", "abc");
    await admin("groups reset-offsets g --topic t --to-offset 2 --execute", wire);
    await admin("backup run", wire);
    await assertRefused(/is not empty/, `restore ${store.url} --data ${wire.folder}`);
    await assertRefused(/needs a new name/, "topics clone t t --from backup", wire);
    await assertRefused(/has a topic u/, "topics restore u --from backup --execute", wire);
    await assertRefused(/only from its own repository/, "topics clone t u --from file:///etc", wire);
    await assertRefused(/Expected s3:/, `topics restore t --from ${store.url}/../x --execute`, wire);
    await assertRefused(/--data/, `restore ${store.url}`);
    await admin("topics delete t --purge --yes", wire);
    await admin("backup run", wire);
    await admin(`topics clone t u --from ${store.url}`, wire);
    await assertRefused(/already exists/, "topics clone t u --from backup", wire);
    await wire.createTopic("t");
    await write(wire, "t", "XY");
    assert.match((await tryAdmin("topics restore t --from backup", wire)).out, /^Topic t can be restored[^]*--execute/);
    assert.deepEqual(await valuesOf(wire, "t"), [..."XY"]);
    await admin("topics restore t --from backup --execute", wire);
    for (const name of ["t", "u"]) assert.deepEqual(await valuesOf(wire, name), [..."abc"]);
    assert.match((await tryAdmin("groups describe g", wire)).out, /^t +0 +2 +3 /m);
    await untilLocalFrom(wire, "t", 0);
  },
);

backupTest("restore recovers users, ACLs and configs, and backup commands require authorization", {
  "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
  "allow.everyone.if.no.acl.found": true,
}, async ({ wire, store, restored }) => {
  await wire.createTopic("t");
  Deno.writeTextFileSync(`${store.path}/password`, "a long password");
  await admin(`users create alice --password-file ${store.path}/password`, wire);
  await admin("configs alter --all-brokers --set log.retention.ms=123456789", wire);
  await admin("acls allow alice --operation Read --topic t", wire);
  await admin("backup run", wire);
  const copy = await restored({
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "super.users": "User:ANONYMOUS",
    "restore.waived.settings": "backup.url",
  });
  for (const command of ["users list", "acls list", "configs describe --all-brokers"]) {
    assert.deepEqual(await admin(command, copy), await admin(command, wire));
  }
  await assertRefused(/no backup.url/, "backup run", copy);
  await using plain = await WireBroker.start();
  await assertRefused(/backup.url/, "topics create t --config remote.storage.enable=true", plain);
  await assertRefused(/needs the permission Read on the topic t/, "topics clone t mine --from backup", wire);
  await admin("acls allow alice --operation Alter --on-cluster --yes", wire);
  for (
    const command of ["backup run", "backup status", "backup verify", "topics restore other --from backup --execute"]
  ) {
    await assertRefused(/needs the permission \w+ on the cluster/, command, wire);
  }
});

Deno.test("retainedBackups() keeps hourly, then daily backups, and counts a backup's age from its replacement", () => {
  const HOUR = 36e5;
  const DAY = 864e5;
  let kept: ListedBackup[] = [];
  const add = (nowMs: number) => {
    if (kept.length > 0) kept.at(-1)!.replacedMs = nowMs;
    const backup = { id: "", takenMs: nowMs, bytes: 0, madeMs: nowMs, replacedMs: nowMs };
    return kept = retainedBackups([...kept, backup], nowMs, 7 * DAY);
  };
  for (let nowMs = 0; nowMs <= 20.5 * DAY; nowMs += HOUR / 12) add(nowMs);
  assert.deepEqual([kept.length, kept[0].takenMs], [13 + 23 + 6, 14 * DAY - HOUR / 12]);
  assert.deepEqual(add(100 * DAY).map(({ takenMs }) => takenMs / DAY), [20.5, 100]);
});

backupTest(
  "A share group's acknowledgements are restored from backups, snapshots and deleted topics",
  {},
  async ({ wire, restored }) => {
    const member = new Sharer(wire.client, await wire.createTopic("t"));
    const queue = new Queue(() => wire.client);
    await write(wire, "t", "abcd");
    await queue.begin();
    await member.take();
    await admin("backup run", wire);
    await member.acknowledge([0, 0, "accept"], [2, 2, "accept"]);
    await admin("backup run", wire);
    await admin("snapshots create half", wire);
    await member.acknowledge([1, 1, "accept"]);

    const copy = await restored();
    assert.equal(await new Sharer(copy.client, member.topicId).take(), "1-1#1 3-3#1");
    await wire.deleteTopic("t");
    await admin("topics undelete t", wire);
    await wire.opened("t");
    assert.deepEqual(await queue.position(), [3, 1]);
    await queue.heartbeat("a");
    await assertRefused(/stop these groups first: "q"/, "topics restore t --snapshot half --execute", wire);
    await queue.heartbeat("a", -1);
    await admin("topics restore t --snapshot half --execute", wire);
    await wire.opened("t");
    assert.deepEqual(await queue.position(), [1, 2]);
    await admin("topics clone t along --groups q", wire);
    await wire.opened("along");
    assert.deepEqual(await new Queue(() => wire.client, "along").position(), [1, 2]);
    await admin("topics clone t other", wire);
    assert.deepEqual(pathsIn(`${wire.folder}/other`, /share-/), []);
    await admin("topics restore t --to-datetime 2020-01-01T00:00:00Z --execute", wire);
    await write(wire, "t", "e");
    assert.deepEqual(await queue.position(), [0, 1]);
  },
);

backupTest(
  "A backup has the ACLs, but not the brokers' secret",
  { "authorizer.class.name": "StandardAuthorizer", "super.users": "User:ANONYMOUS" },
  async ({ wire, store }) => {
    await admin("acls allow alice --topic t --operation Read", wire);
    await admin("snapshots create", wire);
    await admin("backup run", wire);
    using drill = temporaryFolder();
    await admin(`restore ${store.url} --data ${drill.path} --drill`);
    const names = (folder) => pathsIn(folder, /(acls|secret)\.json$/).map((path) => path.split("/").at(-1));
    assert.ok(names(`${wire.folder}/__cluster`).includes("secret.json"));
    // A base backup is the upload of a snapshot.
    for (const copy of [`${wire.folder}/.snapshots@kaas`, drill.path]) {
      assert.deepEqual(new Set(names(copy)), new Set(["acls.json"]));
    }
  },
);
