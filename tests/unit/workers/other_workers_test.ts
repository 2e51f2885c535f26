import assert from "node:assert/strict";
import type { BrokerHealth } from "../../../lib/broker/broker_health.ts";
import { healthOfAll } from "../../../lib/broker/workers_part.ts";
import { keepAlive, systemClock, systemRandom } from "../../../lib/clock.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { OtherWorkers } from "../../../lib/workers/other_workers.ts";

/** Returns a started worker that answers no further call, and runs `onCall` for each. */
async function brokenWorker(onCall: string): Promise<OtherWorkers> {
  const code = `self.postMessage("ready");
    self.onmessage = ({ data: { id, method } }) => { if (method === "started") self.postMessage({ id }); else ${onCall} };`;
  const workers = new OtherWorkers({
    config: BrokerConfig.of({ "num.workers": "2" }),
    clock: { ...systemClock, schedule: (_, fire) => systemClock.schedule(1, fire) },
    random: systemRandom,
    setup: {
      module: `data:text/javascript,${encodeURIComponent(code)}`,
      log: { level: "info", format: "json" },
      environment: {},
    },
  });
  await workers.started();
  return workers;
}

const options = { sanitizeOps: false, sanitizeResources: false };

Deno.test("A worker that hangs fails the liveness check, and does not hold up the shutdown", options, async () => {
  const workers = await brokenWorker(`if (method === "stop") self.close();`);
  const first = { livez: () => ({ ok: true, reasons: [] }) } as unknown as BrokerHealth;
  assert.deepEqual(await healthOfAll(first, workers).livez(), { ok: false, reasons: ["worker 1: does not respond"] });
  await assert.rejects(keepAlive(workers.stop()), /worker 1 hangs/);
});

Deno.test("A worker whose thread dies fails the broker", options, async () => {
  const workers = await brokenWorker(`throw new Error("broken");`);
  assert.match(await workers.failed, /thread failed.*broken/);
});
