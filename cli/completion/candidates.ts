/**
 * Completes a command line. Commands and flags come from their definitions. The placeholder of a value, such as `TOPIC`,
 * says what to ask the cluster for, so a new command needs nothing here.
 */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { describeConfigs, ResourceType } from "../../lib/admin/operations/configs.ts";
import { listGroups } from "../../lib/admin/operations/groups.ts";
import { brokerSettings, publicNames } from "../../lib/config/settings.ts";
import { topicSettings } from "../../lib/config/topic_settings.ts";
import type { ClusterClient } from "../../lib/network/client/cluster_client.ts";
import { type ConnectedOptions, withCluster } from "../admin/cluster_options.ts";
import type { CommandContext } from "../command_context.ts";
import { Profiles } from "../profiles/store.ts";

/** The flags that are already on the line. */
interface Typed extends ConnectedOptions {
  readonly topic?: readonly string[];
  readonly broker?: readonly string[];
}

/** The shell is blocked while kaas waits for a broker. */
const TIMEOUT_S = 2;

/** Returns what the last word of `line` may become, sorted. Nothing if the line is invalid or no broker answers. */
export async function candidates(context: CommandContext, program: CommandUnknownOpts, line: string) {
  const words = (line.match(/(?:"[^"]*"?|'[^']*'?|[^\s"'])+|(?<=\s)$/g) ?? []).slice(1)
    .map((word) => word.replace(/"([^"]*)"?|'([^']*)'?/g, "$1$2"));
  const last = words.pop() ?? "";
  const [prefix = "", flag] = /^(--[\w-]+)=/.exec(last) ?? [];
  if (flag !== undefined) words.push(flag);
  if (words[0] === "admin") words.shift();
  let command = program;
  for (let child; (child = command.commands.find((one) => one.name() === words[0])); words.shift()) command = child;
  const found = await wordsAfter(context, command, words, last).catch(() => []);
  // Any client can name a group, so a name may hold control characters.
  return found.map((word) => prefix + word).filter((word) => word.startsWith(last) && !/\p{Cc}/u.test(word)).sort();
}

async function wordsAfter(
  context: CommandContext,
  command: CommandUnknownOpts,
  words: string[],
  last: string,
): Promise<readonly string[]> {
  const options = command.createHelp().visibleOptions(command);
  const option = options.find(({ long, short, required }) => required && [long, short].includes(words.at(-1) ?? ""));
  if (option === undefined && last.startsWith("-")) return options.map(({ long }) => long!);
  if (command.commands.length > 0) return words.length > 0 ? [] : command.commands.map((child) => child.name());
  const { operands } = command.parseOptions(option === undefined ? words : words.slice(0, -1));
  const argument = command.registeredArguments.find(({ variadic }, at) => variadic || at === operands.length);
  const choices = (option ?? argument)?.argChoices;
  if (choices !== undefined) return choices;

  const typed: Typed = command.opts();
  const ask = (list: (client: ClusterClient) => Promise<string[]>) =>
    withCluster(context, { timeout: TIMEOUT_S, ...typed }, list);
  const assignable = (names: string[]) => names.map((name) => `${name}=`);
  const slot = option?.flags ?? `<${argument?.name()}>`;
  if (slot.includes("<TOPIC")) {
    return await ask(async (client) => (await client.metadata(null)).topics.map((one) => one.name!));
  }
  if (slot.includes("<GROUP")) return await ask(async (client) => (await listGroups(client)).map((one) => one.groupId));
  if (slot === "--broker <ID>") return await ask(async (client) => (await client.nodeIds()).map(String));
  if (/<PROFILE|^--profile/.test(slot)) return await new Profiles(context.environment).names();
  if (slot.includes("<POSITION")) return ["start", "end", "now", "today", "yesterday"];
  if (command.parent?.name() === "configs") {
    if (slot === "--delete <NAME>") return await ask((client) => alterable(client, typed));
    if (slot === "--set <NAME=VALUE>") return assignable(await ask((client) => alterable(client, typed)));
  }
  if (slot === "--set <NAME=VALUE>") return assignable(publicNames(brokerSettings));
  return slot === "--config <NAME=VALUE>" ? assignable(publicNames(topicSettings)) : [];
}

/** Returns the settings that can be changed on the topic or broker that the line names, or else on any broker. */
async function alterable(client: ClusterClient, { topic, broker }: Typed): Promise<string[]> {
  const resource = topic === undefined
    ? { type: ResourceType.broker, name: String((broker ?? await client.nodeIds())[0]) }
    : { type: ResourceType.topic, name: topic[0] };
  const [{ configs }] = await describeConfigs(client, [resource]);
  return configs.filter(({ readOnly }) => !readOnly).map(({ name }) => name);
}
