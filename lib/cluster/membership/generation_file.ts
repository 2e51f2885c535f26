/** `DATA/__cluster/generation.json`, which only a restore, or the reset of a test broker, writes. See `lib/backup/generation.ts`. */

import * as z from "zod";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";

const generationSchema = z.object({
  /** 0 for a cluster that was never restored. */
  number: z.int().nonnegative(),
  /** No partition or coordinator shard is led under a lower epoch. */
  firstLeaderEpoch: z.int32().nonnegative(),
  /** The ID of the cluster from which all generations descend; null in that cluster itself. */
  origin: z.string().regex(/^[\w-]+$/).nullable(),
  /** The URLs of the stores from which this cluster and its ancestors were restored. */
  stores: z.array(z.string()),
});
export type Generation = z.infer<typeof generationSchema>;

const NEVER_RESTORED: Generation = { number: 0, firstLeaderEpoch: 0, origin: null, stores: [] };

export function generationFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<Generation> {
  return new JsonFile(disk, clusterPath(dataFolder, "generation.json"), generationSchema.parse, { hasCopy: true });
}

/** The loss of the file and its copy stops no broker: existing logs have their epochs in file names. @throws {DiskError} */
export async function readGeneration(disk: ReadOnlyDisk, dataFolder: string): Promise<Generation> {
  return (await generationFile(disk, dataFolder).read()).value ?? NEVER_RESTORED;
}

/** How many schema IDs a restore skips: more than the lost cluster can have issued since the restored backup. */
export const SCHEMA_ID_JUMP = 1_000_000;

/**
 * Returns how many schema IDs all restores up to a generation have skipped. Two independent restores of one backup have
 * the same generation number. Adding the first leader epoch, which derives from the clock, separates their IDs.
 */
export function skippedSchemaIds({ number, firstLeaderEpoch }: Generation): number {
  return number === 0 ? 0 : number * SCHEMA_ID_JUMP + firstLeaderEpoch;
}
