/** The wasm block decoder, against a model that copies byte by byte. */
import assert from "node:assert/strict";
import { Lz4BlockDecoder } from "../../../../../lib/protocol/records/codecs/lz4_block.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";

const moreLength = (length: number) =>
  length < 15 ? [] : [...Array(Math.floor((length - 15) / 255)).fill(255), (length - 15) % 255];

Deno.test("Linked lz4 blocks decode with any distance and length, also after the window has moved", () => {
  const random = new SeededRandom(1);
  const decoder = new Lz4BlockDecoder();
  const model: number[] = [];
  while (model.length < 1_000_000) {
    const start = model.length;
    const block: number[] = [];
    for (let left = random.below(50); left >= 0; left--) {
      const literals = Array.from(
        { length: random.pick([model.length > 0 ? 0 : 1, 1, 15, 17, 270]) },
        () => random.below(256),
      );
      const extra = random.pick([0, 12, 13, 15, 600]);
      block.push(Math.min(literals.length, 15) << 4 | Math.min(extra, 15), ...moreLength(literals.length), ...literals);
      model.push(...literals);
      if (left === 0) break;
      const distance = Math.min(model.length, random.pick([1, 3, 15, 16, 17, 1000, 65_535]));
      block.push(distance & 0xff, distance >> 8, ...moreLength(extra));
      for (let copied = 0; copied < extra + 4; copied++) model.push(model[model.length - distance]);
    }
    const content = Uint8Array.from(model.slice(start));
    const isCompressed = random.chance(0.9);
    assert.deepEqual(
      decoder.decode(isCompressed ? Uint8Array.from(block) : content, isCompressed, content.length),
      content,
    );
  }
});

Deno.test("Lz4BlockDecoder rejects a block that would read or write out of bounds", () => {
  const decoder = new Lz4BlockDecoder();
  const blocks = {
    "empty": [],
    "literals past the end": [0x20, 1],
    "truncated distance": [0x10, 1, 1],
    "distance 0": [0x10, 1, 0, 0, 0],
    "match before the start": [0x10, 1, 2, 0, 0],
    "no last literals": [0x10, 1, 1, 0],
    "too long": [0x1f, 1, 1, 0, 200, 0],
    "endless length": new Uint8Array(4 << 20).fill(255),
  };
  for (const [name, block] of Object.entries(blocks)) {
    assert.equal(decoder.decode(Uint8Array.from(block), true, 100), null, name);
  }
});
