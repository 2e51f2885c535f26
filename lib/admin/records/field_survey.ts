/** Finds the fields of a filter that no record of a topic has. Such a name is misspelled, or the data is not as expected. */

import { Doubt, type Verdict } from "./comparison.ts";
import type { DecodedRecord } from "./content.ts";
import type { RecordFilter } from "./filter.ts";

const UNSEEN = new Doubt("no record has had the field");

export class FieldSurvey {
  /** By topic and field: whether a record has had it. */
  readonly #seen = new Map<string, Map<string, boolean>>();
  /** The topics in which a record has matched for lack of a field that no record before it had. */
  readonly #matchedByLack = new Set<string>();

  constructor(private readonly filter: RecordFilter) {}

  /** Applies the filter. @throws {CommandFailure} */
  judge(topic: string, record: DecodedRecord): Verdict {
    const seen = this.#seen.get(topic) ?? this.#seen.set(topic, new Map()).get(topic)!;
    const verdict = this.filter(record, (name, isThere) => {
      if (!seen.get(name)) seen.set(name, isThere);
      return null;
    });
    const isSuspect = verdict === true && seen.values().some((isThere) => !isThere);
    if (isSuspect && this.filter(record, (name) => seen.get(name) ? null : UNSEEN) !== true) {
      this.#matchedByLack.add(topic);
    }
    return verdict;
  }

  /** Returns the topics that lack fields. `isMisled` says that records have matched because of that, as with `!=`. */
  gaps(): { topic: string; text: string; isMisled: boolean }[] {
    return [...this.#seen].flatMap(([topic, seen]) => {
      const names = [...seen.keys()].filter((name) => !seen.get(name));
      const text = `no searched record of ${topic} has ${names.join(" or ")}`;
      return names.length === 0 ? [] : [{ topic, text, isMisled: this.#matchedByLack.has(topic) }];
    });
  }
}
