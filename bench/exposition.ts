/**
 * Compares the writer of `/metrics` with prom-client, on 12 series for each of 10,000 partitions:
 *
 *     deno run -A --no-lock bench/exposition.ts
 */

import { yieldToEventLoop } from "../lib/base/clock.ts";
import { metricsResponse } from "../lib/base/observability/exposition.ts";
import { Labels, metricBuilders } from "../lib/base/observability/metric.ts";

// A variable keeps it out of the lock file.
const peer = "npm:prom-client@15.1.3";
const { Gauge, register } = (await import(peer)).default;

const ROUNDS = 11;
const names = Array.from({ length: 12 }, (_, at) => `kafka_topic_partition_metric_${at}`);
const rows = Array.from({ length: 10_000 }, (_, at) => new Labels({ topic: `topic-${at % 100}`, partition: at }));
const gauges = names.map((name) => new Gauge({ name, help: name, labelNames: ["topic", "partition"] }));

function update(gauge: (typeof gauges)[number]): void {
  for (const { pairs } of rows) gauge.set(pairs, 123_456);
}

const writers = {
  async "kaas"() {
    const { gauge } = metricBuilders(rows, (labels) => labels);
    const metrics = names.values().map((name) => gauge(name, name, () => 123_456));
    await metricsResponse(metrics, null).body!.pipeTo(new WritableStream());
  },
  async "prom-client"() {
    gauges.forEach(update);
    new TextEncoder().encode(await register.metrics());
  },
  async "prom-client, yielding after each metric"() {
    for (const gauge of gauges) {
      update(gauge);
      new TextEncoder().encode(await register.getSingleMetricAsString(gauge.name));
      await yieldToEventLoop();
    }
  },
};

/** Returns the time of `write`, and the longest time for which no timer ran, in ms. */
async function timed(write: () => Promise<void>): Promise<number[]> {
  const startMs = performance.now();
  let tickMs = startMs;
  let stallMs = 0;
  const tick = () => {
    stallMs = Math.max(stallMs, performance.now() - tickMs);
    tickMs = performance.now();
  };
  const timer = setInterval(tick, 1);
  await write();
  clearInterval(timer);
  tick();
  return [tickMs - startMs, stallMs];
}

console.log("| Median, ms | Writing | Longest stall of the event loop |\n|---|---:|---:|");
for (const [name, write] of Object.entries(writers)) {
  const runs = await Array.fromAsync({ length: ROUNDS }, () => timed(write));
  const medians = [0, 1].map((at) => runs.map((run) => run[at]).sort((a, b) => a - b)[ROUNDS >> 1].toFixed(0));
  console.log(`| ${name} | ${medians.join(" | ")} |`);
}
