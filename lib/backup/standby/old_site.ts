/** The data folder of a cluster whose repository another site has taken over. No broker may be running on that folder. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { contains, intersection } from "../../base/offset_range.ts";
import { DataFolders } from "../../cluster/topics/data_folders.ts";
import { idFile } from "../../cluster/topics/topic_store.ts";
import { baseOffset, isControl, isTransactional, producerId, recordsCount } from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { forEachBatch } from "../../storage/image/point_in_time.ts";
import { FolderResources } from "../../storage/log/resources.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import { withUnservedLog } from "../../storage/unserved_log.ts";
import { exists } from "../../volume/disk/exists.ts";
import { backupStateFile } from "../backup_state.ts";
import { logKey } from "../increments/increment.ts";
import { demotionMark } from "../paths.ts";
import type { LogEnd, Promotion } from "../repository/promotions.ts";
import { REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { readCoordinators } from "../snapshots/stored_coordinators.ts";
import { StoreWork } from "../store_work.ts";
import type { StandbyVolume } from "./standby_state.ts";
import { type DivergedSchemas, readDivergedSchemas } from "./stored_schemas.ts";

export interface OldPartition {
  readonly topic: string;
  readonly topicId: string;
  readonly index: number;
  readonly directory: string;
}

/** The records of a partition that only the old site has. Those of aborted transactions do not count. */
export interface Divergence {
  readonly topic: string;
  readonly partition: number;
  firstOffset: number;
  records: number;
  /** So many of the records belong to transactions that are still open. */
  uncommitted: number;
}

/** Gets a batch that is valid only during the call. */
export type DivergedVisitor = (partition: OldPartition, batch: Uint8Array, isUncommitted: boolean) => void;

/** Methods throw `DiskError`, `KafkaError` or `DamagedFileError`. */
export class OldSite {
  private constructor(
    private readonly volume: StandbyVolume,
    readonly url: string,
    readonly promotion: Promotion,
    private readonly folders: DataFolders,
  ) {}

  /**
   * @param store where the repository is now. Default: where the cluster has made its backups
   * @throws {CommandFailure} unless another site has taken over
   */
  static async open(volume: StandbyVolume, store?: string): Promise<OldSite> {
    const { disk, logger, dataFolder } = volume;
    const state = await backupStateFile(disk, dataFolder).readOrThrow();
    const url = state && (store === undefined ? state.url : repositoryIn(store, state.name));
    const promotions = url ? await new StoreWork(volume, volume.access).promotions(url) : [];
    const promotion = promotions.find(({ timeline }) => timeline > state!.timeline);
    if (promotion === undefined) {
      throw new CommandFailure(`${dataFolder} holds a cluster from which no other site has taken over`);
    }
    return new OldSite(volume, url!, promotion, await DataFolders.known(disk, dataFolder, logger));
  }

  async #partitions(): Promise<OldPartition[]> {
    const { disk, dataFolder } = this.volume;
    const partitions: OldPartition[] = [];
    for (const { name: topic, isFolder } of await disk.list(dataFolder)) {
      const home = `${dataFolder}/${topic}`;
      const topicId = isFolder && (await idFile(disk, home).readOrThrow())?.topicId;
      if (!topicId) continue;
      for (const { name } of (await disk.list(home)).filter(({ name }) => /^\d+$/.test(name))) {
        const { directory } = await this.folders.locate(`${home}/${name}`, topicId);
        partitions.push({ topic, topicId, index: Number(name), directory });
      }
    }
    return partitions;
  }

  /** Recovers each log, as a broker would, and compares the log with what the new site has kept. */
  async diverged(visit?: DivergedVisitor): Promise<Divergence[]> {
    const { disk, dataFolder } = this.volume;
    if (await this.#hasHandedOver()) return [];
    const { committing } = await readCoordinators(disk, dataFolder);
    const machine = { ...this.volume, resources: new FolderResources({}) };
    const found = await mapLimited(await this.#partitions(), REQUESTS_AT_ONCE, async (partition) => {
      const kept = this.promotion.logs[logKey(partition.topicId, partition.index)] ?? { endOffset: 0, aborted: [] };
      const divergence = {
        topic: partition.topic,
        partition: partition.index,
        firstOffset: Infinity,
        records: 0,
        uncommitted: 0,
      };
      await withUnservedLog(machine, partition.directory, (log) =>
        forEachDiverged(log, kept, (batch, isOpen) => {
          const isUncommitted = isOpen && !committing.has(producerId(batch));
          divergence.firstOffset = Math.min(divergence.firstOffset, baseOffset(batch));
          divergence.records += recordsCount(batch);
          if (isUncommitted) divergence.uncommitted += recordsCount(batch);
          visit?.(partition, batch, isUncommitted);
        }));
      return divergence;
    });
    return found.filter(({ records }) => records > 0);
  }

  /** Records that only this site has may be unreadable without these. */
  async divergedSchemas(): Promise<DivergedSchemas> {
    const { disk, dataFolder } = this.volume;
    if (await this.#hasHandedOver()) return { lacking: [], referenced: [] };
    return await readDivergedSchemas(disk, dataFolder, this.promotion);
  }

  /** Whatever else the folder has then was never acknowledged. */
  async #hasHandedOver(): Promise<boolean> {
    const { disk, dataFolder } = this.volume;
    return this.promotion.isLossless && await exists(disk, demotionMark(dataFolder));
  }
}

/** Returns the URL of a repository, given that URL or the URL above. */
export function repositoryIn(store: string, name: string): string {
  const url = store.replace(/\/$/, "");
  return url.endsWith(`/${name}`) ? url : `${url}/${name}`;
}

/** A transaction that the new site has aborted may have been committed here, with its records from before the end. */
async function forEachDiverged(
  log: PartitionLog,
  kept: LogEnd,
  visit: (batch: Uint8Array, isOpen: boolean) => void,
): Promise<void> {
  const abortedFrom = new Map(kept.aborted.map(({ producerId, firstOffset }) => [producerId, firstOffset]));
  const lost = intersection(kept.lost ?? [], { firstOffset: log.localStartOffset, endOffset: Infinity });
  const firstOffsets = [...kept.aborted, ...lost].map(({ firstOffset }) => firstOffset);
  const startOffset = Math.max(log.logStartOffset, Math.min(kept.endOffset, ...firstOffsets));
  /** Whether each marker commits, by producer and in order. */
  const results = new Map<number, boolean[]>();
  await forEachBatch(log, startOffset, log.highWatermark, (batch) => {
    if (!isControl(batch)) return;
    if (!results.has(producerId(batch))) results.set(producerId(batch), []);
    results.get(producerId(batch))!.push(readEndTransactionMarker(batch)?.result === "commit");
  });
  await forEachBatch(log, startOffset, log.highWatermark, (batch) => {
    const own = results.get(producerId(batch));
    if (isControl(batch)) return void own!.shift();
    const commits = isTransactional(batch) ? own?.at(0) : true;
    const isKept = baseOffset(batch) < (abortedFrom.get(producerId(batch)) ?? kept.endOffset) &&
      !lost.some((range) => contains(range, baseOffset(batch)));
    if (!isKept && commits !== false) visit(batch, commits === undefined);
  });
}
