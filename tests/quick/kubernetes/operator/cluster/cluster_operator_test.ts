import assert from "node:assert/strict";
import { KubeError, type KubeObject } from "../../../../../lib/kubernetes/api.ts";
import { ClusterOperator } from "../../../../../lib/kubernetes/operator/cluster/cluster_operator.ts";
import type { BrokerView } from "../../../../../lib/kubernetes/operator/cluster/rollout.ts";
import type { Status } from "../../../../../lib/kubernetes/operator/shared/conditions.ts";
import {
  CLUSTER_LABEL,
  disruptionBudgets,
  events,
  kafkaClusters,
  services,
  statefulSets,
} from "../../../../../lib/kubernetes/operator/shared/kinds.ts";
import { fakeContext } from "../../../../support/kubernetes/fake_context.ts";
import { FakeKube, settled } from "../../../../support/kubernetes/fake_kube.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

const spec = { replicas: 1, image: "kaas:1", storage: { claimName: "x" } };

class World {
  readonly kube = new FakeKube();
  readonly clock = new SimulatedClock();
  readonly api = this.kube.api();
  /** What the operator is given. */
  readonly operatorsApi = this.kube.api();
  brokers: BrokerView[] = [];
  /** What clients were told, each time. */
  readonly announced: string[][] = [];
  policies = 0;
  isActive = true;
  readonly operator: ClusterOperator;

  constructor(image: string | null = null) {
    this.operator = new ClusterOperator(
      { ...fakeContext(this.operatorsApi, this.clock, () => this.isActive), image },
      {
        brokers: () => this.brokers,
        controller: "me",
        sizeOnce: (_, size) => size(),
        announce: (addresses) => {
          this.announced.push(
            addresses.map(({ listener, nodeId, host, port }) => `${listener} ${nodeId} ${host}:${port}`),
          );
          return Promise.resolve();
        },
      },
      () => void this.policies++,
    );
    this.operator.start();
  }

  async pass(ms: number): Promise<void> {
    const step = Math.max(50, ms / 200);
    for (let passed = 0; passed < ms; passed += step) {
      this.clock.advance(step);
      await settled();
    }
  }

  async make(clusterSpec: unknown, name = "kaas"): Promise<void> {
    const apiVersion = "kaas.dev/v1alpha1";
    await this.api.create(kafkaClusters, { apiVersion, kind: "KafkaCluster", metadata: { name }, spec: clusterSpec });
    await this.pass(2000);
  }

  async edit(clusterSpec: unknown): Promise<void> {
    const { metadata, ...rest } = (await this.api.get(kafkaClusters, "kaas"))!;
    await this.api.replace(kafkaClusters, { ...rest, metadata, spec: clusterSpec });
    await this.pass(2000);
  }

  async status(): Promise<Status & { readonly [key: string]: unknown }> {
    return ((await this.api.get(kafkaClusters, "kaas"))!.status ?? {}) as Status;
  }

  async reason(type: string): Promise<string | undefined> {
    return (await this.status()).conditions?.find((one) => one.type === type)?.reason;
  }

  set(): Promise<KubeObject | null> {
    return this.api.get(statefulSets, "kaas-broker");
  }
}

Deno.test("The cluster operator creates the StatefulSet, reports readiness, and then sends no requests", async () => {
  const world = new World();
  await world.make(spec);
  const set = (await world.set())!;
  assert.equal((await world.status()).controller, "me");
  assert.deepEqual([await world.reason("Ready"), await world.reason("Reconciling")], ["BrokersMissing", "Replacing"]);
  const revision = { currentRevision: "r", updateRevision: "r", updatedReplicas: 1 };
  const status = { ...revision, replicas: 1, readyReplicas: 1, observedGeneration: set.metadata.generation };
  await world.api.replaceStatus(statefulSets, { ...set, status });
  world.brokers = [{ nodeId: 0, alive: true, draining: false, duties: 3, someDuties: [] }];
  await world.pass(6000);
  assert.deepEqual([await world.reason("Ready"), await world.reason("Reconciling")], ["Ready", "Done"]);
  const { replicas, brokers, observedGeneration } = await world.status();
  assert.deepEqual([replicas, brokers, observedGeneration], [1, 1, 1]);
  world.kube.requests.length = 0;
  await world.pass(200_000);
  assert.deepEqual(world.kube.requests, [], "what stays as it is costs nothing");
  await world.operator.stop();
});

Deno.test("The cluster operator restores a changed StatefulSet at once, and other objects periodically", async () => {
  const world = new World();
  await world.make(spec);
  const set = (await world.set())!;
  await world.api.replace(statefulSets, { ...set, spec: { ...(set.spec as Record<string, unknown>), replicas: 7 } });
  await world.pass(2000);
  assert.equal(((await world.set())!.spec as { replicas: number }).replicas, 1);
  await world.api.delete(statefulSets, "kaas-broker");
  await world.pass(2000);
  assert.notEqual(await world.set(), null);
  await world.api.delete(services, "kaas-brokers");
  await world.api.delete(disruptionBudgets, "kaas-broker");
  await world.pass(310_000);
  assert.notEqual(await world.api.get(services, "kaas-brokers"), null);
  assert.notEqual(await world.api.get(disruptionBudgets, "kaas-broker"), null);
  await world.operator.stop();
});

Deno.test("The cluster operator reports a 403 in the status and an event, and retries", async () => {
  const world = new World();
  const { apply } = world.operatorsApi;
  world.operatorsApi.apply = () => Promise.reject(new KubeError(403, "Forbidden", "cannot patch resource"));
  await world.make(spec);
  assert.equal(await world.reason("Ready"), "Forbidden");
  assert.equal((await world.api.list(events)).items.length, 1);
  world.operatorsApi.apply = apply;
  await world.pass(12_000);
  assert.equal(await world.reason("Ready"), "BrokersMissing");
  await world.operator.stop();
});

Deno.test("A KafkaCluster without an image uses the controller's image, or else reports NoImage", async () => {
  const { image: _, ...without } = spec;
  const unknown = new World();
  await unknown.make(without);
  assert.deepEqual([await unknown.reason("Ready"), await unknown.set()], ["NoImage", null]);
  await unknown.operator.stop();
  const told = new World("kaas:own");
  await told.make(without);
  assert.match(JSON.stringify(await told.set()), /"image":"kaas:own"/);
  await told.operator.stop();
});

Deno.test("An unknown setting marks a KafkaCluster as Stalled, unless its image is not the controller's", async () => {
  const world = new World(spec.image);
  const config = { "nonsense.setting": 1 };
  await world.make({ ...spec, config });
  const stalled = (await world.status()).conditions?.find(({ type }) => type === "Stalled");
  assert.equal(stalled?.status, "True");
  assert.match(stalled.message, /nonsense.setting: unknown setting/);
  await world.edit({ ...spec, config, image: "kaas:2" });
  assert.deepEqual([await world.reason("Accepted"), await world.reason("Stalled")], ["InvalidSpec", undefined]);
  await world.edit(spec);
  assert.deepEqual([await world.reason("Accepted"), await world.reason("Stalled")], ["Accepted", undefined]);
  await world.operator.stop();
});

Deno.test("The topic policy follows a valid KafkaCluster spec, with one notification per change", async () => {
  const world = new World();
  assert.equal(world.operator.topicPolicy.deletionPolicy, undefined);
  await world.make({
    ...spec,
    config: { "num.partitions": "6" },
    topicOperator: { createResources: true, deletionPolicy: "Retain" },
  });
  const policy = { createResources: true, deletionPolicy: "Retain", isFromCluster: true, partitions: 6 };
  assert.deepEqual([world.operator.topicPolicy, world.policies], [policy, 1]);
  await world.edit({ ...spec, topicOperator: null });
  assert.equal(await world.reason("Ready"), "InvalidSpec");
  assert.deepEqual([world.operator.topicPolicy, world.policies], [policy, 1], "what makes no sense changes nothing");
  await world.edit({ ...spec, topicOperator: { createResources: false } });
  assert.deepEqual([world.operator.topicPolicy.createResources, world.policies], [false, 2]);
  await world.operator.stop();
});

Deno.test("The cluster operator ignores other KafkaClusters, and creates nothing while it is inactive", async () => {
  const world = new World();
  await world.make(spec, "other");
  assert.deepEqual((await world.api.list(statefulSets)).items, []);
  world.isActive = false;
  await world.make(spec);
  assert.equal(await world.set(), null);
  world.isActive = true;
  await world.pass(6000);
  assert.notEqual(await world.set(), null);
  await world.operator.stop();
});

Deno.test("Load balancer addresses are advertised as they are assigned, and appear in the status", async () => {
  const world = new World();
  const outside = { name: "outside", port: 9094, type: "loadbalancer" };
  await world.make({ ...spec, replicas: 2, listeners: [{ name: "plain", port: 9092 }, outside] });
  const give = async (index: number, ingress: Record<string, string>) => {
    const service = (await world.api.get(services, `kaas-outside-${index}`))!;
    await world.api.replaceStatus(services, { ...service, status: { loadBalancer: { ingress: [ingress] } } });
    await world.pass(2000);
  };
  await give(1, { hostname: "b.lb.example.org" });
  await give(0, { ip: "192.0.2.1" });
  const both = ["OUTSIDE 0 192.0.2.1:9094", "OUTSIDE 1 b.lb.example.org:9094"];
  assert.deepEqual(world.announced, [[], [both[1]], both]);
  const { bootstrap } = await world.status();
  assert.deepEqual((bootstrap as unknown[])[1], { name: "outside", address: "192.0.2.1:9094,b.lb.example.org:9094" });
  await world.edit({
    ...spec,
    listeners: [{ name: "plain", port: 9092 }, { ...outside, advertisedHost: "kafka-$(POD_INDEX).example.org" }],
  });
  assert.deepEqual(world.announced.slice(3), [[]], "what people say counts, and is the brokers' own matter");
  await world.operator.stop();
});

Deno.test("A stuck drain in a StatefulSet without a KafkaCluster causes one BrokerNotDrained event", async () => {
  const world = new World();
  const metadata = { name: "kaas-broker", labels: { [CLUSTER_LABEL]: "kaas" } };
  const set = { apiVersion: "apps/v1", kind: "StatefulSet", metadata, spec: { replicas: 2 } };
  await world.api.create(statefulSets, set);
  const leaving = { nodeId: 1, alive: true, draining: true, duties: 3, someDuties: ["orders-0"] };
  world.brokers = [{ ...leaving, nodeId: 0, draining: false }, leaving];
  await world.pass(20_000);
  assert.deepEqual((await world.api.list(events)).items, []);
  await world.pass(60_000);
  const { items: [event, ...others] } = await world.api.list(events);
  assert.deepEqual([event.reason, others.length], ["BrokerNotDrained", 0]);
  assert.match(String(event.message), /^broker 1 still leads 3 partitions \(orders-0, …\)/);
  assert.equal((event.involvedObject as KubeObject["metadata"]).name, "kaas-broker");
  await world.operator.stop();
});

Deno.test("Each worker keeps its Service ports and advertised address until no pod runs that worker", async () => {
  const world = new World();
  const listeners = [
    { name: "plain", port: 9092 },
    { name: "lb", port: 9094, type: "loadbalancer" },
    { name: "node", port: 9095, type: "nodeport", nodePort: 31000 },
  ];
  const ports = async (name: string) => {
    const { ports } = (await world.api.get(services, name))!.spec as { ports: Record<string, unknown>[] };
    return ports.map(({ targetPort, port, nodePort }) => `${targetPort}:${nodePort ?? port}`).join(" ");
  };
  await world.make({ ...spec, listeners, workers: 2 });
  assert.match(JSON.stringify(await world.set()), /"--workers=2".*"name":"lb-w1","containerPort":9194/);
  assert.equal(await ports("kaas-brokers"), "plain:9092 plain-w1:9192");
  assert.equal(await ports("kaas-bootstrap"), "plain:9092 8081:8081");
  assert.equal(await ports("kaas-node-0"), "node:31000 node-w1:31100");
  const balancer = (await world.api.get(services, "kaas-lb-0"))!;
  await world.api.replaceStatus(services, { ...balancer, status: { loadBalancer: { ingress: [{ ip: "1.2.3.4" }] } } });
  world.brokers = [{ nodeId: 0, alive: true, workers: 2, draining: false, duties: 0, someDuties: [] }];
  await world.edit({ ...spec, listeners });
  assert.deepEqual(world.announced.at(-1), ["LB 0 1.2.3.4:9094", "LB 2001000000 1.2.3.4:9194"]);
  world.brokers = [{ ...world.brokers[0], workers: 1 }];
  await world.pass(6000);
  assert.equal(await ports("kaas-lb-0"), "lb:9094");
  await world.edit({ ...spec, config: { "num.workers": 2 } });
  assert.match(JSON.stringify(await world.status()), /spec.workers: use it instead of num.workers/);
  await world.operator.stop();
});

Deno.test("No certificate is issued while the addresses of load balancers cannot be listed", async () => {
  const world = new World();
  const { list } = world.operatorsApi;
  world.operatorsApi.list = (kind, options) =>
    kind === services ? Promise.reject(new KubeError(429, "TooManyRequests", "busy")) : list(kind, options);
  await world.make({
    ...spec,
    listeners: [{ name: "plain", port: 9092 }, { name: "outside", port: 9094, type: "loadbalancer", tls: true }],
  });
  assert.equal(await world.reason("Ready"), "CannotWatch");
  assert.ok(!world.kube.requests.includes("create secrets"));
  await world.operator.stop();
});
