/**
 * Chooses the partitions of new records, so that a key goes where it lives. Clients hash keys differently, and a topic
 * does not say which client writes to it. So its oldest and newest records are compared with each partitioner.
 */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import type { Leaders } from "../../network/client/leaders.ts";
import { keyHashes, type Partitioner, partitionOfKey } from "../../network/client/partitioner.ts";
import { RecordReader } from "../../network/client/record_reader.ts";
import type { NewRecord } from "../../network/client/record_writer.ts";

/** Each end of a partition gives this many records. Further partitions are read only while keys are lacking. */
const SAMPLE = { records: 100, partitionsAtOnce: 64, keys: 200, partitionBytes: 64 * 1024, polls: 8 };
/** A few keys may have been written by hand, with another tool. */
const MIN_FIT = 0.9;

interface Habit {
  readonly partitioner: Partitioner;
  /** All that the keys of the topic fit. Missing if it has no keys, or they fit none. */
  readonly fitting?: readonly Partitioner[] | undefined;
  /** The number of partitions that some of the keys were written with. */
  readonly formerCount?: number;
  /** Why the keys that the topic has may be in other partitions than this partitioner says. */
  readonly doubt?: string;
}

interface SeenKey {
  readonly key: Uint8Array;
  readonly partition: number;
}

/** Places records in one topic. */
export class Placement {
  #habit: Habit | undefined;

  /**
   * @param advice how to delete a key whose partition is in doubt
   * @param partitioner is used without a look at the topic
   */
  constructor(
    private readonly leaders: Leaders,
    private readonly topic: string,
    private readonly advice: string,
    partitioner?: Partitioner,
  ) {
    this.#habit = partitioner && { partitioner };
  }

  /**
   * Gives a partition to each record that has a key, and no partition yet.
   * @throws {CommandFailure} for a tombstone that may miss its key @throws {KafkaError}
   */
  async place(records: readonly NewRecord[]): Promise<void> {
    const { leaders, topic } = this;
    const count = await leaders.partitionCount(topic);
    if (count === 1) return;
    for (const record of records) {
      const { key = null, value = null, partition } = record;
      if (key === null || partition !== undefined) continue;
      const { partitioner, doubt } = this.#habit ??= await habitOf(leaders, await leaders.partitionsOf(topic));
      if (doubt !== undefined && value === null) {
        throw new CommandFailure(`a tombstone may miss its key, because ${doubt}. ${this.advice}`);
      }
      record.partition = partitionOfKey(key, count, partitioner);
    }
  }

  /** Returns the first record whose key does not belong in its partition, as far as the topic's own keys show. */
  async firstAstray<R extends NewRecord>(records: readonly R[]): Promise<R | undefined> {
    // librdkafka puts an empty key anywhere.
    const keyed = records.filter(({ key }) => key?.length);
    if (keyed.length === 0) return undefined;
    const partitions = await this.leaders.partitionsOf(this.topic);
    const { fitting, formerCount = partitions.length } = this.#habit ??= await habitOf(this.leaders, partitions);
    return keyed.find(({ key, partition }) =>
      fitting?.every((one) =>
        [partitions.length, formerCount].every((count) => partitionOfKey(key!, count, one) !== partition)
      )
    );
  }
}

async function habitOf(leaders: Leaders, partitions: readonly TopicPartition[]): Promise<Habit> {
  const [{ topic }] = partitions;
  let seen: SeenKey[];
  try {
    seen = await sampleKeys(leaders, partitions);
  } catch (error) {
    if (!(error instanceof KafkaError || error instanceof CommandFailure)) throw error;
    const isDenied = error instanceof KafkaError && error.code === ErrorCode.TOPIC_AUTHORIZATION_FAILED;
    const cause = isDenied ? "that needs the permission Read" : errorText(error, { forPeople: true });
    return { partitioner: "java", doubt: `the keys of ${topic} cannot be read (${cause})` };
  }
  const count = partitions.length;
  const hashed = Object.entries(keyHashes).map(([name, hashOf]) => (
    { partitioner: name as Partitioner, hashes: seen.map(({ key }) => hashOf(key)) }
  ));
  /** Returns the partitioners that fit the keys, best first, with the present number of partitions or `formerCount`. */
  const fitting = (formerCount: number) =>
    hashed.map(({ partitioner, hashes }) => {
      const fits = ({ partition }: SeenKey, at: number) =>
        hashes[at] % count === partition || hashes[at] % formerCount === partition;
      return { partitioner, fit: seen.filter(fits).length };
    }).sort((a, b) => b.fit - a.fit).filter(({ fit }) => fit >= MIN_FIT * seen.length).map(({ partitioner }) =>
      partitioner
    );
  const present = fitting(count);
  if (present.length > 0) return { partitioner: present[0], fitting: seen.length > 0 ? present : undefined };
  for (let formerCount = count - 1; formerCount > 1; formerCount--) {
    const former = fitting(formerCount);
    if (former.length === 0) continue;
    const doubt = `${topic} has keys from the time when it had ${counted(formerCount, "partition")}`;
    return { partitioner: former[0], fitting: former, formerCount, doubt };
  }
  return { partitioner: "java", doubt: `the keys of ${topic} follow no single partitioner that kaas knows` };
}

/** Returns distinct keys with their partitions. librdkafka puts an empty key anywhere, so that tells nothing. */
async function sampleKeys(leaders: Leaders, partitions: readonly TopicPartition[]): Promise<SeenKey[]> {
  const seen = new Map<string, SeenKey>();
  for (let at = 0; at < partitions.length && seen.size < SAMPLE.keys; at += SAMPLE.partitionsAtOnce) {
    const logs = new RecordReader(leaders, "read_uncommitted");
    await logs.assign(partitions.slice(at, at + SAMPLE.partitionsAtOnce), "start", "end");
    for (const isOldest of [true, false]) {
      const reader = new RecordReader(leaders, "read_uncommitted", SAMPLE.partitionBytes, 0);
      for (const log of logs.ranges) {
        const oldestEnd = Math.min(log.endOffset, log.offset + SAMPLE.records);
        const newestStart = Math.max(oldestEnd, log.endOffset - SAMPLE.records);
        reader.add(isOldest ? { ...log, endOffset: oldestEnd } : { ...log, offset: newestStart });
      }
      for (let polls = 0; polls < SAMPLE.polls && !reader.isDone; polls++) {
        for (const { key, partition } of await reader.poll()) {
          if (key?.length) seen.set(`${partition} ${key.toBase64()}`, { key: Uint8Array.from(key), partition });
        }
      }
    }
  }
  return [...seen.values()];
}
