/**
 * Makes base backups from snapshots, and has the partitions' leaders heal the damage that an upload finds.
 *
 * A backup has these durable steps:
 *
 * 1. Upload the new objects. A crash leaves unused objects, which garbage collection deletes.
 * 2. List the backup's ID as discarded, in case step 3 never happens, and write its file to the object store. A crash
 *    leaves a complete backup, which is deleted after the next.
 * 3. List the backup as the latest. Only now do later backups and tiering refer to its objects.
 */

import type { Random } from "../base/clock.ts";
import { backedUpOffsetsFile } from "../cluster/topics/backed_up_offsets.ts";
import type { FolderTopicStore } from "../cluster/topics/topic_store.ts";
import { ignoreLastingFailure, ignoreLost } from "../storage/remote/object_store.ts";
import { DiskError, ignoreDiskError } from "../volume/disk/disk.ts";
import { clusterFolderOf } from "../volume/layout.ts";
import type { Platform } from "../volume/platform.ts";
import type { VolumeFormat } from "../volume/state/format_version.ts";
import {
  type BackupState,
  earlierKeys,
  type FencedBackupState,
  foundBackup,
  latestBackup,
  type ListedBackup,
  MAX_DISCARDED,
  noteLost,
} from "./backup_state.ts";
import type { RepositoryOwnership } from "./ownership.ts";
import { gapText, isHole } from "./repository/layout.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { isInLineage, timelineText } from "./repository/promotions.ts";
import {
  BACKUP_FORMAT,
  backupKey,
  type ChainPlace,
  FIRST_BACKUP_FORMAT,
  type FoundBackup,
} from "./repository/repository.ts";
import type { Suspect, UploadResult } from "./snapshot_upload.ts";
import type { Snapshot, SnapshotStore } from "./snapshots/snapshot_store.ts";
import type { Stores } from "./store_work.ts";
import type { StubAudit } from "./stub_audit.ts";

/**
 * How often one backup asks the leaders to heal their logs. A healed log may show further damage that is beyond repair,
 * which its leader has to confirm in a second round.
 */
const HEALING_ROUNDS = 2;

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
  /** The topics that the incremental backups have; undefined if only the object store knows them. */
  readonly topicIds?: readonly string[] | undefined;
  /**
   * Reports a new base backup. Resolves when the incremental backups have caught up with it, or will start over from
   * it. Never rejects.
   * @param keepsOlder whether a partition may end earlier in the base backup than in the incremental backups
   */
  backedUp(backup: { readonly keepsOlder: boolean }): Promise<void>;
}

/** The cluster's snapshots, as backups use them. */
export interface BackupSnapshots {
  readonly store: SnapshotStore;
  take(params: { kind: "backup"; topics: null } & SnapshotBasis): Promise<BackupSnapshot | null>;
  /** Resolves when the leaders have tried to heal these partitions. */
  heal(suspects: readonly Suspect[], acceptsLosses?: boolean): Promise<void>;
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

export interface BaseBackupsOptions extends Platform {
  readonly stores: Stores;
  readonly format: VolumeFormat;
  /** The first is the home folder. */
  readonly dataFolders: readonly string[];
  readonly topicStore: Pick<FolderTopicStore, "deleted" | "deletion">;
  readonly chain: BackupChain | undefined;
  readonly snapshots: BackupSnapshots;
  readonly ownership: RepositoryOwnership;
  readonly stubs: StubAudit;
}

export class BaseBackups {
  /**
   * Maps the ID of an undeleted, cloned or rewound topic to the ID of its source, so that a backup can reuse the
   * source's objects. The caller adds the entries. Without an entry, a topic's records are uploaded again.
   */
  readonly copies = new Map<string, string>();
  /** The snapshot of the last backup that this process has made. */
  #lastSnapshot: BackupSnapshot | undefined;

  constructor(private readonly options: BaseBackupsOptions) {}

  /** Brings the latest backup at `url` up to date, which takes several if logs are healed. @throws {DiskError} */
  async backUp(
    held: FencedBackupState,
    url: string,
    { checksObjects, acceptsLosses }: BackupParams,
    progress: SharedProgress,
  ): Promise<void> {
    const { snapshots } = this.options;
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
      const missingAnywhere = await this.options.stubs.audit(held).catch(ignoreDiskError) ?? [];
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
    { state: { backups, lost, sweptMs, takeover }, fence }: FencedBackupState,
    url: string,
    { snapshot, previous, params }: { snapshot: BackupSnapshot; previous: FoundBackup | undefined; params: Round },
    progress: SharedProgress,
  ): Promise<UploadResult> {
    const { disk, stores, topicStore, dataFolders, chain, snapshots: { store } } = this.options;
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
      increments: snapshot.chain && {
        last: snapshot.chain.after,
        lineage: takeover?.lineage ?? [],
        topicIds: chain?.topicIds,
        folder: store.folderOf(snapshot.id),
      },
      // Also count the topics that can still be undeleted: version 0.1.0 kept those for a day, but their tombstones for
      // only an hour.
      deletedIds: [
        ...await topicStore.deletion.deletedIds(),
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
    const formatVersion = this.options.format.isCurrent ? BACKUP_FORMAT : FIRST_BACKUP_FORMAT;
    const backup = { formatVersion, ...summary, root: upload.root, chain: place, ancestors };
    await stores.publish(url, backupKey(summary.id), backup);
    if (url !== before.url || before.backups.at(-1)?.madeMs === undefined) {
      await this.options.ownership.recordRepository(url);
    }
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
}

/**
 * Returns an ID such as `b0000000042-20260131T120000Z-1a2b`. It sorts after the IDs of 0.1.0, which begin with a year.
 */
function backupIdOf(timeline: number, sequence: number, takenMs: number, random: Random): string {
  const time = new Date(takenMs).toISOString().replace(/[-+:]|\.\d+/g, "");
  const prefix = timeline === 0 ? "" : `t${timelineText(timeline)}-`;
  return `${prefix}b${String(sequence).padStart(10, "0")}-${time}-${random.uuid().slice(0, 4)}`;
}
