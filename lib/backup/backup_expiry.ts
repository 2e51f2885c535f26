/**
 * Deletes the backups that have expired, and plans the garbage collection of their objects.
 *
 * The object store has no fence, so a deposed backup leader may still delete. But it deletes only what it recorded as
 * unneeded on the volume while it still held the fence.
 */

import type { Clock } from "../base/clock.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { LostObjectError } from "../storage/remote/object_store.ts";
import { type Disk, ignoreDiskError } from "../volume/disk/disk.ts";
import {
  type BackupState,
  type FencedBackupState,
  MAX_DISCARDED,
  neededRepositories,
  noteLost,
  repositoryUrl,
} from "./backup_state.ts";
import { emptyPlan, findingsFile } from "./garbage_collection.ts";
import { retainedBackups, windowStart } from "./good_copy.ts";
import { INCREMENTS, numberOfIncrement } from "./increments/increment.ts";
import type { RepositoryOwnership } from "./ownership.ts";
import { removeLapsedPins } from "./pins.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { timelineOf } from "./repository/promotions.ts";
import { backupKey } from "./repository/repository.ts";
import type { Stores } from "./store_work.ts";
import type { StubAudit } from "./stub_audit.ts";

export interface BackupExpiryOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly stores: Stores;
  /** The first is the home folder. */
  readonly dataFolders: readonly string[];
  readonly ownership: RepositoryOwnership;
  readonly stubs: StubAudit;
}

/** Methods throw `DiskError`. */
export class BackupExpiry {
  constructor(private readonly options: BackupExpiryOptions) {}

  /** Deletes the files of the backups that have expired. A garbage collection deletes their objects. */
  async expireBackups(held: FencedBackupState, url: string): Promise<void> {
    const { stores, config } = this.options;
    const { state } = held;
    const backups = retainedBackups(
      state.backups,
      state.uptimeMs,
      config.get("backup.retention.ms"),
      windowMs(config, state),
    );
    const expired = state.backups.filter((one) => !backups.includes(one)).map(({ id }) => id);
    const discarded = [...state.discarded.slice(-MAX_DISCARDED), ...expired];
    if (discarded.length === 0) return;
    await held.save({ backups, discarded });
    if (!await this.options.ownership.mayDelete(state, url)) return;
    await stores.delete(url, discarded.map(backupKey));
    await held.save({ discarded: [] });
  }

  /**
   * Deletes the incremental backups that have expired. Once `backup.retention.ms` has passed after a restore, also
   * deletes the backups of earlier timelines that this cluster does not build on. Resolves to the key after which the
   * next listing may begin, if that has advanced.
   */
  async expireIncrements(state: BackupState, url: string): Promise<string | undefined> {
    const { stores, config } = this.options;
    if (state.url !== url) return;
    const last = state.backups.at(windowStart(state.backups, state.uptimeMs, windowMs(config, state)))?.after ?? 0;
    // Expiry by number is not enough. If a restore went back from incremental backup 900 to 500, the former timeline's
    // 501 to 900 remain, and this timeline may never reach those numbers.
    const dropsFormer = state.timeline > 0 && state.uptimeMs >= config.get("backup.retention.ms") &&
      timelineOf(state.backups.at(-1)?.id ?? "") === state.timeline;
    if (last === 0 && !dropsFormer) return;
    const isExpired = (name: string) =>
      numberOfIncrement(name) <= last || (dropsFormer && parseInt(name) < state.timeline);
    // A versioned bucket keeps a marker for each deleted object, and a listing across a million of them times out.
    const listedAfter = url.startsWith("s3:") && state.expiredUpTo?.url === url ? state.expiredUpTo.key : INCREMENTS;
    const names = await stores.names(url, INCREMENTS, listedAfter.slice(INCREMENTS.length));
    const expired = names.filter(isExpired).map((name) => INCREMENTS + name);
    const isAbandoned = (id: string) => timelineOf(id) < state.timeline && !state.backups.some((one) => one.id === id);
    const abandoned = dropsFormer ? (await stores.ids(url)).filter(isAbandoned).map(backupKey) : [];
    if (!await this.options.ownership.mayDelete(state, url)) return;
    await stores.delete(url, [...abandoned, ...expired]);
    const firstKept = names.findIndex((name) => !isExpired(name));
    return (firstKept < 0 ? expired : expired.slice(0, firstKept)).at(-1);
  }

  /** Finds what may be deleted at `url`, if that is not null, and releases the pins that are no longer needed. */
  async planGc(
    held: FencedBackupState,
    progress: SharedProgress,
  ): Promise<ReturnType<typeof emptyPlan> & { url: string | null }> {
    const { disk, stores, config, clock, dataFolders } = this.options;
    // Each run needs a time of its own. A time from a clock that was ahead must not stay: every run would seem due.
    const nowMs = clock.wallMs();
    await held.save({ sweptMs: nowMs === held.state.sweptMs ? nowMs + 1 : nowMs });
    // Until the first backup at a new URL, the state describes the repository at the old URL.
    const configured = repositoryUrl(config, held.state);
    const url = configured === (held.state.url ?? configured) ? configured : null;
    // Expire backups here too, not only after a new backup: in a full object store, no new backup can succeed.
    if (url !== null) await this.expireBackups(held, url);
    await this.options.stubs.audit(held);
    const file = findingsFile(disk, dataFolders[0]);
    const before = (await file.read()).value;
    if (url !== null) await held.save({ seenPins: await removeLapsedPins(stores, url, held.state) });
    const basis = { ids: held.state.backups.map(({ id }) => id), timeline: held.state.timeline, dataFolders, before };
    const plan = url === null
      ? emptyPlan()
      : await this.options.stubs.withAllFolders(() => stores.planGc(url, basis, progress));
    await noteLost(held, plan.lost);
    if (plan.unreadable) {
      throw new LostObjectError(
        "damaged",
        plan.unreadable,
        "garbage collection deletes nothing while this object is in use",
      );
    }
    // Claim the repository (see `ownership.ts`) as soon as objects are found unused, one run before their deletion. A
    // cluster on a cloned volume then has time to notice the claim, and to pin the objects that it needs.
    const findsUnused = plan.findings.keys.length + plan.trimmed.length > 0;
    if (findsUnused && !await this.options.ownership.claim(held, url!)) return { ...emptyPlan(), url: null };

    const needed = neededRepositories(held.state, configured);
    const idlePins = held.state.pins.filter((pin) => !needed.includes(pin.url));
    plan.findings.keys.push(...idlePins.map(({ key }) => key));
    await file.write(held.fence, plan.findings);
    for (const pin of idlePins.filter(({ key }) => before?.keys.includes(key))) {
      // Ignore errors: the cluster no longer needs that object store, so an operator may have removed it.
      const isReleased = await stores.delete(pin.url, [pin.key]).then(() => true, ignoreDiskError);
      if (isReleased) await held.save({ pins: held.state.pins.filter((other) => other !== pin) });
    }
    return { ...plan, url };
  }
}

/** Returns for how long incremental backups are kept; 0 if there has never been any. */
function windowMs(config: BrokerConfig, state: BackupState): number {
  return state.backups.at(-1)?.after ? config.get("backup.increment.retention.ms") : 0;
}
