/** A topic from a backup keeps its meaning: its schemas, its groups, and which topic of its name it is. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { backup as dialogs } from "../../../lib/admin/console/server/operations/backup.ts";
import { RegistryClient } from "../../../lib/admin/schemas/client.ts";
import { offsetEntry, readEntry } from "../../../lib/coordinator/groups/group_store.ts";
import { offsetsMovedBack } from "../../../lib/coordinator/groups/restored_groups.ts";
import { ClusterClient } from "../../../lib/network/client/cluster_client.ts";
import { archived } from "../../support/backup/support.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

/** The Avro record of the longs 1 and 2, under schema ID 1. */
const FRAMED = Uint8Array.of(0, 0, 0, 0, 1, 2, 4);

async function withClient<T>(wire: WireBroker, use: (client: ClusterClient) => Promise<T>): Promise<T> {
  const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: wire.port }], timeoutMs: 60_000 });
  return await use(client).finally(() => client.close());
}

/** Resolves to the ID of a record of longs. */
function register(wire: WireBroker, subject: string, ...fields: string[]): Promise<number> {
  const schema = JSON.stringify({ type: "record", name: "R", fields: fields.map((name) => ({ name, type: "long" })) });
  const path = `/subjects/${subject}/versions`;
  return withClient(wire, async (client) => (await RegistryClient.of(client).call("POST", path, { schema })).id);
}

/** Backs up `orders`, `copies` with the same record but no subject, and `plain`. Resolves to the repository. */
async function backUpFirstCluster(store: string): Promise<string> {
  await using wire = await WireBroker.start({ "backup.url": store });
  await register(wire, "orders-value", "id", "cents");
  await register(wire, "other-value", "other");
  for (const [topic, value] of [["orders", FRAMED], ["copies", FRAMED], ["plain", "text"]] as const) {
    await wire.createTopic(topic);
    await wire.append(topic, { records: [{ value }] });
  }
  for (const groupId of ["billing", "audit"]) {
    const request = { groupId, topics: [{ name: "orders", partitions: [{ committedOffset: 1 }] }] };
    const commit = () => new LooseClient(wire.client).call("OffsetCommit", request, 8);
    await until(async () => (await commit()).topics[0].partitions[0].errorCode === 0, "a commit");
  }
  await admin("backup run", wire);
  return JSON.parse((await tryAdmin("backup status --json", wire)).out).url;
}

Deno.test("A topic from another cluster brings its schemas and the named groups, without a backup.url", async () => {
  using store = temporaryFolder();
  const url = await backUpFirstCluster(store.url);
  await using wire = await WireBroker.start({ "backup.restore.urls": [url] });
  const { out, err } = await tryAdmin(`topics clone orders drill --from ${url} --groups billing,absent`, wire);
  assert.match(out, /The schemas come along under their IDs, in these subjects: drill-value/, err);
  assert.equal(err.trim(), "Group absent has no offsets in orders.");
  assert.equal(await register(wire, "stock-value", "shelf", "pieces"), 3);
  const consumed = await run(["consume", "drill", "--decode", "--bootstrap", `127.0.0.1:${wire.port}`]);
  assert.match(consumed.out, /\{"id":1,"cents":2\}/, consumed.err);
  const offsets = await Array.fromAsync(["billing", "audit"], async (groupId) => {
    const request = { groupId, topics: [{ name: "drill", partitionIndexes: [0] }] };
    return (await new LooseClient(wire.client).call("OffsetFetch", request, 7)).topics[0].partitions[0].committedOffset;
  });
  assert.deepEqual(offsets, [1, -1]);
  await admin(`topics clone orders again --from ${url}`, wire);
});

Deno.test("A topic is refused if its records name an ID that means another schema here", async () => {
  using store = temporaryFolder();
  const url = await backUpFirstCluster(store.url);
  await using wire = await WireBroker.start({ "backup.restore.urls": [url] });
  await register(wire, "stock-value", "shelf", "pieces");
  for (const topic of ["orders", "copies"]) {
    const { err } = await tryAdmin(`topics clone ${topic} drill --from ${url}`, wire);
    assert.match(err, /uses schema ID 1, which means another schema in this cluster/);
  }
  assert.ok(!readdirSync(wire.folder).includes("drill"));
  await adminText(`topics clone plain drill --from ${url}`, wire);
});

Deno.test("The console names an earlier topic of the same name in its preview, and restores all of it", async () => {
  using store = temporaryFolder();
  await using wire = await WireBroker.start({ "backup.url": store.url, "backup.interval.ms": 100 });
  await wire.createTopic("sales");
  await wire.append("sales", { records: [{ value: "a" }] });
  await admin("backup run", wire);
  await wire.append("sales", { records: [{ value: "b" }, { value: "c" }] });
  await archived(wire);
  await wire.deleteTopic("sales");
  await wire.createTopic("sales");
  await withClient(wire, async (client) => {
    const { input, plan } = dialogs.restoreBackedUpTopic;
    const planOf = (more: object) =>
      plan(input.parse({ backup: null, topic: "sales", newName: "old", ...more }), client);
    assert.match((await planOf({})).effects.join(), /earlier topic named sales.*choose the earlier topic/);
    await assert.rejects(planOf({ topic: "sale" }), /sale\b/);
    await (await planOf({ isEarlier: true })).run(() => {});
  });
  await wire.opened("old");
  assert.equal((await wire.listOffset("old", -1)).offset, 3);
});

Deno.test("An earlier topic that lived between two base backups is found, and its preview says what may be missing", async () => {
  using store = temporaryFolder();
  await using wire = await WireBroker.start({ "backup.url": store.url, "backup.interval.ms": 100 });
  await admin("backup run", wire);
  await wire.createTopic("sales");
  await wire.append("sales", { records: [{ value: "a" }, { value: "b" }] });
  await archived(wire);
  await wire.deleteTopic("sales");
  await wire.createTopic("sales", {}, 3);
  await admin("backup run", wire);
  const { effects, result } = await withClient(wire, async (client) => {
    const { input, plan } = dialogs.restoreBackedUpTopic;
    const planned = await plan(
      input.parse({ backup: null, topic: "sales", newName: "sales", isEarlier: true }),
      client,
    );
    return { ...planned, ...await planned.run(() => {}) };
  });
  assert.match(effects.join(), /may lack what a topic got in its last second.*1 partition in the backup, and loses/);
  assert.deepEqual(result.dropped, { count: 0, isExact: true, offlinePartitions: [] });
  await wire.opened("sales");
  assert.equal((await wire.listOffset("sales", -1)).offset, 2);
});

Deno.test("Giving up what the volume has lost first names it, and says that the backup may have it", async () => {
  using store = temporaryFolder();
  await using wire = await WireBroker.start({ "backup.url": store.url });
  await wire.createTopic("sales");
  await wire.append("sales", { records: [{ value: "a" }] });
  await admin("backup run", wire);
  await wire.restart(() => Deno.remove(`${wire.folder}/sales`, { recursive: true }));
  await tryAdmin("backup run", wire);
  const { loss } = await withClient(wire, (client) => dialogs.runBackup.plan({ acceptsLosses: true }, client));
  assert.match(loss.estimate.lines.join(), /sales/);
  assert.match(loss.effects.join(), /restore it from the backup first/);
});

Deno.test("The restore of a cluster takes the metadata from all commits in a partition that lacks records", () => {
  const commit = { leaderEpoch: 3, metadata: "map", committedAtMs: 1, expiresAtMs: -1, sequence: 1 };
  const entries = [[0, 7], [0, 157], [1, 157]].map(([partition, offset], at) =>
    offsetEntry(`g${at}`, "t", partition, { ...commit, offset })
  );
  const changed = offsetsMovedBack(entries, (_, partition) => partition === 0 ? 100 : Infinity).map(readEntry);
  assert.deepEqual(changed.map(({ offset }) => [offset.offset, offset.metadata]), [[7, ""], [100, ""]]);
});
