/** The durable entries of a journal in memory: the live ones by key, and the feed of changes. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { NO_TIMESTAMP } from "../../protocol/records/batch.ts";
import { ChangeFeed, lengthOf } from "./change_feed.ts";
import type { JournalRecord } from "./packed_records.ts";

/** Approximate on-disk size of an entry, excluding key and value. */
const ENTRY_OVERHEAD_BYTES = 12;
/** Longer keys are replaced by their SHA-256, because V8 hashes very long strings by their length alone. */
const MAX_PLAIN_KEY_BYTES = 16_000;

/** Selects the keys whose changes go to the feed. */
export type FeedFilter = (key: Uint8Array) => boolean;

/** Built by applying records in the order of the files. */
export class JournalState {
  readonly feed = new ChangeFeed();
  /** Approximate on-disk size of the live entries. */
  bytes = 0;
  /** The number of live entries. */
  size = 0;
  /** The live entries outside the feed, as Latin-1 strings, which take a quarter of the memory of typed arrays. */
  readonly #others = new Map<string, JournalRecord | string>();

  constructor(private readonly isInFeed: FeedFilter = () => false) {}

  *values(): Iterable<JournalRecord> {
    yield* this.feed.values();
    yield* this.#others.entries().map(unpack);
  }

  get(key: Uint8Array): JournalRecord | undefined {
    if (this.isInFeed(key)) return this.feed.get(key);
    const name = mapKey(key);
    return this.#others.has(name) ? unpack([name, this.#others.get(name)!]) : undefined;
  }

  apply(record: JournalRecord): void {
    const replacedLength = this.isInFeed(record.key) ? this.feed.add(record) : this.#applyOther(record);
    if (replacedLength !== undefined) {
      this.size--;
      this.bytes -= replacedLength + ENTRY_OVERHEAD_BYTES;
    }
    if (record.value === null) return;
    this.size++;
    this.bytes += bytesOf(record);
  }

  /** Returns records that rebuild the state of this moment, with the offsets of the feed. */
  snapshot(): Iterable<JournalRecord> {
    const { endOffset } = this.feed;
    const inFeed = this.feed.snapshot();
    const names = [...this.#others.keys()];
    const others = [...this.#others.values()];
    return {
      *[Symbol.iterator]() {
        yield* inFeed;
        yield* others.values().map((kept, at) => ({ ...unpack([names[at], kept]), offset: endOffset + at }));
      },
    };
  }

  /** Applies a record that is not part of the change feed. Returns the length of the record that it replaces. */
  #applyOther(record: JournalRecord): number | undefined {
    const { key, value } = record;
    const name = mapKey(key);
    const before = this.#others.get(name);
    if (value === null) this.#others.delete(name);
    else if (key.length <= MAX_PLAIN_KEY_BYTES) this.#others.set(name, latin1Of(value));
    else this.#others.set(name, { ...record, key: key.slice(), value: value.slice() });
    return typeof before === "string" ? key.length + before.length : before && lengthOf(before);
  }
}

/** Returns the approximate size of an entry on disk. */
export function bytesOf(record: JournalRecord): number {
  return lengthOf(record) + ENTRY_OVERHEAD_BYTES;
}

function unpack([name, kept]: [string, JournalRecord | string]): JournalRecord {
  return typeof kept === "string"
    ? { key: bytesIn(name), value: bytesIn(kept), offset: 0, timestamp: NO_TIMESTAMP }
    : kept;
}

/** Converts a key to a string. Distinct keys give distinct strings. */
function mapKey(key: Uint8Array): string {
  if (key.length <= MAX_PLAIN_KEY_BYTES) return latin1Of(key);
  // U+FFFF is outside Latin-1, so a hashed key cannot collide with a plain key.
  return `\uffff${createHash("sha256").update(key).digest("base64")}`;
}

function latin1Of(bytes: Uint8Array): string {
  // `fromCharCode` is faster than `Buffer` for short input, but takes only a limited number of arguments.
  return bytes.length <= 1024 ? Reflect.apply(String.fromCharCode, null, bytes) : Buffer.from(bytes).toString("latin1");
}

function bytesIn(latin1: string): Uint8Array {
  const bytes = new Uint8Array(latin1.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = latin1.charCodeAt(at);
  return bytes;
}
