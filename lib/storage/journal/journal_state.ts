/** The durable entries of a journal in memory: the live ones by key, and the feed of changes. */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { NO_TIMESTAMP } from "../../protocol/records/batch.ts";
import { ChangeFeed, type JournalRecord, lengthOf } from "./change_feed.ts";

/** Approximate on-disk size of an entry, excluding key and value. */
const ENTRY_OVERHEAD_BYTES = 12;
/** V8 hashes longer strings by their length alone. */
const MAX_PLAIN_KEY_BYTES = 16_000;
/** Packing would save a larger record little. */
const MAX_PACKED_BYTES = 512;

/** Selects the keys whose changes go to the feed. */
export type FeedFilter = (key: Uint8Array) => boolean;

/** Keeps key and value as Latin-1 strings, because each typed array costs about 200 bytes. */
class PackedRecord implements JournalRecord {
  readonly #key: string;
  readonly #value: string;
  readonly offset: number;
  readonly timestamp: number;
  isReplaced = false;

  constructor(key: string, { value, offset, timestamp }: JournalRecord) {
    this.#key = key;
    this.#value = latin1Of(value!);
    this.offset = offset;
    this.timestamp = timestamp;
  }

  get key(): Uint8Array {
    return bytesIn(this.#key);
  }

  get value(): Uint8Array {
    return bytesIn(this.#value);
  }

  get packedBytes(): number {
    return this.#key.length + this.#value.length;
  }
}

/** Built by applying records in the order of the files. */
export class JournalState {
  readonly feed = new ChangeFeed();
  /** Approximate on-disk size of the live entries. */
  bytes = 0;
  /** A record that has nothing but key and value is kept as two Latin-1 strings, in a quarter of the memory. */
  readonly #live = new Map<string, JournalRecord | string>();

  constructor(private readonly isInFeed: FeedFilter = () => false) {}

  /** The number of live entries. */
  get size(): number {
    return this.#live.size;
  }

  /** Returns the live entries. */
  values(): Iterable<JournalRecord> {
    return this.#live.entries().map(([key, kept]) => typeof kept === "string" ? unpack(bytesIn(key), kept) : kept);
  }

  get(key: Uint8Array): JournalRecord | undefined {
    const kept = this.#live.get(mapKey(key));
    return typeof kept === "string" ? unpack(key, kept) : kept;
  }

  apply(record: JournalRecord): void {
    const key = mapKey(record.key);
    const before = this.#live.get(key);
    const isInFeed = this.isInFeed(record.key);
    if (typeof before === "string") this.bytes -= key.length + before.length + ENTRY_OVERHEAD_BYTES;
    else if (before !== undefined) {
      before.isReplaced = true;
      this.bytes -= bytesOf(before);
    }
    const isPlain = record.key.length <= MAX_PLAIN_KEY_BYTES;
    const isSmall = record.value !== null && bytesOf(record) <= MAX_PACKED_BYTES;
    const kept = isSmall && (isInFeed || record.timestamp !== NO_TIMESTAMP) ? new PackedRecord(key, record) : record;
    if (record.value === null) this.#live.delete(key);
    else {
      const isBare = !isInFeed && record.timestamp === NO_TIMESTAMP && isPlain;
      this.#live.set(key, isBare ? latin1Of(record.value) : kept);
      this.bytes += bytesOf(record);
    }
    if (isInFeed) this.feed.add(kept);
  }

  /** Returns records that rebuild this state, with the offsets of the feed. */
  snapshot(): JournalRecord[] {
    this.feed.compact();
    const others = [...this.values()].filter(({ key }) => !this.isInFeed(key));
    const { endOffset, records } = this.feed;
    return records.concat(
      others.map(({ key, value, timestamp }, at) => ({
        key,
        value,
        timestamp,
        isReplaced: false,
        offset: endOffset + at,
      })),
    );
  }
}

/** Returns the approximate size of an entry on disk. */
export function bytesOf(record: JournalRecord): number {
  return lengthOf(record) + ENTRY_OVERHEAD_BYTES;
}

function unpack(key: Uint8Array, value: string): JournalRecord {
  return { key, value: bytesIn(value), offset: 0, timestamp: NO_TIMESTAMP, isReplaced: false };
}

/** Converts a key to a string. Distinct keys give distinct strings. */
function mapKey(key: Uint8Array): string {
  if (key.length <= MAX_PLAIN_KEY_BYTES) return latin1Of(key);
  // No other key starts with this character.
  return `\uffff${createHash("sha256").update(key).digest("base64")}`;
}

function latin1Of(bytes: Uint8Array): string {
  // Buffer is slow for short input, and the number of arguments is limited.
  return bytes.length <= 1024 ? Reflect.apply(String.fromCharCode, null, bytes) : Buffer.from(bytes).toString("latin1");
}

function bytesIn(latin1: string): Uint8Array {
  const bytes = new Uint8Array(latin1.length);
  for (let at = 0; at < bytes.length; at++) bytes[at] = latin1.charCodeAt(at);
  return bytes;
}
