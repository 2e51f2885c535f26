/**
 * `erasures/` in a repository has the files of `__cluster/erasures`. They belong to no backup and never expire, since a
 * restore from any point needs all of them. Every function throws `DiskError`.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import {
  type Erasure,
  erasureName,
  type Erasures,
  erasureSchema,
  isErasureName,
} from "../../cluster/topics/erasures.ts";
import { isLost, type ObjectStore } from "../../storage/remote/object_store.ts";
import { compactJson } from "../../volume/disk/json_file.ts";
import { type Repository, REQUESTS_AT_ONCE } from "./repository.ts";

const ERASURES = "erasures/";

/** Durably uploads the erasures that the object store lacks. */
export async function uploadErasures(store: ObjectStore, erasures: Erasures): Promise<void> {
  const names = await erasures.names();
  if (names.length === 0) return;
  const stored = new Set(await store.list(ERASURES));
  await put(store, await erasures.read(names.filter((name) => !stored.has(name))));
}

/** Returns the erasures in the object store and in a standby's mirror, except those that are `known`. */
export async function downloadErasures(repository: Repository, known: readonly string[] = []): Promise<Erasure[]> {
  const names = new Set(await repository.list(ERASURES)).difference(new Set(known));
  return await mapLimited([...names].filter(isErasureName), REQUESTS_AT_ONCE, async (name) => {
    const json = await repository.json(ERASURES + name).catch((error) => {
      if (isLost(error)) error.message += "; it lists erased records, which come back if you delete it";
      throw error;
    });
    return erasureSchema.parse(json);
  });
}

/** Copies the new erasures into a standby's mirror. */
export async function mirrorErasures(repository: Repository, mirror: ObjectStore): Promise<void> {
  await put(mirror, await downloadErasures(repository, await mirror.list(ERASURES)));
}

async function put(store: ObjectStore, erasures: readonly Erasure[]): Promise<void> {
  await mapLimited(erasures, REQUESTS_AT_ONCE, (one) => store.put(ERASURES + erasureName(one), compactJson(one)));
}
