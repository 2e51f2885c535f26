/**
 * How a record names its schema, in Confluent's wire format:
 *
 *     before the data, or in the header __key_schema_id or __value_schema_id:
 *     0, ID int32   or   1, GUID 16 bytes;   for Protobuf, then the message's indexes
 */

import type { RecordsFault } from "../protocol/records/fault.ts";
import { summarizeRecords } from "../protocol/records/summary.ts";

export type RecordPart = "key" | "value";
export const RECORD_PARTS: readonly RecordPart[] = ["value", "key"];
/** An ID, or a GUID. */
export type SchemaId = number | string;

/** The size of an ID with its first byte, by that byte. */
const ID_BYTES = [5, 17];
/** Each schema of a batch may cost a call to another broker. */
export const MAX_SCHEMAS_PER_BATCH = 256;

export function schemaHeaderOf(part: RecordPart): string {
  return `__${part}_schema_id`;
}

/** Returns the schema that bytes begin with, and the rest of them; null if they are in another format. */
export function splitSchemaId(bytes: Uint8Array): { id: SchemaId; rest: Uint8Array } | null {
  const size = ID_BYTES[bytes[0]];
  if (!(bytes.length >= size)) return null;
  const id = bytes[0] === 0
    ? (bytes[1] << 24 | bytes[2] << 16 | bytes[3] << 8 | bytes[4]) >>> 0
    : bytes.subarray(1, size).toHex().replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  return { id, rest: bytes.subarray(size) };
}

/** The reverse of {@link splitSchemaId}. */
export function schemaIdBytes(id: SchemaId): Uint8Array {
  return Uint8Array.fromHex(typeof id === "number" ? id.toString(16).padStart(10, "0") : `01${id.replaceAll("-", "")}`);
}

/**
 * Returns the schemas of a batch's keys or values, each with the index of its first record. Null stands for data that
 * names no schema. Stops at one more than {@link MAX_SCHEMAS_PER_BATCH}, and allocates nothing for a record.
 */
export function schemaIdsOf(
  batch: Uint8Array,
  part: RecordPart,
  maxUnpackedBytes: number,
): Map<SchemaId | null, number> | RecordsFault {
  const header = new TextEncoder().encode(schemaHeaderOf(part));
  const firsts = new Map<SchemaId | null, number>();
  /** Where an ID has been seen, by a hash of its bytes. */
  const positions = new Map<number, number>();
  const summary = summarizeRecords(batch, maxUnpackedBytes, (record, index) => {
    const dataLength = part === "key" ? record.keyLength : record.valueLength;
    if (dataLength < 0 || firsts.size > MAX_SCHEMAS_PER_BATCH || firsts.has(null)) return;
    const { bytes } = record;
    const headerLength = record.findHeader(header);
    const start = headerLength >= 0 ? record.headerValueStart : part === "key" ? record.keyStart : record.valueStart;
    const size = ID_BYTES[bytes[start]];
    if (!((headerLength >= 0 ? headerLength : dataLength) >= size)) return void firsts.set(null, index);
    let hash = 0;
    for (let at = 0; at < size; at++) hash = (hash * 257 + bytes[start + at]) & 0x3fffffff;
    const seenAt = positions.get(hash);
    let equal = 0;
    while (seenAt !== undefined && equal < size && bytes[seenAt + equal] === bytes[start + equal]) equal++;
    if (equal === size) return;
    positions.set(hash, start);
    const { id } = splitSchemaId(bytes.subarray(start))!;
    if (!firsts.has(id)) firsts.set(id, index);
  });
  return "errorCode" in summary ? summary : firsts;
}
