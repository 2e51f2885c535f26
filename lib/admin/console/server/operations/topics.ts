/** Topics and settings. Nothing is asked that the user may not know, since each refusal goes to the audit trail. */

import * as z from "zod";
import { brokerSetting } from "../../../../config/settings.ts";
import { topicSetting } from "../../../../config/topic_settings.ts";
import { requireSuccess } from "../../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../../network/client/offsets.ts";
import { index, list, text } from "../../../../operations/declaration.ts";
import { partitionKey } from "../../../../partition_state.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../../protocol/messages/describe_configs.ts";
import { metadataRequest, metadataResponse } from "../../../../protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../../protocol/schema.ts";
import { topicFacts, valueFact } from "../../../operations/changes/basis.ts";
import { planRecordDeletion } from "../../../operations/changes/records.ts";
import { planSettings } from "../../../operations/changes/settings.ts";
import { planTopicAlteration, planTopicCreation, planTopicDeletion } from "../../../operations/changes/topics.ts";
import { describeConfigs, resourceText, ResourceType } from "../../../operations/configs.ts";
import { withAllPartitions } from "../../../operations/partitions.ts";
import { nullIfUnknown } from "../../../operations/status.ts";
import type { Retention, Topic } from "../../api.ts";
import type { ConsoleUser } from "../console_user.ts";
import { totalRates } from "../measurements.ts";
import { byName, change, query, rightsOf, textsByName } from "./operation.ts";

const owner = { kind: z.enum(["topic", "broker"]), name: text };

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
  if (name !== null) requireSuccess(`topic ${name}`, { ...metadata.topics[0], errorMessage: null }, "Describe");
  const topics = metadata.topics.map((one) => ({
    ...one,
    name: one.name!,
    basis: topicFacts([one]),
    rights: rightsOf(one.topicAuthorizedOperations, consoleUser),
  }));
  const nodeIds = await client.nodeIds();
  const [statuses, retentions] = await Promise.all([
    consoleUser.measurements.statuses(nodeIds, { includeSizes: true }),
    retentionsOf(client, topics.filter(({ rights }) => rights.includes("DescribeConfigs")).map(({ name }) => name)),
  ]);
  const sizes = new Map(
    statuses.values().flatMap(({ sizes }) => sizes).map((one) => [partitionKey(one), one]),
  );
  const traffic = Map.groupBy(statuses.values().flatMap(({ topics }) => topics), ({ topic }) => topic);
  return topics.sort(byName).map(({ name, topicId, basis, isInternal, rights, ...topic }) => {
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
      topicId,
      basis,
      isInternal,
      rights,
      partitions,
      partitionCount: partitions.length,
      bytes: total("bytes"),
      messages: total("offsets"),
      rates: statuses.size < nodeIds.length ? null : totalRates(traffic.get(name) ?? []),
      retention: retentions.get(name) ?? null,
      erasures: consoleUser.home.erasures,
    };
  });
}

export const topics = {
  topics: query(
    {},
    async (_, client, consoleUser) =>
      (await describe(null, client, consoleUser)).map((
        { partitions: _, rights: __, basis: ___, erasures: ____, ...summary },
      ) => summary),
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
  createTopic: change(
    { topic: text, partitions: index.optional(), settings: textsByName },
    ({ topic, ...params }, client) => planTopicCreation(client, { topics: [topic], ...params }),
  ),
  addPartitions: change({ topic: text, partitions: index }, (params, client) => planTopicAlteration(client, params)),
  deleteTopic: change({ topic: text }, ({ topic }, client) => planTopicDeletion(client, { topics: [topic] })),
  deleteRecords: change(
    { cuts: list(z.object({ topic: text, partition: index.nullable(), offset: z.int().min(LATEST) })) },
    async ({ cuts }, client) => planRecordDeletion(client, { cuts: await withAllPartitions(client, cuts) }),
  ),
  settings: query(
    owner,
    async ({ kind, name }, client) =>
      (await describeConfigs(client, [{ type: ResourceType[kind], name }]))[0].configs.map((one) => ({
        ...one,
        basis: [valueFact(`${one.name} of ${resourceText({ type: ResourceType[kind], name })}`, one.value)],
        hasEffect: ((kind === "topic" ? topicSetting : brokerSetting)(one.name)?.effect ?? "applied") === "applied",
      })),
  ),
  alterSetting: change(
    { ...owner, setting: text, value: text.nullable() },
    ({ kind, name, setting, value }, client) =>
      planSettings(client, { resources: [{ type: ResourceType[kind], name }], changes: { [setting]: value } }),
  ),
};
