/** Real brokers of earlier releases, taken from this repository's history, beside this version. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { FORMAT_VERSION, OLDEST_PEER_FORMAT } from "../../../lib/volume/state/format_version.ts";
import { valuesOf } from "../../support/backup/support.ts";
import { Cluster, longSessions } from "../../support/brokers/cluster_load.ts";
import { KeyedLoad } from "../../support/brokers/keyed_load.ts";
import { WireBroker, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { admin, adminText, tryAdmin } from "../../support/processes/admin.ts";
import { type BrokerProcess, startBroker, until } from "../../support/processes/broker_process.ts";
import { succeeds } from "../../support/processes/programs.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const PREVIOUS_RELEASE = "fb07f441";
/** The last release with an API for each of the tools' operations. */
const BEFORE_THE_TABLE = "834f96e8";
const OLDER_RELEASES = [
  ["0.2.0", "7fda2066"],
  ["0.7.0", "3ea371cd"],
] as const;
/** Enough partitions for each of three brokers to use its WAL. */
const PARTITIONS = 60;

/** A shallow clone or an archive lacks the earlier releases, and no installation can add them. */
function lacks(commit: string): boolean {
  return !succeeds("git", "cat-file", "-e", commit);
}

function formatOf(dataFolder: string): number {
  return JSON.parse(Deno.readTextFileSync(`${dataFolder}/__cluster/cluster.json`)).formatVersion;
}

/** Unpacks a commit into `folder`, and returns the command that runs it. */
function unpack(commit: string, folder: string): string[] {
  execFileSync("sh", ["-ec", `git archive ${commit} deno.json deno.lock main.ts cli lib | tar -xC ${folder}`]);
  return [Deno.execPath(), "run", "-A", `${folder}/main.ts`];
}

for (const [release, commit] of OLDER_RELEASES) {
  Deno.test(`A broker refuses to join one of ${release}, and says why`, { ignore: lacks(commit) }, async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.use(temporaryFolder()).path;
    const dataFolder = `${folder}/data`;
    const start = async (nodeId: number, command?: string[]) =>
      cleanup.adopt(
        await startBroker({ dataFolder, settings: { "node.id": `${nodeId}` }, command }),
        (one) => one.stop(),
      );
    const old = await start(0, [...unpack(commit, folder), "broker"]);
    const format = formatOf(dataFolder);
    await assert.rejects(start(1), /runs an earlier version of kaas; stop all brokers/);
    assert.equal(formatOf(dataFolder), format);
    await old.terminate();
    await start(1);
    assert.equal(formatOf(dataFolder), FORMAT_VERSION);
  });
}

Deno.test(
  "The previous release is upgraded under load, one broker at a time, and each version recovers the other's crash",
  { ignore: lacks(PREVIOUS_RELEASE) },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.use(temporaryFolder()).path;
    const oldBroker = [...unpack(PREVIOUS_RELEASE, folder), "broker"];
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
    await cluster.createTopic("orders", PARTITIONS);
    const load = new KeyedLoad(cluster, "orders", PARTITIONS);
    const settle = async () => {
      // A restarted broker would otherwise wait for its partitions.
      await adminText(["rebalance", "--data", `${folder}/data`]);
      await cluster.spread("orders", brokers);
      await load.progress();
    };
    await settle();

    for (const nodeId of [1, 0]) {
      assert.equal(await brokers[nodeId].terminate(), 0);
      await load.progress();
      await start(nodeId);
      await settle();
    }
    await brokers[0].kill();
    await load.progress();
    await brokers[0].restart();
    await settle();
    assert.equal(formatOf(`${folder}/data`), OLDEST_PEER_FORMAT);
    await brokers[2].kill();
    await load.progress();
    await until(() => formatOf(`${folder}/data`) === FORMAT_VERSION, "the format to rise");
    await assert.rejects(start(2, oldBroker), /unknown data format/);
    await start(2);
    await settle();
    await brokers[1].kill();
    await load.progress();
    await load.verify();
  },
);

Deno.test(
  "What the previous release has erased stays erased, and it can open nothing that would undo a later erasure",
  { ignore: lacks(PREVIOUS_RELEASE) },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const { path: folder, url } = cleanup.use(temporaryFolder());
    const dataFolder = `${folder}/data`;
    const [deno, ...kaas] = unpack(PREVIOUS_RELEASE, folder);
    const formerly = (line: string) => spawnSync(deno, [...kaas, ...line.split(" ")], { encoding: "utf8" });
    Deno.mkdirSync(`${folder}/store`);
    const settings = { "backup.url": `${url}/store`, "backup.interval.ms": "0" };
    const timestamp = Date.now();
    const load = async (wire: WireClient, topic: string) => {
      await wire.createTopic(topic);
      await wire.append(topic, { records: [..."abcd"].map((value) => ({ value })), timestamp });
    };
    const old = await startBroker({ dataFolder, settings, command: [deno, ...kaas, "broker"] });
    cleanup.defer(() => old.stop());
    const client = new WireClient(cleanup.use(await RawClient.connect(old.port)));
    for (const topic of ["t", "reloaded", "w", "original"]) await load(client, topic);
    const { id } = JSON.parse(formerly(`backup run --json -b ${old.bootstrap}`).stdout);
    for (
      const line of [
        "snapshots create s",
        "topics delete t --yes",
        "topics undelete t",
        "erase t:0 --offset 1 --yes",
        "erase reloaded:0 --offset 1 --yes",
        "topics delete reloaded --purge --yes",
        "topics delete w --yes",
        "topics create w",
        "topics undelete w --as renamed",
        "erase renamed:0 --offset 1 --yes",
        "topics clone original sample",
        "erase sample:0 --offset 1 --yes",
      ]
    ) assert.equal(formerly(`${line} -b ${old.bootstrap} --timeout 60`).status, 0, line);
    await old.terminate();

    await using wire = await WireBroker.start({ ...settings, "backup.interval.ms": 0, "log.dir": dataFolder });
    assert.deepEqual(await valuesOf(wire, "t"), [..."acd"]);
    await admin("erase t:0 --offset 2 --yes", wire);
    assert.match(await adminText("topics restore t --snapshot s --execute", wire), /drops up to 2 records/);
    await admin(`topics clone t u --from backup --backup ${id}`, wire);
    for (const topic of "tu") assert.deepEqual(await valuesOf(wire, topic), [..."ad"]);
    assert.match(await adminText("erase renamed:0 --offset 2 --yes", wire), /snapshot +s +never served/);
    for (const [at, source] of ["--snapshot s", `--from backup --backup ${id}`].entries()) {
      for (const [topic, values] of [["w", "ad"], ["original", "abcd"]]) {
        await admin(`topics clone ${topic} ${topic}${at} ${source}`, wire);
        assert.deepEqual(await valuesOf(wire, topic + at), [...values]);
      }
    }
    await load(wire, "reloaded");
    await admin("topics clone reloaded v", wire);
    assert.deepEqual(await valuesOf(wire, "v"), [..."abcd"]);
    assert.match(formerly(`broker --data ${dataFolder} --listen 127.0.0.1:0`).stderr, /unknown data format/);
    const restore = formerly(`restore ${url}/store --backup ${id} --drill --data ${folder}/drill`);
    assert.match(restore.stderr, /does not know formatVersion 2/);
  },
);

Deno.test(
  "A command of another release says so, and changes nothing",
  { ignore: lacks(BEFORE_THE_TABLE) },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const folder = cleanup.use(temporaryFolder()).path;
    const [deno, ...kaas] = unpack(BEFORE_THE_TABLE, folder);
    const start = async (nodeId: number, command?: string[]) =>
      cleanup.adopt(
        await startBroker({ dataFolder: `${folder}/data`, settings: { "node.id": `${nodeId}` }, command }),
        (one) => one.stop(),
      );
    const old = await start(0, [deno, ...kaas, "broker"]);
    await admin("topics create t", old);
    for (const line of [
      "snapshots list",
      "snapshots create",
      "topics delete t --purge --yes",
      "erase t:0 --offset 0 --yes",
    ]) {
      const { code, err } = await tryAdmin(line, old);
      assert.deepEqual([code, /broker 0 runs an earlier release.*use the kaas command of/.test(err)], [1, true], err);
    }

    const upgraded = await start(1);
    await until(async () => /^ +1 +up/m.test((await tryAdmin("health", upgraded)).out), "both brokers");
    const { verdict, reasons } = JSON.parse((await tryAdmin("health --json", upgraded)).out);
    assert.deepEqual([verdict, reasons.map(({ check, nodeId }) => [check, nodeId])], ["degraded", [["release", 0]]]);

    await old.terminate();
    const formerly = (line: string) =>
      spawnSync(deno, [...kaas, ...line.split(" "), "-b", upgraded.bootstrap], { encoding: "utf8" }).stderr;
    for (const line of ["health", "topics delete t --purge --yes"]) {
      assert.match(formerly(line), /this kaas command is of an earlier release/);
    }
    assert.match(formerly("snapshots list"), /does not support ListSnapshots/);
    assert.match(await adminText("topics list", upgraded), /^t\b/m);
  },
);
