/**
 * The topology of a Kafka Streams application (KIP-1071): its validation, and the sizes of its internal topics.
 *
 * - A subtopology has as many tasks as its largest source topic has partitions. So have its changelog topics.
 * - A repartition topic has the size that the application demands, or else that of the subtopology that writes it.
 * - Topics that are joined must be of one size. Repartition topics without a demanded size adapt.
 */

import { limitReached } from "../../../base/client.ts";
import { topologyStruct } from "../../../protocol/streams_structs.ts";
import type { TopicView } from "../membership/topic_view.ts";

export type Topology = typeof topologyStruct["value"];
export type Subtopology = Topology["subtopologies"][number];
export type InternalTopic = Subtopology["stateChangelogTopics"][number];

/** What heartbeats tell members about their group. */
export const StreamsStatusCode = {
  STALE_TOPOLOGY: 0,
  MISSING_SOURCE_TOPICS: 1,
  INCORRECTLY_PARTITIONED_TOPICS: 2,
  MISSING_INTERNAL_TOPICS: 3,
  SHUTDOWN_APPLICATION: 4,
  ASSIGNMENT_DELAYED: 5,
  MISSING_CLIENT_TAGS: 6,
} as const;

export interface StreamsStatus {
  readonly statusCode: number;
  readonly statusDetail: string;
}

/** A topology as it fits the topics of the cluster. */
export interface ConfiguredTopology {
  /** Why no tasks can be assigned; null if they can. */
  readonly obstacle: StreamsStatus | null;
  /** By id, with the sizes of the internal topics filled in. Empty while there is an obstacle. */
  readonly subtopologies: ReadonlyMap<string, Subtopology & { readonly taskCount: number }>;
  /** The internal topics to create. */
  readonly missing: readonly InternalTopic[];
}

/** These bound the work for a topology, which can grow with their product. */
const MAX_SUBTOPOLOGIES = 1000;
const MAX_TOPICS = 10_000;
/** Limit for the ids of subtopologies and processes, which the claims of each member repeat. */
export const MAX_ID_LENGTH = 255;
const MAX_DETAIL_LENGTH = 2000;

/** Returns a status whose text is short enough for any response. */
export function streamsStatus(name: keyof typeof StreamsStatusCode, detail: string): StreamsStatus {
  return { statusCode: StreamsStatusCode[name], statusDetail: detail.slice(0, MAX_DETAIL_LENGTH).toWellFormed() };
}

/** Returns the topics that a subtopology consumes. */
export function sourcesOf({ sourceTopics, repartitionSourceTopics }: Subtopology): string[] {
  return [...sourceTopics, ...repartitionSourceTopics.map(({ name }) => name)];
}

/** Returns all topics that a topology names, some of them repeatedly. */
export function topicsOfTopology(topology: Topology | null): string[] {
  return topology?.subtopologies.flatMap((
    one,
  ) => [...sourcesOf(one), ...one.repartitionSinkTopics, ...one.stateChangelogTopics.map(({ name }) => name)]) ?? [];
}

/** Whether two topologies are equal, but for the order of their subtopologies. */
export function sameTopology(a: Topology, b: Topology): boolean {
  const textOf = ({ subtopologies }: Topology) => subtopologies.map((one) => JSON.stringify(one)).sort().join();
  return a.epoch === b.epoch && textOf(a) === textOf(b);
}

/** Returns why a topology cannot run, whatever topics exist; or null. */
export function topologyProblem(topology: Topology): string | null {
  const { subtopologies } = topology;
  if (subtopologies.length > MAX_SUBTOPOLOGIES || topicsOfTopology(topology).length > MAX_TOPICS) {
    limitReached("the bound on topologies");
    return `A topology may have at most ${MAX_SUBTOPOLOGIES} subtopologies and ${MAX_TOPICS} topics.`;
  }
  const ids = subtopologies.map(({ subtopologyId }) => subtopologyId);
  if (hasRepeats(ids) || ids.some(({ length }) => length > MAX_ID_LENGTH)) {
    return `The ids of subtopologies must be unique, with up to ${MAX_ID_LENGTH} characters.`;
  }
  if (hasRepeats(subtopologies.flatMap(sourcesOf))) return "A topic is consumed twice.";
  const sizes = sizesOf(topology, () => 1);
  for (const one of subtopologies) {
    const problem = subtopologyProblem(one, sizes);
    if (problem !== null) return `Subtopology ${one.subtopologyId} ${problem}.`;
  }
  return null;
}

function subtopologyProblem(one: Subtopology, sizes: ReadonlyMap<string, number>): string | null {
  const sources = sourcesOf(one);
  if (sources.length === 0) return "has no source topic";
  const unsized = sources.find((name) => (sizes.get(name) ?? 0) <= 0);
  if (unsized !== undefined) {
    return `reads ${unsized}, whose number of partitions is neither given nor follows from a source`;
  }
  const sized = one.stateChangelogTopics.find(({ partitions }) => partitions !== 0);
  if (sized !== undefined) return `sets the number of partitions of the changelog ${sized.name}`;
  const isInRange = (["sourceTopics", "repartitionSourceTopics"] as const).every((list) =>
    one.copartitionGroups.every((group) => group[list].every((index) => index in one[list]))
  );
  return isInRange ? null : "copartitions a topic that it does not read";
}

/** Fits a topology that has passed {@link topologyProblem} to the topics of the cluster. */
export function configureTopology(topology: Topology, topics: Pick<TopicView, "byName">): ConfiguredTopology {
  const sizeOf = (name: string) => topics.byName(name)?.partitionCount;
  const blocked = (...status: Parameters<typeof streamsStatus>) => ({
    obstacle: streamsStatus(...status),
    subtopologies: new Map(),
    missing: [],
  });
  const absent = topology.subtopologies.flatMap(({ sourceTopics }) => sourceTopics).filter((name) => !sizeOf(name));
  if (absent.length > 0) {
    return blocked("MISSING_SOURCE_TOPICS", `These source topics do not exist: ${absent.join(", ")}`);
  }
  const sizes = sizesOf(topology, (name) => sizeOf(name)!);
  const unequal = copartition(topology, sizes);
  if (unequal !== null) {
    const listed = unequal.map((name) => `${name} has ${sizes.get(name)}`).join(", ");
    return blocked(
      "INCORRECTLY_PARTITIONED_TOPICS",
      `Topics that are joined need equally many partitions, but ${listed}`,
    );
  }
  for (const one of topology.subtopologies) {
    const taskCount = largest(sourcesOf(one), sizes);
    for (const { name } of one.stateChangelogTopics) sizes.set(name, Math.max(taskCount, sizes.get(name) ?? 0));
  }
  const sized = (topic: InternalTopic) => ({ ...topic, partitions: sizes.get(topic.name)! });
  const subtopologies = topology.subtopologies.map((one) => ({
    ...one,
    taskCount: largest(sourcesOf(one), sizes),
    repartitionSourceTopics: one.repartitionSourceTopics.map(sized),
    stateChangelogTopics: one.stateChangelogTopics.map(sized),
  }));
  const internal = subtopologies.flatMap((one) => [...one.repartitionSourceTopics, ...one.stateChangelogTopics]);
  const wrong = internal.find(({ name, partitions }) => (sizeOf(name) ?? partitions) !== partitions);
  if (wrong !== undefined) {
    return blocked(
      "INCORRECTLY_PARTITIONED_TOPICS",
      `The internal topic ${wrong.name} has ${sizeOf(wrong.name)} partitions, but needs ${wrong.partitions}`,
    );
  }
  const missing = internal.filter(({ name }) => !sizeOf(name));
  if (missing.length > 0) {
    const names = missing.map(({ name }) => name).join(", ");
    return { ...blocked("MISSING_INTERNAL_TOPICS", `These internal topics do not exist yet: ${names}`), missing };
  }
  return { obstacle: null, subtopologies: new Map(subtopologies.map((one) => [one.subtopologyId, one])), missing };
}

/** Returns the numbers of partitions of the source topics, and of all repartition topics for which one follows. */
function sizesOf({ subtopologies }: Topology, sourceSize: (name: string) => number): Map<string, number> {
  const sizes = new Map<string, number>();
  for (const { sourceTopics, repartitionSourceTopics } of subtopologies) {
    for (const name of sourceTopics) sizes.set(name, sourceSize(name));
    for (const { name, partitions } of repartitionSourceTopics) if (partitions !== 0) sizes.set(name, partitions);
  }
  const readers = Map.groupBy(
    subtopologies.flatMap((one) => sourcesOf(one).map((name) => ({ name, one }))),
    ({ name }) => name,
  );
  const pending = new Set(subtopologies);
  const ready = new Set(subtopologies.filter((one) => largest(sourcesOf(one), sizes) > 0));
  // The order decides the sizes, so it is Kafka's: repeated passes over the subtopologies.
  while (pending.size > subtopologies.length - ready.size) {
    for (const one of pending) {
      if (!ready.has(one)) continue;
      pending.delete(one);
      const size = largest(sourcesOf(one), sizes);
      for (const name of one.repartitionSinkTopics) {
        if (sizes.has(name)) continue;
        sizes.set(name, size);
        for (const reader of readers.get(name) ?? []) ready.add(reader.one);
      }
    }
  }
  return sizes;
}

/** Gives joined topics the same size. Returns topics whose sizes are fixed and differ, or null. */
function copartition({ subtopologies }: Topology, sizes: Map<string, number>): string[] | null {
  for (const { copartitionGroups, sourceTopics, repartitionSourceTopics } of subtopologies) {
    for (const group of copartitionGroups) {
      const fixed = group.sourceTopics.map((index) => sourceTopics[index]);
      const flexible = [] as string[];
      for (const index of group.repartitionSourceTopics) {
        const { name, partitions } = repartitionSourceTopics[index];
        (partitions === 0 ? flexible : fixed).push(name);
      }
      const size = largest(fixed, sizes) || largest(flexible, sizes);
      if (fixed.some((name) => sizes.get(name) !== size)) return [...new Set(fixed)];
      for (const name of flexible) sizes.set(name, size);
    }
  }
  return null;
}

function largest(names: readonly string[], sizes: ReadonlyMap<string, number>): number {
  return names.reduce((most, name) => Math.max(most, sizes.get(name) ?? 0), 0);
}

function hasRepeats(texts: readonly string[]): boolean {
  return new Set(texts).size < texts.length;
}
