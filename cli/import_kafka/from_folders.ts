/** `kaas import-kafka DIR...`: makes a data folder from the log folders of stopped Kafka brokers. */

import { sep } from "node:path";
import { importFolders } from "../../lib/admin/import_kafka/from_folders/import_folders.ts";
import { liftedRetentionLines } from "../../lib/admin/operations/restore_text.ts";
import { systemClock, systemRandom } from "../../lib/base/clock.ts";
import { CommandFailure, UsageError } from "../../lib/base/command_errors.ts";
import { withState } from "../admin/volume_state.ts";
import type { CommandContext } from "../command_context.ts";
import { ProgressBar } from "../progress_bar.ts";
import { dataFolderOf } from "../volume/data_folder.ts";
import { realPath } from "../volume/real_path.ts";
import { failureText, printReport } from "./report.ts";

export async function importFromFolders(
  context: CommandContext,
  sources: readonly string[],
  options: { readonly data?: string; readonly unclean?: true; readonly json?: true; readonly acls: boolean },
): Promise<void> {
  const data = await dataFolderOf(context, options);
  await context.giveUp("env", "net");
  const dataFolder = await realPath(data);
  for (const source of sources) {
    if (!(dataFolder + sep).startsWith(await realPath(source) + sep)) continue;
    throw new UsageError([`--data: ${data} is in Kafka's folder ${source}, expected a folder outside it`]);
  }
  let bar: ProgressBar | undefined;
  const report = await withState(context, dataFolder.replaceAll(sep, "/"), (state) =>
    importFolders({
      ...state,
      random: systemRandom,
      sources,
      allowsUnclean: options.unclean === true,
      mayServeOpenly: !options.acls,
      onStart(totalBytes) {
        bar = new ProgressBar(context.terminal, systemClock, totalBytes);
        return bar.advance.bind(bar);
      },
    }).catch((error) => {
      throw new CommandFailure(failureText(error));
    })).finally(() => bar?.end());
  printReport(context, options, report, [
    ...report.unlimited.length === 0 ? [] : [
      "These topics keep all records, since their retention time is not in the folders. To use that of kaas's brokers:",
      ...report.unlimited.map((topic) => `  kaas topics alter ${topic} --delete retention.ms`),
    ],
    ...liftedRetentionLines(report.retention),
    "Start kaas with Kafka's settings:",
    `  kaas broker --config server.properties --data ${data}`,
  ]);
}
