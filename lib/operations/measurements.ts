/** What one broker has measured. These operations never wait for the volume. A number that is not known is -1. */

import * as z from "zod";
import { MAX_LAG_POSITIONS } from "../protocol/messages/describe_lag.ts";
import { declare, flag, list, nothing, onCluster, rows, text, topicPartition } from "./declaration.ts";

const number = z.number();
const string = z.string();
const boolean = z.boolean();
const partition = { topic: string, partition: number };
const rates = { bytesInPerSecond: number, bytesOutPerSecond: number };
/** `lagMs` is for how long the first record from an offset on has waited; 0 if there is none. */
const lag = { lag: number, lagMs: number };

export const measurements = {
  DescribeStatus: declare({
    input: {
      /** Leaves out the moves before this time. */
      movesSinceMs: number.default(0),
      /** Lag, and the sizes of partitions that are not open, are measured in the background from the first request on. */
      includeGroups: flag,
      includeSizes: flag,
      /** The group whose `lagHistory` is wanted. */
      historyOf: text.nullable().default(null),
      /** The groups that `still` is wanted for, besides those that lag in `groups`. */
      stillOf: list(string).default([]),
    },
    output: z.object({
      /** The principal that has asked. With a certificate or a token, the client cannot tell it. */
      caller: string,
      /** This broker's part of the traffic of the last seconds. Idle topics are left out. */
      topics: rows({ topic: string, ...rates, recordsInPerSecond: number }),
      /** The latest partitions that moved to this broker, oldest first. `atMs` is when it had opened them. */
      moves: rows({
        ...partition,
        leaderEpoch: number,
        fromNodeId: number,
        /** `handover`, `failover`, `stall` or `unknown`. */
        cause: string,
        atMs: number,
        unavailableMs: number,
      }),
      /** The data folders. Latencies cover the last 30 to 60 seconds. */
      folders: rows({
        path: string,
        totalBytes: number,
        freeBytes: number,
        /** Whether producers are refused, which they are when only `reserveBytes` are free. */
        isFull: boolean,
        unwrittenBytes: number,
        hungOperations: number,
        syncMedianMs: number,
        syncP99Ms: number,
        reserveBytes: number,
      }),
      /** The partitions that this broker leads. `offsets` counts from the log start to the high watermark. */
      sizes: rows({ ...partition, bytes: number, offsets: number }),
      /** The groups that this broker coordinates. In `uncommitted`, which members read, lag counts from the log start. */
      groups: rows({
        groupId: string,
        partitions: rows({ ...partition, ...lag }),
        uncommitted: rows({ ...partition, ...lag }),
      }),
      /** Oldest first. Only from the coordinator, and only for a caller who may describe all of the group's topics. */
      lagHistory: rows({ atMs: number, ...lag }),
      /** Since when each offset has not moved, and has not been committed, in the groups that this broker coordinates. */
      still: rows({ groupId: string, partitions: rows({ ...partition, stillMs: number, silentMs: number }) }),
    }),
    needs: nothing,
  }),

  /** Asks the leader how far offsets are behind, and how large and busy their partitions are. */
  DescribeLag: declare({
    input: {
      positions: list(z.strictObject({ ...topicPartition, offset: z.int() }), MAX_LAG_POSITIONS),
      /** Whether lags and offsets may stay unknown, which spares the leader the side files of idle partitions. */
      isUsageOnly: flag,
    },
    /** In the order of `positions`. Only a caller who may describe the cluster gets sizes, as with DescribeLogDirs. */
    output: rows({ ...lag, logStartOffset: number, highWatermark: number, sizeBytes: number, ...rates }),
    needs: nothing,
  }),

  DescribeClients: declare({
    /** With a topic, lists only its clients, and counts only its records. */
    input: { topic: text.nullable().default(null) },
    output: rows({
      user: string,
      clientId: string,
      address: string,
      /** The name and version of KIP-511; empty if the client has sent none. */
      library: string,
      connections: number,
      ...rates,
      /** The delay that a quota has lately imposed on a request. */
      throttleMs: number,
      /** Those that it has used in the last minute, the busiest first. */
      topics: z.array(string),
    }),
    needs: () => [onCluster("Describe")],
  }),

  DescribeHealth: declare({
    input: { includePartitions: flag, includeMetrics: flag },
    output: z.object({
      version: string,
      uptimeMs: number,
      connections: number,
      /** `isOutage`: some clients are not served. */
      problems: rows({ check: string, isOutage: boolean, text: string }),
      /** The latest of each warning or error in the log. */
      warnings: rows({ atMs: number, level: string, message: string, details: string, count: number }),
      /** `since` is in ISO 8601. */
      partitions: rows({ ...partition, state: string, since: string, why: string }),
      /** In Prometheus's text format. */
      metrics: string,
    }),
    needs: () => [onCluster("DescribeConfigs")],
  }),
};
