/** `kaas quotas`: limits for users, client ids and addresses. */

import { Command } from "@commander-js/extra-typings";
import type { QuotaHolder } from "../../lib/admin/operations/configs.ts";
import { UsageError } from "../../lib/base/command_errors.ts";
import { table } from "../../lib/base/text_table.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import type { CommandContext } from "../command_context.ts";
import { collect, printResult, withCluster, withClusterOptions } from "./cluster_options.ts";

const ENTITIES = [["user", "user"], ["clientId", "client-id"], ["ip", "ip"]] as const;

export function quotasCommand(context: CommandContext) {
  const operations = () => import("../../lib/admin/operations/configs.ts");
  const subcommand = (name: string, description: string) =>
    withClusterOptions(new Command(name).description(description))
      .option("--user <NAME>", "a name, User:NAME, or * for the default of each user", userNameOf)
      .option("--client-id <ID>", "a client id, or *")
      .option("--ip <ADDRESS>", "a client's address, or *");
  const show = async (client: ClusterClient, options: Parameters<typeof holderOf>[0] & { json?: true }) =>
    printResult(context, options, await (await operations()).describeQuotas(client, holderOf(options)), (all) =>
      table(
        ["USER", "CLIENT ID", "IP", "QUOTA", "#VALUE"],
        all.map(({ holder, quota, value }) => [
          ...ENTITIES.map(([, type]) => type in holder ? holder[type] ?? "*" : null),
          quota,
          value,
        ]),
      ));
  return new Command("quotas")
    .description("Show and change the quotas of clients.")
    .addCommand(
      subcommand("list", "List quotas.").action((options) =>
        withCluster(context, options, (client) => show(client, options))
      ),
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
        .action(async (options) => {
          const changes = (await import("./actions/configs_actions.ts")).changesOf(options);
          const holder = holderOf(options);
          if (changes.size === 0 || Object.keys(holder).length === 0) {
            throw new UsageError(["name a client and a change, such as --user alice --set producer_byte_rate=10MB"]);
          }
          await withCluster(context, options, async (client) => {
            await (await operations()).alterQuotas(client, holder, changes);
            await show(client, options);
          });
        }),
    );
}

/** Health reports and logs name principals, whereas quotas belong to plain names. */
function userNameOf(principal: string): string {
  return principal.replace(/^User:/, "");
}

function holderOf(options: { user?: string; clientId?: string; ip?: string }): QuotaHolder {
  const given = ENTITIES.filter(([flag]) => options[flag] !== undefined);
  return Object.fromEntries(given.map(([flag, type]) => [type, options[flag] === "*" ? null : options[flag]!]));
}
