/** The part of a broker that makes backups and moves segments. Its code is loaded only if the cluster has a use for it. */

import type { BackupContext, Backups } from "./backup/backups.ts";
import type { Healer } from "./backup/healer.ts";
import type { SegmentMover } from "./backup/segment_mover.ts";
import { finishesWithin, onTicks, repeat, type Timer } from "../base/clock.ts";
import { inOrder, type Part } from "../base/lifecycle.ts";
import { counter, gauge } from "../base/observability/metric.ts";
import { MetricExport } from "../base/observability/metric_export.ts";
import { backupFolder } from "../backup/paths.ts";
import { connectStores } from "../backup/store_thread.ts";
import type { Stores } from "../backup/store_work.ts";
import { inTime } from "../storage/remote/object_store.ts";
import { RemoteReader } from "../storage/remote/remote_reader.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import { exists } from "../volume/disk/exists.ts";
import type { Broker } from "./handlers/shared/served_broker.ts";
import type { ClusterNodeOptions } from "./node_options.ts";

const TICK_MS = 500;
/** How long a shutdown waits for a cancelled backup to remove its snapshot. */
const STOP_MS = 2000;

/** A broker's way to object stores. */
export interface ObjectStores extends Part {
  readonly stores: Stores;
  readonly reader: RemoteReader;
}

/** Starts nothing before the first use. @param variables the process's environment */
export function objectStores(
  { disk, clock, random, config }: Pick<ClusterNodeOptions, "disk" | "clock" | "random" | "config">,
  module: string | null,
  variables: Readonly<Record<string, string>> = {},
): ObjectStores {
  const environment = Object.fromEntries(Object.entries(variables).filter(([name]) => /^(AWS_|HOME$)/.test(name)));
  const timeoutMs = config.get("backup.request.timeout.ms");
  const { stores, close } = connectStores(module, { disk, clock, random }, { environment, timeoutMs });
  // The thread itself may be blocked by a volume that hangs. Its own attempts take up to twice the timeout.
  const deadline = { clock, timeoutMs: 3 * timeoutMs };
  const reader = new RemoteReader(clock, (url, extent) => inTime(deadline, url, () => stores.extent(url, extent)));
  return { stores, reader, ...inOrder({ stop: close }, { stop: () => reader.clear() }) };
}

/** Creates the part, and adds its metrics to `exported`. */
export function backupPart(
  context: BackupContext,
  reader: RemoteReader,
  healer: Healer,
  exported: MetricExport,
): Part & Pick<Broker, "backups"> {
  const { disk, clock, config, dataFolder, partitions } = context;
  const hasUrl = config.get("backup.url") !== null;
  const timers: Timer[] = [];
  let isStopped = false;
  let loaded: { readonly backups: Backups; readonly mover: SegmentMover } | null = null;

  async function load(): Promise<void> {
    const [{ Backups }, { SegmentMover }] = await Promise.all([
      import("./backup/backups.ts"),
      import("./backup/segment_mover.ts"),
    ]);
    if (isStopped) return;
    const { backups } = loaded = { backups: new Backups(context), mover: new SegmentMover(context) };
    timers.push(onTicks(clock, TICK_MS, () => backups.tick()), onTicks(clock, TICK_MS, () => healer.run()));
  }

  exported.add(function* () {
    if (loaded === null) return;
    const remoteBytes = [...partitions.all()].reduce((sum, { openLog }) => sum + (openLog?.remoteBytes ?? 0), 0);
    yield gauge("kaas_remote_bytes", "Size of the led segments that are only in an object store.", remoteBytes);
    yield counter("kaas_remote_read_bytes_total", "Bytes read of such segments.", reader.counts.bytes);
    yield counter("kaas_remote_read_failures_total", "Failed reads of such segments.", reader.counts.failures);
    yield* healer.metrics();
    yield* loaded.backups.metrics();
  });
  return {
    backups: () => hasUrl ? loaded!.backups : null,
    async start() {
      if (hasUrl) await load();
      const moves = repeat(clock, config.get("remote.log.manager.task.interval.ms"), async () => {
        // Only a cluster that was restored, or has had backups, can have remote segments.
        const isUsed = loaded !== null || await exists(disk, backupFolder(dataFolder)).catch(ignoreDiskError);
        if (isUsed === false) moves.cancel();
        if (isUsed && loaded === null) await load();
        await loaded?.mover.run();
      });
      timers.push(moves);
    },
    async stop() {
      isStopped = true;
      for (const timer of timers) timer.cancel();
      loaded?.mover.stop();
      if (loaded !== null) await finishesWithin(clock, STOP_MS, loaded.backups.stop());
    },
  };
}
