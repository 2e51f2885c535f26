import assert from "node:assert/strict";
import { offsetEntry } from "../../../../lib/coordinator/groups/group_store.ts";
import { offsetsTopicRecord } from "../../../../lib/coordinator/groups/offsets_topic_records.ts";

function recordOf(groupId: string, expiresAtMs: number, valueBytes = Infinity) {
  const offset = { offset: 5, leaderEpoch: 6, metadata: "m", committedAtMs: 7, expiresAtMs, sequence: 1 };
  const entry = offsetEntry(groupId, "t", 4, offset);
  const { key, value } = offsetsTopicRecord({
    ...entry,
    value: entry.value!.slice(0, valueBytes),
    offset: 0,
    timestamp: 0,
  });
  return [key, value].map((bytes) => bytes && Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(""));
}

Deno.test("A __consumer_offsets record has value version 3, or 1 if the offset has its own retention time", () => {
  const key = "0001" + "000167" + "000174" + "00000004";
  assert.deepEqual(recordOf("g", -1), [key, "0003" + "0000000000000005" + "00000006" + "00016d" + "0000000000000007"]);
  assert.equal(recordOf("g", 8)[1], "0001" + "0000000000000005" + "00016d" + "0000000000000007" + "0000000000000008");
});

Deno.test("An invalid journal entry appears in __consumer_offsets as a tombstone without effect", () => {
  assert.deepEqual(recordOf("g", -1, 5), ["00020000", null]);
});
