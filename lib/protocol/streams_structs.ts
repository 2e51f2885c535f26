/** The structures that the messages and journal entries of streams groups share (KIP-1071, KIP-1331). */

import { array, int16, int32, int64Exact, int8, string, struct, uint16 } from "./schema.ts";

export const keyValues = array(struct({ key: string(), value: string() }));
export const endpointStruct = struct({ host: string(), port: uint16() });
export const taskIds = array(struct({ subtopologyId: string(), partitions: array(int32()) }));
/** For each task, the sum of its offsets in its changelogs. */
export const taskOffsetSums = array(struct({ subtopologyId: string(), partition: int32(), offset: int64Exact() }));
/** A number of partitions or replicas of 0 leaves the choice to the broker. */
export const internalTopics = array(
  struct({ name: string(), partitions: int32(), replicationFactor: int16(), topicConfigs: keyValues }),
);

export const topologyStruct = struct({
  epoch: int32(),
  subtopologies: array(struct({
    subtopologyId: string(),
    sourceTopics: array(string()),
    sourceTopicRegex: array(string()),
    stateChangelogTopics: internalTopics,
    repartitionSinkTopics: array(string()),
    repartitionSourceTopics: internalTopics,
    // Indexes into the lists of the same names.
    copartitionGroups: array(struct({
      sourceTopics: array(int16()),
      sourceTopicRegex: array(int16()),
      repartitionSourceTopics: array(int16()),
    })),
  })),
});

const node = struct({
  name: string(),
  nodeType: int8(),
  sourceTopics: array(string()),
  sinkTopic: string().nullable().default(null),
  stores: array(string()),
  successors: array(string()),
});

/** The graph of an application's processors. */
export const topologyDescriptionStruct = struct({
  subtopologies: array(struct({ subtopologyId: string(), nodes: array(node) })),
  globalStores: array(struct({ source: node, processor: node })),
});
