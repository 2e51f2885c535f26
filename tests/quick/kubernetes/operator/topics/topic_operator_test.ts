import assert from "node:assert/strict";
import { silentLogger } from "../../../../../lib/base/observability/logger.ts";
import { KubeError, type KubeObject } from "../../../../../lib/kubernetes/api.ts";
import { ClusterResources } from "../../../../../lib/kubernetes/operator/shared/cluster_resources.ts";
import type { Status } from "../../../../../lib/kubernetes/operator/shared/conditions.ts";
import {
  CLUSTER_LABEL,
  events,
  kafkaClusters,
  kafkaTopics,
  type TopicPolicy,
} from "../../../../../lib/kubernetes/operator/shared/kinds.ts";
import { TopicOperator } from "../../../../../lib/kubernetes/operator/topics/topic_operator.ts";
import { defaultTopicPolicy, fakeContext } from "../../../../support/kubernetes/fake_context.ts";
import { FakeKube, settled } from "../../../../support/kubernetes/fake_kube.ts";
import { FakeTopics } from "../../../../support/kubernetes/fake_topics.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

class World {
  readonly kube = new FakeKube();
  readonly topics = new FakeTopics();
  readonly clock = new SimulatedClock();
  readonly api = this.kube.api();
  policy: TopicPolicy = defaultTopicPolicy;
  isActive = true;
  readonly warnings: string[] = [];
  readonly context = {
    ...fakeContext(this.kube.api(), this.clock, () => this.isActive),
    logger: Object.assign(Object.create(silentLogger), {
      warn: (...entry: unknown[]) => this.warnings.push(JSON.stringify(entry)),
    }),
  };
  operator = this.standby();

  /** Returns another controller. It watches from now on, and reconciles once it is started. */
  standby(resources = new ClusterResources(this.context, kafkaTopics)): TopicOperator {
    resources.watch.start();
    return new TopicOperator(this.context, resources, this.topics, () => this.policy);
  }

  async failOver(next = this.standby()): Promise<void> {
    await this.operator.stop();
    this.operator = next;
    await next.start();
    await this.pass(2000);
  }

  static async start(prepare: (world: World) => void | Promise<void> = () => {}): Promise<World> {
    const world = new World();
    await prepare(world);
    await world.operator.start();
    await world.pass(2000);
    return world;
  }

  /** Lets time pass in steps in which one thing follows the other. */
  async pass(ms: number): Promise<void> {
    const step = Math.max(50, ms / 200);
    for (let passed = 0; passed < ms; passed += step) {
      this.clock.advance(step);
      await settled();
    }
  }

  async make(name: string, spec: unknown = {}, labels: Record<string, string> = { [CLUSTER_LABEL]: "kaas" }) {
    await this.api.create(kafkaTopics, {
      apiVersion: "kaas.dev/v1alpha1",
      kind: "KafkaTopic",
      metadata: { name, labels },
      spec,
    });
    await this.pass(2000);
  }

  async edit(name: string, change: (resource: KubeObject) => KubeObject): Promise<void> {
    await this.api.replace(kafkaTopics, change((await this.get(name))!));
    await this.pass(2000);
  }

  async remove(name: string): Promise<void> {
    await this.api.delete(kafkaTopics, name);
    await this.pass(2000);
  }

  get(name: string): Promise<KubeObject | null> {
    return this.api.get(kafkaTopics, name);
  }

  async reason(name: string): Promise<string | undefined> {
    const status = (await this.get(name))?.status as Status | undefined;
    return status?.conditions?.[0].reason;
  }

  /** Requests that write, since the last call. */
  writes(): string[] {
    return this.kube.requests.splice(0).filter((request) => !/^(get|list|watch) /.test(request));
  }
}

const withSpec = (spec: unknown) => (resource: KubeObject): KubeObject => ({ ...resource, spec });

Deno.test("The topic operator creates a topic and its status, then writes nothing until the spec changes", async () => {
  const world = await World.start();
  await world.make("orders", { partitions: 3, config: { "retention.ms": 5 } });
  const { metadata, status } = (await world.get("orders"))!;
  assert.deepEqual(metadata.finalizers, undefined);
  const { conditions: _, ...facts } = status as Status;
  assert.deepEqual(facts, {
    topicName: "orders",
    topicId: "id-1",
    partitions: 3,
    deletionPolicy: "Delete",
    observedGeneration: 1,
  });
  assert.equal(await world.reason("orders"), "Ready");
  assert.deepEqual(world.writes().filter((write) => !write.startsWith("create")), [
    "update status kafkatopics",
  ]);
  await world.pass(600_000);
  assert.deepEqual([world.writes(), world.topics.calls], [[], ["create orders"]]);
  await world.edit("orders", withSpec({ partitions: 5, config: { "retention.ms": "TRUE" } }));
  assert.deepEqual(world.topics.calls, ["create orders", "grow orders", "configure orders"]);
  await world.operator.stop();
});

Deno.test("The topic operator reports a failed change in the status and one event, and retries slowly", async () => {
  const world = await World.start();
  await world.make("orders", { partitions: 1 });
  world.topics.refusal = { reason: "KafkaStorageError", message: "the volume refused" };
  world.topics.calls.length = 0;
  await world.edit("orders", withSpec({ partitions: 1, config: { a: "1" } }));
  assert.equal(await world.reason("orders"), "KafkaStorageError");
  await world.pass(30_000);
  assert.deepEqual(world.topics.calls, ["configure orders"]);
  await world.pass(300_000);
  const tries = world.topics.calls.length;
  assert.ok(tries >= 4 && tries <= 8, `${tries} tries in five minutes`);
  assert.equal((await world.api.list(events)).items.length, 1);
  await world.edit("orders", withSpec({ partitions: 1, config: { a: "2" } }));
  assert.equal(world.topics.calls.length, tries + 1, "a change is a reason to try at once");
  world.topics.refusal = null;
  await world.pass(61_000);
  assert.equal(await world.reason("orders"), "Ready");
  await world.edit("orders", withSpec({ partitions: 1, config: { a: "bad" } }));
  assert.equal(await world.reason("orders"), "InvalidConfig");
  assert.equal(world.topics.get("orders")?.config.get("a"), "2");
  await world.operator.stop();
});

Deno.test("A new controller with a stale watch restores neither an old config nor a deleted topic", async () => {
  const world = await World.start();
  await world.make("orders", { partitions: 1, config: { "retention.ms": 5 } });
  await world.make("gone", { partitions: 1 });
  const resources = new ClusterResources(world.context, kafkaTopics);
  const standby = world.standby(resources);
  await resources.watch.synced;
  await resources.watch.stop();
  await world.edit("orders", withSpec({ partitions: 1, config: { "retention.ms": 5000 } }));
  await world.remove("gone");
  world.topics.calls.length = 0;
  await world.failOver(standby);
  assert.deepEqual(world.topics.calls, []);
  await world.operator.stop();
});

Deno.test("The topic operator retries within seconds after NoBrokers", async () => {
  const world = await World.start((world) => {
    world.topics.refusal = { reason: "NoBrokers", message: "none is alive", passes: true };
  });
  await world.make("orders");
  assert.equal(await world.reason("orders"), "NoBrokers");
  world.topics.refusal = null;
  await world.pass(2500);
  assert.equal(await world.reason("orders"), "Ready");
  await world.operator.stop();
});

Deno.test("The topic operator reports and retries a deletion that fails with a storage error", async () => {
  const world = await World.start();
  await world.make("orders");
  world.topics.refusal = { reason: "KafkaStorageError", message: "the volume refused" };
  await world.remove("orders");
  assert.equal((await world.api.list(events)).items[0].reason, "KafkaStorageError");
  await world.pass(180_000);
  assert.match(world.operator.problem!, /cannot delete topic orders/);
  world.topics.refusal = null;
  await world.pass(80_000);
  assert.deepEqual([world.operator.problem, await world.topics.read("orders")], [null, null]);
  await world.operator.stop();
});

Deno.test("Deleting a KafkaTopic before its status is written still deletes the topic", async () => {
  const world = await World.start();
  world.topics.onCall = async (call) => {
    if (call === "create orders") await world.api.delete(kafkaTopics, "orders");
  };
  await world.make("orders");
  await world.pass(5000);
  assert.deepEqual([await world.get("orders"), world.topics.get("orders")], [null, null]);
  await world.operator.stop();
});

Deno.test("A KafkaTopic in NameConflict takes over the topic when the older KafkaTopic is deleted", async () => {
  const world = await World.start();
  await world.make("first", { topicName: "orders" });
  await world.make("second", { topicName: "orders", deletionPolicy: "Retain" });
  assert.equal(await world.reason("second"), "NameConflict");
  await world.remove("first");
  assert.equal(await world.reason("second"), "Ready");
  assert.equal(world.topics.get("orders")?.topicId, "id-1");
  await world.remove("second");
  assert.equal(world.topics.get("orders")?.topicId, "id-1", "kept, as it says");
  await world.operator.stop();
});

Deno.test("Resources mirror topics that clients create; topics that users declared are recreated", async () => {
  const world = await World.start((world) => {
    world.policy = { ...defaultTopicPolicy, createResources: true };
    world.topics.clientMakes("early", 2);
  });
  const names = async () => (await world.api.list(kafkaTopics)).items.map(({ metadata }) => metadata.name);
  assert.deepEqual(await names(), ["early"]);
  world.topics.clientChanges("early", { partitionCount: 4, config: new Map([["a", "1"]]) });
  await world.pass(3000);
  assert.deepEqual((await world.get("early"))?.spec, { partitions: 4, config: { a: "1" } });
  assert.equal(await world.reason("early"), "Ready");
  await world.edit("early", withSpec({ partitions: 6, config: { a: "2" } }));
  assert.deepEqual(world.topics.calls, ["grow early", "configure early"]);
  // Made anew so fast that only the outcome is seen: a resource of its own, for it has fewer partitions.
  const { uid } = (await world.get("early"))!.metadata;
  world.topics.clientMakes("early", 1);
  await world.pass(5000);
  assert.deepEqual((await world.get("early"))?.spec, { partitions: 1, config: {} });
  assert.notEqual((await world.get("early"))?.metadata.uid, uid);
  world.topics.clientDeletes("early");
  await world.pass(3000);
  assert.deepEqual([await names(), world.topics.get("early")], [[], null]);
  await world.make("orders", { partitions: 2 });
  world.topics.clientDeletes("orders");
  await world.pass(3000);
  assert.equal(world.topics.get("orders")?.partitionCount, 2);
  world.kube.requests.length = 0;
  await world.pass(600_000);
  assert.deepEqual(world.writes(), [], "and nothing goes round in circles");
  await world.operator.stop();
});

Deno.test("A KafkaTopic adopts a topic that is on the volume but not yet in the controller's cache", async () => {
  const world = await World.start();
  world.topics.clientMakesUnseen("orders", 3);
  await world.make("orders", { partitions: 3 });
  assert.deepEqual([await world.reason("orders"), world.topics.calls], ["Ready", []]);
  await world.operator.stop();
});

Deno.test("A KafkaTopic labeled for another cluster neither creates nor deletes a topic", async () => {
  const world = await World.start();
  await world.make("orders");
  await world.edit("orders", (resource) => ({
    ...resource,
    metadata: { ...resource.metadata, labels: { [CLUSTER_LABEL]: "other" } },
  }));
  await world.remove("orders");
  assert.deepEqual([await world.get("orders"), world.topics.get("orders")?.topicId], [null, "id-1"]);
  await world.make("foreign", {}, { [CLUSTER_LABEL]: "other" });
  assert.equal(world.topics.get("foreign"), null);
  await world.operator.stop();
});

Deno.test("The topic operator catches up after an API server outage and an expired resourceVersion", async () => {
  const world = await World.start();
  await world.make("orders");
  world.kube.failure = new KubeError(0, "", "no answer");
  world.kube.endWatches(new KubeError(0, "", "reset"));
  await world.pass(60_000);
  world.kube.failure = null;
  world.kube.compact();
  await world.make("later");
  await world.pass(60_000);
  assert.deepEqual([await world.reason("orders"), await world.reason("later")], ["Ready", "Ready"]);
  assert.deepEqual(world.topics.calls, ["create orders", "create later"]);
  await world.operator.stop();
});

Deno.test("The topic operator retries a failed status update with backoff, and creates the topic once", async () => {
  const world = await World.start();
  const refuse = world.kube;
  world.topics.onCall = () => {
    refuse.failure = new KubeError(403, "Forbidden", "no");
  };
  await world.make("orders");
  world.kube.requests.length = 0;
  await world.pass(600_000);
  const tries = world.kube.requests.filter((request) => !request.startsWith("watch")).length;
  assert.ok(tries > 5 && tries < 60, `${tries} requests in ten minutes`);
  assert.deepEqual(world.topics.calls, ["create orders"]);
  world.kube.failure = null;
  await world.pass(70_000);
  assert.equal(await world.reason("orders"), "Ready");
  await world.operator.stop();
});

Deno.test("The topic operator changes nothing while its controller is inactive", async () => {
  const world = await World.start();
  world.isActive = false;
  await world.make("orders");
  await world.pass(120_000);
  assert.deepEqual(world.topics.calls, []);
  assert.deepEqual((await world.get("orders"))?.status, undefined);
  world.isActive = true;
  await world.pass(61_000);
  assert.equal(await world.reason("orders"), "Ready");
  await world.operator.stop();
});

Deno.test("A topic is kept if its deletionPolicy is unknown, or was Retain in a since deleted KafkaCluster", async () => {
  const world = await World.start();
  world.policy = { ...defaultTopicPolicy, deletionPolicy: undefined, isFromCluster: false };
  await world.make("unknown");
  await world.remove("unknown");
  world.policy = { ...defaultTopicPolicy, deletionPolicy: "Retain" };
  await world.make("orders");
  world.policy = { ...defaultTopicPolicy, isFromCluster: false };
  await world.failOver();
  await world.remove("orders");
  await world.make("orders");
  await world.remove("orders");
  assert.deepEqual(world.topics.calls, ["create unknown", "create orders"]);
  await world.make("orders", { deletionPolicy: "Delete" });
  await world.remove("orders");
  assert.equal(world.topics.get("orders"), null);
  await world.operator.stop();
});

Deno.test("A standby that saw a KafkaTopic's deletion deletes the topic after failover, unless recreated", async () => {
  const world = await World.start();
  for (const name of ["unseen", "seen", "recreated"]) await world.make(name);
  await world.operator.stop();
  await world.remove("unseen");
  const standby = world.standby();
  await world.pass(100);
  for (const name of ["seen", "recreated"]) await world.remove(name);
  world.topics.clientMakes("recreated");
  await world.failOver(standby);
  assert.deepEqual([...world.topics.all()].map(({ name }) => name), ["unseen", "recreated"]);
  assert.match(world.warnings.join("\n"), /^.*keeping the topic.*"unseen".*$/);
  await world.operator.stop();
});

const keepers: Record<string, (world: World) => Promise<void>> = {
  async "the KafkaCluster says Retain, and its watch is behind"(world) {
    const spec = { topicOperator: { deletionPolicy: "Retain" } };
    await world.api.create(kafkaClusters, {
      apiVersion: "kaas.dev/v1alpha1",
      kind: "KafkaCluster",
      metadata: { name: "kaas" },
      spec,
    });
    await world.remove("orders");
  },
  async "brokers have disabled deletion"(world) {
    world.topics.mayDelete = () => false;
    await world.edit("orders", withSpec({ deletionPolicy: "Delete" }));
    await world.remove("orders");
  },
  async "it had Retain, reappears as a generated resource, and is deleted again"(world) {
    world.policy = { ...defaultTopicPolicy, createResources: true };
    await world.edit("orders", withSpec({ deletionPolicy: "Retain" }));
    await world.remove("orders");
    await world.remove("orders");
  },
  async "it is back with Retain before a controller acts"(world) {
    world.isActive = false;
    await world.remove("orders");
    await world.make("orders", { deletionPolicy: "Retain" });
    world.isActive = true;
    await world.pass(2000);
  },
  async "Strimzi's finalizer held it until the next installation"(world) {
    await world.operator.stop();
    await world.edit(
      "orders",
      (one) => ({ ...one, metadata: { ...one.metadata, finalizers: ["strimzi.io/topic-operator"] } }),
    );
    await world.remove("orders");
    await world.failOver();
    assert.equal(await world.get("orders"), null);
  },
};

for (const [when, act] of Object.entries(keepers)) {
  Deno.test(`Deleting a KafkaTopic keeps its topic if ${when}`, async () => {
    const world = await World.start();
    await world.make("orders");
    await act(world);
    assert.deepEqual([world.topics.calls, world.operator.problem], [["create orders"], null]);
    await world.operator.stop();
  });
}

Deno.test("A new controller with an outdated topic ID in its cache keeps the topic and its KafkaTopic", async () => {
  const world = await World.start((world) => {
    world.policy = { ...defaultTopicPolicy, createResources: true };
    world.topics.clientMakes("orders");
  });
  const { uid } = (await world.get("orders"))!.metadata;
  await world.operator.stop();
  world.topics.cacheHas({ ...world.topics.get("orders")!, topicId: "earlier" });
  await world.failOver();
  assert.deepEqual([world.topics.calls, (await world.get("orders"))?.metadata.uid], [[], uid]);
  await world.operator.stop();
});

for (const change of ["configured", "created anew"]) {
  Deno.test(`A topic ${change} by a client while its KafkaTopic is written keeps the client's config`, async () => {
    const world = await World.start((world) => void (world.policy = { ...defaultTopicPolicy, createResources: true }));
    const { api } = world.context;
    const { create, replace } = api;
    const retaining = (ms: string) => new Map([["retention.ms", ms]]);
    if (change === "configured") {
      api.create = (kind, resource) => {
        api.create = create;
        world.topics.clientChanges("orders", { config: retaining("1") });
        return create.call(api, kind, resource);
      };
    }
    world.topics.clientMakes("orders");
    await world.pass(3000);
    api.replace = (kind, resource) => {
      api.replace = replace;
      if (change === "configured") world.topics.clientChanges("orders", { config: retaining("3") });
      else world.topics.clientMakes("orders", 1, retaining("3"));
      return replace.call(api, kind, resource);
    };
    world.topics.clientChanges("orders", { config: retaining("2") });
    await world.pass(5000);
    assert.deepEqual([world.topics.calls, world.topics.get("orders")?.config], [[], retaining("3")]);
    assert.deepEqual((await world.get("orders"))?.spec, { partitions: 1, config: { "retention.ms": "3" } });
    await world.operator.stop();
  });
}

Deno.test("A KafkaTopic deleted while no controller runs follows its recorded deletionPolicy", async () => {
  const world = await World.start();
  const specs = { survivor: {}, deleted: {}, retained: { deletionPolicy: "Retain" }, paused: {} };
  for (const [name, spec] of Object.entries(specs)) await world.make(name, spec);
  const annotations = { "kaas.dev/pause-reconciliation": "true" };
  await world.edit("paused", (resource) => ({ ...resource, metadata: { ...resource.metadata, annotations } }));
  await world.operator.stop();
  for (const name of ["deleted", "retained", "paused"]) await world.api.delete(kafkaTopics, name);
  await world.failOver();
  assert.deepEqual(Object.keys(specs).filter((name) => world.topics.get(name) === null), ["deleted"]);
});

Deno.test("A KafkaTopic deleted while no controller runs keeps its topic if undelete is unavailable", async () => {
  const world = await World.start();
  world.topics.canUndelete = () => false;
  for (const name of ["survivor", "deleted"]) await world.make(name);
  await world.operator.stop();
  await world.api.delete(kafkaTopics, "deleted");
  await world.failOver();
  assert.ok(world.topics.get("deleted"));
});

Deno.test("Topics are kept if all KafkaTopics vanish while no controller runs, even if some return", async () => {
  const world = await World.start();
  for (const name of ["a", "b"]) await world.make(name);
  await world.operator.stop();
  for (const name of ["a", "b"]) await world.api.delete(kafkaTopics, name);
  await world.make("a");
  await world.failOver();
  await world.failOver();
  assert.ok(world.topics.get("b"));
});

Deno.test("A KafkaTopic that adopts a restored topic keeps its lifted retention, until somebody changes it", async () => {
  const lifted = new Map([["retention.ms", "-1"], ["retention.bytes", "-1"]]);
  const world = await World.start(({ topics }) => void topics.clientMakes("orders", 1, lifted));
  const config = () => Object.fromEntries(world.topics.get("orders")!.config);
  await world.make("orders", { config: { "retention.ms": 5, "segment.ms": 7 } });
  await world.failOver();
  assert.deepEqual(config(), { "retention.ms": "-1", "retention.bytes": "-1", "segment.ms": "7" });
  assert.match(JSON.stringify((await world.get("orders"))!.status), /keeps retention.ms=-1, retention.bytes=-1/);

  await world.edit("orders", withSpec({ config: { "retention.ms": 6 } }));
  assert.deepEqual(config(), { "retention.ms": "6", "retention.bytes": "-1" });
  world.topics.clientChanges("orders", { config: new Map([["retention.ms", "-1"]]) });
  await world.pass(2000);
  assert.deepEqual(config(), { "retention.ms": "6" });
});

Deno.test("A topic that is restored under its KafkaTopic keeps its lifted retention", async () => {
  const world = await World.start();
  await world.make("orders", { config: { "retention.ms": 5 } });
  world.topics.clientMakes("orders", 1, new Map([["retention.ms", "-1"]]));
  await world.pass(2000);
  assert.equal(await world.reason("orders"), "Ready");
  assert.equal(world.topics.get("orders")!.config.get("retention.ms"), "-1");
});
