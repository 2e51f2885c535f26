/**
 * Makes a cluster's backups, and deletes what has expired. Each operation holds the fence of the state file.
 *
 * A backup has these durable steps:
 *
 * 1. Upload the new objects. A crash leaves unused objects, which garbage collection deletes.
 * 2. List the backup's ID as discarded, in case step 3 never happens, and write its file to the object store. A crash
 *    leaves a complete backup, which is deleted after the next.
 * 3. List the backup as the latest. Only now do later backups and tiering refer to its objects.
 *
 * The object store has no fence, so a deposed backup leader may still delete. But it deletes only what it recorded as
 * unneeded on the volume while it still held the fence.
 */

import { ACCEPT_DATA_LOSS } from "../base/advice.ts";
import { Mutex } from "../base/async/mutex.ts";
import type { Random } from "../base/clock.ts";
import { backedUpOffsetsFile } from "../cluster/topics/backed_up_offsets.ts";
import type { DataFolders } from "../cluster/topics/data_folders.ts";
import type { FolderTopicStore, TopicIdentity } from "../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../config/broker_config.ts";
import { ignoreLastingFailure, ignoreLost, LostObjectError, StoreError } from "../storage/remote/object_store.ts";
import { DiskError, ignoreDiskError } from "../volume/disk/disk.ts";
import { makeDurableFolder } from "../volume/disk/durable_folder.ts";
import { exists } from "../volume/disk/exists.ts";
import { folderOfUrl } from "../volume/disk/file_url.ts";
import { Fence } from "../volume/fence.ts";
import { clusterFolderOf, SNAPSHOTS_FOLDER } from "../volume/layout.ts";
import type { Platform } from "../volume/platform.ts";
import {
  type BackupState,
  backupStateFile,
  earlierKeys,
  type FencedBackupState,
  foundBackup,
  latestBackup,
  type ListedBackup,
  neededRepositories,
  newBackupState,
  repositoryUrl,
} from "./backup_state.ts";
import { emptyPlan, findingsFile } from "./garbage_collection.ts";
import { retainedBackups, windowStart } from "./good_copy.ts";
import { INCREMENTS, numberOfIncrement } from "./increments/increment.ts";
import { RepositoryOwnership } from "./ownership.ts";
import { backupFolder } from "./paths.ts";
import { removeLapsedPins } from "./pins.ts";
import { gapText, isHole } from "./repository/layout.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { isInLineage, timelineOf, timelineText } from "./repository/promotions.ts";
import {
  BACKUP_FORMAT,
  backupKey,
  type BackupSummary,
  type ChainPlace,
  type FoundBackup,
  summarySchema,
} from "./repository/repository.ts";
import type { Suspect, UploadResult } from "./snapshot_upload.ts";
import { isListed, type Snapshot, type SnapshotStore } from "./snapshots/snapshot_store.ts";
import type { Stores } from "./store_work.ts";

/**
 * How often one backup asks the leaders to heal their logs. A healed log may show further damage that is beyond repair,
 * which its leader has to confirm in a second round.
 */
const HEALING_ROUNDS = 2;
/**
 * Limits the list of backups that await deletion, which grows if the credentials do not allow deleting. Older entries
 * are dropped, and their backups stay in the object store.
 */
const MAX_DISCARDED = 100;

/**
 * Describes the latest base backup, so that the next snapshot can skip what has not changed. No snapshot is written if
 * its digest would be `unlessDigest`.
 */
export interface SnapshotBasis {
  readonly unlessDigest: string | undefined;
  /** The `versions` of the latest backup's snapshot. */
  readonly knownVersions: ReadonlyMap<string, string> | undefined;
}

export interface BackupSnapshot extends Snapshot {
  readonly chain?: ChainPlace | undefined;
  /** The version of each log at the snapshot, by `<topic id>/<index>`. An equal version means an unchanged log. */
  readonly versions?: ReadonlyMap<string, string>;
  /** The partitions that are left out because they match `knownVersions`, as `<topic id>/<index>`. */
  readonly unchanged?: readonly string[];
}

/** The incremental backups between the base backups. */
export interface BackupChain {
  /** Whether the incremental backups need a new base backup, even if nothing has changed since the latest. */
  readonly needsBackup: boolean;
  /** The ID of a base backup from which the incremental backups are known to continue without a break until now. */
  readonly firstBackupId: string | undefined;
  /**
   * Reports a new base backup. Resolves when the incremental backups have caught up with it, or will start over from
   * it. Never rejects.
   * @param keepsOlder whether a partition may end earlier in the base backup than in the incremental backups
   */
  backedUp(backup: { readonly keepsOlder: boolean }): Promise<void>;
}

export interface BackupLeaderOptions extends Platform {
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly clusterId: string;
  /** The first is the home folder, which has `__cluster`. */
  readonly dataFolders: readonly string[];
  readonly folders: Pick<DataFolders, "isUsable">;
  readonly topicStore: Pick<FolderTopicStore, "deleted" | "deletedIds">;
  /** Whether this process is the one that should make backups. */
  isBackupLeader(): boolean;
  readonly chain?: BackupChain;
  readonly snapshots: {
    readonly store: SnapshotStore;
    take(params: { kind: "backup"; topics: null } & SnapshotBasis): Promise<BackupSnapshot | null>;
    /** Resolves when the leaders have tried to heal these partitions. */
    heal(suspects: readonly Suspect[], acceptsLosses?: boolean): Promise<void>;
  };
}

export interface BackupParams {
  /** Whether to check first that the object store lists every object that is needed. */
  readonly checksObjects?: boolean;
  /** Whether to back up logs that have lost records beyond repair, instead of keeping their previous copies. */
  readonly acceptsLosses?: boolean;
}

/** The parameters of one base backup. A single request can lead to several, with healing in between. */
interface Round extends BackupParams {
  readonly followsHealing?: boolean;
}

/** Operations run one at a time. They throw `DiskError`, of which `StoreError` and `FencedError` are kinds. */
export class BackupLeader {
  /** The content of the state file as last read or written; null before the first operation. */
  state: BackupState | null = null;
  /**
   * The time for which this process has been the backup leader since it last saved `uptimeMs`. The caller adds to it.
   */
  unsavedUptimeMs = 0;
  /**
   * Maps the ID of an undeleted, cloned or rewound topic to the ID of its source, so that a backup can reuse the
   * source's objects. The caller adds the entries. Without an entry, a topic's records are uploaded again.
   */
  readonly copies = new Map<string, string>();
  readonly #operations = new Mutex();
  readonly #ownership: RepositoryOwnership;
  /** The snapshot of the last backup that this process has made. */
  #lastSnapshot: BackupSnapshot | undefined;

  constructor(private readonly options: BackupLeaderOptions) {
    this.#ownership = new RepositoryOwnership(options);
  }

  /** Resolves when all operations so far have ended. */
  get settled(): Promise<void> {
    return this.#operations.settled;
  }

  /** Changes the state. Creates the state if it is missing or damaged, which begins a new repository. */
  update(change: (state: BackupState) => Partial<BackupState> = () => ({})): Promise<void> {
    return this.#fenced((held) => held.save(change(held.state)));
  }

  /** An error message for each failure to pin (protect from deletion) needed objects in another repository. */
  get pinProblems(): readonly string[] {
    return this.#ownership.pinProblems;
  }

  /**
   * Saves the uptime, renews this cluster's pins in other repositories, and checks that this data folder still owns its
   * repository. Must run far more often than garbage collection, so that a copy of a cluster pins the objects that it
   * needs before the original deletes them.
   */
  checkOwnership(): Promise<void> {
    return this.#fenced(async (held) => {
      await held.save({});
      await this.#ownership.protect(held);
      await this.#ownership.announceMove(held).catch(ignoreDiskError);
      await this.#ownership.checkRepository(held);
    });
  }

  /** Records objects as lost, so that the next backup uploads their content again if the volume still has it. */
  noteLost(keys: readonly string[]): Promise<void> {
    return this.#fenced((held) => noteLost(held, keys));
  }

  /**
   * Resolves to a backup that holds all that was acknowledged before the call, except for the state's `gaps`. If
   * nothing has changed, that is the latest backup.
   */
  backUp(progress: SharedProgress, { checksObjects, acceptsLosses }: BackupParams = {}): Promise<BackupSummary> {
    const { config, snapshots } = this.options;
    return this.#fenced(async (held) => {
      // Check the object store first, so that no snapshot is taken in vain while the store is unavailable.
      await this.#requireMounted(held.state, acceptsLosses);
      await this.#ownership.checkRepository(held);
      const url = repositoryUrl(config, held.state)!;
      const backUpAndHeal = async (first: Round) => {
        let suspects = await this.#backUpOnce(held, url, first, progress);
        for (let round = 0; round < HEALING_ROUNDS && suspects.length > 0; round++) {
          await snapshots.heal(suspects);
          suspects = await this.#backUpOnce(held, url, { followsHealing: true }, progress);
        }
        return suspects;
      };
      const suspects = await backUpAndHeal({ checksObjects });
      const offline = held.state.gaps.filter(({ cause }) => cause === "offline").map((gap) => ({ ...gap, offset: -1 }));
      // Restore what the backup has of the segments that stay unreadable. Their other records are then ordinary gaps.
      if (acceptsLosses && suspects.length + offline.length > 0) {
        await snapshots.heal([...suspects, ...offline], true);
        await backUpAndHeal({ followsHealing: true });
      }
      if (acceptsLosses && held.state.gaps.length > 0) {
        const damaged = held.state.gaps.filter(isHole);
        await snapshots.heal(
          damaged.map(({ topic, partition, firstOffset }) => ({ topic, partition, offset: firstOffset })),
          true,
        );
        await this.#backUpOnce(held, url, { acceptsLosses }, progress);
      }
      const needsOthers = neededRepositories(held.state, url).length > 0;
      if (needsOthers) await this.#moveStubs(url, progress);
      // Failures of the audit and of the expiry are ignored here, because the next garbage collection reports them.
      if (needsOthers || held.state.stubs.unreadable.length > 0) await this.#auditStubs(held).catch(ignoreDiskError);
      await this.#expire(held, url).catch(ignoreDiskError);
      await this.#ownership.announceMove(held).catch(ignoreDiskError);
      return summarySchema.parse(held.state.backups.at(-1));
    });
  }

  /**
   * Test-reads the remote segments that verifying the latest backup does not cover: those of snapshots, of deleted
   * topics, and of `newTopics`. Resolves to the paths of the stubs (`.remote` files) whose records cannot be read.
   */
  async verifyStubs(newTopics: readonly TopicIdentity[]): Promise<string[]> {
    const { stores, dataFolders, snapshots: { store } } = this.options;
    const topicFolders = newTopics.flatMap((
      { name, topicId },
    ) => [`${dataFolders[0]}/${name}`, ...this.#otherFoldersOf(topicId)]);
    const snapshots = (await store.list()).filter(isListed);
    const snapshotFolders = snapshots.flatMap(({ id }) => dataFolders.map((folder) => store.folderOf(id, folder)));
    const readPaths = [
      ...snapshotFolders,
      ...await this.#deletedFolders(),
      ...topicFolders,
      ...this.state?.stubs.unreadable ?? [],
    ];
    const { urls, unreadable } = await this.#withAllFolders(() =>
      stores.auditStubs({ dataFolders, readPaths, needsAllStores: true })
    );
    await this.update(() => ({ stubs: { urls, unreadable } }));
    return unreadable;
  }

  /**
   * Deletes the objects, and releases the pins, that this run and the previous run both found unused; see
   * `garbage_collection.ts`. Resolves to the number of deleted objects.
   */
  async collectGarbage(progress: SharedProgress): Promise<number> {
    const { disk, stores, dataFolders: [dataFolder] } = this.options;
    const { url, findings, deleted, trimmed } = await this.#fenced((held) => this.#planGc(held, progress));
    if (url === null || !await this.#ownership.mayDelete(this.state!, url)) return 0;
    // Delete outside the fence, so that backups need not wait. That is safe: nothing will refer to these bytes again.
    await stores.delete(url, deleted);
    await this.#expireIncrements(url);
    if (trimmed.length === 0) return deleted.length;
    const lost = await stores.trim(url, trimmed, progress);
    for (const { key, ranges } of trimmed) if (!lost.includes(key)) findings.packs[key].left = ranges.length;
    await this.#fenced(async (held) => {
      await findingsFile(disk, dataFolder).write(held.fence, findings);
      await noteLost(held, lost);
    });
    return deleted.length;
  }

  /**
   * Deletes the incremental backups that have expired. Once `backup.retention.ms` has passed after a restore, also
   * deletes the backups of earlier timelines that this cluster does not build on.
   */
  async #expireIncrements(url: string): Promise<void> {
    const { stores, config } = this.options;
    const state = this.state!;
    if (state.url !== url) return;
    const last = state.backups.at(windowStart(state.backups, state.uptimeMs, this.#windowMs))?.after ?? 0;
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
    if (!await this.#ownership.mayDelete(state, url)) return;
    await stores.delete(url, [...abandoned, ...expired]);
    const firstKept = names.findIndex((name) => !isExpired(name));
    const key = (firstKept < 0 ? expired : expired.slice(0, firstKept)).at(-1);
    if (key !== undefined) await this.update(() => ({ expiredUpTo: { url, key } }));
  }

  /** For how long incremental backups are kept; 0 if there has never been any. */
  get #windowMs(): number {
    return this.state!.backups.at(-1)?.after ? this.options.config.get("backup.increment.retention.ms") : 0;
  }

  async #planGc(held: FencedBackupState, progress: SharedProgress) {
    const { disk, stores, config, clock, dataFolders } = this.options;
    await this.#requireMounted(held.state);
    await this.#ownership.checkRepository(held);
    // Each run needs a time of its own. A time from a clock that was ahead must not stay: every run would seem due.
    const nowMs = clock.wallMs();
    await held.save({ sweptMs: nowMs === held.state.sweptMs ? nowMs + 1 : nowMs });
    // Until the first backup at a new URL, the state describes the repository at the old URL.
    const configured = repositoryUrl(config, held.state);
    const url = configured === (held.state.url ?? configured) ? configured : null;
    // Expire backups here too, not only after a new backup: in a full object store, no new backup can succeed.
    if (url !== null) await this.#expire(held, url);
    await this.#auditStubs(held);
    const file = findingsFile(disk, dataFolders[0]);
    const before = (await file.read()).value;
    if (url !== null) await held.save({ seenPins: await removeLapsedPins(stores, url, held.state) });
    const basis = { ids: held.state.backups.map(({ id }) => id), timeline: held.state.timeline, dataFolders, before };
    const plan = url === null ? emptyPlan() : await this.#withAllFolders(() => stores.planGc(url, basis, progress));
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
    if (findsUnused && !await this.#ownership.claim(held, url!)) return { ...emptyPlan(), url: null };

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

  /**
   * Makes one base backup, unless nothing has changed. Resolves to the partitions that seem damaged or newly offline,
   * which their leaders should try to heal.
   */
  async #backUpOnce(held: FencedBackupState, url: string, params: Round, progress: SharedProgress): Promise<Suspect[]> {
    const { stores, clock, snapshots, chain } = this.options;
    const { backups, previous } = await this.#findBackups(held.state, url);
    const isLatest = previous?.url === url && url === held.state.url && previous.id === held.state.backups.at(-1)?.id;
    // Check the objects of a backup that was inherited through a promotion. The promotion may have read a standby's
    // copies, and so not noticed that the object store has lost some.
    const isInherited = held.state.backups.at(-1)?.madeMs === undefined;
    if (params.checksObjects || !isLatest || isInherited) {
      if (previous?.url === url) await noteLost(held, await stores.lostObjects(url, previous.id, progress));
      const missingAnywhere = await this.#auditStubs(held).catch(ignoreDiskError) ?? [];
      const missing = missingAnywhere.filter((object) => object.startsWith(`${url}/`));
      await noteLost(held, missing.map((object) => object.slice(url.length + 1)));
    }
    const { lost, gaps, digest } = held.state;
    const isFinal = isLatest && lost.length === 0 && gaps.every(({ cause }) => cause === "damaged");
    const takenMs = clock.wallMs();
    // Only a routine backup skips the unchanged partitions. A backup on request looks for damage in those too.
    const isRoutine = isFinal && gaps.length === 0 && !params.checksObjects && digest === this.#lastSnapshot?.digest;
    const snapshot = await snapshots.take({
      kind: "backup",
      topics: null,
      unlessDigest: isFinal && !chain?.needsBackup ? digest : undefined,
      knownVersions: isRoutine ? this.#lastSnapshot?.versions : undefined,
    });
    if (snapshot === null) {
      await held.save({ currentMs: takenMs });
      return [];
    }
    const upload = await this.#upload(held, url, { snapshot, previous, params }, progress)
      .finally(() => snapshots.store.remove(snapshot.id).catch(ignoreDiskError));
    const isKnownOffline = ({ topic, partition }: Suspect) =>
      gaps.some((gap) => gap.cause === "offline" && gap.topic === topic && gap.partition === partition);
    const isLastOfTopic = upload.dropsTopic || params.acceptsLosses;
    await this.#commit(held, url, { upload, backups, isLastOfTopic, snapshot });
    this.#lastSnapshot = snapshot;
    const lacking = new Set(upload.gaps.map(({ topic }) => topic));
    for (const { name, topicId } of snapshot.topics) if (!lacking.has(name)) this.copies.delete(topicId);
    return upload.suspects.filter((suspect) => suspect.offset >= 0 || !isKnownOffline(suspect));
  }

  async #upload(
    { state: { backups, lost, sweptMs }, fence }: FencedBackupState,
    url: string,
    { snapshot, previous, params }: { snapshot: BackupSnapshot; previous: FoundBackup | undefined; params: Round },
    progress: SharedProgress,
  ): Promise<UploadResult> {
    const { disk, stores, topicStore, dataFolders, snapshots: { store } } = this.options;
    // A topic's tombstone is kept while this file lists the topic. List new topics before the upload, since they may be
    // deleted while it runs.
    const offsetsFile = backedUpOffsetsFile(disk, dataFolders[0]);
    const known = (await offsetsFile.read()).value?.topics ?? {};
    const added = snapshot.topics.filter(({ topicId }) => !known[topicId]).map(({ topicId }) => [topicId, []]);
    if (added.length > 0) await offsetsFile.write(fence, { topics: { ...known, ...Object.fromEntries(added) } });
    const source = {
      takenMs: snapshot.takenMs,
      topics: snapshot.topics,
      partitions: await store.partitionsOf(snapshot),
      unchanged: snapshot.unchanged,
      copies: Object.fromEntries(this.copies),
      clusterFolder: clusterFolderOf(store.folderOf(snapshot.id)),
      // Also count the topics that can still be undeleted: version 0.1.0 kept those for a day, but their tombstones for
      // only an hour.
      deletedIds: [
        ...await topicStore.deletedIds(),
        ...(await topicStore.deleted.list()).map(({ topicId }) => topicId),
      ],
      followsHealing: params.followsHealing ?? false,
      acceptsLosses: params.acceptsLosses ?? false,
    };
    const upload = await stores.upload(
      url,
      source,
      { previous, earlierKeys: earlierKeys(backups), lost, sweptMs },
      progress,
    );
    // If the snapshot was removed during the upload, the upload may have missed files without any error.
    if (!await store.has(snapshot.id)) throw new DiskError("not-found", "upload", store.folderOf(snapshot.id));
    return upload;
  }

  /** Publishes an uploaded backup, and records it as the latest: steps 2 and 3 at the top of this file. */
  async #commit(
    held: FencedBackupState,
    url: string,
    { upload, backups, isLastOfTopic, snapshot: { takenMs, digest, chain: place } }: {
      upload: UploadResult;
      backups: readonly ListedBackup[];
      isLastOfTopic: boolean | undefined;
      snapshot: BackupSnapshot;
    },
  ): Promise<void> {
    const { disk, stores, random, logger, dataFolders, chain } = this.options;
    const before = held.state;
    const sequence = before.sequence + 1;
    const summary = { id: backupIdOf(before.timeline, sequence, takenMs, random), takenMs, bytes: upload.bytes };
    const ancestors = [...new Set([...before.ancestors, before.url ?? url])].filter((other) => other !== url);
    await held.save({ sequence, discarded: [...before.discarded, summary.id].slice(-MAX_DISCARDED) });
    const backup = { formatVersion: BACKUP_FORMAT, ...summary, root: upload.root, chain: place, ancestors };
    await stores.publish(url, backupKey(summary.id), backup);
    if (url !== before.url || before.backups.at(-1)?.madeMs === undefined) await this.#ownership.recordRepository(url);
    const nowMs = held.state.uptimeMs;
    const unreadable = before.backups.map(({ id }) => id).filter((id) => !backups.some((one) => one.id === id));
    const replaced = (one: ListedBackup) => {
      const beginsChain = Boolean(place?.after) && one.id <= (chain?.firstBackupId ?? one.id);
      return { ...one, replacedMs: nowMs, isLastOfTopic, beginsChain };
    };
    await held.save({
      url,
      ancestors,
      leftUrl: before.url !== undefined && before.url !== url ? before.url : before.leftUrl,
      origin: undefined,
      backups: [
        ...backups.map((one) => one === backups.at(-1) ? replaced(one) : one),
        { ...summary, after: place?.after, madeMs: nowMs, replacedMs: nowMs },
      ],
      discarded: [...before.discarded, ...unreadable].slice(-MAX_DISCARDED),
      currentMs: takenMs,
      digest,
      lost: upload.lost,
      gaps: upload.gaps,
    });
    // Let the incremental backups catch up before publishing the backed-up offsets. Those offsets allow compaction to
    // remove tombstones, which the incremental backups might not have yet.
    await chain?.backedUp({ keepsOlder: ![...before.gaps, ...upload.gaps].every(isHole) });
    await backedUpOffsetsFile(disk, dataFolders[0]).write(held.fence, { topics: upload.offsets });
    const reported = new Set(before.gaps.map(gapText));
    for (const gap of upload.gaps.map(gapText)) {
      if (!reported.has(gap)) logger.error("the backup is incomplete", { backup: summary.id, gap });
    }
  }

  /** Returns the backups at `url`. `previous` is the newest readable backup, on which the next upload builds. */
  async #findBackups(
    state: BackupState,
    url: string,
  ): Promise<{ backups: ListedBackup[]; previous?: FoundBackup | undefined }> {
    const { stores, logger } = this.options;
    const place = latestBackup(state);
    // Look at `url` even if the backup was made elsewhere: an operator may have copied the repository to `url`.
    const latest = place && await stores.backup(url, place.key).catch(ignoreLost);
    if (latest !== undefined) return { backups: state.backups, previous: latest };
    if (place?.url === url) logger.error("the latest backup is lost", place);
    const backups: ListedBackup[] = [];
    let newest: FoundBackup | undefined;
    const isOwn = (id: string) => !state.discarded.includes(id) && isInLineage(id, state.takeover?.lineage ?? []);
    for (const id of (await stores.ids(url)).filter(isOwn)) {
      const found = await stores.backup(url, backupKey(id)).catch(ignoreLost);
      if (found === undefined) continue;
      newest = found;
      backups.push(
        state.backups.find((one) => one.id === id) ?? foundBackup(found, state.uptimeMs),
      );
    }
    if (place === undefined || place.url === url) return { backups, previous: newest };
    return { backups, previous: await stores.backup(place.url, place.key).catch(ignoreLastingFailure) };
  }

  /**
   * Checks the volume's stubs (`.remote` files). Saves in the state which repositories they point to, and which stubs
   * are unreadable. Resolves to the objects that stubs refer to but that are missing.
   */
  async #auditStubs(held: FencedBackupState): Promise<string[]> {
    const { stores, dataFolders } = this.options;
    const readPaths = held.state.stubs.unreadable;
    const { urls, unreadable, missing } = await this.#withAllFolders(() =>
      stores.auditStubs({ dataFolders, readPaths })
    );
    await held.save({ stubs: { urls, unreadable } });
    return missing;
  }

  /**
   * Copies the remote segments of snapshots and deleted topics into the repository at `url`, since no leader does that
   * for them. Includes unfinished snapshots, whose stubs would otherwise keep the former repository in use.
   */
  async #moveStubs(url: string, progress: SharedProgress): Promise<void> {
    const { stores, dataFolders } = this.options;
    const snapshotFolders = dataFolders.map((folder) => `${folder}/${SNAPSHOTS_FOLDER}`);
    await stores.moveStubs(url, [...snapshotFolders, ...await this.#deletedFolders()], progress);
  }

  /** Returns where the files of deleted topics may be. */
  async #deletedFolders(): Promise<string[]> {
    const { deleted } = this.options.topicStore;
    return (await deleted.list()).flatMap((topic) => [deleted.folderOf(topic), ...this.#otherFoldersOf(topic.topicId)]);
  }

  #otherFoldersOf(topicId: string): string[] {
    return this.options.dataFolders.slice(1).map((folder) => `${folder}/${topicId}`);
  }

  /**
   * Runs a search for stubs, and fails unless all data folders are usable before and after. An unmounted folder shows
   * no stubs, so the objects that its stubs refer to would seem unused.
   */
  async #withAllFolders<T>(search: () => Promise<T>): Promise<T> {
    const { folders, dataFolders } = this.options;
    const requireAll = async () => {
      for (const path of dataFolders) {
        if (!await folders.isUsable(path)) throw new DiskError("not-found", "use data folder", path);
      }
    };
    await requireAll();
    const found = await search();
    await requireAll();
    return found;
  }

  /**
   * Fails if the folder of a `file:` repository is gone, unless `beginsAnew`. Objects written to an empty mount point,
   * including tiered records, would be hidden once the volume is mounted again.
   */
  async #requireMounted(state: BackupState, beginsAnew = false): Promise<void> {
    const { disk, config } = this.options;
    const url = repositoryUrl(config, state);
    if (url !== state.url || !url.startsWith("file:")) return;
    // List on the object store's thread first, so that a hung mount blocks only that thread.
    if ((await this.options.stores.names(url)).length > 0 || await exists(disk, folderOfUrl(url))) return;
    if (beginsAnew) return await makeDurableFolder(disk, folderOfUrl(url));
    const advice = `mount its volume, or start over with "kaas backup run ${ACCEPT_DATA_LOSS}"`;
    throw new StoreError("unavailable", url, `the folder is gone; ${advice}`);
  }

  /** Deletes the files of the backups that have expired. A garbage collection deletes their objects. */
  async #expire(held: FencedBackupState, url: string): Promise<void> {
    const { stores, config } = this.options;
    const { state } = held;
    const backups = retainedBackups(state.backups, state.uptimeMs, config.get("backup.retention.ms"), this.#windowMs);
    const expired = state.backups.filter((one) => !backups.includes(one)).map(({ id }) => id);
    const discarded = [...state.discarded.slice(-MAX_DISCARDED), ...expired];
    if (discarded.length === 0) return;
    await held.save({ backups, discarded });
    if (!await this.#ownership.mayDelete(state, url)) return;
    await stores.delete(url, discarded.map(backupKey));
    await held.save({ discarded: [] });
  }

  /** Removes the snapshots that earlier backup leaders have left. */
  async #removeSnapshots(fence: Fence): Promise<void> {
    const { store } = this.options.snapshots;
    const left = (await store.list()).filter(({ kind }) => kind === "backup");
    await fence.check();
    for (const { id } of left) await store.remove(id);
  }

  #fenced<T>(run: (held: FencedBackupState) => Promise<T>): Promise<T> {
    const { disk, dataFolders: [dataFolder], clusterId, isBackupLeader } = this.options;
    return this.#operations.run(async () => {
      await makeDurableFolder(disk, backupFolder(dataFolder));
      await using fence = await Fence.acquire(disk, backupFolder(dataFolder), {
        role: "backup",
        epoch: 0,
        verify: isBackupLeader,
      });
      if (fence.hasDeposed || this.state === null) await this.#removeSnapshots(fence);
      const file = backupStateFile(disk, dataFolder);
      const { value: stored } = await file.read();
      this.state = stored ?? newBackupState(this.options, clusterId);
      const held = {
        fence,
        state: this.state,
        save: async (changes: Partial<BackupState>) => {
          const changed = {
            ...held.state,
            ...changes,
            uptimeMs: held.state.uptimeMs + Math.round(this.unsavedUptimeMs),
          };
          this.unsavedUptimeMs = 0;
          await file.write(fence, changed);
          this.state = held.state = changed;
        },
      };
      if (stored === undefined) await this.#ownership.checkLostState(held);
      await this.#ownership.checkFolder(held);
      return await run(held);
    });
  }
}

/**
 * Returns an ID such as `b0000000042-20260131T120000Z-1a2b`. It sorts after the IDs of 0.1.0, which begin with a year.
 */
function backupIdOf(timeline: number, sequence: number, takenMs: number, random: Random): string {
  const time = new Date(takenMs).toISOString().replace(/[-+:]|\.\d+/g, "");
  const prefix = timeline === 0 ? "" : `t${timelineText(timeline)}-`;
  return `${prefix}b${String(sequence).padStart(10, "0")}-${time}-${random.uuid().slice(0, 4)}`;
}

async function noteLost(held: FencedBackupState, keys: readonly string[]): Promise<void> {
  if (keys.length > 0) await held.save({ lost: [...new Set([...held.state.lost, ...keys])] });
}
