/** `kaas admin backup` and `kaas admin restore`. */

import { Command, InvalidArgumentError } from "@commander-js/extra-typings";
import { storeUrl } from "../../lib/config/backup_settings.ts";
import type { CommandContext } from "../command_context.ts";
import { collect, integerFrom, withClusterOptions } from "./cluster_options.ts";

const actions = () => import("./actions/backup_actions.ts");
export const URL_HELP = "s3://BUCKET/PREFIX or file:///FOLDER";

export function parseStoreUrl(text: string): string {
  if (storeUrl.accepts(text)) return text;
  throw new InvalidArgumentError(`Expected ${storeUrl.wanted}.`);
}

export function backupCommand(context: CommandContext) {
  return new Command("backup")
    .description("Make, list and verify the backups at backup.url.")
    .addCommand(
      withClusterOptions(
        new Command("run").description("Back up all that the cluster has acknowledged, and wait for that."),
      )
        .option("--accept-losses", "give up the records and topics that the volume has lost and cannot be healed")
        .addHelpText(
          "after",
          "\nExits with 1 if some records cannot be read back. The others are backed up all the same.",
        )
        .action(async (options) => await (await actions()).run(context, options)),
    )
    .addCommand(
      withClusterOptions(new Command("status").description("Show the backups, their age, and what has failed."))
        .argument("[URL]", `read this store without a cluster: ${URL_HELP}`, parseStoreUrl)
        .addHelpText("after", "\nExits with 1 if there is no backup, or something has failed.")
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
    );
}

export function restoreCommand(context: CommandContext) {
  return withClusterOptions(new Command("restore").description("Bring a cluster, or one topic, back from a backup."))
    .argument("[URL]", `${URL_HELP} (default with --topic: the cluster's own backups)`, parseStoreUrl)
    .option("--data <DIR>", "restore the whole cluster into this new or empty data folder")
    .option(
      "--before-node <ID>",
      "with --data, before each start of a broker: leave a used folder alone; else node 0 restores, and the others wait",
      integerFrom(0),
    )
    .option("--topic <TOPIC>", "restore this topic into a running cluster")
    .option("--as <NAME>", "give the topic another name")
    .option("--allow-incomplete", "read the whole backup, and restore what is left of it")
    .option("--config <NAME=VALUE>", "a setting of each restored topic (repeatable)", collect)
    .option("--to-datetime <TIME>", 'as of 2026-01-31T12:00:00Z, or "10m ago" (default: as late as possible)')
    .option("--backup <ID>", "exactly this backup, or this backup and the changes up to --to-datetime")
    .addHelpText(
      "after",
      `
Brokers serve at once, and read from the store until the records are on the volume again.
  kaas admin restore s3://backups/kaas --data /data
  kaas admin restore --topic orders --as orders-old --bootstrap localhost:9092`,
    )
    .action(async (from, options) => await (await actions()).restore(context, from, options));
}
