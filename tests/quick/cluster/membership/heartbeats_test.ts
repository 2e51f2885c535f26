import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { Heartbeats } from "../../../../lib/cluster/membership/heartbeats.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

/** Returns the heartbeats of broker 1, which has applied assignment 7 and knows broker 2. */
function heartbeatsOfBroker() {
  const sent: { to: number; input: Record<string, unknown>; fail(): void }[] = [];
  const call = (to: number, ...[, , , input]: Record<string, unknown>[]) =>
    new Promise((resolve) => sent.push({ to, input, fail: () => resolve(null) }));
  const heartbeats = new Heartbeats({
    clock: new SimulatedClock(),
    connections: { call, wasRefused: () => false },
    brokers: {
      observations: () => [1, 2].map((nodeId) => ({ record: { nodeId }, alive: true })),
      pollIntervalMs: (ms: number) => ms,
      hear: () => "known",
    },
    membership: { nodeId: 1, record: { assignmentVersion: 7 }, isValid: () => true },
  } as never);
  return { heartbeats, sent };
}

Deno.test("Updates during a pending heartbeat are coalesced into one further heartbeat", async () => {
  const { heartbeats, sent } = heartbeatsOfBroker();
  for (const version of [8, 9, 10]) heartbeats.announceAssignment(version);
  heartbeats.announceStateChange();
  assert.equal(sent.length, 1);
  for (const at of [0, 1]) {
    sent[at].fail();
    await nextTurn();
  }
  const told = sent.map(({ to, input }) => [to, input.currentMetadataOffset, input.stateChanged]);
  assert.deepEqual(told, [[2, 8, undefined], [2, 10, true]]);
});

Deno.test("announceRecord() sends a heartbeat only if the controller is another broker", () => {
  const { heartbeats, sent } = heartbeatsOfBroker();
  for (const controllerId of [-1, 1, 2]) heartbeats.announceRecord(controllerId);
  assert.deepEqual(sent.map(({ to }) => to), [2]);
});

Deno.test("A heartbeat delivers its updates, and the response reports whether the broker has caught up", () => {
  const { heartbeats } = heartbeatsOfBroker();
  const news: unknown[] = [];
  heartbeats.assignmentListeners.add((version) => news.push(version));
  heartbeats.stateListeners.add(() => news.push("state"));
  const ask = (currentMetadataOffset: number, stateChanged: boolean) => {
    const heartbeat = { currentMetadataOffset, stateChanged, controllerState: 1, record: new Uint8Array(0) };
    const { isCaughtUp, isFenced } = heartbeats.answer(heartbeat as never);
    return [isCaughtUp, isFenced];
  };
  assert.deepEqual([ask(7, false), ask(8, true), news], [[true, false], [false, false], [7, 8, "state"]]);
});
