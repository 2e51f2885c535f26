/** Reads the increments that follow a backup. Each is a *point* to which the cluster can be restored. */

import type { TopicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { crc32c } from "../../protocol/records/crc32c.ts";
import { ignoreLost, isLost, type ObjectStore, StoreError } from "../../storage/remote/object_store.ts";
import { readTopics, renamedAsLost } from "../repository/layout.ts";
import type { Promotion } from "../repository/promotions.ts";
import { type Backup, backupKey, Repository } from "../repository/repository.ts";
import { isAmongAttempts } from "./attempts.ts";
import {
  type Changes,
  decodeIncrement,
  headLength,
  type Increment,
  incrementKey,
  INCREMENTS,
  numberOfIncrement,
  type Part,
} from "./increment.ts";

/** Enough for the changes of some thousand partitions. */
const HEAD_BYTES = 64 << 10;

/** An increment in the store. */
export interface StoredIncrement extends Increment {
  changes(): Changes;
  /** Yields the verified parts in order, each with the whole object that it is in. @throws {StoreError} */
  readParts(): AsyncIterable<{ readonly key: string; readonly object: Uint8Array; readonly bytes: Uint8Array }>;
}

/** The cluster at a backup, or at one of the increments after that backup. */
export interface Point extends Pick<Increment, "number" | "takenMs" | "gaps"> {
  readonly topics: readonly TopicDefinition[];
  /** The object that keeps a later point from being reached. */
  readonly loss?: { readonly key: string; readonly problem: string; readonly message: string };
}

export interface PointQuery {
  /** In wall-clock ms. Default: the last point. */
  readonly untilMs?: number | undefined;
  /** The number of the last increment to consider, which must exist. Default: the last that the store lists. */
  readonly last?: number | undefined;
  /** Selects the last point that has a topic of this name, if there is such a point. */
  readonly topic?: string | undefined;
  /** Whether to verify the records too. */
  readonly readsAll?: boolean;
}

/** Every method throws `StoreError`. */
export class Chain {
  /** The number of the last increment before the backup. */
  readonly after: number;

  private constructor(
    readonly repository: Repository,
    readonly backup: Backup,
    readonly promotions: readonly Promotion[],
  ) {
    this.after = backup.chain?.after ?? 0;
  }

  static async open(repository: Repository, backup: Backup): Promise<Chain> {
    return new Chain(repository, backup, await repository.promotions());
  }

  /** Returns the highest number that the store lists or a promotion names; at least `after`. */
  async last(after = this.after): Promise<number> {
    if (this.backup.chain === undefined) return after;
    const { store, mirror } = this.repository;
    const first = this.#keyOf(after).slice(INCREMENTS.length);
    const names = [...await store.list(INCREMENTS, first), ...await mirror?.objects.list(INCREMENTS, first) ?? []];
    return names.filter((name) => INCREMENTS + name === this.#keyOf(numberOfIncrement(name)))
      .reduce(
        (last, name) => Math.max(last, numberOfIncrement(name)),
        Math.max(after, this.promotions.at(-1)?.increment ?? 0),
      );
  }

  /** Yields the increments after `previous`, or after the backup, up to `last`. */
  async *increments(
    { previous, last, readsAll = false }: {
      previous?: Increment | undefined;
      last: number;
      readsAll?: boolean | undefined;
    },
  ): AsyncIterable<StoredIncrement> {
    const first = (previous?.number ?? this.after) + 1;
    for await (const increment of this.#readAhead(last + 1 - first, (at) => this.read(first + at, readsAll))) {
      const url = `${this.repository.store.url}/${incrementKey(increment)}`;
      if (increment.backupId > this.backup.id) {
        throw new StoreError("missing", `${this.repository.store.url}/${backupKey(increment.backupId)}`);
      }
      if (previous && increment.previousId !== previous.id) {
        throw new StoreError("damaged", url, "it does not follow the increment before");
      }
      yield previous = increment;
    }
  }

  /** @param readsAll whether the parts will be read, so that one request should get the whole object */
  read(number: number, readsAll = false): Promise<StoredIncrement> {
    const key = this.#keyOf(number);
    return this.#mirrorFirst(async (store) => {
      let object = await store.get(key, readsAll ? undefined : { position: 0, length: HEAD_BYTES });
      if (!readsAll && object.length < headLength(object)) object = await store.get(key);
      const url = `${store.url}/${key}`;
      const increment = await Promise.try(decodeIncrement, object).catch(() => {
        throw new StoreError("damaged", url, "wrong checksum");
      });
      if (increment.origin !== this.backup.chain?.origin || incrementKey(increment) !== key) {
        throw new StoreError(
          "damaged",
          url,
          `it is foreign, and belongs at ${increment.origin}/${incrementKey(increment)}`,
        );
      }
      const { parts } = increment;
      const readPart = (part: Part) =>
        this.#mirrorFirst(async (from) => {
          const isRead = readsAll && part.key === key && from === store;
          return verifiedPart(from, part, isRead ? object : await from.get(part.key));
        });
      return { ...increment, readParts: () => this.#readAhead(parts.length, (at) => readPart(parts[at])) };
    });
  }

  /** Returns the last point that matches. A lost increment is no error, and ends the search. */
  async point({ untilMs = Infinity, last, topic, readsAll }: PointQuery): Promise<Point> {
    const { repository, backup } = this;
    let topics = await readTopics(repository, backup);
    let point: Point = { number: this.after, takenMs: backup.takenMs, gaps: {}, topics };
    if (backup.chain === undefined) return point;
    try {
      for await (const increment of this.increments({ last: last ?? await this.last(), readsAll })) {
        const { number, takenMs, gaps } = increment;
        if (takenMs > untilMs) break;
        if (readsAll) { for await (const _ of increment.readParts()); }
        topics = topicsAfter(topics, increment);
        const isWanted = topic === undefined || topics.some(({ name }) => name === topic);
        if (isWanted && !isAmongAttempts(increment.id, backup.chain.earlierIds)) {
          point = { number, takenMs, gaps, topics };
        }
      }
      return point;
    } catch (error) {
      if (!isLost(error)) throw error;
      return { ...point, loss: { key: repository.keyOf(error), problem: error.problem, message: error.message } };
    }
  }

  #keyOf(number: number): string {
    return incrementKey({
      number,
      timeline: this.promotions.findLast(({ increment }) => increment < number)?.timeline ?? 0,
    });
  }

  async #mirrorFirst<T>(read: (store: ObjectStore) => Promise<T>): Promise<T> {
    const { store, mirror } = this.repository;
    return (mirror && await read(mirror.objects).catch(ignoreLost)) ?? await read(store);
  }

  /** Yields `count` results in order, while the next are being read. */
  async *#readAhead<T>(count: number, read: (at: number) => Promise<T>): AsyncIterable<T> {
    const reading: Promise<T>[] = [];
    try {
      for (let at = 0; at < count || reading.length > 0;) {
        while (at < count && reading.length < this.repository.objectsAtOnce) {
          reading.push(read(at++));
          reading.at(-1)!.catch(() => {});
        }
        yield await reading.shift()!;
      }
    } finally {
      await Promise.allSettled(reading);
    }
  }
}

/** A topic that has a namesake, but was not deleted, has vanished from the volume. */
function topicsAfter(before: TopicDefinition[], { topics, deletedIds }: Increment): TopicDefinition[] {
  if (topics.length + deletedIds.length === 0) return before;
  const replaced = new Set([...deletedIds, ...topics.map(({ topicId }) => topicId)]);
  const names = new Set(topics.map(({ name }) => name));
  const others = before.filter(({ topicId }) => !replaced.has(topicId));
  return [...others.map((topic) => names.has(topic.name) ? renamedAsLost(topic) : topic), ...topics];
}

function verifiedPart({ url }: ObjectStore, { key, length, crc }: Part, object: Uint8Array) {
  const bytes = object.subarray(Math.max(0, object.length - length));
  if (bytes.length !== length || crc32c(bytes) !== crc) {
    throw new StoreError("damaged", `${url}/${key}`, "wrong checksum");
  }
  return { key, object, bytes };
}
