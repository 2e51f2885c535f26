/** `kaas standby`, `kaas promote` and `kaas diverged`. */

import { Command, Option } from "@commander-js/extra-typings";
import { ACCEPT_DATA_LOSS } from "../../lib/base/advice.ts";
import type { CommandContext } from "../command_context.ts";
import { parseStoreUrl, URL_HELP, withSwitchOptions } from "./backup.ts";

const actions = () => import("./actions/standby_actions.ts");
const DATA_HELP = "(default: ./data or ./kaas-data; environment: KAAS_DATA)";

export function standbyCommand(context: CommandContext) {
  return new Command("standby")
    .description(
      "Continuously copy a cluster's backups to a second volume. Serves no clients, and only reads the object store.",
    )
    .argument("<URL>", `the cluster's backup.url: ${URL_HELP}`, parseStoreUrl)
    .option("--data <DIR>", `an empty folder, or that of the old site after a promotion ${DATA_HELP}`)
    .option(
      "--health-listen <HOST:PORT>",
      "serve /livez, /readyz, /healthz and /metrics (environment: KAAS_HEALTH_LISTEN)",
    )
    .option(
      "--interval <DURATION>",
      "interval between polls of the object store; a promotion always reads the latest changes",
      "5s",
    )
    .option("--once", "catch up, and exit")
    .option(ACCEPT_DATA_LOSS, "discard the records and schemas that only this folder has")
    .option("--yes", "do not ask before removing an old site's snapshots and deleted topics")
    // For the Helm chart: if the start would need --accept-data-loss, stay up but unready instead of exiting, so that
    // `kaas diverged` can be run in the same container.
    .addOption(new Option("--hold").hideHelp())
    .action(async (url, options) => await (await actions()).standby(context, url, options));
}

export function promoteCommand(context: CommandContext) {
  const command = new Command("promote")
    .description(
      "Promote a standby's folder to the active cluster. If the old site responds, it is stopped first, and " +
        "nothing is lost.",
    )
    .option("--data <DIR>", `the standby's folder; the standby may be running ${DATA_HELP}`)
    .option(
      "--drill <DIR>",
      "test the promotion: create a separate cluster in this empty folder, and leave both sites unchanged",
    )
    .addOption(new Option("--cancel", "cancel an interrupted promotion at both sites").conflicts("drill"));
  return withSwitchOptions(command)
    .addHelpText("after", "\nThen start the brokers on the folder. An interrupted promotion can be run again.")
    .action(async (options) => await (await actions()).promoteStandby(context, options));
}

export function divergedCommand(context: CommandContext) {
  return new Command("diverged")
    .description("After a promotion, list the records and schemas that only the old site has.")
    .argument("[URL]", "the object store (default: where the old site has made its backups)", parseStoreUrl)
    .option("--data <DIR>", `the old site's folder, on which no broker runs ${DATA_HELP}`)
    .option(
      "--export <FILE>",
      "write them to a new file, or - for standard output, for schemas import and produce --json",
    )
    .option("--json", "print the result as JSON")
    .action(async (url, options) => await (await actions()).diverged(context, url, options));
}
