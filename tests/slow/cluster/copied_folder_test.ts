/** Copies of a data folder whose broker has crashed are whole, or say that they are not. */

import assert from "node:assert/strict";
import { cpSync, globSync, rmSync, statSync } from "node:fs";
import { clusterTest, withCluster } from "../../support/brokers/cluster_case.ts";
import { KeyedLoad } from "../../support/brokers/keyed_load.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { readSource } from "../../support/source/source_files.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { troubleTest } from "./trouble/support.ts";

const PARTITIONS = 16;

/** Creates a topic whose newest records are only in the write-ahead log. */
async function busyTopic(cluster) {
  await cluster.createTopic("orders", PARTITIONS, {}, 0);
  const load = new KeyedLoad(cluster, "orders", PARTITIONS);
  const pointers = () => globSync("orders/*/*.wal", { cwd: cluster.dataFolder });
  await until(() => load.progress().then(() => pointers().length === PARTITIONS), "records in the WAL");
  await load.progress();
  return load;
}

troubleTest(
  "The manual's recipe moves a crashed broker's folder",
  isAvailable("rsync", succeeds("rsync", "-V")),
  async () => {
    const section = readSource("docs/reference/volumes.md").split("## Moving a data folder")[1];
    const [copying, backingUp] = Array.from(section.matchAll(/```sh\n([^]*?)```/g), ([, text]) => text);
    using store = temporaryFolder();
    const target = temporaryFolder();
    const settings = { "backup.url": store.url };
    await withCluster({ brokerCount: 1, settings }, async (cluster) => {
      const { dataFolder, brokers: [broker] } = cluster;
      const copy = () =>
        assert.ok(succeeds("sh", "-ec", copying.replaceAll("OLD", dataFolder).replaceAll("NEW", target.path)));
      const load = await busyTopic(cluster);
      await adminText("snapshots create kept", broker);
      await load.progress();
      await broker.kill();
      copy();
      // An earlier pass in the second of the crash leaves files with the right size and time, and without the last commits.
      for (const name of globSync(".wal@kaas/*/*.wal", { cwd: dataFolder })) {
        Deno.writeFileSync(`${target.path}/${name}`, new Uint8Array(statSync(`${dataFolder}/${name}`).size));
        assert.ok(succeeds("touch", "-r", `${dataFolder}/${name}`, `${target.path}/${name}`));
      }
      copy();
      const linksIn = (cwd) =>
        globSync("orders/*/*.log", { cwd }).sort().map((name) => statSync(`${cwd}/${name}`).nlink);
      assert.deepEqual(linksIn(target.path), linksIn(dataFolder));
      assert.ok(linksIn(dataFolder).some((count) => count > 1));

      await withCluster({ brokerCount: 1, dataFolder: target.path, settings }, async (moved) => {
        await load.verify({ cluster: moved });
        for (const line of backingUp.trim().split("\n")) {
          await adminText(line.trim().slice("kaas ".length), moved.brokers[0]);
        }
      });
    });
  },
);

clusterTest(
  "The commands count the records in the WAL, and fail for a copy that no broker opens",
  { brokerCount: 1 },
  async (cluster) => {
    const { dataFolder, brokers: [broker] } = cluster;
    const load = await busyTopic(cluster);
    using early = temporaryFolder();
    cpSync(`${dataFolder}/orders/15`, early.path, { recursive: true });
    // A snapshot writes the segments back, after which the WAL begins anew.
    await adminText("snapshots create flush", broker);
    await load.progress();
    await broker.kill();

    const verify = () => run(["inspect-partition", "orders/15", "--verify", "--json", "--data", dataFolder]);
    const { records, walRecords, logEndOffset, losses } = JSON.parse((await verify()).out).verification;
    assert.deepEqual([records, losses, walRecords > 0], [logEndOffset, [], true]);
    const dumped = await run(["dump-segment", ...globSync(`${dataFolder}/orders/15/*.log`).sort(), "--json"]);
    assert.equal(JSON.parse(dumped.out.trim().split("\n").at(-1)).lastOffset, logEndOffset - 1);

    rmSync(`${dataFolder}/orders/15`, { recursive: true });
    cpSync(early.path, `${dataFolder}/orders/15`, { recursive: true });
    const { code, out } = await verify();
    assert.deepEqual([code, JSON.parse(out).verification.losses.length], [1, 1]);
    const repair = await run(["repair", "--data", dataFolder]);
    assert.match(repair.out + repair.err, /orders\/15 may lack records/);
    assert.equal(repair.code, 1);
  },
);
