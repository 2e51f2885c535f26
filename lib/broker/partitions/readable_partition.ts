/** The read-only interface of a partition. Partitions of `__consumer_offsets` implement only this. */
import type { ErrorCode } from "../../base/errors.ts";
import type { PartitionLog } from "../../storage/partition_log.ts";
import type { PartitionStateName } from "./partition_status.ts";

/** The reading side of a {@link PartitionLog}. */
export type ReadableLog =
  & Pick<
    PartitionLog,
    | "logStartOffset"
    | "logEndOffset"
    | "highWatermark"
    | "lastStableOffset"
    | "read"
    | "offsetForTimestamp"
    | "maxTimestamp"
    | "endOffsetForEpoch"
    | "epochAt"
    | "segmentBaseOffsets"
    | "activeProducers"
  >
  & Partial<Pick<PartitionLog, "localStartOffset" | "tieredEndOffset" | "isRemoteAt" | "isSealedAt">>;

/** Notified when a partition changes. */
export interface PartitionWatcher {
  /** Records became readable or were deleted, or the partition closed. */
  partitionChanged(partition: ReadablePartition): void;
}

/** The reading side of a `Partition`; see that class for the members. */
export interface ReadablePartition {
  readonly topic: string;
  readonly index: number;
  readonly leaderEpoch: number;
  readonly state: PartitionStateName;
  readonly mayBeBehind?: boolean;
  readonly appendedBytes: number;
  readonly readableBytes: number;
  fetchedBytes: number;
  readonly openLog: ReadableLog | null;
  readonly servingLog?: ReadableLog | null;
  log(): ReadableLog | ErrorCode | Promise<ReadableLog | ErrorCode>;
  watch(watcher: PartitionWatcher): void;
  unwatch(watcher: PartitionWatcher): void;
}
