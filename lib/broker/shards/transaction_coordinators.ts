/**
 * The transaction coordinators of this broker and their settings. A transactional id belongs to the shard that it
 * hashes to, and a shard to the broker that the assignment names.
 */

import { ErrorCode } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { GROUP_SHARDS, transactionShardOf } from "../../cluster/membership/shard_layout.ts";
import type { DeletedTopics } from "../../cluster/topics/deleted_topics.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Transaction } from "../../coordinator/transactions/transaction.ts";
import {
  TransactionCoordinator,
  type TransactionCoordinatorOptions,
  type TransactionEnvironment,
} from "../../coordinator/transactions/transaction_coordinator.ts";
import { DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { OwnedShards, type OwnedShardsOptions, problemLogger } from "./owned_shards.ts";
import type { ProducerIds } from "./producer_ids.ts";

export interface TransactionCoordinatorsOptions {
  readonly shards: OwnedShardsOptions;
  readonly config: BrokerConfig;
  readonly producerIds: ProducerIds;
  readonly topics: Pick<Topics, "get">;
  readonly deleted: DeletedTopics;
  readonly writeMarkers: TransactionEnvironment["writeMarkers"];
}

/** The owned transaction shards. */
export class TransactionCoordinators extends OwnedShards<TransactionCoordinator, Transaction> {
  constructor(options: TransactionCoordinatorsOptions) {
    const common = coordinatorOptions(options);
    super(options.shards, {
      absent: new TransactionCoordinator(common),
      shardOf: transactionShardOf,
      create: (journal, ready) => new TransactionCoordinator({ ...common, journal, ready }),
    });
  }
}

function coordinatorOptions(options: TransactionCoordinatorsOptions): Omit<TransactionCoordinatorOptions, "journal"> {
  const { clock, logger } = options.shards;
  const { config, producerIds, topics } = options;
  return {
    clock,
    memory: options.shards.memory,
    environment: {
      newProducerId: () => newProducerId(producerIds, logger),
      writeMarkers: reachingDeletedTopics(options),
      topicIdOf: (topic) => topics.get(topic)?.topicId,
      isSealed: (topic) => topics.get(topic)?.isSealed === true,
    },
    settings: () => ({
      maxTimeoutMs: config.get("transaction.max.timeout.ms"),
      timeoutIntervalMs: config.get("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
      idExpirationMs: config.get("transactional.id.expiration.ms"),
      idExpiryIntervalMs: config.get("transaction.remove.expired.transaction.cleanup.interval.ms"),
    }),
    onProblem: problemLogger(options.shards),
  };
}

/** Extends `writeMarkers`: a topic that was deleted during the transaction gets the result too, for an undelete. */
function reachingDeletedTopics(
  { writeMarkers, topics, deleted }: TransactionCoordinatorsOptions,
): TransactionEnvironment["writeMarkers"] {
  return async (participants, marker, topicIds) => {
    const codes = await writeMarkers(participants, marker, topicIds);
    const mayBeDeleted = (topic: string) =>
      topic !== GROUP_SHARDS && (!topicIds.has(topic) || topicIds.get(topic) !== topics.get(topic)?.topicId);
    const names = new Set(participants.map(({ topic }) => topic).filter(mayBeDeleted));
    if (names.size === 0) return codes;
    const isSaved = await deleted.saveResult(names, marker).then(() => true, ignoreDiskError);
    return participants.map(({ topic }, at) =>
      isSaved || !names.has(topic) ? codes[at] : ErrorCode.KAFKA_STORAGE_ERROR
    );
  };
}

/** Returns a new producer id. Logs the error and returns null if none can be reserved. */
export async function newProducerId(producerIds: ProducerIds, logger: Logger): Promise<number | null> {
  try {
    return await producerIds.next();
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    logger.error("cannot reserve producer ids", { error: String(error) });
    return null;
  }
}
