/** `kaas topics`: list, describe, create, alter, delete, undelete, clone and restore topics. */

import { Command, Option } from "@commander-js/extra-typings";
import { ACCEPT_DATA_LOSS } from "../../lib/base/advice.ts";
import type { CommandContext } from "../command_context.ts";
import { parseStoreUrl } from "./backup.ts";
import { collect, commaSeparated, integerFrom, withClusterOptions } from "./cluster_options.ts";

export function topicsCommand(context: CommandContext) {
  const command = new Command("topics")
    .description("List, describe, create, alter, delete, undelete, clone and restore topics.")
    .addCommand(
      withClusterOptions(new Command("list").description("List topics."))
        .option("--internal", "include internal topics")
        .action(async (options) => {
          const { list } = await import("./actions/topics_actions.ts");
          await list(context, options);
        }),
    )
    .addCommand(
      withClusterOptions(
        new Command("describe").description("Show partitions with leaders and offsets, and the topic's own settings."),
      )
        .argument("<TOPIC...>", "names of topics")
        .action(async (topics, options) => {
          const { describe } = await import("./actions/topics_actions.ts");
          await describe(context, topics, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("create").description("Create topics."))
        .argument("<TOPIC...>", "names of topics")
        .option("--partitions <N>", "number of partitions (default: the broker's num.partitions)", integerFrom(1))
        .option("--replication-factor <N>", "brokers that may lead each partition; there is one copy", integerFrom(1))
        .option("--config <NAME=VALUE>", "a setting of the topic (repeatable)", collect)
        .option("--if-not-exists", "do nothing if the topic exists")
        .addHelpText("after", "\n  kaas topics create orders --partitions 6 --config retention.ms=1d")
        .action(async (topics, options) => {
          const { create } = await import("./actions/topics_actions.ts");
          await create(context, topics, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("alter").description("Add partitions to a topic, or change its settings."))
        .argument("<TOPIC>", "name of the topic")
        .option("--partitions <N>", "new number of partitions", integerFrom(1))
        .option("--config <NAME=VALUE>", "set a value (repeatable)", collect)
        .option("--delete <NAME>", "remove an override (repeatable)", collect)
        .option("--yes", "do not ask, even if the change deletes records or moves the keys of a compacted topic")
        .action(async (topic, options) => {
          const { alter } = await import("./actions/topics_actions.ts");
          await alter(context, topic, options);
        }),
    )
    .addCommand(
      withClusterOptions(new Command("delete").description("Delete topics. They can be undeleted for a while."))
        .argument("<TOPIC...>", "names of topics")
        .option("--if-exists", "do nothing if the topic does not exist")
        .option(
          "--purge",
          "free the space now, including that of earlier deleted topics with this name; this cannot be undone",
        )
        .option("--id <ID>", "with --purge: only the deleted topic with this ID; a live topic of that name stays")
        .option("--yes", "do not ask for confirmation")
        .action(async (topics, options) => {
          const { deleteTopics } = await import("./actions/topics_actions.ts");
          await deleteTopics(context, topics, options);
        }),
    );
  for (const subcommand of recoveryCommands(context)) command.addCommand(subcommand);
  return command;
}

function recoveryCommands(context: CommandContext) {
  const actions = () => import("./actions/recovery_actions.ts");
  const fromThePast = (name: string, description: string) =>
    withClusterOptions(new Command(name).description(description))
      .option("--to-datetime <TIME>", 'only the records up to 2026-01-31T12:00:00Z, or "10m ago"')
      .option("--snapshot <SNAPSHOT>", "take the records from the snapshot with this ID or name")
      .addOption(
        new Option(
          "--from <SOURCE>",
          'take the records from the object store: "backup", or the URL of another repository',
        )
          .argParser((text) => text === "backup" ? text : parseStoreUrl(text)).conflicts("snapshot"),
      )
      .option(
        "--backup <ID>",
        "with --from: use this base backup; with --to-datetime, also the incremental backups up to that time",
      )
      .option(ACCEPT_DATA_LOSS, "continue without the records that the command has reported as lost")
      .option("--config <NAME=VALUE>", "override one of the topic's former settings (repeatable)", collect);
  return [
    withClusterOptions(new Command("deleted").description("List the deleted topics that can be undeleted."))
      .action(async (options) => await (await actions()).deleted(context, options)),
    withClusterOptions(
      new Command("undelete").description("Bring a deleted topic back, with its settings and its groups' offsets."),
    )
      .argument("<NAME>", "name of the deleted topic")
      .option("--id <ID>", "topic ID, if several deleted topics had that name")
      .option("--as <NAME>", "give it another name")
      .option("--replace", "if the topic has been recreated, delete the recreated topic in the same step")
      .option("--config <NAME=VALUE>", "override one of the topic's former settings (repeatable)", collect)
      .option("--yes", "do not ask, even if --replace or --config deletes records")
      .action(async (topic, options) => await (await actions()).undelete(context, topic, options)),
    fromThePast("clone", "Make a new topic that shares the files of another.")
      .argument("<TOPIC>", "the source")
      .argument("<NEW>", "name of the clone")
      .option("--groups <GROUPS>", "copy the offsets of these comma-separated groups", commaSeparated)
      .action(async (topic, newName, options) => await (await actions()).clone(context, topic, newName, options)),
    fromThePast("restore", "Restore a topic to a point in time, a snapshot or a backup.")
      .argument("<TOPIC>", "name of the topic")
      .option("--execute", "restore it (default: show what would happen)")
      .action(async (topic, options) => await (await actions()).restore(context, topic, options)),
  ];
}
