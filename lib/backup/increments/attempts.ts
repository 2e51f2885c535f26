/**
 * `DATA/__cluster/backup/attempts.json` names each incremental backup before it is written. A volume that was cloned or
 * rolled back finds an incremental backup that the file lacks, and must not continue that chain with its own records.
 */

import * as z from "zod";
import type { ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { clusterPath } from "../../volume/layout.ts";

const attemptsSchema = z.object({
  origin: z.string(),
  /** The last incremental backup that is known to be in the object store. */
  number: z.int(),
  id: z.string().nullable(),
  /** The ID of each writer's last attempt to write the next incremental backup; see {@link isAmongAttempts}. */
  nextIds: z.array(z.string()),
});
export type Attempts = z.infer<typeof attemptsSchema>;

export function attemptsFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<Attempts> {
  return new JsonFile(disk, `${clusterPath(dataFolder, "backup")}/attempts.json`, attemptsSchema.parse, {
    isCompact: true,
  });
}

/**
 * Returns whether an incremental backup from the object store was made from this volume. If `attempts.json` is damaged,
 * the answer is true, since nothing shows otherwise.
 * @throws {DiskError}
 */
export async function isOwnIncrement(
  { disk, dataFolder }: { readonly disk: ReadOnlyDisk; readonly dataFolder: string },
  { origin, number, id }: Pick<Attempts, "origin" | "number" | "id">,
): Promise<boolean> {
  const { kind, value } = await attemptsFile(disk, dataFolder).read();
  if (value?.origin !== origin) return kind === "damaged";
  return number < value.number || id === value.id || isAmongAttempts(id ?? "", value.nextIds);
}

/**
 * Returns whether `id` is one of `lastIds`, or an earlier attempt of the same writer. An ID is `<writer>.<count>`, so
 * `a.7` covers `a.5`, but neither `a.8` nor `b.5`. Earlier attempts count because a write that seemed to fail may have
 * reached the object store.
 */
export function isAmongAttempts(id: string, lastIds: readonly string[]): boolean {
  const [writer, count] = id.split(".");
  return lastIds.map((last) => last.split(".")).some((last) => last[0] === writer && Number(count) <= Number(last[1]));
}
