/**
 * Works out what can be restored from a repository. Restores, promotions and drills all act on the result of
 * {@link assess}. `verify`, `status`, `health`, `diverged` and the standby report that result, as formatted by
 * `verdict.ts`.
 *
 * The search begins with the newest base backup and its incremental backups. Each record is uploaded twice, so if that
 * base backup has lost an object, an earlier base backup with more incremental backups may still have everything. For
 * example, if base backup 8 has lost offsets 500 to 599, which were produced after base backup 7, then the incremental
 * backups after 7 have them too. A standby's local copies (its *mirror*) count as well.
 */

import { ignoreLost } from "../storage/remote/object_store.ts";
import { CLUSTER_FOLDER, journalEntries } from "../volume/layout.ts";
import { Chain } from "./increments/chain.ts";
import { type FoundTimeline, readHistory } from "./increments/history.ts";
import { findPoint, leadsIntoSpan, type Point, type PointQuery } from "./increments/point.ts";
import { Inventory } from "./repository/inventory.ts";
import { type Gap, readTopics } from "./repository/layout.ts";
import type { SharedProgress } from "./repository/progress.ts";
import { type Heartbeat, isInLineage, type Lineage, timelineOf } from "./repository/promotions.ts";
import { type Backup, backupKey, type FoundBackup, type Repository, timeOfBackup } from "./repository/repository.ts";
import {
  type Holdings,
  type Loss,
  type Verification,
  type VerificationScope,
  Verifier,
} from "./repository/verification.ts";

/** Matches the path of a journal. A restore can do without a journal, but not without users, ACLs or settings. */
const JOURNAL = new RegExp(`^${CLUSTER_FOLDER}/(${journalEntries().join("|")})(/\\d+)?`);

export interface PointChoice {
  /** The ID of a base backup. Without `timeMs`, no incremental backup is added to that base backup. */
  readonly id?: string | undefined;
  /** The time to restore to, in wall-clock ms. Default: the latest that the backups reach. */
  readonly timeMs?: number | undefined;
  /** The name of the only topic that is wanted. Without `timeMs`, selects the last point that has the topic. */
  readonly topic?: string | undefined;
}

export interface AssessmentQuery extends PointChoice, Omit<VerificationScope, "topicId"> {
  /** Whether to read all incremental backups, however small `readBytes` is. */
  readonly readsIncrements?: boolean | undefined;
  /**
   * The last backups that the cluster is known to have uploaded, so that their loss is noticed. Default: those in its
   * heartbeat.
   */
  readonly expected?: Pick<Heartbeat, "backupId" | "increment" | "currentMs"> | undefined;
  /** The result of a base backup's recent verification, which the assessment reuses instead of verifying again. */
  readonly verified?: Verification | undefined;
}

/** The data that a restore cannot bring back. */
export interface Omissions {
  readonly gaps: readonly Gap[];
  /** The paths of the journals that cannot be read, such as `__cluster/groups/3`. */
  readonly lostJournals: readonly string[];
  /** A message for the operator that says why the restore lacks, or may lack, the cluster's latest changes. */
  readonly lostChanges?: string | undefined;
}

/** A base backup and its incremental backups up to one point. */
export interface RecoveryPoint extends Pick<Point, "topics" | "unreadBytes"> {
  readonly backup: FoundBackup;
  readonly lineage: Lineage;
  /** The number of the last incremental backup. */
  readonly increment: number;
  /** A restore recovers all writes acknowledged before this wall-clock time, except for the data in `lacks`. */
  readonly takenMs: number;
  readonly lacks: Omissions;
  /** The result of verifying the base backup. */
  readonly verified: Verification;
}

/** What can be restored from a repository. Plain data, so that it can be sent between threads. */
export interface Assessment {
  readonly url: string;
  /** The timeline of the repository's present owner. */
  readonly owner: FoundTimeline;
  /** The objects that were found missing or damaged, also those for which there is another copy. */
  readonly losses: readonly Loss[];
  /** The most complete recovery point, or a message that says why nothing can be restored. */
  readonly best: RecoveryPoint | string;
}

/**
 * Finds the most complete recovery point that matches the query.
 * @param repository must be newly opened, since a cached object would hide that the object store has lost it
 * @throws {StoreError} for any failure that is no evidence of damage
 */
export async function assess(
  repository: Repository,
  query: AssessmentQuery,
  progress: SharedProgress,
): Promise<Assessment> {
  for (;;) {
    // Read the heartbeats before listing, so that the listings include every backup that a heartbeat names.
    const { timelines } = await readHistory(repository);
    const ids = await repository.ids();
    const found = await new Search(repository, query, timelines, progress).run(ids);
    // Retry if a running cluster has made a new base backup meanwhile: what seems lost may only have expired.
    if (found.losses.length === 0 || (await repository.ids()).at(-1) === ids.at(-1)) return found;
  }
}

/** The base backups in which to search for a recovery point. */
interface Start {
  /** The IDs of the base backups to try: the last before the wanted point, and then the earlier ones. */
  readonly ids: readonly string[];
  /** The base backup after the wanted point, whose incremental backups need not be read. */
  readonly later: Backup | undefined;
  readonly topicId?: string | undefined;
}

class Search {
  readonly #timeline: FoundTimeline;
  readonly #expected: AssessmentQuery["expected"];
  readonly #losses = new Map<string, Loss>();
  #listed: Promise<Set<string>> | undefined;
  readonly #archived = new Set<string>();

  constructor(
    private readonly repository: Repository,
    private readonly query: AssessmentQuery,
    private readonly timelines: readonly FoundTimeline[],
    private readonly progress: SharedProgress,
  ) {
    const { id, timeMs = Infinity } = query;
    // Use the timeline that was current at the wanted time. If a restore at 12:00 went back to 10:00, the state of
    // 11:00 can still be restored from the former timeline.
    const then = timelines.findLast(({ beganMs }) => beganMs <= timeMs) ?? timelines[0];
    const isThen = id === undefined || isInLineage(id, then.lineage);
    this.#timeline = isThen ? then : timelines.find(({ number }) => number === timelineOf(id)) ?? then;
    this.#expected = id === undefined ? query.expected ?? this.#timeline.heartbeat : undefined;
  }

  async run(listedIds: readonly string[]): Promise<Assessment> {
    const start = await this.#start(this.#candidates(listedIds));
    const best = typeof start === "string" ? start : await this.#best(start);
    return { url: this.#url, owner: this.timelines.at(-1)!, losses: [...this.#losses.values()], best };
  }

  get #url(): string {
    return this.repository.store.url;
  }

  /** Returns the backups to consider, newest first. The newest may be known only from a heartbeat or a promotion. */
  #candidates(listedIds: readonly string[]): string[] {
    const { lineage } = this.#timeline;
    if (this.query.id !== undefined) return listedIds.filter((id) => id === this.query.id);
    const ids = listedIds.filter((id) => isInLineage(id, lineage));
    for (const named of [lineage.at(-1)?.backupId, this.#expected?.backupId]) {
      if (named && named > (ids.at(-1) ?? "")) ids.push(named);
    }
    return ids.reverse();
  }

  /** Selects the base backups that match the query's time and topic. Resolves to an error message if none does. */
  async #start(ids: readonly string[]): Promise<Start | string> {
    const { repository, query: { id: named, timeMs, topic } } = this;
    let start: Start = { ids, later: undefined };
    for (const [at, id] of ids.entries()) {
      if (timeMs === undefined && topic === undefined) return start;
      const backup = await repository.backup(backupKey(id)).catch(ignoreLost);
      if (!await this.#isTooLate(backup, start, ids.slice(at))) {
        if (topic === undefined) return start;
        const topics = backup && await readTopics(repository, backup).catch(ignoreLost);
        if (!topics) continue;
        // Read the incremental backups in any case: the topic may have lived only between two base backups.
        const point = await this.#point(backup, start, { readBytes: 0 }).catch(ignoreLost);
        const topicId = point?.topics.find(({ name }) => name === topic)?.topicId;
        if (topicId !== undefined) return { ...start, topicId };
        if (timeMs !== undefined) break;
      }
      start = { ids: ids.slice(at + 1), later: backup ?? start.later };
    }
    const backup = named === undefined ? "backup" : `backup ${named}`;
    if (ids.length === 0) return `${this.#url} has no ${backup}`;
    if (topic === undefined || (timeMs !== undefined && start.ids.length === 0)) {
      const oldest = start.later ? `; the oldest is of ${new Date(start.later.takenMs).toISOString()}` : "";
      return `${this.#url} has no backup from before that time${oldest}`;
    }
    return `no readable ${backup} in ${this.#url} has a topic ${topic}${timeMs === undefined ? "" : " at that time"}`;
  }

  /**
   * Returns whether a base backup was made after the query's time, allowing for a clock that was wrong for a while.
   * @param backup undefined if it is lost
   * @param ids its ID, and then the earlier ones
   */
  async #isTooLate(backup: Backup | undefined, { later }: Start, ids: readonly string[]): Promise<boolean> {
    const untilMs = this.query.timeMs ?? Infinity;
    const [namedMs, ...earlierMs] = ids.map(timeOfBackup);
    const takenMs = backup?.takenMs ?? namedMs;
    const fromMs = Math.max(...earlierMs.filter((timeMs) => timeMs <= untilMs));
    // After 9:00 and 10:00, a backup of 1970 may be too late for a restore to 9:30: its clock was behind.
    const wasBehind = takenMs < fromMs && earlierMs.some((timeMs) => timeMs > untilMs);
    if (takenMs <= untilMs && !wasBehind) return false;
    if (backup === undefined) return true;
    const chain = new Chain(this.repository, backup, this.#timeline.lineage);
    const query = { fromMs, untilMs, last: later?.chain?.after, expected: this.#expected?.increment };
    return !await leadsIntoSpan(chain, query).catch(ignoreLost);
  }

  async #best(start: Start): Promise<RecoveryPoint | string> {
    let best: RecoveryPoint | undefined;
    let vital: Loss | undefined;
    for (const id of start.ids) {
      if (best && (lostAmount(best.lacks) === 0 || !await this.#hasIncrements(id))) break;
      const verified = await this.#verify(id, start);
      const lostVital = verified.losses.find(({ paths }) => paths.some(isVital));
      vital ??= lostVital;
      if (lostVital || (best && lostAmount(omissionsOf(verified)) >= lostAmount(best.lacks))) continue;
      const found = await this.#recoveryPoint(verified, start);
      const reachesAsFar = best && found.increment >= best.increment &&
        found.lacks.lostChanges === best.lacks.lostChanges;
      if (best && !reachesAsFar) break;
      best = found;
    }
    return best ??
      `${this.#url}/${vital!.key} is ${vital!.problem}, and no other backup has the topics, settings and users`;
  }

  async #verify(id: string, { ids, topicId }: Start): Promise<Verification> {
    const { repository, query, progress } = this;
    const verified = query.verified?.id === id ? query.verified : await new Verifier(
      repository,
      await this.#holdings(ids.slice(ids.indexOf(id) + 1)),
      { ...query, topicId },
      progress,
    )
      .run(id);
    for (const loss of verified.losses) if (!this.#losses.has(loss.key)) this.#losses.set(loss.key, loss);
    return verified;
  }

  /** @param earlierIds the base backups before the one to verify, newest first */
  async #holdings(earlierIds: readonly string[]): Promise<Holdings> {
    let finding: Promise<ReadonlySet<string> | undefined> | undefined;
    return {
      listed: await (this.#listed ??= this.repository.objects(this.#archived)),
      archived: this.#archived,
      hasFallback: async (key) => (await (finding ??= this.#objectsOfOldestFallback(earlierIds)))?.has(key) === false,
    };
  }

  /**
   * Returns the objects of the oldest base backup to which {@link #best} could fall back; undefined if there is none.
   * The later base backups share these objects, so nothing could stand in for them.
   */
  async #objectsOfOldestFallback(earlierIds: readonly string[]): Promise<ReadonlySet<string> | undefined> {
    let oldest: string | undefined;
    for (const id of earlierIds) {
      if (!await this.#hasIncrements(id)) break;
      oldest = id;
    }
    if (oldest === undefined) return undefined;
    const { extents } = await new Inventory(this.repository, this.progress).addBackups([backupKey(oldest)]);
    return new Set(extents.map(({ key }) => key));
  }

  /** Returns whether the first incremental backup after a base backup has not expired. */
  async #hasIncrements(id: string): Promise<boolean> {
    const backup = await this.repository.backup(backupKey(id)).catch(ignoreLost);
    // This base backup is lost. Keep searching: an earlier one plus its incremental backups may have the same data.
    if (backup === undefined) return true;
    const chain = new Chain(this.repository, backup, this.#timeline.lineage);
    return await chain.read(chain.after + 1).then(() => true, ignoreLost) ?? false;
  }

  async #recoveryPoint(verified: Verification, start: Start): Promise<RecoveryPoint> {
    const { repository, query } = this;
    const backup = await repository.backup(backupKey(verified.id));
    const readBytes = query.readsIncrements ? Infinity : query.readBytes;
    const point = await this.#point(backup, start, { readBytes, verified });
    const { takenMs, loss } = point;
    // A deleted topic may be in an old base backup whose incremental backups have expired. That is no loss.
    const hasExpired = query.timeMs === undefined && start.later && point.number === backup.chain?.after &&
      loss?.problem === "missing";
    if (loss && !hasExpired) {
      const key = repository.keyOf(loss);
      this.#losses.set(key, {
        key,
        problem: loss.problem,
        paths: [`the changes after ${new Date(takenMs).toISOString()}`],
      });
    }
    const [newestId] = start.ids;
    const lacksNewest = backup.id < newestId && (point.latestBackupId ?? "") < newestId &&
      `base backup ${newestId} cannot be read, and no incremental backup leads up to it`;
    const isLatest = query.id === undefined && query.timeMs === undefined && query.topic === undefined;
    const movedTo = isLatest && !query.expected && this.#timeline.heartbeat?.movedTo;
    const hasMoved = movedTo && `the cluster, or a copy of its folder, has continued its backups in ${movedTo}`;
    const expiry = start.later && loss?.problem === "missing" ? " (incremental backups expire after a day)" : "";
    const lostChanges = (!hasExpired && loss && loss.message + expiry) || lacksNewest || hasMoved || undefined;
    const topics = point.topics.filter(({ topicId }) => topicId === (start.topicId ?? topicId));
    const names = new Set(topics.map(({ name }) => name));
    return {
      backup: { ...backup, url: this.#url },
      lineage: this.#timeline.lineage,
      increment: point.number,
      // An idle cluster makes no incremental backups, so use the last time at which it reported them up to date.
      takenMs: isLatest && !lostChanges ? Math.max(takenMs, this.#expected?.currentMs ?? 0) : takenMs,
      topics,
      lacks: { ...omissionsOf(verified), gaps: point.gaps.filter(({ topic }) => names.has(topic)), lostChanges },
      unreadBytes: verified.unreadBytes + point.unreadBytes,
      verified,
    };
  }

  #point(backup: Backup, { later }: Start, scope: Pick<PointQuery, "readBytes" | "verified">): Promise<Point> {
    const { id, timeMs, topic, suspects } = this.query;
    return findPoint(new Chain(this.repository, backup, this.#timeline.lineage), {
      ...scope,
      suspects,
      untilMs: timeMs,
      hasTopic: timeMs === undefined && topic !== undefined ? ({ name }) => name === topic : undefined,
      last: id !== undefined && timeMs === undefined ? 0 : later?.chain?.after,
      expected: this.#expected?.increment,
    });
  }
}

function isVital(path: string): boolean {
  return path === "/" || (path.split("/")[0] === CLUSTER_FOLDER && !JOURNAL.test(path));
}

function omissionsOf({ gaps, losses }: Verification): Omissions {
  const journals = losses.flatMap(({ paths }) => paths).flatMap((path) => JOURNAL.exec(path)?.[0] ?? []);
  return { gaps, lostJournals: [...new Set(journals)] };
}

/**
 * Scores the losses of a recovery point, to compare it with others. Counts only losses that another base backup may not
 * have. A lost journal outweighs any number of records.
 */
function lostAmount({ gaps, lostJournals }: Omissions): number {
  const lost = gaps.filter(({ cause }) => cause === "lost" || cause === "unreadable");
  const records = lost.reduce(
    (sum, { firstOffset, endOffset }) => sum + (endOffset ?? firstOffset + 1) - firstOffset,
    0,
  );
  return records + lostJournals.length * 2 ** 44;
}
