/** kaas beside Apache Kafka, in the same run, on the same disk. Brokers and folders are removed also after Ctrl-C. */

import { Command, Option } from "@commander-js/extra-typings";
import { compare, type Load } from "../results/comparison.ts";
import { DEFAULTS, FSYNC, KAAS, WITHOUT_SYNCS } from "../results/figures.ts";
import { tableOf } from "../results/page.ts";
import { type Brokers, kaasCommand, type MeasuredBroker, UNSYNCED, withBrokers } from "../support/brokers.ts";
import { baselineFlag, onlyFlag, roundsFlag } from "../support/flags.ts";
import { findTools, touchMemory } from "../support/tools.ts";

/** The arguments of kload, by label. */
type Scenarios = Readonly<Record<string, string>>;

/** What is compared where nobody waits for a sync. */
const relaxedScenarios: Scenarios = {
  "produce 1K": "produce --records 500000 --size 1000",
  "latency 2000/s": "latency --rate 2000 --duration 5s",
};

const scenarios: Scenarios = {
  ...relaxedScenarios,
  "produce 1K, 16 KiB batches": "produce --records 150000 --size 1000 --batch-bytes 16384",
  "produce 100B": "produce --records 2000000 --size 100",
  "produce 1K lz4": "produce --records 500000 --size 1000 --compression lz4 --linger 5ms",
  "produce 1K zstd": "produce --records 300000 --size 1000 --compression zstd --linger 5ms",
  "produce 1K acks=1": "produce --records 500000 --size 1000 --acks 1",
  "produce 4 clients": "produce --records 500000 --size 1000 --producers 4 --partitions 12",
  "produce 16 clients": "produce --records 1000000 --size 1000 --producers 16 --partitions 12",
  "produce small reqs": "produce --records 30000 --size 1000 --batch-bytes 2048 --buffer 40000 --producers 2",
  "latency 200/s": "latency --rate 200 --duration 5s",
  "consume direct": "consume --records 1000000 --size 1000",
  "many partitions": "manyparts --topics 50 --partitions 6 --rate 500 --duration 5s",
};

/** Transactions of 1, 10 and 100 records, by 1 and 16 producers. */
const transactionScenarios: Scenarios = Object.fromEntries(
  [1, 16].flatMap((producers) =>
    [1, 10, 100].map((records) => [
      `txn ${records} records, ${producers} producer${producers === 1 ? "" : "s"}`,
      `txn --records-per-txn ${records} --producers ${producers} --duration 5s`,
    ])
  ),
);

const ACKS = { "ack_ms.p50": "ms", "ack_ms.p99": "ms" };
/** For each command of kload, the figures that are shown: the unit of each path. */
const SHOWN: Readonly<Record<string, Record<string, string>>> = {
  produce: { mb_s: "MB/s", ...ACKS, cpu_s_per_gb: "s/GB" },
  latency: { ...ACKS, "send_lag_ms.p99": "ms" },
  consume: { mb_s: "MB/s", first_fetch_ms: "ms", cpu_s_per_gb: "s/GB" },
  manyparts: { create_ms: "ms", touch_all_ms: "ms", ...ACKS },
  txn: { txns_s: "/s", "commit_ms.p50": "ms", "commit_ms.p99": "ms" },
};

export const compareBenchmark = new Command("compare")
  .description("Throughput, latency, CPU and memory beside Kafka, while both sync before they acknowledge")
  .addOption(roundsFlag())
  .addOption(onlyFlag(Object.keys({ ...scenarios, ...transactionScenarios })))
  .addOption(baselineFlag())
  .addOption(new Option("--relaxed", "both acknowledge from the page cache").conflicts(["baseline", "transactions"]))
  .option("--transactions", "transactions of 1, 10 and 100 records from 1 and 16 producers")
  .action(async ({ rounds, only, baseline, relaxed, transactions }) => {
    const all = relaxed ? relaxedScenarios : transactions ? transactionScenarios : scenarios;
    const loads = only.filter((label) => label in all).map((label) => loadOf(label, all[label]));
    if (loads.length === 0) throw new Error("--only matches no scenario of this comparison");
    const tools = await findTools();
    await withBrokers(tools, async (brokers) => {
      const clusters = relaxed ? await startRelaxed(brokers) : await startDurable(brokers, baseline);
      await touchMemory(brokers.folder("memory"));
      console.log(tableOf(await compare({ tools, clusters, loads, rounds })));
    });
  });

function loadOf(label: string, scenario: string): Load {
  const shown = Object.entries({ ...SHOWN[scenario.split(" ")[0]], peak_rss_mb: "MB" });
  return { scenario, figures: shown.map(([path, unit]) => [`${label}: ${path}`, unit, path]) };
}

/** An acknowledgement means: on the disk. @param baseline a kaas executable that takes Kafka's place */
async function startDurable(brokers: Brokers, baseline?: string): Promise<Record<string, MeasuredBroker[]>> {
  const kaas = [await brokers.kaas("kaas")];
  return baseline === undefined
    ? { [KAAS]: kaas, [FSYNC]: [await brokers.kafka("kafka", "fsync")] }
    : { [KAAS]: kaas, baseline: [await brokers.kaas("baseline", [baseline, "broker"])] };
}

/** An acknowledgement means: in the page cache. */
async function startRelaxed(brokers: Brokers): Promise<Record<string, MeasuredBroker[]>> {
  return {
    [WITHOUT_SYNCS]: [await brokers.kaas("kaas", kaasCommand(), UNSYNCED)],
    [DEFAULTS]: [await brokers.kafka("kafka", "default")],
  };
}
