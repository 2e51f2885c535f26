/**
 * A data folder as a single broker of the Rust implementation leaves it after a clean shutdown. Topic `t1` has
 * the values "1" to "500" from an idempotent producer in partition 0, and nothing in partition 1.
 *
 * No code of kaas writes these bytes, so a change of kaas's formats cannot change the sample.
 */

import { Buffer } from "node:buffer";
import { createCRC32 } from "hash-wasm";

export const RUST_PRODUCER_ID = 2 ** 40;

const RECORDS = 500;
const WRITTEN_AT = "2026-12-01T03:11:20.339335371Z";
const CASTAGNOLI = 0x82f63b78;

export async function writeRustFolder(folder: string): Promise<void> {
  const recent = [{ first_seq: 0, last_seq: RECORDS - 1, base_offset: 0 }];
  writeFiles(
    `${folder}/t1/0`,
    partitionFiles(await batch(), RECORDS, [{ producer_id: RUST_PRODUCER_ID, epoch: 0, recent }]),
  );
  writeFiles(`${folder}/t1/1`, partitionFiles(new Uint8Array(), 0));
  writeFiles(`${folder}/__cluster`, {
    "assignment.json": {
      controllerEpoch: 0,
      assignmentVersion: 6,
      generatedAt: WRITTEN_AT,
      controller: "kaas-0",
      brokers: [{ id: "kaas-0", health: "alive", lastSeen: WRITTEN_AT }],
      partitions: [0, 1].map((partition) => ({ topic: "t1", partition, broker: "kaas-0", epoch: 1, role: "leader" })),
    },
  });
  writeFiles(`${folder}/__cluster/producer_ids`, { "kaas-0.json": { nextBlock: 1000 } });
  for (const name of ["marker_queue", "producer_fences", "txn_state"]) Deno.mkdirSync(`${folder}/__cluster/${name}`);
}

function writeFiles(folder: string, files: Record<string, object>): void {
  Deno.mkdirSync(folder, { recursive: true });
  for (const [name, content] of Object.entries(files)) {
    Deno.writeFileSync(
      `${folder}/${name}`,
      content instanceof Uint8Array ? content : Buffer.from(JSON.stringify(content)),
    );
  }
}

function partitionFiles(log: Uint8Array, highWatermark: number, producers?: object[]): Record<string, object> {
  return {
    "00000000-00000000000000000000.log": log,
    "00000000-00000000000000000000.index": new Uint8Array(),
    "manifest.json": { epoch: 0, highWatermark, logStartOffset: 0 },
    "recovery-checkpoint.json": { segmentBase: 0, bytePos: log.length, highWatermark },
    "producer-state.snapshot": { version: 1, entries: producers },
  };
}

/** Base offset, attributes, producer epoch and base sequence are zero. */
async function batch(): Promise<Uint8Array> {
  const bytes = Buffer.concat([Buffer.alloc(61), ...Array.from({ length: RECORDS }, (_, offset) => record(offset))]);
  const timestamp = BigInt(Date.parse(WRITTEN_AT));
  bytes.writeInt32BE(bytes.length - 12, 8);
  bytes.writeInt32BE(-1, 12); // The Rust implementation does not fill in the leader epoch.
  bytes.writeInt8(2, 16); // magic
  bytes.writeInt32BE(RECORDS - 1, 23); // last offset delta
  bytes.writeBigInt64BE(timestamp, 27); // base timestamp
  bytes.writeBigInt64BE(timestamp, 35); // max timestamp
  bytes.writeBigInt64BE(BigInt(RUST_PRODUCER_ID), 43);
  bytes.writeInt32BE(RECORDS, 57);
  bytes.set((await createCRC32(CASTAGNOLI)).update(bytes.subarray(21)).digest("binary"), 17);
  return bytes;
}

function record(offset: number): Uint8Array {
  const value = Buffer.from(String(offset + 1));
  // Attributes, timestamp delta, offset delta, a null key, the value, and the number of headers.
  const body = [0, 0, ...varint(offset), ...varint(-1), ...varint(value.length), ...value, 0];
  return Uint8Array.of(...varint(body.length), ...body);
}

/** Zigzag encoding, for numbers that fit into two bytes. */
function varint(number: number): number[] {
  const zigzag = (number << 1) ^ (number >> 31);
  return zigzag < 0x80 ? [zigzag] : [zigzag & 0x7f | 0x80, zigzag >> 7];
}
