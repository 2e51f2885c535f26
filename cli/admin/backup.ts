/** `kaas admin backup` and `kaas admin restore`. */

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
    .description("Make, list, verify and delete the backups at backup.url.")
    .addCommand(
      withClusterOptions(
        new Command("run").description("Back up all that the cluster has acknowledged, and wait for that."),
      )
        .option(ACCEPT_DATA_LOSS, "give up the records and topics that the volume has lost and cannot be healed")
        .addHelpText(
          "after",
          "\nExits with 1 if some records cannot be read back. The others are backed up all the same.",
        )
        .action(async (options) => await (await actions()).run(context, options)),
    )
    .addCommand(
      withClusterOptions(
        new Command("status").description("Say up to when everything can be restored, and list the backups."),
      )
        .argument("[URL]", `read this store without a cluster: ${URL_HELP}`, parseStoreUrl)
        .addHelpText(
          "after",
          "\nExits with 1 if something cannot be restored, or has failed. Reads only a sample of the records.",
        )
        .action(async (from, options) => await (await actions()).status(context, from, options)),
    )
    .addCommand(
      withClusterOptions(
        new Command("verify").description("Read a backup, and name the records that cannot be read back."),
      )
        .argument("[URL]", `read this store without a cluster: ${URL_HELP}`, parseStoreUrl)
        .option("--backup <ID>", "the backup (default: the latest)")
        .addHelpText(
          "after",
          "\nExits with 1 if it names any. Without URL, the cluster's next backup replaces lost objects.",
        )
        .action(async (from, options) => await (await actions()).verify(context, from, options)),
    )
    .addCommand(
      new Command("delete").description("Delete a repository that its cluster has left, with all its backups.")
        .argument("<URL>", "the repository, as backup status names it", parseStoreUrl)
        .option(ACCEPT_DATA_LOSS, "also if it has the only backups of a cluster, or records that another cluster reads")
        .option("--yes", "do not ask for confirmation")
        .action(async (url, options) => await (await actions()).remove(context, url, options)),
    );
}

/** Adds the flags that a restore and a promotion share. */
export function withSwitchOptions<Args extends unknown[], Opts extends Record<string, unknown>>(
  command: Command<Args, Opts>,
) {
  return command
    .option("--wait <DURATION>", "how long to wait for a sign of life from the old site", "2500ms")
    .option("--verify", "first read every byte, so that damage is found while another copy can be used")
    .option(ACCEPT_DATA_LOSS, "go on without the records that the command has named as lost")
    .option("--config <NAME=VALUE>", "a setting of each topic (repeatable)", collect)
    .option("--yes", "do not ask for confirmation, even to stop an old site that is running")
    .option("--timeout <DURATION>", "how long the store may take for one request (default: 30s)", secondsFrom(0.001))
    .option("--json", "print the result as JSON");
}

export function restoreCommand(context: CommandContext) {
  const command = new Command("restore")
    .description(
      "Bring a cluster back from its backups. It takes the place of the old site, and continues the backups.",
    )
    .argument("<URL>", `the cluster's backup.url: ${URL_HELP}`, parseStoreUrl)
    .requiredOption("--data <DIR>", "a new or empty data folder")
    .option("--to-datetime <TIME>", 'as of 2026-01-31T12:00:00Z, or "10m ago" (default: as late as possible)')
    .option("--backup <ID>", "exactly this backup, or this backup and the changes up to --to-datetime")
    .option("--drill", "make a separate cluster that makes no backups there, and leave the old site alone")
    // For the init container of each broker: leaves a used folder alone; else node 0 restores, and the others wait.
    .addOption(new Option("--before-node <ID>").argParser(integerFrom(0)).hideHelp());
  return withSwitchOptions(command)
    .addHelpText(
      "after",
      `
Brokers serve at once, and read from the store until the records are on the volume again. For one topic, see
kaas topics restore --help.
  kaas admin restore s3://backups/kaas --data /data
  kaas admin restore s3://backups/kaas --data /practice --drill`,
    )
    .action(async (from, options) =>
      await (await import("./actions/standby_actions.ts")).restoreCluster(context, from, options)
    );
}
