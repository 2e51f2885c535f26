/**
 * Plans the next action for a KafkaTopic: a pure function of the resource, competing resources and the topic on the
 * volume.
 *
 * Rules:
 * - if several resources name one topic, the oldest owns it; the others have no effect, even when deleted;
 * - a user-created resource overrides changes by clients and recreates a missing topic;
 * - a resource generated for a client's topic (label `kaas.dev/managed-by`) mirrors the topic unless it has an
 *   unapplied edit, and is deleted with the topic;
 * - adopting a topic deletes none of its records; see `kept_settings.ts`;
 * - the partition count never decreases.
 */

import { isInternalTopic } from "../../../cluster/topics/topic_name.ts";
import type { KubeObject } from "../../api.ts";
import { suspensionOf } from "../shared/cluster_resources.ts";
import { type ConditionStatus, notReady, statusOf } from "../shared/conditions.ts";
import {
  type KafkaTopicSpec,
  MANAGED_BY_LABEL,
  MIRRORED_ANNOTATION,
  parseTopic,
  settingTexts,
  type TopicPolicy,
} from "../shared/kinds.ts";
import { keptSettings } from "./kept_settings.ts";
import type { KeptSettings, ManagedTopic, Settings, TopicRefusal } from "./topic_admin.ts";

/** The next reconciliation step. */
export type TopicAction =
  | {
    readonly kind: "create";
    readonly name: string;
    readonly partitions: number | null;
    readonly config: Settings;
    readonly replicas?: number;
  }
  | { readonly kind: "grow"; readonly topic: ManagedTopic; readonly partitions: number }
  | { readonly kind: "configure"; readonly topic: ManagedTopic; readonly config: Settings }
  /** Delete the resource, because its topic was deleted. */
  | { readonly kind: "forget" }
  /** Update the resource's spec to match the topic. */
  | { readonly kind: "follow"; readonly spec: KafkaTopicSpec }
  | { readonly kind: "settled" };

export interface TopicChanges {
  readonly action: TopicAction;
  /** The Ready condition to report after the action. */
  readonly ready: ConditionStatus;
  readonly topicName: string;
  /** Whether the topic belongs to this resource. */
  readonly isOwner: boolean;
  /** The settings that the topic keeps against the spec; absent if the two were not compared. */
  readonly kept?: KeptSettings;
}

export interface TopicPlanInput {
  readonly resource: KubeObject;
  /** The resources for the same topic; may include `resource`. */
  readonly rivals: readonly KubeObject[];
  readonly policy: TopicPolicy;
  /** Id of the topic that the resource owns; undefined if it has none yet. */
  readonly ownId: string | undefined;
  /** The topic with that name on the volume, if any. */
  readonly topic: ManagedTopic | null;
  /** What the topic's folder records. */
  readonly kept?: KeptSettings | undefined;
  /** See `TopicAdmin`. */
  canonical(config: Settings): Settings | TopicRefusal;
}

/** Returns the name of the resource's topic. */
export function topicNameOf({ metadata, spec }: KubeObject): string {
  const { topicName } = (spec ?? {}) as { topicName?: unknown };
  return typeof topicName === "string" ? topicName : metadata.name;
}

export function planTopicResource(input: TopicPlanInput): TopicChanges {
  const { resource, policy, topic, ownId } = input;
  const parsed = parseTopic(resource);
  const topicName = topicNameOf(resource);
  const owner = ownerOf(input, topicName);
  const isOwner = owner === null && !isInternalTopic(topicName);
  const plan = (action: TopicAction, ready: ConditionStatus = isReady): TopicChanges => ({
    action,
    ready,
    topicName,
    isOwner,
  });

  const suspension = suspensionOf(resource);
  if (suspension !== null) return plan({ kind: "settled" }, suspension);
  if ("problem" in parsed) return plan({ kind: "settled" }, notReady("InvalidSpec", parsed.problem));
  const { spec } = parsed;
  if (owner !== null) {
    const problem = `topic ${topicName} belongs to KafkaTopic ${owner.metadata.name}, which is older`;
    return plan({ kind: "settled" }, notReady("NameConflict", problem));
  }
  const followsTopic = resource.metadata.labels?.[MANAGED_BY_LABEL] === "clients";
  // A recreated topic may have fewer partitions, so it gets a new resource.
  if (followsTopic && (topic === null || (ownId !== undefined && ownId !== topic.topicId))) {
    return plan({ kind: "forget" });
  }
  if (isInternalTopic(topicName)) {
    return plan(
      { kind: "settled" },
      notReady("InternalTopic", `topic ${topicName} is internal and needs no KafkaTopic; delete this resource`),
    );
  }
  const texts = spec.config === undefined ? null : settingTexts(spec.config);
  if (topic === null) {
    const partitions = spec.partitions ?? policy.partitions;
    const replicas = spec.replicas === undefined ? {} : { replicas: spec.replicas };
    return plan({ kind: "create", name: topicName, partitions, config: texts ?? new Map(), ...replicas });
  }
  const wanted = texts === null ? null : input.canonical(texts);
  const isRefused = wanted !== null && "reason" in wanted;
  const { generation, annotations } = resource.metadata;
  const isEdited = statusOf(resource).observedGeneration !== generation &&
    annotations?.[MIRRORED_ANNOTATION] !== mirrorMark(generation, spec);
  if (followsTopic && !isEdited) {
    const followed = { ...spec, partitions: topic.partitionCount, config: Object.fromEntries(topic.config) };
    const isSame = spec.partitions === topic.partitionCount && wanted !== null && !isRefused &&
      sameSettings(wanted, topic.config);
    return plan(isSame ? { kind: "settled" } : { kind: "follow", spec: followed });
  }
  if (isRefused) return plan({ kind: "settled" }, notReady(wanted.reason, wanted.message));
  const kept = keptSettings(input.kept, topic.config, wanted ?? new Map());
  const keeping = (action: TopicAction, ready?: ConditionStatus) => ({ ...plan(action, ready), kept });
  if (spec.partitions !== undefined && spec.partitions > topic.partitionCount) {
    return keeping({ kind: "grow", topic, partitions: spec.partitions });
  }
  if (spec.partitions !== undefined && spec.partitions < topic.partitionCount) {
    const problem = `topic ${topicName} has ${topic.partitionCount} partitions; it cannot have fewer`;
    return keeping({ kind: "settled" }, notReady("PartitionsCannotShrink", problem));
  }
  if (wanted === null) return keeping({ kind: "settled" });
  const own = Object.entries(kept).map(([name, { value }]) => [name, value] as const);
  const config = new Map([...wanted, ...own]);
  const ready = own.length === 0 ? isReady : {
    ...isReady,
    message: `${isReady.message}, but keeps ${own.map((entry) => entry.join("=")).join(", ")} to protect the records ` +
      "that it came with; change such a setting on the topic or in the spec to end that",
  };
  return keeping(
    sameSettings(config, topic.config) ? { kind: "settled" } : { kind: "configure", topic, config },
    ready,
  );
}

const isReady: ConditionStatus = {
  type: "Ready",
  status: "True",
  reason: "Ready",
  message: "the topic matches the spec",
};

/** Returns the older resource that owns the topic, or null. */
function ownerOf({ resource, rivals }: TopicPlanInput, topicName: string): KubeObject | null {
  const older = rivals.filter((other) =>
    other.metadata.name !== resource.metadata.name && topicNameOf(other) === topicName && isOlder(other, resource)
  );
  return older.length === 0 ? null : older.reduce((a, b) => isOlder(a, b) ? a : b);
}

function isOlder(a: KubeObject, b: KubeObject): boolean {
  const atA = a.metadata.creationTimestamp ?? "";
  const atB = b.metadata.creationTimestamp ?? "";
  return atA < atB || (atA === atB && a.metadata.name < b.metadata.name);
}

/** Returns whether two sets of canonical settings are equal. */
function sameSettings(a: Settings, b: Settings): boolean {
  return a.size === b.size && [...a].every(([name, value]) => b.get(name) === value);
}

/** Builds a resource for a topic that a client created. */
export function resourceForTopic(topic: ManagedTopic, labels: Readonly<Record<string, string>>): KubeObject {
  const name = resourceNameFor(topic.name);
  const spec = {
    ...(name === topic.name ? {} : { topicName: topic.name }),
    partitions: topic.partitionCount,
    config: Object.fromEntries(topic.config),
  };
  return {
    apiVersion: "kaas.dev/v1alpha1",
    kind: "KafkaTopic",
    metadata: {
      name,
      labels: { ...labels, [MANAGED_BY_LABEL]: "clients" },
      annotations: { [MIRRORED_ANNOTATION]: mirrorMark(1, spec) },
    },
    spec,
  };
}

/** Returns the resource with a spec that was copied from its topic. */
export function withMirroredSpec(resource: KubeObject, spec: KafkaTopicSpec): KubeObject {
  const { metadata } = resource;
  const annotations = {
    ...metadata.annotations,
    [MIRRORED_ANNOTATION]: mirrorMark((metadata.generation ?? 0) + 1, spec),
  };
  return { ...resource, metadata: { ...metadata, annotations }, spec };
}

/** Spec and generation must both match: a user may revert a spec, and a restore resets the generation. */
function mirrorMark(
  generation: number | undefined,
  { partitions, config = {} }: Pick<KafkaTopicSpec, "partitions" | "config">,
): string {
  return `${generation}-${hashOf(JSON.stringify([partitions, Object.entries(config).sort()]))}`;
}

/** Returns the topic name if it is a valid resource name (RFC 1123 subdomain), else a sanitized name plus a hash. */
export function resourceNameFor(topicName: string): string {
  if (topicName.length <= 200 && /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/.test(topicName)) {
    return topicName;
  }
  const readable = topicName.toLowerCase().replaceAll(/[^a-z0-9]+/g, "-").replaceAll(/^-+|-+$/g, "").slice(0, 180);
  return `${readable === "" ? "topic" : readable}-${hashOf(topicName)}`.replace(/^-/, "");
}

/** Returns twelve hex digits from two FNV-1a style hashes, to distinguish topics with the same sanitized name. */
function hashOf(text: string): string {
  let a = 0x811c9dc5;
  let b = 0x01000193;
  for (const byte of new TextEncoder().encode(text)) {
    a = Math.imul(a ^ byte, 0x01000193);
    b = Math.imul(b ^ byte, 0x85ebca6b);
  }
  return (a >>> 0).toString(16).padStart(8, "0") + (b >>> 0).toString(16).padStart(8, "0").slice(0, 4);
}
