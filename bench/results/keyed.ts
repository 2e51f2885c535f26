/** The sections of `bench/results.md` on keyed load, where each request has a small batch for each of many partitions. */

import { Lab } from "../../tests/labs/nfs/lab/lab.ts";
import { LabCluster } from "../../tests/labs/nfs/lab/lab_cluster.ts";
import { kload, touchMemory } from "../support/tools.ts";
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
    const partitionCounts = column === KAAS && !isSmall ? [100, 1000, 10_000] : [100, 1000];
    await compare({ tools, clusters: { [column]: members }, loads: partitionCounts.map(keyedLoad), isSmall, rows });
  });
  const note = `One broker at a time. Eight producers with \`linger.ms=5\` spread 10,000 records/s of 1,000 bytes ` +
    `evenly over the partitions. A round takes ${RUN_SECONDS} s, or 3 s in the warm-up.`;
  return { title: "Keyed load", note, figures: rows.all };
};

export const keyedNfs: Measure = async ({ tools, isSmall }) => {
  const rows = new Rows();
  await using lab = await Lab.up({ clients: 1, memory: "2G" });
  const [broker] = new LabCluster(lab).brokers;
  const writes = async () => {
    const counts = await broker.guest.operations();
    return (counts.get("WRITE") ?? 0) + (counts.get("COMMIT") ?? 0);
  };
  await broker.start();
  for (const partitions of isSmall ? [2] : [1, 200]) {
    const load = `latency --topic keyed-${partitions} --partitions ${partitions} --rate 300`;
    const run = (seconds: number) =>
      kload(tools, `${broker.host}:${broker.port}`, `${load} --duration ${isSmall ? 0.3 : seconds}s`);
    await run(4);
    await lab.delay(4);
    const before = await writes();
    const { ack_ms, seconds } = await run(partitions === 1 ? 8 : RUN_SECONDS);
    const writeRate = Math.round((await writes() - before) / seconds);
    rows.add(KAAS, { name: "Latency, median", unit: "ms", partitions }, ack_ms.p50);
    rows.add(KAAS, { name: "WRITE and COMMIT calls", unit: "a second", partitions }, writeRate);
    await lab.delay(0);
  }
  const note =
    `NFS 4.1 with Linux's default options, in the [lab](../tests/labs/nfs/lab/README.md), whose guests have one core and very
slow system calls. Each round trip takes 4 ms longer. One producer spreads 300 records/s evenly.`;
  return { title: "Keyed load on NFS", note, figures: rows.all };
};
