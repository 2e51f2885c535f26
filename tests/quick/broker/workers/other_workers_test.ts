import assert from "node:assert/strict";
import { keepAlive, systemRandom } from "../../../../lib/base/clock.ts";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import type { BrokerHealth } from "../../../../lib/broker/health/broker_health.ts";
import { healthOfAll } from "../../../../lib/broker/health/worker_health.ts";
import { startBroker } from "../../../../lib/broker/start_broker.ts";
import { OtherWorkers } from "../../../../lib/broker/workers/other_workers.ts";
import type { WorkerSetup } from "../../../../lib/broker/workers/worker_calls.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

function setupOf(code: string): WorkerSetup {
  const module = `data:text/javascript,${encodeURIComponent(code)}`;
  return { module, log: { level: "info", format: "json" }, environment: {} };
}

/** Returns a worker that answers no call after `last`, and runs `onCall` for each. From then on, timeouts end at once. */
async function brokenWorker(onCall: string, last: "load" | "started" = "started"): Promise<OtherWorkers> {
  let isBroken = false;
  const code = `self.postMessage("ready");
    self.onmessage = ({ data: { id } }) => {
      self.onmessage = ({ data: { method } }) => { ${onCall} };
      self.postMessage({ id });
    };`;
  const workers = new OtherWorkers({
    config: BrokerConfig.of({ "num.workers": "2", listeners: "PLAINTEXT://127.0.0.1:0" }),
    clock: { ...steadyClock, schedule: (ms, fire) => steadyClock.schedule(isBroken ? 1 : ms, fire) },
    random: systemRandom,
    setup: setupOf(code),
  });
  await workers[last]();
  isBroken = true;
  return workers;
}

Deno.test("A worker that hangs fails the liveness check, and does not hold up the shutdown", async () => {
  const workers = await brokenWorker(`if (method === "stop") self.close();`);
  const first = { livez: () => ({ ok: true, reasons: [] }) } as unknown as BrokerHealth;
  assert.deepEqual(await healthOfAll(first, workers).livez(), { ok: false, reasons: ["worker 1: does not respond"] });
  await assert.rejects(keepAlive(workers.stop()), /worker 1 hangs/);
});

Deno.test("A worker that hangs while it starts fails the start", async () => {
  const workers = await brokenWorker(`if (method === "load") self.close();`, "load");
  await assert.rejects(keepAlive(workers.started()), /worker 1 hangs/);
});

Deno.test("A start that fails stops the other workers", async () => {
  using folder = temporaryFolder();
  for (const step of ["join", "started"]) {
    const config = BrokerConfig.of({ "log.dirs": folder.path, listeners: "PLAINTEXT://127.0.0.1:0" });
    const calls: string[] = [];
    const call = (name: string) => () => {
      calls.push(name);
      return name === step ? Promise.reject(new Error("broken")) : Promise.resolve();
    };
    const workers = Object.assign(
      new OtherWorkers({ config, clock: steadyClock, random: systemRandom, setup: setupOf("") }),
      { join: call("join"), started: call("started"), stop: call("stop") },
    );
    await assert.rejects(startBroker(config, silentLogger, { workers, clock: steadyClock }), /broken/);
    assert.deepEqual(calls.slice(-2), [step, "stop"]);
  }
});

Deno.test("A worker whose thread dies fails the broker", async () => {
  const workers = await brokenWorker(`throw new Error("broken");`);
  assert.match(await workers.failed, /thread failed.*broken/);
});
