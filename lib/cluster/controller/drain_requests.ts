/**
 * Drain requests: one file per broker in `DATA/__cluster/drains`. A request survives restarts until it is cancelled.
 */
import * as z from "zod";
import { DamagedFileError, readJson, replaceJson } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";

const requestSchema = z.looseObject({ partitionTimeoutMs: z.number().positive().optional() });

/** The options of a drain. */
export interface DrainRequest {
  /** How long the broker may take to close one partition before other moves stop waiting for it. */
  readonly partitionTimeoutMs?: number | undefined;
}

const REQUEST_NAME = /^(0|[1-9]\d{0,9})\.json$/;

function folderOf(dataFolder: string): string {
  return `${dataFolder}/__cluster/drains`;
}

/** Reads the requests by node id. A damaged file counts as a request with default options. @throws {DiskError} */
export async function readDrainRequests(disk: Disk, dataFolder: string): Promise<ReadonlyMap<number, DrainRequest>> {
  const requests = new Map<number, DrainRequest>();
  try {
    for (const { name } of await disk.list(folderOf(dataFolder))) {
      const nodeId = REQUEST_NAME.exec(name)?.[1];
      if (nodeId !== undefined) {
        requests.set(Number(nodeId), await readRequest(disk, `${folderOf(dataFolder)}/${name}`));
      }
    }
  } catch (error) {
    if (!(error instanceof DiskError) || error.kind !== "not-found") throw error;
  }
  return requests;
}

async function readRequest(disk: Disk, path: string): Promise<DrainRequest> {
  try {
    return await readJson(disk, path, (json) => requestSchema.parse(json)) ?? {};
  } catch (error) {
    if (error instanceof DamagedFileError) return {};
    throw error;
  }
}

/** Requests a drain; durable when it resolves. @throws {DiskError} */
export async function requestDrain(
  disk: Disk,
  dataFolder: string,
  nodeId: number,
  request: DrainRequest = {},
): Promise<void> {
  await makeDurableFolder(disk, folderOf(dataFolder));
  await replaceJson(disk, `${folderOf(dataFolder)}/${nodeId}.json`, { drain: true, ...request });
}

/** Cancels a drain durably. Resolves to whether one was requested. @throws {DiskError} */
export async function cancelDrain(disk: Disk, dataFolder: string, nodeId: number): Promise<boolean> {
  try {
    await disk.remove(`${folderOf(dataFolder)}/${nodeId}.json`);
  } catch (error) {
    if (error instanceof DiskError && error.kind === "not-found") return false;
    throw error;
  }
  await disk.syncFolder(folderOf(dataFolder));
  return true;
}
