/** What Erase matches covers. Unlike a search, it also reaches into open transactions. */

import type { TopicPartition } from "../../../../base/topic_partition.ts";
import type { Leaders } from "../../../../network/client/leaders.ts";
import { offsetsAt } from "../../../../network/client/offsets.ts";
import { offsetRanges } from "../../../operations/changes/erasure_receipt.ts";
import type { Search } from "../../api.ts";

type ErasingSearch = Pick<Search, "filter" | "filterIn" | "from" | "at">;

/** Returns the first offset to search in each partition, which may lie beyond its end. */
export async function startsOf(
  leaders: Leaders,
  keys: readonly TopicPartition[],
  { from, at }: ErasingSearch,
): Promise<number[]> {
  if (from !== "time") return keys.map(() => from === "offset" ? Math.max(0, at) : 0);
  return (await offsetsAt(leaders, keys, Math.max(0, at))).map((offset) =>
    offset < 0 ? Number.MAX_SAFE_INTEGER : offset
  );
}

export function searchLines({ filter, filterIn, from, at }: ErasingSearch, keys: readonly TopicPartition[]): string[] {
  const time = new Date(at).toJSON() ?? at;
  const start = from === "offset" ? `offset ${at}` : from === "time" ? time : "the start";
  const place = filterIn === "anywhere"
    ? "the key, the value or a header"
    : filterIn === "header"
    ? "a header"
    : `the ${filterIn}`;
  return [
    `Filter: ${filterIn === "expression" ? filter : `${place} contains ${JSON.stringify(filter)}`}`,
    `Partitions: ${offsetRanges(keys.map(({ partition }) => partition)).join(", ")}`,
    `Range: from ${start} to the present end, also in aborted and open transactions`,
  ];
}
