import assert from "node:assert/strict";
import type { Retention, TopicSummary } from "../../../../lib/admin/console/api.ts";
import { msUntilFull } from "../../../../lib/admin/console/web/forecast.ts";

/** It has 100 bytes in two partitions, and gets a byte each ms. */
function topic(retention: Partial<Retention>): TopicSummary {
  return {
    name: "t",
    messages: null,
    isInternal: false,
    partitionCount: 2,
    bytes: 100,
    rates: { bytesIn: 1000, bytesOut: 0, messagesIn: 1 },
    retention: { policy: "delete", ms: -1, bytes: -1, segmentMs: 1e9, segmentBytes: 10, ...retention },
  };
}

Deno.test("msUntilFull() assumes that each topic grows until it reaches its retention limit", () => {
  const cases: [Partial<Retention>[], number][] = [
    [[], Infinity],
    [[{}, {}], 500],
    [[{ ms: 1079 }], Infinity],
    [[{ ms: 1080 }], 1000],
    [[{}, { bytes: 140 }], 800],
    [[{ policy: "compact", ms: 1 }, { ms: 1 }], 1000],
  ];
  assert.deepEqual(cases.map(([all]) => msUntilFull(all.map(topic), 1000)), cases.map(([, ms]) => ms));
});
