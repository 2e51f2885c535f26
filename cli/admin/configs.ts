/** `kaas configs`: settings of topics, groups and brokers. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, withClusterOptions } from "./cluster_options.ts";

export function configsCommand(context: CommandContext) {
  return new Command("configs")
    .description("Show and change settings of topics, groups and brokers.")
    .addCommand(
      withClusterOptions(new Command("describe").description("Show non-default settings, or all with --all."))
        .option("--topic <TOPIC>", "settings of a topic (repeatable)", collect)
        .option("--group <GROUP>", "settings of a group (repeatable)", collect)
        .option("--broker <ID>", "settings of a broker (repeatable)", collect)
        .option("--all-brokers", "cluster-wide broker settings")
        .option("--all", "all settings, with the source of each value")
        .action(async (options) => {
          const { describe } = await import("./actions/configs_actions.ts");
          await describe(context, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("alter").description("Change settings. Changes apply immediately and persist."))
        .option("--topic <TOPIC>", "settings of a topic (repeatable)", collect)
        .option("--group <GROUP>", "settings of a group (repeatable)", collect)
        .option("--broker <ID>", "settings of a broker (repeatable)", collect)
        .option("--all-brokers", "for all brokers")
        .option("--set <NAME=VALUE>", "set a value (repeatable)", collect)
        .option("--delete <NAME>", "remove an override (repeatable)", collect)
        .option("--dry-run", "only validate, and say what the change would delete")
        .option("--yes", "do not ask, even if the change deletes records")
        .addHelpText(
          "after",
          "\n  kaas configs alter --topic orders --set retention.ms=3600000 --delete segment.bytes",
        )
        .action(async (options) => {
          const { alter } = await import("./actions/configs_actions.ts");
          await alter(context, options);
        }),
    );
}
