import assert from "node:assert/strict";
import { decodeChecked, encodeChecked, WrongChecksum } from "../../../../lib/volume/disk/checked_text.ts";

const text = '{"retentionMs": -1, "é": [12345]}\n';

Deno.test("A file with a checksum is plain JSON, and one without is read as it is", () => {
  assert.equal(decodeChecked(encodeChecked(text)), text);
  assert.deepEqual(JSON.parse(new TextDecoder().decode(encodeChecked(text))), JSON.parse(text));
  for (const plain of ["", "{}", text, text.repeat(3)]) {
    assert.equal(decodeChecked(new TextEncoder().encode(plain)), plain);
  }
});

Deno.test("No flipped bit changes the value of a file unnoticed", () => {
  const bytes = encodeChecked(text);
  assert.throws(() => decodeChecked(bytes.with(text.indexOf("-"), 0x0d)), WrongChecksum);
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    let value = JSON.parse(text);
    try {
      value = JSON.parse(decodeChecked(bytes.with(bit >> 3, bytes[bit >> 3] ^ 1 << bit % 8)));
    } catch {
      // It was noticed.
    }
    assert.deepEqual(value, JSON.parse(text), `bit ${bit}`);
  }
});
