import assert from "node:assert/strict";
import { KubeError, type KubeObject, type ResourceKind } from "../../../lib/kubernetes/api.ts";
import { ResourceWatch } from "../../../lib/kubernetes/watch.ts";
import { FakeKube, settled } from "../../support/kubernetes/fake_kube.ts";
import { SeededRandom } from "../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

const kind: ResourceKind = { group: "", version: "v1", plural: "configmaps", kind: "ConfigMap", namespaced: true };

function configMap(name: string, spec: unknown = {}, labels: Record<string, string> = {}): KubeObject {
  return { apiVersion: "v1", kind: "ConfigMap", metadata: { name, labels }, spec };
}

async function world(labelSelector?: string) {
  const kube = new FakeKube();
  const clock = new SimulatedClock();
  const api = kube.api();
  await api.create(kind, configMap("old", {}, { mine: "yes" }));
  const changes: string[] = [];
  const problems: string[] = [];
  const watch = new ResourceWatch({
    api,
    kind,
    clock,
    random: new SeededRandom(1),
    labelSelector,
    onChange: (name) => void changes.push(name),
    onProblem: (problem) => void problems.push(problem),
  });
  const pass = async (ms: number) => {
    clock.advance(ms);
    await settled();
  };
  watch.start();
  await watch.synced;
  await settled();
  const names = () => watch.items().map(({ metadata }) => metadata.name).sort();
  const lists = () => kube.requests.filter((request) => request === "list configmaps").length;
  return { kube, pass, api, watch, changes, problems, names, lists };
}

Deno.test("A watch lists the existing objects, and reports each change by name", async () => {
  const { api, pass, watch, changes, names } = await world();
  assert.deepEqual([names(), changes], [["old"], ["old"]]);
  const made = await api.create(kind, configMap("new"));
  await api.replace(kind, { ...made, spec: { a: 1 } });
  await pass(10);
  assert.deepEqual(watch.get("new")?.spec, { a: 1 });
  await api.delete(kind, "old");
  await pass(10);
  assert.deepEqual([names(), changes], [["new"], ["old", "new", "new", "old"]]);
  await watch.stop();
});

Deno.test("An interrupted watch resumes without relisting, and misses no change", async () => {
  const { api, kube, pass, watch, names, lists } = await world();
  for (let round = 0; round < 5; round++) {
    kube.endWatches(round % 2 === 0 ? null : new KubeError(0, "Broken", "broken off"));
    await api.create(kind, configMap(`while-away-${round}`));
    await pass(2_000);
  }
  assert.equal(names().length, 6);
  assert.equal(lists(), 1);
  await watch.stop();
});

Deno.test("A watch relists when its resourceVersion has expired, and reports the changes that it missed", async () => {
  const { api, kube, pass, watch, changes, names, lists } = await world();
  kube.endWatches(new KubeError(0, "Broken", "broken off"));
  await api.delete(kind, "old");
  await api.create(kind, configMap("new"));
  kube.compact();
  for (let step = 0; step < 4; step++) await pass(500);
  assert.deepEqual([names(), lists(), changes.slice(1).sort()], [["new"], 2, ["new", "old"]]);
  assert.equal(kube.watchCount, 1);
  await watch.stop();
});

Deno.test("A watch retries with backoff and keeps its cache during an API server outage", async () => {
  const { kube, pass, watch, names, problems } = await world();
  kube.failure = new KubeError(0, "NoAnswer", "away");
  kube.endWatches(kube.failure);
  const before = kube.requests.length;
  for (let second = 0; second < 600; second++) await pass(1_000);
  const asked = kube.requests.length - before;
  assert.ok(asked > 20 && asked < 60, `${asked} requests in ten minutes`);
  assert.deepEqual(names(), ["old"]);
  assert.deepEqual(new Set(problems), new Set(["cannot watch configmaps"]));
  kube.failure = null;
  for (let second = 0; second < 31; second++) await pass(1_000);
  assert.equal(kube.watchCount, 1);
  await watch.stop();
});

Deno.test("A watch that the API server keeps closing at once does not reconnect in a busy loop", async () => {
  const { kube, pass, watch } = await world();
  const before = kube.requests.length;
  for (let step = 0; step < 1000; step++) {
    kube.endWatches();
    await pass(10);
  }
  assert.ok(kube.requests.length - before < 30, `${kube.requests.length - before} requests in ten seconds`);
  await watch.stop();
});

Deno.test("A watch sees only objects that match its label selector, and sends no request after stop()", async () => {
  const { api, kube, pass, watch, names } = await world("mine=yes");
  await api.create(kind, configMap("other"));
  await api.create(kind, configMap("own", {}, { mine: "yes" }));
  await pass(10);
  assert.deepEqual(names(), ["old", "own"]);
  await watch.stop();
  const before = kube.requests.length;
  await pass(60_000);
  assert.equal(kube.requests.length, before);
});

Deno.test("A watch reports a problem from its first failure until it is open again, even if lists succeed", async () => {
  const { api, kube, pass, watch, lists } = await world();
  const allowed = api.watch;
  const forbidden = new KubeError(403, "Forbidden", "forbidden");
  api.watch = () => Promise.reject(forbidden);
  kube.endWatches(forbidden);
  while (lists() < 3) {
    await pass(1_000);
    assert.match(watch.problem ?? "", /cannot watch configmaps/);
  }
  api.watch = allowed;
  await pass(30_000);
  assert.equal(watch.problem, null);
  await watch.stop();
});
