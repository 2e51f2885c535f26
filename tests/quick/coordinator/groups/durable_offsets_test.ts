import assert from "node:assert/strict";
import { DurableOffsets } from "../../../../lib/coordinator/groups/durable_offsets.ts";
import { offsetEntry } from "../../../../lib/coordinator/groups/group_store.ts";
import type { PartitionOffset } from "../../../../lib/coordinator/groups/offsets.ts";
import { JournalState } from "../../../../lib/storage/journal/journal_state.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

for (const groupId of ["g", "long".repeat(200)]) {
  Deno.test(`DurableOffsets returns what was set, and frees its memory (group ID length ${groupId.length})`, () => {
    const random = new SeededRandom(1);
    const journal = new JournalState(() => true);
    let offsets = new DurableOffsets(groupId, journal);
    const expected = new Map<number, PartitionOffset>();
    const plain = {
      topic: "t",
      topicId: random.uuid(),
      leaderEpoch: 3,
      metadata: "",
      committedAtMs: 2e12,
      firstCommittedAtMs: 1e12,
      expiresAtMs: -1,
    };
    const variants = [{}, {}, { metadata: "mé" }, { expiresAtMs: 5 }, { topicId: undefined }, { offset: 2n ** 60n }];
    for (let sequence = 0; sequence < 5000; sequence++) {
      const partition = random.chance(0.01) ? 2 ** 31 - 1 : random.below(500);
      assert.deepEqual(offsets.get("t", partition), expected.get(partition));
      if (random.chance(0.8)) {
        const sinceMs = random.below(1e9) - 5e8;
        const next = { ...plain, partition, offset: 7 * sequence, sinceMs, sequence, ...random.pick(variants) };
        journal.apply({ ...offsetEntry(groupId, "t", partition, next), offset: sequence, timestamp: 0 });
        offsets.set(next);
        expected.set(partition, next);
      } else {
        offsets.delete({ topic: "t", partition });
        expected.delete(partition);
      }
      if (offsets.canPack && random.chance(0.02)) offsets = DurableOffsets.unpack(groupId, journal, offsets.pack());
      assert.equal(offsets.size, expected.size);
    }
    assert.deepEqual(offsets.all(), [...expected.values()].sort((a, b) => a.partition - b.partition));
    for (const one of offsets.all()) offsets.delete(one);
    assert.deepEqual([offsets.topics(), offsets.bytes], [[], 0]);
  });
}
