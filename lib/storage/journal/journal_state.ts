/** The durable entries of a journal in memory: the live ones by key, and the feed of changes. */
import { createHash } from "node:crypto";
import { ChangeFeed, type JournalRecord } from "./change_feed.ts";

/** Approximate on-disk size of an entry, excluding key and value. */
const ENTRY_OVERHEAD_BYTES = 12;

/** Selects the keys whose changes go to the feed. */
export type FeedFilter = (key: Uint8Array) => boolean;

/** Built by applying records in the order of the files. */
export class JournalState {
  readonly feed = new ChangeFeed();
  /** Approximate on-disk size of the live entries. */
  bytes = 0;
  readonly #live = new Map<string, JournalRecord>();

  constructor(private readonly isInFeed: FeedFilter = () => false) {}

  /** The number of live entries. */
  get size(): number {
    return this.#live.size;
  }

  /** Returns the live entries. */
  values(): Iterable<JournalRecord> {
    return this.#live.values();
  }

  apply(record: JournalRecord): void {
    const key = mapKey(record.key);
    const before = this.#live.get(key);
    if (before !== undefined) {
      before.isReplaced = true;
      this.bytes -= bytesOf(before);
    }
    if (record.value === null) this.#live.delete(key);
    else {
      this.#live.set(key, record);
      this.bytes += bytesOf(record);
    }
    if (this.isInFeed(record.key)) this.feed.add(record);
  }

  /** Returns records that rebuild this state, with the offsets of the feed. */
  snapshot(): JournalRecord[] {
    this.feed.compact();
    const others = [...this.values()].filter(({ key }) => !this.isInFeed(key));
    const { endOffset, records } = this.feed;
    return records.concat(others.map((record, at) => ({ ...record, offset: endOffset + at })));
  }
}

/** Returns the approximate size of an entry on disk. */
export function bytesOf({ key, value }: JournalRecord): number {
  return key.length + (value?.length ?? 0) + ENTRY_OVERHEAD_BYTES;
}

const latin1 = new TextDecoder("latin1");

/** Converts a key to a string. Distinct keys give distinct strings. */
function mapKey(key: Uint8Array): string {
  // V8 hashes long strings by their length alone. No other key starts with this character.
  if (key.length > 16_000) return `\uffff${createHash("sha256").update(key).digest("base64")}`;
  // The decoder is slow for short input, and the number of arguments is limited.
  return key.length <= 1024 ? Reflect.apply(String.fromCharCode, null, key) : latin1.decode(key);
}
