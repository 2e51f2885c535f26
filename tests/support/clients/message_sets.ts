/**
 * Encodes and decodes message sets of magic 0 and 1, as clients before Kafka 0.11 do. Shares no code with
 * lib/protocol/records, so that it checks the broker independently. The layout of a message:
 *
 *     offset int64, size int32, CRC-32 uint32, magic int8, attributes int8, [timestamp int64], key, value
 */

import assert from "node:assert/strict";
import { crc32, gunzipSync, gzipSync } from "node:zlib";
import { joined } from "./raw_client.ts";

/** One message. Times are ms; magic 0 has none. */
export interface OldMessage {
  readonly offset: number;
  readonly timestamp: number | null;
  readonly key: string | null;
  readonly value: string | null;
}

const GZIP = 1;
const APPEND_TIME = 8;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** Encodes a message set. With `gzip`, it is one wrapper message, whose inner offsets are relative in magic 1. */
export function messageSet(
  magic: 0 | 1,
  messages: readonly { key?: string | null; value: string | null; timestamp?: number }[],
  { gzip = false } = {},
): Uint8Array {
  const set = joined(
    messages.map(({ key = null, value, timestamp = -1 }, offset) =>
      message(magic, { offset, timestamp, attributes: 0, key: bytesOf(key), value: bytesOf(value) })
    ),
  );
  if (!gzip) return set;
  const timestamp = Math.max(...messages.map(({ timestamp = -1 }) => timestamp));
  const offset = messages.length - 1;
  return message(magic, { offset, timestamp, attributes: GZIP, key: null, value: gzipSync(set) });
}

function message(
  magic: 0 | 1,
  { offset, timestamp, attributes, key, value }: {
    offset: number;
    timestamp: number;
    attributes: number;
    key: Uint8Array | null;
    value: Uint8Array | null;
  },
): Uint8Array {
  const prefix = magic === 0 ? 18 : 26;
  const bytes = new Uint8Array(prefix + 8 + (key?.length ?? 0) + (value?.length ?? 0));
  const view = new DataView(bytes.buffer);
  view.setBigInt64(0, BigInt(offset));
  view.setInt32(8, bytes.length - 12);
  view.setInt8(16, magic);
  view.setInt8(17, attributes);
  if (magic === 1) view.setBigInt64(18, BigInt(timestamp));
  view.setInt32(prefix, key?.length ?? -1);
  if (key !== null) bytes.set(key, prefix + 4);
  const valueAt = prefix + 4 + (key?.length ?? 0);
  view.setInt32(valueAt, value?.length ?? -1);
  if (value !== null) bytes.set(value, valueAt + 4);
  view.setUint32(12, crc32(bytes.subarray(16)));
  return bytes;
}

function bytesOf(text: string | null): Uint8Array | null {
  return text === null ? null : encoder.encode(text);
}

/** Decodes a fetched message set, and decompresses wrappers. Asserts each message's magic and CRC. */
export function messagesIn(magic: 0 | 1, set: Uint8Array): OldMessage[] {
  const messages: OldMessage[] = [];
  for (let at = 0; at < set.length;) {
    const view = new DataView(set.buffer, set.byteOffset + at);
    const end = at + 12 + view.getInt32(8);
    assert.ok(end <= set.length, "a message is cut");
    assert.equal(crc32(set.subarray(at + 16, end)), view.getUint32(12), "a message has a wrong CRC");
    assert.equal(view.getInt8(16), magic);
    const attributes = view.getInt8(17);
    const timestamp = magic === 0 ? null : Number(view.getBigInt64(18));
    const prefix = magic === 0 ? 18 : 26;
    const keyLength = view.getInt32(prefix);
    const valueAt = prefix + 4 + Math.max(0, keyLength);
    const valueLength = view.getInt32(valueAt);
    const field = (start: number, length: number) => length < 0 ? null : set.subarray(at + start, at + start + length);
    const key = field(prefix + 4, keyLength);
    const value = field(valueAt + 4, valueLength);
    assert.equal(at + valueAt + 4 + Math.max(0, valueLength), end, "a message has bytes left over");
    const offset = Number(view.getBigInt64(0));
    if ((attributes & 7) === 0) {
      messages.push({ offset, timestamp, key: textOf(key), value: textOf(value) });
    } else {
      assert.equal(attributes & 7, GZIP);
      const inside = messagesIn(magic, gunzipSync(value!));
      const shift = magic === 1 ? offset - inside.at(-1)!.offset : 0;
      const stamped = (attributes & APPEND_TIME) !== 0;
      for (const one of inside) {
        messages.push({ ...one, offset: one.offset + shift, timestamp: stamped ? timestamp : one.timestamp });
      }
    }
    at = end;
  }
  return messages;
}

function textOf(bytes: Uint8Array | null): string | null {
  return bytes === null ? null : decoder.decode(bytes);
}
