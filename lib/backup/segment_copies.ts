/** Lets a leader find its segments in the cluster's latest backup. Every function throws `DiskError`. */

import type { BrokerConfig } from "../config/broker_config.ts";
import type { BackedUpLog } from "../storage/image/healing.ts";
import type { SegmentCopies } from "../storage/log/tiering.ts";
import { ignoreLost } from "../storage/remote/object_store.ts";
import { isStubName } from "../storage/remote/stub.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { backupStateFile, latestBackup, repositoryUrl } from "./backup_state.ts";
import { partitionPath } from "./repository/layout.ts";
import type { FoundBackup } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

export interface CopiesOptions {
  readonly disk: ReadOnlyDisk;
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly dataFolder: string;
}

/** For tiering. Null if the cluster's own repository has no backup. The store is asked on first use. */
export async function latestCopies(
  options: CopiesOptions,
): Promise<((topicId: string, index: number) => SegmentCopies) | null> {
  const { stores } = options;
  const first = await findLatest(options);
  if (!first?.isOwn) return null;
  const { url } = first;
  const latest = async () => await stores.backup(url, (await findLatest(options) ?? first).key);
  let shared: Promise<FoundBackup> | undefined;
  return (topicId, index) => {
    const filesIn = async (backup: FoundBackup) => (await stores.log(backup, partitionPath(topicId, index)))?.files;
    return {
      url,
      async sizes() {
        const files = [...await filesIn(await (shared ??= latest())) ?? []];
        return new Map(files.filter(([name]) => isStubName(name)).map(([name, { source }]) => [name, source!.size]));
      },
      async stub(name) {
        const node = (await filesIn(await latest()))?.get(name);
        return node && await stores.stub(url, node);
      },
      verify: (stub) => stores.readBack(stub),
    };
  };
}

/** For healing. Also throws if the backup itself is missing: its volume may only be unmounted. */
export async function backedUpLog(
  options: CopiesOptions,
  topicId: string,
  index: number,
): Promise<BackedUpLog | undefined> {
  const { stores } = options;
  const place = await findLatest(options);
  if (place === undefined) return undefined;
  const { url } = place;
  const log = await stores.log(await stores.backup(url, place.key), partitionPath(topicId, index)).catch(ignoreLost);
  return log && {
    image: log.image,
    async stub(stem) {
      const node = log.files.get(`${stem}.remote`);
      return node && await stores.stub(url, node).catch(ignoreLost);
    },
    async file(name) {
      const node = log.files.get(name);
      return node && await stores.content(url, node).catch(ignoreLost);
    },
    extent: (extent) => stores.extent(url, extent).catch(ignoreLost),
  };
}

async function findLatest({ disk, config, dataFolder }: CopiesOptions) {
  const state = (await backupStateFile(disk, dataFolder).read()).value;
  const place = state && latestBackup(state);
  return place && { ...place, isOwn: place.url === repositoryUrl(config, state) };
}
