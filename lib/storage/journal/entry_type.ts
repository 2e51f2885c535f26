/**
 * Encodes journal entries with the schemas of the wire protocol, as Kafka encodes the records of its coordinators. A
 * key starts with the number of its type, and a value with its version, both int16. Values can gain tagged fields
 * (KIP-482) without a new version.
 */

import { decode, encodePrefixed, prefixOf } from "../../protocol/codec.ts";
import { message, type Shape, type ShapeInput, type ShapeValue } from "../../protocol/schema.ts";
import type { JournalEntry } from "./journal.ts";

const VERSION = 0;
const PREFIX_BYTES = 2;

/** Declares a type of entry. Its `id` must be unique within a journal, and never change. */
export function entryType<Key extends Shape, Value extends Shape>(id: number, name: string, key: Key, value: Value) {
  const head = { apiKey: -1, type: "stored", versions: `${VERSION}` } as const;
  const keySchema = message({ ...head, name: `${name}Key`, flexible: "none" }, key);
  const valueSchema = message({ ...head, name: `${name}Value`, flexible: "0+" }, value);
  return {
    /** Encodes an entry; a null value makes a tombstone. @throws {UnencodableValue} for a string above 32,767 bytes */
    encode(key: ShapeInput<Key>, value: ShapeInput<Value> | null): JournalEntry {
      return {
        key: encodePrefixed(keySchema, VERSION, key, id),
        value: value && encodePrefixed(valueSchema, VERSION, value),
      };
    },
    /** Like `decode`, for an entry that was looked up by its key. */
    decodeValue(entry: JournalEntry | undefined): ShapeValue<Value> | undefined {
      const value = entry?.value;
      return value && prefixOf(value) === VERSION ? decode(valueSchema, VERSION, value, PREFIX_BYTES) : undefined;
    },
    /** Returns null for a tombstone, another type or an unknown version. @throws {MalformedFrame} */
    decode({ key, value }: JournalEntry): { key: ShapeValue<Key>; value: ShapeValue<Value> } | null {
      if (value === null || prefixOf(key) !== id || prefixOf(value) !== VERSION) return null;
      return {
        key: decode(keySchema, VERSION, key, PREFIX_BYTES),
        value: decode(valueSchema, VERSION, value, PREFIX_BYTES),
      };
    },
  };
}
