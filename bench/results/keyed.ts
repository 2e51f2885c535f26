/** The sections of `bench/results.md` on keyed load, where each request has a small batch for each of many partitions. */

import { Lab } from "../../tests/labs/nfs/lab/lab.ts";
import { LabCluster } from "../../tests/labs/nfs/lab/lab_cluster.ts";
import { startKafkaBeside } from "../benchmarks/nfs.ts";
import { bootstrapOf } from "../support/brokers.ts";
import { kload, touchMemory } from "../support/tools.ts";
import { DEFAULTS, KAAS } from "./figures.ts";
import { eachCluster, type Measure, Rows } from "./rows.ts";

/** Flags of kload. Its records go round the partitions, as records with many keys do. */
export const KEYED = "--producers 8 --linger 5ms";
/** Spans several write-backs. */
const RUN_SECONDS = 25;
const PROBE_SECONDS = 3;
const P99_LIMIT_MS = 100;

function keyedLoad(partitions: number, rate: number, seconds: number): string {
  return `latency ${KEYED} --topic keyed-${partitions} --partitions ${partitions} --rate ${rate} --duration ${seconds}s`;
}

export const keyed: Measure = async ({ tools, brokers, isSmall }) => {
  const rows = new Rows();
  if (!isSmall) await touchMemory(brokers.folder("memory"), 3 * 2 ** 30);
  await eachCluster(tools, [KAAS, DEFAULTS], async (column, members) => {
    const run = (load: string) => kload(tools, bootstrapOf(members), load);
    const seconds = (full: number) => isSmall ? 0.1 : full;
    const latencyAt = async (partitions: number) => {
      await run(keyedLoad(partitions, 10_000, seconds(2)));
      const { ack_ms } = await run(keyedLoad(partitions, 10_000, seconds(RUN_SECONDS)));
      rows.add(column, { name: "Latency, median", unit: "ms", partitions }, ack_ms.p50);
      rows.add(column, { name: "Latency, p99", unit: "ms", partitions }, ack_ms.p99);
    };
    const followed = (partitions: number, full: number) =>
      run(`e2e ${KEYED} --mode group --partitions ${partitions} --rate 10000 --duration ${seconds(full)}s`);
    const transactions = (full: number) =>
      run(`txn --partitions 100 --records-per-txn 100 --producers 4 --duration ${seconds(full)}s`);

    await followed(100, 10);
    for (const partitions of [1, 100, 1000]) await latencyAt(partitions);
    const { e2e_ms } = await followed(1000, RUN_SECONDS);
    rows.add(column, { name: "To a consumer group, p99", unit: "ms", partitions: 1000 }, e2e_ms.p99);
    await transactions(4);
    const { txns_s } = await transactions(12);
    rows.add(column, { name: "Transactions of 4 producers", unit: "/s", partitions: 100 }, txns_s);
    // Last, so that the other loads do not pay for these partitions. Kafka refuses to create so many at once.
    if (!isSmall && column === KAAS) await latencyAt(10_000);
  });
  const note = `One broker at a time. Eight producers with \`linger.ms=5\` spread 10,000 records/s of 1,000 bytes ` +
    `evenly over the partitions, for ${RUN_SECONDS} s. Each transaction writes to all its 100 partitions.`;
  return { title: "Keyed load", note, figures: rows.all };
};

export const keyedRate: Measure = async ({ tools, brokers, isSmall }) => {
  const rows = new Rows();
  const partitions = isSmall ? 10 : 1000;
  if (!isSmall) await touchMemory(brokers.folder("memory"), 4 * 2 ** 30);
  await eachCluster(tools, [KAAS, DEFAULTS], async (column, members) => {
    const run = async (rate: number, seconds: number) => {
      const load = keyedLoad(partitions, rate, isSmall ? 0.05 : seconds);
      const { ack_ms } = await kload(tools, bootstrapOf(members), load);
      console.error(`${column}: ${rate} records/s for ${seconds} s: p99 ${ack_ms.p99} ms`);
      return ack_ms;
    };
    await run(5000, 8);
    rows.add(column, { name: "Latency at 1,000/s, median", unit: "ms", partitions }, (await run(1000, 5)).p50);
    const rate = await highestRate(async (rate, seconds) => (await run(rate, seconds)).p99 < P99_LIMIT_MS);
    rows.add(column, { name: `Highest rate with p99 under ${P99_LIMIT_MS} ms`, unit: "records/s", partitions }, rate);
  });
  const note = `The keyed load at other rates. The highest rate held for ${RUN_SECONDS} s. ` +
    "One pause of the machine can fail a rate, so this figure can differ twofold or more between runs.";
  return { title: "Highest keyed rate", note, figures: rows.all };
};

/** Bisects with short runs, and then lowers the rate in growing steps until a long run holds. Returns records/s, or 0. */
async function highestRate(holds: (rate: number, seconds: number) => Promise<boolean>): Promise<number> {
  let low = 500;
  for (let high = 256_000; high / low > 1.15;) {
    const rate = Math.round(Math.sqrt(low * high));
    if (await holds(rate, PROBE_SECONDS)) low = rate;
    else high = rate;
  }
  for (const share of [0.95, 0.75, 0.5, 0.2]) {
    const rate = Math.round(share * low);
    if (await holds(rate, RUN_SECONDS)) return rate;
  }
  return 0;
}

export const keyedNfs: Measure = async ({ tools, isSmall }) => {
  const rows = new Rows();
  await using lab = await Lab.up({ clients: 1, memory: "2G" });
  const [broker] = new LabCluster(lab).brokers;
  const writes = async () => {
    const counts = await broker.guest.operations();
    return (counts.get("WRITE") ?? 0) + (counts.get("COMMIT") ?? 0);
  };
  const measure = async (column: string, port: number) => {
    for (const partitions of isSmall ? [2] : [1, 200]) {
      const load = `latency --topic keyed-${partitions} --partitions ${partitions} --rate 300`;
      const run = (seconds: number) =>
        kload(tools, `${broker.host}:${port}`, `${load} --duration ${isSmall ? 0.3 : seconds}s`);
      await run(4);
      await lab.delay(4);
      const before = await writes();
      const { ack_ms, seconds } = await run(partitions === 1 ? 8 : RUN_SECONDS);
      const writeRate = Math.round((await writes() - before) / seconds);
      rows.add(column, { name: "Latency, median", unit: "ms", partitions }, ack_ms.p50);
      rows.add(column, { name: "WRITE and COMMIT calls", unit: "a second", partitions }, writeRate);
      await lab.delay(0);
    }
  };
  await broker.start();
  await measure(KAAS, broker.port);
  await broker.stop("TERM");
  await startKafkaBeside(broker, tools, "default");
  await measure(DEFAULTS, 9000);
  const note = "In the same lab, with 4 ms added to each round trip. One producer spreads 300 records/s evenly.";
  return { title: "Keyed load on NFS", note, figures: rows.all };
};
