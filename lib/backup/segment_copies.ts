/** Lets a leader find its segments in the cluster's latest backup. Every function throws `DiskError`. */

import type { BrokerConfig } from "../config/broker_config.ts";
import { segmentFileName } from "../partition_state.ts";
import { boundedSegments, isInTransaction } from "../storage/image/log_image.ts";
import type { SegmentCopies } from "../storage/log/tiering.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { isStubName } from "../storage/remote/stub.ts";
import type { BackedUpLog } from "../storage/repair/rebuild.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { backupStateFile, earlierKeys, latestBackup, repositoryUrl } from "./backup_state.ts";
import { partitionPath, type StoredLog } from "./repository/layout.ts";
import type { FoundBackup } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

export interface CopiesOptions {
  readonly disk: ReadOnlyDisk;
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly dataFolder: string;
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
    const filesIn = async (backup: FoundBackup) => (await stores.log(backup, partitionPath(topicId, index)))?.files;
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
export async function* backedUpLogs(
  options: CopiesOptions,
  topicId: string,
  index: number,
): AsyncIterable<BackedUpLog> {
  const { stores } = options;
  const place = await findLatest(options);
  if (place === undefined) return;
  const { url } = place;
  for (const key of [place.key, ...place.earlierKeys]) {
    let hasMetLoss = false;
    const noteLoss = (error: unknown) => {
      hasMetLoss = true;
      return ignoreLost(error);
    };
    const isLatest = key === place.key;
    const backup = await stores.backup(url, key).catch(isLatest ? undefined : noteLoss);
    const log = backup && await stores.log(backup, partitionPath(topicId, index)).catch(noteLoss);
    if (log) {
      const { image, image: { segments, missing, producers } } = log;
      yield {
        segments: boundedSegments(image),
        endOffset: image.logEndOffset,
        mayHaveAborted: segments.some((one) => one.mayHaveAborted) || producers.some(isInTransaction) ||
          Boolean(missing),
        isLatest,
        async stub(stem) {
          const node = log.files.get(segmentFileName(stem, "remote"));
          return node && await stores.stub(url, node).catch(noteLoss);
        },
        async file(name) {
          const node = log.files.get(name);
          return node && await stores.content(url, node).catch(noteLoss);
        },
        extent: (extent) => stores.extent(url, extent).catch(noteLoss),
      };
    }
    if (!hasMetLoss) return;
  }
}

async function findLatest({ disk, config, dataFolder }: CopiesOptions) {
  const state = (await backupStateFile(disk, dataFolder).read()).value;
  const place = state && latestBackup(state);
  return place &&
    { ...place, earlierKeys: earlierKeys(state.backups), isOwn: place.url === repositoryUrl(config, state) };
}
