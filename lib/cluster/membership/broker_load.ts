/**
 * The throughput of each broker's partitions, in `DATA/__cluster/loads/<node id>.json`. The broker rewrites it
 * periodically. It is read by operators, and by a controller that balances by load. It is only a measurement: it may be
 * missing, incomplete or stale.
 */
import * as z from "zod";
import type { Disk } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";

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
  return clusterPath(dataFolder, "loads");
}

function fileOf(disk: Disk, dataFolder: string, nodeId: number) {
  return new JsonFile(disk, `${folderOf(dataFolder)}/${nodeId}.json`, loadSchema.parse);
}

/** Publishes a broker's partition loads. @throws {DiskError} */
export async function writeLoads(disk: Disk, dataFolder: string, nodeId: number, loads: PartitionLoads): Promise<void> {
  await disk.makeFolder(folderOf(dataFolder));
  await fileOf(disk, dataFolder, nodeId).write(unfenced(disk), { bytesPerSecond: Object.fromEntries(loads) });
}

/** Reads the loads of these nodes, skipping damaged files. Dead nodes leave stale files. @throws {DiskError} */
export async function readLoads(
  disk: Disk,
  dataFolder: string,
  liveNodeIds: readonly number[],
): Promise<PartitionLoads> {
  const loads = new Map<string, number>();
  for (const nodeId of liveNodeIds) {
    const { value } = await fileOf(disk, dataFolder, nodeId).read();
    for (const [partition, rate] of Object.entries(value?.bytesPerSecond ?? {})) {
      // A partition that moved may be in two files.
      loads.set(partition, Math.max(rate, loads.get(partition) ?? 0));
    }
  }
  return loads;
}
