/** Lets a leader find its segments in the cluster's latest backup. Every function throws `DiskError`. */

import { intersection, rangeOf } from "../base/offset_range.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { segmentFileName } from "../partition_state.ts";
import { boundedSegments, EMPTY_IMAGE, isInTransaction } from "../storage/image/log_image.ts";
import type { SegmentCopies } from "../storage/log/tiering.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { isStubName } from "../storage/remote/stub.ts";
import type { BackedUpLog, BatchRun, WantedBatches } from "../storage/repair/rebuild.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { backupStateFile, earlierKeys, latestBackup, repositoryUrl } from "./backup_state.ts";
import { logKey } from "./increments/increment.ts";
import { type Gap, isHole, partitionPath, replayedStubs, type StoredLog } from "./repository/layout.ts";
import type { Lineage } from "./repository/promotions.ts";
import type { FoundBackup } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

export interface CopiesOptions {
  readonly disk: ReadOnlyDisk;
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly dataFolder: string;
}

interface NamedPartition {
  readonly topic: string;
  readonly topicId: string;
  readonly index: number;
}

/** Where the latest base backup is. */
interface Place {
  readonly url: string;
  readonly key: string;
  /** Of the earlier base backups, newest first. */
  readonly earlierKeys: readonly string[];
  readonly lineage: Lineage;
  /** False if the backup is the one from which this cluster was restored. */
  readonly isOwn: boolean;
}

/**
 * Returns a lookup of a partition's segments in the latest backup, for tiered storage. Null if the cluster's own
 * repository has no backup. The object store is not contacted until a lookup's result is used.
 */
export async function latestCopies(
  options: CopiesOptions,
): Promise<((topicId: string, index: number) => SegmentCopies) | null> {
  const { stores } = options;
  const first = await findLatest(options);
  if (!first?.isOwn) return null;
  const { url } = first;
  let shared: Promise<FoundBackup> | undefined;
  return (topicId, index) => {
    const filesIn = async (backup: FoundBackup) => {
      const log = await stores.log(backup, partitionPath(topicId, index));
      const replayed = log && replayedStubs(log);
      return log && new Map(log.files.entries().filter(([name]) => !replayed!.has(name)));
    };
    const latestKey = async () => (await findLatest(options) ?? first).key;
    /** A listing is as long as the log, so it is read again only when there is a new backup. */
    let listed: { readonly key: string; readonly files: StoredLog["files"] | undefined } | undefined;
    return {
      url,
      async sizes() {
        const files = [...await filesIn(await (shared ??= stores.backup(url, await latestKey()))) ?? []];
        return new Map(files.filter(([name]) => isStubName(name)).map(([name, { source }]) => [name, source!.size]));
      },
      async stub(name) {
        const key = await latestKey();
        if (listed?.key !== key) listed = { key, files: await filesIn(await stores.backup(url, key)) };
        const node = listed.files?.get(name);
        return node && await stores.stub(url, node);
      },
      verify: (stub) => stores.readBack(stub),
    };
  };
}

/**
 * Yields the copies of a partition from which its leader can heal, newest first; see `HealingOptions`. Goes on to an
 * earlier backup only after meeting a lost object. Throws if the latest backup itself is missing, since its volume may
 * only be unmounted.
 */
export async function* backedUpLogs(options: CopiesOptions, partition: NamedPartition): AsyncIterable<BackedUpLog> {
  const { stores } = options;
  const place = await findLatest(options);
  if (place === undefined) return;
  const { url } = place;
  const path = partitionPath(partition.topicId, partition.index);
  for (const key of [place.key, ...place.earlierKeys]) {
    let hasMetLoss = false;
    const noteLoss = (error: unknown) => {
      hasMetLoss = true;
      return ignoreLost(error);
    };
    const isLatest = key === place.key;
    const backup = await stores.backup(url, key).catch(isLatest ? undefined : noteLoss);
    const log = backup && await stores.log(backup, path).catch(noteLoss);
    if (hasMetLoss) continue;
    // A topic that is newer than the base backup may still be in the incremental backups.
    const image = log?.image ?? EMPTY_IMAGE;
    const { segments, missing = [], producers } = image;
    const replayed = log ? [...replayedStubs(log)] : [];
    const replayedBatches = async ({ epoch, offsets }: WantedBatches): Promise<BatchRun[]> => {
      const runs: BatchRun[] = [];
      for (const [name, segment] of replayed) {
        if (segment.epoch !== epoch || intersection(offsets, rangeOf(segment)).length === 0) continue;
        const node = log!.files.get(name);
        const stub = node && await stores.stub(url, node).catch(noteLoss);
        if (stub) {
          runs.push({ baseOffset: segment.baseOffset, endOffset: segment.endOffset, extents: [...stub.extents] });
        }
      }
      return runs;
    };
    yield {
      segments: boundedSegments(image).filter(({ isReplayed }) => !isReplayed).map((one) => {
        const next = missing.find(({ baseOffset }) => baseOffset > one.baseOffset);
        return { ...one, endOffset: Math.min(one.endOffset, next?.baseOffset ?? Infinity) };
      }),
      endOffset: replayed[0]?.[1].baseOffset ?? image.logEndOffset,
      mayHaveAborted: segments.some((one) => one.mayHaveAborted) || producers.some(isInTransaction) ||
        missing.length > 0,
      isLatest,
      async stub(stem) {
        const node = log?.files.get(segmentFileName(stem, "remote"));
        return node && await stores.stub(url, node).catch(noteLoss);
      },
      async file(name) {
        const node = log?.files.get(name);
        return node && await stores.content(url, node).catch(noteLoss);
      },
      extent: (extent) => stores.extent(url, extent).catch(noteLoss),
      laterBatches: async (
        wanted,
      ) => [
        ...await replayedBatches(wanted),
        ...await laterBatches(stores, place, partition, wanted).catch(ignoreLost) ?? [],
      ],
    };
    if (!hasMetLoss) return;
  }
}

/**
 * Searches the incremental backups that follow the latest base backup. If that has kept a partition as it was, searches
 * the earlier ones too, whose records the base backups of versions up to 0.8.0 have left out.
 */
async function laterBatches(stores: Stores, place: Place, partition: NamedPartition, wanted: WantedBatches) {
  const isKept = (gap: Gap) => gap.topic === partition.topic && gap.partition === partition.index && !isHole(gap);
  const search = { ...wanted, key: logKey(partition.topicId, partition.index) };
  const runs: BatchRun[] = [];
  let last: number | undefined;
  for (const key of place.isOwn ? [place.key, ...place.earlierKeys] : []) {
    const backup = await stores.backup(place.url, key).catch(ignoreLost);
    if (backup === undefined) break;
    runs.unshift(...await stores.findBatches(backup, place.lineage, { ...search, last }));
    if (!(await stores.coverage(backup).catch(ignoreLost))?.gaps.some(isKept)) break;
    last = backup.chain?.after;
  }
  return runs;
}

async function findLatest({ disk, config, dataFolder }: CopiesOptions): Promise<Place | undefined> {
  const state = (await backupStateFile(disk, dataFolder).read()).value;
  const place = state && latestBackup(state);
  return place && {
    ...place,
    earlierKeys: earlierKeys(state.backups),
    lineage: state.takeover?.lineage ?? [],
    isOwn: place.url === repositoryUrl(config, state),
  };
}
