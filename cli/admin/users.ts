/** `kaas users`: the users that authenticate with a password. */

import { Command, Option } from "@commander-js/extra-typings";
import type { CommandContext } from "../command_context.ts";
import { collect, withClusterOptions } from "./cluster_options.ts";

export function usersCommand(context: CommandContext) {
  const actions = () => import("./actions/users_actions.ts");
  const command = (name: string, description: string) =>
    withClusterOptions(new Command(name).description(description))
      .option("--data <DIR>", "work on this data folder, without a broker and without authentication");
  const withPassword = (name: "create" | "set-password", description: string) =>
    command(name, description)
      .argument("<NAME>", "name of the user")
      .option("--password-file <FILE>", "the new password; - for stdin (default: ask)")
      .action(async (user, options) => (await actions()).setPassword(context, options, user, name === "create"));
  return new Command("users")
    .description("Manage the users that authenticate with SCRAM or PLAIN.")
    .addCommand(command("list", "List users.").action(async (options) => (await actions()).list(context, options)))
    .addCommand(
      withPassword("create", "Create a user, optionally with ACLs and a client.properties file.")
        .option("--produce <TOPIC>", "may write to this topic, which is created if missing (repeatable)", collect)
        .option("--consume <TOPIC>", "may read this topic, which is created if missing (repeatable)", collect)
        .option(
          "--group <GROUP>",
          "may use this group, or * (repeatable; default for --consume: NAME and NAME.*)",
          collect,
        )
        .option("--client-file <FILE>", "write the user's client.properties; the password is random by default")
        .addOption(
          new Option("--client-format <FORMAT>", "for which clients that file is (default: java)")
            .choices(["java", "librdkafka"] as const),
        ),
    )
    .addCommand(
      withPassword("set-password", "Change a user's password. Open connections and delegation tokens go on."),
    )
    .addCommand(
      command("delete", "Delete a user, and end the user's connections and delegation tokens. ACLs stay.")
        .argument("<NAME>", "name of the user")
        .option("--yes", "do not ask, even if you delete yourself")
        .action(async (user, options) => (await actions()).remove(context, options, user)),
    );
}
