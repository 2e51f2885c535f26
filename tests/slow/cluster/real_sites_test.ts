/** Mishaps of a real site: a volume that is not mounted, a closed SSH session, a broker that is away. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../lib/protocol/messages/alter_partition_reassignments.ts";
import { askAny, promptBalancing, TestCluster } from "../../support/brokers/cluster_load.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { adminText, isHealthy, tryAdmin } from "../../support/processes/admin.ts";
import {
  brokerIsKaas,
  brokersAreOwned,
  kaasCommand,
  startBroker,
  until,
} from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const ignore = !brokersAreOwned || !brokerIsKaas;
const environment = { KAFKA_CLUSTER_CREATE_ENABLE: "false" };

for (const command of ["broker --secure --listen=127.0.0.1:0", "controller"]) {
  Deno.test(`With cluster.create.enable=false, "kaas ${command}" refuses an empty folder, and writes nothing`, async () => {
    using folder = temporaryFolder();
    const [program, ...args] = kaasCommand().slice(0, -1);
    const { code, stderr } = await new Deno.Command(program, {
      args: [...args, ...command.split(" "), `--data=${folder.path}`, "--set=cluster.id=known"],
      env: environment,
      signal: AbortSignal.timeout(60_000),
    }).output();
    assert.match(new TextDecoder().decode(stderr), /has no cluster; check that the volume is mounted/);
    assert.deepEqual([code, [...Deno.readDirSync(folder.path)]], [1, []]);
  });
}

Deno.test("A new cluster is logged, and a broker joins it with cluster.create.enable=false", { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const first = cleanup.adopt(await startBroker(), (broker) => broker.stop());
  await first.terminate();
  const second = cleanup.adopt(
    await startBroker({ dataFolder: first.dataFolder, environment }),
    (broker) => broker.stop(),
  );
  assert.deepEqual([first, second].map((broker) => broker.logs().includes("created a new cluster")), [true, false]);
});

Deno.test("A broker under nohup goes on after SIGHUP", { ignore }, async () => {
  await using cleanup = new AsyncDisposableStack();
  const broker = cleanup.adopt(await startBroker({ wrapper: ["nohup"] }), (broker) => broker.stop());
  Deno.kill(broker.pid(), "SIGHUP");
  await adminText("topics create t", broker);
  assert.equal(await broker.terminate(), 0);
  assert.match(broker.logs(), /stopping.*SIGTERM/);
});

Deno.test("A cluster beside the dot files of a removed one reports them, and uses a write-ahead log of its own", {
  ignore,
}, async () => {
  await using cleanup = new AsyncDisposableStack();
  const broker = cleanup.adopt(await startBroker(), (broker) => broker.stop());
  const writeSmallBatches = async () => {
    await adminText("topics create t --partitions 24", broker);
    const [program, ...args] = kaasCommand().slice(0, -1);
    const input = Array.from({ length: 200 }, (_, key) => `${key}:value\n`).join("");
    execFileSync(program, [...args, "produce", "t", "--format=%k:%v\\n", `--bootstrap=${broker.bootstrap}`], { input });
    execFileSync("sh", ["-c", "ls t/*/*.wal"], { cwd: broker.dataFolder });
  };
  for (let session = 0; session < 2; session++) await broker.kill().then(broker.restart);
  await writeSmallBatches();
  await broker.kill();
  execFileSync("sh", ["-c", "rm -r ./*"], { cwd: broker.dataFolder });
  const logStart = broker.logs().length;
  await broker.restart();
  await writeSmallBatches();
  // A busy machine can make syncs slow.
  const { out } = await tryAdmin("health", broker);
  assert.match(out, /^ +- .*a former cluster has left records/m);
  assert.doesNotMatch(out, /^ +- (?!.*( is slow: |a former cluster has left records))/m);
  assert.equal(await broker.terminate(), 0);
  assert.doesNotMatch(broker.logs().slice(logStart), /"level":"(warn|error)"(?!.*a former cluster has left records)/);
});

Deno.test(
  "Topics that are created or reassigned while a broker is down use it when it is back",
  { ignore },
  async () => {
    await using cleanup = new AsyncDisposableStack();
    const cluster = await TestCluster.start(2, { settings: { ...promptBalancing, "default.replication.factor": "2" } });
    cleanup.defer(() => cluster.stop());
    const [first, second] = cluster.brokers;
    await cluster.createTopic("moved", 1, {}, 0);
    await second.terminate();
    await until(async () => (await cluster.metadata([], first)).brokers.length === 1, "the broker to leave");
    await adminText("topics create explicit --replication-factor 2", first);
    await cluster.createTopic("default", 1);
    await cluster.createTopic("assigned", 1, {}, 1);
    await askAny([first], alterPartitionReassignmentsRequest, alterPartitionReassignmentsResponse, 0, {
      timeoutMs: 30_000,
      topics: [{ name: "moved", partitions: [{ partitionIndex: 0, replicas: [1] }] }],
    });
    const partitions = async () =>
      (await cluster.metadata(["explicit", "default", "assigned", "moved"], first)).topics.map((one) =>
        one.partitions[0]
      );
    assert.deepEqual((await partitions()).map(({ leaderId }) => leaderId), [0, 0, 0, 0]);
    await second.restart();
    const replicas = async () =>
      (await partitions()).map(({ replicaNodes }) => replicaNodes.toSorted().join("")).join();
    await until(async () => await replicas() === "01,01,1,1", "the broker to be used");
  },
);

Deno.test("Health reports a second data folder that is not mounted, until it is back", async () => {
  using root = temporaryFolder();
  const [first, second, away] = ["first", "second", "away"].map((name) => `${root.path}/${name}`);
  await using wire = await WireBroker.start({ "log.dirs": [first, second] });
  await wire.restart(() => Deno.rename(second, away).then(() => Deno.mkdir(second)));
  assert.match((await tryAdmin("health", wire)).out, /second cannot be used; is it mounted/);
  await Deno.rename(away, second);
  await until(() => isHealthy(wire), "health to recover");
});
