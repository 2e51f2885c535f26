/** Implements `kaas topics`. */

import { alterConfigs, describeConfigs, ResourceType } from "../../../lib/admin/operations/configs.ts";
import { existingTopics, partitionsOf } from "../../../lib/admin/operations/partitions.ts";
import { listDeletedTopics, purgeTopic } from "../../../lib/admin/operations/snapshots.ts";
import { recoveryCopyLines } from "../../../lib/backup/snapshots/recovery_copies.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { table, timeText } from "../../../lib/base/text_table.ts";
import { withoutUnit } from "../../../lib/base/units.ts";
import { BrokerRefusal } from "../../../lib/network/client/broker_refusal.ts";
import type { TopicMetadata } from "../../../lib/network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../lib/network/client/offsets.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../lib/protocol/messages/create_partitions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../lib/protocol/messages/delete_topics.ts";
import { listDeletedTopicsRequest } from "../../../lib/protocol/messages/snapshots.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import type { CommandContext } from "../../command_context.ts";
import { requireConsent } from "../../consent.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { changesOf } from "./configs_actions.ts";
import { warnOfRemainingCopies } from "./snapshots_actions.ts";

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

export async function create(
  context: CommandContext,
  names: string[],
  options: ConnectedOptions & {
    readonly partitions?: number | undefined;
    readonly replicationFactor?: number | undefined;
    readonly config?: string[] | undefined;
    readonly ifNotExists?: true | undefined;
  },
): Promise<void> {
  const configs = configsOf(options);
  await withCluster(context, options, async (client) => {
    const { topics } = await client.controller(createTopicsRequest, createTopicsResponse, {
      topics: names.map((name) => ({
        name,
        numPartitions: options.partitions ?? -1,
        replicationFactor: options.replicationFactor ?? -1,
        assignments: [],
        configs,
      })),
      timeoutMs: client.timeoutMs,
    });
    const isPresent = (code: number) => options.ifNotExists === true && code === ErrorCode.TOPIC_ALREADY_EXISTS;
    const created = topics.filter(({ errorCode }) => errorCode === ErrorCode.NONE)
      .map(({ name, topicId, numPartitions }) => ({ topic: name, topicId, partitions: numPartitions }));
    printResult(
      context,
      options,
      created,
      (created) =>
        created.map(({ topic, partitions }) => `topic ${topic} created with ${counted(partitions, "partition")}\n`)
          .join(
            "",
          ),
    );
    failIfAny(topics.filter(({ errorCode }) => errorCode !== ErrorCode.NONE && !isPresent(errorCode)), "topic");
  });
}

export async function alter(
  context: CommandContext,
  name: string,
  options: ConnectedOptions & { readonly partitions?: number; readonly config?: string[]; readonly delete?: string[] },
): Promise<void> {
  const { partitions } = options;
  const changes = changesOf({ set: options.config, delete: options.delete }, "--config");
  if (partitions === undefined && changes.size === 0) {
    throw new UsageError(["no change specified: use --partitions N, --config NAME=VALUE or --delete NAME"]);
  }
  await withCluster(context, options, async (client) => {
    // Both changes are validated before either is made.
    for (const validateOnly of partitions && changes.size > 0 ? [true, false] : [false]) {
      if (changes.size > 0) await alterConfigs(client, { type: ResourceType.topic, name }, changes, validateOnly);
      if (partitions === undefined) break;
      const { results } = await client.controller(createPartitionsRequest, createPartitionsResponse, {
        topics: [{ name, count: partitions, assignments: null }],
        timeoutMs: client.timeoutMs,
        validateOnly,
      });
      failIfAny(results.filter(({ errorCode }) => errorCode !== ErrorCode.NONE), "topic");
    }
    const outcome = { topic: name, partitions, ...changes.size > 0 && { changes: Object.fromEntries(changes) } };
    printResult(context, options, outcome, () =>
      (changes.size > 0 ? `settings of topic ${name} changed\n` : "") +
      (partitions ? `topic ${name} has ${counted(partitions, "partition")} now\n` : ""));
  });
}

export async function deleteTopics(
  context: CommandContext,
  names: string[],
  options: ConnectedOptions & {
    readonly ifExists?: true | undefined;
    readonly purge?: true | undefined;
    readonly yes?: true | undefined;
  },
): Promise<void> {
  await withCluster(context, options, async (client) => {
    const keepsTopics = await client.serves((await client.nodeIds())[0], listDeletedTopicsRequest);
    const deleted = keepsTopics && options.purge ? await listDeletedTopics(client) : [];
    const earlier = deleted.filter(({ name }) => names.includes(name));
    // A name that the question leaves out is not sent either, since somebody may create that topic meanwhile.
    const absent = (options.yes ? [] : (await client.metadata(names)).topics).filter(({ name, errorCode }) =>
      errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && !earlier.some((one) => one.name === name)
    );
    const present = names.filter((name) => !absent.some((one) => one.name === name));
    if (present.length > 0) {
      const question = `Delete ${present.join(", ")} and all records in it${options.purge ? ", for good" : ""}?`;
      requireConsent(context, options, question, recoveryCopyLines([], earlier));
    }
    const { responses } = await client.controller(deleteTopicsRequest, deleteTopicsResponse, {
      topics: present.map((name) => ({ name, topicId: ZERO_UUID })),
      topicNames: present,
      timeoutMs: client.timeoutMs,
    });
    const done: { topic: string; expiresMs: number | null }[] = [];
    const failed: Failed[] = options.ifExists ? [] : absent;
    const kept = keepsTopics && !options.purge ? await listDeletedTopics(client) : [];
    for (const response of responses) {
      const topic = response.name ?? "";
      const isDeleted = response.errorCode === ErrorCode.NONE;
      const isAbsent = response.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION;
      const isPurged = keepsTopics && options.purge && (isDeleted || isAbsent) &&
        await purgeTopic(client, { topic }) > 0;
      const expiresMs = kept.find(({ topicId }) => topicId === response.topicId)?.expiresMs ?? null;
      if (isDeleted || isPurged) done.push({ topic, expiresMs });
      else if (!isAbsent || !options.ifExists) failed.push(response);
    }
    printResult(
      context,
      options,
      done,
      (all) =>
        all.map(({ topic, expiresMs }) =>
          `topic ${topic} deleted${expiresMs === null ? "" : `; it can be undeleted until ${timeText(expiresMs)}`}\n`
        ).join(""),
    );
    if (keepsTopics && options.purge) await warnOfRemainingCopies(context, client, done.map(({ topic }) => topic));
    failIfAny(failed, "topic");
  });
}

interface Failed {
  readonly name: string | null;
  readonly errorCode: number;
  readonly errorMessage?: string | null;
}

function failIfAny(failed: readonly Failed[], what: string): void {
  if (failed.length === 0) return;
  const sentences = failed.map(({ name, errorCode, errorMessage }) =>
    new BrokerRefusal(`${what} ${name}`, errorCode, errorMessage).message
  );
  throw new CommandFailure(sentences.join("; "));
}

/** Returns the settings of `--config` for a new topic. @throws {UsageError} */
export function configsOf({ config }: { readonly config?: string[] | undefined }): { name: string; value: string }[] {
  const changes = changesOf({ set: config }, "--config");
  return Array.from(changes, ([name, value]) => ({ name, value: withoutUnit(name, value!) }));
}
