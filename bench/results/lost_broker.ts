/** The sections of `bench/results.md` on how long records wait when a broker stops, crashes or falls silent. */

import assert from "node:assert/strict";
import { cpus } from "node:os";
import {
  bootstrapOf,
  type Brokers,
  type ClusterMember,
  endProcess,
  kaasCommand,
  withBrokers,
} from "../support/brokers.ts";
import { leadersOf } from "../support/steady_producer.ts";
import { evictScript, kload, output, pause, secondsOf, slowSyncs, type Tools } from "../support/tools.ts";
import { FAULTS, idleBefore, KAAS, longestWaitIn, TWO_REPLICAS } from "./figures.ts";
import { type Measure, Rows } from "./rows.ts";

const RECORDS_PER_SECOND = 2000;
const SYNC_DELAY_MS = 5;
const BULK_RECORD_BYTES = 100_000;
/** Idle CPU is measured for this long, just before the fault. */
const CALM_SECONDS = 3;

interface Load {
  /** Of each broker. */
  readonly partitions: number;
  /** Written to each broker's partitions, just before the measurement. */
  readonly gigabytes: number;
  readonly warmUpSeconds: number;
  /** How long records are sent after the fault. The run goes on until all are acknowledged. */
  readonly secondsAfter: number;
}

/** The survivor is the controller. */
type Pair = readonly [survivor: ClusterMember, victim: ClusterMember];

const CLUSTERS = {
  async [KAAS](brokers: Brokers): Promise<Pair> {
    // Under one host name, a file lock would tell the survivor of a crash at once.
    const ownHostName = ["unshare", "--map-root-user", "--uts", "sh", "-ec", 'hostname host$$; exec "$@"', "-"];
    const command = [...ownHostName, ...await slowSyncs(brokers.folder("library"), SYNC_DELAY_MS), ...kaasCommand()];
    const [first, second] = await brokers.kaasCluster("kaas", 2, [], command);
    const lease = await Deno.readTextFile(`${first.dataFolder}/__cluster/controller.lease`);
    return lease.includes(`"kaas-${first.nodeId}"`) ? [first, second] : [second, first];
  },
  async [TWO_REPLICAS](brokers: Brokers): Promise<Pair> {
    const environment = ["JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1"];
    const [first, second] = await brokers.kafkaCluster("kafka", 2, "default", [], { controllers: 1, environment });
    return [first, second];
  },
};

export const busyFailover = section(
  "Losing a busy broker",
  { partitions: 1000, gigabytes: 0, warmUpSeconds: 20, secondsAfter: 12 },
  `Two brokers with default sessions lead 1,000 partitions each. After 20 s to warm up, franz-go goes on spreading 2,000
records/s of 1,000 bytes over all partitions, with \`acks=all\` and at most 250 ms between retries.
The broker that is not the controller then gets SIGTERM (a stop),
SIGKILL (a crash) or SIGSTOP (like a dead machine, it answers nothing). A record's wait runs from when it was due until it is
acknowledged. Each sync of kaas is delayed by ${SYNC_DELAY_MS} ms, as on a network volume; Kafka does not sync. Where little CPU
was idle before the fault, the wait also measures this machine. Kafka's JVMs use only their quick compiler: in a trial with 12
partitions each, the optimizing one filled both cores for 40 s, and left no more CPU idle afterwards. After SIGSTOP,
franz-go may ask the silent broker itself for metadata, and then waits 10 to 30 s longer, with either system.`,
);

export const smallFailover = section(
  "Losing a broker with few partitions",
  { partitions: 12, gigabytes: 0, warmUpSeconds: 5, secondsAfter: 4 },
  "The same with 12 partitions on each broker, and 5 s to warm up.",
);

export const fullFailover = section(
  "Losing a broker with full partitions",
  { partitions: 50, gigabytes: 2, warmUpSeconds: 5, secondsAfter: 5 },
  "The same with 50 partitions on each broker, which have just received 2 GB. kaas's segments are not in the page cache.",
);

function section(title: string, fullLoad: Load, note: string): Measure {
  return async ({ tools, isSmall }) => {
    const load = isSmall ? { partitions: 2, gigabytes: 0.001, warmUpSeconds: 1, secondsAfter: 2 } : fullLoad;
    const rows = new Rows();
    for (const fault of FAULTS) {
      for (const [column, start] of Object.entries(CLUSTERS)) {
        await output("sync", []);
        await withBrokers(tools, async (brokers) => {
          const pair = await start(brokers);
          const found = await measure(tools, column, pair, load, fault.signal)
            .finally(() => pair.forEach((one) => one.kill()));
          const add = (name: string, unit: string, value: number) =>
            rows.add(column, { name, unit, partitions: load.partitions }, value);
          add(longestWaitIn(fault), "s", found.longestWaitSeconds);
          if (found.exitSeconds) add(`${fault.name}: time to exit`, "s", found.exitSeconds);
          add(idleBefore(fault), "%", found.idlePercent);
        });
      }
    }
    const { partitions, gigabytes } = load;
    return { title, note, lostBroker: { partitions, gigabytes }, figures: rows.all };
  };
}

async function measure(tools: Tools, column: string, [survivor, victim]: Pair, load: Load, signal: Deno.Signal) {
  const topic = `--topic t --partitions ${2 * load.partitions} --replication ${column === KAAS ? 1 : 2}`;
  const run = (scenario: string) => kload(tools, bootstrapOf([survivor]), `${scenario} ${topic}`);
  const write = (seconds: number) => run(`latency --linger 5ms --rate ${RECORDS_PER_SECOND} --duration ${seconds}s`);
  await write(load.warmUpSeconds);
  if (load.gigabytes > 0) {
    const records = 2 * load.gigabytes * 1e9 / BULK_RECORD_BYTES;
    await run(`produce --size ${BULK_RECORD_BYTES} --records ${records} --linger 100ms`);
    if (column === KAAS) await output("sh", ["-c", evictScript(victim.dataFolder)]);
  }
  const leaders = [...(await leadersOf(survivor, "t")).values()];
  assert.equal(leaders.filter((nodeId) => nodeId === victim.nodeId).length, load.partitions);

  const writing = write(1 + CALM_SECONDS + load.secondsAfter);
  await pause(1000);
  const idlePercent = await idlePercentFor(CALM_SECONDS);
  const exiting = signal === "SIGTERM" ? secondsOf(() => endProcess(victim.pid)) : Deno.kill(victim.pid, signal);
  const [{ ack_ms }, exitSeconds] = await Promise.all([writing, exiting]);
  return { longestWaitSeconds: ack_ms.max / 1000, exitSeconds, idlePercent };
}

/** Returns the share of all cores that stays unused. */
async function idlePercentFor(seconds: number): Promise<number> {
  const busyMs = () => cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0);
  const before = busyMs();
  await pause(seconds * 1000);
  const busyShare = (busyMs() - before) / (1000 * seconds * cpus().length);
  return Math.max(0, Math.round(100 * (1 - busyShare)));
}
