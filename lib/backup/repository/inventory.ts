/** Finds out which objects the backups and pins of a repository use. */

import type { Extent } from "../../storage/remote/extent.ts";
import { isLost } from "../../storage/remote/object_store.ts";
import { isStubName } from "../../storage/remote/stub.ts";
import type { SharedProgress } from "./progress.ts";
import { locationOf, type Repository, type TreeNode } from "./repository.ts";

/** Collects the byte ranges (extents) in use. Methods throw `StoreError` if the object store is unavailable. */
export class Inventory {
  readonly extents: Extent[] = [];
  /** The keys of damaged pins and of lost backups, trees and stubs. If there are any, more extents may be in use. */
  readonly unreadable: string[] = [];
  /** The locations of the nodes and extents visited so far. Backups share most of them, and each should count once. */
  readonly #seen = new Set<string>();

  /** @param repository must be newly opened, since a cached object would hide that the object store has lost it */
  constructor(private readonly repository: Repository, private readonly progress: SharedProgress) {}

  /** Adds the extents that these backups use. @param keys the object keys of backups or pins */
  async addBackups(keys: readonly string[]): Promise<this> {
    for (const key of keys) {
      const backup = await this.repository.backup(key).catch((error) => this.#note(error));
      if (backup !== false) await this.add(backup.root);
      this.repository.age();
    }
    return this;
  }

  async add(tree: TreeNode): Promise<void> {
    const { repository, progress } = this;
    await repository.walk(tree, async (node) => {
      progress.advance(0);
      if (!this.#isNew(locationOf(node))) return false;
      try {
        if (node.isTree) await repository.tree(node);
        const extents = [...node.extents, ...isStubName(node.name) ? (await repository.stub(node)).extents : []];
        this.extents.push(...extents.filter(({ key, position }) => this.#isNew(`${key} ${position}`)));
      } catch (error) {
        return this.#note(error);
      }
    });
  }

  #isNew(location: string): boolean {
    return this.#seen.size < this.#seen.add(location).size;
  }

  #note(error: unknown): false {
    if (!isLost(error)) throw error;
    const key = this.repository.keyOf(error);
    // Pins belong to other clusters, which may release them between the listing and the read.
    const isReleasedPin = key.startsWith("pins/") && error.problem === "missing";
    if (!isReleasedPin) this.unreadable.push(key);
    return false;
  }
}
