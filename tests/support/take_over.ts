import { PartitionLog, type TakeOverOptions } from "../../lib/storage/partition_log.ts";
import type { Disk } from "../../lib/volume/disk/disk.ts";
import { Fence, LEADER_ROLE } from "../../lib/volume/fence.ts";

/** Takes over a folder outside a running cluster. */
export async function takeOverFolder(disk: Disk, folder: string, options: TakeOverOptions): Promise<PartitionLog> {
  const fence = await Fence.acquire(disk, folder, { role: LEADER_ROLE, epoch: options.leaderEpoch });
  return await PartitionLog.takeOver(fence, options);
}
