/**
 * Keeps what another cluster has left in a data folder. `mv DATA/* NEW` and `rm -r DATA/*` miss the hidden folders, and
 * after a crash those have the only copy of acknowledged records. A new cluster would take them for its own, and expire
 * them. So they move to {@link FORMER_FOLDER} before that cluster gets its id, and only a person removes them.
 */

import { resolve } from "node:path";
import { shellWord } from "../../base/advice.ts";
import { onTicks, type Timer } from "../../base/clock.ts";
import { type Disk, DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { exists } from "../../volume/disk/exists.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { DELETED_FOLDER, FORMER_FOLDER, SNAPSHOTS_FOLDER, WAL_FOLDER } from "../../volume/layout.ts";
import { idsOfDeleted, topicFolders } from "../../volume/own_entries.ts";
import type { Platform } from "../../volume/platform.ts";
import { hasCluster } from "../membership/cluster_id.ts";

const CHECK_MS = 1000;

/** Durably moves the hidden folders that have records, if no cluster owns them. @throws {DiskError} */
export async function setFormerClusterAside(disk: Disk, dataFolder: string): Promise<void> {
  if (await hasCluster(disk, dataFolder)) return;
  const list = (path: string) => listIfExists(disk, `${dataFolder}/${path}`);
  const nodes = (await list(WAL_FOLDER)).filter(({ isFolder }) => isFolder);
  const walFiles = (await Array.fromAsync(nodes, ({ name }) => list(`${WAL_FOLDER}/${name}`))).flat();
  const left = [
    ...walFiles.some(({ name }) => name.endsWith(".wal")) ? [WAL_FOLDER] : [],
    ...idsOfDeleted(await list(DELETED_FOLDER)).size > 0 ? [DELETED_FOLDER] : [],
    ...(await list(SNAPSHOTS_FOLDER)).length > 0 ? [SNAPSHOTS_FOLDER] : [],
  ];
  // A cluster whose topics are here has only lost its id. And another process may have made a cluster meanwhile.
  if (left.length === 0 || (await topicFolders(disk, dataFolder)).length > 0) return;
  if (await hasCluster(disk, dataFolder)) return;
  const former = `${dataFolder}/${FORMER_FOLDER}`;
  await makeDurableFolder(disk, former);
  for (const name of left) {
    // If another process was first, the target is taken. So a late rename cannot move the new cluster's folder.
    await disk.rename(`${dataFolder}/${name}`, `${former}/${name}`).catch(async (error) => {
      if (!(error instanceof DiskError) || (await disk.list(former)).every((one) => one.name !== name)) throw error;
    });
  }
  for (const folder of [former, dataFolder]) await disk.syncFolder(folder);
}

/** Reports what was set aside, until a person has removed it. */
export class FormerClusterWatch {
  problem: string | null = null;
  #timer: Timer | undefined;

  constructor(private readonly options: Platform & { readonly dataFolder: string }) {}

  /** @throws {DiskError} */
  async start(): Promise<void> {
    const { disk, clock, logger, dataFolder } = this.options;
    const former = `${dataFolder}/${FORMER_FOLDER}`;
    if (!await exists(disk, former)) return;
    const word = shellWord(resolve(former));
    this.problem =
      `a former cluster has left records in ${word}, and may have no other copy. If it was moved to NEW, ` +
      `run "cp -a ${word}/. NEW" before any repair there. Then, or if it is not needed, run "rm -r ${word}"`;
    logger.warn("a former cluster has left records in the data folder", { problem: this.problem });
    this.#timer = onTicks(clock, CHECK_MS, async () => {
      if (this.problem !== null && await exists(disk, former).catch(ignoreDiskError) === false) this.problem = null;
    });
  }

  stop(): void {
    this.#timer?.cancel();
  }
}
