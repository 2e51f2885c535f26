/** The chart on real nodes, with every acknowledgement checked. */

import assert from "node:assert/strict";
import { promptBalancing } from "../../support/brokers/cluster_load.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { goesOn, verifyLog } from "../../support/clients/written_records.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { readSource } from "../../support/source/source_files.ts";
import { chosenCases, runCases } from "../cases.ts";
import { BOOTSTRAP, canRunLab, KubeLab, TIMEOUT_MS } from "./lab/kube_lab.ts";

const PARTITIONS = 12;
const EVEN = [4, 4, 4];
const CONTROLLER = "--selector=app.kubernetes.io/component=controller";
/** Where DNS has no cache, brokers need not wait for one. */
const broker = { settings: { "broker.rejoin.delay.ms": 0, ...promptBalancing } };
const scram = { tls: true, authentication: { type: "scram-sha-512" } };
const outside = {
  name: "outside",
  port: 9094,
  type: "nodeport",
  nodePort: 31000,
  bootstrap: { nodePort: 30999 },
  ...scram,
};

/** Where a client runs, and how it gets in. */
interface Access {
  readonly bootstrap?: string;
  readonly wrapper?: readonly string[];
  readonly settings?: Readonly<Record<string, string>>;
}

interface Load extends Access {
  readonly topic?: string;
  readonly mayBeCutOff?: boolean;
}

/** Runs `meanwhile` beside an idempotent Java producer. Returns the offset of each acknowledged record. */
async function underLoad(
  lab: KubeLab,
  meanwhile: (progress: () => Promise<void>) => Promise<void>,
  { bootstrap = BOOTSTRAP, wrapper = lab.inside, settings, topic = "orders", mayBeCutOff = false }: Load = {},
): Promise<number[][]> {
  const client = ClientProcess.start("kafka-clients-4.4", bootstrap, wrapper)!;
  try {
    const timeout = String(TIMEOUT_MS);
    const config = {
      "delivery.timeout.ms": timeout,
      "max.block.ms": timeout,
      "request.timeout.ms": "10000",
      ...settings,
    };
    const writer = client.write({ topic, partitions: PARTITIONS, config, everyMs: 100, idempotent: true, mayBeCutOff });
    const progress = () => goesOn([writer], "progress");
    await progress();
    await meanwhile(progress);
    if (!mayBeCutOff) await progress();
    return (await client.stop(writer)).offsets;
  } finally {
    await client.close();
  }
}

async function verify(
  lab: KubeLab,
  offsets: number[][],
  { bootstrap = BOOTSTRAP, wrapper = lab.inside, settings, topic = "orders", mayBeCutOff }: Load = {},
): Promise<void> {
  const client = ClientProcess.start("kafka-clients-4.4", bootstrap, wrapper)!;
  await verifyLog(client, topic, offsets, { settings, wasCutOff: mayBeCutOff }).finally(() => client.close());
}

async function createTopics(lab: KubeLab, ...topics: string[]): Promise<void> {
  for (const topic of topics) await lab.kaas(`topics create ${topic} --partitions ${PARTITIONS}`);
}

/** Returns the access of a user who reaches only the nodes. */
async function fromOutside(lab: KubeLab, user: string): Promise<Access> {
  const node = await lab.kubectl("get", "pod/kaas-broker-0", "--output=jsonpath={.status.hostIP}");
  const settings = {
    "security.protocol": "SASL_SSL",
    "sasl.mechanism": "SCRAM-SHA-512",
    "sasl.jaas.config": await lab.secret(user, "sasl.jaas.config"),
    "ssl.truststore.type": "PEM",
    "ssl.truststore.certificates": await lab.secret("kaas-cluster-ca-cert", "ca.crt"),
  };
  return { bootstrap: `${node}:${outside.bootstrap.nodePort}`, wrapper: lab.outside, settings };
}

/** Checks that all three brokers are ready, and that none lets a client in without TLS. */
async function assertClosed(lab: KubeLab): Promise<void> {
  const counts = "--output=jsonpath={.status.updatedReplicas} {.status.readyReplicas}";
  assert.equal(await lab.kubectl("get", "statefulset/kaas-broker", counts), "3 3");
  await Promise.all(
    [0, 1, 2].map((id) => assert.rejects(lab.kaas("topics list --timeout 3s --bootstrap localhost:9092", id))),
  );
}

async function survivesRestartAndCut(lab: KubeLab): Promise<void> {
  using _cache = lab.cacheDns();
  await lab.install({ broker: { settings: promptBalancing } });
  await createTopics(lab, "orders");
  const offsets = await underLoad(lab, async (progress) => {
    await lab.restartBrokers();
    await lab.untilLed("orders", EVEN);
    assert.match(await lab.kubectl("logs", "kaas-broker-0"), /waiting for DNS caches/);
    const nodes = await Array.fromAsync([0, 1, 2], (broker) => lab.nodeOf(broker));
    const alone = nodes.findLastIndex((node) => nodes.indexOf(node) === nodes.lastIndexOf(node));
    await lab.run("cut", nodes[alone]);
    await lab.untilLed("orders", [6, 6, 6].with(alone, 0));
    await progress();
    // This asks every broker that the metadata names.
    const listsGroups = () => lab.kaas("groups list", (alone + 1) % 3).then(() => true, () => false);
    await until(listsGroups, "the metadata to leave the broker out", TIMEOUT_MS);
    await lab.run("heal", nodes[alone]);
    await lab.untilLed("orders", EVEN);
  });
  await verify(lab, offsets);
}

/**
 * Waits until a broker has answered the controller's heartbeats. A broker can lead partitions before that, but the
 * controller does not revoke a session that has never answered, and waits for its expiry instead.
 */
async function untilControllerReaches(lab: KubeLab, broker: number): Promise<void> {
  const url = `/api/v1/namespaces/kaas/pods/kaas-broker-${broker}:9980/proxy/metrics`;
  const heartbeats = /^kaas_request_duration_seconds_count\{request="BrokerHeartbeat"\} (\d+)/m;
  // The controller sends several heartbeats a second. Other brokers send only a few, when something changes.
  const hasAnswered = async () => Number(heartbeats.exec(await lab.kubectl("get", "--raw", url))?.[1]) >= 20;
  await until(hasAnswered, "the controller's heartbeats", TIMEOUT_MS);
}

async function survivesKillAndDeadNode(lab: KubeLab): Promise<void> {
  await lab.install({ broker, controller: { replicas: 1 } });
  await createTopics(lab, "orders");
  const offsets = await underLoad(lab, async (progress) => {
    const nodes = await Array.fromAsync([0, 1, 2], (broker) => lab.nodeOf(broker));
    const controllerNode = await lab.kubectl("get", "pod", CONTROLLER, "--output=jsonpath={.items[0].spec.nodeName}");
    const victim = nodes.findLastIndex((node) =>
      node !== controllerNode && nodes.indexOf(node) === nodes.lastIndexOf(node)
    );
    const revokedAsOneThat = async (evidence: string) => {
      const isLogged = async () => (await lab.kubectl("logs", CONTROLLER, "--tail=-1")).includes(evidence);
      await until(isLogged, `a broker that ${evidence}`, TIMEOUT_MS);
      await progress();
    };

    await untilControllerReaches(lab, victim);
    await lab.killContainer(victim);
    await revokedAsOneThat("refuses connections");
    // The partitions are still even just after the revocation, so they do not show that the broker is back.
    const container = "--for=jsonpath={.status.containerStatuses[0]";
    for (const state of [`${container}.restartCount}=1`, `${container}.ready}=true`]) {
      await lab.kubectl("wait", state, `pod/kaas-broker-${victim}`, `--timeout=${TIMEOUT_MS}ms`);
    }
    await lab.untilLed("orders", EVEN);

    await untilControllerReaches(lab, victim);
    await lab.run("off", nodes[victim]);
    await revokedAsOneThat("is silent").finally(() => lab.run("on", nodes[victim]));
    await lab.untilLed("orders", EVEN);
  });
  await verify(lab, offsets);
}

async function securesAtOnce(lab: KubeLab): Promise<void> {
  await lab.install({ broker });
  await createTopics(lab, "orders");
  // A producer that bootstraps again forgets the topic, and then blocks in `send`, where it cannot be stopped.
  const settings = { "metadata.recovery.strategy": "none" };
  const offsets = await underLoad(lab, async () => {
    await lab.install({ broker, secure: true, listeners: [{ name: "tls", port: 9092, ...scram }, outside] });
    await assertClosed(lab);
  }, { settings, mayBeCutOff: true });
  const administrator = await fromOutside(lab, "kaas-admin");
  await verify(lab, offsets, { ...administrator, mayBeCutOff: true });
}

async function securesInSteps(lab: KubeLab): Promise<void> {
  await lab.install({ broker });
  await createTopics(lab, "orders", "payments");
  const closed = [{ name: "tls", port: 9093, ...scram }, outside];
  const listeners = [{ name: "plain", port: 9092 }, ...closed];
  const orders = await underLoad(lab, () => lab.install({ broker, listeners }));
  await verify(lab, orders);

  const acls = [{ resource: { type: "topic", name: "payments" }, operations: ["Read", "Write"] }];
  await lab.apply({
    apiVersion: "kaas.dev/v1alpha1",
    kind: "KafkaUser",
    metadata: { name: "alice", labels: { "kaas.dev/cluster": "kaas" } },
    spec: { authentication: scram.authentication, authorization: { type: "simple", acls } },
  });
  await lab.kubectl("wait", "--for=condition=Ready", "kafkauser/alice", `--timeout=${TIMEOUT_MS}ms`);
  const alice = { ...await fromOutside(lab, "alice"), topic: "payments" };
  const payments = await underLoad(lab, () => lab.install({ broker, secure: true, listeners: closed }), alice);
  await assertClosed(lab);
  await verify(lab, payments, alice);
  await assert.rejects(verify(lab, orders, { ...alice, topic: "orders" }), /TopicAuthorization/);
}

async function tellsHelm(lab: KubeLab): Promise<void> {
  const install = (broker: object) => lab.install({ secure: true, broker });
  const misspelled = { settings: { "log.retention.mss": 1 } };
  const refusal =
    /KafkaCluster\/kaas\/kaas not ready. status: Failed, message: spec.config: log.retention.mss: unknown/;
  await assert.rejects(install(misspelled), refusal);
  await install({});
  await assertClosed(lab);
  const brokers = () => lab.kubectl("get", "statefulset/kaas-broker", "--output=jsonpath={.metadata.generation}");
  const before = await brokers();
  await assert.rejects(
    install({ settings: { "log.retention.ms": "long" } }),
    /log.retention.ms: "long" is not accepted/,
  );
  assert.equal(await brokers(), before);

  // Commands need no flags in the container of a secure broker.
  await createTopics(lab, "orders");
  // A busy machine makes the volume slow.
  assert.match(await lab.kaas("health", 1).catch(String), /The cluster is (healthy|degraded)/);
  assert.doesNotMatch(await lab.kubectl("events"), /BrokersMissing/);

  await install({ replicas: 0 });
  assert.equal(await lab.kubectl("get", "pods", "--selector=app.kubernetes.io/component=broker", "--output=name"), "");
}

async function restores(lab: KubeLab): Promise<void> {
  const available = '--output=jsonpath={.items[?(@.status.phase=="Available")].metadata.name}';
  const [volumeName] = (await lab.kubectl("get", "persistentvolumes", available)).split(" ");
  const install = async (more = {}) => {
    const spec = { volumeName, accessModes: ["ReadWriteMany"], resources: { requests: { storage: "1Gi" } } };
    await lab.kubectl("patch", `persistentvolume/${volumeName}`, '--patch={"spec":{"claimRef":null}}');
    await lab.kubectl("create", "namespace", "kaas");
    await lab.apply({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "second" }, spec });
    await lab.install({ broker, backup: { claimName: "second", ...more } });
  };
  await install();
  await createTopics(lab, "orders");
  const offsets = await underLoad(lab, (progress) => progress());
  await lab.kaas("backup run");
  await lab.uninstall();
  await install({ restore: "latest" });
  await verify(lab, offsets);

  await lab.kaas("topics create later");
  await lab.kubectl("delete", "pod/kaas-broker-0");
  const restoreLog = () => lab.kubectl("logs", "kaas-broker-0", "--container=restore").catch(String);
  await until(async () => /holds a cluster/.test(await restoreLog()), "the next start", TIMEOUT_MS);
  assert.match(await lab.kaas("topics list", 1), /later/);
  await lab.kubectl("rollout", "status", "deployment/kaas-controller", `--timeout=${TIMEOUT_MS}ms`);

  await lab.helm("uninstall", "kaas", "--wait");
  await lab.kubectl("wait", "--for=delete", "pod", "--selector=kaas.dev/cluster", `--timeout=${TIMEOUT_MS}ms`);
  assert.equal(await lab.kubectl("get", "all,poddisruptionbudgets,kafkaclusters", "--output=name"), "");
}

async function importsWithJob(lab: KubeLab): Promise<void> {
  await lab.install({ broker, secure: true });
  const source = {
    name: "source",
    image: "kaas:lab",
    args: ["broker", "--data=/data", "--listen=0.0.0.0:9092", "--set=advertised.listeners=PLAINTEXT://$(POD_IP):9092"],
    env: [{ name: "POD_IP", valueFrom: { fieldRef: { fieldPath: "status.podIP" } } }],
    volumeMounts: [{ name: "data", mountPath: "/data" }],
    readinessProbe: { tcpSocket: { port: 9092 }, periodSeconds: 1 },
  };
  const spec = { enableServiceLinks: false, containers: [source], volumes: [{ name: "data", emptyDir: {} }] };
  await lab.apply({ apiVersion: "v1", kind: "Pod", metadata: { name: "source" }, spec });
  await lab.kubectl("wait", "--for=condition=Ready", "pod/source", `--timeout=${TIMEOUT_MS}ms`);
  await lab.kubectl("exec", "source", "--", "kaas", "topics", "create", "orders", `--partitions=${PARTITIONS}`);
  const bootstrap = `${await lab.kubectl("get", "pod/source", "--output=jsonpath={.status.podIP}")}:9092`;
  await underLoad(lab, (progress) => progress(), { bootstrap });

  const job = readSource("deploy/import-job.yaml").replace(/image: .*/, "image: kaas:lab").replace(
    "kafka:9092",
    bootstrap,
  );
  const steps = [["- --dry-run", "Would import 1 topic"], ["- --follow", "up to date"], ["", "kaas serves the topics"]];
  for (const [flag, expected] of steps) {
    Deno.writeTextFileSync(`${lab.folder}/job.yaml`, job.replace("- --dry-run", flag));
    await lab.kubectl("replace", "--force", "--cascade=foreground", "-f", `${lab.folder}/job.yaml`);
    const log = () => lab.kubectl("logs", "job/kaas-import").catch(String);
    await until(async () => (await log()).includes(expected), expected, TIMEOUT_MS);
  }
  await lab.kubectl("wait", "--for=condition=Complete", "job/kaas-import", `--timeout=${TIMEOUT_MS}ms`);
  const original = await lab.kubectl("exec", "source", "--", "kaas", "consume", "orders", "--json");
  const copy = await lab.kaas("consume orders --json");
  assert.match(copy, /"offset":0/);
  assert.deepEqual(copy.split("\n").sort(), original.split("\n").sort());
  assert.doesNotMatch(await lab.kubectl("logs", CONTROLLER, "--tail=-1"), /cannot authenticate/);
}

const cases: Record<string, (lab: KubeLab) => Promise<void>> = {
  "helm --wait names a wrong setting, and otherwise waits for the brokers": tellsHelm,
  "a topic stays spread and served through a rolling restart, and while a node is cut off": survivesRestartAndCut,
  "a killed container and a dead node are replaced before their sessions expire": survivesKillAndDeadNode,
  "one upgrade turns on secure and an external listener, and loses no acknowledged record": securesAtOnce,
  "two upgrades turn on secure without cutting a client off": securesInSteps,
  "a Job imports topics into a secure cluster": importsWithJob,
  "backup.restore restores a lost volume, and an uninstallation leaves no brokers": restores,
};

const chosen = chosenCases(cases);
const ignore = chosen.length === 0 || !canRunLab() || clientCommand("kafka-clients-4.4") === null;

Deno.test("Kubernetes with real nodes", { ignore }, (test) =>
  runCases(test, chosen, {
    async start(cleanup) {
      const lab = cleanup.use(new KubeLab());
      await lab.up();
      await lab.loadImage();
      return lab;
    },
    async run(lab, labCase) {
      await lab.uninstall();
      await labCase(lab);
    },
    printLogs: async (lab) => console.error(await lab.describe()),
  }));
