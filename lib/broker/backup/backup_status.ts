/** Reports on a cluster's backups, for `kaas backup status` and as metrics. */

import type { BackupLeader } from "../../backup/backup_leader.ts";
import { formerRepositories, neededRepositories } from "../../backup/backup_state.ts";
import { counter, gauge, type Metric } from "../../base/observability/metric.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { Output } from "../../operations/table.ts";
import type { Platform } from "../../volume/platform.ts";
import { type checkedLines, lossProblems, overdueProblems, type TopicVisibility } from "./backup_problems.ts";
import type { BackupTasks } from "./backup_tasks.ts";
import type { Archiver } from "./increments/archiver.ts";
import { baseIntervalMs, type IncrementSchedule, isContinuous } from "./increments/increment_schedule.ts";

/** 1,000 years, which a date can still show. */
const MAX_ERASURE_MS = 3.2e13;
/** The time that an upload of a base backup is allowed, when telling how long deleted records stay. */
const UPLOAD_MS = 3_600_000;

export type Status = Output<"DescribeBackup">;

export interface BackupStatusOptions extends Pick<Platform, "clock"> {
  readonly config: BrokerConfig;
  readonly backupLeader: Pick<BackupLeader, "state" | "pinProblems">;
  readonly archiver: Archiver;
  readonly increments: IncrementSchedule;
  readonly tasks: BackupTasks;
}

export class BackupStatus {
  /** The totals of base backups and garbage collections. The caller adds to them. */
  readonly counts = { uploadedBytes: 0, deletedObjects: 0 };

  constructor(private readonly options: BackupStatusOptions) {}

  /**
   * The state must be loaded.
   * @param checked the findings of a check of the object store, if one was asked for
   */
  describe(url: string | null, sees: TopicVisibility, checked: ReturnType<typeof checkedLines> | undefined): Status {
    const { config, tasks } = this.options;
    const state = this.options.backupLeader.state!;
    const backups = url === state.url ? state.backups : [];
    const overdue = { ageMs: this.#ageMs, intervalMs: url === null ? 0 : baseIntervalMs(config) };
    const problems = [
      ...checked?.problems ?? [],
      ...tasks.problems,
      ...state.replacedTimeline === undefined ? [] : ["this site's promotion is not recorded in the object store yet"],
      ...this.options.backupLeader.pinProblems,
      ...lossProblems(state, sees),
      ...overdueProblems(backups.length > 0, overdue),
      ...backups.length > 0 ? this.options.increments.problems(this.#lagMs) : [],
    ];
    return {
      url,
      intervalMs: config.get("backup.interval.ms"),
      backups,
      ageMs: backups.length > 0 ? Math.round(this.#lagMs) : null,
      running: tasks.running,
      problems: [...new Set(problems)],
      notes: [
        ...checked?.notes ?? [],
        ...state.uninformedUrl
          ? [`this site's promotion is not recorded in ${state.uninformedUrl}: keep the old site down`]
          : [],
      ],
      neededUrls: neededRepositories(state, url),
      formerUrls: formerRepositories(state, url),
      pins: Object.keys(state.seenPins).map((key) => `${url}/${key}`),
      erasureMs: Math.min(erasureMs(config), MAX_ERASURE_MS),
    };
  }

  /** @param isLoaded whether this broker has the current state, as the controller does */
  *metrics(isLoaded: boolean): Iterable<Metric> {
    const { config, tasks: { failures } } = this.options;
    const { uploadedBytes, deletedObjects } = this.counts;
    yield counter(
      "kaas_backup_failures_total",
      "Failed base backups, incremental backups and garbage collections.",
      failures + this.options.increments.failures,
    );
    const archived = this.options.archiver.counts;
    yield counter("kaas_backup_increments_total", "Incremental backups written.", archived.increments);
    yield counter(
      "kaas_backup_uploaded_bytes_total",
      "Bytes uploaded for base backups and incremental backups.",
      uploadedBytes + archived.uploadedBytes,
    );
    yield counter("kaas_backup_deleted_objects_total", "Objects deleted by garbage collection.", deletedObjects);
    if (!isLoaded || config.get("backup.url") === null) return;
    const { backups, lost, gaps, stubs } = this.options.backupLeader.state!;
    yield gauge(
      "kaas_backup_age_seconds",
      "Time since the latest base backup was last up to date with the cluster.",
      this.#ageMs / 1000,
    );
    yield gauge("kaas_backup_interval_seconds", "Interval between base backups.", baseIntervalMs(config) / 1000);
    yield gauge(
      "kaas_backup_lag_seconds",
      "The current RPO: the age of the oldest change that may not be in the object store yet.",
      this.#lagMs / 1000,
    );
    const incrementMs = isContinuous(config) ? config.get("backup.interval.ms") : 0;
    yield gauge(
      "kaas_backup_increment_interval_seconds",
      "Interval between incremental backups; 0 if they are disabled.",
      incrementMs / 1000,
    );
    yield gauge("kaas_backup_bytes", "Size of the segments in the latest base backup.", backups.at(-1)?.bytes ?? 0);
    yield gauge("kaas_backup_lost_objects", "Objects that were found missing or damaged.", lost.length);
    yield gauge(
      "kaas_backup_gaps",
      "Ranges of records that the latest backup lacks, and remote segments that cannot be read.",
      gaps.length + stubs.unreadable.length,
    );
  }

  /** A time in the future comes from a clock that was wrong, and must not make the backup look up to date. */
  get #ageMs(): number {
    return Math.abs(this.options.clock.wallMs() - this.options.backupLeader.state!.currentMs);
  }

  /** The current RPO: an upper bound on the age of the records that are not in the object store yet. */
  get #lagMs(): number {
    return Math.min(this.#ageMs, Math.abs(this.options.clock.wallMs() - this.options.archiver.currentMs));
  }
}

/** The next backup lacks a deleted record. Those before it then expire, and two garbage collections delete an object. */
function erasureMs(config: BrokerConfig): number {
  return config.get("backup.interval.ms") + UPLOAD_MS + config.get("backup.retention.ms") + 2 * gcIntervalMs(config);
}

/** Returns a quarter of the retention, between a minute and six hours. */
export function gcIntervalMs(config: BrokerConfig): number {
  const derivedMs = Math.min(Math.max(config.get("backup.retention.ms") / 4, 60_000), 6 * 3_600_000);
  return config.get("backup.sweep.interval.ms") ?? Math.round(derivedMs);
}
