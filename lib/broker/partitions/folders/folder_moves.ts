/**
 * Client-requested moves of partitions between data folders (KIP-113). The leader runs them in the background, one at a
 * time. A move of a partition that this broker does not lead stays queued until it does.
 */
import { unlessHung } from "../../../base/async/unless_hung.ts";
import { limitReached } from "../../../base/client.ts";
import { type Clock, sleep } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import { errorText, type Logger } from "../../../base/observability/logger.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import { type DataFolders, directoryBelow } from "../../../cluster/topics/data_folders.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { isCordoned, isSameFolder } from "../../../config/data_folder_settings.ts";
import { partitionKey } from "../../../partition_state.ts";
import { type Disk, DiskError, ignoreDiskError } from "../../../volume/disk/disk.ts";
import type { FolderSpace } from "../../../volume/isolation/folder_space.ts";
import type { Partition } from "../partition.ts";
import type { Partitions } from "../partitions.ts";
import { MoveAbandoned, moveToFolder } from "./folder_move.ts";

export interface FolderMovesOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly config: BrokerConfig;
  readonly folders: DataFolders;
  readonly partitions: Partitions;
  readonly session: Session;
  readonly guardedDisk: { spaceAt(path: string): Pick<FolderSpace, "admit">; isHung(directory: string): boolean };
  /** Returns whether the topic of this name still has this id. @throws {DiskError} */
  isPresent(topic: string, topicId: string): Promise<boolean>;
  /** Called when the broker resumes leading a partition that it closed for a move. */
  onResumed(topic: string, index: number): void;
}

/** A running or queued move. */
interface RequestedMove {
  readonly topic: string;
  readonly index: number;
  readonly target: string;
}

/** Interval between checks of the queue while no move can start. */
const POLL_MS = 1000;
/** Maximum number of queued moves; more than any reasonable client requests. */
const MAX_QUEUED_MOVES = 10_000;

/** Queues and runs folder moves. */
export class FolderMoves {
  readonly #queue = new Map<string, RequestedMove>();
  #current: RequestedMove | null = null;
  #running: Promise<void> | null = null;
  readonly #stopping = new AbortController();

  constructor(private readonly options: FolderMovesOptions) {}

  /**
   * Requests a move to the data folder `target`. Returns NONE if the partition is there or the move is queued. Errors:
   * LOG_DIR_NOT_FOUND for an unknown folder, KAFKA_STORAGE_ERROR for an unavailable one, INVALID_REPLICA_ASSIGNMENT for
   * a cordoned one, POLICY_VIOLATION if the queue is full.
   */
  async request(topic: string, index: number, target: string): Promise<ErrorCode> {
    const { config, folders, partitions } = this.options;
    const path = folders.paths.find((one) => isSameFolder(one, target));
    if (path === undefined) return ErrorCode.LOG_DIR_NOT_FOUND;
    if (!await folders.isUsable(path)) return ErrorCode.KAFKA_STORAGE_ERROR;
    const key = partitionKey({ topic, partition: index });
    const isMoving = this.#current !== null && keyOf(this.#current) === key;
    const partition = partitions.get(topic, index);
    if (partition !== undefined && !isMoving && await this.#isIn(partition, path)) {
      this.#queue.delete(key);
      return ErrorCode.NONE;
    }
    if (isCordoned(config, path)) return ErrorCode.INVALID_REPLICA_ASSIGNMENT;
    if (this.#queue.size >= MAX_QUEUED_MOVES) {
      limitReached("the bound on queued folder moves");
      return ErrorCode.POLICY_VIOLATION;
    }
    this.#queue.set(key, { topic, index, target: path });
    this.#running ??= this.#run().finally(() => this.#running = null);
    return ErrorCode.NONE;
  }

  /** Returns whether a data folder is available. */
  isUsable(path: string): Promise<boolean> {
    return this.options.folders.isUsable(path);
  }

  /** Returns the running and queued moves to a data folder. */
  *to(path: string): Iterable<{ readonly topic: string; readonly index: number }> {
    if (this.#current?.target === path) yield this.#current;
    for (const [key, move] of this.#queue) {
      const isCurrent = this.#current !== null && keyOf(this.#current) === key;
      if (move.target === path && !isCurrent && this.options.partitions.get(move.topic, move.index)) yield move;
    }
  }

  /** Starts no more moves. Resolves when the running one has ended. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #isIn(partition: Partition, path: string): Promise<boolean> {
    const { folders } = this.options;
    if (partition.topicId === null) return true;
    try {
      const { folder } = await folders.locate(partition.folder, partition.topicId);
      return folder === await folders.idOf(path);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return false;
    }
  }

  async #run(): Promise<void> {
    const { partitions, session, clock } = this.options;
    const { signal } = this.#stopping;
    while (this.#queue.size > 0 && !signal.aborted) {
      const ready = [...this.#queue.values()].find(({ topic, index }) => partitions.get(topic, index) !== undefined);
      if (ready === undefined || !session.isValid()) {
        await sleep(clock, POLL_MS, signal).catch(() => {});
        continue;
      }
      this.#queue.delete(keyOf(ready));
      this.#current = ready;
      try {
        await this.#move(ready);
      } finally {
        this.#current = null;
      }
    }
  }

  async #move(move: RequestedMove): Promise<void> {
    const { disk, clock, logger, config, folders, guardedDisk, partitions, session } = this.options;
    const { topic, index, target } = move;
    const partition = partitions.get(topic, index);
    if (partition === undefined) return;
    const { topicId, folder, leaderEpoch } = partition;
    const directories = [folder, directoryBelow(target, folder, topicId)];
    const isHung = () => partition.isHung || directories.some((directory) => guardedDisk.isHung(directory));
    let closing = null as Promise<void> | null;
    // Stops a hung move that resumes after it was abandoned.
    let isOver = false;
    // Abort the folder move if a handover started first: the handover releases the partition without waiting.
    const isStillOurs = () =>
      partitions.get(topic, index) === partition && !partition.isReleased &&
      (closing !== null || !partition.isLeaving);
    logger.info("moving a partition to another data folder", { topic, partition: index, to: target });
    try {
      // Check again: the request may have been queued for days.
      if (isCordoned(config, target)) throw new MoveAbandoned("the folder is cordoned");
      // Only an open partition can serve while it is copied.
      await partition.opened();
      const moving = moveToFolder({
        disk,
        clock,
        folders,
        homeDirectory: folder,
        topicId,
        leaderEpoch,
        target,
        isOpen: partition.openLog !== null,
        async roll() {
          // Nothing is appended in a full folder, and a roll might stall the log.
          if (!partition.space?.refusal) await partition.openLog?.roll();
        },
        async close() {
          if (!await session.confirm() || isOver || !isStillOurs()) throw new MoveAbandoned("another broker leads it");
          await (closing = partition.relinquish());
        },
        mayLead: async () => await session.verify() && !isOver && isStillOurs() && !this.#stopping.signal.aborted,
        isPresent: () => this.options.isPresent(topic, topicId),
        onLeftover: (error) =>
          logger.warn("the old copy of a moved partition remains", {
            topic,
            partition: index,
            error: errorText(error),
          }),
        paced: (bytes) => {
          // Like records, the copy must leave the target's reserve alone.
          const refusal = guardedDisk.spaceAt(target).admit(bytes);
          if (refusal) throw new MoveAbandoned(refusal);
          return this.#pace(bytes);
        },
      });
      if (!await unlessHung(clock, isHung, moving)) throw new DiskError("hung", "move", folder);
      logger.info("moved a partition to another data folder", { topic, partition: index, to: target });
    } catch (error) {
      if (!(error instanceof DiskError || error instanceof MoveAbandoned || error instanceof KafkaError)) throw error;
      logger.error("data folder move failed", { topic, partition: index, to: target, error: errorText(error) });
    }
    isOver = true;
    const resume = async () => {
      if (!await session.confirm() || !isStillOurs()) return;
      partitions.lead({ topic, topicId, index, folder, leaderEpoch });
      this.options.onResumed(topic, index);
    };
    if (closing !== null) await unlessHung(clock, isHung, closing.then(resume, resume)).catch(ignoreDiskError);
  }

  /** Yields to requests, and throttles to `replica.alter.log.dirs.io.max.bytes.per.second`. */
  async #pace(bytes: number): Promise<void> {
    const { clock, config } = this.options;
    const { signal } = this.#stopping;
    // The rate is read again each second, so that a higher limit ends the wait.
    for (let owedBytes = bytes; owedBytes > 0 && !signal.aborted;) {
      const perSecond = Math.max(1, config.perWorker("replica.alter.log.dirs.io.max.bytes.per.second"));
      const paidBytes = Math.min(owedBytes, perSecond);
      await sleep(clock, paidBytes / perSecond * 1000, signal).catch(() => {});
      owedBytes -= paidBytes;
    }
  }
}

function keyOf({ topic, index }: RequestedMove): string {
  return partitionKey({ topic, partition: index });
}
