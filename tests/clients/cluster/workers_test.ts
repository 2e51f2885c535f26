/** Brokers with several workers, as processes. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { readAssignment } from "../../../lib/admin/operations/volume.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { brokerIdByName, nodeIdOf } from "../../../lib/cluster/membership/broker_record.ts";
import { SCHEMA_SHARDS } from "../../../lib/cluster/membership/shard_layout.ts";
import { brokerIdOf } from "../../../lib/cluster/membership/worker_ids.ts";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../lib/protocol/messages/alter_client_quotas.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../../lib/protocol/messages/describe_client_quotas.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { askAny, Load, promptBalancing, type TestCluster } from "../../support/brokers/cluster_load.ts";
import { kcat } from "../../support/clients/kcat.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { adminText } from "../../support/processes/admin.ts";
import { type BrokerProcess, startBroker, until } from "../../support/processes/broker_process.ts";
import { ask, healthPortOf, healthSays } from "../../support/processes/health_checks.ts";
import { freePort } from "../../support/processes/ports.ts";
import { PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

const SECOND = 2_001_000_000;
const THIRD = 2_002_000_000;
const flags = ["--health-listen=127.0.0.1:0"];
const settings = { "broker.session.timeout.ms": "8000", "log.dir.ballast.bytes": "65536" };

/** Waits for the `count`th start of all workers. Returns the fields of its log line. */
async function started(broker: BrokerProcess, count = 1) {
  const line = () => broker.logs().match(/^.*"kaas broker started".*\n/gm)?.[count - 1];
  await until(() => line() !== undefined, "the start", 60_000);
  return JSON.parse(line()!);
}

/** Waits until exactly these nodes have the partitions, the group shards and the transaction shards, and one of them the registry. */
function ledBy({ dataFolder }: { dataFolder: string }, nodeIds: number[]): Promise<void> {
  return until(
    async () => {
      const { partitions, coordinators = [] } = (await readAssignment(dataFolder))!;
      return [partitions, ...Map.groupBy(coordinators, ({ topic }) => topic).values()].every((entries) => {
        const leaders = new Set(entries.map(({ broker }) => nodeIdOf(broker)));
        const wantedCount = entries[0]?.topic === SCHEMA_SHARDS ? 1 : nodeIds.length;
        return entries.every(({ moveTo }) => moveTo === undefined) &&
          leaders.isSubsetOf(new Set(nodeIds)) && leaders.size === wantedCount;
      });
    },
    `everything to be led by ${nodeIds}`,
    60_000,
  );
}

function load(cluster: TestCluster, topic: string, partitions: number) {
  const loads = Array.from({ length: partitions }, (_, partition) => new Load(cluster, topic, partition));
  return {
    progress: () => Promise.all(loads.map((one) => one.progress(5, 60_000))),
    verify: () => Promise.all(loads.map((one) => one.verify())),
  };
}

async function showsOneBroker(broker: BrokerProcess): Promise<void> {
  const table = await adminText(["brokers", "--bootstrap", broker.bootstrap]);
  assert.match(table, new RegExp(`^.*WORKERS\\n +0 +up +\\d+ +3 +13 .* 0 ${SECOND} ${THIRD}\\n$`));
  assert.match(await adminText(["cluster", "--bootstrap", broker.bootstrap]), /1 broker up of 1 known/);
  assert.match(
    await adminText(["configs", "describe", `--broker=${THIRD}`, "--bootstrap", broker.bootstrap]),
    /num\.workers/,
  );
  await healthSays(broker, "/healthz", new RegExp(`"healthy":true.*"nodeId":${THIRD}`));
  const page = async (path: string) => await (await fetch(`http://127.0.0.1:${healthPortOf(broker)}${path}`)).text();
  assert.equal((await page("/partitions")).match(/"state"/g)?.length, 3);
  const metrics = await page("/metrics");
  assert.match(metrics, /leadercount\{worker="0"\} 1\n.*\{worker="1"\} 1\n.*\{worker="2"\} 1\n/);
  assert.match(metrics, /^kafka_brokers\S* 1$/m);
  assert.match(metrics, /messagesin_total\{worker="2",topic="orders"\} [1-9]/);
  const names = metrics.match(/^(# TYPE \w+|\w.* )/gm)!;
  assert.equal(new Set(names).size, names.length);
  assert.deepEqual(names.filter((name) => name.startsWith("process_cpu")), ["process_cpu_seconds_total "]);
  const call = { method: "POST", headers: { "content-type": "application/json" }, body: "{}" };
  const picture = await (await fetch(`${(await started(broker)).console}/api/cluster`, call)).text();
  assert.match(picture, /"workers":3.*"leaders":\[0,0,0\]/);
  assert.equal(picture.match(/"state":"up"/g)?.length, 1);
}

clusterTest("Three workers act as one broker, which loses no record after SIGKILL or a worker's failure", {
  brokerCount: 1,
  settings,
  optionsOf: () => ({ workers: 3, flags: [...flags, "--node-id=0", "--console-listen=127.0.0.1:0"] }),
}, async (cluster) => {
  const [broker] = cluster.brokers;
  assert.equal((await started(broker)).workers, 3);
  await cluster.createTopic("orders", 3);
  await ledBy(cluster, [0, SECOND, THIRD]);
  const { brokers } = await cluster.metadata();
  assert.deepEqual(brokers.map(({ port }) => port - broker.port), [0, 100, 200]);
  const producers = load(cluster, "orders", 3);
  await producers.progress();
  await showsOneBroker(broker);

  await broker.kill();
  for (const { port } of brokers) await assert.rejects(RawClient.connect(port));
  await broker.restart();
  await started(broker, 2);
  await producers.progress();

  await until(async () => {
    await Deno.remove(`${cluster.dataFolder}/__cluster/brokers/${THIRD}.json`).catch(() => {});
    return /superseded.*worker 2/.test(broker.logs());
  }, "the broker to give up");
  await until(async () => await ask(healthPortOf(broker), "/livez") === null, "the exit");
  assert.notEqual(await broker.terminate(), 0);
  await broker.restart();
  await producers.progress();
  await producers.verify();

  await started(broker, 3);
  await ledBy(cluster, [0, SECOND, THIRD]);
  assert.equal(await broker.terminate(), 0);
  await ledBy(cluster, [0, SECOND, THIRD]);
  assert.doesNotMatch(broker.logs(), /"draining"|unexpected failure/);
});

clusterTest("Draining a broker drains all its workers, and a restart with fewer workers loses no record", {
  brokerCount: 1,
  settings: { ...settings, ...promptBalancing, "default.replication.factor": "2" },
  optionsOf: () => ({ workers: 2, flags: ["--node-id=0"] }),
}, async (cluster) => {
  const options = { dataFolder: cluster.dataFolder, settings, workers: 2, flags: ["--node-id=1"] };
  const other = await startBroker(options);
  cluster.brokers.push(other);
  await Promise.all(cluster.brokers.map((one) => started(one)));
  await cluster.createTopic("orders", 4);
  const all = [0, 1, SECOND, SECOND + 1];
  await ledBy(cluster, all);
  const lists = async () =>
    (await readAssignment(cluster.dataFolder))!.partitions.map((one) => one.replicas!.map(nodeIdOf));
  for (const list of await lists()) assert.deepEqual(list.map(brokerIdOf).sort(), [0, 1]);
  const producers = load(cluster, "orders", 4);
  await producers.progress();

  assert.match(await adminText(["drain", "1", "--data", cluster.dataFolder]), /broker 1 is drained/);
  const { partitions } = (await readAssignment(cluster.dataFolder))!;
  assert.deepEqual(partitions.map(({ broker }) => brokerIdByName(broker)), [0, 0, 0, 0]);
  await adminText(["drain", "1", "--cancel", "--data", cluster.dataFolder]);
  await ledBy(cluster, all);
  // A worker has nothing to hand over until it has applied the assignment.
  await producers.progress();

  assert.equal(await other.terminate(), 0);
  assert.equal(other.logs().match(/"message":"drained"/g)?.length, 2);
  options.workers = 1;
  await other.restart();
  await until(async () => (await lists()).every((list) => list.includes(1)), "the lists to be mended");
  await ledBy(cluster, [0, 1, SECOND]);
  assert.doesNotMatch(await adminText(["brokers", "--bootstrap", other.bootstrap]), new RegExp(`${SECOND + 1}`));
  await producers.progress();
  await producers.verify();
});

async function sharesQuota(ports: { port: number }[]): Promise<void> {
  await askAny(ports, alterClientQuotasRequest, alterClientQuotasResponse, 1, {
    entries: [{
      entity: [{ entityType: "client-id", entityName: null }],
      ops: [{ key: "controller_mutation_rate", value: 0.001, remove: false }],
    }],
    validateOnly: false,
  });
  const codes = [];
  for (const worker of ports) {
    const described = () =>
      askAny([worker], describeClientQuotasRequest, describeClientQuotasResponse, 1, { components: [], strict: false });
    await until(async () => (await described()).entries?.length === 1, "the quota");
    using client = await RawClient.connect(worker.port);
    const { topics } = await client.call(createTopicsRequest, createTopicsResponse, 7, {
      topics: [{ name: `at-${worker.port}`, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }],
    });
    codes.push(topics[0].errorCode);
  }
  assert.deepEqual(codes, [ErrorCode.NONE, ErrorCode.THROTTLING_QUOTA_EXCEEDED]);
}

securityTest("Workers serve kcat over TLS and SASL, and share their limits", async (pki, t) => {
  const limits = { "max.connections.per.ip.overrides": "127.0.0.2:1" };
  await using broker = await SecuredBroker.start(pki, ["SASL_SSL"], limits, { workers: 2 });
  await started(broker.process);
  const ports = [0, 100].map((step) => ({ port: broker.process.port + step }));

  await t.step("a transaction over both workers is read by a group", async () => {
    await broker.admin("topics create orders --partitions 4");
    await ledBy(broker.process, [0, SECOND]);
    const login = [
      ...["security.protocol=SASL_SSL", `ssl.ca.location=${pki.path("ca.crt")}`],
      ...["sasl.mechanism=SCRAM-SHA-512", "sasl.username=alice", `sasl.password=${PASSWORD}`],
    ].flatMap((setting) => ["-X", setting]);
    const asAlice = (args: string, input = "") =>
      kcat(
        broker.address("SASL_SSL"),
        [...login, ...args.split(" ")],
        input ? new TextEncoder().encode(input) : undefined,
      );
    await until(
      async () => (await kcat(`127.0.0.1:${broker.ports.SASL_SSL + 100}`, [...login, "-L"])).success,
      "the user",
    );
    const values = Array.from({ length: 40 }, (_, at) => `${at}`);
    const written = await asAlice(
      "-P -t orders -K: -X transactional.id=t",
      values.map((one) => `${one}:${one}\n`).join(""),
    );
    assert.ok(written.success, written.stderr);
    const { stdout } = await asAlice("-G readers -X auto.offset.reset=earliest -c 40 -f %p:%s\\n orders");
    const read = new TextDecoder().decode(stdout).trim().split("\n").map((line) => line.split(":"));
    assert.deepEqual(read.map(([, value]) => value).sort(), values.sort());
    assert.equal(new Set(read.map(([partition]) => partition)).size, 4);
  });

  await t.step("a client quota is shared by the workers", () => sharesQuota(ports));

  await t.step("max.connections.per.ip counts the connections of all workers", async () => {
    const sockets = ports.map(({ port }) => connect({ host: "127.0.0.1", port, localAddress: "127.0.0.2" }).resume());
    const closed = Promise.allSettled(sockets.map((socket) => once(socket, "close")));
    try {
      await broker.logged(/reached a limit.*max\.connections\.per\.ip.*127\.0\.0\.2/);
    } finally {
      for (const socket of sockets) socket.destroy();
      await closed;
    }
  });
}, "kcat");

clusterTest(
  "A port of a worker that is in use fails the start, before anything is written",
  { brokerCount: 0 },
  async ({ dataFolder }) => {
    const port = freePort(2);
    using _ = Deno.listen({ hostname: "127.0.0.1", port: port + 100 });
    await assert.rejects(startBroker({ dataFolder, port, workers: 2 }), /listener PLAINTEXT of worker 1 cannot listen/);
    assert.deepEqual([...Deno.readDirSync(dataFolder)], []);
  },
);

clusterTest("Workers divide a low limit of open files", {
  brokerCount: 1,
  settings,
  optionsOf: () => ({ workers: 2, wrapper: ["prlimit", "--nofile=600"] }),
}, async ({ brokers: [broker] }) => {
  const shares = () => [...broker.logs().matchAll(/"maxFiles":(\d+),"maxConnections":(\d+)/g)];
  await until(() => shares().length >= 2, "both workers to know the limit");
  for (const [, files, connections] of shares()) assert.ok(Number(files) + Number(connections) < 300);
});
