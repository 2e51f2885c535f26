/**
 * Orders to relieve brokers of everything that they lead: one file a broker in `DATA/__cluster/drains`. An order stands,
 * whatever is restarted, until it is taken back.
 */
import * as z from "zod";
import { DamagedFileError, readJson, replaceJson } from "../disk/atomic_replace.ts";
import { type Disk, DiskError } from "../disk/disk.ts";

const orderSchema = z.looseObject({ partitionTimeoutMs: z.number().positive().optional() });

/** An order's terms. */
export interface DrainRequest {
  /** How long the broker may take to close one partition before the next ones are no longer held up by it. */
  readonly partitionTimeoutMs?: number | undefined;
}

const ORDER_NAME = /^(0|[1-9]\d{0,9})\.json$/;

function folderOf(dataFolder: string): string {
  return `${dataFolder}/__cluster/drains`;
}

/** The orders by node id. One that cannot be understood counts without its terms. @throws {DiskError} */
export async function readDrainRequests(disk: Disk, dataFolder: string): Promise<ReadonlyMap<number, DrainRequest>> {
  const orders = new Map<number, DrainRequest>();
  try {
    for (const { name } of await disk.list(folderOf(dataFolder))) {
      const nodeId = ORDER_NAME.exec(name)?.[1];
      if (nodeId !== undefined) orders.set(Number(nodeId), await readOrder(disk, `${folderOf(dataFolder)}/${name}`));
    }
  } catch (error) {
    if (!(error instanceof DiskError) || error.kind !== "not-found") throw error;
  }
  return orders;
}

async function readOrder(disk: Disk, path: string): Promise<DrainRequest> {
  try {
    return await readJson(disk, path, (json) => orderSchema.parse(json)) ?? {};
  } catch (error) {
    if (error instanceof DamagedFileError) return {};
    throw error;
  }
}

/** Orders that a broker be drained; durable when it resolves. @throws {DiskError} */
export async function requestDrain(
  disk: Disk,
  dataFolder: string,
  nodeId: number,
  order: DrainRequest = {},
): Promise<void> {
  await disk.makeFolder(folderOf(dataFolder));
  await disk.syncFolder(`${dataFolder}/__cluster`);
  await replaceJson(disk, `${folderOf(dataFolder)}/${nodeId}.json`, { drain: true, ...order });
}

/** Takes an order back; durable when it resolves. Resolves to whether there was one. @throws {DiskError} */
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
