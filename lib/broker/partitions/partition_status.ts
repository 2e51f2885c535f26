/** The names of a partition's states, for the code, the metrics, the health checks and the commands. */

/**
 * - `unopened`: no file is open. The first request opens the log.
 * - `opening`: the takeover is running. Requests wait briefly, then get a retriable error.
 * - `leading`: requests are served.
 * - `stalled`: the takeover, a write or an assertion has failed. Appends are refused until a takeover succeeds.
 * - `relinquishing`: requests are still served, while the log is prepared for a clean close.
 * - `closed`: relinquished or abandoned.
 */
const PARTITION_STATES = ["unopened", "opening", "leading", "stalled", "relinquishing", "closed"] as const;
export type PartitionStateName = (typeof PARTITION_STATES)[number];

/** Operators see `hung` in place of any state, while an operation on the partition's files does not return. */
export const SHOWN_STATES = [...PARTITION_STATES, "hung"] as const;

export interface PartitionStatus {
  readonly state: (typeof SHOWN_STATES)[number];
  /** The last change of the state, in wall-clock ms. */
  readonly sinceMs: number;
  readonly why: string;
}
