/** `kaas groups`: groups of all types, their lag, and their offsets. */

import { Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, integerFrom, withClusterOptions } from "./cluster_options.ts";

export function groupsCommand(context: CommandContext) {
  return new Command("groups")
    .description("List, describe and delete consumer, share and streams groups, and reset their offsets.")
    .addCommand(
      withClusterOptions(new Command("list").description("List the groups of all brokers."))
        .option("--state <STATE>", "only groups in this state, such as Stable or Empty (repeatable)", collect)
        .option("--type <TYPE>", "only classic, consumer, share or streams groups")
        .action(async (options) => {
          const { list } = await import("./actions/groups_actions.ts");
          await list(context, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("describe").description("Show members, offsets and lag."))
        .argument("<GROUP...>", "ids of groups")
        .addHelpText("after", "\n  kaas groups describe billing\n  kaas groups describe billing --json")
        .action(async (groups, options) => {
          const { describe } = await import("./actions/groups_actions.ts");
          await describe(context, groups, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("reset-offsets").description("Reset the offsets of a group without members."))
        .argument("<GROUP>", "id of the group")
        .option("--topic <TOPIC[:P,P]>", "topic, or some of its partitions (repeatable)", collect)
        .option("--all-topics", "all topics that the group has offsets for")
        .addOption(new Option("--to-earliest", "to the first record"))
        .addOption(new Option("--to-latest", "to the end of the log"))
        .addOption(new Option("--to-current", "to the committed offset"))
        .addOption(new Option("--to-offset <N>", "to this offset").argParser(integerFrom(0)))
        .addOption(
          new Option("--shift-by <N>", "by N records, backwards if negative")
            .argParser(integerFrom(Number.MIN_SAFE_INTEGER)),
        )
        .addOption(
          new Option("--to-datetime <TIME>", 'to the first record at or after 2026-01-31T12:00:00Z, or "10m ago"'),
        )
        .addOption(new Option("--by-duration <DURATION>", "to the first record of the last 90m, 1d or PT1H30M"))
        .addOption(new Option("--from-file <CSV>", "to the offsets in a file of TOPIC,PARTITION,OFFSET lines"))
        .option("--execute", "commit the new offsets (default: dry run)")
        .option("--export", "print TOPIC,PARTITION,OFFSET lines for --from-file")
        .addHelpText(
          "after",
          `
Out-of-range offsets are clamped to the start or end of the log. Without --execute nothing is changed.

  kaas groups reset-offsets billing --topic orders --to-earliest
  kaas groups reset-offsets billing --topic orders:0,1 --shift-by -100 --execute
  kaas groups reset-offsets billing --all-topics --to-current --export > offsets.csv`,
        )
        .action(async (group, options) => {
          const { resetOffsets } = await import("./actions/reset_offsets.ts");
          await resetOffsets(context, group, options);
        }),
    )
    .addCommand(
      withClusterOptions(
        new Command("redrive").description("Send the dead letters of a share group back to their topics."),
      )
        .argument("<GROUP>", "id of the group")
        .option("--execute", "write the records (default: dry run)")
        .option(
          "--trust-copies",
          "if a record is gone or aborted, send the dead letter's own copy, which may be forged",
        )
        .addHelpText(
          "after",
          "\nEvery consumer of those topics sees the records again. A second run sends only newer dead letters." +
            "\n" +
            "\n  kaas groups redrive workers --execute",
        )
        .action(async (group, options) => {
          const { redriveDeadLetters } = await import("./actions/groups_actions.ts");
          await redriveDeadLetters(context, group, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("delete").description("Delete groups without members, and their offsets."))
        .argument("<GROUP...>", "ids of groups")
        .action(async (groups, options) => {
          const { deleteGroups } = await import("./actions/groups_actions.ts");
          await deleteGroups(context, groups, options);
        }),
    )
    .addCommand(
      withClusterOptions(
        new Command("delete-offsets").description("Delete the offsets that a group has committed for topics."),
      )
        .argument("<GROUP>", "id of the group")
        .requiredOption("--topic <TOPIC[:P,P]>", "topic, or some of its partitions (repeatable)", collect)
        .action(async (group, options) => {
          const { deleteOffsets } = await import("./actions/groups_actions.ts");
          await deleteOffsets(context, group, options);
        }),
    );
}
