/** The section of `bench/results.md` on `kafka-producer-perf-test`, the benchmark that comes with Kafka. */

import { spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { mainClasses } from "../../tests/support/clients/kafka_tools.ts";
import { installedFolder } from "../../tests/support/clients/toolchain.ts";
import { bootstrapOf, type MeasuredBroker } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { touchMemory } from "../support/tools.ts";
import { warmUp } from "../support/warm_up.ts";
import { DEFAULTS, FSYNC, KAAS } from "./figures.ts";
import { eachCluster, type Measure, Rows } from "./rows.ts";

const TOOL = "kafka-producer-perf-test";
const TOPIC = "perf";
const PARTITIONS = 6;
const RECORD_BYTES = 1000;
const ROUND_SECONDS = 3;
const ROUNDS = 5;
const LOAD_FLAGS = ["--record-size", `${RECORD_BYTES}`, "--throughput", "-1"];

export const producerPerf: Measure = async ({ tools, brokers, isSmall }) => {
  const rows = new Rows();
  const row = { name: TOOL, unit: "MB/s" };
  if (!isSmall) await touchMemory(brokers.folder("memory"));
  await eachCluster(tools, [KAAS, FSYNC, DEFAULTS], async (column, members) => {
    await createTopic(members[0], TOPIC, PARTITIONS);
    await using rates = reportedRates(members[0]);
    const round = async () => (await rates.next()).value;
    if (!isSmall) rows.addWarmUp(column, row, await warmUp({ members, unit: row.unit, round }));
    for (let count = 0; count < (isSmall ? 1 : ROUNDS); count++) rows.add(column, row, await round());
  });
  const note = `Kafka's own benchmark, with the Java client's defaults and a topic of ${PARTITIONS} partitions: \`${
    LOAD_FLAGS.join(" ")
  }\`.
One broker at a time. The tool runs throughout, so that its own JVM is warm too, and a round is one of its reports of ${ROUND_SECONDS} s.
The client has at most five requests in flight, with batches of 16 KiB, so its rate depends on the time of a sync.`;
  return { title: TOOL, note, figures: rows.all };
};

/** Runs the tool, and yields the MB/s of each report. A megabyte has 10⁶ bytes here, whereas the tool's has 2²⁰. */
async function* reportedRates(broker: MeasuredBroker): AsyncGenerator<number, never> {
  // The heap and the collector that Kafka's script chooses.
  const jvm = ["-Xmx512m", "-XX:+UseG1GC", "-cp", `${installedFolder("kafka-tools")}/libs/*`];
  const target = ["--bootstrap-server", bootstrapOf([broker]), "--topic", TOPIC];
  const length = ["--num-records", "1000000000", "--reporting-interval", `${1000 * ROUND_SECONDS}`];
  const args = [...jvm, mainClasses[TOOL], ...target, ...length, ...LOAD_FLAGS];
  const tool = spawn("java", args, { stdio: ["ignore", "pipe", "inherit"] });
  try {
    for await (const line of createInterface({ input: tool.stdout })) {
      const report = /records sent, ([\d.]+) records\/sec/.exec(line);
      if (report !== null) yield Number(report[1]) * RECORD_BYTES / 1e6;
    }
    throw new Error(`${TOOL} has ended`);
  } finally {
    tool.kill("SIGKILL");
  }
}
