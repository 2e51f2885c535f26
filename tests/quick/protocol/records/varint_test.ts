import assert from "node:assert/strict";
import { toInt64 } from "../../../../lib/base/int64.ts";
import {
  VarintReader,
  varintSize,
  varlongSize,
  writeVarint,
  writeVarlong,
} from "../../../../lib/protocol/records/varint.ts";

const int32s = [0, 1, -1, 63, -64, 64, -65, 8191, 8192, 2 ** 20, -(2 ** 27), 2 ** 27, 2 ** 31 - 1, -(2 ** 31)];
const int53s = [...int32s, 2 ** 31, 2 ** 32, -(2 ** 40), 2 ** 41 + 1, 2 ** 52 - 1, -(2 ** 52) + 1];

Deno.test("Varints come back as written and take the stated size", () => {
  const bytes = new Uint8Array(16);
  for (const value of int32s) {
    const end = writeVarint(bytes, 0, value);
    assert.equal(end, varintSize(value));
    const reader = new VarintReader(bytes, 0, end);
    assert.equal(reader.varint(), value);
    assert.deepEqual([reader.at, reader.bad], [end, false]);
  }
});

Deno.test("Varlongs come back as written, and small ones have the bytes of varints", () => {
  const bytes = new Uint8Array(16);
  for (const value of int53s) {
    const end = writeVarlong(bytes, 0, value);
    assert.equal(end, varlongSize(value));
    assert.equal(new VarintReader(bytes, 0, end).varlong(), value);
  }
  const other = new Uint8Array(16);
  for (const value of int32s) {
    bytes.fill(0);
    other.fill(0);
    writeVarlong(bytes, 0, value);
    writeVarint(other, 0, value);
    assert.deepEqual(bytes, other);
  }
});

Deno.test("A varlong is exact over the whole range of int64", () => {
  const longMax = Uint8Array.of(0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01);
  const longMin = Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01);
  assert.equal(new VarintReader(longMax).varlong(), 2n ** 63n - 1n);
  assert.equal(new VarintReader(longMin).varlong(), -(2n ** 63n));
  for (let power = 1n; power <= 2n ** 63n; power *= 2n) {
    for (const value of [power - 1n, power + 1n, -power, -power - 1n].map(toInt64)) {
      const bytes = new Uint8Array(varlongSize(value));
      assert.equal(writeVarlong(bytes, 0, value), bytes.length);
      assert.equal(new VarintReader(bytes).varlong(), value);
    }
  }
});

Deno.test("VarintReader sets its error flag on a truncated or overlong varint", () => {
  const endless = new Uint8Array(20).fill(0xff);
  for (const read of [(reader: VarintReader) => reader.varint(), (reader: VarintReader) => reader.varlong()]) {
    for (const bytes of [new Uint8Array(0), Uint8Array.of(0x80), endless]) {
      const reader = new VarintReader(bytes);
      assert.equal(read(reader), 0);
      assert.equal(reader.bad, true);
    }
  }
});

Deno.test("VarintReader.skip ignores the null length -1, and sets the error flag past the end", () => {
  const reader = new VarintReader(new Uint8Array(5));
  reader.skip(-1);
  reader.skip(5);
  assert.deepEqual([reader.at, reader.bad], [5, false]);
  reader.skip(1);
  assert.equal(reader.bad, true);
});
