/** `kaas standby`, `kaas promote` and `kaas diverged`. */

import { Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { parseStoreUrl, URL_HELP } from "./backup.ts";
import { collect } from "./cluster_options.ts";

const actions = () => import("./actions/standby_actions.ts");
const DATA_HELP = "(default: ./data; environment: KAAS_DATA)";

export function standbyCommand(context: CommandContext) {
  return new Command("standby")
    .description("Follow a cluster's backups onto a second volume. Serves no clients, and only reads the store.")
    .argument("<URL>", `the cluster's backup.url: ${URL_HELP}`, parseStoreUrl)
    .option("--data <DIR>", `an empty folder, or that of the old site after a promotion ${DATA_HELP}`)
    .option(
      "--health-listen <HOST:PORT>",
      "serve /livez, /readyz, /healthz and /metrics (environment: KAAS_HEALTH_LISTEN)",
    )
    .option("--interval <DURATION>", "between looks at the store; a promotion reads the rest itself", "5s")
    .option("--once", "catch up, and exit")
    .option("--discard", "give up the records, schemas, snapshots and deleted topics that only this old site has")
    .option("--hold", "stay up, unready, if --discard is needed, so that kaas diverged can run in the same container")
    .action(async (url, options) => await (await actions()).standby(context, url, options));
}

export function promoteCommand(context: CommandContext) {
  return new Command("promote")
    .description("Make a standby's folder the cluster, and stop the old site.")
    .option("--data <DIR>", `the standby's folder; the standby may be running ${DATA_HELP}`)
    .option("--planned", "wait until the old site has uploaded all that it has acknowledged")
    .option("--wait <DURATION>", "how long --planned waits", "2m")
    .addOption(
      new Option("--drill <DIR>", "make a separate cluster in this empty folder, and leave both sites alone").conflicts(
        ["planned", "force"],
      ),
    )
    .option("--allow-incomplete", "go on with what is left, if the store has lost something")
    .option("--config <NAME=VALUE>", "a setting of each topic (repeatable)", collect)
    .option("--force", "go on although kaas cannot rule out another promotion")
    .option("--json", "print the result as JSON")
    .addHelpText("after", "\nThen start the brokers on the folder. An interrupted promotion can be run again.")
    .action(async (options) => await (await actions()).promoteStandby(context, options));
}

export function divergedCommand(context: CommandContext) {
  return new Command("diverged")
    .description("After a promotion, list the records and schemas that only the old site has.")
    .argument("[URL]", "the store (default: where the old site has made its backups)", parseStoreUrl)
    .option("--data <DIR>", `the old site's folder, on which no broker runs ${DATA_HELP}`)
    .option("--export <FILE>", "write the records to a new file, or - for standard output, as consume --json would")
    .option("--export-schemas <FILE>", "write the schemas to a new file, or -, for kaas schemas import")
    .option("--json", "print the result as JSON")
    .action(async (url, options) => await (await actions()).diverged(context, url, options));
}
