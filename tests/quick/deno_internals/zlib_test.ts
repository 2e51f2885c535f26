import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createGunzip, createZstdDecompress, gzipSync, zstdCompressSync } from "node:zlib";
import { decodeSync, reusingDecoder } from "../../../lib/deno_internals/zlib.ts";

const codecs = { gzip: [gzipSync, createGunzip], zstd: [zstdCompressSync, createZstdDecompress] } as const;

for (const [name, [compress, createDecoder]] of Object.entries(codecs)) {
  Deno.test(`Deno decodes ${name} into the caller's memory, and into new memory if that is too small`, () => {
    const bytes = crypto.getRandomValues(new Uint8Array(50_000));
    const output = new Uint8Array(100_000);
    const decoded = decodeSync(createDecoder(), compress(bytes), output);
    assert.ok(decoded.buffer === output.buffer, "the result is a copy");
    assert.deepEqual(new Uint8Array(decoded), bytes);
    assert.deepEqual(new Uint8Array(decodeSync(createDecoder(), compress(bytes), new Uint8Array(1000))), bytes);
  });
}

Deno.test("A decoder is used again after a small input, and nothing of one input affects the next", () => {
  const created = [];
  const decode = reusingDecoder(() => created[created.length] = createZstdDecompress());
  const decoded = (packed, maxBytes = 1 << 20) =>
    Buffer.from(decode(packed, new Uint8Array(1000), maxBytes)).toString();
  const texts = ["one", "two".repeat(2000), "", "three"];
  for (const text of texts) assert.equal(decoded(zstdCompressSync(text)), text);
  assert.deepEqual(created.map((decoder) => decoder.listenerCount("error")), [0]);
  assert.throws(() => decoded(zstdCompressSync("four"), 3));
  assert.throws(() => decoded(Buffer.from("no zstd at all")));
  try {
    decoded(zstdCompressSync(texts[1]).subarray(0, 12));
  } catch {
    // The caller checks that a frame is complete, since the runtime may not.
  }
  assert.equal(decoded(zstdCompressSync("five")), "five");
  const before = created.length;
  for (const text of ["x".repeat(100_000), "six"]) assert.equal(decoded(zstdCompressSync(text)), text);
  assert.equal(created.length, before + 1);
});
