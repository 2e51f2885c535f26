/**
 * What an import from a running Apache Kafka costs.
 *
 * Copies topics of large and of small batches, beside `kcat` doing the same work: it verifies the checksums, and writes
 * the topic into a file on the same volume, which is then synced. Then times the cut-over of many partitions into a
 * running kaas, after a follower has caught up.
 */

import { Command } from "@commander-js/extra-typings";
import { ImportProcess } from "../../tests/support/processes/import_process.ts";
import { requireTools } from "../../tests/support/processes/required_tools.ts";
import { Brokers, type MeasuredBroker } from "../support/brokers.ts";
import { numberFlag, roundsFlag } from "../support/flags.ts";
import { findTools, kload, median, output, pause } from "../support/tools.ts";

const RECORD_BYTES = 1000;
/** The least speed that the import should have, relative to kcat. */
const TARGET_RATIO = 0.8;

function row(name: string, values: readonly number[], digits = 0): void {
  const [middle, least, most] = [median(values), Math.min(...values), Math.max(...values)].map((one) =>
    one.toFixed(digits)
  );
  console.log(`| ${name} | ${middle} | ${least}–${most} |`);
}

async function seconds(run: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await run();
  return (performance.now() - startMs) / 1000;
}

/** Runs an import to its end. Resolves to its peak resident memory in MB. */
async function runImport({ port }: MeasuredBroker, folder: string, flags: string): Promise<number> {
  const running = new ImportProcess({ port, folder }, flags);
  let peakMb = 0;
  while (await Promise.race([running.ended, pause(50)]) === undefined) {
    const status = await Deno.readTextFile(`/proc/${running.pid}/status`).catch(() => "");
    peakMb = Math.max(peakMb, Number(/VmHWM:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1000);
  }
  if (await running.ended !== 0) throw new Error(running.err);
  return peakMb;
}

export const importBenchmark = new Command("import")
  .description("An import from Apache Kafka beside kcat, its memory, and the cut-over of many partitions")
  .addOption(numberFlag("--gigabytes <n>", "size of the largest topic", 4))
  .addOption(numberFlag("--partitions <n>", "partitions of the cut-over", 1000))
  .addOption(roundsFlag())
  .action(async ({ gigabytes, partitions, rounds }) => {
    requireTools("bench", ["kcat"]);
    const tools = await findTools();
    const brokers = await Brokers.open(tools);
    const repeated = <T>(run: (round: number) => Promise<T>) => Array.fromAsync({ length: rounds }, (_, at) => run(at));
    try {
      const kafka = await brokers.kafka("kafka", "default");
      const address = `127.0.0.1:${kafka.port}`;
      const fill = (topic: string, megabytes: number, flags: string) => {
        const records = Math.round(megabytes * 1e6 / RECORD_BYTES);
        return kload(
          tools,
          address,
          `produce --topic ${topic} --size ${RECORD_BYTES} --records ${records} ${flags}`,
          900,
        );
      };
      console.log("| | median | range |\n|---|---:|---:|");

      const loads = [
        { topic: "large", megabytes: 1000 * gigabytes, flags: "--linger 20ms" },
        { topic: "quarter", megabytes: 250 * gigabytes, flags: "--linger 20ms" },
        { topic: "small-batches", megabytes: 50 * gigabytes, flags: "--batch-bytes 1500" },
      ];
      for (const { topic, megabytes, flags } of loads) {
        await fill(topic, megabytes, flags);
        const results = await repeated(async () => {
          const folder = brokers.folder("copy");
          await Deno.mkdir(folder, { recursive: true });
          const file = `${folder}/records`;
          const reading = `kcat -b ${address} -C -e -q -t ${topic} -X fetch.wait.max.ms=10 -X check.crcs=true`;
          const kcatS = await seconds(() => output("sh", ["-c", `${reading} >"$0" && sync "$0"`, file]));
          if ((await Deno.stat(file)).size < megabytes * 1e6) throw new Error(`kcat has not read all of ${topic}`);
          await Deno.remove(file);
          let peakMb = 0;
          const importS = await seconds(async () =>
            peakMb = await runImport(kafka, folder, `--sample --topics ${topic}`)
          );
          await Deno.remove(folder, { recursive: true });
          return { kcatS, importS, peakMb };
        });
        const name = `${topic}, ${megabytes} MB`;
        row(`${name}: kcat copies, MB/s`, results.map(({ kcatS }) => megabytes / kcatS));
        row(`${name}: the import copies, MB/s`, results.map(({ importS }) => megabytes / importS));
        row(`${name}: ratio (target: ${TARGET_RATIO})`, results.map(({ kcatS, importS }) => kcatS / importS), 2);
        row(`${name}: the import's peak memory, MB`, results.map(({ peakMb }) => peakMb));
      }

      await fill("many", partitions / 10, `--partitions ${partitions}`);
      const cutOvers = await repeated(async (round) => {
        const { dataFolder } = await brokers.kaas(`kaas-${round}`);
        await using follower = new ImportProcess(
          { port: kafka.port, folder: dataFolder },
          "--follow --json --topics many",
        );
        await follower.untilUpToDate(partitions);
        return await seconds(() => runImport(kafka, dataFolder, "--topics many"));
      });
      row(`Cut-over of ${partitions} partitions, s`, cutOvers, 1);
    } finally {
      await brokers.stop();
    }
  });
