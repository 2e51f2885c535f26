/**
 * Garbage collection of a repository. Deletes the objects that two consecutive runs found unused, and likewise the
 * unused parts of *packs* (objects that hold many small pieces). A single run is not enough: its scan of the volume may
 * miss a stub (the `.remote` file of a segment in the object store) that is being renamed or written.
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
  /**
   * For each pack, by key: the position and length of each extent in use, and how many ranges the pack's last trim
   * kept. The pack is trimmed again only when that number changes.
   */
  packs: z.record(z.string(), z.object({ used: z.array(z.tuple([z.int(), z.int()])), left: z.int().optional() }))
    .default({}),
});
/** The findings that one garbage collection saves for the next. */
export type GcFindings = z.infer<typeof findingsSchema>;

export function findingsFile(disk: ReadOnlyDisk, dataFolder: string): JsonFile<GcFindings> {
  return new JsonFile(disk, `${backupFolder(dataFolder)}/unused.json`, findingsSchema.parse, { isCompact: true });
}

export interface GcBasis {
  /** The IDs of the backups that the cluster retains. They are checked even if the object store does not list them. */
  readonly ids: readonly string[];
  /**
   * The timeline of the repository's owner. Backups of earlier timelines that are not in `ids` are *abandoned*: the
   * owner does not build on them.
   */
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
  /**
   * The location of a backup, pin, tree or stub that cannot be read, if there is any. It could refer to any object, so
   * the plan then deletes nothing.
   */
  readonly unreadable?: string | undefined;
}

export function emptyPlan(): GcPlan {
  return { findings: { keys: [], packs: {} }, deleted: [], trimmed: [], lost: [] };
}

/**
 * Compares a repository's objects with what its backups and pins, and the stubs on the volume, refer to.
 * @param repository must be newly opened, since a cached object would hide that the object store has lost it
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
  // List the pins after the backups. A restore pins a backup before that backup expires, so either listing has it.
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
  // Abandoned backups keep their objects, but are added after the check for losses. Damage may be the reason why a
  // restore skipped them, and must not block garbage collection.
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

/** Removes duplicate ranges. Comparing positions is enough, because the extents of an object never overlap. */
function distinct<T extends Pick<Extent, "position">>(ranges: readonly T[]): T[] {
  return [...new Map(ranges.map((range) => [range.position, range])).values()];
}
