/**
 * Translates what people type out of habit, from Kafka's tools, rpk, kcat and kubectl. A word is translated only where
 * the command does not have it, and has what it stands for.
 */

import type { CommandUnknownOpts as Command } from "@commander-js/extra-typings";
import { UsageError } from "../lib/base/command_errors.ts";

/** Other names of subcommands. A singular stands for its plural, and `--list` for `list`, without being listed here. */
const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  broker: ["start", "serve", "server", "run"],
  health: ["status", "doctor"],
  perf: ["bench", "benchmark"],
  groups: ["consumer-groups"],
  profiles: ["context"],
  produce: ["console-producer", "-P"],
  consume: ["console-consumer", "-C"],
  partitions: ["-L"],
  forget: ["unregister"],
  drain: ["decommission"],
  list: ["ls", "describe", "get"],
  describe: ["get", "show", "info", "list"],
  create: ["add"],
  allow: ["add", "create"],
  alter: ["set", "update", "alter-config"],
  delete: ["rm", "remove"],
  remove: ["rm", "delete"],
  "reset-offsets": ["seek"],
};

/** The default subcommands of the commands that have no `list`. */
const DEFAULT_SUBCOMMANDS: Readonly<Record<string, string>> = { backup: "status", configs: "describe" };
/** Without one of these flags, `kaas configs` shows the cluster-wide settings. */
const CONFIG_RESOURCE = /^--(topic|group|broker|all-brokers)(=|$)/;

/** Pairs of words, of which kaas needs only the first or only the second. */
const LISTINGS = /^(brokers? (list|ls)|cluster (info|describe))$/;
const NESTED = /^(topics? (produce|consume)|cluster (health|status)|brokers? (drain|decommission|forget|unregister))$/;

/** Other names of flags. `{}` stands for the value. `<TOPIC>` is the command's first argument, if it has that name. */
const FLAGS: Readonly<Record<string, readonly string[]>> = {
  "--bootstrap={}": ["--bootstrap-server", "--bootstrap-servers", "--broker-list", "--brokers"],
  "--command-config={}": ["--consumer.config", "--producer.config"],
  "<TOPIC>": ["--topic", "-t"],
  "<GROUP>": ["--group", "-g"],
  "<TRANSACTIONAL_ID>": ["--transactional-id"],
  "--topic={}": ["-t", "--topics"],
  "--group={}": ["-G", "-g"],
  "--from=start": ["--from-beginning"],
  "--from={}": ["-o", "--offset"],
  "--until=end": ["-e"],
  "--count={}": ["-c", "--max-messages", "--num"],
  "--format=%k{}%v\\n": ["-K"],
  "--format=%v{}": ["-D"],
  "--json": ["-J"],
  "--compression={}": ["--compression-codec"],
  "--partitions={}": ["-p"],
  "--replication-factor={}": ["-r", "--replicas"],
  "--config={}": ["-c", "--topic-config", "--set"],
  "--set={}": ["--config", "--override"],
  "--delete={}": ["--delete-config"],
  "--yes": ["-y", "--no-confirm"],
  "--listen=localhost:{}": ["--port", "-p"],
  "--data={}": ["--data-dir"],
};

/**
 * Advice for other tools' flags that have no exact counterpart. Each entry has a pattern for those flags, a kaas flag
 * that the command must support for the advice to apply, and the advice.
 */
const ADVICE: readonly [RegExp, string, string][] = [
  [
    /^--(\w+-)?property$|^--formatter$/,
    "--format",
    "keys and headers are laid out with --format, such as -f '%k:%v\\n'",
  ],
  [/^(-p|--partitions?)$/, "--from", "partitions follow the topic, as in orders:0,2"],
  [
    /^--isolation-level$|^--read-committed$/,
    "--uncommitted",
    "only committed records are read, unless --uncommitted is given",
  ],
  [
    /^--timeout-ms$/,
    "--follow",
    "the command stops at the end of the topic; --wait 5s waits that long for new records",
  ],
  [
    /^--entity-/,
    "--all-brokers",
    "use --topic TOPIC, --group GROUP, --broker ID or --all-brokers; for users and clients, see kaas quotas",
  ],
  [/^--add(-config)?$/, "--set", "use --set NAME=VALUE for each setting"],
  [
    /^--(allow|deny)-principal$/,
    "--operation",
    "the user is the argument of the subcommands allow and deny",
  ],
  [/^--dry-run$/, "--execute", "nothing is changed without --execute"],
  [/^--to$/, "--to-earliest", "use --to-earliest, --to-latest or --to-datetime"],
  [/^--password$/, "--password-file", "use --password-file, which keeps the password out of the list of processes"],
  [/^(-X|--user|--password)/, "--username", "use --bootstrap, --username and --tls, or --command-config FILE"],
  [/^--all-groups$/, "--bootstrap", "name the groups; kaas groups list shows them"],
  [/^--zookeeper$/, "--bootstrap", "use --bootstrap HOST:PORT"],
  [/^(-o|--output|--format)$/, "--json", "use --json"],
];

/** Flags with a value that say which cluster is meant. They may also stand before the subcommand. */
export const CLUSTER_FLAGS = [
  "-b",
  "--bootstrap",
  "--profile",
  "--command-config",
  "--cluster",
  "--namespace",
  "--kube-context",
];

/** Returns the command that a line means, and the line in that command's own words. */
export function translateAliases(
  program: Command,
  typed: readonly string[],
): { command: Command; path: string[]; rest: string[] } {
  const words = [...typed];
  const path: string[] = [];
  const late: string[] = [];
  let command = program;
  while (words.length > 0) {
    const [word] = words;
    if (word === "version" && command === program) return { command, path, rest: ["--version"] };
    if (LISTINGS.test(`${word} ${words[1]}`)) words.splice(0, 2, word === "broker" ? "brokers" : word);
    else if (NESTED.test(`${word} ${words[1]}`)) words.shift();
    else if (word === "--json" || word === "--tls") late.push(words.shift()!);
    else if (word === "help") late.push(`--${words.shift()}`);
    else if ([...CLUSTER_FLAGS, "--username", "--tls-ca", ...FLAGS["--bootstrap={}"]].includes(word.split("=")[0])) {
      late.push(...words.splice(0, word.includes("=") ? 1 : 2));
    } else {
      const child = takeSubcommand(command, words);
      if (child === undefined) break;
      path.push((command = child).name());
      if (command.commands.length === 0) break;
    }
  }
  const listing = defaultSubcommand(command);
  const asksForHelp = [...words, ...late].some((word) => word === "--help" || word === "-h");
  // A word that is not a flag is a mistyped subcommand, and must stay an error.
  if (listing !== undefined && !asksForHelp && (words[0] ?? "-").startsWith("-")) {
    const rest = translateFlags(listing, [...late, ...words]);
    if (command.name() === "configs" && !rest.some((word) => CONFIG_RESOURCE.test(word))) rest.unshift("--all-brokers");
    return { command: listing, path: [...path, listing.name()], rest };
  }
  // An unknown subcommand is the first thing to report.
  const rest = command.commands.length > 0 ? [...words, ...late] : [...late, ...words];
  return { command, path, rest: translateFlags(command, rest) };
}

/** Returns the read-only subcommand that runs if none is given: `kaas topics` means `kaas topics list`. */
export function defaultSubcommand(parent: Command): Command | undefined {
  const name = DEFAULT_SUBCOMMANDS[parent.name()] ?? "list";
  return parent.commands.find((one) => one.name() === name);
}

function takeSubcommand(parent: Command, words: string[]): Command | undefined {
  const named = (word: string) =>
    parent.commands.find((one) => one.name() === word) ??
      parent.commands.find((one) => one.name() === `${word}s` || COMMANDS[one.name()]?.includes(word));
  const isFlag = words[0].startsWith("-");
  for (const [at, word] of words.entries()) {
    const child = (isFlag ? word.startsWith("-") : at === 0) && named(parent.parent ? word.replace(/^--/, "") : word);
    if (!child) continue;
    words.splice(at, 1);
    return child;
  }
  // `kaas --secure` starts a broker.
  return isFlag && !/^(-h|-V|--help|--version)$/.test(words[0]) && !parent.parent ? named("broker") : undefined;
}

function optionOf(command: Command, flag: string) {
  return command.options.find(({ short, long }) => flag === short || flag === long);
}

function translateFlags(command: Command, words: string[]): string[] {
  const first: string[] = [];
  const rest: string[] = [];
  const argument = `<${command.registeredArguments[0]?.name()}>`;
  while (words.length > 0 && words[0] !== "--") {
    const word = words.shift()!;
    const [, flag = "", attached] = /^(--[^=]+)(?:=(.*))?$/s.exec(word) ?? /^(-.)(.+)?$/s.exec(word) ?? [];
    // For kafka-acls, --cluster is a resource. Here it names a cluster on Kubernetes, and would swallow the next flag.
    if (word === "--cluster" && optionOf(command, "--on-cluster") && (words[0] ?? "-").startsWith("-")) {
      rest.push("--on-cluster");
      continue;
    }
    const own = optionOf(command, flag);
    const ours = Object.keys(FLAGS).find((one) =>
      FLAGS[one].includes(flag) && (one === argument || optionOf(command, one.split("=")[0]))
    );
    if (own || ours === undefined) rest.push(word, ...words.splice(0, own?.required && attached === undefined ? 1 : 0));
    else if (ours !== argument && !ours.includes("{}")) rest.push(attached === undefined ? ours : word);
    else {
      const value = attached ?? words.shift();
      if (value === undefined) throw new UsageError([`option '${flag}' argument missing`]);
      if (ours === argument) first.push(value);
      else rest.push(ours.replace("{}", () => value));
    }
  }
  return [...first, ...rest, ...words];
}

/** Says what to use in place of a flag of another tool. */
export function adviceForFlag(command: Command, flag: string): string | undefined {
  return ADVICE.find(([foreign, own]) => foreign.test(flag) && optionOf(command, own))?.[2];
}
