/** The format of dead letters (KIP-1191). */

import { RecordsFault } from "./fault.ts";
import { type BatchRecord, openRecords } from "./record.ts";

/** The headers that say which record a share group has given up, and why. Their values are text. */
export const DEAD_LETTER_HEADERS = {
  topic: "__dlq.errors.topic",
  partition: "__dlq.errors.partition",
  offset: "__dlq.errors.offset",
  group: "__dlq.errors.group",
  deliveryCount: "__dlq.errors.delivery.count",
  message: "__dlq.errors.message",
  /** Only kaas writes this one. */
  topicId: "__dlq.errors.topic.id",
} as const;

/** What a dead letter copies. Undefined for a record that is gone or too large. */
export type Payload = Pick<BatchRecord, "key" | "value"> | undefined;

/** Returns the payloads of these offsets of a batch, until they exceed `maxBytes`; at least the first. */
export function payloadsOf(
  batch: Uint8Array,
  offsets: readonly number[],
  maxBytes: number,
  maxUnpackedBytes: number,
): Payload[] | RecordsFault {
  const cursor = openRecords(batch, 0, maxUnpackedBytes);
  if (cursor instanceof RecordsFault) return cursor;
  const copy = (start: number, length: number) =>
    length < 0 ? null : new Uint8Array(cursor.bytes.subarray(start, start + length));
  const payloads: Payload[] = [];
  let hasRecord = cursor.next();
  let bytes = 0;
  for (const offset of offsets) {
    while (hasRecord && cursor.offset < offset) hasRecord = cursor.next();
    if (hasRecord && cursor.offset === offset && cursor.end - cursor.start <= maxBytes) {
      payloads.push({
        key: copy(cursor.keyStart, cursor.keyLength),
        value: copy(cursor.valueStart, cursor.valueLength),
      });
      if ((bytes += cursor.end - cursor.start) > maxBytes) break;
    } else payloads.push(undefined);
  }
  return cursor.fault ?? payloads;
}
