/**
 * The transaction coordinators of this broker and their settings. A transactional id belongs to the shard that it
 * hashes to, and a shard to the broker that the assignment names.
 */

import { errorName } from "../../base/errors.ts";
import { errorText, type Logger } from "../../base/observability/logger.ts";
import { transactionShardOf } from "../../cluster/membership/shard_layout.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Transaction } from "../../coordinator/transactions/transaction.ts";
import {
  TransactionCoordinator,
  type TransactionCoordinatorOptions,
  type TransactionEnvironment,
} from "../../coordinator/transactions/transaction_coordinator.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { OwnedShards, type OwnedShardsOptions } from "./owned_shards.ts";
import type { ProducerIds } from "./producer_ids.ts";

export interface TransactionCoordinatorsOptions extends OwnedShardsOptions {
  readonly config: BrokerConfig;
  readonly producerIds: ProducerIds;
  readonly writeMarkers: TransactionEnvironment["writeMarkers"];
}

/** The owned transaction shards. */
export class TransactionCoordinators extends OwnedShards<TransactionCoordinator, Transaction> {
  constructor(options: TransactionCoordinatorsOptions) {
    const common = coordinatorOptions(options);
    super(options, {
      absent: new TransactionCoordinator(common),
      shardOf: transactionShardOf,
      create: (journal, ready) => new TransactionCoordinator({ ...common, journal, ready }),
    });
  }
}

function coordinatorOptions(options: TransactionCoordinatorsOptions): Omit<TransactionCoordinatorOptions, "journal"> {
  const { clock, config, logger, producerIds, writeMarkers } = options;
  return {
    clock,
    memory: options.memory,
    environment: { newProducerId: () => newProducerId(producerIds, logger), writeMarkers },
    settings: () => ({
      maxTimeoutMs: config.get("transaction.max.timeout.ms"),
      timeoutIntervalMs: config.get("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
      idExpirationMs: config.get("transactional.id.expiration.ms"),
      idExpiryIntervalMs: config.get("transaction.remove.expired.transaction.cleanup.interval.ms"),
    }),
    onProblem: (problem, error) =>
      logger.error(problem, { error: typeof error === "number" ? errorName(error) : errorText(error) }),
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
