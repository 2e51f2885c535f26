import assert from "node:assert/strict";
import { checkSettings } from "../../../../cli/broker_settings.ts";
import { withWorkerCount, workerConfig, workerProblems } from "../../../../lib/broker/workers/worker_plan.ts";
import { brokerIdOf, MAX_WORKERS, workerId, workerOf } from "../../../../lib/cluster/membership/worker_ids.ts";
import { BrokerConfig, type StaticSettings } from "../../../../lib/config/broker_config.ts";

Deno.test("num.workers=auto gives one worker unless clients are known to reach the other workers' ports", () => {
  const auto = (settings: StaticSettings, cores = 8) =>
    withWorkerCount(BrokerConfig.of({ "num.workers": "auto", ...settings }), cores).workers;
  assert.equal(auto({}), 8);
  assert.equal(auto({}, 64), 16);
  assert.equal(auto({ "listeners": "PLAINTEXT://:9092" }), 1);
  assert.equal(auto({ "listeners": "PLAINTEXT://10.0.0.1:9092" }), 1);
  assert.equal(auto({ "advertised.listeners": "PLAINTEXT://localhost:19092" }), 1);
  assert.equal(auto({ "advertised.listeners": "PLAINTEXT://proxy:9092" }), 1);
  assert.equal(auto({ "listeners": "PLAINTEXT://:9092", "worker.port.step": 100 }), 8);
  assert.equal(auto({ "listeners": "A://localhost:9092,B://localhost:9392" }), 3);
  assert.equal(auto({ "node.id": 1_000_000 }), 1);
  assert.equal(withWorkerCount(BrokerConfig.of(), 8).workers, 1);
});

Deno.test("Workers have unique node IDs, which are rejected as a broker's node.id", () => {
  for (const brokerId of [0, 1, 999_999]) {
    assert.equal(workerId(brokerId, 0), brokerId);
    for (let worker = 1; worker < MAX_WORKERS; worker++) {
      const id = workerId(brokerId, worker);
      assert.deepEqual([brokerIdOf(id), workerOf(id)], [brokerId, worker]);
      assert.match(checkSettings({ flags: { "node-id": [`${id}`] }, set: [], environment: {} }).join(), /reserved/);
    }
  }
  for (const id of [-1, 2_000_999_999, 2_064_000_000, 2 ** 31 - 1]) assert.equal(brokerIdOf(id), id);
});

Deno.test("Settings with too many workers, or with colliding or invalid worker ports, are rejected", () => {
  const problem = (settings: StaticSettings) =>
    workerProblems(BrokerConfig.of({ "num.workers": "2", ...settings })).join();
  assert.match(problem({ "num.workers": "65" }), /at most 64/);
  assert.match(problem({ "listeners": "A://h:9092,B://h:9192" }), /A of worker 1 needs port 9192/);
  assert.match(problem({ "advertised.listeners": "PLAINTEXT://h:65500" }), /above 65535/);
  const mapped = { "listeners": "A://:9092,B://:9093", "advertised.listeners": "A://h:30000,B://h:30100" };
  assert.match(problem(mapped), /workers 0 and 1 would both advertise h:30100/);
  assert.equal(problem({ "listeners": "A://h:0" }), "");
});

Deno.test("A worker's configuration has its own node ID and ports, and its share of a broker-wide limit", () => {
  const given = { "listeners": "A://:9092,B://[::1]:0", "advertised.listeners": "A://h1:30000", "num.workers": "4" };
  const config = workerConfig(BrokerConfig.of(given), 7, 2);
  assert.equal(config.get("node.id"), 2_002_000_007);
  assert.equal(config.text("listeners"), "A://:9292,B://[::1]:0");
  assert.equal(config.text("advertised.listeners"), "A://h1:30200");
  assert.equal(config.perWorker("metrics.max.partitions"), 2500);
});
