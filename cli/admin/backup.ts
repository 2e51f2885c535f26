/** `kaas backup` and `kaas restore`. */

import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { ACCEPT_DATA_LOSS } from "../../lib/base/advice.ts";
import { storeUrl } from "../../lib/config/backup_settings.ts";
import type { CommandContext } from "../command_context.ts";
import { collect, integerFrom, secondsFrom, withClusterOptions } from "./cluster_options.ts";

const actions = () => import("./actions/backup_actions.ts");
export const URL_HELP = "s3://BUCKET/PREFIX or file:///FOLDER";

export function parseStoreUrl(text: string): string {
  if (storeUrl.accepts(text)) return text;
  throw new InvalidArgumentError(`Expected ${storeUrl.wanted}.`);
}

export function backupCommand(context: CommandContext) {
  return new Command("backup")
    .description("Create, list, verify and delete the backups in the object store (backup.url).")
    .addCommand(
      withClusterOptions(
        new Command("run").description(
          "Back up everything that the cluster has acknowledged, and wait until the backup is complete.",
        ),
      )
        .option(
          ACCEPT_DATA_LOSS,
          "accept the loss of records and topics that are gone from the volume and cannot be healed from a backup",
        )
        .addHelpText(
          "after",
          "\nExits with 1 if some records cannot be read back. The others are backed up anyway.",
        )
        .action(async (options) => await (await actions()).run(context, options)),
    )
    .addCommand(
      withClusterOptions(
        new Command("status").description(
          "Show the latest point in time that can be restored, and list the base backups.",
        ),
      )
        .argument("[URL]", `read this object store without a cluster: ${URL_HELP}`, parseStoreUrl)
        .addHelpText(
          "after",
          "\nExits with 1 if something cannot be restored, or has failed. Reads only a sample of the records.",
        )
        .action(async (from, options) => await (await actions()).status(context, from, options)),
    )
    .addCommand(
      withClusterOptions(
        new Command("verify").description("Read a whole backup, and list the records that cannot be read back."),
      )
        .argument("[URL]", `read this object store without a cluster: ${URL_HELP}`, parseStoreUrl)
        .option("--backup <ID>", "the backup (default: the latest)")
        .addHelpText(
          "after",
          "\nExits with 1 if it finds any. Without URL, the cluster's next backup replaces lost objects.",
        )
        .action(async (from, options) => await (await actions()).verify(context, from, options)),
    )
    .addCommand(
      new Command("delete").description(
        "Delete a backup repository that its cluster no longer uses, with all its backups.",
      )
        .argument("<URL>", "URL of the repository, as shown by backup status", parseStoreUrl)
        .option(
          ACCEPT_DATA_LOSS,
          "delete it even if it has the only backups of a cluster, or records that another cluster reads",
        )
        .option("--yes", "do not ask for confirmation")
        .action(async (url, options) => await (await actions()).remove(context, url, options)),
    );
}

/** Adds the flags that a restore and a promotion share. */
export function withSwitchOptions<Args extends unknown[], Opts extends Record<string, unknown>>(
  command: Command<Args, Opts>,
) {
  return command
    .option("--wait <DURATION>", "how long to wait for the old site to respond", "2500ms")
    .option("--verify", "read the whole backup first, so that damage is found while another copy can still be used")
    .option(ACCEPT_DATA_LOSS, "continue without the records that the command has reported as lost")
    .option("--config <NAME=VALUE>", "a setting for every restored topic (repeatable)", collect)
    .option("--yes", "retire the old site without asking, even if it is running")
    .option("--timeout <DURATION>", "timeout of each request to the object store (default: 30s)", secondsFrom(0.001))
    .option("--json", "print the result as JSON");
}

export function restoreCommand(context: CommandContext) {
  const command = new Command("restore")
    .description(
      "Restore a cluster from its backups. It replaces the original cluster (the old site), and continues its " +
        "backups.",
    )
    .argument("<URL>", `the cluster's backup.url: ${URL_HELP}`, parseStoreUrl)
    .requiredOption("--data <DIR>", "a new or empty data folder")
    .option(
      "--to-datetime <TIME>",
      'restore to this time, such as 2026-01-31T12:00:00Z, or "10m ago" (default: as late as possible)',
    )
    .option(
      "--backup <ID>",
      "restore this base backup; with --to-datetime, also the incremental backups up to that time",
    )
    .option(
      "--drill",
      "test the restore: create a separate cluster that makes no backups at URL, and leave the old site running",
    )
    // For the init container of each broker: leaves a used folder alone; else node 0 restores, and the others wait.
    .addOption(new Option("--before-node <ID>").argParser(integerFrom(0)).hideHelp());
  return withSwitchOptions(command)
    .addHelpText(
      "after",
      "\nBrokers serve clients immediately, and read from the object store until the records are back on the " +
        "volume." +
        "\nTo restore one topic, see kaas topics restore --help." +
        "\n  kaas restore s3://backups/kaas --data /data" +
        "\n  kaas restore s3://backups/kaas --data /practice --drill",
    )
    .action(async (from, options) =>
      await (await import("./actions/standby_actions.ts")).restoreCluster(context, from, options)
    );
}
