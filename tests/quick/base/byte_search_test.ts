import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ByteSearch } from "../../../lib/base/byte_search.ts";

Deno.test("ByteSearch finds a byte at any alignment, and never outside its range", () => {
  for (const [byte, other] of [[0, 1], [0, 0x80], [0x0a, 0x0b], [0x80, 0], [0xff, 0x7f]]) {
    for (let offset = 0; offset < 4; offset++) {
      for (let position = 0; position < 45; position++) {
        const bytes = new Uint8Array(offset + 47).fill(byte).subarray(offset, offset + 45).fill(other);
        bytes[position] = byte;
        const search = new ByteSearch(bytes);
        assert.equal(search.indexOfByte(byte), position);
        assert.equal(search.indexOfByte(byte, position), position);
        assert.equal(search.indexOfByte(byte, position + 1), -1);
        assert.equal(search.indexOfByte(byte, 0, position), -1);
      }
    }
  }
});

Deno.test("ByteSearch finds several bytes only if all of them are in the range", () => {
  const search = new ByteSearch(Buffer.from("-aab:aaab").subarray(1));
  const sought = Buffer.from("ab");
  assert.deepEqual([0, 2].map((start) => search.indexOf(sought, start)), [1, 6]);
  assert.deepEqual([0, 2, 3].map((end) => search.indexOf(sought, 0, end)), [-1, -1, 1]);
  assert.equal(`${Buffer.from(search.subarray(2, 5))}`, "b:a");
});
