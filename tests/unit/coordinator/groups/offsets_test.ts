import assert from "node:assert/strict";
import { CommittedOffsets, type PartitionOffset } from "../../../../lib/coordinator/groups/offsets.ts";
import { SeededRandom } from "../../../simulation/machine/seeded_random.ts";

Deno.test("Packed offsets come back as they were, and free all their memory", () => {
  const random = new SeededRandom(1);
  const offsets = new CommittedOffsets({ isPacked: true });
  const expected = new Map<number, PartitionOffset>();
  const plain = { topic: "t", topicId: "id", leaderEpoch: 3, metadata: "", committedAtMs: 2e12, expiresAtMs: -1 };
  const variants = [{}, {}, {}, { metadata: "m" }, { expiresAtMs: 5 }, { topicId: "other" }, { offset: 2n ** 60n }];
  for (let sequence = 0; sequence < 3000; sequence++) {
    const partition = random.below(200);
    const before = expected.get(partition);
    assert.deepEqual(offsets.get("t", partition), before);
    expected.delete(partition);
    if (random.chance(0.8)) {
      const next = { ...plain, partition, offset: 7 * sequence, sinceMs: 0.5, sequence, ...random.pick(variants) };
      offsets.set(next);
      expected.set(partition, next);
    }
    if (before !== undefined) offsets.delete(before);
    assert.equal(offsets.size, expected.size);
  }
  assert.deepEqual(new Map(offsets.all().map((one) => [one.partition, one])), expected);
  for (const one of offsets.all()) offsets.delete(one);
  assert.deepEqual([offsets.isEmpty, offsets.bytes], [true, 0]);
});
