/** The section of `bench/results.md` on keyed load, where each request has a small batch for each of many partitions. */

import { touchMemory } from "../support/tools.ts";
import { compare, type Load } from "./comparison.ts";
import { DEFAULTS, KAAS } from "./figures.ts";
import { eachCluster, type Measure, Rows } from "./rows.ts";

/** Flags of kload. Its records go round the partitions, as records with many keys do. */
export const KEYED = "--producers 8 --linger 5ms";
/** Spans several write-backs. */
const RUN_SECONDS = 25;

function keyedLoad(partitions: number): Load {
  return {
    scenario:
      `latency ${KEYED} --topic keyed-${partitions} --keep --partitions ${partitions} --rate 10000 --duration 3s`,
    whenWarm: `--duration ${RUN_SECONDS}s`,
    partitions,
    figures: [["Latency, median", "ms", "ack_ms.p50"], ["Latency, p99", "ms", "ack_ms.p99"]],
  };
}

export const keyed: Measure = async ({ tools, brokers, isSmall }) => {
  const rows = new Rows();
  if (!isSmall) await touchMemory(brokers.folder("memory"), 6 * 2 ** 30);
  await eachCluster(tools, [KAAS, DEFAULTS], async (column, members) => {
    // Kafka refuses to create 10,000 partitions at once.
    const partitionCounts = isSmall ? [100, 1000] : [100, 1000, 9000];
    await compare({ tools, clusters: { [column]: members }, loads: partitionCounts.map(keyedLoad), isSmall, rows });
  });
  const note = `One broker at a time. Eight producers with \`linger.ms=5\` spread 10,000 records/s of 1,000 bytes ` +
    `evenly over the partitions. A round takes ${RUN_SECONDS} s, or 3 s in the warm-up.`;
  return { title: "Keyed load", note, figures: rows.all };
};
