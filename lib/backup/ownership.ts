/**
 * Only one data folder owns a repository. A copy of that folder has the same state, but does not know which objects the
 * original needs. So the copy has to find out what it is, and then begins a repository of its own:
 *
 * - In a copy of the files, the mark `__cluster/backup/mark` has another inode than the state has recorded.
 * - A clone of the whole volume, or a volume that was rolled back, keeps its inodes. Of such twins, the first to change
 *   the repository keeps it. The other finds a backup, an increment or a *claim* that it has not made.
 *
 * Each sweep makes a new claim before it deletes. A claim is written first and checked then, so of two twins at least one
 * sees the other. The store needs no conditional writes.
 *
 * A promotion passes the repository on; see `repository/promotions.ts`. The former owner then changes nothing any more.
 */

import type { BrokerConfig } from "../config/broker_config.ts";
import { readIfExists } from "../volume/disk/atomic_replace.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import { type Fence, FencedError } from "../volume/fence.ts";
import type { Platform } from "../volume/platform.ts";
import { Witness } from "../volume/state/witness.ts";
import {
  type BackupState,
  type FencedBackupState,
  latestBackup,
  newBackupState,
  repositoryUrl,
} from "./backup_state.ts";
import { isOwnIncrement } from "./increments/attempts.ts";
import { promotionKey } from "./repository/promotions.ts";
import { backupKey, PINS_ALL } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";

interface OwnershipOptions extends Platform {
  readonly dataFolders: readonly string[];
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly clusterId: string;
}

/** Every method throws `DiskError`. */
export class RepositoryOwnership {
  constructor(private readonly options: OwnershipOptions) {}

  /** Durably notes the repository outside the state's folder. */
  recordRepository(url: string): Promise<void> {
    return this.#witness.record(new TextEncoder().encode(url));
  }

  /** For a new state. A folder that has lost its state cannot prove that it owns its repository, but can heal from there. */
  async checkLostState(held: FencedBackupState): Promise<void> {
    const { disk, stores, random, logger } = this.options;
    const bytes = await readIfExists(disk, this.#witness.path);
    if (bytes === null) return;
    const url = new TextDecoder().decode(bytes);
    logger.error("the backup state is lost; beginning a new repository", { former: url });
    const id = (await stores.ids(url).catch(ignoreDiskError))?.at(-1);
    await held.save({
      ancestors: [url],
      origin: id === undefined ? undefined : { url, key: backupKey(id) },
      stubs: { urls: [url], unreadable: [] },
      pins: [{ url, key: `pins/${random.uuid()}${PINS_ALL}` }],
    });
  }

  get #witness(): Witness {
    return new Witness(this.options.disk, this.options.dataFolders[0], "backup");
  }

  /** Leaves the repository if the data folder is a copy of another's files. Asks the store nothing otherwise. */
  async checkFolder(held: FencedBackupState): Promise<void> {
    const inode = await inodeOfMark(held.fence);
    if (held.state.inode === undefined) await held.save({ inode });
    else if (held.state.inode !== inode) await this.#leave(held, inode);
  }

  /** Leaves the repository if a twin has changed it. Resolves to whether the repository is still this folder's. */
  async checkRepository(held: FencedBackupState): Promise<boolean> {
    const { stores, config } = this.options;
    const { backups, discarded, claim, nextClaim, inode } = held.state;
    const url = repositoryUrl(config, held.state);
    if (url === null) return true;
    await this.refuseIfPromoted(held.state, url);
    const isForeignBackup = (id: string) => id > (backups.at(-1)?.id ?? "") && !discarded.includes(id);
    const isForeignClaim = (name: string) => numberOf(name) > numberOf(claim) && name !== nextClaim;
    const isShared = (await stores.ids(url)).some(isForeignBackup) ||
      (await stores.names(url, "claims/")).some(isForeignClaim) || await this.#hasForeignIncrement(held.state, url);
    // A site that has been promoted meanwhile is no twin.
    if (isShared) await this.refuseIfPromoted(held.state, url);
    if (isShared) await this.#leave(held, inode);
    return !isShared;
  }

  /** To be called between the decision to delete and the deletion. */
  async refuseIfPromoted({ timeline }: BackupState, url: string): Promise<void> {
    if (await this.options.stores.text(url, promotionKey(timeline + 1, "begun")) === undefined) return;
    throw new FencedError(url, "another site has been promoted");
  }

  async #hasForeignIncrement({ name: origin, timeline, backups }: BackupState, url: string): Promise<boolean> {
    const { disk, stores, dataFolders: [dataFolder] } = this.options;
    const last = await stores.lastIncrement(url, timeline, backups.at(-1)?.after ?? 0);
    return Boolean(last?.id) && !await isOwnIncrement({ disk, dataFolder }, { origin, ...last! });
  }

  /** Resolves to whether this folder may delete in the repository at `url`. If not, it has left that repository. */
  async claim(held: FencedBackupState, url: string): Promise<boolean> {
    const { stores, random } = this.options;
    const { claim } = held.state;
    // A crash may have left this claim in the store.
    const nextClaim = held.state.nextClaim ?? `${numberOf(claim) + 1}-${random.uuid()}`;
    await held.save({ nextClaim });
    await stores.touch(url, `claims/${nextClaim}`);
    if (!await this.checkRepository(held)) return false;
    await held.save({ claim: nextClaim, nextClaim: undefined });
    if (claim !== "") await stores.delete(url, [`claims/${claim}`]);
    return true;
  }

  /** Begins a new repository. New pins keep what the stubs need; the pins so far are the other folder's to release. */
  async #leave(held: FencedBackupState, inode: string | undefined): Promise<void> {
    const { random, logger, clusterId } = this.options;
    const { state } = held;
    // A deposed keeper would take its successor's backup for another cluster's.
    await held.save({});
    const own = state.url === undefined ? [] : [state.url];
    const urls = [...new Set([...own, ...state.pins.map(({ url }) => url), ...state.stubs.urls])];
    const pins = urls.map((url) => ({ url, key: `pins/${random.uuid()}${PINS_ALL}` }));
    await held.save({
      ...newBackupState(this.options, clusterId),
      url: undefined,
      digest: undefined,
      nextClaim: undefined,
      currentMs: state.currentMs,
      ancestors: [...state.ancestors, ...own],
      origin: latestBackup(state),
      stubs: { urls, unreadable: [] },
      pins,
      inode,
    });
    logger.warn("the data folder was copied or rolled back; beginning a new repository", { former: state.url });
    await this.renewPins(held);
  }

  /** Writes the pins of a folder that has left its repository. A store that is away gets them at the next call. */
  async renewPins({ state }: FencedBackupState): Promise<void> {
    for (const { url, key } of state.pins.filter(({ key }) => key.endsWith(PINS_ALL))) {
      await this.options.stores.touch(url, key).catch(ignoreDiskError);
    }
  }
}

/** Creates the mark if it is missing. Not every machine of a cluster need see a birth time, so only the inode counts. */
async function inodeOfMark(fence: Fence): Promise<string> {
  const path = `${fence.folder}/mark`;
  if (!fence.entries.some(({ name }) => name === "mark")) await fence.replace([{ path, bytes: new Uint8Array(0) }]);
  const file = await fence.open(path, "read");
  return (await file.identity().finally(() => file.close())).split(" ")[0];
}

/** Returns a claim that outranks all that the sites of earlier timelines may still make. */
export function firstClaimOf(timeline: number): string {
  return `${timeline * 1e9}-promotion`;
}

function numberOf(claim: string): number {
  return parseInt(claim) || 0;
}
