import { offsetsText, union } from "../base/offset_range.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { pendingWalPointers } from "../partition_state.ts";
import { hasUnreportedLoss } from "../storage/repair/legacy_losses.ts";
import { acceptLosses, recordedLosses, shownOffsets } from "../storage/repair/loss_report.ts";
import { listedPartitionFolder } from "../storage/takeover/partition_folder.ts";
import { WalReader } from "../storage/wal/wal_reader.ts";
import { readWalReplay } from "../storage/wal/wal_replay.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { type Damage, partitionsOf } from "./damage.ts";

/** Finds the losses that leaders have recorded, and the damaged write-ahead logs that no leader has read yet. */
export async function findLostRecords(disk: Disk, folders: DataFolders): Promise<Damage[]> {
  const walReader = new WalReader();
  const damages: Damage[] = [];
  for await (const { partition, folder, isDeleted } of partitionsOf(disk, folders)) {
    const losses = await recordedLosses(disk, folder);
    if (losses.length === 0) {
      const opening = isDeleted ? "Try to undelete the topic" : "Let a broker of this version open it";
      const files = await damagedWalFiles(disk, folder, walReader);
      if (!isDeleted && await hasUnreportedLoss(disk, folder)) files.push(folder);
      const effect =
        `${partition} may lack records. If you have the right files, put them back. ${opening}, and run this command again.`;
      if (files.length > 0) damages.push({ files, effect });
      continue;
    }
    const offsets = union(losses.flatMap(shownOffsets));
    const waiting = losses.some(({ mayPass }) => mayPass)
      ? "If the error may pass, do not repair: brokers keep trying. "
      : "";
    const confirms = losses.some(({ isUnconfirmed }) => isUnconfirmed) ? "uses the file as it is" : [];
    const givesUp = offsets.length > 0 ? `gives up ${offsetsText(offsets)}, which consumers then skip` : [];
    damages.push({
      files: [folder],
      effect: `In ${partition}, ${losses.map(({ problem }) => problem).join("; ")}. ${waiting}If you have the right ` +
        `files, put them back instead. Repairing ${
          [confirms, givesUp].flat().join(", and ") || "replaces the file"
        }. That cannot be undone.`,
      repair: () => acceptLosses(disk, folder, losses),
    });
  }
  return damages;
}

async function damagedWalFiles(disk: Disk, folder: string, walReader: WalReader): Promise<string[]> {
  const { state } = listedPartitionFolder(await listIfExists(disk, folder));
  const { damagedPaths } = await readWalReplay({ disk, folder, walReader }, pendingWalPointers(state), undefined);
  return [...damagedPaths];
}
