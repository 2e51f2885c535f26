/** Implements `kaas topics`. */

import {
  planTopicAlteration,
  planTopicCreation,
  planTopicDeletion,
  planTopicPurge,
  type TopicCreation,
} from "../../../lib/admin/operations/changes/topics.ts";
import { describeConfigs, ResourceType } from "../../../lib/admin/operations/configs.ts";
import { existingTopics, partitionsOf } from "../../../lib/admin/operations/partitions.ts";
import { type PartitionUsage, probePartitions, withOffsets } from "../../../lib/admin/operations/status.ts";
import { type TopicUsage, topicUsage } from "../../../lib/admin/operations/topic_usage.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { sizeText, table } from "../../../lib/base/text_table.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { perform } from "../perform.ts";
import { changesOf, settingsOf } from "./configs_actions.ts";

/** A partition's leader, offset range and usage. The range includes offsets removed by compaction. */
interface DescribedPartition extends Omit<PartitionUsage, "topic" | "lag" | "lagSeconds"> {
  readonly leader: number;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
}

const USAGE_TITLES = ["#SIZE", "#IN/S", "#OUT/S"];

function usageCells(
  { bytes, bytesInPerSecond, bytesOutPerSecond }: Omit<TopicUsage, "topic" | "partitions">,
): (string | null)[] {
  return [bytes, bytesInPerSecond, bytesOutPerSecond].map((value) => value === null ? null : sizeText(value));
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
    const topics = (await client.metadata(null)).topics.filter(({ isInternal }) => options.internal || !isInternal)
      .sort((a, b) => a.name! < b.name! ? -1 : 1);
    const shown = (await topicUsage(client, topics)).map(({ topic, partitions, ...usage }, at) => (
      { topic, partitions: partitions.length, topicId: topics[at].topicId, internal: topics[at].isInternal, ...usage }
    ));
    printResult(
      context,
      options,
      shown,
      (all) =>
        table(
          ["TOPIC", "#PARTITIONS", ...USAGE_TITLES],
          all.map((one) => [one.topic, one.partitions, ...usageCells(one)]),
        ),
    );
  });
}

export async function describe(context: CommandContext, names: string[], options: ConnectedOptions): Promise<void> {
  await withCluster(context, options, async (client) => {
    const described = [];
    for (const topic of await existingTopics(client, names)) {
      const led = topic.partitions.toSorted((a, b) => a.partitionIndex - b.partitionIndex);
      const probed = await probePartitions(client, partitionsOf([topic]));
      const usages = await withOffsets(client, probed, ({ partition }) => led[partition].leaderId >= 0);
      const [{ configs }] = await describeConfigs(client, [{ type: ResourceType.topic, name: topic.name ?? "" }]);
      const own = configs.filter(({ source }) => source === "topic");
      described.push({
        topic: topic.name ?? "",
        topicId: topic.topicId,
        internal: topic.isInternal,
        configs: Object.fromEntries(own.map(({ name, value }) => [name, value])),
        partitions: usages.map(({ topic: _, lag: __, lagSeconds: ___, partition, ...usage }): DescribedPartition => {
          const { leaderId: leader, leaderEpoch, replicaNodes: replicas } = led[partition];
          return { partition, leader, leaderEpoch, replicas, ...usage };
        }),
      });
    }
    printResult(context, options, described, (all) =>
      all.map(({ topic, topicId, configs, partitions }) => {
        const settings = Object.entries(configs).map(([name, value]) => `  ${name}=${value}\n`).join("");
        const hasLists = partitions.some(({ replicas }) => replicas.length > 1);
        return `${topic}: ${counted(partitions.length, "partition")}, id ${topicId}\n${settings}\n` + table(
          ["#PARTITION", "#LEADER", "#EPOCH", "#START", "#END", ...USAGE_TITLES, ...(hasLists ? ["REPLICAS"] : [])],
          partitions.map((one) => [
            one.partition,
            one.leader < 0 ? null : one.leader,
            one.leaderEpoch < 0 ? null : one.leaderEpoch,
            one.logStartOffset,
            one.logEndOffset,
            ...usageCells(one),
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
  options: ConnectedOptions & {
    readonly ifExists?: true;
    readonly purge?: true;
    readonly id?: string;
    readonly yes?: true;
  },
): Promise<void> {
  if (options.id !== undefined) {
    if (!options.purge || topics.length > 1) throw new UsageError(["--id: needs --purge, and one topic"]);
    // The ID of all zeros would mean every deleted topic of that name.
    if (!/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(options.id) || options.id === ZERO_UUID) {
      throw new UsageError([
        `--id: ${JSON.stringify(options.id)} is not accepted, expected an ID from kaas topics deleted`,
      ]);
    }
    return perform(context, options, planTopicPurge, { topic: topics[0], topicId: options.id });
  }
  return perform(context, options, planTopicDeletion, { topics, ifExists: options.ifExists, purges: options.purge });
}
