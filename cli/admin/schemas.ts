/** `kaas schemas`: the schema registry, through the connection to the brokers. */

import { Command, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import type { Reference } from "../../lib/registry/api.ts";
import type { CommandContext, SetExitCode } from "../command_context.ts";
import { exitCode } from "../exit.ts";
import { integerFrom, withClusterOptions } from "./cluster_options.ts";

const SUBJECT_HELP = "such as orders-value, for the values of the topic orders";
const actions = () => import("./actions/schemas_actions.ts");

export function schemasCommand(context: CommandContext, endWith: SetExitCode) {
  return new Command("schemas")
    .description("List, register, check, compare, delete and import schemas.")
    .addCommand(
      subcommand("list", "List subjects with their latest versions.")
        .argument("[PREFIX]", "only the subjects that begin with this prefix")
        .option("--deleted", "include soft-deleted subjects")
        .action(async (prefix, options) => await (await actions()).list(context, prefix, options)),
    )
    .addCommand(
      subcommand("show", "Print a schema.")
        .argument("[SUBJECT]", SUBJECT_HELP)
        .argument("[VERSION]", "a number (default: the latest)", integerFrom(1))
        .option("--id <ID>", "the schema with this ID", integerFrom(1))
        .action(async (subject, version, options) =>
          await (await actions()).show(context, { ...options, subject, version })
        ),
    )
    .addCommand(
      withSchemaFile("register", "Add a version to a subject, unless it has the schema already.")
        .action(async (subject, file, options) =>
          await (await actions()).register(context, { ...options, subject, file })
        ),
    )
    .addCommand(
      withSchemaFile("check", "Check a schema against a subject. Exits with 1 if it is invalid or incompatible.")
        .action(async (subject, file, options) => {
          if (!await (await actions()).check(context, { ...options, subject, file })) endWith(exitCode.failure);
        }),
    )
    .addCommand(
      subcommand("compare", "Show the differences between two versions.")
        .argument("<SUBJECT>", SUBJECT_HELP)
        .argument("[FROM]", "a version (default: the one before the latest)", integerFrom(1))
        .argument("[TO]", "a version (default: the latest)", integerFrom(1))
        .action(async (subject, from, to, options) =>
          await (await actions()).compare(context, { ...options, subject, from, to })
        ),
    )
    .addCommand(
      subcommand("compatibility", "Show or change a compatibility level.")
        .argument("[SUBJECT]", "the subject (default: the global level, for all subjects)")
        .option("--set <LEVEL>", "NONE, or BACKWARD, FORWARD or FULL, each also with _TRANSITIVE")
        .action(async (subject, options) => await (await actions()).compatibility(context, subject ?? "", options)),
    )
    .addCommand(
      subcommand("delete", "Delete a subject or a version. Its records stay readable, except with --permanent.")
        .argument("<SUBJECT>", SUBJECT_HELP)
        .argument("[VERSION]", "a number (default: all)", integerFrom(1))
        .option("--permanent", "also erase the schemas")
        .option("--yes", "do not ask for confirmation")
        .action(async (subject, version, options) =>
          await (await actions()).deleteSchemas(context, { ...options, subject, version })
        ),
    )
    .addCommand(
      subcommand("import", "Copy another registry, with its IDs. A second run adds what is new.")
        .argument(
          "<URL|FILE>",
          "such as https://USER@registry.example (password: KAAS_CLIENT_REGISTRY_PASSWORD, or a prompt), or a file " +
            "written by diverged --export",
        )
        .option("--context <NAME>", "copy into this context, which has IDs of its own")
        .action(async (source, options) => await (await actions()).importRegistry(context, source, options)),
    );
}

function subcommand(name: string, description: string) {
  return withClusterOptions(new Command(name).description(description));
}

function withSchemaFile(name: string, description: string) {
  return subcommand(name, description)
    .argument("<SUBJECT>", SUBJECT_HELP)
    .argument("<FILE>", "the schema; - for standard input")
    .addOption(
      new Option("--type <TYPE>", "the format (default: from the file extension .avsc, .proto or .json)").choices(
        ["avro", "protobuf", "json"] as const,
      ),
    )
    .option(
      "--reference <NAME=SUBJECT[:VERSION]>",
      "a reference to a type, import or $ref that is registered under another subject (repeatable)",
      addReference,
    )
    .option("--normalize", "normalize the schema, so that differences in order and notation are ignored");
}

function addReference(text: string, previous: Reference[] | undefined): Reference[] {
  const [, name, subject, version = -1] = /^(.+?)=(.+?)(?::(\d+))?$/.exec(text) ?? [];
  if (name === undefined) throw new InvalidArgumentError("Expected NAME=SUBJECT or NAME=SUBJECT:VERSION.");
  return [...previous ?? [], { name, subject, version: Number(version) }];
}
