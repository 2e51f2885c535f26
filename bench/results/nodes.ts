/** The section on real nodes: how long clients wait in a rolling restart, and when a node is cut off or dies. */

import { BOOTSTRAP, canRunLab, CLIENT_NODE, KubeLab, output } from "../../tests/nodes/lab/kube_lab.ts";
import { readSource } from "../../tests/support/source/source_files.ts";
import { buildProbes, Probe } from "../support/probe.ts";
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
  await using lab = new KubeLab();
  await installKaas(lab);
  const clients = CLIENTS.flatMap((client) => [
    { label: `${client}, defaults`, command: commands[client], settings: [] },
    { label: `${client}, short timeouts`, command: commands[client], settings: documentedSettings(client) },
  ]);
  const rows = new Rows();

  /** Runs new clients through an event. `bootstraps` has a cluster's addresses for each column. */
  async function measure(bootstraps: Record<string, string>, event: () => Promise<void>): Promise<void> {
    const running: { column: string; label: string; probe: Probe }[] = [];
    for (const [column, bootstrap] of Object.entries(bootstraps)) {
      const names = await output(...lab.inside, ...commands.prepare, bootstrap, `${VICTIM}`, `${clients.length}`);
      for (const [at, name] of names.split(" ").entries()) {
        const { label, command, settings } = clients[at];
        running.push({ column, label, probe: new Probe([...lab.inside, ...command, bootstrap, name, ...settings]) });
      }
    }
    const catchUp = () => Promise.all(running.map(({ probe }) => probe.catchUp()));
    await catchUp();
    // Once more, for the records that the start has delayed.
    await catchUp();
    for (const { probe } of running) probe.forgetWaits();
    await event();
    await catchUp();
    for (const { column, label, probe } of running) {
      probe.stop();
      for (const [operation, ms] of Object.entries(probe.longestMs)) {
        rows.add(column, { name: `${label}: ${operation}`, unit: "s" }, Math.round(ms / 100) / 10);
      }
    }
  }

  await lab.kaas("topics create spread --partitions 12");
  const untilSpread = () => lab.untilLed("spread", [4, 4, 4]);
  await measure({ "Rolling restart": BOOTSTRAP }, () => lab.restartBrokers().then(untilSpread));

  const brokerNodes = await Array.fromAsync([0, 1, 2], (broker) => lab.nodeOf(broker));
  const fail = (how: "cut" | "off") => lab.run(how, brokerNodes[VICTIM]).then(() => pause(isSmall ? 0 : WATCH_MS));
  await measure({ "Node cut off": BOOTSTRAP }, () => fail("cut"));
  await lab.run("heal", brokerNodes[VICTIM]);

  const kafka = await startKafka(lab, tools, brokerNodes);
  await untilSpread();
  await measure({ "Node dies": BOOTSTRAP, "Node dies, Apache Kafka": kafka }, () => fail("off"));
  return {
    title: "Real nodes",
    note:
      `The longest wait until a record was acknowledged or read, with the chart on three nodes of the [lab](../tests/nodes/lab/README.md),
and \`cache 30\` in CoreDNS. Each client writes 60 records/s to 12 partitions, and reads them in a group, with its defaults or with
[short timeouts](../docs/failures.md#how-long-clients-wait). The failing node has a third of the partitions, the coordinator of each
group, and no controller. Packets to it vanish; when cut off, it keeps the volume. Kafka has three replicas, runs as plain processes on
the same nodes, and loses its broker at the same moment. Sessions have their defaults: 10 s in kaas, 9 s in Kafka.`,
    figures: rows.all,
  };
};

/** Returns the settings of a client in the guide's table, so that the advice is what is measured. */
function documentedSettings(client: string): string[] {
  const row = readSource("docs/failures.md").split("\n").find((line) => line.startsWith(`| ${client} |`));
  return row!.match(/[\w.]+=\w+/g)!;
}

/** Gives each broker a node of its own, and puts the controllers beside the clients. */
async function installKaas(lab: KubeLab): Promise<void> {
  await lab.up();
  await lab.loadImage("new");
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
      "default.replication.factor=3",
      "offsets.topic.replication.factor=3",
      "min.insync.replicas=2",
    ];
    // The optimizing compilers of three JVMs would starve the clients.
    const launcher = ["env", "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1", tools.kafka];
    return output(...lab.on(node), ...launcher, "start", "9092", `${lab.folder}/kafka-${id}`, ...settings);
  }));
  return hosts.map((host) => `${host}:9092`).join();
}
