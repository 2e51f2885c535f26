/**
 * Notices changes of files without opening them, which takes NFS three round trips for each.
 *
 * A check lists the folder, once for all watches that check at the same moment. On NFS that is one round trip, which
 * also drops the cached attributes of replaced files. The attributes of the others then come from the cache.
 */

import { CoalescedTask } from "../../base/async/coalesced_task.ts";
import type { Clock } from "../../base/clock.ts";
import { folderOf } from "../disk/atomic_replace.ts";
import { type Disk, type Entry, ignoreNotFound } from "../disk/disk.ts";
import { listIfExists } from "../disk/list_if_exists.ts";

/** The polling interval for files whose changes are not urgent. Watches that poll together share a folder listing. */
export const WATCH_INTERVAL_MS = 1000;
/**
 * A changed file is read once more after this time, because a second write soon after the first may leave the same size
 * and modification time.
 */
const SETTLE_MS = 1000;
/** Files are read this often even if they look unchanged, because corruption changes neither size nor mtime. */
const DISTRUST_MS = 300_000;

const listings = new WeakMap<Disk, CoalescedTask<readonly Entry[]>>();

/** Watches some files of one folder. */
export class FileWatch {
  readonly #listings: CoalescedTask<readonly Entry[]>;
  #seen = { attributes: "", trustedUntilMs: -Infinity };

  /** @param isMark selects marker files in the same folder, whose creation or removal also counts as a change */
  constructor(
    private readonly disk: Disk,
    private readonly clock: Clock,
    private readonly paths: readonly string[],
    private readonly isMark: (name: string) => boolean = () => false,
  ) {
    this.#listings = listings.get(disk) ?? new CoalescedTask((folder) => listIfExists(disk, folder));
    listings.set(disk, this.#listings);
  }

  /** Calls `read` if a file may have changed since its last successful call. @throws {DiskError} */
  async ifChanged(read: () => Promise<unknown>): Promise<void> {
    const entries = await this.#listings.run(folderOf(this.paths[0]));
    let attributes = entries.map(({ name }) => name).filter(this.isMark).join();
    for (const path of this.paths) {
      const isListed = entries.some(({ name }) => path.endsWith(`/${name}`));
      const stat = isListed ? await this.disk.stat(path).catch(ignoreNotFound) : undefined;
      attributes += `${stat?.size} ${stat?.modifiedMs},`;
    }
    const isSame = attributes === this.#seen.attributes;
    const nowMs = this.clock.monotonicMs();
    if (isSame && nowMs < this.#seen.trustedUntilMs) return;
    await read();
    this.#seen = { attributes, trustedUntilMs: nowMs + (isSame ? DISTRUST_MS : SETTLE_MS) };
  }
}
