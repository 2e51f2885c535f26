import { linkPrefix } from "../backup/snapshots/snapshot_store.ts";
import { offsetsText, union } from "../base/offset_range.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import { storedCompaction } from "../cluster/topics/stored_policy.ts";
import { isInTransaction } from "../storage/image/log_image.ts";
import { surveyFolder } from "../storage/inspection/survey.ts";
import { stubPathOf } from "../storage/remote/stub.ts";
import { acceptLosses, type Loss, recordedLosses, shownOffsets } from "../storage/repair/loss_report.ts";
import { readSnapshot } from "../storage/side_files/producer_snapshot.ts";
import { WalReader } from "../storage/wal/wal_reader.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import { exists } from "../volume/disk/exists.ts";
import { listIfExists } from "../volume/disk/list_if_exists.ts";
import { SNAPSHOTS_FOLDER } from "../volume/layout.ts";
import { type Damage, partitionsOf } from "./damage.ts";

const MAY_PASS = "If the error may pass, do not repair: brokers keep trying.";
const PUT_BACK = "If you have the right files, put them back instead.";
const UNDECIDED = "If a transaction may have ended there, read_committed consumers stop at its first record, and " +
  "kaas health says how to go on.";

/** Finds the losses that leaders have recorded and that have not ended, and those that no leader has seen yet. */
export async function findLostRecords(disk: Disk, folders: DataFolders): Promise<Damage[]> {
  // One reading of an intact write-ahead log serves all partitions.
  const options = { walReader: new WalReader(), assignedMs: -Infinity };
  const compacts = await storedCompaction(disk, folders.home);
  const damages: Damage[] = [];
  for await (const { partition, topicFolder, folder, isDeleted, ...identity } of partitionsOf(disk, folders)) {
    const losses = await recordedLosses(disk, folder);
    const known = { isUnserved: isDeleted, compacts: await compacts(topicFolder) };
    const current = (await surveyFolder(disk, folder, { ...options, ...known }).catch(ignoreDiskError))?.losses;
    // Only the leader knows of its own read errors, and of lost objects.
    const isHidden = async ({ segment, mayPass }: Loss) =>
      mayPass || await exists(disk, `${folder}/${stubPathOf(segment)}`);
    if (losses.length > 0 && (current?.length !== 0 || (await Array.fromAsync(losses, isHidden)).includes(true))) {
      const copies = await copiesInSnapshots(disk, folder, identity, losses).catch(ignoreDiskError) ?? [];
      const effect = [effectOf(partition, losses, await mayHaveTransactions(disk, folder)), ...copies].join(" ");
      damages.push({ files: [folder], effect, repair: () => acceptLosses(disk, folder, losses) });
    } else if (current?.length) {
      const problems = current.map(({ problem }) => problem).join("; ");
      const opening = isDeleted ? "Try to undelete the topic" : "Let a broker of this version open or read it";
      const effect = `${partition} may lack records: ${problems}. If you have the right files, put them back. ` +
        `${opening}, and run this command again.`;
      damages.push({ files: [folder], effect });
    }
  }
  return damages;
}

/** Names a snapshot's link to each file that is missing. A link to a file that is there has the same damage. */
async function copiesInSnapshots(
  disk: Disk,
  folder: string,
  partition: { readonly topicId: string; readonly index: number },
  losses: readonly Loss[],
): Promise<string[]> {
  const foldersIn = async (path: string) =>
    (await listIfExists(disk, path)).filter(({ isFolder }) => isFolder).map(({ name }) => `${path}/${name}`);
  // A link is on the volume of its file.
  const snapshots = await foldersIn(folder.replace(/(\/\.deleted)?\/[^/]+\/\d+$/, `/${SNAPSHOTS_FOLDER}`));
  const prefixes = (await Array.fromAsync(snapshots, foldersIn)).flat().map((links) => linkPrefix(links, partition));
  const lines = [];
  for (const { segment } of losses) {
    if (await exists(disk, `${folder}/${segment}`)) continue;
    const found = await Array.fromAsync(prefixes, (prefix) => exists(disk, prefix + segment));
    const prefix = prefixes[found.lastIndexOf(true)];
    if (prefix !== undefined) lines.push(`A snapshot has ${segment} as ${prefix}${segment}.`);
  }
  return lines;
}

function effectOf(partition: string, losses: readonly Loss[], hasTransactions: boolean): string {
  const offsets = union(losses.flatMap(shownOffsets));
  const givesUp = offsets.length > 0;
  const actions = [
    losses.some(({ isUnconfirmed }) => isUnconfirmed) && "uses what the file and any backup have",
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
