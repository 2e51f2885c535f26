/**
 * Keeps `erasures/` in a repository equal to `__cluster/erasures`. Its objects belong to no backup and never expire, since
 * a restore from any point needs all of them. Every function throws `DiskError`.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import {
  type Erasure,
  type ErasureList,
  erasureName,
  erasureSchema,
  isErasureName,
} from "../../cluster/topics/erasure_list.ts";
import { ignoreLost, isLost, type ObjectStore } from "../../storage/remote/object_store.ts";
import { compactJson } from "../../volume/disk/json_file.ts";
import { BACKUP_FORMAT, backupKey, type Repository, REQUESTS_AT_ONCE } from "./repository.ts";

const ERASURES = "erasures/";

/** Durably uploads the erasures that the object store lacks. Resolves to whether the cluster has any. */
export async function uploadErasures(store: ObjectStore, list: ErasureList): Promise<boolean> {
  const names = await list.names();
  if (names.length === 0) return false;
  const stored = new Set(await store.list(ERASURES));
  await put(store, await list.read(names.filter((name) => !stored.has(name))));
  return true;
}

/** Keeps earlier releases from restoring the base backups that they have made, since they would serve erased records. */
export async function raiseBackupFormats(repository: Repository): Promise<void> {
  await mapLimited((await repository.ids()).map(backupKey), REQUESTS_AT_ONCE, async (key) => {
    const backup = await repository.backup(key).catch(ignoreLost);
    if (backup === undefined || backup.formatVersion === BACKUP_FORMAT) return;
    await repository.store.put(key, compactJson({ ...backup, formatVersion: BACKUP_FORMAT }));
  });
}

/** Returns the erasures in the object store and in a standby's mirror, except those that are `known`. */
export async function downloadErasures(repository: Repository, known: readonly string[]): Promise<Erasure[]> {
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
