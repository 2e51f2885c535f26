/** All that an import asks the source cluster about its topics and records. No request here changes the source. */

import type { GivenSettings } from "../../../backup/restored_settings.ts";
import { isSelected } from "../../../backup/snapshots/snapshot_store.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import { ErrorCode, errorName, isRefusal, isRetriable, KafkaError } from "../../../base/errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { isInternalTopic, OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";
import { parseOverrides } from "../../../config/topic_config.ts";
import { topicSetting } from "../../../config/topic_settings.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { type ReadRecord, RecordReader } from "../../../network/client/record_reader.ts";
import { partitionKey } from "../../../partition_state.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../protocol/messages/describe_configs.ts";
import { describeLogDirsRequest, describeLogDirsResponse } from "../../../protocol/messages/describe_log_dirs.ts";
import { fetchRequest, fetchResponse } from "../../../protocol/messages/fetch.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../protocol/messages/list_offsets.ts";
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from "../../../protocol/messages/offset_for_leader_epoch.ts";
import type { Message, ValueOf } from "../../../protocol/schema.ts";
import { ResourceType } from "../../operations/configs.ts";

/** Names and `prefix*` patterns. */
export interface Selection {
  /** Null for all topics. */
  readonly topics: readonly string[] | null;
  readonly excluded: readonly string[];
}

export interface SourcePartition extends TopicPartition {
  /** All zeros before Kafka 2.8. */
  readonly topicId: string;
  /** Negative while the partition is offline. */
  readonly leaderId: number;
  readonly leaderEpoch: number;
}

export interface SourceTopic {
  readonly name: string;
  readonly topicId: string;
  readonly replicationFactor: number;
  /** By index. */
  readonly partitions: readonly SourcePartition[];
}

export interface SourceMetadata {
  readonly clusterId: string;
  /** The selected topics, sorted by name. */
  readonly topics: readonly SourceTopic[];
  /** The names of the other topics, without the internal ones. Sorted. */
  readonly unselected: readonly string[];
  /** The partitions of `__consumer_offsets`; none if the user may not describe that topic. */
  readonly offsetsPartitions: readonly SourcePartition[];
}

/** The settings that a topic gets in kaas, and the names of its own settings that it does not get. */
export interface SourceSettings {
  readonly configs: GivenSettings;
  readonly dropped: readonly string[];
}

/** Why the source has not answered for a partition or a topic. */
export class SourceProblem {
  /** @param isTransient whether the problem usually passes, as when a leader moves */
  constructor(readonly text: string, readonly isTransient: boolean, readonly code?: number) {}
}

export type Answers<Key, Answer> = Map<Key, Answer | SourceProblem>;
export type Fetched = ValueOf<typeof fetchResponse>["responses"][number]["partitions"][number];

interface PartitionAnswer {
  readonly errorCode: number;
}
/** The partitions of one topic that one broker leads. */
interface Led<Key> {
  readonly name: string;
  readonly topicId: string;
  readonly keys: readonly Key[];
}

/** The isolation level at which `LATEST` is the last stable offset. */
export const READ_COMMITTED = 1;
const TOPICS_PER_REQUEST = 200;
const MAX_PARTITION_BYTES = 8 * 1024 * 1024;
/** The `configSource` of a setting that was made on the topic itself. */
const SET_ON_TOPIC = 1;
/** The defaults of kaas's brokers must not delete what the source keeps, so a topic always gets these. */
const RETENTION_SETTINGS = ["cleanup.policy", "retention.ms", "retention.bytes"];

/** Methods that return {@link Answers} try once, and do not throw. The others throw `KafkaError` and `CommandFailure`. */
export class Source {
  /** The longest pause that a quota of the source has asked for, in ms. The reader resets this. */
  throttleMs = 0;

  constructor(readonly client: ClusterClient, readonly selection: Selection) {}

  isSelected(topic: string): boolean {
    return isChosen(this.selection, topic);
  }

  async serves(request: Message<unknown, unknown>): Promise<boolean> {
    return await this.client.serves((await this.client.nodeIds())[0], request);
  }

  async metadata(): Promise<SourceMetadata> {
    const { clusterId, topics } = await this.client.metadata(null);
    const importable = topics.filter(({ name, isInternal, partitions }) =>
      !isInternal && !isInternalTopic(name!) && partitions.length > 0
    );
    const selected = importable.filter(({ name }) => this.isSelected(name!));
    const partitionsOf = ({ name, topicId, partitions }: typeof topics[number]) =>
      partitions.map(({ partitionIndex: partition, leaderId, leaderEpoch }) => (
        { topic: name!, topicId, partition, leaderId, leaderEpoch }
      )).sort((a, b) => a.partition - b.partition);
    return {
      clusterId: clusterId ?? "",
      unselected: importable.map(({ name }) => name!).filter((name) => !this.isSelected(name)).sort(),
      offsetsPartitions: topics.filter(({ name }) => name === OFFSETS_TOPIC).flatMap(partitionsOf),
      topics: selected.map((topic) => ({
        name: topic.name!,
        topicId: topic.topicId,
        replicationFactor: Math.max(1, topic.partitions[0].replicaNodes.length),
        partitions: partitionsOf(topic),
      })).sort((a, b) => a.name < b.name ? -1 : 1),
    };
  }

  /** Returns why each of these topics is not in the {@link metadata}. */
  async whyAbsent(names: readonly string[]): Promise<string[]> {
    if (names.length === 0) return [];
    return (await this.client.metadata(names)).topics.map(({ name, errorCode }) =>
      errorCode === ErrorCode.NONE || errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        ? `${name}: the source has no such topic to import`
        : problemOf(name!, errorCode, "Describe").text
    );
  }

  /** Returns each topic's own settings, and those that the source's brokers give it where kaas has another default. */
  async settingsOf(names: readonly string[]): Promise<Answers<string, SourceSettings>> {
    const answers: Answers<string, SourceSettings> = new Map();
    for (let at = 0; at < names.length; at += TOPICS_PER_REQUEST) {
      const resources = names.slice(at, at + TOPICS_PER_REQUEST).map((resourceName) => (
        { resourceType: ResourceType.topic, resourceName, configurationKeys: null }
      ));
      const { results } = await this.client.any(describeConfigsRequest, describeConfigsResponse, { resources });
      for (const { resourceName: name, errorCode, configs } of results) {
        answers.set(name, errorCode ? problemOf(name, errorCode, "DescribeConfigs") : importedSettings(configs));
      }
    }
    return answers;
  }

  /**
   * Returns the bytes of each partition's largest replica, by {@link partitionKey}; null if the source refuses.
   * @param keys default: all partitions
   */
  async sizes(keys?: readonly TopicPartition[]): Promise<Map<string, number> | null> {
    const topics = keys === undefined ? null : Array.from(Map.groupBy(keys, ({ topic }) => topic), ([topic, own]) => (
      { topic, partitions: own.map(({ partition }) => partition) }
    ));
    const sizes = new Map<string, number>();
    for (const nodeId of await this.client.nodeIds()) {
      if (!await this.client.serves(nodeId, describeLogDirsRequest)) return null;
      const reply = await this.client.node(nodeId, describeLogDirsRequest, describeLogDirsResponse, { topics });
      if (reply.errorCode !== ErrorCode.NONE || reply.results.length === 0) return null;
      for (const { name: topic, partitions } of reply.results.flatMap(({ topics }) => topics)) {
        for (const { partitionIndex: partition, partitionSize } of partitions) {
          const key = partitionKey({ topic, partition });
          sizes.set(key, Math.max(sizes.get(key) ?? 0, partitionSize));
        }
      }
    }
    return sizes;
  }

  /** Returns the offsets at a time, or at `EARLIEST` or `LATEST`; −1 where all records are older. */
  offsetsAt<Key extends SourcePartition>(
    keys: readonly Key[],
    timestamp: number,
    isolationLevel = 0,
  ): Promise<Answers<Key, { readonly offset: number }>> {
    return this.#askLeaders(keys, async (nodeId, led) => {
      const { topics } = await this.client.node(nodeId, listOffsetsRequest, listOffsetsResponse, {
        replicaId: -1,
        isolationLevel,
        timeoutMs: this.client.timeoutMs,
        topics: led.map(({ name, keys }) => ({
          name,
          partitions: keys.map((key) => (
            { partitionIndex: key.partition, currentLeaderEpoch: key.leaderEpoch, timestamp }
          )),
        })),
      });
      return topics.flatMap(({ name: topic, partitions }) =>
        partitions.map((one) => ({ ...one, topic, partition: one.partitionIndex }))
      );
    });
  }

  /** Returns where the source's log ends for a leader epoch, or for the highest epoch before that (KIP-320). */
  endsOfEpochs<Key extends SourcePartition>(
    keys: readonly Key[],
    epochOf: (key: Key) => number,
  ): Promise<Answers<Key, { readonly leaderEpoch: number; readonly endOffset: number }>> {
    return this.#askLeaders(keys, async (nodeId, led) => {
      const { topics } = await this.client.node(nodeId, offsetForLeaderEpochRequest, offsetForLeaderEpochResponse, {
        topics: led.map(({ name, keys }) => ({
          topic: name,
          partitions: keys.map((key) => (
            { partition: key.partition, currentLeaderEpoch: key.leaderEpoch, leaderEpoch: epochOf(key) }
          )),
        })),
      });
      return topics.flatMap(({ topic, partitions }) => partitions.map((one) => ({ ...one, topic })));
    });
  }

  /**
   * Fetches about `maxBytes` from all leaders together, the first keys first, with the records of open transactions.
   * A partition whose leader epoch has changed gets an error, so no fetch passes a truncation unnoticed.
   */
  fetch<Key extends SourcePartition>(
    keys: readonly Key[],
    offsetOf: (key: Key) => number,
    maxBytes: number,
  ): Promise<Answers<Key, Fetched>> {
    const bytesPerLeader = Math.ceil(maxBytes / new Set(keys.map(({ leaderId }) => leaderId)).size);
    return this.#askLeaders(keys, async (nodeId, led) => {
      const reply = await this.client.node(nodeId, fetchRequest, fetchResponse, {
        maxWaitMs: 0,
        minBytes: 1,
        maxBytes: bytesPerLeader,
        topics: led.map(({ name, topicId, keys }) => ({
          topic: name,
          topicId,
          partitions: keys.map((key) => ({
            partition: key.partition,
            currentLeaderEpoch: key.leaderEpoch,
            fetchOffset: offsetOf(key),
            partitionMaxBytes: Math.min(bytesPerLeader, MAX_PARTITION_BYTES),
          })),
        })),
        forgottenTopicsData: [],
      });
      if (reply.errorCode) throw new BrokerRefusal(`broker ${nodeId}`, reply.errorCode);
      this.throttleMs = Math.max(this.throttleMs, reply.throttleTimeMs);
      const names = new Map(led.map(({ name, topicId }) => [topicId, name]));
      return reply.responses.flatMap(({ topic, topicId, partitions }) =>
        partitions.map((one) => ({ ...one, topic: topic || names.get(topicId)!, partition: one.partitionIndex }))
      );
    });
  }

  /** Unlike `Leaders.ask`, this does not retry, so that a partition in trouble does not hold up the others. */
  async #askLeaders<Key extends SourcePartition, Answer extends PartitionAnswer>(
    keys: readonly Key[],
    ask: (nodeId: number, led: readonly Led<Key>[]) => Promise<readonly (Answer & TopicPartition)[]>,
  ): Promise<Answers<Key, Answer>> {
    const answers: Answers<Key, Answer> = new Map();
    await Promise.all(Array.from(Map.groupBy(keys, ({ leaderId }) => leaderId), async ([nodeId, own]) => {
      const byName = new Map(own.map((key) => [partitionKey(key), key]));
      const led = Array.from(Map.groupBy(own, ({ topic }) => topic), ([name, keys]) => (
        { name, topicId: keys[0].topicId, keys }
      ));
      try {
        if (nodeId < 0) throw new CommandFailure("the partition has no leader");
        for (const answer of await ask(nodeId, led)) {
          const name = partitionKey(answer);
          answers.set(byName.get(name)!, answer.errorCode ? problemOf(name, answer.errorCode, "Read") : answer);
        }
      } catch (error) {
        if (!isSourceFailure(error)) throw error;
        for (const [name, key] of byName) answers.set(key, new SourceProblem(`${name}: ${error.message}`, true));
      }
    }));
    return answers;
  }
}

/** Yields a partition's committed records from an offset to its present end. @throws {KafkaError} @throws {CommandFailure} */
export async function* committedRecords(
  client: ClusterClient,
  { topic, partition }: TopicPartition,
  offset: number,
): AsyncGenerator<ReadRecord> {
  const reader = new RecordReader(client.leaders(), "read_committed");
  await reader.assign([{ topic, partition }], { offset }, "end");
  while (!reader.isDone) yield* await reader.poll();
}

export function isChosen({ topics, excluded }: Selection, topic: string): boolean {
  return !isInternalTopic(topic) && isSelected(topics, topic) && !isSelected(excluded, topic);
}

/** Returns whether an error says that a cluster was unreachable or has refused a request. */
export function isSourceFailure(error: unknown): error is Error {
  return error instanceof CommandFailure || error instanceof KafkaError;
}

/** @param right what the request needs on the topic */
function problemOf(subject: string, code: number, right: string): SourceProblem {
  if (code === ErrorCode.TOPIC_AUTHORIZATION_FAILED) {
    return new SourceProblem(`${subject}: this user lacks the right ${right} on the topic at the source`, false, code);
  }
  const isTransient = code !== ErrorCode.CORRUPT_MESSAGE &&
    (isRetriable(code) || code === ErrorCode.OFFSET_OUT_OF_RANGE);
  return new SourceProblem(`${subject}: the source answers ${errorName(code)}`, isTransient, code);
}

function importedSettings(
  described: ValueOf<typeof describeConfigsResponse>["results"][number]["configs"],
): SourceSettings {
  const configs = [];
  const dropped = [];
  for (const { name, value, configSource } of described) {
    if (value === null) continue;
    const isOwn = configSource === SET_ON_TOPIC;
    const parsed = parseOverrides([[name, value]]);
    // Tiered records are fetched like all others. Tiering in kaas needs a backup, which the cluster may not have.
    if (isRefusal(parsed) || (name === "remote.storage.enable" && value === "true")) {
      if (isOwn) dropped.push(name);
      continue;
    }
    const { effect, defaultValue } = topicSetting(name)!;
    const [parsedValue] = parsed.values();
    const differs = effect === "applied" && String(parsedValue) !== String(defaultValue);
    if (isOwn || differs || RETENTION_SETTINGS.includes(name)) configs.push({ name, value });
  }
  return { configs, dropped };
}
