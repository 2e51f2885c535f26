/** `kaas quotas`: limits for users, client ids and addresses. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, withClusterOptions } from "./cluster_options.ts";

export function quotasCommand(context: CommandContext) {
  const actions = () => import("./actions/quotas_actions.ts");
  const subcommand = (name: string, description: string) =>
    withClusterOptions(new Command(name).description(description))
      .option("--user <NAME>", "a name, User:NAME, or * for the default of each user")
      .option("--client-id <ID>", "a client id, or *")
      .option("--ip <ADDRESS>", "a client's address, or *");
  return new Command("quotas")
    .description("Show and change the quotas of clients.")
    .addCommand(
      subcommand("list", "List quotas.").action(async (options) => await (await actions()).list(context, options)),
    )
    .addCommand(
      subcommand("alter", "Change quotas. Each broker applies them to its own traffic.")
        .option("--set <QUOTA=VALUE>", "set a quota (repeatable)", collect)
        .option("--delete <QUOTA>", "remove a quota (repeatable)", collect)
        .addHelpText(
          "after",
          `
QUOTA: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate;
  with --ip, connection_creation_rate.

  kaas quotas alter --user alice --set producer_byte_rate=10MB`,
        )
        .action(async (options) => await (await actions()).alter(context, options)),
    );
}
