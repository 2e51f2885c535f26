/** `kaas admin import-kafka`: makes a data folder from the log folders of stopped Kafka brokers. */

import { basename, dirname, join, resolve, sep } from "node:path";
import { Command } from "@commander-js/extra-typings";
import type { ImportReport } from "../../lib/admin/import_kafka/import_kafka.ts";
import { systemClock, systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { counted } from "../../lib/base/counted.ts";
import { KafkaError } from "../../lib/base/errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { DiskError } from "../../lib/volume/disk/disk.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { table } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import { sizeText } from "../text_table.ts";
import { dataFolderOf } from "./data_folder.ts";

/** Creates the command. */
export function importKafkaCommand({ terminal, environment, giveUp }: CommandContext) {
  return new Command("import-kafka")
    .description("Copy topics, records, settings and committed offsets from the folders of stopped Kafka brokers.")
    .argument("<DIR...>", "the log folders of all brokers; they are only read")
    .option("--data <DIR>", "new or empty data folder (default: ./data; environment: KAAS_DATA)")
    .option("--unclean", "also read the folders of crashed brokers, or snapshots of running ones")
    .option("--json", "print the result as JSON")
    .addHelpText("after", "\nExits with 1 if records or offsets are missing.")
    .action(async (sources, { unclean = false, json, ...options }) => {
      const data = await dataFolderOf({ environment }, options);
      const { importKafka } = await import("../../lib/admin/import_kafka/import_kafka.ts");
      const { ImportError } = await import("../../lib/admin/import_kafka/log_folders.ts");
      await giveUp("env", "net");
      const dataFolder = await realPath(data);
      for (const source of sources) {
        if (!(dataFolder + sep).startsWith(await realPath(source) + sep)) continue;
        throw new UsageError([`--data: ${data} is in Kafka's folder ${source}, expected a folder outside it`]);
      }
      let bar: ProgressBar | undefined;
      const report = await importKafka({
        disk: realDisk,
        clock: systemClock,
        random: systemRandom,
        sources,
        allowsUnclean: unclean,
        dataFolder: dataFolder.replaceAll(sep, "/"),
        onStart(totalBytes) {
          bar = new ProgressBar(terminal, systemClock, totalBytes);
          return bar.advance.bind(bar);
        },
      }).catch((error) => {
        const isExpected = [ImportError, DiskError, KafkaError].some((kind) => error instanceof kind);
        throw isExpected ? new CommandFailure(errorText(error, { forPeople: true })) : error;
      }).finally(() => bar?.end());
      terminal.out(json ? `${JSON.stringify(report, null, 2)}\n` : shown(report, data));
      if (report.missing.length > 0) throw new CommandFailure("the import is not complete");
    });
}

/** Resolves the links in a path whose end may not exist yet. */
async function realPath(path: string): Promise<string> {
  const whole = resolve(path);
  if (dirname(whole) === whole) return whole;
  return await Deno.realPath(whole).catch(async () => join(await realPath(dirname(whole)), basename(whole)));
}

function shown({ topics, groups, missing, notes }: ImportReport, data: string): string {
  return [
    table(["TOPIC", "#PARTITIONS", "#SIZE"], topics.map((one) => [one.topic, one.partitions, sizeText(one.bytes)])),
    `Imported ${counted(topics.length, "topic")} and the offsets of ${counted(groups, "group")}.`,
    ...notes,
    ...missing,
    "Start kaas with Kafka's settings, or its default retention of 7 days applies:",
    `  kaas broker --config server.properties --data ${data}\n`,
  ].join("\n");
}
