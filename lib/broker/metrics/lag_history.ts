/** The recent lag of a group as a whole, so that a chart does not start empty. */

import type { Lag } from "./log_probe.ts";

const STEP_MS = 20_000;
const SPAN_MS = 20 * 60_000;

/** The sum of the partitions' lags and the greatest age, at a wall-clock time. */
export interface LagSample extends Lag {
  readonly atMs: number;
}

/** Returns the history with a new measurement, if one is due and all of it is known. Oldest first. */
export function withSample(history: readonly LagSample[], atMs: number, lags: readonly Lag[]): readonly LagSample[] {
  const isDue = Math.abs(atMs - (history.at(-1)?.atMs ?? -Infinity)) >= STEP_MS;
  if (!isDue || lags.length === 0 || lags.some(({ lag }) => lag < 0)) return history;
  return [...history.filter((one) => one.atMs < atMs && one.atMs > atMs - SPAN_MS), {
    atMs,
    lag: lags.reduce((sum, { lag }) => sum + lag, 0),
    lagMs: lags.reduce((most, { lagMs }) => Math.max(most, lagMs), -1),
  }];
}
