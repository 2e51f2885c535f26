import assert from "node:assert/strict";
import { VerificationGuards } from "../../../../lib/broker/shards/verification_guards.ts";

const participant = { topic: "t", partition: 0 };

Deno.test("A verification guard is invalidated only by the end of its producer's transaction in its partition", () => {
  const guards = new VerificationGuards();
  const guard = guards.take(participant, 7);
  guards.trip({ topic: "t", partition: 1 }, 7);
  guards.trip(participant, 8);
  assert.equal(guard.isTripped, false);
  guards.trip(participant, 7);
  assert.equal(guard.isTripped, true);
});

Deno.test("The end of a transaction does not invalidate verification guards that are released or taken later", () => {
  const guards = new VerificationGuards();
  const released = guards.take(participant, 7);
  const held = guards.take(participant, 7);
  released.release();
  guards.trip(participant, 7);
  assert.deepEqual([released.isTripped, held.isTripped, guards.take(participant, 7).isTripped], [false, true, false]);
  held.release();
  held.release();
});
