/**
 * Clients can outlive a reset, as those of a cached Spring context do. They ignore leaders with lower epochs than they
 * know, and go on with their producer IDs. So a new cluster takes both from a range of its own.
 */

import { systemRandom } from "../../lib/base/clock.ts";
import { generationFile } from "../../lib/cluster/membership/generation_file.ts";
import { moveProducerIds } from "../../lib/coordinator/transactions/producer_id_space.ts";
import type { Disk } from "../../lib/volume/disk/disk.ts";
import { unfenced } from "../../lib/volume/disk/json_file.ts";
import { clusterFolderOf, clusterPath } from "../../lib/volume/layout.ts";

/** More moves of one partition than a test makes. It leaves room for two million resets. */
const EPOCHS_PER_RESET = 1000;

/** Prepares an empty data folder. Its generation stays 0, so that schemas get the same IDs as before. */
export async function succeedCluster(disk: Disk, dataFolder: string, resets: number): Promise<void> {
  await disk.makeFolder(clusterFolderOf(dataFolder));
  const generation = { number: 0, firstLeaderEpoch: resets * EPOCHS_PER_RESET, origin: null, stores: [] };
  await Promise.all([
    generationFile(disk, dataFolder).write(unfenced(disk), generation),
    moveProducerIds({ disk, random: systemRandom, folder: clusterPath(dataFolder, "producer_ids") }, resets),
  ]);
}
