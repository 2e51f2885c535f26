import assert from "node:assert/strict";
import { HANDED_OVER } from "../../../../lib/base/observability/health.ts";
import type { BrokerHealth } from "../../../../lib/broker/health/broker_health.ts";
import { healthOfAll } from "../../../../lib/broker/health/worker_health.ts";
import type { OtherWorkers } from "../../../../lib/broker/workers/other_workers.ts";

Deno.test("A stopping broker is ready until its last worker has handed over", async () => {
  const readyz = async (own: readonly string[], reasons: readonly string[]) => {
    const first = { readyz: () => ({ reasons: own }) } as BrokerHealth;
    const others = { ask: () => [{ readyz: { reasons } }] } as unknown as OtherWorkers;
    return await healthOfAll(first, others).readyz();
  };
  assert.equal((await readyz([HANDED_OVER], [])).ok, true);
  assert.equal((await readyz([], [HANDED_OVER])).ok, true);
  assert.equal((await readyz([HANDED_OVER], [HANDED_OVER])).ok, false);
  assert.deepEqual((await readyz([HANDED_OVER], ["no session"])).reasons, ["worker 1: no session"]);
});
