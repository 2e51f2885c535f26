/** Implements `kaas configs`. */

import { planSettings, type SettingChanges, type Settings } from "../../../lib/admin/operations/changes/settings.ts";
import { describeConfigs, type Resource, resourceText, ResourceType } from "../../../lib/admin/operations/configs.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { table } from "../../../lib/base/text_table.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { perform } from "../perform.ts";

interface ResourceOptions extends ConnectedOptions {
  readonly topic?: string[] | undefined;
  readonly group?: string[] | undefined;
  readonly broker?: string[] | undefined;
  readonly allBrokers?: true | undefined;
}

export async function describe(
  context: CommandContext,
  options: ResourceOptions & { readonly all?: true | undefined },
): Promise<void> {
  const resources = resourcesOf(options);
  await withCluster(context, options, async (client) => {
    const described = (await describeConfigs(client, resources)).map(({ resource, configs }) => ({
      resource: resourceText(resource),
      configs: options.all === true ? configs : configs.filter(({ source }) => source !== "default"),
    }));
    printResult(context, options, described, (described) =>
      described.map(({ resource, configs }) => {
        if (configs.length === 0) return `${resource}: all settings have their default values\n`;
        const rows = configs.map(({ name, value, source, synonyms }) => [
          name,
          value,
          source,
          synonyms.slice(1).map((other) => `${other.source}: ${other.name}=${other.value ?? ""}`).join(", "),
        ]);
        return `${resource}\n\n${table(["NAME", "VALUE", "FROM", "OVERRIDES"], rows)}`;
      }).join("\n"));
  });
}

export async function alter(
  context: CommandContext,
  options: ResourceOptions & {
    readonly set?: string[] | undefined;
    readonly delete?: string[] | undefined;
    readonly dryRun?: true | undefined;
  },
): Promise<void> {
  const resources = resourcesOf(options);
  const changes = changesOf(options);
  if (Object.keys(changes).length === 0) {
    throw new UsageError(["no change specified: use --set NAME=VALUE or --delete NAME"]);
  }
  await perform(context, options, planSettings, { resources, changes, isDryRun: options.dryRun });
}

function resourcesOf({ topic, group, broker, allBrokers }: ResourceOptions): Resource[] {
  const resources: Resource[] = (topic ?? []).map((name) => ({ type: ResourceType.topic, name }));
  for (const name of group ?? []) resources.push({ type: ResourceType.group, name });
  for (const id of broker ?? []) {
    if (!/^\d{1,10}$/.test(id)) {
      throw new UsageError([`--broker: ${JSON.stringify(id)} is not accepted, expected a node id`]);
    }
    resources.push({ type: ResourceType.broker, name: id });
  }
  if (allBrokers === true) resources.push({ type: ResourceType.broker, name: "" });
  if (resources.length === 0) {
    throw new UsageError(["no resource specified: use --topic TOPIC, --group GROUP, --broker ID or --all-brokers"]);
  }
  return resources;
}

/** Returns the values of `--set NAME=VALUE`, and null for each `--delete NAME`. @throws {UsageError} */
export function changesOf(
  options: { readonly set?: string[]; readonly delete?: string[] },
  setFlag = "--set",
): SettingChanges {
  const changes = new Map<string, string | null>();
  const note = (name: string, value: string | null, flag: string) => {
    if (changes.has(name)) throw new UsageError([`${flag} ${name}: ${name} is named more than once`]);
    changes.set(name, value);
  };
  for (const text of options.set ?? []) {
    const equals = text.indexOf("=");
    if (equals <= 0) throw new UsageError([`${setFlag} ${text}: expected NAME=VALUE, such as retention.ms=86400000`]);
    note(text.slice(0, equals).trim(), text.slice(equals + 1), setFlag);
  }
  for (const name of options.delete ?? []) note(name, null, "--delete");
  return Object.fromEntries(changes);
}

/** Returns the settings of `--config` for a new topic. @throws {UsageError} */
export function settingsOf({ config }: { readonly config?: string[] | undefined }): Settings {
  return changesOf({ set: config }, "--config") as Settings;
}
