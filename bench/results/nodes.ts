/** The section on real nodes: how long clients wait in a rolling restart, and when a node is cut off or dies. */

import { BOOTSTRAP, canRunLab, CLIENT_NODE, KubeLab, output } from "../../tests/labs/nodes/lab/kube_lab.ts";
import { buildProbes, documentedSettings, observe, Probe } from "../support/probe.ts";
import { pause } from "../support/tools.ts";
import { type Measure, Rows } from "./rows.ts";

const CLIENTS = ["Java", "librdkafka", "franz-go"] as const;
/** The ID of the broker whose node fails. */
const VICTIM = 2;
/** Outlasts the 45 s of a consumer's session, whose end can cause a second wait. */
const WATCH_MS = 55_000;

export const nodes: Measure = async ({ brokers, isSmall }) => {
  if (!canRunLab()) throw new Error("this machine cannot run the lab");
  const commands = await buildProbes(brokers.folder("probes"));
  const clients = CLIENTS.flatMap((client) => [
    { label: `${client}, defaults`, command: commands[client], settings: [] },
    { label: `${client}, short timeouts`, command: commands[client], settings: documentedSettings(client) },
  ]);
  const rows = new Rows();
  const watch = () => pause(isSmall ? 0 : WATCH_MS);

  await using lab = new KubeLab();

  /** Runs new clients through an event. */
  async function measure(column: string, event: () => Promise<void>): Promise<void> {
    const names = await output(...lab.inside, ...commands.prepare, BOOTSTRAP, `${VICTIM}`, `${clients.length}`);
    const probes = clients.map(({ command, settings }, at) =>
      new Probe([...lab.inside, ...command, BOOTSTRAP, names.split(" ")[at], ...settings])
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

  await installKaas(lab);
  await lab.kaas("topics create spread --partitions 12");
  const untilSpread = () => lab.untilLed("spread", [4, 4, 4]);
  await measure("Rolling restart", () => lab.restartBrokers().then(untilSpread));
  const node = await lab.nodeOf(VICTIM);
  await measure("Node cut off", () => lab.run("cut", node).then(watch));
  await lab.run("heal", node);
  await untilSpread();
  await measure("Node dies", () => lab.run("off", node).then(watch));
  return {
    title: "Real nodes",
    note:
      `The longest wait until a record was acknowledged or read, with the chart on three nodes of the [lab](../tests/labs/nodes/lab/README.md).
Each client writes 60 records/s to 12 partitions, and reads them in a group, with its defaults or with
[short timeouts](../docs/reference/failures.md#how-long-clients-wait). The failing node has a third of the partitions, the coordinator of each
group, and no controller. Packets to it vanish; when cut off, it keeps the volume. Sessions have their default of 10 s.
Each client reads its own records, so a wait to read includes the wait to write.`,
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
