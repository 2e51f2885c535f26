/** Where the write-ahead log and the delta of the assignment meet the other features, with real processes and SIGKILL. */

import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { readAssignment } from "../../../lib/admin/operations/volume.ts";
import { brokerName } from "../../../lib/cluster/membership/broker_record.ts";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../lib/protocol/messages/alter_partition_reassignments.ts";
import { clusterTest, withCluster } from "../../support/brokers/cluster_case.ts";
import type { TestCluster } from "../../support/brokers/cluster_load.ts";
import { KeyedLoad } from "../../support/brokers/keyed_load.ts";
import { adminText } from "../../support/processes/admin.ts";
import { type BrokerProcess, startBroker, until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { succeeds } from "../../support/processes/programs.ts";
import { canInjectFaults, InjectedFaults } from "../../support/volumes/injected_faults.ts";
import { mayMount, mountImage } from "../../support/volumes/small_volume.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { onWire, settings, troubleTest, untilHealth } from "./trouble/support.ts";

const PARTITIONS = 16;
const MIB = 1024 * 1024;

async function complaintOf(command: string, ...flags: string[]): Promise<string> {
  const result = await run(["admin", ...command.split(" "), ...flags]);
  assert.notEqual(result.code, 0, JSON.stringify(result));
  return JSON.stringify(result);
}

function walHas({ dataFolder }: TestCluster, text: string): boolean {
  return succeeds("grep", "-rqF", text, `${dataFolder}/.wal@kaas`);
}

/** Returns the WAL files and the pointers to them. */
function walNames({ dataFolder }: TestCluster): string[] {
  return globSync([".wal@kaas/*/*.wal", "*/*/*.wal", ".deleted/*/*/*.wal"], { cwd: dataFolder });
}

/** Creates a topic on broker 0, whose newest records are in the WAL. */
async function loggedTopic(cluster: TestCluster, topic: string, valueBytes = 0, partitions = PARTITIONS) {
  await cluster.createTopic(topic, partitions, {}, 0);
  const load = new KeyedLoad(cluster, topic, partitions, valueBytes);
  await until(() => load.progress().then(() => walHas(cluster, topic)), "records in the WAL");
  return load;
}

clusterTest("Undelete recovers records from the WAL, and --purge erases them", { brokerCount: 2 }, async (cluster) => {
  const [leader, other] = cluster.brokers;
  const ask = (command: string) => adminText(command, other);
  const early = await loggedTopic(cluster, "early");
  await ask("topics delete early --yes");
  await ask("topics undelete early");
  await early.verify();

  await loggedTopic(cluster, "secret");
  const late = await loggedTopic(cluster, "late");
  const kept = await loggedTopic(cluster, "kept");
  await ask("topics delete secret --purge --yes");
  await leader.kill();
  await onWire(other, (wire) => wire.deleteTopic("late"));
  await cluster.spread("kept", [other]);
  await kept.verify();
  await until(() => walNames(cluster).length === 0, "the dead broker's WAL to be swept", 90_000);
  assert.ok(!walHas(cluster, "secret"));
  await ask("topics undelete late");
  await late.verify();
});

clusterTest(
  "A cleanup of empty files or of *.wal files loses no records unnoticed",
  { brokerCount: 1, settings },
  async (cluster) => {
    const [broker] = cluster.brokers;
    await cluster.createTopic("orders", 1);
    const load = new KeyedLoad(cluster, "orders", 1);
    const crashAndRemove = async (folder: string, ...which: string[]) => {
      await until(
        () => load.progress().then(() => globSync(`${cluster.dataFolder}/orders/0/*.wal`).length > 0),
        "records in the WAL",
      );
      await broker.kill();
      assert.ok(succeeds("find", folder, ...which, "-delete"));
      await broker.restart();
    };
    await crashAndRemove(`${cluster.dataFolder}/orders`, "-empty");
    await load.verify();
    await crashAndRemove(cluster.dataFolder, "-name", "*.wal");
    await untilHealth(broker, /orders\/0 .*the write-ahead log is missing/);
  },
);

troubleTest("Clones, snapshots, backups and repair see the records in the WAL", true, async () => {
  using store = temporaryFolder();
  await withCluster({ brokerCount: 1, settings: { "backup.url": store.url } }, async (cluster) => {
    const [broker] = cluster.brokers;
    const ask = (command: string) => adminText(command, broker);
    const load = await loggedTopic(cluster, "orders");
    await ask("topics clone orders copy");
    await load.verify({ topic: "copy" });

    await load.progress();
    await broker.kill();
    assert.match(
      await adminText(`inspect-partition orders/15 --data ${cluster.dataFolder}`),
      /only in the write-ahead log/,
    );
    await adminText(`repair --yes --data ${cluster.dataFolder}`);
    await broker.restart();
    await ask("snapshots create crashed");
    await ask("topics clone orders past --snapshot crashed");
    await load.verify({ topic: "past" });

    await load.progress();
    await ask("backup run");
    const dataFolder = temporaryFolder().path;
    await adminText(`restore ${store.url} --drill --data ${dataFolder}`);
    await withCluster({ brokerCount: 1, dataFolder }, (restored) => load.verify({ cluster: restored }));
  });
});

clusterTest("Reassignments in a large cluster survive a controller crash", { brokerCount: 2 }, async (cluster) => {
  const { dataFolder, brokers } = cluster;
  const read = (name: string) => JSON.parse(Deno.readTextFileSync(`${dataFolder}/__cluster/${name}`));
  await cluster.createTopic("quiet", 2048);
  await cluster.createTopic("moved", 1, {}, 0);
  const load = new KeyedLoad(cluster, "moved", 1);
  const moveByDelta = () =>
    until(async () => {
      const leader = await cluster.leaderOf("moved", 0);
      const target = brokers.find((one) => one !== leader)!;
      await onWire(
        leader,
        ({ client }) =>
          client.call(alterPartitionReassignmentsRequest, alterPartitionReassignmentsResponse, 0, {
            timeoutMs: 5000,
            topics: [{ name: "moved", partitions: [{ partitionIndex: 0, replicas: [brokers.indexOf(target)] }] }],
          }),
      );
      await cluster.spread("moved", [target]);
      await load.progress();
      return (await readAssignment(dataFolder))!.assignmentVersion > read("assignment.json").assignmentVersion;
    }, "a move that leaves the base alone");
  await moveByDelta();
  const controller = brokers.find((_, nodeId) => brokerName(nodeId) === read("assignment.json").controller)!;
  await controller.kill();
  await controller.restart();
  await moveByDelta();
  await load.verify();
});

clusterTest("A clean stop right after a crash leaves no WAL", { brokerCount: 2 }, async (cluster) => {
  const { brokers } = cluster;
  await loggedTopic(cluster, "unused");
  await brokers[1].terminate();
  await brokers[0].kill();
  for (const broker of brokers) await broker.restart();
  await Promise.all(brokers.map((broker) => broker.terminate()));
  assert.deepEqual(globSync(".wal@kaas/*/*.wal", { cwd: cluster.dataFolder }), []);
});

/** Only a backlog of many partitions outgrows the ballast. That of a few is written back before. */
function spreadBacklog(cluster: TestCluster): Promise<KeyedLoad> {
  return loggedTopic(cluster, "orders", 8000, 128);
}

/** Waits until broker 0 has added the records that are only in the WAL to its ballast of `configuredBytes`. */
async function untilBallastCovers(load: KeyedLoad, dataFolder: string, configuredBytes: number): Promise<void> {
  const bytesOf = (pattern: string) =>
    globSync(`${dataFolder}/${pattern}`).reduce((sum, path) => sum + Deno.statSync(path).size, 0);
  await until(async () => {
    const loggedBytes = load.acknowledgedBytes - bytesOf(`${load.topic}/*/*.log`);
    if (loggedBytes > 5 * MIB) return bytesOf(".ballast@0") >= loggedBytes + configuredBytes * 7 / 8;
    // After a pause of the load, some partitions sync their own segments.
    await load.progress(1);
    return false;
  }, "the ballast to grow");
}

troubleTest(
  "A broker frees its ballast for a WAL replay on a full volume",
  canInjectFaults && await mayMount(),
  async () => {
    using volume = (await mountImage(64 * MIB))!;
    using faults = new InjectedFaults();
    faults.start("hide capacity", volume.folder);
    const dataFolder = `${volume.folder}/data`;
    const settings = { "log.dir.ballast.bytes": String(2 * MIB) };
    await withCluster({ brokerCount: 1, dataFolder, settings, optionsOf: () => faults }, async (cluster) => {
      const load = await spreadBacklog(cluster);
      await untilBallastCovers(load, dataFolder, 2 * MIB);
      await cluster.brokers[0].kill();
      succeeds("dd", "if=/dev/zero", `of=${volume.folder}/other`, "bs=4096", "conv=fsync");
      await cluster.brokers[0].restart();
      await load.verify();
    });
  },
);

troubleTest(
  "A new leader frees the dead broker's ballast to replay its WAL on a full volume",
  canInjectFaults && await mayMount(),
  async () => {
    using volume = (await mountImage(64 * MIB))!;
    using faults = new InjectedFaults();
    faults.start("hide capacity", volume.folder);
    const dataFolder = `${volume.folder}/data`;
    const settings = { "log.dir.ballast.bytes": String(MIB) };
    await withCluster({ brokerCount: 2, dataFolder, settings, optionsOf: () => faults }, async (cluster) => {
      const load = await spreadBacklog(cluster);
      await untilBallastCovers(load, dataFolder, MIB);
      await cluster.brokers[0].kill();
      succeeds("dd", "if=/dev/zero", `of=${volume.folder}/other`, "bs=4096", "conv=fsync");
      await until(async () => await cluster.leaderOf("orders", 0) === cluster.brokers[1], "a failover");
      await load.verify();
    });
  },
);

clusterTest("A lost WAL is reported, and putting it back recovers its records", { brokerCount: 1 }, async (cluster) => {
  const { dataFolder, brokers: [broker] } = cluster;
  const load = await loggedTopic(cluster, "orders");
  await broker.kill();
  await Deno.rename(`${dataFolder}/.wal@kaas`, `${dataFolder}/.moved`);
  const verify = () => complaintOf("inspect-partition orders/15 --verify", "--data", dataFolder);
  const repair = () => complaintOf("repair --yes", "--data", dataFolder);
  assert.match(await verify(), /LOST: offsets \d+ and later/);
  assert.match(await repair(), /orders\/15 may lack records.*put them back/);

  await broker.restart();
  const health = () => healthOf(broker);
  await until(async () => /write-ahead log is missing or damaged.*kaas repair/.test(await health()), "a report");
  const shows = (pattern: RegExp) => async () => pattern.test(await complaintOf("repair", "--data", dataFolder));
  await until(shows(/In orders\/15, the write-ahead log .* gives up offsets \d+ and later/), "the loss of orders/15");

  assert.ok(succeeds("cp", "-r", `${dataFolder}/.moved/.`, `${dataFolder}/.wal@kaas`));
  await Deno.remove(`${dataFolder}/.moved`, { recursive: true });
  assert.match(await adminText(`repair --data ${dataFolder}`), /Nothing needs a repair/);
  await load.progress();
  await load.verify();
  assert.doesNotMatch(await health(), /stalled|lacks offsets|may have lost/);
  const verified = await adminText(`inspect-partition orders/15 --verify --data ${dataFolder}`);
  assert.match(verified, /the log ends at offset \d{1,6}\n\s*no corruption/);
  assert.match(await adminText(`repair --data ${dataFolder}`), /Nothing needs a repair/);
  await broker.terminate();
  assert.deepEqual(walNames(cluster), []);
});

clusterTest(
  "The WAL drops a purged topic after a long downtime, but a vanished topic only after kaas repair",
  { brokerCount: 1 },
  async (cluster) => {
    const { dataFolder, brokers: [broker] } = cluster;
    await loggedTopic(cluster, "secret");
    await loggedTopic(cluster, "vanished");
    await adminText("topics delete secret --purge --yes", broker);
    await broker.kill();
    await Deno.remove(`${dataFolder}/vanished`, { recursive: true });
    assert.ok(succeeds("find", dataFolder, "-type", "f", "-exec", "touch", "-d", "30 days ago", "{}", "+"));
    await broker.restart();
    await until(() => !walHas(cluster, "secret "), "the purged records to leave");
    assert.ok(walHas(cluster, "vanished "));
    assert.match(await adminText(`repair --yes --data ${dataFolder}`), /The topic's folder is missing/);
    await until(() => walNames(cluster).length === 0, "the WAL to be swept");
  },
);

/** Removes what `rm -r` of a pattern would. */
function removeAll({ dataFolder }: TestCluster, pattern: string): void {
  for (const name of globSync(pattern, { cwd: dataFolder })) {
    Deno.removeSync(`${dataFolder}/${name}`, { recursive: true });
  }
}

async function healthOf({ bootstrap }: BrokerProcess): Promise<string> {
  const { out, err } = await run(["admin", "health", "--bootstrap", bootstrap]);
  return out + err;
}

for (const isRunning of [false, true]) {
  const name = `A new cluster keeps what mv has missed, and the advice returns it to a ${
    isRunning ? "running" : "stopped"
  } cluster`;
  clusterTest(name, { brokerCount: 1 }, async (cluster) => {
    const { dataFolder, brokers: [broker] } = cluster;
    const deleted = await loggedTopic(cluster, "deleted");
    await adminText("snapshots create kept", broker);
    await adminText("topics delete deleted --yes", broker);
    const orders = await loggedTopic(cluster, "orders");
    await broker.kill();
    // The former cluster keeps its path, which the loads know, so the rest goes to the other folder.
    using emptied = temporaryFolder();
    assert.ok(succeeds("sh", "-c", `mv ${dataFolder}/.[a-z]* ${emptied.path}`));

    await using cleanup = new AsyncDisposableStack();
    // Its settings would expire a deleted topic at once, and with a fixed cluster.id even the ID tells nothing.
    const { clusterId } = JSON.parse(Deno.readTextFileSync(`${dataFolder}/__cluster/cluster.json`));
    const settings = { "delete.topic.retention.ms": "0", ...isRunning && { "cluster.id": clusterId } };
    const other = cleanup.adopt(await startBroker({ dataFolder: emptied.path, settings }), (one) => one.stop());
    await adminText("topics create orders --partitions 1", other);
    await other.terminate();
    await other.restart();
    assert.match(await adminText(`repair --yes --data ${emptied.path}`), /Nothing needs a repair/);
    const report = await healthOf(other);
    assert.match(report, /a former cluster has left records/);
    assert.doesNotMatch(await adminText("snapshots list", other), /kept/);

    if (isRunning) {
      await broker.restart();
      await until(async () => /write-ahead log is missing/.test(await healthOf(broker)), "a report of the loss");
    }
    for (const [, command] of report.matchAll(/run "(.*?)"/g)) {
      assert.ok(succeeds("sh", "-c", command.replace(/NEW$/, dataFolder)), command);
    }
    if (!isRunning) await broker.restart();
    await orders.progress();
    await orders.verify();
    await adminText("topics undelete deleted", broker);
    await deleted.verify();
    assert.match(await adminText("snapshots list", broker), /kept/);
    await until(async () => /The cluster is healthy/.test(await healthOf(other)), "the report to end");
  });
}

clusterTest("Nothing is set aside after a clean stop and rm -r", { brokerCount: 1 }, async (cluster) => {
  await loggedTopic(cluster, "former");
  await cluster.brokers[0].terminate();
  removeAll(cluster, "*");
  await cluster.brokers[0].restart();
  assert.deepEqual(globSync("former*", { cwd: cluster.dataFolder }), []);
});

clusterTest("A cluster that has lost its ID keeps its WAL, and reports a missing topic", {
  brokerCount: 1,
}, async (cluster) => {
  const { dataFolder, brokers: [broker] } = cluster;
  const loads = [await loggedTopic(cluster, "moved"), await loggedTopic(cluster, "other")];
  await broker.kill();
  using aside = temporaryFolder();
  assert.ok(succeeds("mv", `${dataFolder}/moved`, aside.path));
  removeAll(cluster, "__cluster/{id,cluster.json*,assignment*}");
  await broker.restart();
  await cluster.createTopic("new", 1, {}, 0);
  await until(async () => /1 topic vanished/.test(await healthOf(broker)), "a report");
  await broker.terminate();
  assert.ok(walHas(cluster, "moved "));
  assert.ok(succeeds("mv", `${aside.path}/moved`, dataFolder));
  await broker.restart();
  for (const load of loads) await load.verify();
});

clusterTest(
  "topics undelete fails for a topic with lost WAL records until kaas repair accepts the loss",
  { brokerCount: 1 },
  async (cluster) => {
    const { dataFolder, brokers: [broker] } = cluster;
    await loggedTopic(cluster, "orders");
    await broker.kill();
    await Deno.remove(`${dataFolder}/.wal@kaas`, { recursive: true });
    await broker.restart();
    const losses = async () => (await run(["admin", "repair", "--data", dataFolder])).out;
    await until(async () => !/may lack records/.test(await losses()), "the losses to be recorded");
    await adminText("topics delete orders --yes", broker);
    const undelete = ["topics undelete orders", "--bootstrap", broker.bootstrap] as const;
    assert.match(await complaintOf(...undelete), /the write-ahead log is missing or damaged.*run kaas repair/);
    assert.match(await adminText(`repair --yes --data ${dataFolder}`), /gives up offsets \d+ and later/);
    await adminText("topics undelete orders", broker);
    const later = new KeyedLoad(cluster, "orders", PARTITIONS);
    await later.progress();
    await later.verify();
    assert.match(await adminText(`repair --data ${dataFolder}`), /Nothing needs a repair/);
  },
);
