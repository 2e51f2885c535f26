/** Finds out which topics and partitions exist, and deletes their records. */

import { CommandFailure } from "../../base/command_errors.ts";
import { ErrorCode, isRetriable } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../network/client/cluster_client.ts";
import { keysOf } from "../../network/client/leaders.ts";
import { findOffsets, LATEST } from "../../network/client/offsets.ts";
import { partitionKey } from "../../partition_state.ts";
import { deleteRecordsRequest, deleteRecordsResponse } from "../../protocol/messages/delete_records.ts";

/** Returns the given partitions that exist. */
export async function existingPartitions<Key extends TopicPartition>(
  client: ClusterClient,
  keys: readonly Key[],
): Promise<Key[]> {
  const { topics } = await client.metadata([...new Set(keys.map(({ topic }) => topic))]);
  const present = new Set(partitionsOf(topics).map(partitionKey));
  return keys.filter((key) => present.has(partitionKey(key)));
}

/** Returns the metadata of these topics. @throws {CommandFailure} naming the topics that do not exist */
export async function existingTopics(client: ClusterClient, names: readonly string[]): Promise<TopicMetadata[]> {
  if (names.length === 0) return [];
  const { topics } = await client.metadata(names);
  const missing = topics.filter(({ errorCode }) => errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  if (missing.length > 0) throw new CommandFailure(`there is no topic ${missing.map(({ name }) => name).join(", ")}`);
  for (const { name, errorCode } of topics) {
    if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`topic ${name}`, errorCode);
  }
  return topics;
}

/** Returns all partitions of the topics, in order. */
export function partitionsOf(topics: readonly TopicMetadata[]): TopicPartition[] {
  return topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex }) => ({ topic: name ?? "", partition: partitionIndex })).sort((a, b) =>
      a.partition - b.partition
    )
  );
}

/** The first offset of a partition to keep; {@link LATEST} keeps nothing. */
export type RecordsToDelete = TopicPartition & { offset: number };

/** Deletes the records before each cut. Returns what was done, and why the rest was not. */
export async function deleteRecordsBefore(client: ClusterClient, cuts: readonly RecordsToDelete[]) {
  const starts = new Map<RecordsToDelete, number>();
  const codes = new Map<RecordsToDelete, number>(cuts.map((cut) => [cut, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]));
  const existing = await existingPartitions(client, cuts);
  // A retry with LATEST would also delete what has been produced since the first attempt.
  const toEnd = existing.filter(({ offset }) => offset === LATEST);
  const endFailure = await findOffsets(client.leaders(), toEnd, LATEST, (cut, offset) => cut.offset = offset)
    .catch((error: Error) => error);
  const failure = await client.leaders().ask(
    existing.filter(({ offset }) => offset !== LATEST),
    async (nodeId, led) => {
      const { topics } = await client.node(nodeId, deleteRecordsRequest, deleteRecordsResponse, {
        topics: led.map(({ name, keys }) => ({
          name,
          partitions: Array.from(keys, ([partitionIndex, { offset }]) => ({ partitionIndex, offset })),
        })),
        timeoutMs: client.timeoutMs,
      });
      return topics.flatMap(({ name, partitions }) =>
        partitions.flatMap(({ partitionIndex, errorCode, lowWatermark }) => {
          const key = keysOf(led, name).get(partitionIndex)!;
          codes.set(key, errorCode);
          if (errorCode === ErrorCode.NONE) starts.set(key, lowWatermark);
          // One refusal does not stop the other partitions.
          return isRetriable(errorCode) ? { key, errorCode } : [];
        })
      );
    },
  ).catch((error: Error) => error);
  const done = cuts.filter((cut) => starts.has(cut))
    .map((cut) => ({ topic: cut.topic, partition: cut.partition, logStartOffset: starts.get(cut)! }));
  const failed = [...codes].filter(([, code]) => code !== ErrorCode.NONE)
    .map(([{ topic, partition }, code]) => new BrokerRefusal(partitionKey({ topic, partition }), code).message);
  return { done, failure: endFailure || failure || (failed.length > 0 && new CommandFailure(failed.join("; "))) };
}
