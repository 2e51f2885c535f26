/** Control files that were emptied come back: by themselves, or by `kaas admin repair`. */

import { readdirSync } from "node:fs";
import assert from "node:assert/strict";
import { lastAssignment } from "../../../lib/cluster/membership/assignment_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { withCluster } from "../../support/brokers/cluster_case.ts";
import type { TestCluster } from "../../support/brokers/cluster_load.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../unit/cli/support.ts";
import { read, settings, troubleTest, write } from "./support.ts";

/** Empties the matching files below `__cluster`. */
function empty({ dataFolder }: TestCluster, pattern: RegExp): void {
  const folder = `${dataFolder}/__cluster`;
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => pattern.test(name));
  assert.notEqual(names.length, 0, `nothing matches ${pattern}`);
  for (const name of names) Deno.truncateSync(`${folder}/${name}`);
}

troubleTest("Emptied control files are restored, and a person decides where something is lost", true, async () => {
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
    const [before, epoch] = [await cluster.metadata(), await controllerEpoch()];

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
    assert.match((await repair()).out, /Nothing needs a repair/);
    await broker.restart();
    await write(cluster, "orders", "second");
    assert.deepEqual(await read(cluster, "orders", "group"), ["second"]);
    assert.deepEqual(await cluster.metadata(), before);
    assert.ok(await controllerEpoch() > epoch);

    await broker.terminate();
    empty(cluster, /^cluster\.json$/);
    await Deno.remove(`${cluster.dataFolder}/__cluster/id`, { recursive: true });
    await assert.rejects(broker.restart(), /cluster\.json is damaged.*kaas admin repair/);
    assert.equal((await repair("--cluster-id", before.clusterId!, "--yes")).code, 0);

    empty(cluster, /^groups\/.*\.log$/);
    await broker.restart();
    await until(() => /\.log is damaged: run kaas admin repair/.test(broker.logs()), "the complaint");
    const refused = await repair();
    assert.equal(refused.code, 1);
    assert.match(refused.out, /may go back to older offsets/);
    assert.equal((await repair("--yes")).code, 0);
    assert.deepEqual(await read(cluster, "orders", "group"), ["second"], "the offset of the snapshot");
    assert.equal((await cluster.metadata()).clusterId, before.clusterId);
  });
});
