/** What share groups need of their broker. */

import type { Clock } from "../../base/clock.ts";
import { ErrorCode, KafkaError, type Refusal, refuse } from "../../base/errors.ts";
import type { MemoryBudget } from "../../base/memory_budget.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { Topics } from "../../cluster/topics/topic_registry.ts";
import { BrokerConfig } from "../../config/broker_config.ts";
import { BrokerConnections } from "../../network/client/broker_connections.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { BatchThread } from "../partitions/batch_thread.ts";
import type { Cluster } from "../partitions/leadership/cluster_view.ts";
import { Partitions } from "../partitions/partitions.ts";
import { GroupCoordinators } from "../shards/group_coordinators.ts";

export interface ShareContext {
  readonly nodeId: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly groups: GroupCoordinators;
  readonly batchThread: BatchThread;
  readonly memory: MemoryBudget;
  readonly connections: Pick<BrokerConnections, "call">;
}

/** A partition, by its topic's ID. */
export interface TopicIdPartition {
  readonly topicId: string;
  readonly partition: number;
}

/** Opens a partition that this broker leads and can write to. @throws {KafkaError} */
export async function writablePartition(
  { topics, partitions }: ShareContext,
  { topicId, partition: index }: TopicIdPartition,
) {
  const topic = topics.readable.getById(topicId);
  if (topic === undefined) throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_ID);
  if (index < 0 || index >= (topics.get(topic.name)?.partitionCount ?? 0)) {
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  }
  const partition = partitions.get(topic.name, index);
  if (partition === undefined || (partition.topicId ?? topicId) !== topicId) {
    throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER);
  }
  const log = await partition.log();
  if (typeof log === "number") throw new KafkaError(log);
  if (log.refusal !== null) throw new KafkaError(log.refusal);
  return { topic, partition, log };
}

/** A `catch` handler for the failures of one partition. Rethrows unexpected errors. */
export function partitionRefusal(error: unknown): Refusal {
  if (error instanceof KafkaError) return refuse(error.code, error.message);
  if (error instanceof DiskError) return refuse(ErrorCode.KAFKA_STORAGE_ERROR, "The partition cannot be read.");
  throw error;
}
