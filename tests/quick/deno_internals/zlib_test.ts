import assert from "node:assert/strict";
import { createGunzip, createZstdDecompress, gzipSync, zstdCompressSync } from "node:zlib";
import { decodeSync } from "../../../lib/deno_internals/zlib.ts";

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
