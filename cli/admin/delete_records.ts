/** `kaas delete-records`: removes the records at the beginning of partitions. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { withClusterOptions } from "./cluster_options.ts";

export function deleteRecordsCommand(context: CommandContext) {
  return withClusterOptions(new Command("delete-records").description("Delete the records before an offset."))
    .option("--topic <TOPIC[:P,P]>", "topic, or some of its partitions")
    .option(
      "--before-offset <N|end>",
      "first offset to keep; end deletes all records. Refused for a topic that is only compacted",
    )
    .option("--from-file <JSON>", `partitions and offsets in kafka-delete-records format: {"partitions": [...]}`)
    .option("--yes", "do not ask for confirmation")
    .addHelpText("after", "\n  kaas delete-records --topic orders:0 --before-offset 1000")
    .action(async (options) => {
      const { deleteRecords } = await import("./actions/delete_records_action.ts");
      await deleteRecords(context, options);
    });
}
