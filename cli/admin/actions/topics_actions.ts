/** Implements `kaas topics`. */

import {
  planTopicAlteration,
  planTopicCreation,
  planTopicDeletion,
  type TopicCreation,
} from "../../../lib/admin/operations/changes/topics.ts";
import { describeConfigs, ResourceType } from "../../../lib/admin/operations/configs.ts";
import { existingTopics, partitionsOf } from "../../../lib/admin/operations/partitions.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { table } from "../../../lib/base/text_table.ts";
import type { TopicMetadata } from "../../../lib/network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../lib/network/client/offsets.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { perform } from "../perform.ts";
import { changesOf, settingsOf } from "./configs_actions.ts";

/** A partition's leader and offset range. The range includes offsets removed by compaction. */
interface DescribedPartition {
  readonly partition: number;
  readonly leader: number;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly logStartOffset: number | null;
  readonly logEndOffset: number | null;
}

const ONE_COPY = `
There is one copy of each partition, on the shared volume. Replicas are the brokers that may lead it.
If every rack has a replica, the rack-aware assignment of consumers no longer follows the leader.
`;

export async function list(
  context: CommandContext,
  options: ConnectedOptions & { readonly internal?: true | undefined },
): Promise<void> {
  await withCluster(context, options, async (client) => {
    const { topics } = await client.metadata(null);
    const shown = topics
      .filter(({ isInternal }) => options.internal === true || !isInternal)
      .map(({ name, topicId, partitions, isInternal }) => ({
        topic: name ?? "",
        partitions: partitions.length,
        topicId,
        internal: isInternal,
      }))
      .sort((a, b) => a.topic < b.topic ? -1 : 1);
    printResult(
      context,
      options,
      shown,
      (topics) => table(["TOPIC", "#PARTITIONS", "ID"], topics.map((one) => [one.topic, one.partitions, one.topicId])),
    );
  });
}

export async function describe(context: CommandContext, names: string[], options: ConnectedOptions): Promise<void> {
  await withCluster(context, options, async (client) => {
    const topics = await existingTopics(client, names);
    const offsets = async (timestamp: number, topic: TopicMetadata) => {
      const led = topic.partitions.filter(({ leaderId }) => leaderId >= 0).map(({ partitionIndex }) => partitionIndex);
      const keys = partitionsOf([topic]).filter(({ partition }) => led.includes(partition));
      const found = await offsetsAt(client.leaders(), keys, timestamp);
      return new Map(keys.map(({ partition }, at) => [partition, found[at]]));
    };
    const described = [];
    for (const topic of topics) {
      const starts = await offsets(EARLIEST, topic);
      const ends = await offsets(LATEST, topic);
      const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.topic, name: topic.name ?? "" }]);
      const own = configs.filter(({ source }) => source === "topic");
      described.push({
        topic: topic.name ?? "",
        topicId: topic.topicId,
        internal: topic.isInternal,
        configs: Object.fromEntries(own.map(({ name, value }) => [name, value])),
        partitions: topic.partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex).map((
          one,
        ): DescribedPartition => ({
          partition: one.partitionIndex,
          leader: one.leaderId,
          leaderEpoch: one.leaderEpoch,
          replicas: one.replicaNodes,
          logStartOffset: starts.get(one.partitionIndex) ?? null,
          logEndOffset: ends.get(one.partitionIndex) ?? null,
        })),
      });
    }
    printResult(context, options, described, (all) =>
      all.map(({ topic, topicId, configs, partitions }) => {
        const settings = Object.entries(configs).map(([name, value]) => `  ${name}=${value}\n`).join("");
        const hasLists = partitions.some(({ replicas }) => replicas.length > 1);
        return `${topic}: ${counted(partitions.length, "partition")}, id ${topicId}\n${settings}\n` + table(
          ["#PARTITION", "#LEADER", "#EPOCH", "#START", "#END", ...(hasLists ? ["REPLICAS"] : [])],
          partitions.map((one) => [
            one.partition,
            one.leader < 0 ? null : one.leader,
            one.leaderEpoch < 0 ? null : one.leaderEpoch,
            one.logStartOffset,
            one.logEndOffset,
            ...(hasLists ? [one.replicas.join()] : []),
          ]),
        ) + (hasLists ? ONE_COPY : "");
      }).join("\n"));
  });
}

export function create(
  context: CommandContext,
  topics: string[],
  options: ConnectedOptions & Omit<TopicCreation, "topics"> & { readonly config?: string[] | undefined },
): Promise<void> {
  return perform(context, options, planTopicCreation, { ...options, topics, settings: settingsOf(options) });
}

export function alter(
  context: CommandContext,
  topic: string,
  options: ConnectedOptions & { readonly partitions?: number; readonly config?: string[]; readonly delete?: string[] },
): Promise<void> {
  const { partitions } = options;
  const changes = changesOf({ set: options.config, delete: options.delete }, "--config");
  if (partitions === undefined && Object.keys(changes).length === 0) {
    throw new UsageError(["no change specified: use --partitions N, --config NAME=VALUE or --delete NAME"]);
  }
  return perform(context, options, planTopicAlteration, { topic, partitions, changes });
}

export function deleteTopics(
  context: CommandContext,
  topics: string[],
  options: ConnectedOptions & { readonly ifExists?: true; readonly purge?: true; readonly yes?: true },
): Promise<void> {
  return perform(context, options, planTopicDeletion, { topics, ifExists: options.ifExists, purges: options.purge });
}
