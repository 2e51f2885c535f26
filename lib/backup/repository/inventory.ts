/** Finds out which objects the backups and pins of a repository use. */

import type { Extent } from "../../storage/remote/extent.ts";
import { isLost } from "../../storage/remote/object_store.ts";
import { isStubName } from "../../storage/remote/stub.ts";
import type { SharedProgress } from "./progress.ts";
import { locationOf, type Repository } from "./repository.ts";

export interface Inventory {
  readonly extents: Extent[];
  /** The keys of lost backups, trees and stubs. If there are any, more extents may be in use. */
  readonly unreadable: string[];
}

/**
 * @param repository a new one: its cache would hide losses
 * @param keys of backups and pins
 * @throws {StoreError} if the store is unavailable
 */
export async function inventoryOf(
  repository: Repository,
  keys: readonly string[],
  progress: SharedProgress,
): Promise<Inventory> {
  const inventory: Inventory = { extents: [], unreadable: [] };
  const seen = new Set<string>();
  const note = (error: unknown): false => {
    if (!isLost(error)) throw error;
    inventory.unreadable.push(repository.keyOf(error));
    return false;
  };
  for (const key of keys) {
    const backup = await repository.backup(key).catch(note);
    if (backup === false) continue;
    await repository.walk(backup.root, async (node) => {
      progress.advance(0);
      if (seen.has(locationOf(node))) return false;
      seen.add(locationOf(node));
      try {
        if (node.isTree) await repository.tree(node);
        inventory.extents.push(...node.extents, ...isStubName(node.name) ? (await repository.stub(node)).extents : []);
      } catch (error) {
        return note(error);
      }
    });
    repository.age();
  }
  return inventory;
}
