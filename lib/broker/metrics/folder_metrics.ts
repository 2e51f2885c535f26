/** The space and latency of the data folders, as this broker last saw them. */

import { type Metric, metricBuilders } from "../../base/observability/metric.ts";
import type { FolderResources } from "../../storage/log/resources.ts";
import type { GuardedDisk } from "../../volume/isolation/guarded_disk.ts";
import type { WriteAheadLogs } from "../partitions/write_ahead_logs.ts";

/** The operations whose times are exported. */
const OPERATIONS = ["sync", "write", "read", "open", "rename", "sync folder", "write through"];

/** Describes each data folder. A number that is not known is -1. */
export function folderStatus(disk: GuardedDisk, resources: FolderResources, wals: WriteAheadLogs) {
  return disk.spaces.map(({ folder, size, refusal }) => {
    const threads = disk.threadsAt(folder);
    const syncs = threads.times.of("sync");
    return {
      path: folder,
      totalBytes: size?.totalBytes ?? -1,
      freeBytes: size?.freeBytes ?? -1,
      reserveBytes: size?.reserveBytes ?? 0,
      isFull: refusal !== null,
      unwrittenBytes: resources.unwrittenBytes(folder),
      isWriteBackBehind: wals.statusOf(folder).isBehind,
      hungOperations: threads.hungCount,
      syncMedianMs: syncs.recent(0.5) ?? -1,
      syncP99Ms: syncs.recent(0.99) ?? -1,
    };
  });
}

/** Returns the metrics of the data folders. */
export function* folderMetrics(disk: GuardedDisk, resources: FolderResources, wals: WriteAheadLogs): Iterable<Metric> {
  const folders = folderStatus(disk, resources, wals);
  const { gauge, histogram } = metricBuilders(folders, ({ path }) => ({ folder: path }));
  const known = (bytes: number) => bytes < 0 ? null : bytes;
  yield gauge("kaas_volume_size_bytes", "Size of the file system.", (one) => known(one.totalBytes));
  yield gauge("kaas_volume_free_bytes", "Free space, including the reserve.", (one) => known(one.freeBytes));
  yield gauge("kaas_volume_reserve_bytes", "Free space at which producers are refused.", (one) => one.reserveBytes);
  yield gauge("kaas_volume_full", "1 while producers are refused for lack of space.", (one) => Number(one.isFull));
  yield gauge("kaas_volume_unwritten_bytes", "Appended bytes that wait to be written.", (one) => one.unwrittenBytes);
  yield gauge(
    "kaas_volume_hung_operations",
    "File operations that have been running for longer than the session timeout.",
    (one) => one.hungOperations,
  );
  yield histogram(
    "kaas_volume_wait_seconds",
    "Time that a file operation waits for an I/O thread.",
    ({ path }) => disk.threadsAt(path).waits,
  );
  const operations = folders.flatMap(({ path }) => OPERATIONS.map((operation) => ({ folder: path, operation })));
  yield metricBuilders(operations, (labels) => labels).histogram(
    "kaas_volume_operation_seconds",
    "Time of a sync or another operation on logs and journals. A sync of the write-ahead log includes its write.",
    ({ folder, operation }) => disk.threadsAt(folder).times.of(operation),
  );
  yield* walMetrics(disk, wals);
}

function* walMetrics(disk: GuardedDisk, wals: WriteAheadLogs): Iterable<Metric> {
  const statuses = disk.spaces.map(({ folder }) => ({ folder, ...wals.statusOf(folder) }));
  const { gauge, counter } = metricBuilders(statuses, ({ folder }) => ({ folder }));
  yield gauge("kaas_wal_size_bytes", "Size of the write-ahead log.", (one) => one.sizeBytes);
  yield counter("kaas_wal_commits_total", "Syncs of the write-ahead log.", (one) => one.commits);
  yield counter("kaas_wal_written_bytes_total", "Bytes written to the write-ahead log.", (one) => one.writtenBytes);
  yield counter(
    "kaas_wal_write_backs_total",
    "Segments synced to shorten the write-ahead log.",
    (one) => one.writeBacks,
  );
  yield counter("kaas_wal_failures_total", "Times that the write-ahead log failed or hung.", (one) => one.failures);
  yield counter(
    "kaas_wal_throttled_seconds_total",
    "Time that producers were throttled because segment writes lagged behind the write-ahead log.",
    (one) => one.throttledMs / 1000,
  );
}
