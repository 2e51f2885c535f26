/** Routes a client's requests to the leaders of partitions, and follows leaders that move or die. */

import { retry } from "../../base/async/retry.ts";
import type { Clock } from "../../base/clock.ts";
import { ErrorCode, isRetriable, KafkaError } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { partitionKey } from "../../partition_state.ts";
import type { metadataResponse } from "../../protocol/messages/metadata.ts";
import type { Message, ValueOf } from "../../protocol/schema.ts";
import { BrokerRefusal, type Permission } from "./broker_refusal.ts";

/** A way to reach the brokers of a cluster. Requests carry both topic names and ids, so any recent version will do. */
export interface Brokers {
  /** How long a failing request is retried. */
  readonly timeoutMs: number;
  /** If false, a partition whose files cannot be read fails at once. */
  readonly waitsForStorage?: boolean;
  metadata(topics: readonly string[]): Promise<ValueOf<typeof metadataResponse>>;
  /** Sends a request to one broker. Calls may overlap. */
  node<Input, Value>(
    nodeId: number,
    request: Message<unknown, Input>,
    response: Message<Value, unknown>,
    value: Input,
  ): Promise<Value>;
}

/** The partitions of one topic that a broker leads, by index. */
export interface LeaderPartitions<Key> {
  readonly name: string;
  readonly topicId: string;
  readonly keys: ReadonlyMap<number, Key>;
}

/** A broker's verdict on one partition. */
export interface PartitionResponse<Key> {
  readonly key: Key;
  readonly errorCode: number;
  readonly errorMessage?: string | null;
}

interface KnownTopic {
  readonly topicId: string;
  /** Node id by partition index; negative for none. */
  readonly leaders: ReadonlyMap<number, number>;
  /** When this was read, in monotonic ms. */
  readonly readMs: number;
}

/** Delays between a client's attempts. A planned move of a partition takes tens of ms. */
export const CLIENT_BACKOFF = { minMs: 50, maxMs: 200 };
/** Added partitions are noticed within this time. Until then, keys go to other partitions than from other producers. */
const MAX_AGE_MS = 30_000;

/** Returns the keys of the topic that a response names, by name or by id. */
export function keysOf<Key>(
  led: readonly LeaderPartitions<Key>[],
  name: string,
  topicId?: string,
): ReadonlyMap<number, Key> {
  return led.find((topic) => name ? topic.name === name : topic.topicId === topicId)!.keys;
}

/** Remembers who leads which partition, until a request fails. */
export class Leaders {
  readonly #topics = new Map<string, KnownTopic>();

  constructor(readonly brokers: Brokers, readonly clock: Clock) {}

  /** Returns all partitions of a topic, in order. @throws {KafkaError} */
  async partitionsOf(topic: string): Promise<TopicPartition[]> {
    return Array.from({ length: await this.partitionCount(topic) }, (_, partition) => ({ topic, partition }));
  }

  /** @throws {KafkaError} */
  async partitionCount(topic: string): Promise<number> {
    const known = this.#topics.get(topic);
    if (known === undefined) await this.#refresh([topic]);
    else if (this.clock.monotonicMs() - known.readMs > MAX_AGE_MS) await this.#refreshIfReachable([topic]);
    return this.#topics.get(topic)!.leaders.size;
  }

  /**
   * Calls `ask` for all leaders of these partitions at once, and again for the partitions that met a retriable error or
   * an unreachable broker.
   * @throws {KafkaError} for other errors; after the timeout, the last failure
   */
  async ask<Key extends TopicPartition>(
    keys: readonly Key[],
    ask: (nodeId: number, led: readonly LeaderPartitions<Key>[]) => Promise<readonly PartitionResponse<Key>[]>,
    needs?: Permission,
  ): Promise<void> {
    const names = [...new Set(keys.map(({ topic }) => topic))];
    if (keys.some(({ topic, partition }) => !this.#topics.get(topic)?.leaders.has(partition))) {
      await this.#refresh(names);
    }
    const isTransient = (error: unknown) => mayPass(error, this.brokers);
    let left = keys;
    const askLeft = async () => {
      if (left !== keys) await this.#refreshIfReachable(names);
      const failures = new Map<Key, unknown>();
      await Promise.all(Array.from(Map.groupBy(left, (key) => this.#leaderOf(key)), async ([nodeId, led]) => {
        try {
          if (nodeId < 0) throw new BrokerRefusal(partitionKey(led[0]), ErrorCode.LEADER_NOT_AVAILABLE);
          for (const { key, errorCode, errorMessage } of await ask(nodeId, this.#byTopic(led))) {
            if (errorCode !== ErrorCode.NONE) {
              failures.set(key, new BrokerRefusal(partitionKey(key), errorCode, errorMessage, needs));
            }
          }
        } catch (error) {
          for (const key of led) failures.set(key, error);
        }
      }));
      if (failures.size === 0) return;
      left = [...failures.keys()];
      const errors = [...failures.values()];
      throw errors.find((error) => !isTransient(error)) ?? errors[0];
    };
    await retry(this.clock, askLeft, {
      backoff: CLIENT_BACKOFF,
      timeoutMs: this.brokers.timeoutMs,
      isRetriable: isTransient,
    });
  }

  #leaderOf({ topic, partition }: TopicPartition): number {
    const leader = this.#topics.get(topic)!.leaders.get(partition);
    if (leader !== undefined) return leader;
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `topic ${topic} has no partition ${partition}`);
  }

  #byTopic<Key extends TopicPartition>(keys: readonly Key[]): LeaderPartitions<Key>[] {
    return Array.from(Map.groupBy(keys, ({ topic }) => topic), ([name, keys]) => ({
      name,
      topicId: this.#topics.get(name)!.topicId,
      keys: new Map(keys.map((key) => [key.partition, key])),
    }));
  }

  async #refreshIfReachable(names: readonly string[]): Promise<void> {
    await this.#refresh(names).catch((error) => {
      // Otherwise no broker answers at the moment, as during a restart.
      if (error instanceof KafkaError) throw error;
    });
  }

  async #refresh(names: readonly string[]): Promise<void> {
    for (const { name, topicId, errorCode, partitions } of (await this.brokers.metadata(names)).topics) {
      if (errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) {
        throw new KafkaError(errorCode, `there is no topic ${name}`);
      }
      if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`topic ${name}`, errorCode, null, "Describe");
      // Offsets and sequence numbers mean nothing in another topic of the same name.
      if ((this.#topics.get(name!)?.topicId ?? topicId) !== topicId) {
        throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, `topic ${name} was deleted and created again`);
      }
      const leaders = new Map(partitions.map((one) => [one.partitionIndex, one.leaderId]));
      this.#topics.set(name!, { topicId, leaders, readMs: this.clock.monotonicMs() });
    }
  }
}

/** Whether a retry may help. Any other KafkaError than a refusal says that the topic or partition does not exist. */
function mayPass(error: unknown, { waitsForStorage = true }: Brokers): boolean {
  if (!(error instanceof BrokerRefusal)) return !(error instanceof KafkaError);
  return error.code === ErrorCode.KAFKA_STORAGE_ERROR ? waitsForStorage : isRetriable(error.code);
}
