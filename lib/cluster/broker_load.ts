/**
 * How busy the partitions of each broker are: `DATA/__cluster/loads/<node id>.json`, replaced now and then by the broker,
 * read by a controller that balances by load and by people. It is a measurement, not state: nothing depends on it being
 * there, whole or new.
 */
import * as z from "zod";
import { DamagedFileError, readJson, replaceJson } from "../disk/atomic_replace.ts";
import type { Disk } from "../disk/disk.ts";
import { listIfExists } from "../disk/list_if_exists.ts";

const loadSchema = z.looseObject({
  /** Bytes a second that go in and out of `TOPIC/PARTITION`; what is hardly used is left out. */
  bytesPerSecond: z.record(z.string(), z.number().nonnegative()),
});

/** Bytes a second by `TOPIC/PARTITION`. */
export type PartitionLoads = ReadonlyMap<string, number>;

/** So many bytes a second make a partition twice the work of an idle one. */
const BYTES_PER_SECOND_OF_IDLE = 64 * 1024;

/** How much there is to do for a partition with so many bytes a second: 1 for an idle one. */
export function costOfLoad(bytesPerSecond: number | undefined): number {
  return 1 + (bytesPerSecond ?? 0) / BYTES_PER_SECOND_OF_IDLE;
}

function folderOf(dataFolder: string): string {
  return `${dataFolder}/__cluster/loads`;
}

/** Says how busy the partitions of a broker are. @throws {DiskError} */
export async function writeLoads(disk: Disk, dataFolder: string, nodeId: number, loads: PartitionLoads): Promise<void> {
  await disk.makeFolder(folderOf(dataFolder));
  await replaceJson(disk, `${folderOf(dataFolder)}/${nodeId}.json`, { bytesPerSecond: Object.fromEntries(loads) });
}

/** What all brokers said; what cannot be read is left out. @throws {DiskError} */
export async function readLoads(disk: Disk, dataFolder: string): Promise<PartitionLoads> {
  const loads = new Map<string, number>();
  for (const { name } of await listIfExists(disk, folderOf(dataFolder))) {
    if (!/^\d+\.json$/.test(name)) continue;
    for (const [partition, rate] of Object.entries(await readOne(disk, `${folderOf(dataFolder)}/${name}`))) {
      // A partition that moved may be in two of them.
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
