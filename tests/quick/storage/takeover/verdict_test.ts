import assert from "node:assert/strict";
import { decide, END_TABLE, SEGMENT_TABLE } from "../../../../lib/storage/repair/verdict.ts";

for (const [name, table] of Object.entries({ "a log's end": END_TABLE, "a segment": SEGMENT_TABLE })) {
  Deno.test(`For any facts about ${name}, exactly one row of the table fits, and each row can`, () => {
    const { columns, rows } = table;
    for (const pattern of Object.values(rows)) {
      assert.match(pattern, new RegExp(`^[01_]( [01_]){${columns.length - 1}}$`));
    }
    const used = new Set();
    for (let bits = 0; bits < 2 ** columns.length; bits++) {
      const facts = Object.fromEntries(columns.map((column, at) => [column, (bits >> at & 1) === 1]));
      const labels = decide(table, facts);
      assert.equal(labels.length, 1, `${JSON.stringify(facts)}: ${labels}`);
      used.add(labels[0]);
    }
    assert.deepEqual(used, new Set(Object.keys(rows)));
  });
}
