/** kaas on real NFS, in the lab of tests/labs/nfs/lab. Guests are slow: trust counts and ratios, not times. */

import { Command } from "@commander-js/extra-typings";
import { type Guest, Lab } from "../../tests/labs/nfs/lab/lab.ts";
import { type LabBroker, LabCluster, TIMEOUT_MS } from "../../tests/labs/nfs/lab/lab_cluster.ts";
import { Load } from "../../tests/support/brokers/cluster_load.ts";
import { adminText } from "../../tests/support/processes/admin.ts";
import { numberFlag, onlyFlag } from "../support/flags.ts";
import { findTools, kload, pause } from "../support/tools.ts";

const IDLE_MS = 20_000;
/** For the work that follows a change. */
const SETTLE_MS = 2000;
const REPEATS = 6;
const LOST_PARTITIONS = 30;
/** For each broker. */
const BUSY_PARTITIONS = 200;
/** Long enough for the work that a successor defers. */
const MOVES_MS = 60_000;
/** Of 1,000 bytes each. Several times what a broker keeps in memory. */
const LARGE_RECORDS = 200_000;
/** A producer gives up on a silent broker after this long, which is the precision of an outage. */
const REQUEST_MS = 1000;

/** NFS operations by name. */
type Counts = Map<string, number>;

const rows: Record<string, (cluster: LabCluster) => Promise<string>> = {
  async "idle: operations per second"(cluster) {
    const rates = await idleRates(cluster);
    const controller = await cluster.controller();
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
    const victim = await cluster.plainBroker();
    const produce = async () => {
      for (let i = 0; i < LOST_PARTITIONS; i++) await cluster.produce("lost", i);
    };
    await cluster.createTopic("lost", LOST_PARTITIONS, {}, victim.nodeId);
    await produce();
    return await costOf(cluster, LOST_PARTITIONS, () => victim.stop("KILL").then(produce));
  },

  "busy handover: operations per partition": (cluster) => costOfBusyMoves(cluster, (victim) => victim.stop("TERM")),
  "busy failover: operations per partition": (cluster) => costOfBusyMoves(cluster, ({ guest }) => guest.turn("off")),

  "large batches, active segment: MB/s, +4 ms": (cluster) => throughputOf(cluster, 2 ** 30),
  "large batches, sealed segments: MB/s, +4 ms": (cluster) => throughputOf(cluster, 2 ** 25),

  "power cut of a leader: outage": async (cluster) => outageOf(cluster, await cluster.plainBroker(), "off"),
  "power cut of the controller: outage": async (cluster) => outageOf(cluster, await cluster.controller(), "off"),
  "cut link of a leader: outage": async (cluster) => outageOf(cluster, await cluster.plainBroker(), "cut"),
  "cut link of the controller: outage": async (cluster) => outageOf(cluster, await cluster.controller(), "cut"),

  async "transactions, with the controller cut off: longest"(cluster) {
    const { guest } = await cluster.controller();
    const tools = await findTools();
    const running = kload(
      tools,
      cluster.bootstrap,
      "txn --producers 6 --partitions 6 --records-per-txn 6 --duration 20s",
    );
    await pause(10_000);
    await guest.turn("cut");
    const { txn_ms } = await running;
    await guest.turn("heal");
    return seconds(txn_ms.max);
  },

  async "rejoining broker: outage of a moved partition"(cluster) {
    const other = await cluster.controller();
    const victim = await cluster.plainBroker();
    await cluster.createTopic("back", 1, {}, other.nodeId);
    const load = new Load(cluster, "back", 0);
    const gapOf = async (change: () => Promise<void>) => {
      await load.progress(20, TIMEOUT_MS);
      load.longestGapMs = 0;
      await change();
      await load.progress(20, TIMEOUT_MS);
      return seconds(load.longestGapMs);
    };
    const plain = await gapOf(() => cluster.move("back", 0, victim));
    await victim.stop("KILL");
    const rejoined = await gapOf(() => cluster.start().then(() => cluster.move("back", 0, victim)));
    await load.verify();
    return `${rejoined}; any other move ${plain}`;
  },

  // One broker at a time has the machine, so this row comes last.
  async "latency: ack p50 at 300 records/s, +4 ms"({ lab, brokers: [broker, ...others] }) {
    const tools = await findTools();
    const median = async (partitions: number, duration: string): Promise<number> => {
      const scenario =
        `latency --topic latency-${partitions} --partitions ${partitions} --rate 300 --duration ${duration}`;
      return (await kload(tools, `${broker.host}:${broker.port}`, scenario)).ack_ms.p50;
    };
    for (const other of others) await other.stop("TERM");
    // The warm-up also creates the topics.
    for (const partitions of [1, 32]) await median(partitions, "5s");
    await lab.delay(4);
    const one = await median(1, "12s");
    const many = await median(32, "12s");
    await lab.delay(0);
    return `32 partitions: ${many} ms, **${(many / one).toFixed(1)}×** one partition (${one} ms)`;
  },
};

export const nfsBenchmark = new Command("nfs")
  .description(
    "In the NFS lab: operations, throughput, outages after a power cut, and latency. Needs root",
  )
  .addOption(onlyFlag(Object.keys(rows)))
  .option("--mount <options>", "mount options")
  .addOption(numberFlag("--brokers <n>", "brokers", 3))
  .addOption(numberFlag("--partitions <n>", "idle partitions", 3))
  .option("--logs", "print the brokers' logs at the end")
  .action(async (flags) => {
    await using lab = await Lab.up({ clients: flags.brokers, mount: flags.mount, memory: "2G" });
    const cluster = new LabCluster(lab);
    try {
      await cluster.start();
      for (let left = flags.partitions; left > 0; left -= 200) {
        await cluster.createTopic(`idle-${left}`, Math.min(left, 200));
      }
      console.log("| | Result |\n|---|---|");
      for (const name of flags.only) {
        await cluster.start();
        console.log(`| ${name} | ${await rows[name](cluster)} |`);
      }
    } finally {
      if (flags.logs) cluster.printLogs();
    }
  });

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
  for (const load of loads) await load.progress(20, TIMEOUT_MS);
  const [own, ...others] = loads.map(({ longestGapMs }) => longestGapMs);
  await Promise.all(loads.map((load) => load.verify()));
  await victim.guest.turn(fault === "off" ? "on" : "heal");
  return `its partitions ${seconds(own)}; others ${seconds(Math.max(...others))}`;
}

/**
 * Describes the operations that each busy partition of a leaving broker adds to those of the load, with 4 ms added to each
 * round trip. Leaves out WRITE and COMMIT, which follow the load, and a machine that has lost power.
 */
async function costOfBusyMoves(cluster: LabCluster, leave: (victim: LabBroker) => Promise<unknown>): Promise<string> {
  const tools = await findTools();
  const victim = await cluster.plainBroker();
  const partitions = BUSY_PARTITIONS * cluster.brokers.length;
  const load = (ms: number) =>
    kload(
      tools,
      cluster.bootstrap,
      `latency --topic busy --partitions ${partitions} --rate 200 --linger 20ms --duration ${ms}ms`,
    );
  await load(15_000);
  const { topics: [topic] } = await cluster.metadata(["busy"]);
  const moved = topic.partitions.filter(({ leaderId }) => leaderId === victim.nodeId).length;
  await cluster.lab.delay(4);
  const loading = load(10_000 + IDLE_MS + MOVES_MS);
  await pause(8000);
  const steady = await countDuring(cluster, () => pause(IDLE_MS));
  const { counts, ms } = await countDuring(cluster, () => Promise.all([leave(victim), pause(MOVES_MS)]));
  const { ack_ms } = await loading;
  await cluster.lab.delay(0);
  await purge(cluster, "busy");
  if (!victim.guest.isHealthy) await victim.guest.turn("on");

  const background = sum([...counts.keys()].map((guest) => steady.counts.get(guest)!), -ms / steady.ms);
  const cost = sum([...counts.values(), background], 1 / moved);
  for (const name of ["WRITE", "COMMIT"]) cost.delete(name);
  return `${describe(cost)}; longest wait ${seconds(ack_ms.max)}`;
}

/** Describes how fast one partition is written, and then read from its start, with and without the page cache. */
async function throughputOf(cluster: LabCluster, segmentBytes: number): Promise<string> {
  const tools = await findTools();
  const { guest, nodeId } = await cluster.controller();
  const rateOf = async (scenario: string): Promise<number> =>
    (await kload(tools, cluster.bootstrap, `${scenario} --topic large --partitions 1 --records ${LARGE_RECORDS}`)).mb_s;
  await cluster.createTopic("large", 1, { "segment.bytes": String(segmentBytes) }, nodeId);
  await cluster.lab.delay(4);
  const written = await rateOf("produce");
  const warm = await rateOf("consume");
  await guest.sh("echo 1 >/proc/sys/vm/drop_caches");
  const cold = await rateOf("consume");
  await cluster.lab.delay(0);
  await purge(cluster, "large");
  return `write **${written}**; read **${warm}**; read with an empty page cache **${cold}**`;
}

async function purge(cluster: LabCluster, topic: string): Promise<void> {
  await adminText(`topics delete ${topic} --purge --yes --timeout=${TIMEOUT_MS / 1000}`, cluster.reachable[0]);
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

/** Counts the operations of each client that is still healthy after `work`. */
async function countDuring({ lab: { clients } }: LabCluster, work: () => Promise<unknown>) {
  const read = () =>
    Promise.all(
      clients.filter(({ isHealthy }) => isHealthy).map(async (guest) => [guest, await guest.operations()] as const),
    );
  const before = new Map(await read());
  const startMs = performance.now();
  await work();
  const counts = new Map((await read()).map(([guest, after]) => [guest, sum([after, sum([before.get(guest)!], -1)])]));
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
