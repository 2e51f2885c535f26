import assert from "node:assert/strict";
import {
  readAssignment,
  readSubscription,
  writeAssignment,
} from "../../../../lib/protocol/messages/consumer_protocol.ts";
import { golden } from "../../../golden/message_bodies.ts";

const FULL = { topics: ["t"], userData: null, ownedPartitions: [], generationId: 4, rackId: "r" };

Deno.test("readSubscription parses consumer protocol subscriptions of v0 and v3", () => {
  const bytes = golden("0003 00000001 0001 't' ffffffff 00000000 00000004 0001 'r'");
  assert.deepEqual(readSubscription(bytes), { ...FULL, version: 3 });
  assert.deepEqual(readSubscription(golden("0000 00000001 0001 't' 00000001 aa")), {
    topics: ["t"],
    userData: golden("aa"),
    ownedPartitions: [],
    generationId: -1,
    rackId: null,
    version: 0,
  });
});

Deno.test("readSubscription parses the known fields of a subscription of a future version", () => {
  const later = golden("0063 00000001 0001 't' ffffffff 00000000 00000004 0001 'r' c0ffee");
  assert.deepEqual(readSubscription(later), { ...FULL, version: 99 });
});

Deno.test("An assignment is read back in every version, and trailing bytes are ignored", () => {
  const value = [{ topic: "t", partitions: [0, 5] }];
  assert.deepEqual(writeAssignment(9, value), golden("0003 00000001 0001 't' 00000002 00000000 00000005 ffffffff"));
  for (const version of [0, 1, 2, 3]) {
    assert.deepEqual(readAssignment(new Uint8Array([...writeAssignment(version, value), 1])), value);
  }
});

Deno.test("readSubscription returns null for malformed bytes", () => {
  for (const text of ["", "00", "ffff", "0000", "0000 7fffffff", "0000 00000001 0005 't'"]) {
    assert.equal(readSubscription(golden(text)), null, text);
  }
});
