/** Reads the incremental backups that follow a base backup. Each is a *point* to which the cluster can be restored. */

import { crc32c } from "../../protocol/records/crc32c.ts";
import { ignoreLost, LostObjectError, type ObjectStore } from "../../storage/remote/object_store.ts";
import type { Lineage } from "../repository/promotions.ts";
import { type Backup, backupKey, Repository } from "../repository/repository.ts";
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

/** How much of an object is read to get its metadata without its records. Enough for some thousand partitions. */
const HEAD_BYTES = 64 << 10;

/** An incremental backup in the object store. */
export interface StoredIncrement extends Increment {
  changes(): Changes;
  /** Yields the verified parts in order, each with the whole object that it is in. @throws {StoreError} */
  readParts(): AsyncIterable<{ readonly key: string; readonly object: Uint8Array; readonly bytes: Uint8Array }>;
}

/** The incremental backups after one base backup. Every method throws `StoreError`. */
export class Chain {
  /** The number of the last incremental backup before the base backup. */
  readonly after: number;

  constructor(readonly repository: Repository, readonly backup: Backup, private readonly lineage: Lineage) {
    this.after = backup.chain?.after ?? 0;
  }

  /**
   * Lists the keys of the later incremental backups and their parts. `last` is the highest number that the object store
   * must have.
   */
  async list(): Promise<{ keys: Set<string>; last: number }> {
    if (this.backup.chain === undefined) return { keys: new Set(), last: this.after };
    const names = await this.repository.list(INCREMENTS, this.keyOf(this.after).slice(INCREMENTS.length));
    const own = names.filter((name) => INCREMENTS + name === this.keyOf(numberOfIncrement(name)));
    const last = Math.max(this.after, this.lineage.at(-1)?.increment ?? 0, numberOfIncrement(own.at(-1) ?? "0-0"));
    return { keys: new Set(names.map((name) => INCREMENTS + name)), last };
  }

  /** Yields the incremental backups after `previous`, or after the base backup, up to `last`. */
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
        throw new LostObjectError("missing", `${this.repository.store.url}/${backupKey(increment.backupId)}`);
      }
      if (previous && increment.previousId !== previous.id) {
        throw new LostObjectError("damaged", url, "it does not continue the previous incremental backup");
      }
      yield previous = increment;
    }
  }

  /** @param readsAll whether the parts will be read, so that one request should get the whole object */
  read(number: number, readsAll = false): Promise<StoredIncrement> {
    const key = this.keyOf(number);
    return this.#mirrorFirst(async (store) => {
      let object = await store.get(key, readsAll ? undefined : { position: 0, length: HEAD_BYTES });
      const isWhole = readsAll || object.length < Math.max(HEAD_BYTES, headLength(object));
      if (!readsAll && object.length < headLength(object)) object = await store.get(key);
      const url = `${store.url}/${key}`;
      const increment = await Promise.try(decodeIncrement, object).catch(() => {
        throw new LostObjectError("damaged", url, "wrong checksum");
      });
      if (increment.origin !== this.backup.chain?.origin || incrementKey(increment) !== key) {
        throw new LostObjectError(
          "damaged",
          url,
          `it is misplaced, and belongs at ${increment.origin}/${incrementKey(increment)}`,
        );
      }
      const { parts } = increment;
      const readPart = (part: Part) =>
        this.#mirrorFirst(async (from) => {
          const isRead = isWhole && part.key === key && from === store;
          return verifiedPart(from, part, isRead ? object : await from.get(part.key));
        });
      return { ...increment, readParts: () => this.#readAhead(parts.length, (at) => readPart(parts[at])) };
    });
  }

  keyOf(number: number): string {
    const timeline = this.lineage.findLast(({ increment }) => increment < number)?.timeline ?? 0;
    return incrementKey({ number, timeline });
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

function verifiedPart({ url }: ObjectStore, { key, length, crc }: Part, object: Uint8Array) {
  const bytes = object.subarray(Math.max(0, object.length - length));
  if (bytes.length !== length || crc32c(bytes) !== crc) {
    throw new LostObjectError("damaged", `${url}/${key}`, "wrong checksum");
  }
  return { key, object, bytes };
}
