import assert from "node:assert/strict";
import { hasOldBrokers } from "../../../lib/broker/listeners.ts";

Deno.test("A broker without the secret that the assignment knows to be dead opens nothing, until it is back", () => {
  const record = { holder: "kaas-1", epoch: 3, listeners: [{ name: "PLAINTEXT" }] };
  const brokers = { sightings: () => [{ record, alive: true }] as never };
  const opens = (health: string, tenure: number) =>
    hasOldBrokers(brokers, { brokers: [{ id: "kaas-1", health, tenure }] } as never, "PLAINTEXT");
  assert.deepEqual([opens("alive", 3), opens("dead", 3), opens("dead", 2)], [true, false, true]);
});
