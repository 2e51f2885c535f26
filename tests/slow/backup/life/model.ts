/** What topics hold, as plain lists. Each record has a number of its own, whatever its bytes are. */

export interface Entry {
  readonly number: number;
  readonly key: string;
  readonly value: string;
  state: "committed" | "aborted" | "open" | "marker";
  /** Whether this log has lost the record to compaction. */
  isCompacted?: boolean;
}

/** An entry's index is its offset. */
export interface Log {
  start: number;
  entries: Entry[];
}

export interface Topic {
  name: string;
  topicId: string;
  /** Stays the same when the topic is undeleted or restored. */
  readonly life: number;
  /** Its own name, and those of the topics that it was made from. */
  readonly names: string[];
  readonly compacts: boolean;
  logs: Log[];
}

export interface Moment {
  readonly id: string;
  readonly topics: Topic[];
}

export class Model {
  live: Topic[] = [];
  deleted: Topic[] = [];
  snapshots: Moment[] = [];
  /** The records that some log has lost to compaction. A backup may or may not have them. */
  readonly compacted = new Set<number>();
  #numbers = 0;
  /** By life: the erased records, and for each whether the older values of its key went too. */
  readonly #erased = new Map<number, Map<number, boolean>>();

  newNumber(): number {
    return ++this.#numbers;
  }

  marker(): Entry {
    return { number: this.newNumber(), key: "", value: "", state: "marker" };
  }

  topic(name: string): Topic | undefined {
    return this.live.find((one) => one.name === name);
  }

  erasedIn({ life }: Pick<Topic, "life">): Map<number, boolean> {
    if (!this.#erased.has(life)) this.#erased.set(life, new Map());
    return this.#erased.get(life)!;
  }

  /** Returns the records of a partition, also those of aborted and open transactions. */
  records(topic: Topic, partition: number): (Entry & { offset: number })[] {
    const { start, entries } = topic.logs[partition];
    return entries.map((entry, offset) => ({ ...entry, offset })).slice(start)
      .filter(({ state, number, isCompacted }) =>
        state !== "marker" && !isCompacted && !this.erasedIn(topic).has(number)
      );
  }

  /** Returns the offsets that go. */
  erase(topic: Topic, partition: number, offset: number): number[] {
    const records = this.records(topic, partition);
    const { key, state } = records.find((one) => one.offset === offset)!;
    const takesOlder = topic.compacts && state === "committed";
    const doomed = records.filter((one) =>
      one.offset === offset || takesOlder && one.offset < offset && one.key === key
    );
    for (const one of doomed) this.erasedIn(topic).set(one.number, takesOlder && one.offset === offset);
    return doomed.map((one) => one.offset);
  }

  delete(topic: Topic): void {
    this.live = this.live.filter((one) => one !== topic);
    this.deleted.push(topic);
  }

  /** Makes a live topic from a copy, in place of the topic that has the name. */
  bringBack(source: Topic, name: string, { isClone = false } = {}): Topic {
    const replaced = this.topic(name);
    if (replaced) this.delete(replaced);
    const isSecond = isClone || this.live.some(({ life }) => life === source.life);
    const life = isSecond ? this.newNumber() : source.life;
    const topic = { ...structuredClone(source), name, life, names: [...source.names, name] };
    for (const other of [source, replaced ?? source]) {
      for (const [number, takesOlder] of this.erasedIn(other)) {
        this.erasedIn(topic).set(number, takesOlder || this.erasedIn(topic).get(number) === true);
      }
    }
    this.live.push(topic);
    this.detach(topic);
    return topic;
  }

  /** Aborts the open transactions of a copy. It may have older values of erased keys, which compaction had removed. */
  detach(topic: Topic): void {
    for (const { start, entries } of topic.logs) {
      const open = entries.filter(({ state }) => state === "open");
      for (const entry of open) entry.state = "aborted";
      if (open.length > 0) entries.push(this.marker());
      for (const [offset, { number, key, state, isCompacted }] of entries.entries()) {
        const takesOlder = this.erasedIn(topic).get(number) && state === "committed" && !isCompacted;
        if (!takesOlder || !topic.compacts || offset < start) continue;
        for (const older of entries.slice(0, offset)) if (older.key === key) older.isCompacted = true;
      }
    }
  }

  /** Counts the records that a consumer gets from `present`, and that `copy` never had or has not committed. */
  dropped(present: Topic, copy: Topic): number {
    const kept = numbersOf(copy, ({ state }) => state === "committed");
    return present.logs.flatMap((_, partition) => this.records(present, partition))
      .filter(({ state, number }) => state === "committed" && !kept.has(number)).length;
  }

  /** Returns what the receipt of an erasure says about the snapshots and the other topics. */
  copiesOf(topic: Topic): string[] {
    const line = (kind: string, name: string, copies: Topic[], isLive = false) => {
      const related = copies.filter((one) => one !== topic && one.names.some((name) => topic.names.includes(name)));
      const servesErased = related.some((copy) =>
        [...numbersOf(copy)].some((number) => this.erasedIn(topic).has(number) && !this.erasedIn(copy).has(number))
      );
      const hasUnsearched = isLive || topic.compacts ||
        related.some((copy) => !numbersOf(copy).isSubsetOf(numbersOf(topic)));
      return related.length === 0 ? [] : copyText({ kind, name, servesErased, hasUnsearched });
    };
    return [
      ...this.snapshots.flatMap(({ id, topics }) => line("snapshot", id, topics)),
      ...this.deleted.flatMap((one) => line("deleted topic", one.name, [one])),
      ...this.live.flatMap((one) => line(topic.names.includes(one.name) ? "source" : "clone", one.name, [one], true)),
    ].sort();
  }
}

export function copyText({ kind, name, servesErased, hasUnsearched }): string {
  return `${kind} ${name}${servesErased ? ", serves erased records" : ""}${hasUnsearched ? ", has others" : ""}`;
}

function numbersOf({ logs }: Topic, counts = (_: Entry) => true): Set<number> {
  return new Set(logs.flatMap(({ start, entries }) => entries.slice(start)).filter(counts).map(({ number }) => number));
}
