import assert from "node:assert/strict";
import type { KubeObject } from "../../../../../lib/kubernetes/api.ts";
import { type BrokerView, Rollout, type RolloutView } from "../../../../../lib/kubernetes/operator/cluster/rollout.ts";

function broker(nodeId: number, facts: Partial<BrokerView> = {}): BrokerView {
  return { nodeId, alive: true, draining: false, duties: 4, someDuties: ["a-0", "a-1", "a-2"], ...facts };
}

function setOf(status: Record<string, unknown>, generation = 1): KubeObject {
  const settled = { readyReplicas: 2, updatedReplicas: 2, currentRevision: "r1", updateRevision: "r1" };
  return {
    apiVersion: "apps/v1",
    kind: "StatefulSet",
    metadata: { name: "kaas-broker", generation },
    status: { observedGeneration: generation, ...settled, ...status },
  };
}

function look(rollout: Rollout, view: Partial<RolloutView>): Record<string, string> {
  const verdicts = rollout.verdicts({
    nowMs: 0,
    replicas: 2,
    brokers: [broker(0), broker(1)],
    set: setOf({}),
    generation: 1,
    ...view,
  });
  return Object.fromEntries(verdicts.map(({ type, status, reason }) => [type, `${status} ${reason}`]));
}

const settled = { Ready: "True Ready", Reconciling: "False Done", RolloutBlocked: "False NotBlocked" };

Deno.test("A cluster is ready when all pods are, and all brokers have a session", () => {
  const rollout = new Rollout();
  assert.deepEqual(look(rollout, {}), settled);
  const starting = { ...settled, Ready: "False BrokersMissing", Reconciling: "True Starting" };
  assert.deepEqual(look(rollout, { brokers: [broker(0), broker(1, { alive: false })] }), starting);
  assert.deepEqual(look(rollout, { set: setOf({ readyReplicas: 1 }) }), starting);
  const nothing = { set: undefined, brokers: [], generation: 0, replicas: 0 };
  assert.deepEqual(look(rollout, nothing), { ...settled, Ready: "True Hibernated" });
});

Deno.test("Rollout reports Replacing from when a new StatefulSet generation is applied until all pods are updated", () => {
  const rollout = new Rollout();
  const replacing = { ...settled, Reconciling: "True Replacing" };
  assert.deepEqual(look(rollout, { generation: 2 }), replacing, "before the watch shows it");
  assert.deepEqual(look(rollout, { generation: 2, set: setOf({ observedGeneration: 1 }, 2) }), replacing);
  const other = setOf({ updateRevision: "r2", updatedReplicas: 1 }, 2);
  assert.deepEqual(look(rollout, { generation: 2, set: other }), replacing);
  assert.deepEqual(look(rollout, { generation: 2, set: setOf({}, 2) }), settled);
});

Deno.test("Rollout reports BrokerNotDrained only after a drain has made no progress for 30 s", () => {
  const rollout = new Rollout();
  const draining = (duties: number, nowMs: number) =>
    look(rollout, { nowMs, brokers: [broker(0), broker(1, { draining: true, duties })] }).RolloutBlocked;
  for (let step = 0; step < 10; step++) assert.equal(draining(10 - step, step * 20_000), "False NotBlocked");
  assert.equal(draining(1, 209_999), "False NotBlocked");
  assert.equal(draining(1, 210_000), "True BrokerNotDrained");
  const [, , { message }] = rollout.verdicts({
    nowMs: 211_000,
    replicas: 2,
    set: setOf({}),
    generation: 1,
    brokers: [broker(1, { draining: true, duties: 1, someDuties: ["orders-7"] })],
  });
  assert.match(message, /^broker 1 still leads 1 partitions \(orders-7\)/);
  assert.equal(draining(0, 220_000), "False NotBlocked");
});

Deno.test("Rollout reports BrokerNotReady, and names the broker, if a pod is not ready for three minutes", () => {
  const rollout = new Rollout();
  const set = setOf({ readyReplicas: 1, updatedReplicas: 1, updateRevision: "r2" });
  const brokers = [broker(0), broker(1, { alive: false })];
  assert.equal(look(rollout, { nowMs: 1000, set, brokers }).RolloutBlocked, "False NotBlocked");
  assert.equal(look(rollout, { nowMs: 180_999, set, brokers }).RolloutBlocked, "False NotBlocked");
  assert.equal(look(rollout, { nowMs: 181_000, set, brokers }).RolloutBlocked, "True BrokerNotReady");
  const [, , { message }] = rollout.verdicts({ nowMs: 182_000, replicas: 2, set, brokers, generation: 1 });
  assert.match(message, /1 of 2 pods are ready.*without a session: broker 1$/);
  const moved = [broker(0), broker(1)];
  assert.equal(look(rollout, { nowMs: 183_000, set, brokers: moved }).RolloutBlocked, "False NotBlocked");
  const missing = setOf({ readyReplicas: 1 });
  const withoutNewRevision = (nowMs: number) => look(rollout, { nowMs, set: missing, brokers }).RolloutBlocked;
  assert.equal(withoutNewRevision(200_000), "False NotBlocked");
  assert.equal(withoutNewRevision(900_000), "True BrokerNotReady");
});
