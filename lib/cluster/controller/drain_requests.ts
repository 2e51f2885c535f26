/**
 * Drain requests: one file per broker in `DATA/__cluster/drains`. A request survives restarts until it is cancelled.
 */
import * as z from "zod";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { clusterPath } from "../../volume/layout.ts";

const requestSchema = z.looseObject({ partitionTimeoutMs: z.number().positive().optional() });

/** The options of a drain. */
export interface DrainRequest {
  /** How long the broker may take to close one partition before other moves stop waiting for it. */
  readonly partitionTimeoutMs?: number | undefined;
}

const REQUEST_NAME = /^(0|[1-9]\d{0,9})\.json$/;

function folderOf(dataFolder: string): string {
  return clusterPath(dataFolder, "drains");
}

/** Reads the requests by node id. A damaged file counts as a request with default options. @throws {DiskError} */
export async function readDrainRequests(disk: Disk, dataFolder: string): Promise<ReadonlyMap<number, DrainRequest>> {
  const requests = new Map<number, DrainRequest>();
  for (const { name } of await listIfExists(disk, folderOf(dataFolder))) {
    if (!REQUEST_NAME.test(name)) continue;
    const { kind, value = {} } = await fileOf(disk, dataFolder, parseInt(name)).read();
    if (kind !== "missing") requests.set(parseInt(name), value);
  }
  return requests;
}

function fileOf(disk: Disk, dataFolder: string, nodeId: number) {
  return new JsonFile(disk, `${folderOf(dataFolder)}/${nodeId}.json`, requestSchema.parse);
}

/** Requests a drain; durable when it resolves. @throws {DiskError} */
export async function requestDrain(
  disk: Disk,
  dataFolder: string,
  nodeId: number,
  request: DrainRequest = {},
): Promise<void> {
  await makeDurableFolder(disk, folderOf(dataFolder));
  await fileOf(disk, dataFolder, nodeId).write(unfenced(disk), { drain: true, ...request });
}

/** Cancels a drain durably. Resolves to whether one was requested. @throws {DiskError} */
export async function cancelDrain(disk: Disk, dataFolder: string, nodeId: number): Promise<boolean> {
  try {
    await disk.remove(fileOf(disk, dataFolder, nodeId).path);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return false;
    throw error;
  }
  await disk.syncFolder(folderOf(dataFolder));
  return true;
}
