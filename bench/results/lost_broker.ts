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
import { FAULTS, KAAS, longestWaitIn } from "./figures.ts";
import { type Measure, Rows } from "./rows.ts";

const SYNC_DELAY_MS = 5;
const BULK_RECORD_BYTES = 100_000;
/** Idle CPU and the usual wait are measured for this long, just before the fault. */
const CALM_SECONDS = 3;
/** Longer than kaas takes to notice a fault. The run then goes on until all records are acknowledged. */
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

async function startPair(brokers: Brokers): Promise<Pair> {
  // Under one host name, a file lock would tell the survivor of a crash at once.
  const ownHostName = ["unshare", "--map-root-user", "--uts", "sh", "-ec", 'hostname host$$; exec "$@"', "-"];
  const command = [...ownHostName, ...await slowSyncs(brokers.folder("library"), SYNC_DELAY_MS), ...kaasCommand()];
  const [first, second] = await brokers.kaasCluster("kaas", 2, [], command);
  const lease = await Deno.readTextFile(`${first.dataFolder}/__cluster/controller.lease`);
  return lease.includes(`"kaas-${first.nodeId}"`) ? [first, second] : [second, first];
}

export const smallFailover = section(
  "Losing a broker",
  { partitions: 12, gigabytes: 0, recordsPerSecond: 2000, warmUpSeconds: 5 },
  `Two brokers with default sessions share a machine and its disk, and lead 12 partitions each. One franz-go producer
spreads 2,000 records/s of 1,000 bytes over all partitions, with \`acks=all\`. After 5 s to warm up and ${CALM_SECONDS} s for the rows
"before", the broker that is not the controller gets SIGTERM (a stop), SIGKILL (a crash) or SIGSTOP (like a dead machine, it
answers nothing). The load goes on for ${SECONDS_AFTER} s. A record's wait runs from when it was due until it is acknowledged.

- The producer retries after at most 250 ms, and has \`MetadataMinAge\` at 50 ms. The default of 5 s can add that much to a wait.
- After SIGSTOP, the producer asks a random broker for metadata. Half the time that is the silent one, which costs up to 30 s
  more. So that row is a matter of chance, and three rounds may all fall on one side.
- Each sync is delayed by ${SYNC_DELAY_MS} ms. A network volume would delay other file operations too.`,
);

export const busyFailover = section(
  "Losing a busy broker",
  { partitions: 1000, gigabytes: 0, recordsPerSecond: 500, warmUpSeconds: 40 },
  "The same with 1,000 partitions on each broker, 500 records/s, and 40 s to warm up.",
);

export const fullFailover = section(
  "Losing a broker with full partitions",
  { partitions: 50, gigabytes: 2, recordsPerSecond: 2000, warmUpSeconds: 5 },
  `The same with 50 partitions on each broker, which have just received 2 GB in all. Their
segments are not in the page cache.`,
);

function section(title: string, fullLoad: Load, note: string): Measure {
  return async ({ tools, isSmall }) => {
    const load = isSmall
      ? { ...fullLoad, partitions: 2, gigabytes: fullLoad.gigabytes / 2000, warmUpSeconds: 1 }
      : fullLoad;
    const rows = new Rows();
    const rowOf = (name: string, unit: string) => ({ name, unit, partitions: load.partitions });
    for (const fault of FAULTS) {
      await output("sync", []);
      const found = await withBrokers(tools, async (brokers) => {
        const pair = await startPair(brokers);
        return await measure(tools, pair, load, fault.signal).finally(() => pair.forEach((one) => one.kill()));
      });
      rows.add(KAAS, rowOf(longestWaitIn(fault), "s"), found.longestWaitSeconds);
      if (found.exitSeconds) rows.add(KAAS, rowOf(`${fault.name}: time to exit`, "s"), found.exitSeconds);
      rows.add(KAAS, rowOf(`${fault.name}: longest wait before`, "s"), found.waitBeforeSeconds);
      rows.add(KAAS, rowOf(`${fault.name}: idle CPU before`, "%"), found.idlePercent);
    }
    return { title, note, figures: rows.all };
  };
}

async function measure(tools: Tools, [survivor, victim]: Pair, load: Load, signal: Deno.Signal) {
  const run = (scenario: string) =>
    kload(tools, bootstrapOf([survivor]), `${scenario} --topic t --partitions ${2 * load.partitions}`);
  const writeSteadily = (seconds: number) =>
    run(`latency --timeline --linger 5ms --rate ${load.recordsPerSecond} --duration ${seconds}s`);
  // The first run creates the topic.
  await writeSteadily(1);
  if (load.gigabytes > 0) {
    const records = 2 * load.gigabytes * 1e9 / BULK_RECORD_BYTES;
    await run(`produce --size ${BULK_RECORD_BYTES} --records ${records} --linger 100ms`);
    await output("sh", ["-c", evictScript(victim.dataFolder)]);
  }
  const leaders = [...(await leadersOf(survivor, "t")).values()];
  assert.equal(leaders.filter((nodeId) => nodeId === victim.nodeId).length, load.partitions);

  const writing = writeSteadily(load.warmUpSeconds + CALM_SECONDS + SECONDS_AFTER);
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
