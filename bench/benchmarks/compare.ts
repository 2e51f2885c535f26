/** kaas beside Apache Kafka, in the same run, on the same disk. Brokers and folders are removed also after Ctrl-C. */

import { Command, Option } from "@commander-js/extra-typings";
import { type MeasuredBroker, withBrokers } from "../support/brokers.ts";
import { baselineFlag, onlyFlag, roundsFlag } from "../support/flags.ts";
import { findTools, output, type Tools, touchMemory } from "../support/tools.ts";

/** Label and load of each comparison; the loads are kload's. */
const scenarios: readonly string[] = [
  "produce 1K: produce --records 500000 --size 1000",
  "produce 1K, 16 KiB batches: produce --records 150000 --size 1000 --batch-bytes 16384",
  "produce 100B: produce --records 2000000 --size 100",
  "produce 1K lz4: produce --records 500000 --size 1000 --compression lz4 --linger 5ms",
  "produce 1K zstd: produce --records 300000 --size 1000 --compression zstd --linger 5ms",
  "produce 1K acks=1: produce --records 500000 --size 1000 --acks 1",
  "produce 4 clients: produce --records 500000 --size 1000 --producers 4 --partitions 12",
  "produce 16 clients: produce --records 1000000 --size 1000 --producers 16 --partitions 12",
  "produce small reqs: produce --records 30000 --size 1000 --batch-bytes 2048 --buffer 40000 --producers 2",
  "latency 200/s: latency --rate 200 --duration 5s",
  "latency 2000/s: latency --rate 2000 --duration 5s",
  "consume direct: consume --records 1000000 --size 1000",
  "many partitions: manyparts --topics 50 --partitions 6 --rate 500 --duration 5s",
];

/** Transactions of 1, 10 and 100 records, by 1 and 16 producers. */
const transactionScenarios: readonly string[] = [1, 16].flatMap((producers) =>
  [1, 10, 100].map((records) =>
    `txn ${records} records, ${producers} producer${producers === 1 ? "" : "s"}: ` +
    `txn --records-per-txn ${records} --producers ${producers} --duration 5s`
  )
);

/** What is compared where nobody waits for a sync. */
const relaxedScenarios: readonly string[] = [
  "produce 1K: produce --records 500000 --size 1000",
  "latency 2000/s: latency --rate 2000 --duration 5s",
];

interface Options {
  readonly rounds: number;
  readonly warmup: string;
  /** Labels. */
  readonly only: readonly string[];
  /** A kaas executable to compare with, instead of Apache Kafka. */
  readonly baseline?: string;
}

export const compareBenchmark = new Command("compare")
  .description("Throughput, latency, CPU and memory beside Kafka, while both sync before they acknowledge")
  .addOption(roundsFlag())
  .option("--warmup <n>", "rounds that do not count", "1")
  .addOption(onlyFlag([...scenarios, ...transactionScenarios].map(labelOf)))
  .addOption(baselineFlag())
  .addOption(new Option("--relaxed", "both acknowledge from the page cache").conflicts(["baseline", "transactions"]))
  .option("--transactions", "transactions of 1, 10 and 100 records from 1 and 16 producers")
  .action(async (flags) => {
    const tools = await findTools();
    const table = flags.relaxed
      ? await measureRelaxed(tools, flags)
      : await measureDurable(tools, flags, flags.transactions ? transactionScenarios : scenarios);
    console.log(table);
  });

function labelOf(scenario: string): string {
  return scenario.split(":")[0];
}

/** An acknowledgement means: on the disk. */
function measureDurable(tools: Tools, options: Options, all: readonly string[]): Promise<string> {
  return withBrokers(tools, async (brokers) => {
    const other = options.baseline === undefined
      ? await brokers.kafka("kafka-fsync", "fsync")
      : await brokers.kaas("baseline", [options.baseline, "broker"]);
    const kaas = await brokers.kaas("kaas");
    return await compare(tools, options, all, [other, kaas], brokers.folder("figures"));
  });
}

/** An acknowledgement means: in the page cache. */
function measureRelaxed(tools: Tools, options: Options): Promise<string> {
  return withBrokers(tools, async (brokers) => {
    const kafka = await brokers.kafka("kafka-default", "default");
    const kaas = await brokers.kaas("kaas-relaxed", undefined, [
      "unsynced.acks.enable=true",
      "log.flush.interval.messages=1000000000",
    ]);
    return await compare(tools, options, relaxedScenarios, [kafka, kaas], brokers.folder("figures"));
  });
}

async function compare(
  { compare, kload }: Tools,
  { rounds, warmup, only }: Options,
  all: readonly string[],
  brokers: readonly MeasuredBroker[],
  folder: string,
): Promise<string> {
  const chosen = all.filter((scenario) => only.includes(labelOf(scenario)));
  if (chosen.length === 0) throw new Error("--only matches no scenario of this comparison");
  await touchMemory(folder);
  const args = ["--kload", kload, "--rounds", `${rounds}`, "--warmup", warmup, "--out", `${folder}/figures.jsonl`];
  const targets = brokers.map(({ name, port, pid }) => `${name}=127.0.0.1:${port},${pid}`);
  // It ends with a failure where a run failed, which its table then names.
  return await output(compare, [...args, ...chosen.flatMap((s) => ["--scenario", s]), ...targets], { mayFail: true });
}
