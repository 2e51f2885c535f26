/** Real brokers and controllers of 0.1.0 and 0.2.0, taken from this repository's history, beside this version. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { FORMAT_VERSION } from "../../../lib/volume/state/format_version.ts";
import { Cluster, SESSION_MS } from "../../support/brokers/cluster_load.ts";
import { KeyedLoad } from "../../support/brokers/keyed_load.ts";
import { type BrokerProcess, startBroker, until } from "../../support/processes/broker_process.ts";
import { isAvailable, succeeds } from "../../support/processes/programs.ts";

const COMMITS = { "0.1.0": "cb908dcd", "0.2.0": "7fda2066" };
const PARTITIONS = 16;

for (const [version, commit] of Object.entries(COMMITS)) {
  const ignore = !isAvailable(`the Git history of ${version}`, succeeds("git", "cat-file", "-e", commit));

  Deno.test(`${version} keeps a folder while it runs, and never leads after the upgrade`, { ignore }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path, { recursive: true }));
    execFileSync("sh", ["-ec", `git archive ${commit} deno.json deno.lock main.ts cli lib | tar -xC ${folder}`]);
    const oldKaas = [Deno.execPath(), "run", "-A", `${folder}/main.ts`];
    const dataFolder = `${folder}/data`;
    const format = () => JSON.parse(Deno.readTextFileSync(`${dataFolder}/__cluster/cluster.json`)).formatVersion;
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
    assert.ok(format() < FORMAT_VERSION);
    await old[1].terminate();
    await old[1].restart();

    const pids = [controller.pid, ...old.map((broker) => broker.pid())];
    for (const pid of pids) Deno.kill(pid, "SIGSTOP");
    const current = await start(0);
    assert.equal(format(), FORMAT_VERSION);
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
