import assert from "node:assert/strict";
import { zstdCompressSync } from "node:zlib";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { Compression, compressionOf } from "../../../../lib/protocol/records/batch.ts";
import { zstdFrames } from "../../../../lib/protocol/records/codecs/zstd_frames.ts";
import {
  compress,
  compressionName,
  decompress,
  isKnownCompression,
} from "../../../../lib/protocol/records/compression.ts";
import { RecordsFault } from "../../../../lib/protocol/records/fault.ts";
import { recordsOf } from "../../../../lib/protocol/records/record.ts";
import { ScratchBuffer } from "../../../../lib/protocol/records/scratch_buffer.ts";
import { compressible, damaged, framesOf, javaBatch, largeValue, noise, seeded, text } from "./golden.ts";

const kinds = Object.entries(Compression) as [keyof typeof Compression, Compression][];
const packing = kinds.filter(([name]) => name !== "none");
const limit = 10_000_000;

function faultOf(result: Uint8Array | RecordsFault): RecordsFault {
  assert.ok(result instanceof RecordsFault, "expected a fault");
  return result;
}

for (const [name, kind] of kinds) {
  Deno.test(`${name}: inputs of many sizes round-trip through compress and decompress`, () => {
    const random = seeded(kind + 1);
    for (const length of [0, 1, 5, 13, 100, 5000, 32768, 65535, 65536, 65537, 200_000]) {
      const bytes = compressible(random, length);
      assert.deepEqual(decompress(kind, compress(kind, bytes), limit), bytes, `${length} bytes`);
    }
  });
}

for (const [name, kind] of packing) {
  Deno.test(`${name}: a large batch of the Java producer is decompressed`, () => {
    const batch = javaBatch(`v2 ${name as "gzip"} large`);
    assert.equal(compressionOf(batch), kind);
    const records = recordsOf(batch);
    assert.ok(!(records instanceof RecordsFault));
    assert.deepEqual(records[0].value, largeValue);
  });

  Deno.test(`${name}: decompress accepts output up to the size limit, and rejects one byte more`, () => {
    const packed = compress(kind, new Uint8Array(100_000));
    assert.match(faultOf(decompress(kind, packed, 99_999)).message, /more than 99999 bytes/);
    assert.equal((decompress(kind, packed, 100_000) as Uint8Array).length, 100_000);
  });

  Deno.test(`${name}: decompress of corrupted input returns bounded output or INVALID_RECORD, and never throws`, () => {
    const random = seeded(kind + 77);
    const bytes = compressible(random, 3000);
    const packed = compress(kind, bytes);
    for (const broken of damaged(packed, random, 500)) {
      const result = decompress(kind, broken, 20_000);
      if (result instanceof RecordsFault) assert.equal(result.errorCode, ErrorCode.INVALID_RECORD);
      else assert.ok(result.length <= 20_000);
    }
  });

  Deno.test(`${name}: decompress rejects input truncated at any byte`, () => {
    const packed = compress(kind, compressible(seeded(kind), 500));
    for (let length = 1; length < packed.length; length++) {
      const result = decompress(kind, packed.subarray(0, length), limit);
      // Snappy's framing has no end mark: cut between its header and a block it is a shorter stream.
      if (kind === Compression.snappy && length === 16) continue;
      faultOf(result);
    }
  });

  Deno.test(`${name}: decompress rejects random bytes`, () => {
    faultOf(decompress(kind, noise, limit));
  });
}

for (const codec of ["lz4", "zstd", "gzip"] as const) {
  for (const [name, frame] of framesOf(codec)) {
    Deno.test(`decompress reads ${codec} written by other libraries: ${name}`, () => {
      assert.deepEqual(decompress(Compression[codec], frame, limit), name === "noise" ? noise : text);
    });

    Deno.test(`decompress enforces the size limit on ${codec} written by other libraries: ${name}`, () => {
      const expected = name === "noise" ? noise : text;
      faultOf(decompress(Compression[codec], frame, expected.length - 1));
      assert.deepEqual(decompress(Compression[codec], frame, expected.length), expected);
    });
  }
}

Deno.test("zstd: decompress rejects a decompression bomb", () => {
  const bomb = zstdCompressSync(new Uint8Array(50_000_000));
  assert.ok(bomb.length < 10_000);
  assert.match(faultOf(decompress(Compression.zstd, bomb, 1_000_000)).message, /more than 1000000/);
});

Deno.test("zstd: the limit on decompressed size applies to all frames together", () => {
  const frame = zstdCompressSync(new Uint8Array(600));
  const two = new Uint8Array(frame.length * 2);
  two.set(frame);
  two.set(frame, frame.length);
  assert.equal((decompress(Compression.zstd, two, 1200) as Uint8Array).length, 1200);
  faultOf(decompress(Compression.zstd, two, 1199));
  faultOf(decompress(Compression.zstd, two, 600));
});

Deno.test("zstd: decompress ignores a skippable frame, unless it is truncated", () => {
  const frame = zstdCompressSync(text);
  const skippable = Uint8Array.of(0x53, 0x2a, 0x4d, 0x18, 3, 0, 0, 0, 9, 9, 9);
  const both = new Uint8Array(skippable.length + frame.length);
  both.set(skippable);
  both.set(frame, skippable.length);
  assert.deepEqual(decompress(Compression.zstd, both, limit), text);
  faultOf(decompress(Compression.zstd, skippable.subarray(0, 10), limit));
});

Deno.test("decompress returns UNSUPPORTED_COMPRESSION_TYPE for an unknown codec", () => {
  for (const kind of [5, 6, 7, -1]) {
    assert.equal(faultOf(decompress(kind, text, limit)).errorCode, ErrorCode.UNSUPPORTED_COMPRESSION_TYPE);
    assert.equal(isKnownCompression(kind), false);
    assert.equal(compressionName(kind), null);
  }
  assert.deepEqual([0, 1, 2, 3, 4].map(compressionName), ["none", "gzip", "snappy", "lz4", "zstd"]);
});

Deno.test("zstd: decompress accepts 1,024 frames, and rejects more", () => {
  const frame = zstdCompressSync(new Uint8Array(1));
  const frames = (count: number) => {
    const all = new Uint8Array(frame.length * count);
    for (let at = 0; at < all.length; at += frame.length) all.set(frame, at);
    return all;
  };
  assert.equal((decompress(Compression.zstd, frames(1024), 1_000_000) as Uint8Array).length, 1024);
  assert.match(faultOf(decompress(Compression.zstd, frames(1025), 1_000_000)).message, /more than 1024 frames/);
});

Deno.test("Every codec decompresses into a ScratchBuffer, also output larger than it, up to the size limit", () => {
  const scratch = new ScratchBuffer();
  for (const codec of [Compression.gzip, Compression.snappy, Compression.lz4, Compression.zstd]) {
    for (const size of [2_000_000, 1152 * 1024, 1000]) {
      const content = compressible(seeded(size), size);
      const packed = compress(codec, content);
      scratch.clear();
      const unpacked = decompress(codec, packed, size, { scratch }) as Uint8Array;
      assert.deepEqual(unpacked, content);
      if (size === 1000) assert.ok(unpacked.buffer === scratch.take(0).buffer);
      assert.ok((decompress(codec, packed, size - 1, { scratch }) as RecordsFault).isTooLarge);
    }
  }
});

Deno.test("zstd: the encoder knows the size of its input, and keeps a window of at most 2 MiB at any level", () => {
  const small = compress(Compression.zstd, new Uint8Array(10), { level: 22 });
  assert.deepEqual(zstdFrames(small), [{ bytes: small, contentBytes: 10 }]);
  const bytes = new Uint8Array(3 << 20);
  const large = compress(Compression.zstd, bytes, { level: 22 });
  // RFC 8878, section 3.1.1.1: without the flag for a single segment, the descriptor is followed by the window.
  assert.deepEqual([large[4] & 0x20, 10 + (large[5] >>> 3)], [0, 21]);
  assert.equal((decompress(Compression.zstd, large, limit) as Uint8Array).length, bytes.length);
});

Deno.test("zstd: level -1 is a fast level, and not the default", () => {
  const bytes = new TextEncoder().encode(Array.from({ length: 5000 }, (_, at) => at * at).join());
  const sizeAt = (level: number) => compress(Compression.zstd, bytes, { level }).length;
  assert.ok(sizeAt(-1) > sizeAt(3));
});
