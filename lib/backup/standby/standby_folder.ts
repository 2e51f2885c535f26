/** Makes a data folder a standby's: an empty folder, or that of the old site after a promotion. */

import { basename } from "node:path";
import { ACCEPT_DATA_LOSS } from "../../base/advice.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { refuseKafkaFolder } from "../../cluster/controller/startup_checks.ts";
import { deletedTopicsIn } from "../../cluster/topics/deleted_topics.ts";
import { idFile } from "../../cluster/topics/topic_files.ts";
import { parseSegmentFileName, stemOfFile } from "../../partition_state.ts";
import { type Disk, ignoreDiskError, ignoreGone } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { CLUSTER_FOLDER, STANDBY_FOLDER } from "../../volume/layout.ts";
import { ownNames, removeOwnEntries, topicFolders } from "../../volume/own_entries.ts";
import { isRepositoryName } from "../backup_state.ts";
import { findBackups } from "../catalog.ts";
import { mirroredPrefix } from "../repository/mirror.ts";
import { recoveryCopyLines } from "../snapshots/recovery_copies.ts";
import { isListed, SnapshotStore } from "../snapshots/snapshot_store.ts";
import { StoreWork } from "../store_work.ts";
import { OldSite, repositoryIn } from "./old_site.ts";
import {
  fenceStandby,
  mirrorFolder,
  type StandbyState,
  standbyStateFile,
  type StandbyVolume,
} from "./standby_state.ts";

export interface StandbyFolderOptions extends StandbyVolume {
  /** The URL of the repository, or of its parent. */
  readonly url: string;
  /** Whether the operator has agreed to discard the records and schemas that only this folder has. */
  readonly acceptsLosses: boolean;
  /** Asks a person. @param doomed a line for each thing that would go @throws {CommandFailure} unless they agree */
  requireConsent(question: string, doomed: readonly string[]): void;
  /** @throws {CommandFailure} if a broker or controller is running on the folder */
  requireStopped(): Promise<unknown>;
}

/** The folder of an old site has something that the new site lacks. */
export class DivergedError extends CommandFailure {}

/**
 * Resolves to the URL of the repository, when the folder is durably a standby's.
 * @throws {CommandFailure} @throws {DiskError}
 */
export async function prepareStandby(options: StandbyFolderOptions): Promise<string> {
  const { disk, dataFolder } = options;
  const file = standbyStateFile(options);
  const { value: stored } = await file.read();
  const state = stored ? await laterState(options, stored) : await firstState(options);
  if (state.url === stored?.url && !state.isRewinding) return state.url;
  for (const folder of [dataFolder, mirrorFolder(options)]) await makeDurableFolder(disk, folder);
  await using fence = await fenceStandby(options);
  if (stored && basename(state.url) !== basename(stored.url)) await forgetRepository(options);
  await file.write(fence, state);
  if (state.isRewinding) {
    await rewind(options, state.otherFolders ?? []);
    await file.write(fence, { url: state.url });
  }
  return state.url;
}

/**
 * Returns the state for a folder that is a standby's already. The standby keeps its repository, even if others appear
 * beside it or it is copied to another store. Following another repository requires that the cluster has moved there,
 * or `acceptsLosses`.
 */
async function laterState(options: StandbyFolderOptions, stored: StandbyState): Promise<StandbyState> {
  const { dataFolder, acceptsLosses } = options;
  const stores = new StoreWork(options, options.access);
  const same = repositoryIn(options.url, basename(stored.url));
  if (same === stored.url || (await stores.ids(same)).length > 0) return { ...stored, url: same, isRestore: undefined };
  const url = await findBackups(stores, options.url);
  const { timelines } = await stores.history(stored.url).catch(ignoreDiskError) ?? {};
  const hasMoved = timelines?.at(-1)?.heartbeat?.movedTo === url;
  if (stored.attempt === undefined && (hasMoved || acceptsLosses)) return { ...stored, url, lost: undefined };
  throw new CommandFailure(
    `${dataFolder} has a copy of ${stored.url}; add ${ACCEPT_DATA_LOSS} to discard that copy and follow ${url}`,
  );
}

/** Removes the mirror's repository metadata. Segments and files stay: they are content-addressed, and so reusable. */
async function forgetRepository(volume: StandbyVolume): Promise<void> {
  for (const folder of ["backups", "increments", "promotions"]) {
    await volume.disk.remove(`${mirrorFolder(volume)}/${folder}`, { recursive: true }).catch(ignoreGone);
  }
  await volume.disk.syncFolder(mirrorFolder(volume));
}

async function firstState(options: StandbyFolderOptions): Promise<StandbyState> {
  const { disk, dataFolder } = options;
  const names = (await ownNames(disk, dataFolder)).filter((name) => name !== STANDBY_FOLDER);
  if (names.includes(CLUSTER_FOLDER)) {
    await refuseCopies(options, names);
    const site = await OldSite.open(options, options.url);
    await options.requireStopped();
    const copies = await recoveryCopies(options);
    if (!options.acceptsLosses) await refuseLosses(options, site, copies);
    confirmRemoval(options, copies);
    return { url: site.url, isRewinding: true, otherFolders: await site.otherFolders() };
  }
  if (names.length > 0) throw new CommandFailure(`${dataFolder} is not empty`);
  await refuseKafkaFolder(disk, dataFolder);
  const url = await findBackups(new StoreWork(options, options.access), options.url);
  if (isRepositoryName(basename(url))) return { url };
  throw new CommandFailure(
    `${url} has been renamed, so no cluster could take it over; give that folder its former name`,
  );
}

/** Without its original, a copy of a topic's folder would count as a topic, and a promotion would remove it. */
async function refuseCopies({ disk, dataFolder }: StandbyVolume, own: readonly string[]): Promise<void> {
  for (const { name } of await disk.list(dataFolder)) {
    const folder = `${dataFolder}/${name}`;
    if (own.includes(name) || !(await idFile(disk, folder).read().catch(ignoreDiskError))?.value) continue;
    throw new CommandFailure(`${folder} is a copy of a topic's folder; move it out of the data folder`);
  }
}

/** Returns a line for each of the old site's snapshots and deleted topics, which no backup includes. */
async function recoveryCopies(volume: StandbyVolume): Promise<string[]> {
  const snapshots = await new SnapshotStore({ ...volume, folders: undefined }).list();
  return recoveryCopyLines(snapshots.filter(isListed), await deletedTopicsIn(volume));
}

async function refuseLosses({ dataFolder }: StandbyVolume, site: OldSite, copies: readonly string[]): Promise<void> {
  const records = (await site.diverged()).reduce((sum, { records }) => sum + records, 0);
  const schemas = (await site.divergedSchemas()).lacking.length;
  const losses = [records > 0 && counted(records, "record"), schemas > 0 && counted(schemas, "schema")].filter(Boolean);
  if (losses.length > 0) {
    throw new DivergedError([
      `only ${dataFolder} has ${losses.join(", ")}; save what you need with "kaas diverged --data ${dataFolder} ` +
      `--export FILE", and add ${ACCEPT_DATA_LOSS} to discard it`,
      ...copies.map((line) => `That also removes the ${line}`),
    ].join("\n"));
  }
}

/** `acceptsLosses` does not answer this question: whoever gives it may never have seen the list. */
function confirmRemoval(options: StandbyFolderOptions, copies: readonly string[]): void {
  if (copies.length === 0) return;
  try {
    options.requireConsent("Permanently delete the old site's snapshots and deleted topics?", copies);
  } catch (error) {
    throw error instanceof CommandFailure ? new DivergedError(error.message) : error;
  }
}

/**
 * Moves the old site's segments from its first data folder into the standby's mirror, so that only the differences are
 * downloaded, as with `pg_rewind`. Removes the cluster's other files. Can be run again after a crash.
 */
async function rewind(volume: StandbyVolume, otherFolders: readonly string[]): Promise<void> {
  const { disk, dataFolder } = volume;
  for (const folder of otherFolders) await removeOwnEntries(disk, folder, await ownNames(disk, folder));
  /** Each inode is adopted only once: a cloned topic shares files with its source, and the mirror writes in place. */
  const inMirror = (await disk.list(mirrorFolder(volume))).filter(({ isFile }) => isFile);
  const adopted = new Set(
    await Array.fromAsync(inMirror, ({ name }) => identityOf(disk, `${mirrorFolder(volume)}/${name}`)),
  );
  for (const name of await topicFolders(disk, dataFolder)) {
    const folder = `${dataFolder}/${name}`;
    const topicId = (await idFile(disk, folder).read()).value?.topicId;
    for (const partition of topicId ? await disk.list(folder) : []) {
      for (const { name } of partition.isFolder ? await disk.list(`${folder}/${partition.name}`) : []) {
        if (parseSegmentFileName(name)?.suffix !== "log") continue;
        const path = `${folder}/${partition.name}/${name}`;
        const identity = await identityOf(disk, path);
        if (adopted.has(identity)) continue;
        adopted.add(identity);
        await disk.rename(
          path,
          `${mirrorFolder(volume)}/${mirroredPrefix(`${topicId}/${partition.name}`, stemOfFile(name))}.partial`,
        );
      }
    }
  }
  await removeOwnEntries(
    disk,
    dataFolder,
    (await ownNames(disk, dataFolder)).filter((name) => name !== STANDBY_FOLDER),
  );
}

async function identityOf(disk: Disk, path: string): Promise<string> {
  const file = await disk.open(path, "read");
  return await file.identity().finally(() => file.close());
}
