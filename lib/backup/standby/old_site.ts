/**
 * The data folder of a cluster whose repository another site has taken over. No broker may be running on that folder.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { contains, intersection } from "../../base/offset_range.ts";
import { DataFolders } from "../../cluster/topics/data_folders.ts";
import { idFile } from "../../cluster/topics/topic_files.ts";
import { baseOffset, isControl, isTransactional, producerId, recordsCount } from "../../protocol/records/batch.ts";
import { readEndTransactionMarker } from "../../protocol/records/control.ts";
import { forEachBatch } from "../../storage/image/point_in_time.ts";
import { FolderResources } from "../../storage/log/resources.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import { withUnservedLog } from "../../storage/unserved_log.ts";
import { exists } from "../../volume/disk/exists.ts";
import { topicFolders } from "../../volume/own_entries.ts";
import type { Assessment } from "../assessment.ts";
import { type BackupState, backupStateFile, isSuperseded, promotionFile } from "../backup_state.ts";
import { logKey } from "../increments/increment.ts";
import { demotionMark } from "../paths.ts";
import { SharedProgress } from "../repository/progress.ts";
import type { LogEnd, Promotion } from "../repository/promotions.ts";
import { REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { readCoordinators } from "../snapshots/stored_coordinators.ts";
import { type Stores, StoreWork } from "../store_work.ts";
import { RESTORE_SAMPLE_BYTES, SAMPLE_BYTES } from "../verdict.ts";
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
  /** How many of `records` belong to transactions that are still open. */
  uncommitted: number;
}

/** Called for each batch that only the old site has. The batch's bytes are valid only during the call. */
export type DivergedVisitor = (partition: OldPartition, batch: Uint8Array, isUncommitted: boolean) => void;

/** Finds the data that only the old site has. Methods throw `DiskError`, `KafkaError` or `DamagedFileError`. */
export class OldSite {
  private constructor(
    private readonly volume: StandbyVolume,
    readonly url: string,
    /** The part of this site's records and schemas that the new site has kept, and that the backups can restore. */
    readonly kept: Kept,
    private readonly folders: DataFolders,
  ) {}

  /**
   * @param store where the repository is now. Default: where the cluster has made its backups
   * @throws {CommandFailure} unless another site has taken over
   */
  static async open(volume: StandbyVolume, store?: string): Promise<OldSite> {
    const { disk, logger, dataFolder } = volume;
    const stores = new StoreWork(volume, volume.access, {});
    const state = await backupStateFile(disk, dataFolder).readOrThrow();
    const url = state && (store === undefined ? state.url : repositoryIn(store, state.name));
    if (!url || !isSuperseded(state, await stores.history(url))) {
      throw new CommandFailure(`${dataFolder} holds an active cluster, from which no other site has taken over`);
    }
    const query = { readBytes: SAMPLE_BYTES, readDownloadBytes: RESTORE_SAMPLE_BYTES, readsIncrements: true };
    const found = await stores.assess(url, query, new SharedProgress());
    const kept = await findKept(volume, stores, state, found);
    return new OldSite(volume, url, kept, await DataFolders.known(disk, dataFolder, logger));
  }

  /** Returns the paths of the cluster's further data folders that are mounted. */
  async otherFolders(): Promise<string[]> {
    const { folders } = this;
    const paths = folders.paths.slice(1);
    const areUsable = await Array.fromAsync(paths, (path) => folders.isUsable(path));
    return paths.filter((_, at) => areUsable[at]);
  }

  async #partitions(): Promise<OldPartition[]> {
    const { disk, dataFolder } = this.volume;
    const partitions: OldPartition[] = [];
    for (const topic of await topicFolders(disk, dataFolder)) {
      const home = `${dataFolder}/${topic}`;
      const topicId = (await idFile(disk, home).readOrThrow())?.topicId;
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
    const { committing } = await readCoordinators(disk, dataFolder);
    const machine = { ...this.volume, resources: new FolderResources({}) };
    const found = await mapLimited(await this.#partitions(), REQUESTS_AT_ONCE, async (partition) => {
      const kept = this.kept.logOf(logKey(partition.topicId, partition.index));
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

  /** Returns the schemas that the new site lacks. They may be needed to decode the records that only this site has. */
  async divergedSchemas(): Promise<DivergedSchemas> {
    const { disk, dataFolder } = this.volume;
    const { schemaIds } = this.kept;
    return schemaIds === "all"
      ? { lacking: [], referenced: [] }
      : await readDivergedSchemas(disk, dataFolder, schemaIds);
  }
}

interface Kept {
  /** The time up to which the new site has this site's data, in wall-clock ms; 0 if unknown. */
  readonly takenMs: number;
  readonly schemaIds: Promotion["schemaIds"] | "all";
  logOf(key: string): LogEnd;
}

/**
 * Determines which of this site's data the new site has kept. Data that the object store cannot restore counts as not
 * kept, even though the new site may have it on its volume.
 */
async function findKept(
  { disk, dataFolder }: StandbyVolume,
  stores: Stores,
  state: BackupState,
  { url, owner, best }: Assessment,
): Promise<Kept> {
  const nothing = { endOffset: 0, aborted: [] };
  const own = (await promotionFile(disk, dataFolder).read()).value;
  const isAncestor = state.timeline === 0 ||
    (state.replacedTimeline === undefined && owner.lineage.some(({ timeline }) => timeline === state.timeline));
  const later = owner.lineage.filter(({ timeline }) => timeline > (state.replacedTimeline ?? state.timeline));
  const decisions = await Array.fromAsync(later, ({ timeline }) => stores.switchObject(url, timeline, "done"));
  // Of the promotions and restores since, find the one that went back furthest in time, and so kept the least of this
  // site's data. It need not be the first, and may have gone back to before this site's own promotion.
  const promotions = [...decisions, ...isAncestor ? [] : [own]].map((one) => one?.id === undefined ? undefined : one);
  const first = promotions.reduce((a, b) => a && b && (b.increment < a.increment || b.takenMs < a.takenMs ? b : a));
  const isReached = first && typeof best !== "string" && (best.increment >= first.increment);
  if (!isReached) return { takenMs: first?.takenMs ?? 0, schemaIds: {}, logOf: () => nothing };

  const topicIds = new Map(best.topics.map(({ name, topicId }) => [name, topicId]));
  const gaps = Map.groupBy(best.lacks.gaps, ({ topic, partition }) => logKey(topicIds.get(topic)!, partition));
  // After a lossless switch, any further records in this folder were never acknowledged.
  const hasHandedOver = first.isLossless && await exists(disk, demotionMark(dataFolder, first.timeline));
  const hasSchemas = !best.lacks.lostJournals.some((path) => path.includes("schemas"));
  return {
    takenMs: first.takenMs,
    schemaIds: !hasSchemas ? {} : hasHandedOver ? "all" : first.schemaIds,
    logOf(key) {
      const end = first.logs[key] ?? nothing;
      const lacking = (gaps.get(key) ?? []).filter(({ cause }) => cause !== "damaged").map((gap) => ({
        firstOffset: gap.firstOffset,
        endOffset: Math.min(gap.endOffset ?? Infinity, end.endOffset),
      }));
      const lost = [...first.logs[key]?.lost ?? [], ...lacking];
      return hasHandedOver ? { endOffset: Infinity, aborted: [], lost } : { ...end, lost };
    },
  };
}

/** Returns the URL of the repository `name`. `store` is that URL itself, or its parent. */
export function repositoryIn(store: string, name: string): string {
  const url = store.replace(/\/$/, "");
  return url.endsWith(`/${name}`) ? url : `${url}/${name}`;
}

/**
 * Visits the batches that only this site has. Some lie below `kept.endOffset`: a transaction that the new site has
 * aborted may have been committed here.
 *
 * For example, the new site has offsets 0 to 99, and has aborted a transaction that began at 90. If this site committed
 * that transaction at 105, its batches from 90 on are visited too.
 */
async function forEachDiverged(
  log: PartitionLog,
  kept: LogEnd,
  visit: (batch: Uint8Array, isOpen: boolean) => void,
): Promise<void> {
  const abortedFrom = new Map(kept.aborted.map(({ producerId, firstOffset }) => [producerId, firstOffset]));
  const lost = intersection(kept.lost ?? [], { firstOffset: log.localStartOffset, endOffset: Infinity });
  const firstOffsets = [...kept.aborted, ...lost].map(({ firstOffset }) => firstOffset);
  const startOffset = Math.max(log.logStartOffset, Math.min(kept.endOffset, ...firstOffsets));
  if (startOffset >= log.highWatermark) return;
  /** By producer ID: the outcome of each transaction in log order, true for a commit. */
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
