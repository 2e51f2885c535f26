/** `kaas import-kafka DIR...`: makes a data folder from the log folders of stopped Kafka brokers. */

import { basename, dirname, join, resolve, sep } from "node:path";
import { importFolders } from "../../lib/admin/import_kafka/from_folders/import_folders.ts";
import { systemClock, systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import { dataFolderOf } from "../volume/data_folder.ts";
import { failureText, printReport } from "./report.ts";

export async function importFromFolders(
  context: CommandContext,
  sources: readonly string[],
  options: { readonly data?: string; readonly unclean?: true; readonly json?: true },
): Promise<void> {
  const data = await dataFolderOf(context, options);
  await context.giveUp("env", "net");
  const dataFolder = await realPath(data);
  for (const source of sources) {
    if (!(dataFolder + sep).startsWith(await realPath(source) + sep)) continue;
    throw new UsageError([`--data: ${data} is in Kafka's folder ${source}, expected a folder outside it`]);
  }
  let bar: ProgressBar | undefined;
  const report = await importFolders({
    disk: realDisk,
    clock: systemClock,
    random: systemRandom,
    sources,
    allowsUnclean: options.unclean === true,
    dataFolder: dataFolder.replaceAll(sep, "/"),
    onStart(totalBytes) {
      bar = new ProgressBar(context.terminal, systemClock, totalBytes);
      return bar.advance.bind(bar);
    },
  }).catch((error) => {
    throw new CommandFailure(failureText(error));
  }).finally(() => bar?.end());
  printReport(context, options, report, [
    "Start kaas with Kafka's settings, or its default retention of 7 days applies:",
    `  kaas broker --config server.properties --data ${data}`,
  ]);
}

/** Resolves the links in a path whose end may not exist yet. */
async function realPath(path: string): Promise<string> {
  const whole = resolve(path);
  if (dirname(whole) === whole) return whole;
  return await Deno.realPath(whole).catch(async () => join(await realPath(dirname(whole)), basename(whole)));
}
