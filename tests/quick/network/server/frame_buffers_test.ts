import assert from "node:assert/strict";
import { FULL_SIZES } from "../../../../lib/config/memory_plan.ts";
import { FrameBuffers, LARGEST_KEPT_BYTES } from "../../../../lib/network/server/frame_buffers.ts";

Deno.test("FrameBuffers reuses a returned buffer for a frame of similar size", () => {
  const buffers = new FrameBuffers();
  const buffer = buffers.take(1_000_000, 1_000_000);
  buffers.give(buffer);
  assert.equal(buffers.take(900_000, 0), buffer);
  assert.equal(buffers.keptBytes, 0);
  assert.notEqual(buffers.take(900_000, 0), buffer);
});

Deno.test("FrameBuffers allocates only for the bytes needed so far if no pooled buffer fits the whole frame", () => {
  const buffers = new FrameBuffers();
  assert.equal(buffers.take(100_000_000, 10).length, 128 * 1024);
  assert.equal(buffers.take(100_000_000, 300_000).length, 512 * 1024);
  assert.ok(buffers.take(300_000, 100_000_000).length >= 300_000);
});

Deno.test("FrameBuffers reuses a buffer smaller than the frame if it fits the bytes needed so far", () => {
  const buffers = new FrameBuffers();
  const small = buffers.take(200_000, 200_000);
  buffers.give(small);
  assert.equal(buffers.take(5_000_000, 200_000), small);
});

Deno.test("FrameBuffers limits the total bytes that it pools, and pools no oversized buffer", () => {
  const buffers = new FrameBuffers();
  for (let count = 0; count < 100; count++) buffers.give(new Uint8Array(1 << 20));
  assert.equal(buffers.keptBytes, FULL_SIZES.frameBytes);
  const empty = new FrameBuffers();
  empty.give(new Uint8Array(2 * LARGEST_KEPT_BYTES));
  assert.equal(empty.keptBytes, 0);
});

Deno.test("FrameBuffers reuses buffers over its pool limit that have not been garbage collected", () => {
  const buffers = new FrameBuffers();
  const burst = new Set(Array.from({ length: 100 }, () => new Uint8Array(1 << 20)));
  for (const buffer of burst) buffers.give(buffer);
  while (burst.size > 0) assert.ok(burst.delete(buffers.take(1 << 20, 0) as Uint8Array<ArrayBuffer>));
});
