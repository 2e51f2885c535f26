/** Several data folders, seen and moved between by Kafka's tools while producers write, and one that is away. */

import assert from "node:assert/strict";
import { Load, TestCluster } from "../../support/brokers/cluster_load.ts";
import { tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

interface LogDir {
  readonly logDir: string;
  readonly error: string | null;
  readonly partitions: readonly { readonly partition: string; readonly size: number; readonly isFuture: boolean }[];
}

Deno.test({
  name: "Partitions are spread over data folders and move under load, and an unavailable folder affects only its own",
  ignore: clientCommand("kafka-tools") === null || !brokersAreOwned || !brokerIsKaas,
  async fn() {
    using temporary = temporaryFolder();
    const root = temporary.path;
    const other = `${root}/other`;
    const cluster = await TestCluster.start(2, { otherFolders: [other] });
    const home = cluster.dataFolder;
    try {
      await cluster.createTopic("orders", 4);
      await cluster.spread("orders", cluster.brokers);
      const loads = [0, 1, 2, 3].map((partition) => new Load(cluster, "orders", partition));
      for (const load of loads) await load.progress(20);
      const at = ["--bootstrap-server", cluster.brokers[0].bootstrap];
      const describe = async (): Promise<{ broker: number; logDirs: LogDir[] }[]> => {
        const printed = await tool("kafka-log-dirs", [...at, "--describe", "--topic-list", "orders"]);
        return JSON.parse(printed.trim().split("\n").at(-1)!).brokers;
      };
      const folderOf = async (partition: number): Promise<[broker: number, folder: string]> => {
        for (const { broker, logDirs } of await describe()) {
          for (const { logDir, partitions } of logDirs) {
            if (partitions.some((one) => one.partition === `orders-${partition}` && !one.isFuture)) {
              return [broker, logDir];
            }
          }
        }
        throw new Error(`orders-${partition} is nowhere`);
      };
      const folders = await Promise.all([0, 1, 2, 3].map(folderOf));
      assert.deepEqual(
        [...new Set(folders.map(([, folder]) => folder))].sort(),
        [home, other].sort(),
        "spread over both",
      );

      // To the other folder, and back.
      const plan = `${root}/plan.json`;
      const move = async (partition: number, folder: string) => {
        const [broker] = await folderOf(partition);
        const partitions = [{ topic: "orders", partition, replicas: [broker], log_dirs: [folder] }];
        await Deno.writeTextFile(plan, JSON.stringify({ version: 1, partitions }));
        const started = await tool("kafka-reassign-partitions", [...at, "--reassignment-json-file", plan, "--execute"]);
        assert.match(started, /Successfully started/);
        await until(async () => (await folderOf(partition))[1] === folder, `the partition to be in ${folder}`);
        const verified = await tool("kafka-reassign-partitions", [...at, "--reassignment-json-file", plan, "--verify"]);
        assert.match(verified, new RegExp(`orders-${partition} .*completed`));
      };
      for (const folder of [other, home, other]) {
        await move(0, folder);
        for (const load of loads) await load.progress(10);
      }
      const inspected = await run(["admin", "inspect-partition", "orders/0", "--data", home, "--json"]);
      assert.equal(inspected.code, 0, inspected.err);
      assert.match(inspected.out, new RegExp(`${other}/[-0-9a-f]{36}/0`));
      await assert.rejects(
        tool("kafka-reassign-partitions", [
          ...at,
          "--reassignment-json-file",
          await planTo(plan, "/nowhere"),
          "--execute",
        ]),
        /LOG_DIR_NOT_FOUND|log director|LogDirNotFound|user-specified log directory/i,
      );
      for (const load of loads) await load.progress(5);

      // Brokers start without the other folder: what is in it waits for it, and nothing is made in its place.
      for (const broker of cluster.brokers) await broker.terminate();
      await Deno.rename(other, `${root}/away`);
      for (const broker of cluster.brokers) await broker.restart();
      const inOther = (await Promise.all([0, 1, 2, 3].map(async (partition) => ({
        partition,
        isThere: await Deno.readTextFile(`${home}/orders/${partition}/.location.json`).then((text) =>
          JSON.parse(text).folder !== null
        ),
      })))).filter(({ isThere }) => isThere).map(({ partition }) => partition);
      assert.ok(inOther.includes(0) && inOther.length < 4, String(inOther));
      for (const load of loads) if (!inOther.includes(load.partition)) await load.progress(10);
      const dirs = (await describe())[0].logDirs;
      assert.ok(dirs.find(({ logDir }) => logDir === other)?.error, "its error is shown");
      assert.equal(dirs.find(({ logDir }) => logDir === home)?.error, null);
      await Deno.remove(other, { recursive: true }).catch(() => {});
      await Deno.rename(`${root}/away`, other);
      for (const load of loads) await load.progress(10, 60_000);
      for (const load of loads) await load.verify();
    } catch (error) {
      for (const broker of cluster.brokers) console.error(`broker on ${broker.port}:\n${broker.logs()}`);
      throw error;
    } finally {
      await cluster.stop();
    }
  },
});

async function planTo(path: string, folder: string): Promise<string> {
  const { partitions: [partition] } = JSON.parse(await Deno.readTextFile(path));
  const other = `${path}.wrong`;
  await Deno.writeTextFile(other, JSON.stringify({ version: 1, partitions: [{ ...partition, log_dirs: [folder] }] }));
  return other;
}
