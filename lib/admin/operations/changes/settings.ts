/** Changes settings and quotas. */

import { UsageError } from "../../../base/command_errors.ts";
import { parseAddress } from "../../../base/ip_address.ts";
import { withoutUnit } from "../../../base/units.ts";
import { groupSettings } from "../../../config/group_config.ts";
import { brokerSetting } from "../../../config/settings.ts";
import { topicSetting } from "../../../config/topic_settings.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import {
  alterConfigs,
  alterQuotas,
  describeConfigs,
  describeQuotas,
  type QuotaHolder,
  quotaLines,
  type Resource,
  resourceText,
  ResourceType,
} from "../configs.ts";
import { type Fact, readTopicFacts, unlessHidden, valueFact } from "./basis.ts";
import { nameProblem, unknownUserWarnings } from "./names.ts";
import { forEachItem, jointLoss, type Plan, shortList } from "./plan.ts";
import { removedCopies } from "./removed_copies.ts";
import { removedRecords } from "./removed_records.ts";

/** Values by name. Durations and sizes may have units. */
export type Settings = Readonly<Record<string, string>>;
/** Null removes a value. */
export type SettingChanges = Readonly<Record<string, string | null>>;

/** Returns the settings of a new topic as requests take them. */
export function configsOf(settings: Settings = {}): { name: string; value: string }[] {
  return Object.entries(settings).map(([name, value]) => ({ name, value: withoutUnit(name, value.trim()) }));
}

function trimmed(changes: SettingChanges): Map<string, string | null> {
  return new Map(Object.entries(changes).map(([name, value]) => [name, value && value.trim()]));
}

export interface SettingsAlteration {
  readonly resources: readonly Resource[];
  readonly changes: SettingChanges;
  readonly isDryRun?: boolean | undefined;
}

/** The changes of all resources are validated before any is made. */
export async function planSettings(
  client: ClusterClient,
  { resources, changes: given, isDryRun = false }: SettingsAlteration,
): Promise<Plan> {
  const changes = trimmed(given);
  const topics = await readTopicFacts(
    client,
    resources.filter(({ type }) => type === ResourceType.topic).map(({ name }) => name),
  );
  for (const resource of resources) {
    await requireKnownRemovals(client, resource, changes);
    await alterConfigs(client, resource, changes, true);
  }
  const change = { resources, changes };
  const { loss: records, limits } = await removedRecords(client, change);
  const loss = jointLoss([records, await removedCopies(client, change)]);
  const effects = [...limits, ...loss?.estimate?.lines ?? [], ...loss?.effects ?? []];
  return {
    subject: shortList(resources.map(resourceText)).join(", "),
    loss: isDryRun ? null : loss,
    effects: limits,
    basis: async () => [...topics, ...await settingFacts(client, resources, changes)],
    async run() {
      const { done, failures } = await forEachItem(resources, async (resource) => {
        if (!isDryRun) await alterConfigs(client, resource, changes, false);
        return { resource: resourceText(resource), changes: Object.fromEntries(changes) };
      });
      const lines = done.map(({ resource }) => `settings of ${resource} ${isDryRun ? "would be changed" : "changed"}`);
      return { result: done, lines, warnings: done.length > 0 ? effects : [], failures };
    },
  };
}

async function settingFacts(
  client: ClusterClient,
  resources: readonly Resource[],
  changes: ReadonlyMap<string, string | null>,
): Promise<Fact[]> {
  return (await describeConfigs(client, resources).catch(unlessHidden)).flatMap(({ resource, configs }) =>
    configs.filter(({ name }) => changes.has(name))
      .map(({ name, value }) => valueFact(`${name} of ${resourceText(resource)}`, value))
  );
}

/** A broker removes any name without a word, which would hide a typing error. */
async function requireKnownRemovals(client: ClusterClient, resource: Resource, changes: Map<string, string | null>) {
  const isKnown = (name: string) =>
    resource.type === ResourceType.group
      ? Object.hasOwn(groupSettings, name)
      : (resource.type === ResourceType.topic ? topicSetting : brokerSetting)(name) !== undefined;
  const unknown = [...changes.keys()].filter((name) => changes.get(name) === null && !isKnown(name));
  if (unknown.length === 0) return;
  const [{ configs }] = await describeConfigs(client, [resource]);
  const absent = unknown.filter((name) => !configs.some((one) => one.name === name));
  if (absent.length > 0) throw new UsageError(absent.map((name) => `${resourceText(resource)} has no setting ${name}`));
}

export interface QuotaAlteration {
  readonly holder: TypedHolder;
  readonly changes: SettingChanges;
}

/** Names by `user`, `client-id` or `ip`, as people type them: `*` is the default, and a user may begin with `User:`. */
export type TypedHolder = Readonly<Record<string, string | undefined>>;

/** Health reports, logs and ACLs name principals, whereas quotas belong to plain names. */
export function quotaHolderOf(typed: TypedHolder): QuotaHolder {
  return Object.fromEntries(
    Object.entries(typed).flatMap(([type, given]) => {
      const name = type === "user" ? given?.replace(/^User:/, "") : given;
      return name === undefined ? [] : [[type, name === "*" ? null : name]];
    }),
  );
}

export function planQuotas(client: ClusterClient, params: QuotaAlteration): Plan {
  const holder = quotaHolderOf(params.holder);
  const changes = trimmed(params.changes);
  if (changes.size === 0 || Object.keys(holder).length === 0) {
    throw new UsageError(["name a user, a client ID or an address, and a quota"]);
  }
  const sets = changes.values().some((value) => value !== null);
  const problems = Object.entries(sets ? holder : {}).flatMap(([type, name]) => {
    // Clients may send an empty ID.
    if (name === null || (type === "client-id" && name === "")) return [];
    if (type === "ip") return parseAddress(name) === null ? `${JSON.stringify(name)} is not an IP address` : [];
    return nameProblem(type === "user" ? "user" : "client ID", name) ?? [];
  });
  if (problems.length > 0) throw new UsageError(problems);
  const whose = Object.entries(holder).map(([type, name]) => `${type} ${name ?? "*"}`).join(", ");
  return {
    subject: `the quotas of ${whose}`,
    basis: async () =>
      (await describeQuotas(client, holder).catch(unlessHidden))
        .filter((one) => changes.has(one.quota) && Object.keys(one.holder).length === Object.keys(holder).length)
        .map(({ quota, value }) => valueFact(`${quota} of ${whose}`, value)),
    loss: null,
    effects: sets ? [] : ["A default applies instead, if there is one."],
    async run() {
      await alterQuotas(client, holder, changes);
      const result = await describeQuotas(client, holder);
      return {
        result,
        lines: quotaLines(result),
        warnings: sets && holder.user ? await unknownUserWarnings(client, [holder.user]) : [],
      };
    },
  };
}
