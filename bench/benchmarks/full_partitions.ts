/** What the successor of a killed broker reads before it has served all partitions, if those hold gigabytes. */

import { Command } from "@commander-js/extra-typings";
import { Lab } from "../../tests/labs/nfs/lab/lab.ts";
import { DATA, LabCluster } from "../../tests/labs/nfs/lab/lab_cluster.ts";
import { bootstrapOf, type Brokers, kaasCommand, withBrokers } from "../support/brokers.ts";
import { baselineFlag, numberFlag, roundsFlag } from "../support/flags.ts";
import { evictScript, findTools, kload, output, pause, secondsOf, type Tools } from "../support/tools.ts";

const RECORDS_PER_MB = 10;
const TIMEOUT_SECONDS = 900;

interface Load {
  readonly partitions: number;
  readonly megabytes: number;
  readonly rest: number;
}

/** One broker, on a local disk or in the NFS lab. */
interface Site {
  readonly address: string;
  /** Kills the broker, and starts another that has no segment in its page cache. */
  replace(): Promise<void>;
  /** Returns the broker's `/proc/PID/io`. */
  ioCounters(): Promise<string>;
}

export const fullPartitionsBenchmark = new Command("full-partitions")
  .description("Bulk writes to many partitions, and what a successor reads and how long it takes after SIGKILL")
  .addOption(numberFlag("--partitions <n>", "partitions", 50))
  .addOption(numberFlag("--megabytes <n>", "written to each partition", 40))
  .option("--rest <seconds>", "between the writes and the kill", Number, 70)
  .option("--nfs", "in the NFS lab; needs root")
  .addOption(roundsFlag())
  .addOption(baselineFlag())
  .action(async (flags) => {
    const tools = await findTools();
    console.log(
      "| broker | written MB/s | read by the successor, with its start, MB | until all are served, ms |\n|---|---|---|---|",
    );
    for (let round = 0; round < flags.rounds; round++) {
      for (const baseline of flags.baseline ? [undefined, flags.baseline] : [undefined]) {
        await using lab = flags.nfs ? await Lab.up({ clients: 1, memory: "2G" }) : null;
        const figures = await withBrokers(tools, async (brokers) => {
          const site = await (lab ? nfsSite(lab, baseline) : localSite(brokers, baseline));
          return await measure(tools, site, flags);
        });
        console.log(`| ${baseline ? "baseline" : "kaas"} | ${figures.map(Math.round).join(" | ")} |`);
      }
    }
  });

async function measure(tools: Tools, site: Site, { partitions, megabytes, rest }: Load): Promise<number[]> {
  const run = (scenario: string) =>
    kload(tools, site.address, `${scenario} --topic t --partitions ${partitions}`, TIMEOUT_SECONDS);
  const records = partitions * megabytes * RECORDS_PER_MB;
  const { mb_s } = await run(`produce --size ${1e6 / RECORDS_PER_MB} --records ${records} --linger 100ms`);
  await pause(rest * 1000);
  await site.replace();
  const seconds = await secondsOf(() => run(`latency --rate ${10 * partitions} --duration 200ms`));
  const [, readBytes] = /rchar: (\d+)/.exec(await site.ioCounters())!;
  return [mb_s, Number(readBytes) / 1e6, seconds * 1000];
}

async function localSite(brokers: Brokers, baseline?: string): Promise<Site> {
  const [broker] = await brokers.kaasCluster("kaas", 1, [], baseline ? [baseline, "broker"] : kaasCommand());
  return {
    address: bootstrapOf([broker]),
    async replace() {
      broker.kill();
      await output("sh", ["-c", evictScript(broker.dataFolder)]);
      await broker.restart();
    },
    ioCounters: () => Deno.readTextFile(`/proc/${broker.pid}/io`),
  };
}

async function nfsSite(lab: Lab, baseline?: string): Promise<Site> {
  const cluster = new LabCluster(lab);
  const [broker] = cluster.brokers;
  if (baseline) broker.command = [baseline];
  await broker.start();
  return {
    address: cluster.bootstrap,
    async replace() {
      await broker.stop("KILL");
      await broker.guest.sh(evictScript(DATA));
      await broker.start();
    },
    ioCounters: () => broker.guest.sh("cat /proc/$(cat /run/kaas.pid)/io"),
  };
}
