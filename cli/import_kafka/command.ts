/** `kaas import-kafka`: copies a Kafka cluster, over the network or from the folders of its stopped brokers. */

import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { UsageError } from "../../lib/base/command_errors.ts";
import { parseBytes } from "../../lib/base/units.ts";
import { commaSeparated, secondsFrom } from "../admin/cluster_options.ts";
import { addLoginOptions } from "../admin/login.ts";
import type { CommandContext } from "../command_context.ts";

const FOLDER_FLAGS = ["--data", "--json", "--unclean", "--no-acls"];

const HELP = `
With --from, the command copies the topics, checks that no client writes or commits at the
source any more, compares both sides, and publishes the topics. Until then they are invisible.
Run it again after any failure: it goes on where it was. kaas may be running on the data folder.

  kaas import-kafka --from kafka:9092 --data /data --dry-run   sizes and problems
  kaas import-kafka --from kafka:9092 --data /data --follow    copy while the clients still run
  kaas import-kafka --from kafka:9092 --data /data             the cut-over, once they have stopped
  kaas import-kafka --from kafka:9092 --data /data --verify    the last check, before Kafka is shut down
  kaas import-kafka --from kafka:9092 --sample --topics orders --since 2h

Exits with 1 if nothing was published, or if records or offsets are missing.`;

export function importKafkaCommand(context: CommandContext) {
  const mode = (flag: "--dry-run" | "--verify" | "--follow" | "--sample", help: string) =>
    new Option(flag, help).conflicts("discard");
  const command = new Command("import-kafka")
    .description("Copy topics with their offsets from a running Kafka, or from the folders of a stopped one.")
    .argument("[DIR...]", "the log folders of all stopped brokers, in place of --from; they are only read")
    .option("--data <DIR>", "kaas's data folder (default: ./data or ./kaas-data; environment: KAAS_DATA)")
    .option("--json", "print the result as JSON")
    .option("--unclean", "with DIR: also read the folders of crashed brokers, or snapshots of running ones")
    .option("--no-acls", "leave out the ACLs, even if kaas then serves the topics to anybody")
    .optionsGroup("From a running cluster:")
    .option("--from <HOST:PORT>", "comma-separated bootstrap brokers of the source; it is only read")
    .option("--topics <NAMES>", "only these topics; comma-separated names or PREFIX*", commaSeparated)
    .option("--exclude <NAMES>", "not these topics", commaSeparated)
    .option("--since <TIME>", 'only the records from a time on, such as 2026-01-31 or "2h ago"')
    .option("--rate-limit <SIZE>", "the most to read in a second, such as 50MB", bytesPerSecond)
    .addOption(mode("--dry-run", "compare both sides, verify what is published, and change nothing"))
    .addOption(
      mode("--verify", "like --dry-run, but fail unless every selected topic is published").conflicts([
        "follow",
        "sample",
      ]),
    )
    .addOption(mode("--follow", "keep copying until interrupted, and publish nothing").conflicts(["dryRun", "sample"]))
    .addOption(mode("--sample", "publish a copy of a source that stays in use; leaves out ACLs and quotas"))
    .option("--force", "make warnings of the risks, such as clients that still use the source")
    .option("--no-quotas", "leave out the quotas")
    .option("--discard", "remove the copies that are not published; needs no --from")
    .option("--timeout <DURATION>", "how long the source may be unavailable (default: 60s)", secondsFrom(0.001))
    .option("--profile <NAME>", "saved credentials for the source")
    .addHelpText("after", HELP);
  addLoginOptions(command);
  return command.action(async (folders, options) => {
    const isFromCluster = options.from !== undefined || options.discard === true;
    if (isFromCluster === folders.length > 0) {
      throw new UsageError([
        "name either a running cluster with --from HOST:PORT, or the log folders of a stopped one",
      ]);
    }
    const given = command.options.filter((one) => command.getOptionValueSource(one.attributeName()) === "cli");
    const stray = given.find(({ long }) => isFromCluster ? long === "--unclean" : !FOLDER_FLAGS.includes(long!));
    if (stray) {
      throw new UsageError([`${stray.long}: only for an import ${isFromCluster ? "from folders" : "with --from"}`]);
    }
    if (isFromCluster) await (await import("./from_cluster.ts")).importFromCluster(context, options);
    else await (await import("./from_folders.ts")).importFromFolders(context, folders, options);
  });
}

function bytesPerSecond(text: string): number {
  const bytes = parseBytes(text.replace(/\/s$/, ""));
  if (bytes >= 1000) return bytes;
  throw new InvalidArgumentError("Expected a size of at least 1kB, such as 50MB.");
}
