/**
 * Only one data folder owns a repository. A copy of that folder has the same state, but does not know which objects the
 * original needs. So the copy has to find out what it is, and then begins a repository of its own:
 *
 * - In a copy of the files, the mark `__cluster/backup/mark` has another inode than the state has recorded.
 * - A clone of the whole volume keeps its inodes, but runs under other addresses or at another path; see `site.ts`.
 * - A volume that was rolled back keeps those too. Of such volumes, the first to change the repository keeps it. The other
 *   finds a base backup, an incremental backup or a *claim* that it has not made.
 *
 * Each garbage collection makes a new claim before it deletes. A claim is an empty object in `claims/`. A cluster
 * writes its claim and then looks for others, so of two cloned volumes at least one sees the other. The object store
 * needs no conditional writes.
 *
 * A promotion passes the repository on; see `repository/promotions.ts`. The former owner then changes nothing any more.
 */

import { ignoreLastingFailure, StoreError } from "../storage/remote/object_store.ts";
import { readIfExists } from "../volume/disk/atomic_replace.ts";
import { type Fence, FencedError } from "../volume/fence.ts";
import type { Platform } from "../volume/platform.ts";
import { Witness } from "../volume/state/witness.ts";
import {
  type BackupState,
  type FencedBackupState,
  isSuperseded,
  latestBackup,
  neededRepositories,
  newBackupState,
  promotionFile,
  repositoryUrl,
} from "./backup_state.ts";
import { isOwnIncrement } from "./increments/attempts.ts";
import type { History } from "./increments/history.ts";
import { renewPins } from "./pins.ts";
import { SharedProgress } from "./repository/progress.ts";
import {
  type Heartbeat,
  ownerState,
  type Promotion,
  promotionKey,
  type SwitchRequest,
  timelineBegunBy,
  timelineOf,
  timelineSchema,
} from "./repository/promotions.ts";
import { backupKey, PINS_ALL } from "./repository/repository.ts";
import { isElsewhere, presentSite, type SiteOptions } from "./site.ts";
import type { Stores } from "./store_work.ts";

interface OwnershipOptions extends Platform, SiteOptions {
  readonly stores: Stores;
  readonly clusterId: string;
}

/** Checks that this data folder owns its repository, and starts a new one if not. Methods throw `DiskError`. */
export class RepositoryOwnership {
  /** An error message for each pin (see `pins.ts`) that the last {@link protect} could not write. */
  pinProblems: readonly string[] = [];
  /** The time of the first heartbeat that this process saw in its former repository. A change shows a live writer. */
  #leftHeartbeatMs: number | undefined;

  constructor(private readonly options: OwnershipOptions) {}

  /** Durably records the repository's URL outside the state's folder, so that the URL survives a loss of the state. */
  recordRepository(url: string): Promise<void> {
    return this.#witness.record(new TextEncoder().encode(url));
  }

  /**
   * Called when no state file can be read. The data folder can then no longer prove that it owns its repository, and
   * begins a new one. The former repository is kept from garbage collection, so logs can still be repaired from it.
   */
  async checkLostState(held: FencedBackupState): Promise<void> {
    const { disk, stores, logger } = this.options;
    const bytes = await readIfExists(disk, this.#witness.path);
    if (bytes === null) return;
    const url = new TextDecoder().decode(bytes);
    logger.error("the backup state is lost; beginning a new repository", { former: url });
    const { best } = await stores.assess(url, { readBytes: 0 }, new SharedProgress()).catch(ignoreLastingFailure) ?? {};
    await held.save({
      ancestors: [url],
      leftUrl: url,
      origin: typeof best === "object" ? { url, key: backupKey(best.backup.id) } : undefined,
      stubs: { urls: [url], unreadable: [] },
    });
    await this.protect(held);
  }

  get #witness(): Witness {
    return new Witness(this.options.disk, this.options.dataFolders[0], "backup");
  }

  /**
   * Begins a new repository if the data folder is a copy, or has moved. Otherwise makes no request to the object store.
   */
  async checkFolder(held: FencedBackupState): Promise<void> {
    const inode = await inodeOfMark(held.fence);
    const { site: former, inode: formerInode = inode } = held.state;
    if (formerInode !== inode) await this.#leave(held, inode);
    // The original of a cloned volume goes on, so its repository must not say that the cluster has moved.
    else if (former && await isElsewhere(this.options, former)) await this.#leave(held, inode, { announces: false });
    const site = presentSite(this.options, held.state.site);
    if (held.state.inode !== inode || JSON.stringify(held.state.site) !== JSON.stringify(site)) {
      await held.save({ inode, site });
    }
  }

  /** Switches to a new repository if a cloned volume has written to the current one. Resolves to false if so. */
  async checkRepository(held: FencedBackupState): Promise<boolean> {
    const url = repositoryUrl(this.options.config, held.state);
    if (url === null) return true;
    await this.#confirmTimeline(held, url, await this.#history(held.state, url));
    const isShared = await this.#isShared(held.state, url);
    // The other writer may be a newly promoted site, not a clone. In that case `#history` throws `FencedError`.
    if (isShared) await this.#history(held.state, url);
    if (isShared) await this.#leave(held, held.state.inode);
    return !isShared;
  }

  async #isShared(state: BackupState, url: string): Promise<boolean> {
    const { stores } = this.options;
    const { backups, discarded, claim, nextClaim, timeline } = state;
    const isForeignBackup = (id: string) =>
      timelineOf(id) >= timeline && id > (backups.at(-1)?.id ?? "") && !discarded.includes(id);
    const isForeignClaim = (name: string) => numberOf(name) > numberOf(claim) && name !== nextClaim;
    return (await stores.ids(url)).some(isForeignBackup) || (await stores.names(url, "claims/")).some(isForeignClaim) ||
      await this.#hasForeignIncrement(state, url);
  }

  /** Returns whether the cluster has left a repository by a change of `backup.url`, and nobody has used it since. */
  async stillOwns(state: BackupState, url: string): Promise<boolean> {
    const { stores, clock } = this.options;
    if (!url.endsWith(`/${state.name}`) || await stores.isAway(url)) return false;
    const history = await stores.history(url);
    const owner = ownerState(history.timelines.at(-1)!.heartbeat, clock.wallMs()).state;
    if (url !== state.url) return owner === "moved";
    return owner !== "running" && !isSuperseded(state, history) && !await this.#isShared(state, url);
  }

  /**
   * Returns false while a promotion is in progress, since the new site may need any backup. Call after deciding what to
   * delete, and before deleting.
   */
  async mayDelete(state: BackupState, url: string): Promise<boolean> {
    return (await this.#history(state, url)).open === undefined;
  }

  /** @throws {FencedError} if another site has taken over */
  async #history(state: BackupState, url: string): Promise<History> {
    const history = await this.options.stores.history(url);
    if (isSuperseded(state, history)) throw new FencedError(url, "another site has been promoted");
    return history;
  }

  /** Ensures that this site's promotion is recorded in the object store, which may have lost it or been unavailable. */
  async #confirmTimeline(held: FencedBackupState, url: string, history: History): Promise<void> {
    const { disk, stores, dataFolders: [dataFolder] } = this.options;
    const { timeline, takeover, replacedTimeline } = held.state;
    if (timeline === 0) return;
    const file = promotionFile(disk, dataFolder);
    let promotion = url === held.state.url ? (await file.read()).value : undefined;
    if (promotion === undefined) {
      // Version 0.2.0 has kept the lineage only in the object store.
      const found = takeover ?? history.timelines.find(({ number }) => number === timeline) ??
        { number: timeline, beganMs: 0, lineage: [{ timeline, backupId: "", increment: 0 }] };
      const uninformedUrl = replacedTimeline === undefined ? held.state.uninformedUrl : held.state.url;
      return await held.save({ takeover: timelineSchema.parse(found), replacedTimeline: undefined, uninformedUrl });
    }
    const isRecorded = (await stores.switchObject(url, promotion.timeline, "done"))?.id === promotion.id;
    if (replacedTimeline === undefined) {
      if (!isRecorded) await stores.putJson(url, promotionKey(timeline, "done"), promotion);
      return;
    }
    if (!isRecorded) {
      promotion = { ...promotion, timeline: history.open ?? history.next, isLossless: false };
      await file.write(held.fence, promotion);
      const decision = await stores.decide(url, promotion);
      if (decision?.id !== promotion.id) {
        throw new StoreError("unavailable", url, "another promotion has just been committed");
      }
    }
    await this.#requestStop(url, promotion);
    await held.save({
      timeline: promotion.timeline,
      takeover: timelineBegunBy(promotion),
      replacedTimeline: undefined,
      claim: firstClaimOf(promotion.timeline),
    });
  }

  async #hasForeignIncrement({ name: origin, timeline, backups }: BackupState, url: string): Promise<boolean> {
    const { disk, stores, dataFolders: [dataFolder] } = this.options;
    const last = await stores.lastIncrement(url, timeline, backups.at(-1)?.after ?? 0);
    return Boolean(last?.id) && !await isOwnIncrement({ disk, dataFolder }, { origin, ...last! });
  }

  /**
   * Writes a new claim, and then looks for the writes of a cloned volume. Resolves to whether this data folder may
   * delete in the repository at `url`. If not, the folder has begun a new repository.
   *
   * For example, two clones both remember claim 4. The first writes `5-a`, and finds nothing else above 4. The second
   * then finds `5-a`, which it has not written, and leaves.
   */
  async claim(held: FencedBackupState, url: string): Promise<boolean> {
    const { stores, random } = this.options;
    const { claim } = held.state;
    // Reuse the name of an interrupted claim. That claim may be in the object store, and would look like a clone's.
    const nextClaim = held.state.nextClaim ?? `${numberOf(claim) + 1}-${random.uuid()}`;
    await held.save({ nextClaim });
    await stores.touch(url, `claims/${nextClaim}`);
    if (!await this.checkRepository(held)) return false;
    await held.save({ claim: nextClaim, nextClaim: undefined });
    if (claim !== "") await stores.delete(url, [`claims/${claim}`]);
    return true;
  }

  /**
   * Begins a new repository, and creates new pins for the objects that the stubs need. The existing pins belong to the
   * data folder that this one was copied from, so they are not released here.
   */
  async #leave(held: FencedBackupState, inode: string | undefined, { announces = true } = {}): Promise<void> {
    const { logger, clusterId } = this.options;
    const { state } = held;
    // This empty write checks the fence. A deposed backup leader would otherwise mistake its successor's backup for
    // another cluster's.
    await held.save({});
    const own = state.url === undefined ? [] : [state.url];
    const urls = [...new Set([...own, ...state.pins.map(({ url }) => url), ...state.stubs.urls])];
    await held.save({
      ...newBackupState(this.options, clusterId),
      url: undefined,
      digest: undefined,
      nextClaim: undefined,
      site: undefined,
      takeover: undefined,
      replacedTimeline: undefined,
      uninformedUrl: undefined,
      leftUrl: announces ? state.url : undefined,
      currentMs: state.currentMs,
      ancestors: [...state.ancestors, ...own],
      origin: latestBackup(state),
      stubs: { urls, unreadable: [] },
      inode,
    });
    logger.warn("the data folder was copied or rolled back; beginning a new repository", {
      former: state.url,
      advice:
        "unless the original still runs, nothing in the former one expires, not even deleted records; see kaas backup status",
    });
    await this.protect(held);
  }

  /** Writes pins, which keep other repositories from deleting data this cluster needs. Sets {@link pinProblems}. */
  async protect(held: FencedBackupState): Promise<void> {
    const { config, random } = this.options;
    const needed = neededRepositories(held.state, repositoryUrl(config, held.state));
    const unpinned = needed.filter((url) => !held.state.pins.some((pin) => pin.url === url));
    const added = unpinned.map((url) => ({ url, key: `pins/${random.uuid()}${PINS_ALL}` }));
    if (added.length > 0) await held.save({ pins: [...held.state.pins, ...added] });
    this.pinProblems = await renewPins(this.options, held.state.pins.filter(({ url }) => needed.includes(url)));
  }

  /**
   * Writes the URL of the cluster's new repository into the heartbeat of its former repository, unless another data
   * folder still makes backups there.
   */
  async announceMove(held: FencedBackupState): Promise<void> {
    const { stores, clock } = this.options;
    await this.#recordFormerPromotion(held);
    const { leftUrl, url: movedTo } = held.state;
    if (leftUrl === undefined || movedTo === undefined || movedTo === leftUrl) return;
    const owner = (await stores.history(leftUrl)).timelines.at(-1)!;
    const last = owner.heartbeat ?? { timeline: owner, isStopped: false, backupId: "", increment: 0, currentMs: 0 };
    if (ownerState(owner.heartbeat, clock.wallMs()).state === "running") {
      // The former repository has a recent heartbeat: either this cluster's last, or that of a running cluster from
      // which this folder was copied. So wait. If the heartbeat changes, that cluster is alive: announce no move.
      this.#leftHeartbeatMs ??= owner.heartbeat!.writtenMs;
      if (this.#leftHeartbeatMs !== owner.heartbeat!.writtenMs) await held.save({ leftUrl: undefined });
      return;
    }
    const heartbeat: Heartbeat = { ...last, writtenMs: clock.wallMs(), movedTo };
    // Skip the heartbeat if the former repository was deleted, because the write would recreate that repository.
    const isThere = (await stores.ids(leftUrl)).length > 0;
    if (isThere) await stores.putJson(leftUrl, promotionKey(owner.number, "heartbeat"), heartbeat);
    await held.save({ leftUrl: undefined });
  }

  /**
   * Records this site's promotion in its former repository, which stops the old site. Needed if that object store was
   * unavailable during the promotion, and this site has since moved its backups to another one.
   */
  async #recordFormerPromotion(held: FencedBackupState): Promise<void> {
    const { disk, stores, dataFolders: [dataFolder] } = this.options;
    const url = held.state.uninformedUrl;
    if (url === undefined || (await stores.ids(url)).length === 0) return;
    const history = await stores.history(url);
    const promotion = (await promotionFile(disk, dataFolder).read()).value;
    if (promotion !== undefined) {
      const known = history.timelines.find(({ id }) => id === promotion.id);
      const late = { ...promotion, timeline: known?.number ?? history.open ?? history.next, isLossless: false };
      if (!known && (await stores.decide(url, late))?.id !== promotion.id) return;
      await this.#requestStop(url, late);
    }
    await held.save({ uninformedUrl: undefined, leftUrl: url });
  }

  /** Writes a stop request for the old site, which polls only for requests and would not see the promotion record. */
  async #requestStop(url: string, { id, timeline }: Promotion): Promise<void> {
    const request: SwitchRequest = { id, step: "stop", lost: [], renewals: null };
    await this.options.stores.createJson(url, promotionKey(timeline, "request"), request);
  }
}

/**
 * Returns the inode number of the file `mark`, which is created if it is missing. The birth time is left out, because
 * some machines of a cluster may not see it.
 */
async function inodeOfMark(fence: Fence): Promise<string> {
  const path = `${fence.folder}/mark`;
  if (!fence.entries.some(({ name }) => name === "mark")) await fence.replace([{ path, bytes: new Uint8Array(0) }]);
  const file = await fence.open(path, "read");
  return (await file.identity().finally(() => file.close())).split(" ")[0];
}

/**
 * Returns the claim with which a timeline starts. Timeline 2 counts from 2,000,000,000, so a late claim by the site of
 * timeline 1 is lower, and is not mistaken for that of a cloned volume.
 */
export function firstClaimOf(timeline: number): string {
  return `${timeline * 1e9}-promotion`;
}

function numberOf(claim: string): number {
  return parseInt(claim) || 0;
}
