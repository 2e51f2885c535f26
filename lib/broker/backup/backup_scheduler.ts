/** Runs backups, healing and tiering. The code of backups and tiering is loaded only if the cluster has a use for it. */

import { backupFolder } from "../../backup/paths.ts";
import { finishesWithin, onTicks, repeat, type Timer } from "../../base/clock.ts";
import type { Component } from "../../base/lifecycle.ts";
import { counter, gauge } from "../../base/observability/metric.ts";
import type { MetricExport } from "../../base/observability/metric_export.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import type { RemoteReader } from "../../storage/remote/remote_reader.ts";
import { exists } from "../../volume/disk/exists.ts";
import type { Platform } from "../../volume/platform.ts";
import type { Partitions } from "../partitions/partitions.ts";
import type { Backups } from "./backups.ts";
import type { Healer } from "./healer.ts";
import type { SegmentMover } from "./segment_mover.ts";

const TICK_MS = 500;
/**
 * How long a shutdown waits for its last incremental backup, and for a cancelled base backup to remove its snapshot.
 */
const STOP_MS = 4000;

interface Loaded {
  readonly backups: Backups;
  readonly mover: SegmentMover;
}

export interface BackupSchedulerOptions extends Platform {
  readonly config: BrokerConfig;
  readonly dataFolder: string;
  readonly partitions: Partitions;
  readonly remote: RemoteReader;
  readonly healer: Healer;
  readonly metricExport: MetricExport;
  /** Imports and creates what only backups and tiering need. */
  create(): Promise<Loaded>;
}

export interface BackupScheduler extends Component {
  /** Returns null in a cluster that has never had a URL to back up to or restore from, and was not restored. */
  backups(): Backups | null;
}

/** Creates the scheduler, and adds its metrics to `metricExport`. */
export function backupScheduler(options: BackupSchedulerOptions): BackupScheduler {
  const { disk, clock, config, dataFolder, partitions, remote, healer, metricExport, create } = options;
  const hasUrl = config.get("backup.url") !== null || config.get("backup.restore.urls").length > 0;
  const timers: Timer[] = [];
  let isStopped = false;
  let loaded: Loaded | null = null;

  async function load(): Promise<void> {
    const created = await create();
    if (isStopped) return;
    const { backups, mover } = loaded = created;
    backups.start();
    timers.push(onTicks(clock, TICK_MS, () => backups.tick()));
    timers.push(repeat(clock, config.get("remote.log.manager.task.interval.ms"), () => mover.run()));
  }

  metricExport.add(function* () {
    if (loaded === null) return;
    const remoteBytes = [...partitions.all()].reduce((sum, { openLog }) => sum + (openLog?.remoteBytes ?? 0), 0);
    yield gauge(
      "kaas_remote_bytes",
      "Size of the remote segments (those only in the object store) of the partitions that this broker leads.",
      remoteBytes,
    );
    yield counter("kaas_remote_read_bytes_total", "Bytes read from remote segments.", remote.counts.bytes);
    yield counter("kaas_remote_read_failures_total", "Failed reads of remote segments.", remote.counts.failures);
    yield* healer.metrics();
    yield* loaded.backups.metrics();
  });
  return {
    backups: () => loaded?.backups ?? null,
    async start() {
      timers.push(onTicks(clock, TICK_MS, () => healer.run()));
      // Only a cluster that was restored, or has had backups, can have remote segments.
      const isUsed = hasUrl || await exists(disk, backupFolder(dataFolder));
      if (isUsed) await load();
    },
    async stop() {
      isStopped = true;
      for (const timer of timers) timer.cancel();
      loaded?.mover.stop();
      if (loaded !== null) await finishesWithin(clock, STOP_MS, loaded.backups.stop());
    },
  };
}
