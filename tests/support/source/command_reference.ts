/** The reference of commands, made from the same definitions as `--help`. */

import { Command, type CommandUnknownOpts, Help } from "@commander-js/extra-typings";
import { withClusterOptions } from "../../../cli/admin/cluster_options.ts";
import { defaultSubcommand } from "../../../cli/aliases.ts";
import { brokerCommand } from "../../../cli/broker.ts";
import type { CommandContext } from "../../../cli/command_context.ts";
import { addCommands } from "../../../cli/commands.ts";
import { anchorOf, fromPlainText } from "./markdown.ts";

const help = new Help();

/** Flags that many commands have, by the heading under which they are listed once. */
const commonFlags = Map.groupBy(
  withClusterOptions(new Command()).options.filter(({ long }) => long !== "--json" && long !== "--timeout"),
  ({ helpGroupHeading }) => helpGroupHeading === undefined ? "Connection flags" : "Authentication flags",
);

/** Returns the top-level commands, without `admin`, which repeats them. */
export function allCommands(): CommandUnknownOpts[] {
  // Only the commands' actions use the rest of the context.
  const context = { environment: {} } as CommandContext;
  const program = new Command("kaas").addCommand(brokerCommand(context, () => {}));
  addCommands(program, context, () => {}, []);
  return program.commands.filter((command) => command.name() !== "admin");
}

export function commandReference(): string {
  const commands = allCommands();
  const overview = commands.map((command) =>
    `| [\`${command.name()}\`](#kaas-${command.name()}) | ${fromPlainText(help.subcommandDescription(command))} |`
  );
  return [
    table("Command", overview),
    ...Array.from(commonFlags, ([heading, flags]) => `## ${heading}\n\n${table("Flag", flags.map(flagRow))}`),
    ...commands.flatMap((command) => paragraphsOf(command, ["kaas", command.name()])),
  ].join("\n\n") + "\n";
}

function paragraphsOf(command: CommandUnknownOpts, path: readonly string[]): string[] {
  const all = command.options.filter(({ hidden }) => !hidden).map(flagRow);
  const common = [...commonFlags].filter(([, flags]) => flags.every((flag) => all.includes(flagRow(flag))));
  const commonRows = common.flatMap(([, flags]) => flags.map(flagRow));
  const rows = [
    ...help.visibleArguments(command).map((one) => row(one.name(), help.argumentDescription(one))),
    ...all.filter((one) => !commonRows.includes(one)),
  ];
  const links = common.map(([heading]) => `[${heading.toLowerCase()}](#${anchorOf(heading)})`);
  const listing = defaultSubcommand(command);
  const notes = notesOf(command);
  return [
    `${"#".repeat(path.length)} ${path.join(" ")}`,
    fromPlainText(command.description()),
    ...listing ? [`The default subcommand is \`${listing.name()}\`.`] : [],
    ...command.commands.length === 0 ? [codeBlock(`${path.join(" ")} ${command.usage()}`)] : [],
    ...rows.length > 0 ? [table("Argument or flag", rows)] : [],
    ...links.length > 0 ? [`It also takes the ${links.join(" and the ")}.`] : [],
    ...notes === "" ? [] : [codeBlock(notes)],
    ...command.commands.flatMap((child) => paragraphsOf(child, [...path, child.name()])),
  ];
}

/** Returns what `--help` prints after the flags. */
function notesOf(command: CommandUnknownOpts): string {
  let notes = "";
  command.configureHelp({ formatHelp: () => "" }).configureOutput({ writeOut: (text) => notes += text }).outputHelp();
  return notes.replace(/^\n+/, "").trimEnd();
}

function flagRow(flag: CommandUnknownOpts["options"][number]): string {
  return row(flag.flags, help.optionDescription(flag));
}

function row(term: string, description: string): string {
  return `| ${fromPlainText(`\`${term}\``)} | ${fromPlainText(description)} |`;
}

function table(heading: string, rows: readonly string[]): string {
  return [`| ${heading} | Description |`, "|---|---|", ...rows].join("\n");
}

function codeBlock(text: string): string {
  return ["```text", text, "```"].join("\n");
}
