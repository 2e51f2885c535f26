/**
 * Finds the records that a change of a topic gives up. It compares the settings in force before and after, so a reset
 * or a new default of the brokers counts like a typed value. Any broker may come to lead a partition, so each one's
 * settings count. Records that cannot be counted are assumed to go.
 */

import { systemRandom } from "../../../base/clock.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { durationText, sizeText } from "../../../base/text_table.ts";
import { workerOf } from "../../../cluster/membership/worker_ids.ts";
import { isDenial } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../../network/client/cluster_client.ts";
import { EARLIEST_LOCAL } from "../../../network/client/offsets.ts";
import { type Resource, ResourceType } from "../configs.ts";
import { type Loss, shortList } from "./plan.ts";
import { countAll, countBefore, countBeyond, countCompacted, SOON_MS, type Span, spansOf } from "./record_counts.ts";
import { type Change, type InForce, settingsInForce, touches } from "./settings_in_force.ts";

const SETTINGS = [
  "cleanup.policy",
  "retention.ms",
  "retention.bytes",
  "min.compaction.lag.ms",
  "delete.retention.ms",
  "remote.storage.enable",
  "remote.log.delete.on.disable",
] as const;
type Settings = InForce<(typeof SETTINGS)[number]>;

/** Kinds of records, each as the rest of a sentence that begins with "Records". */
const RECORDS = {
  olderThan: (ms: number): string => `older than ${durationText(ms)}`,
  beyond: (bytes: number): string => `beyond the newest ${sizeText(bytes)} of each partition`,
  outdated: "that compaction finds outdated",
  tiered: "that only tiered storage has",
};
const BY_SEGMENT = "Records go only when their whole segment is cleaned up, so possibly later.";

/** How much a topic keeps. Infinity is no limit, and NaN one that is not known. */
interface Limits {
  readonly ageMs: number;
  readonly bytes: number;
  /** For how long a value stays once a later record has its key. */
  readonly formerValueMs: number;
  readonly tombstoneMs: number;
  readonly isTiered: boolean;
  readonly dropsTiered: boolean;
}

/** A way in which records go. */
interface Rule {
  /** The records that go, as the rest of a sentence that begins with "Records". */
  readonly text: string;
  /** Resolves to null if that cannot be told. */
  count(spans: readonly Span[]): Promise<number | null>;
}

/** `limits` spells out the tighter limits if they remove nothing yet, since a missing unit would pass unnoticed. */
export async function removedRecords(
  client: ClusterClient,
  change: Change,
): Promise<{ loss: Loss | null; limits: string[] }> {
  if (!touches(change, SETTINGS)) return { loss: null, limits: [] };
  const isOfBrokers = change.resources.some(({ type }) => type === ResourceType.broker);
  const named = change.resources.filter(({ type }) => type === ResourceType.topic).map(({ name }) => name);
  const topics = (await client.metadata(isOfBrokers ? null : named)).topics.filter(({ isInternal }) => !isInternal);
  const byTopic = await limitsOfTopics(client, topics, change);
  const losses = new Map<string, string[]>();
  const limits = new Set<string>();
  let lostInAll = 0;
  for (const topic of topics) {
    const name = topic.name!;
    const lose = (line: string) => losses.set(name, [...losses.get(name) ?? [], `${name}: ${line}`]);
    const all = byTopic.get(name) ?? [];
    if (all.length === 0 && !isOfBrokers) {
      lose("records may be deleted for good; the broker does not tell you which settings the topic would have.");
    }
    const rules = distinctRules(client, all);
    const spans = rules.length === 0 ? [] : await spansOf(client, topic);
    const total = spans && countAll(spans);
    for (const { text, count } of rules) {
      const lost = total && await count(spans!).catch(nullIfDenied);
      const amount = lost !== null
        ? `about ${lost} of ${counted(total!, "record")}`
        : total
        ? `up to ${counted(total, "record")}`
        : "an unknown number";
      lostInAll += lost ?? total ?? 0;
      if (lost === 0) limits.add(`From now on, records ${text} are deleted for good.`);
      else lose(`records ${text} are deleted for good, which is ${amount}.`);
    }
  }
  if (isOfBrokers) {
    const defaults = await askBrokers(client, change, (id) => [{ type: ResourceType.broker, name: String(id) }]);
    if (defaults.length === 0) {
      losses.set("any topic", ["Records may be deleted for good; these brokers cannot tell what the change does."]);
    }
    for (const { text } of distinctRules(client, defaults.map(limitsAround))) {
      const line = `records ${text} are deleted for good`;
      limits.add(`From now on, ${line}.`);
      if (byTopic.size === topics.length && await seesAllTopics(client)) continue;
      losses.set("hidden topics", [`In the topics that you may not describe, ${line}, unless they set otherwise.`]);
    }
  }
  const names = shortList([...losses.keys()]).join(", ");
  const estimate = { lines: shortList([...losses.values()].flat(), 20), count: lostInAll };
  const loss = losses.size === 0 ? null : { question: `Delete records of ${names}?`, effects: [BY_SEGMENT], estimate };
  return { loss, limits: loss ? [] : [...limits] };
}

/**
 * Returns the kinds of records that settings may remove from a topic that comes back. Neither its former settings nor
 * its records' timestamps can be read before it is back, so every limit counts.
 */
export function endangeredRecords(configs: readonly { readonly name: string; readonly value: string }[]): string[] {
  const given: Partial<Settings["after"]> = Object.fromEntries(configs.map(({ name, value }) => [name, value]));
  const policy = given["cleanup.policy"];
  const { ageMs, bytes, formerValueMs, tombstoneMs } = limitsOf(
    { ...given, "cleanup.policy": policy ?? "compact,delete" } as Settings["after"],
  );
  const keepsTiered = /^true$/i.test(given["remote.storage.enable"] ?? "") ||
    /^false$/i.test(given["remote.log.delete.on.disable"] ?? "");
  return [
    Number.isFinite(ageMs) && RECORDS.olderThan(ageMs),
    Number.isFinite(bytes) && RECORDS.beyond(bytes),
    policy !== undefined && [ageMs, bytes].some(Number.isNaN) && "that pass its retention limits",
    (policy?.includes("compact") || [formerValueMs, tombstoneMs].some(Number.isFinite)) && RECORDS.outdated,
    (given["remote.storage.enable"] ?? given["remote.log.delete.on.disable"]) !== undefined && !keepsTiered &&
    RECORDS.tiered,
  ].filter((text) => text !== false);
}

/** Returns the harm of adding partitions to a topic, with the settings that it has after `changes`. */
export async function movedKeys(
  client: ClusterClient,
  topic: TopicMetadata,
  changes: Readonly<Record<string, string | null>>,
): Promise<Loss | null> {
  const change = {
    resources: [{ type: ResourceType.topic, name: topic.name! }],
    changes: new Map(Object.entries(changes)),
  };
  const all = (await limitsOfTopics(client, [topic], change)).get(topic.name!);
  if (all?.every(([, after]) => after.formerValueMs === Infinity)) return null;
  if ((await spansOf(client, topic))?.every(({ start, end }) => start === end)) return null;
  return {
    question: `Move the keys of ${topic.name}?`,
    effects: [
      `${topic.name} ${all ? "is" : "may be"} compacted. The present values of the keys that move stay in their ` +
      "former partitions, where no new value or tombstone replaces them.",
    ],
  };
}

/** A listing leaves out what the caller may not describe. Only an ACL for all topics covers a random name. */
async function seesAllTopics(client: ClusterClient): Promise<boolean> {
  const { topics: [{ errorCode }] } = await client.metadata([systemRandom.uuid()]);
  return errorCode !== ErrorCode.TOPIC_AUTHORIZATION_FAILED;
}

async function askBrokers(client: ClusterClient, change: Change, about: (nodeId: number) => Resource[]) {
  const brokers = (await client.nodeIds()).filter((nodeId) => workerOf(nodeId) === 0);
  return (await Promise.all(brokers.map((id) => settingsInForce(client, id, about(id), SETTINGS, change)))).flat();
}

/** Returns each topic's limits before and after the change, for each broker. */
async function limitsOfTopics(
  client: ClusterClient,
  topics: readonly TopicMetadata[],
  change: Change,
): Promise<Map<string, [before: Limits, after: Limits][]>> {
  const resources = topics.map(({ name }) => ({ type: ResourceType.topic, name: name! }));
  return new Map(Array.from(
    Map.groupBy(await askBrokers(client, change, () => resources), ({ name }) => name),
    ([name, each]) => [name, each.map(limitsAround)],
  ));
}

function limitsAround({ before, after }: Settings): [before: Limits, after: Limits] {
  return [limitsOf(before), limitsOf(after)];
}

function limitsOf(settings: Settings["before"]): Limits {
  const limit = (name: keyof typeof settings, policy: string) =>
    !settings["cleanup.policy"]?.includes(policy) || Number(settings[name]) < 0 ? Infinity : Number(settings[name]);
  const isOn = (name: keyof typeof settings) => /^true$/i.test(settings[name] ?? "");
  return {
    ageMs: limit("retention.ms", "delete"),
    bytes: limit("retention.bytes", "delete"),
    formerValueMs: limit("min.compaction.lag.ms", "compact"),
    tombstoneMs: limit("delete.retention.ms", "compact"),
    isTiered: isOn("remote.storage.enable"),
    dropsTiered: !isOn("remote.storage.enable") && isOn("remote.log.delete.on.disable"),
  };
}

function distinctRules(client: ClusterClient, all: readonly [before: Limits, after: Limits][]): Rule[] {
  const rules = all.flatMap(([before, after]) => rulesOf(client, before, after));
  return [...new Map(rules.map((rule) => [rule.text, rule])).values()];
}

/** Returns the rules that the change makes stricter. */
function rulesOf(client: ClusterClient, before: Limits, after: Limits): Rule[] {
  const stricter = (name: "formerValueMs" | "tombstoneMs") => after[name] < before[name] ? after[name] : Infinity;
  const compaction = { formerValueMs: stricter("formerValueMs"), tombstoneMs: stricter("tombstoneMs") };
  const rules: (Rule | false)[] = [
    after.ageMs < before.ageMs && {
      text: RECORDS.olderThan(after.ageMs),
      count: (spans) => countBefore(client, spans, Math.max(0, Date.now() + SOON_MS - after.ageMs)),
    },
    after.bytes < before.bytes && {
      text: RECORDS.beyond(after.bytes),
      // Brokers report only the bytes on the volume. After a restore, any topic may have others in the object store.
      async count(spans) {
        const hasRemote = before.isTiered || await countBefore(client, spans, EARLIEST_LOCAL) > 0;
        return hasRemote ? null : await countBeyond(client, spans, after.bytes);
      },
    },
    Math.min(compaction.formerValueMs, compaction.tombstoneMs) < Infinity && {
      text: RECORDS.outdated,
      count: (spans) => countCompacted(client, spans, compaction),
    },
    after.dropsTiered && !before.dropsTiered && {
      text: RECORDS.tiered,
      count: (spans) => countBefore(client, spans, EARLIEST_LOCAL),
    },
  ];
  return rules.filter((rule) => rule !== false);
}

function nullIfDenied(error: unknown): null {
  if (isDenial(error)) return null;
  throw error;
}
