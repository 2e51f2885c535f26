/** `kaas acls`: who may do what. */

import { Command } from "@commander-js/extra-typings";
import type { CommandContext, SetExitCode } from "../command_context.ts";
import { collect, withClusterOptions } from "./cluster_options.ts";

const actions = () => import("./actions/acls_actions.ts");
const USER = "a name, User:NAME, or * for everybody";

export function aclsCommand(context: CommandContext, endWith: SetExitCode) {
  const adding = (permission: "Allow" | "Deny") =>
    subcommand(permission.toLowerCase(), `${permission} a user operations on resources.`)
      .argument("<USER>", USER)
      .option("--prefix", "treat the resource names as prefixes")
      .option("--yes", "do not ask, even if only another administrator could undo it")
      .action(async (user, options) => (await actions()).add(context, user, permission, options));
  return new Command("acls")
    .description("List, change and test ACLs.")
    .addCommand(
      subcommand("list", "Show the ACLs, or those that cover the given resources.")
        .argument("[USER]", USER)
        .action(async (user, options) => (await actions()).list(context, user, options)),
    )
    .addCommand(adding("Allow"))
    .addCommand(adding("Deny"))
    .addCommand(
      subcommand("remove", "Remove a user's Allow rules: all, or those with the given resources and operations.")
        .argument("<USER>", USER)
        .option("--prefix", "treat the resource names as prefixes")
        .option("--deny", "remove Deny rules instead")
        .option("--yes", "do not ask for confirmation, even with * or without a resource")
        .action(async (user, options) => (await actions()).remove(context, user, options)),
    )
    .addCommand(
      subcommand(
        "test",
        "Test whether a user is authorized, and show the ACL that decides. Exits with 1 if anything is denied.",
      )
        .argument("<USER>", "a name, or User:NAME")
        .action(async (user, options) => endWith(await (await actions()).test(context, user, options))),
    )
    .addHelpText("after", "\n  kaas acls allow alice --topic orders --read --write");
}

function subcommand(name: string, description: string) {
  return withClusterOptions(new Command(name).description(description))
    .option("--data <DIR>", "work on this data folder instead of asking a broker")
    .option("--topic <TOPIC>", "a topic, or * (repeatable)", collect)
    .option("--group <GROUP>", "a group, or * (repeatable)", collect)
    .option("--transactional-id <ID>", "a transactional id, or * (repeatable)", collect)
    .option("--on-cluster", "the cluster as a resource")
    .option("--read", "the operation Read")
    .option("--write", "the operation Write")
    .option("--describe", "the operation Describe")
    .option("--operation <NAME>", "any operation, such as Create, AlterConfigs or All (repeatable)", collect)
    .option("--host <ADDRESS>", "the client's IP address; in a rule also a CIDR range");
}
