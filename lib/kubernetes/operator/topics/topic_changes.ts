/**
 * What is to be done about a KafkaTopic: a pure function of the resource, the others of its kind and the topic on the volume.
 *
 * Rules:
 * - of several resources for one topic the oldest counts; the others do nothing, and touch nothing when they go;
 * - a topic is deleted only by the resource that has its id in its status, never one that was made anew under the name;
 * - a resource that people made wins over what clients change, and makes its topic anew where that is gone; one that a
 *   client's topic made (label `kaas.dev/managed-by`) follows its topic, unless somebody edited it since, and goes with it;
 * - partitions never become fewer.
 */
import type { KubeObject } from "../../api.ts";
import { type ConditionStatus, notReady, statusOf } from "../shared/conditions.ts";
import {
  type DeletionPolicy,
  MANAGED_BY_LABEL,
  parseTopic,
  settingTexts,
  TOPIC_FINALIZER,
  type TopicPolicy,
  type TopicSpec,
} from "../shared/kinds.ts";
import type { ManagedTopic, Settings, TopicIdentity, TopicRefusal } from "./topic_admin.ts";

/** What is to be done next. */
export type TopicAction =
  /** The resource keeps the topic until that is deleted: it gets the finalizer first. */
  | { readonly kind: "adopt" }
  | { readonly kind: "create"; readonly name: string; readonly partitions: number | null; readonly config: Settings }
  | { readonly kind: "grow"; readonly topic: ManagedTopic; readonly partitions: number }
  | { readonly kind: "configure"; readonly topic: ManagedTopic; readonly config: Settings }
  /** The topic goes, and then the finalizer. `topic` is null where there is nothing of ours to delete. */
  | { readonly kind: "release"; readonly topic: TopicIdentity | null }
  /** The resource goes: its topic is gone. */
  | { readonly kind: "forget" }
  /** The resource's spec becomes what the topic is. */
  | { readonly kind: "follow"; readonly spec: TopicSpec }
  | { readonly kind: "settled" };

export interface TopicPlan {
  readonly action: TopicAction;
  /** Whether all is well; said when the action has been carried out. */
  readonly ready: ConditionStatus;
  /** The topic's name; null where the resource makes no sense. */
  readonly topicName: string | null;
}

export interface TopicPlanInput {
  readonly resource: KubeObject;
  /** The resources for the same topic, with this one or without. */
  readonly rivals: readonly KubeObject[];
  readonly policy: TopicPolicy;
  /** Id of the topic that the resource is known to have; undefined where it has none yet. */
  readonly ownId: string | undefined;
  /** The topic of the resource's topic name, on the volume. */
  readonly topic: ManagedTopic | null;
  /** See `TopicAdmin`. */
  canonical(config: Settings): Settings | TopicRefusal;
}

/** The topic that a resource is about. */
export function topicNameOf({ metadata, spec }: KubeObject): string {
  const { topicName } = (spec ?? {}) as { topicName?: unknown };
  return typeof topicName === "string" ? topicName : metadata.name;
}

export function planTopicResource(input: TopicPlanInput): TopicPlan {
  const { resource, policy, topic, ownId } = input;
  const parsed = parseTopic(resource);
  const topicName = topicNameOf(resource);
  const plan = (action: TopicAction, ready: ConditionStatus = isReady): TopicPlan => ({ action, ready, topicName });
  const hasFinalizer = (resource.metadata.finalizers ?? []).includes(TOPIC_FINALIZER);
  const elder = elderOf(input, topicName);

  if (resource.metadata.deletionTimestamp !== undefined) {
    if (!hasFinalizer) return plan({ kind: "settled" });
    const isOurs = ownId !== undefined && (topic === null || topic.topicId === ownId) && elder === null;
    const goes = isOurs && deletionPolicyOf(resource, policy) === "Delete";
    return plan({ kind: "release", topic: goes ? { name: topicName, topicId: ownId } : null });
  }
  if ("problem" in parsed) {
    return { action: { kind: "settled" }, ready: notReady("InvalidSpec", parsed.problem), topicName: null };
  }
  const { spec } = parsed;
  if (elder !== null) {
    const problem = `topic ${topicName} belongs to KafkaTopic ${elder.metadata.name}, which is older`;
    return plan({ kind: "settled" }, notReady("NameConflict", problem));
  }
  const followsTopic = resource.metadata.labels?.[MANAGED_BY_LABEL] === "clients";
  // Another topic of the name, with fewer partitions perhaps, is another resource's matter.
  if (followsTopic && (topic === null || (ownId !== undefined && ownId !== topic.topicId))) {
    return plan({ kind: "forget" });
  }
  if (topic?.internal === true) {
    return plan({ kind: "settled" }, notReady("InternalTopic", `topic ${topicName} is the cluster's own`));
  }
  if (!hasFinalizer) return plan({ kind: "adopt" });
  const texts = spec.config === undefined ? null : settingTexts(spec.config);
  if (topic === null) {
    const partitions = spec.partitions ?? policy.partitions;
    return plan({ kind: "create", name: topicName, partitions, config: texts ?? new Map() });
  }
  const wanted = texts === null ? null : input.canonical(texts);
  const isRefused = wanted !== null && "reason" in wanted;
  const isEdited = statusOf(resource).observedGeneration !== resource.metadata.generation;
  if (followsTopic && !isEdited) {
    const followed = { ...spec, partitions: topic.partitionCount, config: Object.fromEntries(topic.config) };
    const isSame = spec.partitions === topic.partitionCount && wanted !== null && !isRefused &&
      sameSettings(wanted, topic.config);
    return plan(isSame ? { kind: "settled" } : { kind: "follow", spec: followed });
  }
  if (isRefused) return plan({ kind: "settled" }, notReady(wanted.reason, wanted.message));
  if (spec.partitions !== undefined && spec.partitions > topic.partitionCount) {
    return plan({ kind: "grow", topic, partitions: spec.partitions });
  }
  if (spec.partitions !== undefined && spec.partitions < topic.partitionCount) {
    const problem = `topic ${topicName} has ${topic.partitionCount} partitions; it cannot have fewer`;
    return plan({ kind: "settled" }, notReady("PartitionsCannotShrink", problem));
  }
  if (wanted !== null && !sameSettings(wanted, topic.config)) return plan({ kind: "configure", topic, config: wanted });
  return plan({ kind: "settled" });
}

const isReady: ConditionStatus = {
  type: "Ready",
  status: "True",
  reason: "Ready",
  message: "the topic is as it shall be",
};

function deletionPolicyOf({ spec }: KubeObject, policy: TopicPolicy): DeletionPolicy {
  const { deletionPolicy } = (spec ?? {}) as { deletionPolicy?: DeletionPolicy };
  return deletionPolicy ?? policy.deletionPolicy;
}

/** The resource that has the topic instead of this one. */
function elderOf({ resource, rivals }: TopicPlanInput, topicName: string): KubeObject | null {
  const elders = rivals.filter((other) =>
    other.metadata.name !== resource.metadata.name && topicNameOf(other) === topicName && isOlder(other, resource)
  );
  return elders.length === 0 ? null : elders.reduce((a, b) => isOlder(a, b) ? a : b);
}

function isOlder(a: KubeObject, b: KubeObject): boolean {
  const [atA, atB] = [a.metadata.creationTimestamp ?? "", b.metadata.creationTimestamp ?? ""];
  return atA < atB || (atA === atB && a.metadata.name < b.metadata.name);
}

/** Whether both say the same, in canonical form. */
function sameSettings(a: Settings, b: Settings): boolean {
  return a.size === b.size && [...a].every(([name, value]) => b.get(name) === value);
}

/** A resource for a topic that a client made. */
export function resourceForTopic(topic: ManagedTopic, labels: Readonly<Record<string, string>>): KubeObject {
  const name = resourceNameFor(topic.name);
  return {
    apiVersion: "kaas.dev/v1alpha1",
    kind: "KafkaTopic",
    metadata: { name, labels: { ...labels, [MANAGED_BY_LABEL]: "clients" }, finalizers: [TOPIC_FINALIZER] },
    spec: {
      ...(name === topic.name ? {} : { topicName: topic.name }),
      partitions: topic.partitionCount,
      config: Object.fromEntries(topic.config),
    },
  };
}

/** The topic's name where that is a valid name of a resource (RFC 1123 subdomain), else one made of it that no other has. */
export function resourceNameFor(topicName: string): string {
  if (topicName.length <= 200 && /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/.test(topicName)) {
    return topicName;
  }
  const readable = topicName.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-").replaceAll(/^-+|-+$/g, "").slice(0, 180);
  return `${readable === "" ? "topic" : readable}-${hashOf(topicName)}`.replace(/^-/, "");
}

/** Twelve hex digits that tell topics apart whose names become the same; two FNV-1a hashes. */
function hashOf(text: string): string {
  let [a, b] = [0x811c9dc5, 0x01000193];
  for (const byte of new TextEncoder().encode(text)) {
    a = Math.imul(a ^ byte, 0x01000193);
    b = Math.imul(b ^ byte, 0x85ebca6b);
  }
  return (a >>> 0).toString(16).padStart(8, "0") + (b >>> 0).toString(16).padStart(8, "0").slice(0, 4);
}
