/** Topics and settings. Nothing is asked that the user may not know, since each refusal goes to the audit trail. */

import * as z from "zod";
import { withoutUnit } from "../../../../base/units.ts";
import { brokerSetting } from "../../../../config/settings.ts";
import { topicSetting } from "../../../../config/topic_settings.ts";
import { BrokerRefusal } from "../../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../../network/client/offsets.ts";
import { partitionKey } from "../../../../partition_state.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../../protocol/messages/create_partitions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../../protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../../protocol/messages/delete_topics.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../../protocol/messages/describe_configs.ts";
import { metadataRequest, metadataResponse } from "../../../../protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../../protocol/schema.ts";
import { alterConfigs, describeConfigs, ResourceType } from "../../../operations/configs.ts";
import { deleteRecordsBefore, existingTopics, partitionsOf } from "../../../operations/partitions.ts";
import type { Retention, Topic } from "../../api.ts";
import type { ConsoleUser } from "../console_user.ts";
import { nullIfUnknown, totalRates } from "../measurements.ts";
import { byName, change, index, list, offset, query, rightsOf, text, textsByName } from "./operation.ts";

const owner = { kind: z.enum(["topic", "broker"]), name: text };

function check([first]: readonly { name: string | null; errorCode: number; errorMessage?: string | null }[]): void {
  if (first.errorCode !== 0) throw new BrokerRefusal(`topic ${first.name}`, first.errorCode, first.errorMessage);
}

async function retentionsOf(client: ClusterClient, names: readonly string[]): Promise<Map<string, Retention>> {
  const limitKeys = ["retention.ms", "retention.bytes", "segment.ms", "segment.bytes", "internal.segment.bytes"];
  const configurationKeys = ["cleanup.policy", ...limitKeys];
  const { results } = await client.any(describeConfigsRequest, describeConfigsResponse, {
    resources: names.map((resourceName) => ({ resourceType: ResourceType.topic, resourceName, configurationKeys })),
  });
  return new Map(
    results.filter(({ errorCode }) => errorCode === 0).map(({ resourceName, configs }) => {
      const [policy, ...limits] = configurationKeys.map((key) => configs.find(({ name }) => name === key)?.value ?? "");
      const [ms, bytes, segmentMs, segmentBytes, internalSegmentBytes] = limits.map(Number);
      return [resourceName, { policy, ms, bytes, segmentMs, segmentBytes: internalSegmentBytes || segmentBytes }];
    }),
  );
}

/** Describes one topic, or all. */
async function describe(name: string | null, client: ClusterClient, consoleUser: ConsoleUser): Promise<Topic[]> {
  const metadata = await client.any(metadataRequest, metadataResponse, {
    topics: name === null ? null : [{ name, topicId: ZERO_UUID }],
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
  });
  if (name !== null) check(metadata.topics);
  const topics = metadata.topics.map((one) => ({
    ...one,
    name: one.name!,
    rights: rightsOf(one.topicAuthorizedOperations, consoleUser),
  }));
  const [statuses, retentions] = await Promise.all([
    consoleUser.measurements.statuses(await client.nodeIds(), { includeSizes: true }),
    retentionsOf(client, topics.filter(({ rights }) => rights.includes("DescribeConfigs")).map(({ name }) => name)),
  ]);
  const sizes = new Map(
    statuses.values().flatMap(({ sizes }) => sizes).map((one) => [partitionKey(one), one]),
  );
  const traffic = Map.groupBy(statuses.values().flatMap(({ topics }) => topics), ({ topic }) => topic);
  return topics.sort(byName).map(({ name, isInternal, rights, ...topic }) => {
    const sizeOf = (partition: number, unit: "bytes" | "offsets") =>
      nullIfUnknown(sizes.get(partitionKey({ topic: name, partition }))?.[unit] ?? -1);
    const partitions = topic.partitions.map((
      { partitionIndex: partition, leaderId: leader, leaderEpoch: epoch, replicaNodes: replicas },
    ) => (
      { partition, leader, epoch, replicas, bytes: sizeOf(partition, "bytes") }
    ));
    const total = (unit: "bytes" | "offsets") =>
      nullIfUnknown(partitions.reduce((sum, { partition }) => sum + (sizeOf(partition, unit) ?? -Infinity), 0));
    return {
      name,
      isInternal,
      rights,
      partitions,
      partitionCount: partitions.length,
      bytes: total("bytes"),
      messages: total("offsets"),
      rates: statuses.size === 0 ? null : totalRates(traffic.get(name) ?? []),
      retention: retentions.get(name) ?? null,
    };
  });
}

export const topics = {
  topics: query(
    {},
    async (_, client, consoleUser) =>
      (await describe(null, client, consoleUser)).map(({ partitions: _, rights: __, ...summary }) => summary),
  ),
  topic: query(
    { topic: text },
    async ({ topic }, client, consoleUser) => (await describe(topic, client, consoleUser))[0],
  ),
  offsets: query(
    { topic: text, partitions: list(index).refine(({ length }) => length <= 100) },
    async ({ topic, partitions }, client) => {
      const keys = partitions.map((partition) => ({ topic, partition }));
      const at = (timestamp: number) => offsetsAt(client.leaders(), keys, timestamp);
      const starts = await at(EARLIEST);
      const ends = await at(LATEST);
      return partitions.map((partition, at) => ({ partition, start: starts[at], end: ends[at] }));
    },
  ),
  createTopic: change({ topic: text, partitions: z.int32(), settings: textsByName }, async (input, client) => {
    const configs = configsOf(input.settings);
    const topics = [{
      name: input.topic,
      numPartitions: input.partitions,
      replicationFactor: -1,
      assignments: [],
      configs,
    }];
    check(
      (await client.any(createTopicsRequest, createTopicsResponse, { topics, timeoutMs: client.timeoutMs })).topics,
    );
  }),
  addPartitions: change({ topic: text, partitions: index }, async ({ topic: name, partitions: count }, client) => {
    const request = { topics: [{ name, count, assignments: null }], timeoutMs: client.timeoutMs, validateOnly: false };
    check((await client.any(createPartitionsRequest, createPartitionsResponse, request)).results);
  }),
  deleteTopic: change({ topic: text }, async ({ topic: name }, client) => {
    const request = { topics: [{ name, topicId: ZERO_UUID }], topicNames: [name], timeoutMs: client.timeoutMs };
    check((await client.any(deleteTopicsRequest, deleteTopicsResponse, request)).responses);
  }),
  deleteRecords: change(
    { topic: text, partition: index.optional(), beforeOffset: offset.optional() },
    async ({ topic, partition, beforeOffset = LATEST }, client) => {
      const all = partitionsOf(await existingTopics(client, [topic]));
      const keys = partition === undefined ? all : [{ topic, partition }];
      const { failure } = await deleteRecordsBefore(client, keys.map((key) => ({ ...key, offset: beforeOffset })));
      if (failure) throw failure;
    },
  ),
  settings: query(
    owner,
    async ({ kind, name }, client) =>
      (await describeConfigs(client, [{ type: ResourceType[kind], name }]))[0].configs.map((one) => ({
        ...one,
        hasEffect: ((kind === "topic" ? topicSetting : brokerSetting)(one.name)?.effect ?? "applied") === "applied",
      })),
  ),
  alterSetting: change(
    { ...owner, setting: text, value: text.nullable() },
    ({ kind, name, setting, value }, client) =>
      alterConfigs(client, { type: ResourceType[kind], name }, new Map([[setting, value]]), false),
  ),
};

/** Returns the settings of a new topic as requests take them. */
export function configsOf(settings: Record<string, string> = {}): { name: string; value: string }[] {
  return Object.entries(settings).map(([name, value]) => ({ name, value: withoutUnit(name, value) }));
}
