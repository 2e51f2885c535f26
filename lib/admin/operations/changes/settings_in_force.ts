/** Works out which values of settings are in force before and after a change, from the layers that brokers describe. */

import { ErrorCode } from "../../../base/errors.ts";
import { withoutUnit } from "../../../base/units.ts";
import { ConfigSource } from "../../../config/description.ts";
import { brokerSynonyms, type TopicSettingName } from "../../../config/topic_settings.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../protocol/messages/describe_configs.ts";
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

interface Layer {
  readonly name: string;
  readonly value: string | null;
  readonly source: number;
}

/** Whether a change names one of these settings, or a broker's default for it. */
export function touches({ changes }: Change, settings: readonly string[]): boolean {
  return settings.some((setting) => namesOf(setting).some(({ name }) => changes.has(name)));
}

/**
 * Leaves out the resources whose settings the caller may not see. For a broker, a topic's setting stands for its default.
 */
export async function settingsInForce<Name extends string>(
  client: ClusterClient,
  nodeId: number,
  described: readonly Resource[],
  settings: readonly Name[],
  change: Change,
): Promise<InForce<Name>[]> {
  const describe = async (resources: readonly Resource[], configurationKeys: string[]) => {
    const { results } = await client.node(nodeId, describeConfigsRequest, describeConfigsResponse, {
      resources: resources.map(({ type, name }) => ({ resourceType: type, resourceName: name, configurationKeys })),
      includeSynonyms: true,
    });
    return results.filter(({ errorCode }) => errorCode === ErrorCode.NONE);
  };
  const names = settings.flatMap(namesOf).map(({ name }) => name);
  // A topic's layers lack the defaults in other units, such as log.retention.hours, which a removal uncovers.
  const removes = change.changes.values().some((value) => value === null);
  const [broker] = removes ? await describe([{ type: ResourceType.broker, name: String(nodeId) }], names) : [];
  const altered = new Set(change.resources.map(({ type, name }) => `${type}/${name}`));
  return (await describe(described, names)).map((one) => {
    const sources = [
      ...one.resourceType === ResourceType.topic && altered.has(`${ResourceType.topic}/${one.resourceName}`)
        ? [ConfigSource.TOPIC]
        : [],
      ...altered.has(`${ResourceType.broker}/${nodeId}`) ? [ConfigSource.DYNAMIC_BROKER] : [],
      ...altered.has(`${ResourceType.broker}/`) ? [ConfigSource.DYNAMIC_DEFAULT_BROKER] : [],
    ];
    const layers = [...one.configs, ...broker?.configs ?? []].flatMap(({ synonyms }) => synonyms);
    const changed = layersAfter(layers, sources, change);
    const before: Record<string, string | undefined> = {};
    const after: Record<string, string | undefined> = {};
    for (const setting of settings) {
      before[setting] = one.configs.find(({ name }) => name === setting)?.value ?? valueOf(setting, layers);
      const isTouched = sources.length > 0 && touches(change, [setting]);
      after[setting] = isTouched ? valueOf(setting, changed) : before[setting];
    }
    return { name: one.resourceName, before, after } as InForce<Name>;
  });
}

/** Returns a setting and the brokers' defaults for it, in order of precedence. */
function namesOf(setting: string): readonly { readonly name: string; readonly factor: number }[] {
  return [{ name: setting, factor: 1 }, ...brokerSynonyms[setting as TopicSettingName] ?? []];
}

/** @param sources the layers that the change writes to */
function layersAfter(present: readonly Layer[], sources: readonly number[], { changes }: Change): Layer[] {
  const written = sources.flatMap((source) => Array.from(changes, ([name, value]): Layer => ({ name, value, source })));
  const kept = present.filter(({ name, source }) => !changes.has(name) || !sources.includes(source));
  // Among the layers of one name, Kafka's numbers for the sources are their order of precedence.
  return [...written, ...kept].sort((a, b) => a.source - b.source);
}

function valueOf(setting: string, layers: readonly Layer[]): string | undefined {
  for (const { name, factor } of namesOf(setting)) {
    const text = layers.find((one) => one.name === name && one.value !== null)?.value ?? null;
    if (text !== null) return factor === 1 ? withoutUnit(name, text) : String(Number(text) * factor);
  }
}
