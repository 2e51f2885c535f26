/**
 * kaas on real NFS, in the lab of tests/nfs/lab. Guests are slow: trust counts and ratios, not times.
 *
 *     deno task bench nfs [--only REGEX] [--mount OPTIONS] [--brokers N] [--partitions N] [--logs]
 *
 * `--only` selects rows by name. `--partitions` adds idle partitions. `--logs` prints the brokers' logs at the end.
 */

import { parseArgs } from "node:util";
import { type Guest, Lab } from "../../tests/nfs/lab/lab.ts";
import { type LabBroker, LabCluster, PATIENCE_MS } from "../../tests/nfs/lab/lab_cluster.ts";
import { Load } from "../../tests/support/brokers/cluster_load.ts";
import { pause } from "../support/tools.ts";

const IDLE_MS = 20_000;
/** For the work that follows a change. */
const SETTLE_MS = 2000;
const REPEATS = 6;
const LOST_PARTITIONS = 30;
/** A producer gives up on a silent broker after this long, which is the precision of an outage. */
const REQUEST_MS = 1000;

/** NFS operations by name. */
type Counts = Map<string, number>;

const rows: Record<string, (cluster: LabCluster) => Promise<string>> = {
  async "idle: operations per second"(cluster) {
    const [rates, controller] = [await idleRates(cluster), await cluster.controller()];
    const others = cluster.brokers.filter((broker) => broker !== controller).map(({ guest }) => rates.get(guest)!);
    return `broker ${describe(sum(others, 1 / others.length))}; controller ${describe(rates.get(controller.guest)!)}`;
  },

  "new topic: operations": (cluster) =>
    costOf(cluster, REPEATS, async () => {
      for (let i = 0; i < REPEATS; i++) await cluster.createTopic(`new-${i}`, 1).then(() => pause(500));
    }),

  async "move: operations"(cluster) {
    const { brokers } = cluster;
    await cluster.createTopic("moved", 1, {}, brokers[0].nodeId);
    await cluster.produce("moved", 0);
    return await costOf(cluster, REPEATS, async () => {
      for (let i = 1; i <= REPEATS; i++) {
        await cluster.move("moved", 0, brokers[i % brokers.length]);
        await cluster.produce("moved", 0);
      }
    });
  },

  async "takeover: operations per partition"(cluster) {
    const victim = await plainBroker(cluster);
    const produce = async () => {
      for (let i = 0; i < LOST_PARTITIONS; i++) await cluster.produce("lost", i);
    };
    await cluster.createTopic("lost", LOST_PARTITIONS, {}, victim.nodeId);
    await produce();
    return await costOf(cluster, LOST_PARTITIONS, () => victim.stop("KILL").then(produce));
  },

  "power cut of a leader: outage": async (cluster) => outageOf(cluster, await plainBroker(cluster), "off"),
  "power cut of the controller: outage": async (cluster) => outageOf(cluster, await cluster.controller(), "off"),
  "cut link of a leader: outage": async (cluster) => outageOf(cluster, await plainBroker(cluster), "cut"),
  "cut link of the controller: outage": async (cluster) => outageOf(cluster, await cluster.controller(), "cut"),
};

/** Prints the table, row by row. */
export async function measureNfs(args: string[]): Promise<void> {
  const { values } = parseArgs({
    args,
    options: {
      only: { type: "string", default: "" },
      mount: { type: "string" },
      brokers: { type: "string", default: "3" },
      partitions: { type: "string", default: "3" },
      logs: { type: "boolean", default: false },
    },
  });
  await using lab = await Lab.up({ clients: Number(values.brokers), mount: values.mount });
  const cluster = new LabCluster(lab);
  try {
    await cluster.start();
    for (let left = Number(values.partitions); left > 0; left -= 200) {
      await cluster.createTopic(`idle-${left}`, Math.min(left, 200));
    }
    console.log("| | Result |\n|---|---|");
    for (const [name, measure] of Object.entries(rows)) {
      if (!new RegExp(values.only).test(name)) continue;
      await cluster.start();
      console.log(`| ${name} | ${await measure(cluster)} |`);
    }
  } finally {
    if (values.logs) cluster.printLogs();
  }
}

/** Returns a broker that is not the controller. */
async function plainBroker(cluster: LabCluster): Promise<LabBroker> {
  const controller = await cluster.controller();
  return cluster.brokers.findLast((broker) => broker !== controller)!;
}

/** Describes the longest waits for an acknowledgement, with a producer on each broker, when a machine fails. */
async function outageOf(cluster: LabCluster, victim: LabBroker, fault: "off" | "cut"): Promise<string> {
  const loads: Load[] = [];
  for (const { nodeId } of [victim, ...cluster.brokers.filter((broker) => broker !== victim)]) {
    const topic = crypto.randomUUID();
    await cluster.createTopic(topic, 1, {}, nodeId);
    loads.push(new Load(cluster, topic, 0, REQUEST_MS));
  }
  await Promise.all(loads.map((load) => load.progress(20)));
  for (const load of loads) load.longestGapMs = 0;
  await victim.guest.turn(fault);
  for (const load of loads) await load.progress(20, PATIENCE_MS);
  const [own, ...others] = loads.map(({ longestGapMs }) => longestGapMs);
  await Promise.all(loads.map((load) => load.verify()));
  await victim.guest.turn(fault === "off" ? "on" : "heal");
  return `its partitions ${seconds(own)}; others ${seconds(Math.max(...others))}`;
}

let idle: Map<Guest, Counts> | undefined;

/** Returns each client's operations per second. Measures only once. */
async function idleRates(cluster: LabCluster): Promise<Map<Guest, Counts>> {
  if (idle !== undefined) return idle;
  await pause(SETTLE_MS);
  const { counts, ms } = await countDuring(cluster, () => pause(IDLE_MS));
  return idle = new Map(counts.entries().map(([guest, count]) => [guest, sum([count], 1000 / ms)]));
}

/** Describes the operations of all brokers for one of the `units` of `work`, without those of idle brokers. */
async function costOf(cluster: LabCluster, units: number, work: () => Promise<void>): Promise<string> {
  const rates = await idleRates(cluster);
  await pause(SETTLE_MS);
  const { counts, ms } = await countDuring(cluster, () => work().then(() => pause(SETTLE_MS)));
  const background = sum(cluster.reachable.map(({ guest }) => rates.get(guest)!), -ms / 1000);
  return describe(sum([...cluster.reachable.map(({ guest }) => counts.get(guest)!), background], 1 / units));
}

async function countDuring({ lab: { clients } }: LabCluster, work: () => Promise<void>) {
  const read = () => Promise.all(clients.map((guest) => guest.operations()));
  const [before, startMs] = [await read(), performance.now()];
  await work();
  const after = await read();
  const counts = new Map(clients.map((guest, i) => [guest, sum([after[i], sum([before[i]], -1)])]));
  return { counts, ms: performance.now() - startMs };
}

/** Adds up counts by name, and multiplies them by `factor`. */
function sum(all: readonly Counts[], factor = 1): Counts {
  const total: Counts = new Map();
  for (const counts of all) for (const [name, n] of counts) total.set(name, (total.get(name) ?? 0) + n * factor);
  return total;
}

/** Returns the total, and the operations that make up at least 3 % of it. */
function describe(counts: Counts): string {
  const total = counts.values().reduce((a, b) => a + b);
  const most = [...counts].filter(([, n]) => n >= 0.03 * total).sort((a, b) => b[1] - a[1]);
  return `**${total.toFixed(1)}** (${most.map(([name, n]) => `${name} ${n.toFixed(1)}`).join(", ")})`;
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}
