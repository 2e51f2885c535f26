/** What the form of a search selects, and the same in words. */

import { parseInstant } from "../../../../base/time_text.ts";
import type { TopicPartition } from "../../../../base/topic_partition.ts";
import { offsetRanges } from "../../../operations/changes/erasure_receipt.ts";
import { expressionFilter, textFilter } from "../../../records/filter.ts";
import type { Criteria } from "../../../records/selection.ts";
import type { SearchForm } from "../../api.ts";

export function criteriaOf({ from, at, filter, filterIn, timeZone }: SearchForm, nowMs: number): Criteria {
  const starts = {
    newest: "start",
    oldest: "start",
    live: "end",
    offset: { offset: at },
    time: { timeMs: at },
  } as const;
  if (filter === "") return { from: starts[from] };
  const timeOf = (text: string): number => parseInstant(text, nowMs, timeZone);
  return {
    from: starts[from],
    filter: filterIn === "expression" ? expressionFilter(filter, timeOf) : textFilter(filter, filterIn),
  };
}

/** Says what Erase matches covers. Unlike a search, it also reaches into open transactions. */
export function erasureLines(search: SearchForm, keys: readonly TopicPartition[]): string[] {
  const { filter, filterIn, from, at, timeZone = "the broker's time zone" } = search;
  const time = `the timestamp ${new Date(at).toJSON() ?? at}`;
  const start = from === "offset" ? `offset ${at}` : from === "time" ? time : "the start";
  const place = filterIn === "anywhere"
    ? "the key, the value or a header"
    : filterIn === "header"
    ? "a header"
    : `the ${filterIn}`;
  const quoted = filterIn === "expression" ? filter.split(/["']/) : [];
  return [
    `Filter: ${filterIn === "expression" ? filter : `${place} contains ${JSON.stringify(filter)}`}`,
    // A shared address brings its own zone along.
    ...quoted.some((text) => !Number.isNaN(parseInstant(text, 0))) ? [`Times in the filter are in ${timeZone}.`] : [],
    `Partitions: ${offsetRanges(keys.map(({ partition }) => partition)).join(", ")}`,
    `Range: from ${start} to the present end, also in aborted and open transactions`,
  ];
}
