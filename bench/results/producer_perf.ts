/** The section of `bench/results.md` on `kafka-producer-perf-test`, the benchmark that comes with Kafka. */

import assert from "node:assert/strict";
import { mainClasses } from "../../tests/support/clients/kafka_tools.ts";
import { installedFolder } from "../../tests/support/clients/toolchain.ts";
import { bootstrapOf, type MeasuredBroker } from "../support/brokers.ts";
import { createTopic } from "../support/create_topic.ts";
import { output, touchMemory } from "../support/tools.ts";
import { DEFAULTS, FSYNC, KAAS } from "./figures.ts";
import { eachCluster, type Measure, Rows } from "./rows.ts";

const TOOL = "kafka-producer-perf-test";
const TOPIC = "perf";
const PARTITIONS = 6;
const RECORDS = 1_000_000;
const RECORD_BYTES = 1000;

export const producerPerf: Measure = async ({ tools, brokers, isSmall }) => {
  const rows = new Rows();
  const records = isSmall ? 1000 : RECORDS;
  if (!isSmall) await touchMemory(brokers.folder("memory"), 3 * 2 ** 30);
  await eachCluster(tools, [KAAS, FSYNC, DEFAULTS], async (column, [broker]) => {
    await createTopic(broker, TOPIC, PARTITIONS);
    await megabytesPerSecond(broker, records); // warms the broker up
    await output("sync", []);
    rows.add(column, { name: TOOL, unit: "MB/s" }, await megabytesPerSecond(broker, records));
  });
  const flags = loadFlags(RECORDS).join(" ");
  const note =
    `Kafka's own benchmark, with the Java client's defaults and a topic of ${PARTITIONS} partitions: \`${flags}\`.
One broker at a time, after one such run to warm up. The client has at most five requests in flight, with batches of 16 KiB,
so its rate depends on the time of a sync. On a slower machine, a trial gave kaas 0.6 to 0.7 times the rate of ${DEFAULTS}.`;
  return { title: TOOL, note, figures: rows.all };
};

function loadFlags(records: number): string[] {
  return ["--num-records", `${records}`, "--record-size", `${RECORD_BYTES}`, "--throughput", "-1"];
}

/** Runs the tool once. A megabyte has 10⁶ bytes here, whereas the tool's has 2²⁰. */
async function megabytesPerSecond(broker: MeasuredBroker, records: number): Promise<number> {
  // The heap and the collector that Kafka's script chooses.
  const jvm = ["-Xmx512m", "-XX:+UseG1GC", "-cp", `${installedFolder("kafka-tools")}/libs/*`];
  const target = ["--bootstrap-server", bootstrapOf([broker]), "--topic", TOPIC];
  const printed = await output("java", [...jvm, mainClasses[TOOL], ...target, ...loadFlags(records)]);
  const total = new RegExp(`^${records} records sent, ([\\d.]+) records/sec.* 99th`, "m").exec(printed);
  assert.ok(total !== null, `not all records were acknowledged:\n${printed}`);
  return Number(total[1]) * RECORD_BYTES / 1e6;
}
