/**
 * Has the partitions that this broker leads move their segments to and from the object store; see
 * `lib/storage/log/tiering.ts`.
 */

import { latestCopies } from "../../backup/segment_copies.ts";
import type { Stores } from "../../backup/store_work.ts";
import { mapLimited } from "../../base/async/map_limited.ts";
import { errorText } from "../../base/observability/logger.ts";
import type { Session } from "../../cluster/membership/session.ts";
import type { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { DueTimes } from "../../storage/due_times.ts";
import { logConfigOf } from "../../storage/log/log_config.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { Platform } from "../../volume/platform.ts";
import type { Partition } from "../partitions/partition.ts";
import { type Partitions } from "../partitions/partitions.ts";
import { hasFreeSpace } from "./download_space.ts";

const PARTITIONS_AT_ONCE = 2;

export interface SegmentMoverOptions extends Platform {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly session: Session;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly stores: Stores;
}

export class SegmentMover {
  readonly #dueTimes: DueTimes;
  readonly #moving = new WeakSet<Partition>();
  #isStopped = false;

  constructor(private readonly options: SegmentMoverOptions) {
    this.#dueTimes = new DueTimes(options.disk, options.clock);
  }

  /** A move that has begun ends when its log is closed. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Runs one round. A failure is logged, and tried again in the next round. */
  async run(): Promise<void> {
    const { disk, logger, config, dataFolder, session, partitions, stores } = this.options;
    const copiesOf = await latestCopies({ disk, config, stores, dataFolder }).catch(ignoreDiskError);
    await mapLimited([...partitions.all()], PARTITIONS_AT_ONCE, async (partition) => {
      if (this.#isStopped || !session.isValid() || this.#moving.has(partition)) return;
      this.#moving.add(partition);
      try {
        await partition.unlessHung(
          this.#move(partition, copiesOf ?? null).finally(() => this.#moving.delete(partition)),
        );
      } catch (error) {
        if (this.#isStopped || partition.isLeaving) return;
        const problem = errorText(error, { forPeople: true });
        logger.error("tiering failed", { topic: partition.topic, partition: partition.index, problem });
      }
    });
  }

  async #move(partition: Partition, copiesOf: Awaited<ReturnType<typeof latestCopies>>): Promise<void> {
    const { disk, config, topics } = this.options;
    const topic = topics.get(partition.topic);
    if (topic === undefined || partition.isLeaving) return;
    if (partition.openLog === null) {
      if (!await this.#dueTimes.isDue("tiering", partition, logConfigOf(topic.settings, config))) return;
      await partition.opened();
    }
    await partition.openLog?.tier({
      copies: copiesOf?.(partition.topicId ?? topic.topicId, partition.index) ?? null,
      confirmSettings: async () => void await topics.reload(topic.name),
      hasFreeSpace: async (bytes) =>
        await hasFreeSpace(disk, config, await partition.located(), PARTITIONS_AT_ONCE * bytes),
    });
  }
}
