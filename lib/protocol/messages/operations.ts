/** The APIs of kaas for judging, draining and rebalancing a cluster. Any broker serves them. */

import { array, bool, bytes, int16, int32, int64, message, string, struct } from "../schema.ts";

const only = { versions: "0", flexible: "0+" } as const;
const outcome = { errorCode: int16().default(0), errorMessage: string().nullable().default(null) };

/** What one broker says of itself. It never waits for the volume. */
export const describeHealthRequest = message(
  { name: "DescribeHealthRequest", apiKey: 902, type: "request", ...only },
  { includePartitions: bool().default(false), includeMetrics: bool().default(false) },
);

export const describeHealthResponse = message({
  name: "DescribeHealthResponse",
  apiKey: 902,
  type: "response",
  ...only,
}, {
  ...outcome,
  version: string(),
  uptimeMs: int64(),
  connections: int32(),
  /** `isOutage`: some clients are not served. */
  problems: array(struct({ check: string(), isOutage: bool(), text: string() })),
  /** The latest of each warning or error in the log. `atMs` is in ms since 1970. */
  warnings: array(struct({ atMs: int64(), level: string(), message: string(), details: string(), count: int64() })),
  /** `since` is in ISO 8601. */
  partitions: array(struct({ topic: string(), partition: int32(), state: string(), since: string(), why: string() })),
  /** In Prometheus's text format. */
  metrics: bytes(),
});

export const drainBrokerRequest = message(
  { name: "DrainBrokerRequest", apiKey: 903, type: "request", ...only },
  {
    nodeId: int32(),
    /** `start`, `cancel` or `status`. */
    action: string(),
    /** 0 for the controller's default. */
    partitionTimeoutMs: int64().default(0),
  },
);

export const drainBrokerResponse = message(
  { name: "DrainBrokerResponse", apiKey: 903, type: "response", ...only },
  {
    ...outcome,
    /** A `DrainState`, as JSON. */
    result: bytes(),
  },
);

export const rebalanceRequest = message(
  { name: "RebalanceRequest", apiKey: 904, type: "request", ...only },
  {
    /** `count` or `load`; null keeps the policy. */
    by: string().nullable().default(null),
    release: bool().default(false),
    dryRun: bool().default(false),
  },
);

export const rebalanceResponse = message(
  { name: "RebalanceResponse", apiKey: 904, type: "response", ...only },
  {
    ...outcome,
    /** A `BalancePlan`, as JSON. */
    result: bytes(),
  },
);
