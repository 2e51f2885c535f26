/** Real brokers and controllers of earlier versions, taken from this repository's history, beside this version. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { FORMAT_VERSION, PREVIOUS_FORMAT } from "../../../lib/volume/state/format_version.ts";
import { Cluster, longSessions, SESSION_MS } from "../../support/brokers/cluster_load.ts";
import { KeyedLoad } from "../../support/brokers/keyed_load.ts";
import { type BrokerProcess, startBroker, until } from "../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const COMMITS = { "0.1.0": "cb908dcd", "0.2.0": "7fda2066" };
/** With more partitions, 0.2.0 would use its WAL, and the folder would be refused; see `fixture_test.ts`. */
const PARTITIONS = 8;

/** The versions that can be upgraded one broker at a time. */
const ROLLING_COMMITS = {
  "0.3.0": "387aa5e5",
  "0.4.0": "98166ea5",
  "0.5.0": "bb56872a",
  "0.6.0": "18c74683",
  "0.7.0": "3ea371cd",
};
/** Enough partitions for each of three brokers to use its WAL. */
const ROLLING_PARTITIONS = 60;

function lacks(version: string, commit: string): boolean {
  return !isAvailable(`the Git history of ${version}`, succeeds("git", "cat-file", "-e", commit));
}

function formatOf(dataFolder: string): number {
  return JSON.parse(Deno.readTextFileSync(`${dataFolder}/__cluster/cluster.json`)).formatVersion;
}

/** Unpacks a commit into `folder`, and returns the command that runs it. */
function unpack(commit: string, folder: string): string[] {
  execFileSync("sh", ["-ec", `git archive ${commit} deno.json deno.lock main.ts cli lib | tar -xC ${folder}`]);
  return [Deno.execPath(), "run", "-A", `${folder}/main.ts`];
}

for (const [version, commit] of Object.entries(COMMITS)) {
  const ignore = lacks(version, commit);

  Deno.test(`A running kaas ${version} blocks the format upgrade, and never leads after it`, { ignore }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.use(temporaryFolder()).path;
    const oldKaas = unpack(commit, folder);
    const dataFolder = `${folder}/data`;
    const start = async (nodeId: number, command?: string[]) => {
      const settings = { "node.id": `${nodeId}`, "broker.session.timeout.ms": `${SESSION_MS}` };
      return cleanup.adopt(await startBroker({ dataFolder, settings, command }), (broker) => broker.stop());
    };
    const cluster = new Cluster<BrokerProcess>();
    const servedBy = (...brokers: BrokerProcess[]) => cluster.brokers.splice(0, Infinity, ...brokers);

    // The new version will take the node ID of the first, and not that of the second.
    const old = [await start(0, [...oldKaas, "broker"]), await start(1, [...oldKaas, "broker"])];
    const args = [...oldKaas.slice(1), "controller", "--data", dataFolder];
    const controller = new Deno.Command(oldKaas[0], { args, stdout: "null", stderr: "null" }).spawn();
    cleanup.defer(async () => void (succeeds("kill", "-KILL", `${controller.pid}`), await controller.status));
    const controllerLease = () => Deno.readTextFileSync(`${dataFolder}/__cluster/controller.lease`);
    await until(() => controllerLease().includes('"controller-'), "the dedicated controller", 60_000);
    servedBy(...old);
    await cluster.createTopic("orders", PARTITIONS);
    const load = new KeyedLoad(cluster, "orders", PARTITIONS);
    await load.progress();
    await assert.rejects(start(2), /runs an earlier version of kaas; stop all brokers/);
    assert.ok(formatOf(dataFolder) < FORMAT_VERSION);
    await old[1].terminate();
    await old[1].restart();

    const pids = [controller.pid, ...old.map((broker) => broker.pid())];
    for (const pid of pids) Deno.kill(pid, "SIGSTOP");
    const current = await start(0);
    assert.equal(formatOf(dataFolder), FORMAT_VERSION);
    servedBy(current);
    await load.progress(10);
    await current.kill();

    for (const pid of pids) Deno.kill(pid, "SIGCONT");
    for (const broker of old) await until(() => /superseded/.test(broker.logs()), "the old broker to stop", 60_000);
    for (const broker of old) {
      assert.doesNotMatch(broker.logs().split("session expired").at(-1)!, /new session started/);
    }
    await assert.rejects(start(3, [...oldKaas, "broker"]), /unknown data format/);
    await current.restart();
    await load.progress();
    await load.verify();
  });
}

for (const [version, commit] of Object.entries(ROLLING_COMMITS)) {
  Deno.test(
    `${version} is upgraded under load, one broker at a time, and each version recovers the other's crash`,
    { ignore: lacks(version, commit) },
    async () => {
      await using cleanup = new AsyncDisposableStack();
      const folder = cleanup.use(temporaryFolder()).path;
      const oldBroker = [...unpack(commit, folder), "broker"];
      const cluster = new Cluster<BrokerProcess>();
      const { brokers } = cluster;
      const start = async (nodeId: number, command?: string[]) => {
        const settings = { "node.id": `${nodeId}`, ...longSessions };
        const broker = await startBroker({
          dataFolder: `${folder}/data`,
          port: brokers[nodeId]?.port,
          settings,
          command,
        });
        brokers[nodeId] = cleanup.adopt(broker, () => broker.stop());
      };
      for (const nodeId of [0, 1, 2]) await start(nodeId, oldBroker);
      await cluster.createTopic("orders", ROLLING_PARTITIONS);
      const load = new KeyedLoad(cluster, "orders", ROLLING_PARTITIONS);
      const settle = () => cluster.spread("orders", brokers).then(() => load.progress());
      await settle();

      for (const nodeId of [1, 0]) {
        assert.equal(await brokers[nodeId].terminate(), 0);
        await load.progress();
        await start(nodeId);
        await settle();
      }
      // While an old broker runs, the format stays, and a broker can be rolled back.
      await brokers[0].kill();
      await load.progress();
      await start(0, oldBroker);
      await settle();
      for (const nodeId of [0, 2]) {
        assert.equal(formatOf(`${folder}/data`), PREVIOUS_FORMAT);
        await brokers[nodeId].kill();
        await load.progress();
        await start(nodeId);
        await settle();
      }
      const isUpgraded = () => brokers.every((broker) => /the data format is upgraded/.test(broker.logs()));
      await until(isUpgraded, "the format to be raised", 60_000);
      await assert.rejects(start(3, oldBroker), /unknown data format/);
      await brokers[1].kill();
      await load.progress();
      await load.verify();
    },
  );
}
