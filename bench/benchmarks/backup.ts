/**
 * Backup and restore with SeaweedFS on this machine, beside `rclone copy` of the same segments to the same server.
 *
 * The topic needs its space once for the broker, and once more for each copy in each round.
 */

import { Command } from "@commander-js/extra-typings";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { WireClient } from "../../tests/support/brokers/wire_broker.ts";
import { RawClient } from "../../tests/support/clients/raw_client.ts";
import { admin } from "../../tests/support/processes/admin.ts";
import {
  type BrokerOptions,
  type BrokerProcess,
  kaasCommand,
  startBroker,
  until,
} from "../../tests/support/processes/broker_process.ts";
import { S3Server, s3Tool } from "../../tests/support/processes/s3_server.ts";
import { numberFlag, roundsFlag } from "../support/flags.ts";
import { median, output } from "../support/tools.ts";

interface Flags {
  readonly gigabytes: number;
  readonly rounds: number;
  readonly withoutRclone?: boolean;
}

async function seconds(work: () => Promise<unknown>): Promise<number> {
  await output("sync", []);
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1000;
}

function megabytes({ pid }: BrokerProcess, field: "VmRSS" | "VmHWM"): number {
  return parseInt(Deno.readTextFileSync(`/proc/${pid()}/status`).split(`${field}:`)[1]) * 1024 / 1e6;
}

async function withBroker<T>(options: BrokerOptions, use: (broker: BrokerProcess) => Promise<T>): Promise<T> {
  const broker = await startBroker(options);
  return await use(broker).finally(() => broker.terminate());
}

/** Writes three partitions, in batches of 16 records of 1,000 random bytes. */
async function fill({ port }: BrokerProcess, gb: number): Promise<void> {
  const records = Array.from({ length: 16 }, () => ({ value: crypto.getRandomValues(new Uint8Array(1000)) }));
  const batch = buildBatch({ timestamp: Date.now(), records });
  await admin("topics create t --partitions 3", { port });
  await Promise.all(Array.from({ length: 12 }, async (_, i) => {
    using client = await RawClient.connect(port);
    for (let bytes = 0; bytes < gb * 1e9 / 12; bytes += batch.length) {
      await new WireClient(client).append("t", batch, { partition: i % 3 });
    }
  }));
}

/** Resolves to the seconds from the start of the command to the first record. */
async function restore(url: string, dataFolder: string): Promise<number> {
  const [program, ...args] = kaasCommand().slice(0, -1);
  let broker: BrokerProcess | undefined;
  return await seconds(async () => {
    await output(program, [...args, "admin", "restore", url, "--data", dataFolder, "--yes"]);
    broker = await startBroker({ dataFolder });
    using client = await RawClient.connect(broker.port);
    await until(async () => Boolean((await new WireClient(client).fetch("t", 0)).records?.length), "the first record");
  }).finally(() => broker?.stop());
}

async function measure(s3: S3Server, folder: string, flags: Flags): Promise<string> {
  const gb = flags.gigabytes;
  const dataFolder = `${folder}/${gb}`;
  await withBroker({ dataFolder }, (broker) => fill(broker, gb));
  const rounds: number[][] = [];
  for (let round = 0; round < flags.rounds; round++) {
    const url = `${s3.url}/${gb}-${round}`;
    const remote = `:s3,provider=SeaweedFS,env_auth,endpoint='${s3.endpoint}':backups/rclone-${gb}-${round}`;
    const rclone = flags.withoutRclone
      ? NaN
      : await seconds(() => output(s3Tool("rclone")!, ["-q", "copy", `${dataFolder}/t`, remote]));
    const settings = { "backup.url": url, "backup.interval.ms": "0" };
    const [kaas, ...rest] = await withBroker({ dataFolder, settings }, async (broker) => {
      const before = megabytes(broker, "VmRSS");
      const took = await seconds(() => admin("backup run", broker));
      return [took, megabytes(broker, "VmHWM") - before, (await admin("backup run", broker)).uploadedBytes];
    });
    rounds.push([
      gb * 1000 / kaas,
      gb * 1000 / rclone,
      rclone / kaas,
      ...rest,
      await restore(url, `${dataFolder}-${round}`),
    ]);
  }
  await Deno.remove(dataFolder, { recursive: true });
  return `| ${gb} | ${
    rounds[0].map((_, at) => Number(median(rounds.map((one) => one[at])).toPrecision(3)).toString().replace("NaN", "–"))
      .join(" | ")
  } |`;
}

export const backupBenchmark = new Command("backup")
  .description("A backup to SeaweedFS beside rclone, its memory, and the time from a restore to the first record")
  .addOption(numberFlag("--gigabytes <n>", "size of the topic", 1))
  .addOption(roundsFlag())
  .option("--without-rclone", "leave rclone out")
  .action(async (flags) => {
    const executable = Deno.env.get("KAAS_BENCH_KAAS");
    if (executable) Deno.env.set("KAAS_TEST_COMMAND", `${executable} broker`);
    await using cleanup = new AsyncDisposableStack();
    const folder = await Deno.makeTempDir({ dir: Deno.env.get("KAAS_BENCH_DIR"), prefix: "kaas-bench-" });
    cleanup.defer(() => Deno.remove(folder, { recursive: true }));
    const s3 = cleanup.use(await S3Server.start(folder));
    for (const [name, value] of Object.entries(s3.environment)) Deno.env.set(name, value);
    console.log(
      "| GB | kaas MB/s | rclone MB/s | ratio | more memory MB | idle upload bytes | restore to first record s |",
    );
    console.log("|---|---|---|---|---|---|---|");
    console.log(await measure(s3, folder, flags));
  });
