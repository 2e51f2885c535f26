import assert from "node:assert/strict";
import { ScratchBuffer } from "../../../../lib/protocol/records/scratch_buffer.ts";

Deno.test("ScratchBuffer reuses memory only after clear(), and does not keep large allocations", () => {
  const scratch = new ScratchBuffer();
  const taken = [10, 100_000, 3_000_000, 5_000_000, 20].map((length, i) => scratch.take(length).fill(i + 1));
  for (const [i, bytes] of taken.entries()) assert.ok(bytes.every((byte) => byte === i + 1), `piece ${i}`);
  scratch.clear();
  const again = scratch.take(20);
  assert.equal(again.buffer, taken[4].buffer);
  assert.equal(scratch.take(5_000_000).buffer.byteLength, 5_000_000, "large pieces are not kept");
});
