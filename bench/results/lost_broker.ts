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
import { FAULTS, KAAS, longestWaitIn, TWO_REPLICAS } from "./figures.ts";
import { type Measure, Rows } from "./rows.ts";

const SYNC_DELAY_MS = 5;
const BULK_RECORD_BYTES = 100_000;
/** Idle CPU and the usual wait are measured for this long, just before the fault. */
const CALM_SECONDS = 3;
/** Longer than either system takes to notice a fault. The run then goes on until all records are acknowledged. */
const SECONDS_AFTER = 12;

interface Load {
  /** Of each broker. */
  readonly partitions: number;
  /** Written to each broker's partitions, just before the measurement. */
  readonly gigabytes: number;
  /** Of both brokers together. */
  readonly recordsPerSecond: number;
  readonly warmUpSeconds: number;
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
  { partitions: 1000, gigabytes: 0, recordsPerSecond: 500, warmUpSeconds: 40 },
  `Two brokers with default sessions share a machine and its disk, and lead 1,000 partitions each. One franz-go producer
spreads 500 records/s of 1,000 bytes over all partitions, with \`acks=all\`. After 40 s to warm up and ${CALM_SECONDS} s for the rows
"before", the broker that is not the controller gets SIGTERM (a stop), SIGKILL (a crash) or SIGSTOP (like a dead machine, it
answers nothing). The load goes on for ${SECONDS_AFTER} s. A record's wait runs from when it was due until it is acknowledged.

- The rate is one that both sustain on two cores. In a trial with 2,000 records/s and 20 s to warm up, Kafka was 10 s
  behind before the fault.
- The producer retries after at most 250 ms, and has \`MetadataMinAge\` at 50 ms. The default of 5 s can add that much to a wait.
- After SIGSTOP, the producer asks a random broker for metadata. Half the time that is the silent one, which costs up to 30 s
  more, with either system. So that row is a matter of chance, and three rounds may all fall on one side: a run with
  2,000 records/s gave kaas 35 s three times, and Kafka 11 to 41 s.
- Each sync of kaas is delayed by ${SYNC_DELAY_MS} ms; Kafka does not sync. A network volume would delay other file operations too.
- Where little CPU was idle before the fault, the wait also measures this machine. Kafka's JVMs use only their quick compiler: in a
  trial with 12 partitions each, the optimizing one filled both cores for 40 s, and left no more CPU idle afterwards.`,
);

export const smallFailover = section(
  "Losing a broker with few partitions",
  { partitions: 12, gigabytes: 0, recordsPerSecond: 2000, warmUpSeconds: 5 },
  "The same with 12 partitions on each broker, 2,000 records/s, and 5 s to warm up.",
);

export const fullFailover = section(
  "Losing a broker with full partitions",
  { partitions: 50, gigabytes: 2, recordsPerSecond: 2000, warmUpSeconds: 5 },
  "The same with 50 partitions on each broker, which have just received 2 GB in all. kaas's segments are not in the page cache.",
);

function section(title: string, fullLoad: Load, note: string): Measure {
  return async ({ tools, isSmall }) => {
    const load = isSmall ? { ...fullLoad, partitions: 2, gigabytes: 0.001, warmUpSeconds: 1 } : fullLoad;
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
          add(`${fault.name}: longest wait before`, "s", found.waitBeforeSeconds);
          add(`${fault.name}: idle CPU before`, "%", found.idlePercent);
        });
      }
    }
    const lostBroker = { partitions: load.partitions, gigabytes: load.gigabytes };
    return { title, note, lostBroker, figures: rows.all };
  };
}

async function measure(tools: Tools, column: string, [survivor, victim]: Pair, load: Load, signal: Deno.Signal) {
  const topic = `--topic t --partitions ${2 * load.partitions} --replication ${column === KAAS ? 1 : 2}`;
  const run = (scenario: string) => kload(tools, bootstrapOf([survivor]), `${scenario} ${topic}`);
  const write = (seconds: number) =>
    run(`latency --timeline --linger 5ms --rate ${load.recordsPerSecond} --duration ${seconds}s`);
  await write(1); // creates the topic
  if (load.gigabytes > 0) {
    const records = 2 * load.gigabytes * 1e9 / BULK_RECORD_BYTES;
    await run(`produce --size ${BULK_RECORD_BYTES} --records ${records} --linger 100ms`);
    if (column === KAAS) await output("sh", ["-c", evictScript(victim.dataFolder)]);
  }
  const leaders = [...(await leadersOf(survivor, "t")).values()];
  assert.equal(leaders.filter((nodeId) => nodeId === victim.nodeId).length, load.partitions);

  const writing = write(load.warmUpSeconds + CALM_SECONDS + SECONDS_AFTER);
  await pause(1000 * load.warmUpSeconds);
  const calmMs = Date.now();
  const idlePercent = await idlePercentFor(CALM_SECONDS);
  const faultMs = Date.now();
  const exiting = signal === "SIGTERM" ? secondsOf(() => endProcess(victim.pid)) : Deno.kill(victim.pid, signal);
  const [{ timeline_ms }, exitSeconds] = await Promise.all([writing, exiting]);
  const waitBeforeSeconds = longestWaitBetween(timeline_ms, calmMs, faultMs);
  const longestWaitSeconds = longestWaitBetween(timeline_ms, faultMs, Infinity);
  return { waitBeforeSeconds, longestWaitSeconds, exitSeconds, idlePercent };
}

/** Returns the longest wait in seconds among the records that were acknowledged between two wall-clock times. */
function longestWaitBetween(timeline: Record<string, number>, fromMs: number, toMs: number): number {
  const within = Object.entries(timeline).filter(([atMs]) => Number(atMs) > fromMs && Number(atMs) <= toMs);
  assert.ok(within.length > 0, "no record was acknowledged: the brokers do not sustain this load");
  return Math.max(...within.map(([, waitMs]) => waitMs)) / 1000;
}

/** Returns the share of all cores that stays unused. */
async function idlePercentFor(seconds: number): Promise<number> {
  const busyMs = () => cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys + times.irq, 0);
  const before = busyMs();
  await pause(seconds * 1000);
  const busyShare = (busyMs() - before) / (1000 * seconds * cpus().length);
  return Math.max(0, Math.round(100 * (1 - busyShare)));
}
