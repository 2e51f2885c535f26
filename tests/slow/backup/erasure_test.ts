/** Erased records leave all live files, and come back from no copy. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { Compression } from "../../../lib/protocol/records/batch.ts";
import { damage } from "../../quick/storage/support.ts";
import { backupTest } from "../../support/backup/backup_case.ts";
import { follow, pathsIn, tiered, untilLocalFrom, valuesOf } from "../../support/backup/support.ts";
import { fetchedRecords, WireBroker } from "../../support/brokers/wire_broker.ts";
import { erase, filesWith, tryErase } from "../../support/clients/erasing.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const SECRET = "anna@example.test";
const small = { "segment.bytes": "300" };
const compacted = { ...small, "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0" };

/** Appends one batch. A value such as `k=v` has a key. */
function append(wire: WireBroker, values: string[], compression: Compression = Compression.none) {
  const records = values.map((text) => text.split("=")).map(([key, value]) => value ? { key, value } : { value: key });
  return wire.append("t", { records, compression });
}

async function withSecret(wire: WireBroker, configs: Record<string, string> = small) {
  await wire.createTopic("t", configs);
  for (const values of [["a"], ["b", SECRET, "c"], ["d"]]) await append(wire, values);
}

const logsOf = ({ folder }: WireBroker) => pathsIn(`${folder}/t`, /\.log$/);
const isClean = (folder: string) => until(() => filesWith(SECRET, folder).length === 0, "the bytes to go");

backupTest(
  "Erasing takes records of any codec out of all files, and rewrites only their segments",
  {},
  async ({ wire }) => {
    await wire.createTopic("t", small);
    await append(wire, ["first".padEnd(200)]);
    const offsets = [];
    for (const codec of Object.values(Compression)) offsets.push(await append(wire, ["a", SECRET, "b"], codec) + 1);
    const [first] = logsOf(wire);
    const { ino } = Deno.statSync(first);
    Deno.writeTextFileSync(`${logsOf(wire).at(-1)}.cut-0`, SECRET);
    assert.deepEqual((await tryErase(wire, "t", offsets, { validateOnly: true })).offsets, offsets);
    assert.ok((await valuesOf(wire, "t")).includes(SECRET));
    for (const _ of ["erased", "repeated"]) assert.deepEqual(await erase(wire, "t", offsets), offsets);
    assert.deepEqual(filesWith(SECRET, wire.folder), []);
    assert.equal(Deno.statSync(first).ino, ino);
    await wire.restart();
    assert.deepEqual(await valuesOf(wire, "t"), ["first", ..."ab".repeat(5)]);
    assert.equal(await append(wire, ["c"]), 16);
  },
);

backupTest(
  "An erased record comes back from no snapshot, backup, deleted topic or clone of those",
  {},
  async (setup) => {
    const { wire, store, restored } = setup;
    await withSecret(wire);
    await admin("snapshots create before", wire);
    const { id } = await admin("backup run", wire);
    await admin("topics delete t --yes", wire);
    await admin("topics undelete t", wire);
    await erase(wire, "t", [2]);
    await admin("topics clone t from-snapshot --snapshot before", wire);
    await admin(`topics clone t from-backup --from backup --backup ${id}`, wire);
    await admin("topics clone from-snapshot again", wire);
    await admin("topics restore t --snapshot before --execute", wire);
    const drill = await restored({}, `${store.url} --backup ${id}`);
    for (
      const [broker, topic] of [
        [drill, "t"],
        ...["t", "from-snapshot", "from-backup", "again"].map((one) => [wire, one]),
      ]
    ) {
      assert.deepEqual(await valuesOf(broker, topic), [..."abcd"], topic);
      await isClean(`${broker.folder}/${topic}`);
    }
  },
);

backupTest("A restore to an earlier time keeps another record that gets an erased offset", {}, async ({ wire }) => {
  await wire.createTopic("t");
  await append(wire, ["a"]);
  await admin("snapshots create early", wire);
  await erase(wire, "t", [await append(wire, [SECRET])]);
  await admin("topics restore t --snapshot early --execute", wire);
  assert.equal(await append(wire, ["b".repeat(SECRET.length)]), 1);
  await admin("topics clone t copy", wire);
  assert.deepEqual(await valuesOf(wire, "copy"), ["a", "b".repeat(SECRET.length)]);
});

backupTest("A promoted standby lacks what was erased after its base backup", {}, async ({ wire, store }) => {
  using folder = temporaryFolder();
  await withSecret(wire);
  await admin("backup run", wire);
  await erase(wire, "t", [2]);
  await follow(`${store.url} --data ${folder.path}`);
  await wire.stop();
  assert.equal(pathsIn(folder.path, /erasures/).length, 1);
  await admin(`promote --yes --wait 1ms --data ${folder.path}`);
  await using promoted = await WireBroker.start({ "log.dir": folder.path });
  assert.deepEqual(await valuesOf(promoted, "t"), [..."abcd"]);
  await isClean(`${folder.path}/t`);
});

backupTest("Healing from a backup that has the record erases it again", {}, async ({ wire }) => {
  await withSecret(wire, {});
  await admin("backup run", wire);
  await erase(wire, "t", [2]);
  await wire.restart(() => Promise.resolve(damage(logsOf(wire)[0], 65)));
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcd"]);
  await isClean(`${wire.folder}/t`);
});

backupTest("A file that is copied over an open segment does not bring the record back", {}, async ({ wire }) => {
  await withSecret(wire, {});
  await wire.restart();
  const before = Deno.readFileSync(logsOf(wire)[0]);
  await erase(wire, "t", [2]);
  await valuesOf(wire, "t");
  Deno.writeFileSync(logsOf(wire)[0], before);
  const { records } = await wire.fetch("t", 0);
  assert.ok(!fetchedRecords(records).some(({ offset }) => offset === 2));
});

backupTest("A tiered segment is erased, and tiered again after the next base backup", {}, async ({ wire }) => {
  await withSecret(wire, { ...tiered, "segment.bytes": "120" });
  await admin("backup run", wire);
  await untilLocalFrom(wire, "t", 4);
  await erase(wire, "t", [2]);
  assert.equal(pathsIn(`${wire.folder}/t`, /0001\.remote$/).length, 0);
  await admin("backup run", wire);
  await until(() => pathsIn(`${wire.folder}/t`, /0001\.log$/).length === 0, "the segment to be tiered");
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcd"]);
});

backupTest("In a compacted topic, the older values of the key go too, also from a copy", {
  "log.cleaner.backoff.ms": 50,
}, async ({ wire }) => {
  await wire.createTopic("t", { ...compacted, "min.compaction.lag.ms": "100000000" });
  for (const value of ["k=old", "x=a", `k=${SECRET}`, "y=b"]) await append(wire, [value.padEnd(200)]);
  await admin("snapshots create before", wire);
  await admin("topics alter t --config min.compaction.lag.ms=0 --yes", wire);
  await until(async () => !(await valuesOf(wire, "t")).includes("old"), "compaction");
  await admin("topics alter t --config min.compaction.lag.ms=100000000 --yes", wire);
  await append(wire, ["y=c"]);
  await append(wire, ["z=d"]);
  assert.deepEqual(await erase(wire, "t", [2, 4]), [2, 3, 4]);
  assert.deepEqual(await valuesOf(wire, "t"), [..."ad"]);
  await admin("topics clone t copy --snapshot before", wire);
  await wire.append("copy", { records: [{ key: "z", value: "e" }] });
  assert.deepEqual(await valuesOf(wire, "copy"), [..."ae"]);
});

backupTest(
  "Erasing in an aborted or open transaction spares the key's value, and the transaction",
  {},
  async ({ wire }) => {
    await wire.createTopic("t", small);
    const producer = await transactionalAt(wire, "p");
    await succeeds(() => producer.produce("t", 0, [SECRET, "aborted"]));
    await succeeds(() => producer.end(false));
    await until(async () => (await wire.listOffset("t", -1)).offset === 3, "the marker");
    await succeeds(() => producer.produce("t", 0, [SECRET, "a"]));
    assert.deepEqual(await erase(wire, "t", [0, 2, 3]), [0, 3]);
    await wire.restart();
    await wire.opened("t");
    const { abortedTransactions, lastStableOffset } = await wire.fetch("t", 0, { isolationLevel: 1 });
    assert.deepEqual([abortedTransactions?.map(({ firstOffset }) => firstOffset), lastStableOffset], [[0], 3]);
    assert.deepEqual(filesWith(SECRET, wire.folder), []);
  },
);

backupTest(
  "Deleted records lose their bytes on request, also inside a batch, but not by DeleteRecords",
  {},
  async ({ wire }) => {
    await withSecret(wire, {});
    await wire.deleteRecords("t", 3);
    assert.ok(filesWith(SECRET, `${wire.folder}/t`).length > 0);
    await erase(wire, "t", [], { includesDeleted: true });
    assert.deepEqual(filesWith(SECRET, wire.folder), []);
    await wire.restart();
    assert.deepEqual(await valuesOf(wire, "t", 3), [..."cd"]);
  },
);

backupTest("A file that was set aside ends with its segment", {}, async ({ wire }) => {
  await withSecret(wire, { "segment.bytes": "120" });
  for (const path of logsOf(wire)) Deno.writeTextFileSync(`${path}.cut-0`, "x");
  await wire.deleteRecords("t", 1);
  assert.deepEqual(pathsIn(wire.folder, /\.cut-0$/), logsOf(wire).map((path) => `${path}.cut-0`));
});

backupTest("Erasing refuses an offline partition and an internal topic, and says why", {}, async ({ wire }) => {
  await withSecret(wire);
  await wire.restart(() => Deno.remove(logsOf(wire).at(-1)!));
  await until(async () => (await wire.fetch("t", 0)).errorCode === ErrorCode.KAFKA_STORAGE_ERROR, "the partition");
  assert.match((await tryErase(wire, "t", [0])).errorMessage!, /offline/);
  assert.match((await tryErase(wire, "__consumer_offsets", [0])).errorMessage!, /internal/);
});

backupTest("Erasing takes the records out of the write-ahead log", {}, async ({ wire }) => {
  await wire.createTopic("t");
  const offsets: number[] = [];
  await until(async () => {
    offsets.push(await append(wire, [SECRET]));
    return filesWith(SECRET, `${wire.folder}/.wal@kaas`).length > 0;
  }, "a commit to the write-ahead log");
  await erase(wire, "t", offsets);
  assert.deepEqual(filesWith(SECRET, wire.folder), []);
});

backupTest("A repository that the cluster has left for another URL learns of an erasure too", {}, async (setup) => {
  const { wire, restored } = setup;
  using other = temporaryFolder();
  let drill;
  await withSecret(wire);
  await admin("backup run", wire);
  await wire.restart(async () => {
    await using moved = await WireBroker.start({ "log.dir": wire.folder, "backup.url": other.url });
    await admin("backup run", moved);
    await erase(moved, "t", [2]);
    assert.equal(pathsIn(setup.store.path, /erasures/).length, 1);
    drill = await restored({}, `${setup.store.url} --accept-data-loss`);
  });
  assert.deepEqual(await valuesOf(drill, "t"), [..."abcd"]);
});
