/**
 * The chart on real nodes, with every acknowledgement checked. A lab is slow to start, so its cases are the steps of one
 * test.
 */

import assert from "node:assert/strict";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { goesOn, verifyLog } from "../../support/clients/written_records.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { chosenCases } from "../cases.ts";
import { BOOTSTRAP, canRunLab, KubeLab, output, PATIENCE_MS } from "./lab/kube_lab.ts";

const FIRST_RELEASE = "cb908dcd";
const PARTITIONS = 12;
const EVEN = [4, 4, 4];

/** Runs `meanwhile` beside an idempotent Java producer. Returns the offset of each acknowledged record. */
async function underLoad(
  lab: KubeLab,
  meanwhile: (progress: () => Promise<void>) => Promise<void>,
  { bootstrap = BOOTSTRAP, wrapper = lab.inside, settings = {} } = {},
): Promise<number[][]> {
  await lab.kaas(`topics create orders --partitions ${PARTITIONS}`);
  const client = ClientProcess.start("kafka-clients-4.4", bootstrap, wrapper)!;
  try {
    const config = { "delivery.timeout.ms": String(PATIENCE_MS), "request.timeout.ms": "10000", ...settings };
    const writer = client.write({ topic: "orders", partitions: PARTITIONS, config, everyMs: 200, idempotent: true });
    const progress = () => goesOn([writer], "progress");
    await progress();
    await meanwhile(progress);
    await progress();
    return (await client.stop(writer)).offsets;
  } finally {
    await client.close();
  }
}

async function verify(lab: KubeLab, offsets: number[][]): Promise<void> {
  const client = ClientProcess.start("kafka-clients-4.4", BOOTSTRAP, lab.inside)!;
  await verifyLog(client, "orders", offsets).finally(() => client.close());
}

async function survivesRestartAndCut(lab: KubeLab): Promise<void> {
  await lab.install({});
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
    await until(listsGroups, "the metadata to leave the broker out", PATIENCE_MS);
    await lab.run("heal", nodes[alone]);
    await lab.untilLed("orders", EVEN);
  });
  await verify(lab, offsets);
}

async function servesOutsiders(lab: KubeLab): Promise<void> {
  const outside = {
    name: "outside",
    port: 9094,
    type: "nodeport",
    nodePort: 31000,
    tls: true,
    bootstrap: { nodePort: 30999 },
  };
  await lab.install({ brokersBy: "operator", listeners: [{ name: "plain", port: 9092 }, outside] });
  const authority = await lab.kubectl("get", "secret/kaas-cluster-ca-cert", "--output=jsonpath={.data.ca\\.crt}");
  const node = await lab.kubectl("get", "pod/kaas-broker-0", "--output=jsonpath={.status.hostIP}");
  const settings = {
    "security.protocol": "SSL",
    "ssl.truststore.type": "PEM",
    "ssl.truststore.certificates": atob(authority),
  };
  await verify(
    lab,
    await underLoad(lab, () => lab.restartBrokers(), { bootstrap: `${node}:30999`, wrapper: lab.outside, settings }),
  );
}

async function needsNoFlags(lab: KubeLab): Promise<void> {
  await lab.install({ secure: true });
  await lab.kaas("topics create orders");
  // A busy machine makes the volume slow.
  assert.match(await lab.kaas("health", 1).catch(String), /The cluster is (healthy|degraded)/);
  await assert.rejects(lab.kaas("topics list --timeout 3s --bootstrap localhost:9092"));
  assert.doesNotMatch(await lab.kubectl("events"), /BrokersMissing/);
}

async function restores(lab: KubeLab, brokersBy: string): Promise<void> {
  const available = '--output=jsonpath={.items[?(@.status.phase=="Available")].metadata.name}';
  const [volumeName] = (await lab.kubectl("get", "persistentvolumes", available)).split(" ");
  const install = async (more = {}) => {
    const spec = { volumeName, accessModes: ["ReadWriteMany"], resources: { requests: { storage: "1Gi" } } };
    const path = `${lab.folder}/claim.json`;
    Deno.writeTextFileSync(
      path,
      JSON.stringify({ apiVersion: "v1", kind: "PersistentVolumeClaim", metadata: { name: "second" }, spec }),
    );
    await lab.kubectl("patch", `persistentvolume/${volumeName}`, '--patch={"spec":{"claimRef":null}}');
    await lab.kubectl("create", "namespace", "kaas");
    await lab.kubectl("apply", "-f", path);
    await lab.install({ brokersBy, backup: { claimName: "second", ...more } });
  };
  await install();
  const offsets = await underLoad(lab, (progress) => progress());
  await lab.kaas("backup run");
  await lab.uninstall();
  await install({ restore: "latest" });
  await verify(lab, offsets);

  await lab.kaas("topics create later");
  await lab.kubectl("delete", "pod/kaas-broker-0");
  const restoreLog = () => lab.kubectl("logs", "kaas-broker-0", "--container=restore").catch(String);
  await until(async () => /holds a cluster/.test(await restoreLog()), "the next start", PATIENCE_MS);
  assert.match(await lab.kaas("topics list", 1), /later/);
  await lab.kubectl("rollout", "status", "deployment/kaas-controller", `--timeout=${PATIENCE_MS}ms`);
}

async function upgradesAndRollsBack(lab: KubeLab): Promise<void> {
  const checkout = await Deno.makeTempDir({ dir: lab.folder });
  await output("sh", "-ec", `git archive ${FIRST_RELEASE} | tar -xC ${checkout}`);
  await lab.loadImage("old", checkout);
  await lab.install({ image: { tag: "old" } }, checkout);
  const offsets = await underLoad(lab, async (progress) => {
    await lab.install({});
    // One broker with all partitions uses a write-ahead log.
    await lab.kubectl("scale", "statefulset/kaas-broker", "--replicas=1");
    const isLogged = async () => /write-ahead log/.test(await lab.kaas("inspect-partition /data/orders/0"));
    await until(isLogged, "a write-ahead log", PATIENCE_MS);
    await progress();
    await lab.kubectl("scale", "statefulset/kaas-broker", "--replicas=0");
    await lab.kubectl("wait", "--for=delete", "pod", "--selector=app.kubernetes.io/component=broker", "--timeout=5m");
    await lab.kubectl("exec", "deployment/kaas-controller", "--", "kaas", "downgrade", "--data", "/data");
    await lab.run("exec", "helm", "rollback", "kaas", "--namespace=kaas", "--force-conflicts");
    await lab.kubectl("rollout", "status", "statefulset/kaas-broker", `--timeout=${PATIENCE_MS}ms`);
    assert.match(await lab.kubectl("get", "pod/kaas-broker-0", "--output=yaml"), /kaas:old/);
  });
  await verify(lab, offsets);
}

const cases: Record<string, (lab: KubeLab) => Promise<void>> = {
  "a topic stays spread and served through a rolling restart, and while a node is cut off": survivesRestartAndCut,
  "a client outside reaches a nodeport listener over TLS, through a rolling restart": servesOutsiders,
  "commands need no flags in the container of a secure broker": needsNoFlags,
  "one value of the chart restores a lost volume": (lab) => restores(lab, "chart"),
  "one field of a KafkaCluster restores a lost volume": (lab) => restores(lab, "operator"),
  "an upgrade from 0.1.0 and a rollback lose nothing": upgradesAndRollsBack,
};

const ignore = !canRunLab() || clientCommand("kafka-clients-4.4") === null;

Deno.test("Kubernetes with real nodes", { ignore, sanitizeOps: false, sanitizeResources: false }, async (test) => {
  await using lab = new KubeLab();
  await lab.up();
  await lab.loadImage("new");
  for (const [at, [name, run]] of chosenCases(cases).entries()) {
    if (at > 0) await lab.uninstall();
    if (!await test.step(name, () => run(lab))) console.error(await lab.describe());
  }
});
