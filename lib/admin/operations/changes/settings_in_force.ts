/** Asks a broker which values of settings it applies before and after a change. */

import { withoutUnit } from "../../../base/units.ts";
import { brokerSynonyms, type TopicSettingName } from "../../../config/topic_settings.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../protocol/messages/describe_configs.ts";
import { call, isKaas } from "../call.ts";
import { type Resource, ResourceType } from "../configs.ts";

/** The same changes of one or more resources. Null removes a value. */
export interface Change {
  readonly resources: readonly Resource[];
  readonly changes: ReadonlyMap<string, string | null>;
}

/** The values of some settings of a topic or a broker, as one broker applies them; undefined if not known. */
export interface InForce<Name extends string> {
  readonly name: string;
  readonly before: Readonly<Record<Name, string | undefined>>;
  readonly after: Readonly<Record<Name, string | undefined>>;
}

/** Whether a change names one of these settings, or a broker's default for it. */
export function touches({ changes }: Change, settings: readonly string[]): boolean {
  return settings.some((setting) =>
    changes.has(setting) || brokerSynonyms[setting as TopicSettingName]?.some(({ name }) => changes.has(name))
  );
}

/**
 * Leaves out the resources whose settings the caller may not see, and those for which the broker cannot tell. For a broker,
 * a topic's setting stands for its default.
 */
export async function settingsInForce<Name extends string>(
  client: ClusterClient,
  nodeId: number,
  described: readonly Resource[],
  settings: readonly Name[],
  change: Change,
): Promise<InForce<Name>[]> {
  const changes = Array.from(change.changes, ([name, value]) => ({ name, value: value && withoutUnit(name, value) }));
  const request = { altered: change.resources, changes, described, settings };
  const results = await isKaas(client, nodeId)
    ? await call(client, "TrySettingsChange", request, { subject: "settings", to: nodeId })
    : await typedValues(client, nodeId, request);
  const byName = (values: readonly (string | null)[]) =>
    Object.fromEntries(settings.map((name, at) => [name, values[at] ?? undefined])) as InForce<Name>["before"];
  return results.map(({ name, before, after }) => ({ name, before: byName(before), after: byName(after) }));
}

/** Apache Kafka cannot try a change. There, only values that are set for a topic itself are known. */
async function typedValues(
  client: ClusterClient,
  nodeId: number,
  { altered, changes, described, settings }:
    & {
      readonly [Part in "altered" | "described"]: readonly Resource[];
    }
    & { readonly changes: readonly { name: string; value: string | null }[]; readonly settings: readonly string[] },
) {
  const typed = new Map(changes.map(({ name, value }) => [name, value]));
  if (altered.some(({ type }) => type !== ResourceType.topic) || settings.some((name) => typed.get(name) === null)) {
    return [];
  }
  const { results } = await client.node(nodeId, describeConfigsRequest, describeConfigsResponse, {
    resources: described.map(({ type, name }) => ({
      resourceType: type,
      resourceName: name,
      configurationKeys: settings,
    })),
  });
  return results.filter(({ configs }) => configs.length > 0).map(({ resourceName, configs }) => {
    const before = settings.map((setting) => configs.find(({ name }) => name === setting)?.value ?? null);
    return { name: resourceName, before, after: settings.map((setting, at) => typed.get(setting) ?? before[at]) };
  });
}
