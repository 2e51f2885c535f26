/** The schemas of a data folder that no broker serves. Reading throws `DiskError` or `DamagedFileError`. */

import { MemoryPool } from "../../base/memory_budget.ts";
import { SCHEMA_SHARDS } from "../../cluster/membership/shard_layout.ts";
import type { RegisteredSchema } from "../../registry/api.ts";
import { schemaIdsIn, SchemaStore, type StoredVersion, versionKey } from "../../registry/store.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import type { Promotion } from "../repository/promotions.ts";
import { readJournal } from "../snapshots/stored_coordinators.ts";

/** Returns all schema IDs as inclusive ranges, by context, as a {@link Promotion} records them. */
export async function readSchemaIds(disk: Disk, dataFolder: string): Promise<Promotion["schemaIds"]> {
  const journal = await readJournal(disk, `${dataFolder}/${SCHEMA_SHARDS}/0`);
  const byContext: Promotion["schemaIds"] = {};
  for (const { context, id } of schemaIdsIn(journal.entries()).sort((a, b) => a.id - b.id)) {
    const runs = byContext[context] ??= [];
    if (runs.at(-1)?.[1] === id - 1) runs.at(-1)![1] = id;
    else runs.push([id, id]);
  }
  return byContext;
}

export interface DivergedSchemas {
  /** The versions whose IDs the new site does not know. */
  readonly lacking: readonly RegisteredSchema[];
  /** The other versions that `lacking` refers to, directly or not. They are needed to register those schemas again. */
  readonly referenced: readonly RegisteredSchema[];
}

export async function readDivergedSchemas(
  disk: Disk,
  dataFolder: string,
  schemaIds: Promotion["schemaIds"],
): Promise<DivergedSchemas> {
  const store = await readSchemas(disk, dataFolder);
  const all = store.subjects.flatMap((subject) => store.versionsOf(subject));
  const lacking = all.filter(({ schema: { context, id } }) =>
    !schemaIds[context]?.some(([first, last]) => first <= id && id <= last)
  );
  const needed = versionsWithReferences(store, lacking);
  return { lacking: needed.slice(0, lacking.length), referenced: needed.slice(lacking.length) };
}

export async function readSchemas(disk: Disk, dataFolder: string): Promise<SchemaStore> {
  const journal = await readJournal(disk, `${dataFolder}/${SCHEMA_SHARDS}/0`);
  const store = new SchemaStore(journal, new MemoryPool(Infinity));
  await store.load();
  return store;
}

/** Returns these versions, followed by those that they refer to, directly or not. */
export function versionsWithReferences(store: SchemaStore, versions: readonly StoredVersion[]): RegisteredSchema[] {
  const byKey = new Map(
    store.subjects.flatMap((subject) => store.versionsOf(subject)).map((one) => [versionKey(one), one]),
  );
  const needed = new Set(versions);
  // A set's iterator also visits what is added meanwhile.
  for (const { schema } of needed) {
    for (const used of schema.uses.flatMap((key) => byKey.get(key) ?? [])) needed.add(used);
  }
  return Array.from(needed, ({ subject, version, schema, isDeleted: deleted }) => ({
    subject,
    version,
    id: schema.id,
    guid: schema.guid,
    deleted,
    ...store.contentOf(schema),
  }));
}
