/** `kaas transactions`: lists the cluster's transactions, and finds and aborts hanging ones. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, integerFrom, secondsFrom, withClusterOptions } from "./cluster_options.ts";

export function transactionsCommand(context: CommandContext) {
  return new Command("transactions")
    .description("List, describe and abort transactions, and find hanging transactions.")
    .addCommand(
      withClusterOptions(new Command("list").description("List the transactional ids of all coordinators."))
        .option("--state <STATE>", "only those in this state, such as Ongoing (repeatable)", collect)
        .option("--producer-id <ID>", "only those of this producer (repeatable)", collect)
        .option("--longer-than <DURATION>", "only transactions open for longer than this", secondsFrom(0))
        .option("--id-pattern <REGEX>", "only ids that fully match this regular expression")
        .action(async (options) => {
          const { list } = await import("./actions/transactions_actions.ts");
          await list(context, options);
        }),
    )
    .addCommand(
      withClusterOptions(
        new Command("describe").description("Show state, producer and partitions of transactional ids."),
      )
        .argument("<TRANSACTIONAL_ID...>", "transactional ids")
        .action(async (ids, options) => {
          const { describe } = await import("./actions/transactions_actions.ts");
          await describe(context, ids, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("abort").description("Abort a transaction by id, or by partition and offset."))
        .argument("[TRANSACTIONAL_ID]", "transactional id: its producer is fenced and its open transaction is aborted")
        .option("--topic <TOPIC:P>", "partition in which a transaction hangs")
        .option("--start-offset <N>", "first offset of the hanging transaction", integerFrom(0))
        .option("--yes", "do not ask for confirmation")
        .addHelpText(
          "after",
          `
A hanging transaction is open in a partition's log but unknown to the coordinators. find-hanging lists them.

  kaas transactions abort payments-1
  kaas transactions abort --topic orders:0 --start-offset 4711`,
        )
        .action(async (id, options) => {
          const { abort } = await import("./actions/transactions_actions.ts");
          await abort(context, id, options);
        }),
    )
    .addCommand(
      withClusterOptions(
        new Command("find-hanging").description("Find transactions in logs that no coordinator knows of."),
      )
        .option("--topic <TOPIC[:P,P]>", "only in this topic, or some of its partitions (repeatable)", collect)
        .option("--older-than <DURATION>", "only those idle for at least this long (default: 900s)", secondsFrom(0))
        .addHelpText("after", "\nExits with 1 when it finds any.")
        .action(async (options) => {
          const { findHanging } = await import("./actions/find_hanging.ts");
          await findHanging(context, options);
        }),
    );
}
