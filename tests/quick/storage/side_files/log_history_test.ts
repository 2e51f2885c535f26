import assert from "node:assert/strict";
import { contains } from "../../../../lib/base/offset_range.ts";
import {
  branched,
  commonOffsets,
  historyFrom,
  type LogHistory,
  LOST_STRETCH,
} from "../../../../lib/storage/side_files/log_history.ts";
import { seeds } from "../../../support/seeds.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

const range = (firstOffset: number, endOffset = Infinity) => ({ firstOffset, endOffset });

Deno.test("commonOffsets finds exactly the records that random copies of a log share", () => {
  for (const seed of seeds(100)) {
    const random = new SeededRandom(seed);
    const logs: { history: LogHistory; start: number; records: object[] }[] = [{ history: [], start: 0, records: [] }];
    for (let count = 0; count < 12; count++) {
      const source = random.pick(logs);
      const end = source.start + random.below(1 + source.records.length - source.start);
      const start = source.start + random.below(1 + end - source.start);
      const records = [...source.records.slice(0, end), ...Array.from({ length: random.below(4) }, () => ({}))];
      logs.push({ history: historyFrom(branched(source.history, `s${count}`, end), start), start, records });
    }
    for (const [a, b] of logs.flatMap((a) => logs.map((b) => [a, b]))) {
      const { certain } = commonOffsets(a.history, b.history);
      for (let at = Math.max(a.start, b.start); at < Math.min(a.records.length, b.records.length); at++) {
        assert.equal(certain.some((one) => contains(one, at)), a.records[at] === b.records[at], `seed ${seed}`);
      }
    }
  }
});

Deno.test("Records without a history may be the same as each other, but not as records that have one", () => {
  assert.deepEqual(commonOffsets([], [["a", 5]]), { certain: [], possible: [range(0, 5)] });
  assert.deepEqual(commonOffsets([["a", 5]], [["a", 5]]), { certain: [range(5)], possible: [range(0)] });
});

Deno.test("Records whose history is lost may be the same as any", () => {
  const lost = [["a", 0], [LOST_STRETCH, 3], ["c", 7]] as const;
  assert.deepEqual(commonOffsets(lost, [["a", 0], ["b", 3]]), { certain: [range(0, 3)], possible: [range(0, 7)] });
});
