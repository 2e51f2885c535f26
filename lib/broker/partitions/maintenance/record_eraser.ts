/** Runs the erasures of this broker's partitions: those that a person asks for, and those that a log finds unfinished. */

import { KeyedMutex } from "../../../base/async/mutex.ts";
import { sleep } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { errorText } from "../../../base/observability/logger.ts";
import { type ErasureList, livingTopicOf } from "../../../cluster/topics/erasure_list.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import type { ErasurePlan } from "../../../storage/erasure/log_eraser.ts";
import type { PartitionLog } from "../../../storage/partition_log.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { Partition } from "../partition.ts";
import type { Partitions } from "../partitions.ts";
import type { LogMaintenance } from "./log_maintenance.ts";

/** The pause before an interrupted rewrite is tried again, and before a failed one may be. */
const RETRY_MS = 200;
const FAILURE_PAUSE_MS = 400;

export interface ErasureOrder {
  readonly offsets: readonly number[];
  readonly includesDeleted: boolean;
  readonly validateOnly: boolean;
}

export interface RecordEraserOptions extends Pick<Platform, "clock" | "logger"> {
  readonly erasures: ErasureList;
  readonly topics: Pick<Topics, "get">;
  readonly partitions: Pick<Partitions, "all">;
  readonly maintenance: Pick<LogMaintenance, "withCleaner">;
}

export class RecordEraser {
  /** How often a client has reported the end of an erasure, anywhere in the cluster. */
  finishedCount = 0;
  readonly #erasing = new KeyedMutex();
  /** When the next attempt in the background may begin, in monotonic ms. */
  readonly #nextAttemptMs = new WeakMap<Partition, number>();
  readonly #stopping = new AbortController();

  constructor(private readonly options: RecordEraserOptions) {}

  /**
   * Resolves when no segment has the records.
   * @param onAccepted called once no read can return them
   * @throws {KafkaError} @throws {DiskError}
   */
  erase(partition: Partition, order: ErasureOrder, onAccepted: (plan: ErasurePlan) => void): Promise<ErasurePlan> {
    const { erasures, topics } = this.options;
    return this.#erasing.run(partition.folder, async () => {
      const log = await logOf(partition);
      const plan = await log.eraser.plan(order.offsets.toSorted((a, b) => a - b), order.includesDeleted);
      if (order.validateOnly) return plan;
      // The cluster's list comes first: once the partition has its own, no search finds the records again.
      const topic = livingTopicOf(topics, partition);
      await log.eraser.accept(plan, await erasures.record(topic, partition.index, log.eraser.log, plan.added));
      onAccepted(plan);
      await this.#apply(partition, log, order.includesDeleted);
      return plan;
    });
  }

  /** Lists the cluster's erasures anew. Each open partition that disagrees with them catches up. @throws {DiskError} */
  async catchUp(): Promise<void> {
    const { erasures, topics, partitions } = this.options;
    await erasures.names();
    for (const partition of partitions.all()) {
      const erased = partition.servingLog?.erased;
      if (erased && !erasures.agreesWith(livingTopicOf(topics, partition), partition.index, erased)) {
        this.resume(partition);
      }
    }
  }

  /** Completes a partition's erasures in the background. After a failure, its log asks again. */
  resume(partition: Partition): void {
    const { clock, logger } = this.options;
    if (clock.monotonicMs() < (this.#nextAttemptMs.get(partition) ?? -Infinity)) return;
    this.#nextAttemptMs.set(partition, Infinity);
    this.#erasing.run(partition.folder, async () => {
      await partition.opened();
      await this.#apply(partition, await logOf(partition), false);
    }).then(() => this.#nextAttemptMs.delete(partition), (error) => {
      this.#nextAttemptMs.set(partition, clock.monotonicMs() + FAILURE_PAUSE_MS);
      if (partition.servingLog === null || this.#stopping.signal.aborted) return;
      const problem = errorText(error, { forPeople: true });
      logger.error("erased records keep their bytes", { topic: partition.topic, partition: partition.index, problem });
    });
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #apply(partition: Partition, log: PartitionLog, includesDeleted: boolean): Promise<void> {
    const { clock, maintenance, erasures, topics } = this.options;
    const { space } = partition;
    // Half of the free space stays for producers, offsets and takeovers.
    const hasFreeSpace = (bytes: number) => !space?.isExhausted && bytes <= (space?.size?.freeBytes ?? Infinity) / 2;
    const { erased } = log;
    const agreed = await erasures.exchange(livingTopicOf(topics, partition), partition.index, log.eraser.log, erased);
    if (agreed !== erased) await log.eraser.save(agreed);
    await log.eraser.check();
    if (!log.eraser.hasPending && !includesDeleted) return;
    while (
      !await maintenance.withCleaner((options) => log.eraser.apply({ ...options, includesDeleted, hasFreeSpace }))
    ) {
      await sleep(clock, RETRY_MS, this.#stopping.signal).catch(() => {});
      if (log.refusal !== null || this.#stopping.signal.aborted) {
        throw new KafkaError(ErrorCode.NOT_LEADER_OR_FOLLOWER, log.stalled?.message);
      }
    }
  }
}

async function logOf(partition: Partition): Promise<PartitionLog> {
  const log = await partition.log("background");
  if (typeof log !== "number") return log;
  throw partition.failedToOpen
    ? new KafkaError(ErrorCode.POLICY_VIOLATION, "the partition is offline; see kaas health, and repair that first")
    : new KafkaError(log);
}
