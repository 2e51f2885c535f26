/** The section on real nodes: how long clients wait in a rolling restart, and when a node is cut off or dies. */

import { BOOTSTRAP, canRunLab, CLIENT_NODE, KubeLab, output } from "../../tests/labs/nodes/lab/kube_lab.ts";
import { REPLICATED } from "../support/brokers.ts";
import { buildProbes, documentedSettings, observe, Probe } from "../support/probe.ts";
import { pause, type Tools } from "../support/tools.ts";
import { type Measure, Rows } from "./rows.ts";

const CLIENTS = ["Java", "librdkafka", "franz-go"] as const;
/** The ID of the broker whose node fails, in both clusters. */
const VICTIM = 2;
/** Outlasts the 45 s of a consumer's session, whose end can cause a second wait. */
const WATCH_MS = 55_000;

export const nodes: Measure = async ({ tools, brokers, isSmall }) => {
  if (!canRunLab()) throw new Error("this machine cannot run the lab");
  const commands = await buildProbes(brokers.folder("probes"));
  const clients = CLIENTS.flatMap((client) => [
    { label: `${client}, defaults`, command: commands[client], settings: [] },
    { label: `${client}, short timeouts`, command: commands[client], settings: documentedSettings(client) },
  ]);
  const rows = new Rows();
  const watch = () => pause(isSmall ? 0 : WATCH_MS);

  /** Runs new clients through an event. */
  async function measure(column: string, lab: KubeLab, bootstrap: string, event: () => Promise<void>): Promise<void> {
    const names = await output(...lab.inside, ...commands.prepare, bootstrap, `${VICTIM}`, `${clients.length}`);
    const probes = clients.map(({ command, settings }, at) =>
      new Probe([...lab.inside, ...command, bootstrap, names.split(" ")[at], ...settings])
    );
    await observe(probes, event);
    for (const [at, probe] of probes.entries()) {
      probe[Symbol.dispose]();
      if (probe.failures.length > 0) throw new Error(`${clients[at].label}: a write has failed: ${probe.failures[0]}`);
      for (const [operation, ms] of Object.entries(probe.longestMs)) {
        rows.add(column, { name: `${clients[at].label}: ${operation}`, unit: "s" }, Math.round(ms / 100) / 10);
      }
    }
  }

  async function measureKaas(): Promise<void> {
    await using lab = new KubeLab();
    await installKaas(lab);
    await lab.kaas("topics create spread --partitions 12");
    const untilSpread = () => lab.untilLed("spread", [4, 4, 4]);
    await measure("Rolling restart", lab, BOOTSTRAP, () => lab.restartBrokers().then(untilSpread));
    const node = await lab.nodeOf(VICTIM);
    await measure("Node cut off", lab, BOOTSTRAP, () => lab.run("cut", node).then(watch));
    await lab.run("heal", node);
    await untilSpread();
    await measure("Node dies", lab, BOOTSTRAP, () => lab.run("off", node).then(watch));
  }

  async function measureKafka(): Promise<void> {
    await using lab = new KubeLab();
    await lab.up();
    const brokerNodes = ["n1", "n2", "n3"];
    const bootstrap = await startKafka(lab, tools, brokerNodes);
    await measure("Node dies, Apache Kafka", lab, bootstrap, () => lab.run("off", brokerNodes[VICTIM]).then(watch));
  }

  // Both at once would overload a small machine.
  await measureKaas();
  await measureKafka();
  return {
    title: "Real nodes",
    note:
      `The longest wait until a record was acknowledged or read, with the chart on three nodes of the [lab](../tests/labs/nodes/lab/README.md).
Each client writes 60 records/s to 12 partitions, and reads them in a group, with its defaults or with
[short timeouts](../docs/reference/failures.md#how-long-clients-wait). The failing node has a third of the partitions, the coordinator of each
group, and no controller. Packets to it vanish; when cut off, it keeps the volume. Kafka has three replicas, and runs as plain processes on
such nodes. Sessions have their defaults: 10 s in kaas, 9 s in Kafka. Each client reads its own records, so a wait to read includes the wait to write.`,
    figures: rows.all,
  };
};

/** Gives each broker a node of its own, and puts the controllers beside the clients. */
async function installKaas(lab: KubeLab): Promise<void> {
  await lab.up();
  await lab.loadImage();
  const topologyKey = "kubernetes.io/hostname";
  await lab.install({
    broker: {
      topologySpreadConstraints: [{ topologyKey, maxSkew: 1, whenUnsatisfiable: "DoNotSchedule" }],
    },
    controller: { nodeSelector: { [topologyKey]: CLIENT_NODE }, tolerations: [{ operator: "Exists" }] },
  });
}

/** Starts a broker on each node, until the node ends. The first is also the controller. Returns their addresses. */
async function startKafka(lab: KubeLab, tools: Tools, brokerNodes: readonly string[]): Promise<string> {
  const hosts = brokerNodes.map((node) => node.replace("n", "10.78.0."));
  await Promise.all(brokerNodes.map((node, id) => {
    const settings = [
      `node.id=${id}`,
      `process.roles=broker${id === 0 ? ",controller" : ""}`,
      `listeners=PLAINTEXT://:9092${id === 0 ? `,CONTROLLER://${hosts[0]}:9093` : ""}`,
      `advertised.listeners=PLAINTEXT://${hosts[id]}:9092`,
      `controller.quorum.voters=0@${hosts[0]}:9093`,
      ...REPLICATED,
    ];
    // The optimizing compilers of three JVMs would starve the clients.
    const launcher = ["env", "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1", tools.kafka];
    return output(...lab.on(node), ...launcher, "start", "9092", `${lab.folder}/kafka-${id}`, ...settings);
  }));
  return hosts.map((host) => `${host}:9092`).join();
}
