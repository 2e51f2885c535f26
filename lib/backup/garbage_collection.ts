/**
 * Garbage collection of a repository. It deletes the objects, and parts of packs, that two consecutive runs found
 * unused. A single run may miss a stub that is being renamed or written.
 */

import * as z from "zod";
import type { Extent } from "../storage/remote/extent.ts";
import type { ReadOnlyDisk } from "../volume/disk/disk.ts";
import { JsonFile } from "../volume/disk/json_file.ts";
import { backupFolder } from "./paths.ts";
import { Inventory } from "./repository/inventory.ts";
import { PACK_BYTES } from "./repository/object_writer.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { timelineOf } from "./repository/promotions.ts";
import { backupKey, PINS_ALL, type Repository } from "./repository/repository.ts";
import type { PackUse } from "./repository/trimmed_packs.ts";
import type { FoundStub } from "./volume_stubs.ts";

const findingsSchema = z.object({
  /** The keys of the unused objects, and of this cluster's unused pins. */
  keys: z.array(z.string()),
  /** By key: the position and length of each extent in use, and the number of ranges that the last trim has left. */
  packs: z.record(z.string(), z.object({ used: z.array(z.tuple([z.int(), z.int()])), left: z.int().optional() }))
    .default({}),
});
/** The findings that one garbage collection saves for the next. */
export type GcFindings = z.infer<typeof findingsSchema>;

export function findingsFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<GcFindings> {
  return new JsonFile(disk, `${backupFolder(dataFolder)}/unused.json`, findingsSchema.parse, { isCompact: true });
}

export interface GcBasis {
  /** The backups that must exist, whatever the object store lists. */
  readonly ids: readonly string[];
  /** Of the repository's owner. Other backups of earlier timelines are *abandoned*: the owner has not continued them. */
  readonly timeline: number;
  readonly before: GcFindings | undefined;
}

export interface GcPlan {
  readonly findings: GcFindings;
  /** The keys of the objects to delete. */
  readonly deleted: string[];
  readonly trimmed: PackUse[];
  /** The keys of objects that backups or pins refer to, but that are missing or unreadable. */
  readonly lost: string[];
  /** The lost list of references, if there is one. Nothing is unused then. */
  readonly unreadable?: string | undefined;
}

export function emptyPlan(): GcPlan {
  return { findings: { keys: [], packs: {} }, deleted: [], trimmed: [], lost: [] };
}

/**
 * Compares a repository's objects with what its backups and pins, and the stubs on the volume, refer to.
 * @param repository a new one: its cache would hide losses
 * @throws {StoreError}
 */
export async function planGc(
  repository: Repository,
  { ids, timeline, stubs, before }: GcBasis & { readonly stubs: readonly FoundStub[] },
  progress: SharedProgress,
): Promise<GcPlan> {
  const listed = new Set(await repository.ids()).difference(new Set(ids));
  const { own = [], abandoned = [] } = Object.groupBy(listed, (id) => timelineOf(id) < timeline ? "abandoned" : "own");
  const backups = [...ids, ...own].map(backupKey);
  // Listed second: a restore writes its pin before the backup expires.
  const pins = (await repository.store.list("pins/")).map((name) => `pins/${name}`);
  const inventory = await new Inventory(repository, progress).addBackups([
    ...backups,
    ...pins.filter((key) => key.endsWith(".json")),
  ]);
  const present = await repository.objects();
  const missing = new Set(inventory.extents.map(({ key }) => key)).difference(present);
  const unreadable = inventory.unreadable.map((key) => `${repository.store.url}/${key}`).at(0) ??
    stubs.find(({ stub }) => stub === undefined)?.path;
  const lost = [...inventory.unreadable, ...missing];
  // A restore may have passed over these because they are damaged.
  await inventory.addBackups(abandoned.map(backupKey));
  const plan = { ...emptyPlan(), lost, unreadable };
  if (unreadable !== undefined || pins.some((key) => key.endsWith(PINS_ALL))) return plan;

  const used = Map.groupBy([...inventory.extents, ...stubs.flatMap(({ stub }) => stub!.extents)], ({ key }) => key);
  const unusedBefore = new Set(before?.keys);
  for (const key of present) {
    const extents = distinct(used.get(key) ?? []);
    if (extents.length === 0) {
      plan.findings.keys.push(key);
      if (unusedBefore.has(key)) plan.deleted.push(key);
    } else if (extents[0].length < PACK_BYTES) {
      const former = before?.packs[key];
      plan.findings.packs[key] = {
        used: extents.map(({ position, length }) => [position, length]),
        left: former?.left,
      };
      if (former === undefined) continue;
      const ranges = distinct([...extents, ...former.used.map(([position, length]) => ({ position, length }))]);
      if (ranges.length !== former.left) plan.trimmed.push({ key, extents, ranges });
    }
  }
  return plan;
}

/** The extents of an object never overlap. */
function distinct<T extends Pick<Extent, "position">>(ranges: readonly T[]): T[] {
  return [...new Map(ranges.map((range) => [range.position, range])).values()];
}
