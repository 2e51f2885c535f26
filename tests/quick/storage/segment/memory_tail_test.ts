import assert from "node:assert/strict";
import { MemoryTail, TailMemory } from "../../../../lib/storage/segment/memory_tail.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

const bytesFrom = (position: number, length: number) => Uint8Array.from({ length }, (_, i) => (position + i) % 251);

/** What stands at a position, or null where that is not in memory. */
function readAt(tail: MemoryTail, position: number, length: number): Uint8Array | null {
  const into = new Uint8Array(length);
  return tail.read(position, into) ? into : null;
}

Deno.test("MemoryTail writes appended bytes once and in order, and keeps them readable", async () => {
  const tail = new MemoryTail(new TailMemory(1 << 30, 1 << 30), 100);
  const file = new Uint8Array(400_100);
  const random = new SeededRandom(3);
  let end = 100;
  for (let round = 0; round < 40; round++) {
    for (let i = random.below(6); i > 0; i--) {
      const length = random.between(1, 3_000);
      tail.append(bytesFrom(end, length));
      end += length;
    }
    let expected = tail.writtenPosition;
    await tail.writeOut((position, bytes) => {
      assert.equal(position, expected);
      file.set(bytes, position);
      expected += bytes.byteLength;
      return Promise.resolve();
    });
    assert.deepEqual([tail.writtenPosition, expected], [end, end]);
    const from = random.between(100, end - 1);
    const length = random.between(1, end - from);
    assert.deepEqual(readAt(tail, from, length), bytesFrom(from, length));
  }
  assert.deepEqual(file.subarray(100, end), bytesFrom(100, end - 100));
  assert.equal(readAt(tail, 99, 2), null, "before what was appended");
  assert.equal(readAt(tail, end - 1, 2), null, "past the end");
});

Deno.test("MemoryTail defers bytes appended during a write to the next write", async () => {
  const tail = new MemoryTail(new TailMemory(1 << 20, 1 << 20), 0);
  tail.append(bytesFrom(0, 10));
  await tail.writeOut((_, bytes) => {
    assert.equal(bytes.byteLength, 10);
    tail.append(bytesFrom(10, 5));
    return Promise.resolve();
  });
  assert.equal(tail.writtenPosition, 10);
  await tail.writeOut((position, bytes) => {
    assert.deepEqual([position, bytes], [10, bytesFrom(10, 5)]);
    return Promise.resolve();
  });
});

Deno.test("MemoryTail keeps the bytes of a failed write", async () => {
  const tail = new MemoryTail(new TailMemory(0, 1 << 20), 0);
  tail.append(bytesFrom(0, 10));
  await assert.rejects(tail.writeOut(() => Promise.reject(new Error("no"))), /no/);
  assert.deepEqual([tail.writtenPosition, readAt(tail, 0, 10)], [0, bytesFrom(0, 10)]);
});

Deno.test("TailMemory evicts the oldest written bytes, and never unwritten ones", async () => {
  const memory = new TailMemory(8_192, 1 << 20);
  const written = new MemoryTail(memory, 0);
  const waiting = new MemoryTail(memory, 0);
  for (let i = 0; i < 8; i++) {
    waiting.append(bytesFrom(i * 1_000, 1_000));
    written.append(bytesFrom(i * 1_000, 1_000));
    await written.writeOut(() => Promise.resolve());
  }
  assert.deepEqual(readAt(waiting, 0, 8_000), bytesFrom(0, 8_000));
  assert.equal(readAt(written, 0, 8_000), null);
  await waiting.writeOut(() => Promise.resolve());
  assert.equal(readAt(waiting, 0, 8_000), null);
  waiting.append(bytesFrom(8_000, 10));
  assert.deepEqual(readAt(waiting, 8_000, 10), bytesFrom(8_000, 10), "it goes on behind what was dropped");
});

Deno.test("TailMemory applies backpressure while too many bytes are unwritten", async () => {
  const memory = new TailMemory(1 << 20, 1_000);
  const tail = new MemoryTail(memory, 0);
  tail.append(new Uint8Array(999));
  assert.equal(memory.whenRoom(), null);
  tail.append(new Uint8Array(1));
  const room = memory.whenRoom();
  assert.ok(room instanceof Promise);
  await tail.writeOut(() => Promise.resolve());
  await room;
  tail.append(new Uint8Array(1_000));
  const again = memory.whenRoom();
  tail.close();
  await again;
  assert.equal(memory.whenRoom(), null);
});

Deno.test("MemoryTail releases its memory only once if it is closed during a write", async () => {
  const memory = new TailMemory(1 << 20, 1_000);
  const tail = new MemoryTail(memory, 0);
  tail.append(new Uint8Array(600));
  await tail.writeOut(() => Promise.resolve(tail.close()));
  const other = new MemoryTail(memory, 0);
  other.append(new Uint8Array(1_000));
  assert.ok(memory.whenRoom() instanceof Promise);
});

Deno.test("A steady load on thousands of tails allocates next to no new chunks", async () => {
  const memory = new TailMemory(1 << 20, 1 << 30);
  const tails = Array.from({ length: 2000 }, () => new MemoryTail(memory, 0));
  const random = new SeededRandom(1);
  const chunks = new Set();
  const take = memory.take.bind(memory);
  memory.take = (size) => {
    const chunk = take(size);
    chunks.add(chunk);
    return chunk;
  };
  const chunksAfter = async (rounds: number) => {
    for (let step = 0; step < rounds * tails.length; step++) {
      for (let i = 0; i < 10; i++) tails[random.below(tails.length)].append(new Uint8Array(random.between(100, 3000)));
      await tails[step % tails.length].writeOut(() => Promise.resolve());
    }
    return chunks.size;
  };
  const warm = await chunksAfter(3);
  assert.ok(await chunksAfter(3) < 1.1 * warm);
});
