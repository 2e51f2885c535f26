/** `kaas snapshots`: create, list, delete and schedule snapshots. */

import { Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { commaSeparated, integerFrom, withClusterOptions } from "./cluster_options.ts";

const TOPICS_HELP = "comma-separated names, or prefixes such as 'pay*'";
const actions = () => import("./actions/snapshots_actions.ts");

export function snapshotsCommand(context: CommandContext) {
  return new Command("snapshots")
    .description("Create, list, delete and schedule snapshots.")
    .addCommand(
      withClusterOptions(
        new Command("create").description("Take a consistent snapshot on the volume, using hard links."),
      )
        .argument("[NAME]", "a name to use instead of the snapshot's ID")
        .option("--topics <TOPICS>", `${TOPICS_HELP} (default: the whole cluster)`, commaSeparated)
        .action(async (name, options) => await (await actions()).create(context, name ?? null, options)),
    )
    .addCommand(
      withClusterOptions(new Command("list").description("List snapshots, oldest first."))
        .action(async (options) => await (await actions()).list(context, options)),
    )
    .addCommand(
      withClusterOptions(new Command("delete").description("Delete snapshots. Topics and clones keep their records."))
        .argument("<SNAPSHOT...>", "IDs or names")
        .option("--yes", "do not ask for confirmation")
        .action(async (snapshots, options) => await (await actions()).deleteSnapshots(context, snapshots, options)),
    )
    .addCommand(
      withClusterOptions(new Command("schedule").description("Show or change the schedule of snapshots."))
        .option("--every <DURATION>", "time between snapshots, such as 15m, 1h or 1d")
        .option("--keep <N>", "how many scheduled snapshots to keep", integerFrom(1))
        .option("--topics <TOPICS>", `${TOPICS_HELP}; '' for the whole cluster`, commaSeparated)
        .addOption(new Option("--off", "take no more snapshots").conflicts("every"))
        .option("--yes", "do not ask for confirmation if --keep deletes snapshots")
        .addHelpText("after", "\n  kaas snapshots schedule --every 1h --keep 24")
        .action(async (options) => await (await actions()).schedule(context, options)),
    );
}
