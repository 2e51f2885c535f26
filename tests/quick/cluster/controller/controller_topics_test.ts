import assert from "node:assert/strict";
import type { Controller } from "../../../../lib/cluster/controller/controller.ts";
import {
  ControllerTopics,
  type ControllerTopicsOptions,
} from "../../../../lib/cluster/controller/controller_topics.ts";
import type { Topic, Topics } from "../../../../lib/cluster/topics/topic_registry.ts";
import { drainEventLoop } from "../../../support/event_loop.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

Deno.test("Topic creation stops waiting for partition leaders when no broker is alive", async () => {
  const clock = new SimulatedClock();
  const observation = { alive: true };
  const changes = new ControllerTopics({
    clock,
    brokers: { observations: () => [observation] },
  } as unknown as ControllerTopicsOptions);
  changes.connect(
    { subscribe() {}, getById: () => ({}) } as unknown as Topics,
    { isActive: true, topicChanged() {} } as unknown as Controller,
  );
  let isDone = false;
  changes.partitionsAdded({ name: "orders", topicId: "id", partitionCount: 1 } as Topic).then(() => isDone = true);
  for (const alive of [true, false]) {
    observation.alive = alive;
    clock.advance(1000);
    await drainEventLoop();
    assert.equal(isDone, !alive);
  }
});
