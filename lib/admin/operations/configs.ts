/** Describes and alters the settings of topics, groups and brokers, and client quotas. Durations and sizes may have units. */

import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode } from "../../base/errors.ts";
import { tableLines } from "../../base/text_table.ts";
import { withoutUnit } from "../../base/units.ts";
import { BrokerRefusal, requireSuccess } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { alterClientQuotasRequest, alterClientQuotasResponse } from "../../protocol/messages/alter_client_quotas.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../protocol/messages/describe_client_quotas.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../protocol/messages/describe_configs.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../protocol/messages/incremental_alter_configs.ts";

/** Kafka's config resource types. */
export const ResourceType = { topic: 2, broker: 4, group: 32 } as const;

export interface Resource {
  readonly type: (typeof ResourceType)[keyof typeof ResourceType];
  /** A topic's name, a group's ID or a node id; "" for all brokers. */
  readonly name: string;
}

export interface DescribedConfig {
  readonly name: string;
  readonly value: string | null;
  readonly source: string;
  readonly readOnly: boolean;
  readonly documentation: string | null;
  /** The value from each source that has one, the effective value first. */
  readonly synonyms: readonly { readonly name: string; readonly value: string | null; readonly source: string }[];
}

/** Names of Kafka's config sources, by id. */
const sources: Readonly<Record<number, string>> = {
  1: "topic",
  2: "broker",
  3: "all brokers",
  4: "static",
  5: "default",
  8: "group",
};

/** Returns the settings of each resource. @throws {BrokerRefusal} */
export async function describeConfigs(
  client: ClusterClient,
  resources: readonly Resource[],
): Promise<{ readonly resource: Resource; readonly configs: readonly DescribedConfig[] }[]> {
  const described = [];
  for (const resource of resources) {
    const request = {
      resources: [{ resourceType: resource.type, resourceName: resource.name, configurationKeys: null }],
      includeSynonyms: true,
      includeDocumentation: true,
    };
    const { results } = resource.type === ResourceType.broker && resource.name !== ""
      ? await client.node(Number(resource.name), describeConfigsRequest, describeConfigsResponse, request)
      : await client.any(describeConfigsRequest, describeConfigsResponse, request);
    const [{ errorCode, errorMessage, configs }] = results;
    if (errorCode !== ErrorCode.NONE) {
      throw new BrokerRefusal(resourceText(resource), errorCode, errorMessage, "DescribeConfigs");
    }
    described.push({
      resource,
      configs: configs.map((config) => ({
        name: config.name,
        value: config.value,
        source: sources[config.configSource] ?? String(config.configSource),
        readOnly: config.readOnly,
        documentation: config.documentation,
        synonyms: config.synonyms.map(({ name, value, source }) => ({ name, value, source: sources[source] ?? "" })),
      })).sort((a, b) => a.name < b.name ? -1 : 1),
    });
  }
  return described;
}

/** A broker's settings, by name. */
export type BrokerSettings = ReadonlyMap<string, DescribedConfig>;

/** Returns the settings of a broker, by default of the one with the lowest ID. @throws {BrokerRefusal} */
export async function describeBrokerConfigs(client: ClusterClient, nodeId?: number): Promise<BrokerSettings> {
  nodeId ??= (await client.nodeIds())[0];
  const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.broker, name: String(nodeId) }]);
  return new Map(configs.map((config) => [config.name, config]));
}

/** Alters the settings of a resource. A null value removes the override. @throws {BrokerRefusal} */
export async function alterConfigs(
  client: ClusterClient,
  resource: Resource,
  changes: ReadonlyMap<string, string | null>,
  validateOnly: boolean,
): Promise<void> {
  const request = {
    resources: [{
      resourceType: resource.type,
      resourceName: resource.name,
      configs: Array.from(
        changes,
        ([name, value]) => ({
          name,
          configOperation: value === null ? 1 : 0,
          value: value && withoutUnit(name, value),
        }),
      ),
    }],
    validateOnly,
  };
  const { responses } = resource.type === ResourceType.broker && resource.name !== ""
    ? await client.node(Number(resource.name), incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, request)
    : await client.controller(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, request);
  const [{ errorCode, errorMessage }] = responses;
  if (errorCode !== ErrorCode.NONE) {
    throw new BrokerRefusal(resourceText(resource), errorCode, errorMessage, "AlterConfigs");
  }
}

/** Formats a resource: `topic orders`, `broker 0`, `all brokers`. */
export function resourceText({ type, name }: Resource): string {
  if (type === ResourceType.topic) return `topic ${name}`;
  if (type === ResourceType.group) return `group ${name}`;
  return name === "" ? "all brokers" : `broker ${name}`;
}

/** Whom a quota is for: names by `user`, `client-id` or `ip`. Null is the default for all that have none of their own. */
export type QuotaHolder = Record<string, string | null>;

/** Returns the quotas whose holder includes `wanted`. @throws {BrokerRefusal} */
export async function describeQuotas(client: ClusterClient, wanted: QuotaHolder = {}) {
  const components = Object.entries(wanted).map(([entityType, match]) => ({
    entityType,
    matchType: match === null ? 1 : 0,
    match,
  }));
  const reply = await client.any(describeClientQuotasRequest, describeClientQuotasResponse, {
    components,
    strict: false,
  });
  return (requireSuccess("quotas", reply, "DescribeConfigs").entries ?? []).flatMap(({ entity, values }) => {
    const holder: QuotaHolder = Object.fromEntries(entity.map((one) => [one.entityType, one.entityName]));
    return values.map(({ key, value }) => ({ holder, quota: key, value }));
  }).sort((a, b) => JSON.stringify(a) < JSON.stringify(b) ? -1 : 1);
}

export function quotaLines(quotas: readonly { holder: QuotaHolder; quota: string; value: number }[]): string[] {
  return tableLines(
    ["USER", "CLIENT ID", "IP", "QUOTA", "#VALUE"],
    quotas.map(({ holder, quota, value }) => [
      ...["user", "client-id", "ip"].map((type) => type in holder ? holder[type] ?? "*" : null),
      quota,
      value,
    ]),
  );
}

/** Sets quotas. A null value removes one. @throws {BrokerRefusal | CommandFailure} */
export async function alterQuotas(
  client: ClusterClient,
  holder: QuotaHolder,
  changes: ReadonlyMap<string, string | null>,
) {
  const entity = Object.entries(holder).map(([entityType, entityName]) => ({ entityType, entityName }));
  const ops = Array.from(changes, ([key, text]) => {
    if (/^[1-9]\d{0,2}\.\d{3}$/.test(text ?? "")) {
      throw new CommandFailure(`${key}: ${text} is ambiguous; write it without a thousands separator`);
    }
    const value = text === null
      ? 0
      : Number(withoutUnit(key, text.replace(/percentage$/.test(key) ? / ?%$/ : /\/s$/, "")));
    if (Number.isNaN(value)) throw new CommandFailure(`${key}: ${JSON.stringify(text)} is not a number`);
    return { key, value, remove: text === null };
  });
  const request = { entries: [{ entity, ops }], validateOnly: false };
  requireSuccess(
    "quotas",
    (await client.any(alterClientQuotasRequest, alterClientQuotasResponse, request)).entries[0],
    "AlterConfigs",
  );
}
