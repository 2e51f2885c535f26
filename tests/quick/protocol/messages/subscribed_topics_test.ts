import assert from "node:assert/strict";
import { subscribedTopics } from "../../../../lib/protocol/messages/consumer_protocol.ts";
import { subscriptionTo } from "../../../support/groups/group_world.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";

Deno.test("subscribedTopics returns a subscription's topics, and ignores the fields after them", () => {
  assert.deepEqual(subscribedTopics(subscriptionTo("orders", "größe", "")), ["orders", "größe", ""]);
  assert.deepEqual(subscribedTopics(subscriptionTo()), []);
  assert.deepEqual(subscribedTopics(Uint8Array.of(0, 3, 0, 0, 0, 1, 0, 1, 0x74)), ["t"]);
  // Version 3 with user data, one owned partition, a generation and a rack behind the topics.
  const newest = "0003 00000001 0001 74 00000002 abcd 00000001 0001 74 00000001 00000000 00000007 0001 72";
  const bytes = Uint8Array.from(newest.replaceAll(" ", "").match(/../g)!, (hex) => parseInt(hex, 16));
  assert.deepEqual(subscribedTopics(bytes), ["t"]);
});

Deno.test("subscribedTopics returns null for a topic list truncated at any byte", () => {
  const whole = subscriptionTo("orders", "payments");
  // The last four bytes are user data, which nobody looks at.
  for (let length = 0; length < whole.length - 4; length++) {
    assert.equal(subscribedTopics(whole.subarray(0, length)), null);
  }
});

Deno.test("subscribedTopics returns null for a negative or excessive topic count or name length", () => {
  const bytes = subscriptionTo("orders");
  const view = new DataView(bytes.buffer);
  for (const count of [-1, 2, 0x7fff_ffff, -0x8000_0000]) {
    view.setInt32(2, count);
    assert.equal(subscribedTopics(bytes), null, `${count} topics`);
  }
  view.setInt32(2, 1);
  for (const length of [-1, 0x7fff, -0x8000, 11]) {
    view.setInt16(6, length);
    assert.equal(subscribedTopics(bytes), null, `a name of ${length} bytes`);
  }
});

Deno.test("subscribedTopics never throws on random bytes", () => {
  const random = new SeededRandom(4);
  for (let round = 0; round < 2_000; round++) {
    const bytes = Uint8Array.from(
      { length: random.below(40) },
      () => random.chance(0.7) ? random.below(3) : random.below(256),
    );
    const topics = subscribedTopics(bytes);
    assert.ok(topics === null || topics.length <= bytes.length);
  }
});
