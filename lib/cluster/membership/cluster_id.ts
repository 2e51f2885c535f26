/**
 * The cluster id, which is reported to clients and stored in data folders. It is kept twice: in `cluster.json`, and as
 * the name of the only file in the folder `id`. That folder is renamed into place, which succeeds only once.
 */

import * as z from "zod";
import { repairAdviceAt } from "../../base/advice.ts";
import type { Random } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { folderOf, temporaryPath } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { clusterFolderOf, entryPath } from "../../volume/layout.ts";
import { FORMAT_VERSION } from "../../volume/state/format_version.ts";

const clusterSchema = z.looseObject({ clusterId: z.string().min(1) });

/** Both copies of the id; null where a copy is absent. */
interface StoredClusterId {
  readonly inFile: string | null;
  readonly inName: string | null;
  readonly isFileDamaged: boolean;
}

/** Reads both copies of the id. @throws {DiskError} */
export async function readClusterId(disk: Disk, clusterFolder: string): Promise<StoredClusterId> {
  const [entry] = await listIfExists(disk, entryPath(clusterFolder, "id"));
  const inName = entry === undefined ? null : decodeURIComponent(entry.name);
  const { kind, value } = await clusterFile(disk, clusterFolder).read();
  return { inFile: value?.clusterId ?? null, inName, isFileDamaged: kind === "damaged" };
}

/** Returns whether a data folder has a cluster id, even a damaged one. An unmounted volume has none. @throws {DiskError} */
export async function hasCluster(disk: Disk, dataFolder: string): Promise<boolean> {
  const { inFile, inName, isFileDamaged } = await readClusterId(disk, clusterFolderOf(dataFolder));
  return inFile !== null || inName !== null || isFileDamaged;
}

function clusterFile(disk: Disk, clusterFolder: string) {
  return new JsonFile(disk, entryPath(clusterFolder, "cluster.json"), clusterSchema.parse);
}

/**
 * Returns the volume's cluster id. Creates it on first use, as `wanted` or 16 random bytes, and restores a lost copy,
 * both durably.
 * @throws {DiskError}
 * @throws {Error} if both copies are lost
 */
export async function clusterIdOf(
  { disk, random, logger, clusterFolder }: { disk: Disk; random: Random; logger: Logger; clusterFolder: string },
  wanted: string | null = null,
): Promise<string> {
  const file = clusterFile(disk, clusterFolder);
  const { inFile, inName, isFileDamaged } = await readClusterId(disk, clusterFolder);
  if (isFileDamaged && inName === null) {
    throw new Error(`${file.path} is damaged and has no copy: ${repairAdviceAt(file.path)}`);
  }
  const clusterId = inName ?? await proposeClusterId(disk, clusterFolder, inFile ?? wanted ?? uuidText(random.uuid()));
  if (inFile !== null) return inFile;
  await file.write(unfenced(disk), { formatVersion: FORMAT_VERSION, clusterId });
  if (isFileDamaged) logger.warn("replaced a damaged file", { file: file.path });
  if (inName === null) logger.info("created a new cluster", { clusterId, folder: folderOf(clusterFolder) });
  return clusterId;
}

/** Durably stores an id as a name, unless another process was first. Returns the stored id. @throws {DiskError} */
export async function proposeClusterId(disk: Disk, clusterFolder: string, clusterId: string): Promise<string> {
  const folder = entryPath(clusterFolder, "id");
  const proposal = temporaryPath(disk, folder);
  await disk.makeFolder(proposal);
  await createMarker(disk, `${proposal}/${encodeURIComponent(clusterId)}`);
  await disk.syncFolder(proposal);
  try {
    await disk.rename(proposal, folder);
  } catch (error) {
    if (!(error instanceof DiskError) || (error.kind !== "not-empty" && error.kind !== "exists")) throw error;
    await disk.remove(proposal, { recursive: true });
    // An NFS client may keep its cached "no such name" until the parent is listed.
    await disk.list(clusterFolder);
  }
  await disk.syncFolder(clusterFolder);
  return decodeURIComponent((await disk.list(folder))[0].name);
}

/** Returns a UUID in Kafka's notation: unpadded URL-safe base64. */
export function uuidText(uuid: string): string {
  const bytes = uuid.replaceAll("-", "").match(/../g)!.map((pair) => parseInt(pair, 16));
  return btoa(String.fromCharCode(...bytes)).replace(/=+$/, "").replaceAll("+", "-").replaceAll("/", "_");
}
