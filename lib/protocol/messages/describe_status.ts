/**
 * DescribeStatus, an API of kaas: what one broker has measured. It never waits for the volume. A number that is not
 * known is -1.
 */

import { array, bool, float64, int32, int64, message, string, struct } from "../schema.ts";

export const describeStatusRequest = message(
  { name: "DescribeStatusRequest", apiKey: 900, type: "request", versions: "0", flexible: "0+" },
  {
    /** Leaves out the moves before this wall-clock time. */
    movesSinceMs: int64().default(0),
    /** Lag is measured in the background, from the first request for it on. */
    includeGroups: bool().default(false),
    /** The sizes of partitions that are not open are also measured in the background, from the first request on. */
    includeSizes: bool().default(false),
    /** The group whose `lagHistory` is wanted. */
    historyOf: string().nullable(0).default(null).tagged(0, 0),
    /** The groups that `still` is wanted for, besides those that lag in `groups`. */
    stillOf: array(string()).tagged(1, 0),
  },
);

export const describeStatusResponse = message(
  { name: "DescribeStatusResponse", apiKey: 900, type: "response", versions: "0", flexible: "0+" },
  {
    /** This broker's part of the traffic of the last seconds. Idle topics are left out. */
    topics: array(struct({
      topic: string(),
      bytesInPerSecond: float64(),
      bytesOutPerSecond: float64(),
      recordsInPerSecond: float64(),
    })),
    /** The latest partitions that moved to this broker, oldest first. */
    moves: array(struct({
      topic: string(),
      partition: int32(),
      leaderEpoch: int32(),
      fromNodeId: int32(),
      /** `handover`, `failover`, `stall` or `unknown`. */
      cause: string(),
      /** When this broker had opened the partition, in wall-clock ms. */
      atMs: int64(),
      unavailableMs: float64(),
    })),
    /** The data folders. Latencies cover the last 30 to 60 seconds. */
    folders: array(struct({
      path: string(),
      totalBytes: int64(),
      freeBytes: int64(),
      /** Whether producers are refused. */
      isFull: bool(),
      unwrittenBytes: int64(),
      hungOperations: int32(),
      syncMedianMs: float64(),
      syncP99Ms: float64(),
      /** The free bytes at which producers are refused. */
      reserveBytes: int64().default(0).tagged(0, 0),
    })),
    /** The partitions that this broker leads. `offsets` counts from the log start to the high watermark. */
    sizes: array(struct({ topic: string(), partition: int32(), bytes: int64(), offsets: int64() })),
    /** The groups that this broker coordinates. */
    groups: array(struct({
      groupId: string(),
      partitions: array(struct({
        topic: string(),
        partition: int32(),
        lag: int64(),
        /** The age of the oldest record that the group has not consumed; 0 if there is none. */
        lagMs: int64(),
      })),
      /** The partitions that members read, but have never committed in. Their lag counts from the log start. */
      uncommitted: array(struct({ topic: string(), partition: int32(), lag: int64(), lagMs: int64() })).tagged(0, 0),
    })),
    /** Oldest first. Only from the coordinator, and only for a caller who may describe all of the group's topics. */
    lagHistory: array(struct({ atMs: int64(), lag: int64(), lagMs: int64() })).tagged(0, 0),
    /** For how long each offset has not moved, in those of the groups that this broker coordinates. */
    still: array(struct({
      groupId: string(),
      partitions: array(struct({ topic: string(), partition: int32(), stillMs: int64() })),
    })).tagged(1, 0),
  },
);
