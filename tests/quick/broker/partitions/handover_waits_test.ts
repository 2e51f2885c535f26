import assert from "node:assert/strict";
import { HandoverWaits } from "../../../../lib/broker/partitions/clients/handover_waits.ts";
import type { PartitionLeadership } from "../../../../lib/broker/partitions/leadership/assignment_view.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const place = (nodeId: number, leaderEpoch: number, movesTo: number | null = null): PartitionLeadership => ({
  nodeId,
  leaderEpoch,
  movesTo,
  chosen: null,
});

/** Broker 1 of a cluster that shows `state.place` for every partition. */
function broker(first: PartitionLeadership | null) {
  const clock = new SimulatedClock();
  const state = { place: first, isValid: true, led: {}, moved: (_: boolean) => {} };
  const handovers = new HandoverWaits({
    nodeId: 1,
    clock,
    session: { isValid: () => state.isValid, confirm: () => state.isValid, verify: () => state.isValid },
    partitions: { get: () => state.led } as never,
    cluster: {
      leadershipOf: () => state.place,
      eventually: (condition: () => boolean) =>
        new Promise<boolean>((resolve) => state.moved = (inTime) => resolve(inTime && condition())),
    } as never,
  });
  return { handovers, state, clock };
}

Deno.test("Requests wait for a handover on both the old and the new leader", async () => {
  for (const between of [place(1, 4, 2), place(1, 4), place(2, 4, 1)]) {
    const { handovers, state } = broker(between);
    const settled = handovers.settled("t", 0);
    assert.ok(settled !== null);
    state.place = place(2, 5);
    state.moved(true);
    await settled;
  }
});

Deno.test("Requests do not wait for a handover of an unknown or another broker's partition, or without a session", () => {
  assert.equal(broker(place(2, 4)).handovers.settled("t", 0), null);
  assert.equal(broker(place(2, 4, 3)).handovers.settled("t", 0), null);
  assert.equal(broker(null).handovers.settled("t", 0), null);
  const { handovers, state } = broker(place(1, 4, 2));
  state.isValid = false;
  assert.equal(handovers.settled("t", 0), null);
});

Deno.test("A handover wait counts as successful if the partition reopens here with the same leader epoch", async () => {
  const { handovers, state } = broker(place(1, 4));
  const settled = handovers.settled("t", 0);
  state.led = {};
  state.moved(true);
  await settled;
  assert.ok(handovers.settled("t", 1) !== null);
});

Deno.test("After a handover wait times out, requests do not wait for handovers for five seconds", async () => {
  const { handovers, state, clock } = broker(place(1, 4, 2));
  const settled = handovers.settled("t", 0);
  state.moved(false);
  await settled;
  assert.equal(handovers.settled("t", 1), null);
  clock.advance(5000);
  assert.ok(handovers.settled("t", 1) !== null);
});
