/** The sections of `bench/results.md` on throughput and latency, and on the start. */

import { counted } from "../../lib/base/counted.ts";
import { kaasCommand, REPLICATED, UNSYNCED } from "../support/brokers.ts";
import { repeat, startKaas, startKafka } from "../support/start_times.ts";
import { slowSyncs, touchMemory } from "../support/tools.ts";
import { compare, type Load } from "./comparison.ts";
import { DEFAULTS, FSYNC, KAAS, THREE_REPLICAS, WITHOUT_SYNCS } from "./figures.ts";
import { type Measure, Rows } from "./rows.ts";

const LARGE_BATCHES = "produce --size 1000";
const SMALL_BATCHES = "produce --size 1000 --batch-bytes 16384";

export const local: Measure = async ({ tools, brokers, isSmall }) => {
  const loads: Load[] = [{
    scenario: `${LARGE_BATCHES} --records 500000`,
    figures: [
      ["Write, large batches", "MB/s", "mb_s"],
      ["CPU, large batches", "s/GB", "cpu_s_per_gb"],
      ["Memory while writing", "MB", "peak_rss_mb"],
    ],
  }, {
    scenario: `${SMALL_BATCHES} --records 100000`,
    figures: [["Write, 16 KiB batches", "MB/s", "mb_s"], ["CPU, 16 KiB batches", "s/GB", "cpu_s_per_gb"]],
  }, {
    scenario: "latency --rate 2000 --duration 2s",
    figures: [["Latency at 2,000/s, median", "ms", "ack_ms.p50"], ["Latency at 2,000/s, p99", "ms", "ack_ms.p99"]],
  }, {
    scenario: "consume --size 1000 --records 1000000 --topic filled --keep",
    figures: [["Read from the page cache", "MB/s", "mb_s"]],
  }, {
    scenario: "txn --records-per-txn 10 --producers 16 --duration 2s",
    figures: [["Transactions, 16 producers", "/s", "txns_s"]],
  }, {
    scenario: "manyparts --topics 50 --partitions 6 --rate 500 --duration 200ms",
    figures: [["Create 300 partitions", "ms", "create_ms"], ["First record in each of them", "ms", "touch_all_ms"]],
  }];
  const clusters = {
    [KAAS]: [await brokers.kaas("kaas")],
    [FSYNC]: [await brokers.kafka("fsync", "fsync")],
    [DEFAULTS]: [await brokers.kafka("defaults", "default")],
    [WITHOUT_SYNCS]: [await brokers.kaas("unsynced", kaasCommand(), UNSYNCED)],
  };
  if (!isSmall) await touchMemory(brokers.folder("memory"), 7 * 2 ** 30);
  const note = `One broker each, in turn. Records have 1,000 bytes, and \`acks=all\`. Kafka has a heap of 1 GiB.
**${WITHOUT_SYNCS}** has \`unsynced.acks.enable\`. With its single copy, a power failure then loses acknowledged records.`;
  return { title: "Local disk", note, figures: await compare({ tools, clusters, loads, isSmall }) };
};

export const replicated: Measure = async ({ tools, brokers, isSmall }) => {
  const loads: Load[] = [{
    scenario: `${LARGE_BATCHES} --records 300000`,
    figures: [["Write, large batches", "MB/s", "mb_s"], ["CPU, large batches", "s/GB", "cpu_s_per_gb"]],
  }, {
    scenario: `${SMALL_BATCHES} --records 100000`,
    figures: [["Write, 16 KiB batches", "MB/s", "mb_s"], ["CPU, 16 KiB batches", "s/GB", "cpu_s_per_gb"]],
  }];
  const clusters = {
    [KAAS]: await brokers.kaasCluster("kaas", 3),
    [THREE_REPLICAS]: await brokers.kafkaCluster("kafka", 3, "default", REPLICATED, { controllers: 1 }),
  };
  if (!isSmall) await touchMemory(brokers.folder("memory"), 4 * 2 ** 30);
  const note =
    `Three brokers each, with the same loads. Kafka has \`min.insync.replicas=2\`, and does not sync. CPU is the sum of the
three brokers. **All brokers shared one machine**, so Kafka's replication took cores from its leaders, but crossed no network.
**kaas wrote one copy to a local disk.** In production its volume must supply the redundancy, whose CPU and latency are not
in these figures; see [slower volumes](#slower-volumes).`;
  const figures = await compare({ tools, clusters, loads, isSmall })
    .finally(() => clusters[THREE_REPLICAS].forEach((one) => one.kill()));
  return { title: "Three brokers", note, figures };
};

export const queues: Measure = async ({ tools, brokers, isSmall }) => {
  const loads = [1, 10, 100].map((count): Load => ({
    scenario: `queue --members ${count} --records ${count === 1 ? 200_000 : 80_000} --duration 2s`,
    figures: [
      [`Acknowledged, ${counted(count, "member")}`, "records/s", "records_s"],
      [`Delivery at 500/s, p99, ${counted(count, "member")}`, "ms", "delivery_ms.p99"],
      [`Memory, ${counted(count, "member")}`, "MB", "peak_rss_mb"],
    ],
  }));
  // Members get their partition sooner, which is not measured.
  const settings = ["group.share.min.heartbeat.interval.ms=500", "group.share.heartbeat.interval.ms=500"];
  const clusters = { [KAAS]: [await brokers.kaas("kaas", kaasCommand(), settings)] };
  const note = "A share group of franz-go clients on one partition, with the default locks. Records have 100 bytes.";
  return { title: "Queues", note, figures: await compare({ tools, clusters, loads, isSmall }) };
};

export const sync: Measure = async ({ tools, brokers, isSmall }) => {
  const loads: Load[] = [{
    scenario: "latency --rate 500 --duration 1s",
    figures: [["Latency at 500/s, median", "ms", "ack_ms.p50"], ["Latency at 500/s, p99", "ms", "ack_ms.p99"]],
  }, {
    scenario: `${LARGE_BATCHES} --records 200000`,
    figures: [["Write, large batches", "MB/s", "mb_s"]],
  }, {
    scenario: `${SMALL_BATCHES} --records 30000`,
    figures: [["Write, 16 KiB batches", "MB/s", "mb_s"]],
  }];
  const rows = new Rows();
  for (const ms of isSmall ? [20] : [0, 2, 5, 20]) {
    const broker = await brokers.kaas(`${ms}`, [...await slowSyncs(brokers.folder("library"), ms), ...kaasCommand()]);
    await compare({ tools, clusters: { [`+${ms} ms`]: [broker] }, loads, isSmall, rows });
  }
  const note = "kaas alone, with one producer and 6 partitions. A delay is added to each sync of the local disk.";
  return { title: "Slower volumes", note, figures: rows.all };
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
