/** Lets a leader find its segments in the cluster's latest backup. */

import type { BrokerConfig } from "../config/broker_config.ts";
import type { Backup } from "./repository/repository.ts";
import type { Stores } from "./repository/store_work.ts";
import type { SegmentCopies } from "../storage/log/tiering.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { backupStateFile, repositoryUrl } from "./backup_state.ts";
import { partitionPath } from "./catalog.ts";

export interface CopiesOptions {
  readonly disk: ReadOnlyDisk;
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly dataFolder: string;
}

/** Returns the copies of each partition; null if there is no backup. The store is asked on first use. @throws {DiskError} */
export async function latestCopies(
  options: CopiesOptions,
): Promise<((topicId: string, index: number) => SegmentCopies) | null> {
  const { stores } = options;
  const first = await latestId(options);
  if (first === null) return null;
  const { url } = first;
  const latest = async () => await stores.backup(url, (await latestId(options) ?? first).id);
  let shared: Promise<Backup> | undefined;
  return (topicId, index) => {
    const path = partitionPath(topicId, index);
    return {
      url,
      sizes: async () => await stores.segmentSizes({ url, root: (await (shared ??= latest())).root, path }),
      stub: async (name) => await stores.stub({ url, root: (await latest()).root, path: `${path}/${name}` }),
      verify: (stub) => stores.readBack(stub),
    };
  };
}

async function latestId({ disk, config, dataFolder }: CopiesOptions): Promise<{ url: string; id: string } | null> {
  const state = (await backupStateFile(disk, dataFolder).read()).value;
  const [url, id] = [state && repositoryUrl(config, state), state?.backups.at(-1)?.id];
  return url && id ? { url, id } : null;
}
