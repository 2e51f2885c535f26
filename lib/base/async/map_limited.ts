/** Runs disk operations for many items, a bounded number at a time. */

import { settleAll } from "./settle_all.ts";

/** Like {@link settleAll} over `items.map(run)`, with at most `limit` in flight. Items may be skipped after a failure. */
export async function mapLimited<T, R>(items: readonly T[], limit: number, run: (item: T) => Promise<R>): Promise<R[]> {
  const results = new Array<R>(items.length);
  const rest = items.entries();
  const work = async () => {
    for (const [at, item] of rest) results[at] = await run(item);
  };
  await settleAll(Array.from({ length: Math.min(limit, items.length) }, work));
  return results;
}
