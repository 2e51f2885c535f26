/**
 * A log's *history* tells its records from those that other logs have at the same offsets. Pure.
 *
 * Each takeover begins a *stretch* of offsets with a random ID, and copies of the log keep the stretches. So a stretch and
 * an offset name one record, wherever it is. Nothing can give an offset out again without a takeover, not even a volume
 * that was rolled back and does not know it.
 */

import * as z from "zod";
import { type OffsetRange, union } from "../../base/offset_range.ts";

/** Ascending. A stretch reaches to the next, and the last has no end. Offsets before the first have no history. */
export type LogHistory = readonly (readonly [id: string, firstOffset: number])[];
export const historySchema = z.array(z.tuple([z.string(), z.int().min(0)]).readonly()).readonly();

/** The ID of a stretch whose own ID was lost with a manifest. Its records may be those of any other. */
export const LOST_STRETCH = "lost";

export interface CommonOffsets {
  readonly certain: OffsetRange[];
  /** Also the offsets whose history is lost in one log, or older than histories in both. */
  readonly possible: OffsetRange[];
}

/** Returns the offsets at which two logs have the same record, if they have one. */
export function commonOffsets(a: LogHistory, b: LogHistory): CommonOffsets {
  const starts = [...new Set([0, ...[...a, ...b].map(([, firstOffset]) => firstOffset)])].sort((x, y) => x - y);
  const certain: OffsetRange[] = [];
  const possible: OffsetRange[] = [];
  let inA = -1;
  let inB = -1;
  for (const [at, firstOffset] of starts.entries()) {
    if (a[inA + 1]?.[1] === firstOffset) inA++;
    if (b[inB + 1]?.[1] === firstOffset) inB++;
    const ids = [a[inA]?.[0], b[inB]?.[0]];
    const range = { firstOffset, endOffset: starts[at + 1] ?? Infinity };
    if (ids[0] === ids[1] || ids.includes(LOST_STRETCH)) possible.push(range);
    if (ids[0] === ids[1] && ![undefined, LOST_STRETCH].includes(ids[0])) certain.push(range);
  }
  return { certain: union(certain), possible: union(possible) };
}

/** Returns the history of a log that gives out the offsets from `firstOffset` on anew. */
export function branched(history: LogHistory, id: string, firstOffset: number): LogHistory {
  return [...history.filter(([, first]) => first < firstOffset), [id, firstOffset]];
}

/** Returns the stretches that have offsets from `firstOffset` on. */
export function historyFrom(history: LogHistory, firstOffset: number): LogHistory {
  return history.filter((_, at) => (history[at + 1]?.[1] ?? Infinity) > firstOffset);
}
