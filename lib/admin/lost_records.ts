import { offsetsText, union } from "../base/offset_range.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { pendingWalPointers } from "../partition_state.ts";
import { isInTransaction } from "../storage/image/log_image.ts";
import { hasUnreportedLoss } from "../storage/migrations/legacy_losses.ts";
import { acceptLosses, type Loss, recordedLosses, shownOffsets } from "../storage/repair/loss_report.ts";
import { readSnapshot } from "../storage/side_files/producer_snapshot.ts";
import { listedPartitionFolder } from "../storage/takeover/partition_folder.ts";
import { WalReader } from "../storage/wal/wal_reader.ts";
import { readWalReplay } from "../storage/wal/wal_replay.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { type Damage, partitionsOf } from "./damage.ts";

const MAY_PASS = "If the error may pass, do not repair: brokers keep trying.";
const PUT_BACK = "If you have the right files, put them back instead.";
const UNDECIDED = "If a transaction may have ended there, read_committed consumers stop at its first record, and " +
  "kaas health says how to go on.";

/** Finds the losses that leaders have recorded, and the damaged write-ahead logs that no leader has read yet. */
export async function findLostRecords(disk: Disk, folders: DataFolders): Promise<Damage[]> {
  const walReader = new WalReader();
  const damages: Damage[] = [];
  for await (const { partition, folder, isDeleted } of partitionsOf(disk, folders)) {
    const losses = await recordedLosses(disk, folder);
    if (losses.length > 0) {
      const effect = effectOf(partition, losses, await mayHaveTransactions(disk, folder));
      damages.push({ files: [folder], effect, repair: () => acceptLosses(disk, folder, losses) });
      continue;
    }
    const files = await damagedWalFiles(disk, folder, walReader);
    if (!isDeleted && await hasUnreportedLoss(disk, folder)) files.push(folder);
    const opening = isDeleted ? "Try to undelete the topic" : "Let a broker of this version open it";
    const effect = `${partition} may lack records. If you have the right files, put them back. ${opening}, and run ` +
      "this command again.";
    if (files.length > 0) damages.push({ files, effect });
  }
  return damages;
}

function effectOf(partition: string, losses: readonly Loss[], hasTransactions: boolean): string {
  const offsets = union(losses.flatMap(shownOffsets));
  const givesUp = offsets.length > 0;
  const actions = [
    losses.some(({ isUnconfirmed }) => isUnconfirmed) && "uses the file as it is",
    givesUp && `gives up ${offsetsText(offsets)}, which consumers then skip`,
  ];
  return [
    `In ${partition}, ${losses.map(({ problem }) => problem).join("; ")}.`,
    losses.some(({ mayPass }) => mayPass) && MAY_PASS,
    PUT_BACK,
    `Repairing ${actions.filter(Boolean).join(", and ") || "replaces the file"}. That cannot be undone.`,
    givesUp && hasTransactions && UNDECIDED,
  ].filter(Boolean).join(" ");
}

async function mayHaveTransactions(disk: Disk, folder: string): Promise<boolean> {
  const { value: snapshot } = await readSnapshot(disk, folder);
  return snapshot === undefined || snapshot.abortedIn.length > 0 || snapshot.entries.some(isInTransaction);
}

async function damagedWalFiles(disk: Disk, folder: string, walReader: WalReader): Promise<string[]> {
  const { state } = listedPartitionFolder(await listIfExists(disk, folder));
  // One reading of an intact log serves all partitions.
  const source = { disk, folder, walReader, assignedMs: -Infinity };
  const { damagedPaths } = await readWalReplay(source, pendingWalPointers(state), undefined);
  return [...damagedPaths];
}
