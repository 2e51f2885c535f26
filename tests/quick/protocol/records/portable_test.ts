/** Compressed data that kaas can read, but the Java consumer or librdkafka cannot, is never stored as it is. */

import assert from "node:assert/strict";
import {
  Compression,
  HEADER_BYTES,
  LOG_OVERHEAD_BYTES,
  sealCrc,
  writeInt32,
} from "../../../../lib/protocol/records/batch.ts";
import { xxhash32 } from "../../../../lib/protocol/records/codecs/xxhash32.ts";
import { compress } from "../../../../lib/protocol/records/compression.ts";
import { concatenate } from "../../../../lib/protocol/records/concatenate.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { validateProduced } from "../../../../lib/protocol/records/validate.ts";
import { produceRules } from "./golden.ts";

const { gzip, lz4, snappy } = Compression;
const batchIn = (compression: Compression) =>
  buildBatch({ timestamp: produceRules.nowMs, records: [{ value: new Uint8Array(16) }], compression });
/** Ends with 17 zeros. */
const records = batchIn(Compression.none).subarray(HEADER_BYTES);
const joined = (...parts: Iterable<number>[]) => Uint8Array.from(parts.flatMap((part) => [...part]));
const inTwo = (codec: Compression) =>
  joined(compress(codec, records.subarray(0, 9)), compress(codec, records.subarray(9)));

function lz4Frame(flags: number, size: number, ...blocks: Iterable<number>[]): Uint8Array {
  const checksum = xxhash32(Uint8Array.of(flags, size), 0, 2) >>> 8;
  return joined([0x04, 0x22, 0x4d, 0x18, flags, size, checksum], ...blocks, [0, 0, 0, 0]);
}

/** Returns a block of `before` literals, a run of zeros, and `after` literals. */
function lz4Block(before: number, after: number): Uint8Array {
  const token = before << 4 | records.length - before - after - 4;
  const block = joined([token], records.subarray(0, before), [1, 0, after << 4], new Uint8Array(after));
  return joined([block.length, 0, 0, 0], block);
}

function stored(codec: Compression, payload: Uint8Array): Uint8Array {
  const batch = concatenate([batchIn(codec).subarray(0, HEADER_BYTES), payload]);
  writeInt32(batch, 8, batch.length - LOG_OVERHEAD_BYTES);
  sealCrc(batch);
  const outcome = validateProduced(batch, produceRules);
  assert.ok(outcome.kind === "valid");
  return outcome.batch;
}

const strictBlock = lz4Block(records.length - 12, 5);
const unportable: Record<string, [Compression, Uint8Array]> = {
  "linked lz4 blocks": [lz4, lz4Frame(0x40, 0x40, strictBlock)],
  "reserved bits in an lz4 header": [lz4, lz4Frame(0x60, 0x41, strictBlock)],
  "two lz4 frames": [lz4, inTwo(lz4)],
  "a skippable lz4 frame": [lz4, joined([0x50, 0x2a, 0x4d, 0x18, 0, 0, 0, 0], lz4Frame(0x60, 0x40, strictBlock))],
  "an empty lz4 block": [lz4, lz4Frame(0x60, 0x40, [0, 0, 0, 0x80], strictBlock)],
  "too few last literals in lz4": [lz4, lz4Frame(0x60, 0x40, lz4Block(records.length - 12, 4))],
  "a late last match in lz4": [lz4, lz4Frame(0x60, 0x40, lz4Block(records.length - 11, 5))],
  "two gzip members": [gzip, inTwo(gzip)],
  "two gzip members and a forged size": [gzip, joined(inTwo(gzip), [0, records.length, 0, 0, 0])],
  "an empty first gzip member": [gzip, joined(compress(gzip, new Uint8Array(0)), compress(gzip, records))],
  "two snappy headers": [snappy, inTwo(snappy)],
  "snappy framing of version 0": [snappy, compress(snappy, records).with(11, 0)],
};

for (const [name, [codec, payload]] of Object.entries(unportable)) {
  Deno.test(`Produce recompresses a batch with ${name}`, () =>
    assert.deepEqual(stored(codec, payload), batchIn(codec)));
}

Deno.test("Produce does not recompress an lz4 block that only just meets the end-of-block rules", () => {
  const payload = lz4Frame(0x60, 0x40, strictBlock);
  assert.deepEqual(stored(lz4, payload).subarray(HEADER_BYTES), payload);
});
