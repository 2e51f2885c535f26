/** Control files that were emptied come back: by themselves, or by `kaas repair`. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { lastAssignment } from "../../../../lib/cluster/membership/assignment_file.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { damage } from "../../../quick/storage/support.ts";
import { withCluster } from "../../../support/brokers/cluster_case.ts";
import type { TestCluster } from "../../../support/brokers/cluster_load.ts";
import { fetchedValues } from "../../../support/brokers/wire_broker.ts";
import { adminText } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { run } from "../../../support/processes/command_line.ts";
import { ask, healthPortOf } from "../../../support/processes/health_checks.ts";
import { emptyWal } from "../../../support/volumes/empty_wal.ts";
import { onWire, read, settings, troubleTest, write } from "./support.ts";

/** Empties the matching files below `__cluster`. */
function empty({ dataFolder }: TestCluster, pattern: RegExp): void {
  const folder = `${dataFolder}/__cluster`;
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => pattern.test(name));
  assert.notEqual(names.length, 0, `nothing matches ${pattern}`);
  for (const name of names) Deno.truncateSync(`${folder}/${name}`);
}

troubleTest("Emptied control files are rebuilt at startup, or need kaas repair if data is lost", true, async () => {
  await withCluster({ brokerCount: 1, settings }, async (cluster) => {
    const [broker] = cluster.brokers;
    const repair = (...flags: string[]) => run(["admin", "repair", "--data", cluster.dataFolder, ...flags]);
    const controllerEpoch = async () => (await lastAssignment(realDisk, cluster.dataFolder))!.controllerEpoch;
    await cluster.createTopic("orders", 1);
    await write(cluster, "orders", "first");
    assert.deepEqual(await read(cluster, "orders", "group"), ["first"]);
    await broker.terminate();
    await broker.restart();
    assert.deepEqual(await read(cluster, "orders", "group"), []);
    const before = await cluster.metadata();
    const epoch = await controllerEpoch();

    await broker.kill();
    for (
      const pattern of [
        /^cluster\.json$/,
        /\.lease$/,
        /^assignment/,
        /^brokers\/\d+\.json$/,
        /\.snapshot$/,
        /kaas-\d+\.json$/,
      ]
    ) {
      empty(cluster, pattern);
    }
    assert.match((await repair()).out, /Nothing needs a repair, but .* a broker has found them/);
    await broker.restart();
    await write(cluster, "orders", "second");
    assert.deepEqual(await read(cluster, "orders", "group"), ["second"]);
    assert.deepEqual(await cluster.metadata(), before);
    assert.ok(await controllerEpoch() > epoch);

    await broker.terminate();
    empty(cluster, /^cluster\.json$/);
    await Deno.remove(`${cluster.dataFolder}/__cluster/id`, { recursive: true });
    await assert.rejects(broker.restart(), /cluster\.json is damaged.*kaas repair/);
    assert.equal((await repair("--cluster-id", before.clusterId!, "--yes")).code, 0);

    empty(cluster, /^groups\/.*\.log$/);
    await broker.restart();
    await until(
      () => broker.logs().includes(`.log is damaged: run kaas repair --data ${broker.dataFolder}"`),
      "the complaint",
    );
    const refused = await repair();
    assert.equal(refused.code, 1);
    assert.match(refused.out, /may go back to older offsets/);
    assert.equal((await repair("--yes")).code, 0);
    assert.deepEqual(await read(cluster, "orders", "group"), ["second"], "the offset of the snapshot");
    assert.equal((await cluster.metadata()).clusterId, before.clusterId);
  });
});

troubleTest("After SIGKILL, a corrupt batch keeps its partition offline until it is given up", true, async () => {
  await withCluster({ brokerCount: 1, settings }, async (cluster) => {
    const [broker] = cluster.brokers;
    const values = Array.from({ length: 21 }, (_, offset) => `record ${offset}`);
    const append = (value: string) => onWire(broker, (wire) => wire.append("orders", { records: [{ value }] }));
    await cluster.createTopic("orders", 1);
    for (const value of values.slice(0, 20)) await append(value);
    await broker.kill();
    await emptyWal(cluster.dataFolder);
    const folder = `${cluster.dataFolder}/orders/0`;
    const path = `${folder}/${readdirSync(folder).find((name) => name.endsWith(".log"))}`;
    damage(path, readFileSync(path).indexOf(values[5]));
    await broker.restart();
    await until(() => /synced records are lost/.test(broker.logs()), "the loss to be found");
    await onWire(broker, async (wire) => {
      const errorCode = async () => (await wire.fetch("orders", 6)).errorCode;
      await until(async () => await errorCode() === ErrorCode.KAFKA_STORAGE_ERROR, "the error");
      assert.match((await ask(healthPortOf(broker), "/metrics"))!.text, /^kaas_damaged_segments\S* 1$/m);
      assert.match(await adminText(`repair --yes --data ${cluster.dataFolder}`), /gives up offset 5,/);
      await until(async () => await errorCode() === ErrorCode.NONE, "the partition");
      assert.deepEqual(fetchedValues((await wire.fetch("orders", 0)).records), values.slice(0, 20).toSpliced(5, 1));
    });
    assert.equal(await append(values[20]), 20);
  });
});
