/**
 * The throughput of each broker's partitions, in `DATA/__cluster/loads/<node id>.json`. The broker rewrites it
 * periodically. It is read by operators, and by a controller that balances by load. It is only a measurement: it may be
 * missing, incomplete or stale.
 */
import * as z from "zod";
import { DamagedFileError, readJson, replaceJson } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";

const loadSchema = z.looseObject({
  /** Bytes per second in and out, by `TOPIC/PARTITION`. Nearly idle partitions are omitted. */
  bytesPerSecond: z.record(z.string(), z.number().nonnegative()),
});

/** Bytes per second by `TOPIC/PARTITION`. */
export type PartitionLoads = ReadonlyMap<string, number>;

/** At this throughput a partition costs twice as much as an idle one. */
const BYTES_PER_SECOND_OF_IDLE = 64 * 1024;

/** Returns the cost of a partition with this throughput; 1 for an idle one. */
export function costOfLoad(bytesPerSecond: number | undefined): number {
  return 1 + (bytesPerSecond ?? 0) / BYTES_PER_SECOND_OF_IDLE;
}

function folderOf(dataFolder: string): string {
  return `${dataFolder}/__cluster/loads`;
}

/** Publishes a broker's partition loads. @throws {DiskError} */
export async function writeLoads(disk: Disk, dataFolder: string, nodeId: number, loads: PartitionLoads): Promise<void> {
  await disk.makeFolder(folderOf(dataFolder));
  await replaceJson(disk, `${folderOf(dataFolder)}/${nodeId}.json`, { bytesPerSecond: Object.fromEntries(loads) });
}

/** Reads the loads of these nodes, skipping damaged files. Dead nodes leave stale files. @throws {DiskError} */
export async function readLoads(
  disk: Disk,
  dataFolder: string,
  liveNodeIds: readonly number[],
): Promise<PartitionLoads> {
  const loads = new Map<string, number>();
  for (const { name } of await listIfExists(disk, folderOf(dataFolder))) {
    if (!liveNodeIds.some((nodeId) => name === `${nodeId}.json`)) continue;
    for (const [partition, rate] of Object.entries(await readOne(disk, `${folderOf(dataFolder)}/${name}`))) {
      // A partition that moved may be in two files.
      loads.set(partition, Math.max(rate, loads.get(partition) ?? 0));
    }
  }
  return loads;
}

async function readOne(disk: Disk, path: string): Promise<Readonly<Record<string, number>>> {
  try {
    return (await readJson(disk, path, (json) => loadSchema.parse(json)))?.bytesPerSecond ?? {};
  } catch (error) {
    if (error instanceof DamagedFileError) return {};
    throw error;
  }
}
