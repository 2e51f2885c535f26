/** Takes the scheduled snapshots, expires old ones, and makes what is kept give way when a data folder fills up. */

import { isListed, type Snapshot, type SnapshotStore } from "../../../backup/snapshots/snapshot_store.ts";
import { shellWord } from "../../../base/advice.ts";
import { expiryMs, finishesWithin, onTicks, type Timer } from "../../../base/clock.ts";
import type { Component } from "../../../base/lifecycle.ts";
import { counter, gauge, type Metric } from "../../../base/observability/metric.ts";
import type { Session } from "../../../cluster/membership/session.ts";
import type { DeletedTopic } from "../../../cluster/topics/deleted_topics.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import type { BrokerConfig } from "../../../config/broker_config.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import { exists } from "../../../volume/disk/exists.ts";
import type { Platform } from "../../../volume/platform.ts";
import type { Cluster } from "../../partitions/leadership/cluster_view.ts";
import { refusalOfFailure } from "./failures.ts";
import { Snapshots } from "./snapshots.ts";

const TICK_MS = 1000;
/** How often snapshots expire, and are counted for the metrics. */
const INVENTORY_MS = 60_000;
/** How often the log names the same snapshots as holding space. */
const REMINDER_MS = 10 * 60_000;
/** How long a snapshot is kept at most whose owner, a restore, clone or backup, has not removed it. */
const LIFETIMES_MS: Partial<Record<Snapshot["kind"], number>> = { restore: 864e5, clone: 864e5, backup: 7 * 864e5 };

/** Returns when a snapshot expires at the latest, or null if only a person removes it. @param all oldest first */
export function snapshotExpiryMs(
  one: Snapshot,
  all: readonly Snapshot[],
  config: BrokerConfig,
  nowMs: number,
): number | null {
  if (one.kind !== "scheduled") return LIFETIMES_MS[one.kind] ? one.takenMs + LIFETIMES_MS[one.kind]! : null;
  const intervalMs = config.get("snapshot.interval.ms");
  // It goes when it has enough successors, and each period from now on adds one.
  const successors = all.slice(all.indexOf(one) + 1).filter(({ kind }) => kind === "scheduled").length;
  return intervalMs === 0
    ? null
    : nowMs + Math.max(0, config.get("snapshot.retention.count") - successors) * intervalMs;
}

export interface SnapshotMaintenanceOptions extends Platform {
  readonly config: BrokerConfig;
  readonly nodeId: number;
  readonly dataFolder: string;
  readonly session: Session;
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly snapshotStore: SnapshotStore;
  readonly snapshots: Snapshots;
}

export class SnapshotMaintenance implements Component {
  #timer: Timer | null = null;
  #ticking: Promise<void> = Promise.resolve();
  #inventory: {
    readonly snapshots: readonly Snapshot[];
    readonly deleted: readonly DeletedTopic[];
    readonly atMs: number;
  } | null = null;
  #failures = 0;
  #retryAtMs = -Infinity;
  #hasDeleted = false;
  /** By data folder: the command that removes the manual snapshots, when that folder was last short of space. */
  readonly #remedies = new Map<string, { readonly command: string; readonly loggedMs: number }>();

  constructor(private readonly options: SnapshotMaintenanceOptions) {
    options.topics.subscribe({ topicDeleted: () => void (this.#hasDeleted = true) });
  }

  /** Of all brokers, only the one that clients know as the controller does the periodic work. */
  start(): void {
    const { clock, cluster, session, nodeId, logger } = this.options;
    this.#timer = onTicks(clock, TICK_MS, () => {
      if (cluster.controllerId !== nodeId || !session.isValid()) return void (this.#inventory = null);
      if (clock.monotonicMs() < this.#retryAtMs) return;
      return this.#ticking = this.#tick().catch((error) => {
        const { message } = refusalOfFailure(error);
        this.#retryAtMs = clock.monotonicMs() + Math.min(INVENTORY_MS, this.#intervalMs || Infinity);
        if (this.#intervalMs === 0) return;
        this.#failures++;
        logger.error("scheduled snapshot failed", { error: message });
      });
    });
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await finishesWithin(this.options.clock, TICK_MS, this.#ticking);
  }

  get #intervalMs(): number {
    return this.options.config.get("snapshot.interval.ms");
  }

  async #tick(): Promise<void> {
    const { clock, config, logger, topicStore, snapshots } = this.options;
    if (this.#hasDeleted && topicStore.deleted.retentionMs === 0) {
      this.#hasDeleted = false;
      // The operator leaves the files of the topics that it deletes.
      await topicStore.deletion.sweep();
    }
    // Periods are aligned, so the next controller keeps the rhythm, and a clock that was wrong blocks nothing.
    const periodOf = (wallMs: number) => Math.floor(wallMs / this.#intervalMs);
    const isDue = () =>
      this.#intervalMs > 0 && !this.#scheduled.some(({ takenMs }) => periodOf(takenMs) === periodOf(clock.wallMs()));
    if (clock.monotonicMs() - (this.#inventory?.atMs ?? -Infinity) > INVENTORY_MS) await this.#expire();
    if (!isDue()) return;
    const topics = config.get("snapshot.topics");
    const { id, heldMs } = await snapshots.take({ kind: "scheduled", topics: topics.length > 0 ? topics : null });
    logger.info("snapshot created", { snapshot: id, heldMs });
    await this.#expire();
  }

  get #scheduled(): Snapshot[] {
    return this.#inventory?.snapshots.filter(({ kind }) => kind === "scheduled") ?? [];
  }

  async #expire(): Promise<void> {
    const { clock, config, topicStore: { deleted }, snapshotStore } = this.options;
    const all = await snapshotStore.list();
    const expired = [
      ...all.filter(({ kind }) => kind === "scheduled").slice(0, -config.get("snapshot.retention.count")),
      ...all.filter(({ kind, takenMs }) => expiryMs(clock) - takenMs > (LIFETIMES_MS[kind] ?? Infinity)),
    ];
    for (const { id } of expired) await snapshotStore.remove(id);
    await snapshotStore.sweep().catch(ignoreDiskError);
    const snapshots = all.filter((one) => isListed(one) && !expired.includes(one));
    this.#inventory = { snapshots, deleted: await deleted.list(), atMs: clock.monotonicMs() };
  }

  /**
   * Frees space while a data folder is short of it: first what only a running upload holds, then deleted topics, and then
   * the snapshots that nobody has asked for, oldest first. Names the manual ones, which stay. @throws {DiskError}
   */
  async makeRoom(folder: string, isShort: () => Promise<boolean>): Promise<void> {
    const { disk, logger, dataFolder, topicStore, snapshotStore } = this.options;
    const snapshots = await snapshotStore.list();
    for (const snapshot of snapshots.filter(({ kind }) => kind === "backup")) {
      const files = await snapshotStore.releaseRemovedSegments(snapshot, folder);
      if (files === 0) continue;
      logger.warn(
        "the backup upload is too slow: to free space, dropping segments that were deleted from their logs before " +
          "being uploaded",
        { folder, files },
      );
      if (!await isShort()) return;
    }
    for (const topic of await topicStore.deleted.list()) {
      if (folder !== dataFolder && !await exists(disk, `${folder}/${topic.topicId}`)) continue;
      logger.warn("purging a deleted topic to free space", { topic: topic.name, folder });
      await topicStore.deletion.purge(topic);
      if (!await isShort()) return;
    }
    for (const { id, kind } of snapshots) {
      if (kind !== "scheduled" && kind !== "restore") continue;
      if (!await exists(disk, snapshotStore.folderOf(id, folder))) continue;
      logger.warn("deleting a snapshot to free space", { snapshot: id, folder });
      await snapshotStore.remove(id);
      if (!await isShort()) return;
    }
    await this.#nameManual(folder, snapshots);
  }

  /** Returns the command that removes the manual snapshots in a data folder. Current only while that is short of space. */
  remedyFor(folder: string): string | undefined {
    return this.#remedies.get(folder)?.command;
  }

  /** Also names a snapshot that still shares all its files: it would keep whatever the operator deletes next. */
  async #nameManual(folder: string, snapshots: readonly Snapshot[]): Promise<void> {
    const { clock, logger, snapshotStore } = this.options;
    const names = [];
    for (const snapshot of snapshots.filter(({ kind }) => kind === "manual")) {
      if (await snapshotStore.hasLinksIn(snapshot, folder)) names.push(shellWord(snapshot.name ?? snapshot.id));
    }
    if (names.length === 0) return void this.#remedies.delete(folder);
    const command = `kaas snapshots delete ${names.join(" ")}`;
    const last = this.#remedies.get(folder);
    if (last?.command === command && clock.monotonicMs() - last.loggedMs < REMINDER_MS) return;
    this.#remedies.set(folder, { command, loggedMs: clock.monotonicMs() });
    logger.warn("manual snapshots keep the space of deleted and expired records", { folder, remedy: command });
  }

  *metrics(): Iterable<Metric> {
    const newest = this.#inventory?.snapshots.at(-1);
    const ageSeconds = newest ? (this.options.clock.wallMs() - newest.takenMs) / 1000 : null;
    yield gauge(
      "kaas_deleted_topics",
      "Deleted topics that can still be undeleted. Reported by one broker only.",
      this.#inventory?.deleted.length ?? null,
    );
    yield gauge(
      "kaas_snapshots",
      "Snapshots on the volume. Reported by one broker only.",
      this.#inventory?.snapshots.length ?? null,
    );
    yield gauge("kaas_snapshot_age_seconds", "Age of the newest snapshot.", ageSeconds);
    yield gauge(
      "kaas_snapshot_hold_seconds",
      "How long the newest snapshot delayed acknowledgements.",
      newest ? newest.heldMs / 1000 : null,
    );
    yield counter("kaas_snapshot_failures_total", "Scheduled snapshots that could not be taken.", this.#failures);
  }
}
