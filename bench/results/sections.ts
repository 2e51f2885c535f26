/** What the sections of `bench/results.md` measure. */

import { alterConfigs, ResourceType } from "../../lib/admin/operations/configs.ts";
import { counted } from "../../lib/base/counted.ts";
import { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { createTopicsRequest, createTopicsResponse } from "../../lib/protocol/messages/create_topics.ts";
import { produceRequest, produceResponse } from "../../lib/protocol/messages/produce.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../lib/protocol/schema.ts";
import { Lab } from "../../tests/labs/nfs/lab/lab.ts";
import { LabCluster } from "../../tests/labs/nfs/lab/lab_cluster.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { until } from "../../tests/support/processes/broker_process.ts";
import { startKafkaBeside } from "../benchmarks/nfs.ts";
import { type ClusterMember, kaasCommand } from "../support/brokers.ts";
import { repeat, startKaas, startKafka } from "../support/start_times.ts";
import { leadersOf } from "../support/steady_producer.ts";
import { kload, output, pause, slowSyncs, type Tools, touchMemory } from "../support/tools.ts";
import { DEFAULTS, type Figure, FSYNC, KAAS } from "./figures.ts";
import type { Measure } from "./rows.ts";

/** For each scenario of kload: name, unit and path in kload's result of the figures that it gives. */
type Loads = Record<string, [name: string, unit: string, path: string][]>;

function shrunk(load: string, isSmall: boolean): string {
  return isSmall ? load.replace(/(--records \d+)00/, "$1").replace(/--duration \w+/, "--duration 300ms") : load;
}

/** Collects the results of kload. */
class Figures {
  readonly all: Figure[];

  constructor(private readonly loads: Loads) {
    this.all = Object.values(loads).flat().map(([name, unit]) => ({ name, unit, rounds: {} }));
  }

  add(column: string, load: string, result: object): void {
    for (const [name, , path] of this.loads[load]) {
      const value = path.split(".").reduce((part, key) => Reflect.get(part, key), result);
      (this.all.find((one) => one.name === name)!.rounds[column] ??= []).push(Number(value));
    }
  }

  /** Runs all loads against one broker: once to warm up, and then `rounds` times. */
  async measure(tools: Tools, column: string, address: string, rounds: number, isSmall: boolean): Promise<void> {
    for (let round = isSmall ? rounds : 0; round <= rounds; round++) {
      for (const load in this.loads) {
        const result = await kload(tools, address, shrunk(load, isSmall));
        if (round > 0) this.add(column, load, result);
      }
    }
  }
}

/** Runs the loads against kaas and both kinds of Kafka in turn. */
async function compared(
  { tools, brokers, isSmall }: Parameters<Measure>[0],
  loads: Loads,
  warmups: number,
  settings: string[] = [],
): Promise<Figure[]> {
  const running = await Promise.all([
    brokers.kaas("0", kaasCommand(), settings),
    brokers.kafka("1", "fsync", settings),
    brokers.kafka("2", "default", settings),
  ]);
  const folder = brokers.folder("figures");
  if (!isSmall) await touchMemory(folder, 4 * 2 ** 30);
  await output(tools.compare, [
    ...[
      "--kload",
      tools.kload,
      "--out",
      `${folder}/runs`,
      ...isSmall ? ["--rounds=1", "--warmup=0"] : [`--warmup=${warmups}`],
    ],
    ...Object.keys(loads).map((load) => `--scenario=${load}: ${shrunk(load, isSmall)}`),
    ...running.map(({ name, port, pid }) => `${name}=127.0.0.1:${port},${pid}`),
  ]);
  const figures = new Figures(loads);
  for (const line of Deno.readTextFileSync(`${folder}/runs`).trim().split("\n")) {
    const run = JSON.parse(line);
    if (run.round > 0) figures.add([KAAS, FSYNC, DEFAULTS][run.broker], run.label, run);
  }
  return figures.all;
}

export const local: Measure = async (bench) => {
  const loads: Loads = {
    "produce --records 500000 --size 1000": [["Write, large batches", "MB/s", "mb_s"], [
      "CPU for that",
      "s/GB",
      "cpu_s_per_gb",
    ], ["Memory while writing", "MB", "peak_rss_mb"]],
    "produce --records 100000 --size 1000 --batch-bytes 16384": [["Write, 16 KiB batches", "MB/s", "mb_s"]],
    "latency --rate 2000 --duration 2s": [["Latency at 2,000/s, median", "ms", "ack_ms.p50"], [
      "Latency at 2,000/s, p99",
      "ms",
      "ack_ms.p99",
    ]],
    "consume --records 500000 --size 1000": [["Read from the page cache", "MB/s", "mb_s"]],
    "txn --records-per-txn 10 --producers 16 --duration 2s": [["Transactions, 16 producers", "/s", "txns_s"]],
    "manyparts --topics 50 --partitions 6 --rate 500 --duration 200ms": [["Create 300 partitions", "ms", "create_ms"], [
      "First record in each of them",
      "ms",
      "touch_all_ms",
    ]],
  };
  const note =
    "One broker each, in turn, after two rounds to warm up. Records have 1,000 bytes, and `acks=all`. Kafka has a heap of 1 GiB.";
  return { title: "Local disk", note, figures: await compared(bench, loads, 2) };
};

export const queues: Measure = async (bench) => {
  const loads: Loads = Object.fromEntries(
    [1, 10, 100].map((
      count,
    ) => [`queue --members ${count} --records ${count === 1 ? 200_000 : 80_000} --duration 2s --timeout 40s`, [
      [`Acknowledged, ${counted(count, "member")}`, "records/s", "records_s"],
      [`Delivery at 500/s, p99, ${counted(count, "member")}`, "ms", "delivery_ms.p99"],
      [`Memory, ${counted(count, "member")}`, "MB", "peak_rss_mb"],
    ]]),
  );
  // Members get their partition sooner, which is not measured.
  const settings = ["group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500"];
  const note =
    "A share group of franz-go clients on one partition, with the default locks. Records have 100 bytes. Kafka has a heap of 1 GiB.";
  return { title: "Queues", note, figures: await compared(bench, loads, 1, settings) };
};

export const nfs: Measure = async ({ tools, isSmall }) => {
  const figures = new Figures({
    "produce --records 30000 --size 1000": [["Write, large batches", "MB/s", "mb_s"]],
    "produce --records 4000 --size 1000 --batch-bytes 16384": [["Write, 16 KiB batches", "MB/s", "mb_s"]],
    "latency --rate 100 --partitions 1 --duration 2s": [["Latency at 100/s, median", "ms", "ack_ms.p50"]],
  });
  await using lab = await Lab.up({ clients: 1, memory: "2G" });
  const [broker] = new LabCluster(lab).brokers;
  const { host, port } = broker;
  await broker.start();
  await figures.measure(tools, KAAS, `${host}:${port}`, 3, isSmall);
  await broker.stop("TERM");
  await startKafkaBeside(broker, tools, "default");
  const client = new ClusterClient({ bootstrap: [{ host, port: 9000 }], timeoutMs: 60_000 });
  for (const column of [FSYNC, DEFAULTS]) {
    const change = new Map([["log.flush.interval.messages", column === FSYNC ? "1" : null]]);
    await alterConfigs(client, { type: ResourceType.broker, name: "" }, change, false).finally(() => client.close());
    await figures.measure(tools, column, `${host}:9000`, 3, isSmall);
  }
  const note =
    "One broker at a time on NFS 4.1 with Linux's default options, in the [lab](../tests/labs/nfs/lab/README.md). " +
    "**Only the ratios mean something**, and those roughly: a guest has one core and very slow system calls, and the JVM has little time to warm up.";
  return { title: "NFS", note, figures: figures.all };
};

export const failover: Measure = async ({ brokers, isSmall }) => {
  const outagesOf = (members: readonly ClusterMember[]) =>
    Array.fromAsync(members.slice(isSmall ? -1 : 0), (victim) => outageOf(victim, members))
      // Without its quorum, the last Kafka broker would take a minute to stop.
      .finally(() => members.forEach((one) => one.kill()));
  const rounds = {
    [KAAS]: await outagesOf(await brokers.kaasCluster("kaas", 3)),
    [DEFAULTS]: await outagesOf(await brokers.kafkaCluster("kafka", 3, "default")),
  };
  const note =
    "Three brokers with default sessions, and replication factor 3. Each broker in turn gets SIGSTOP, which to the others looks " +
    "like a lost machine. The time runs until a new leader acknowledges a record. Clients add their own timeouts.";
  return { title: "Failover", note, figures: [{ name: "Failover after a lost machine", unit: "s", rounds }] };
};

/** Returns seconds. */
async function outageOf(victim: ClusterMember, members: readonly ClusterMember[]): Promise<number> {
  const name = `lost-${victim.nodeId}`;
  const timeoutMs = 60_000;
  const others = members.filter((one) => one !== victim);
  using admin = await RawClient.connect(victim.port);
  const assignments = [{ partitionIndex: 0, brokerIds: [victim, ...others].map(({ nodeId }) => nodeId) }];
  await admin.call(createTopicsRequest, createTopicsResponse, 7, {
    topics: [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: [] }],
    timeoutMs,
  });
  const writtenBy = (candidates: readonly ClusterMember[]) =>
    until(
      async () => {
        const leaderId = (await leadersOf(others[0], name)).get(0);
        const leader = candidates.find(({ nodeId }) => nodeId === leaderId);
        if (leader === undefined) return false;
        using client = await RawClient.connect(leader.port);
        const partitionData = [{ index: 0, records: buildBatch({ timestamp: Date.now(), records: [{ value: "x" }] }) }];
        const { responses } = await client.call(produceRequest, produceResponse, 9, {
          acks: -1,
          timeoutMs,
          topicData: [{ name, topicId: ZERO_UUID, partitionData }],
        });
        return responses[0].partitionResponses[0].errorCode === 0;
      },
      "an acknowledgement",
      timeoutMs,
    );
  await writtenBy([victim]);
  // At any point between two renewals of the session.
  await pause(Math.random() * 2500);
  const startMs = performance.now();
  Deno.kill(victim.pid, "SIGSTOP");
  await writtenBy(others).finally(() => Deno.kill(victim.pid, "SIGCONT"));
  const seconds = Math.round(performance.now() - startMs) / 1000;
  // The victim joins again.
  await pause(3000);
  return seconds;
}

export const sync: Measure = async ({ tools, brokers, isSmall }) => {
  const figures = new Figures({
    "latency --rate 500 --duration 2s": [["Latency at 500/s, median", "ms", "ack_ms.p50"], [
      "Latency at 500/s, p99",
      "ms",
      "ack_ms.p99",
    ]],
    "produce --records 200000 --size 1000": [["Write, large batches", "MB/s", "mb_s"]],
    "produce --records 15000 --size 1000 --batch-bytes 16384": [["Write, 16 KiB batches", "MB/s", "mb_s"]],
  });
  for (const ms of isSmall ? [20] : [0, 2, 5, 20]) {
    const { port } = await brokers.kaas(`${ms}`, [
      ...await slowSyncs(brokers.folder("library"), ms),
      ...kaasCommand(),
    ]);
    await figures.measure(tools, `+${ms} ms`, `127.0.0.1:${port}`, 1, isSmall);
  }
  return {
    title: "Slower volumes",
    note: "kaas alone, with one producer. A delay is added to each sync of the local disk.",
    figures: figures.all,
  };
};

export const start: Measure = async ({ tools, brokers, isSmall }) => {
  const times = async (once: () => Promise<number>) => (await repeat(isSmall ? 1 : 3, once)).map(Math.round);
  const rounds = {
    [KAAS]: await times(startKaas(kaasCommand(), brokers.folder("kaas"))),
    [FSYNC]: await times(startKafka(tools.kafka, brokers.folder("kafka"))),
  };
  return {
    title: "Start",
    note: "A restart without topics. kaas runs from its sources; the executable is faster.",
    figures: [{ name: "Until the first response", unit: "ms", rounds }],
  };
};
