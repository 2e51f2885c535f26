import assert from "node:assert/strict";
import type { KubeObject } from "../../../../../lib/kubernetes/api.ts";
import { MANAGED_BY_LABEL } from "../../../../../lib/kubernetes/operator/shared/kinds.ts";
import type { ManagedTopic } from "../../../../../lib/kubernetes/operator/topics/topic_admin.ts";
import {
  planTopicResource,
  resourceForTopic,
  resourceNameFor,
  type TopicPlanInput,
} from "../../../../../lib/kubernetes/operator/topics/topic_changes.ts";
import { defaultTopicPolicy } from "../../../../support/kubernetes/fake_context.ts";

interface Facts {
  readonly spec?: Record<string, unknown>;
  readonly status?: Record<string, unknown>;
  readonly name?: string;
  readonly created?: string;
  readonly byClients?: boolean;
  readonly generation?: number;
}

function resource(facts: Facts = {}): KubeObject {
  const { name = "orders", spec = {}, status, created = "2026-01-01T00:00:00Z", generation = 1 } = facts;
  return {
    apiVersion: "kaas.dev/v1alpha1",
    kind: "KafkaTopic",
    metadata: {
      name,
      generation,
      creationTimestamp: created,
      labels: facts.byClients ? { [MANAGED_BY_LABEL]: "clients" } : {},
    },
    spec,
    status,
  };
}

function topic(facts: Partial<ManagedTopic> = {}): ManagedTopic {
  return { name: "orders", topicId: "ID-1", partitionCount: 3, config: new Map(), ...facts };
}

function plan(one: KubeObject, present: ManagedTopic | null, facts: Partial<TopicPlanInput> = {}) {
  return planTopicResource({
    resource: one,
    rivals: [one],
    policy: defaultTopicPolicy,
    ownId: one.status === undefined ? undefined : (one.status as { topicId?: string }).topicId,
    topic: present,
    canonical: (config) =>
      [...config.values()].includes("bad")
        ? { reason: "InvalidConfig", message: "bad is bad" }
        : new Map(Array.from(config, ([name, value]) => [name, value.toLowerCase()])),
    ...facts,
  });
}

Deno.test("A new KafkaTopic creates its topic", () => {
  assert.deepEqual(
    plan(resource({ spec: { partitions: 2, config: { "retention.ms": 5, "cleanup.policy": ["a", "b"] } } }), null)
      .action,
    {
      kind: "create",
      name: "orders",
      partitions: 2,
      config: new Map([["retention.ms", "5"], ["cleanup.policy", "a,b"]]),
    },
  );
  assert.deepEqual(plan(resource(), null).action, {
    kind: "create",
    name: "orders",
    partitions: null,
    config: new Map(),
  });
});

Deno.test("A KafkaTopic adds partitions or alters configs only if its topic differs from the spec", () => {
  const present = topic({ config: new Map([["retention.ms", "1000"]]) });
  const grown = plan(resource({ spec: { partitions: 4 } }), present).action;
  assert.deepEqual(grown, { kind: "grow", topic: present, partitions: 4 });
  const configured = plan(resource({ spec: { partitions: 3, config: { "retention.ms": 2000 } } }), present).action;
  assert.deepEqual(configured, { kind: "configure", topic: present, config: new Map([["retention.ms", "2000"]]) });
  for (const spec of [{ partitions: 3 }, {}, { config: { "retention.ms": "1000" } }]) {
    const { action, ready } = plan(resource({ spec }), present);
    assert.deepEqual([action.kind, ready.status], ["settled", "True"]);
  }
});

Deno.test("A KafkaTopic with fewer partitions than its topic reports PartitionsCannotShrink, and changes nothing", () => {
  const { action, ready } = plan(resource({ spec: { partitions: 2, config: { "retention.ms": 1 } } }), topic());
  assert.deepEqual([action.kind, ready.status, ready.reason], ["settled", "False", "PartitionsCannotShrink"]);
});

Deno.test("An invalid KafkaTopic reports InvalidSpec with the path of the field", () => {
  const { action, ready } = plan(resource({ spec: { config: { "retention.ms": { no: 1 } } } }), null);
  assert.deepEqual([action.kind, ready.reason], ["settled", "InvalidSpec"]);
  assert.match(ready.message, /spec\.config\.retention\.ms/);
});

Deno.test("Of two KafkaTopics for one topic, the older owns it and the newer reports NameConflict", () => {
  const elder = resource({ name: "elder", spec: { topicName: "orders" } });
  const younger = resource({ created: "2026-01-01T00:00:01Z", status: { topicId: "ID-1" } });
  const rivals = [elder, younger];
  const { action, ready } = plan(younger, topic(), { rivals });
  assert.deepEqual([action.kind, ready.reason], ["settled", "NameConflict"]);
  assert.match(ready.message, /belongs to KafkaTopic elder/);
  assert.equal(plan(elder, topic(), { rivals }).ready.status, "True");
  assert.equal(plan(younger, topic(), { rivals }).isOwner, false);
});

Deno.test("The KafkaTopic of a client-created topic mirrors it unless edited, and is deleted with the topic", () => {
  const present = topic({ partitionCount: 5, config: new Map([["retention.ms", "7"]]) });
  const status = { topicId: "ID-1", observedGeneration: 1 };
  const spec = { partitions: 3, config: {} };
  assert.deepEqual(plan(resource({ byClients: true, spec, status }), present).action, {
    kind: "follow",
    spec: { partitions: 5, config: { "retention.ms": "7" } },
  });
  const same = { partitions: 5, config: { "retention.ms": 7 } };
  assert.equal(plan(resource({ byClients: true, spec: same, status }), present).action.kind, "settled");
  const edited = resource({
    byClients: true,
    spec: { partitions: 6, config: { "retention.ms": 7 } },
    status,
    generation: 2,
  });
  assert.deepEqual(plan(edited, present).action, { kind: "grow", topic: present, partitions: 6 });
  assert.deepEqual(plan(resource({ byClients: true, spec, status }), null).action, { kind: "forget" });
  assert.deepEqual(
    plan(resource({ byClients: true, spec }), null).action,
    { kind: "forget" },
    "gone before it was seen",
  );
  const other = topic({ topicId: "ID-2", partitionCount: 1 });
  assert.deepEqual(
    plan(resource({ byClients: true, spec, status }), other).action,
    { kind: "forget" },
    "another topic",
  );
  assert.equal(plan(resource({ status }), null).action.kind, "create", "what people made is made again");
});

Deno.test("A KafkaTopic for __consumer_offsets reports InternalTopic", () => {
  const internal = plan({ ...resource(), spec: { topicName: "__consumer_offsets" } }, null);
  assert.deepEqual([internal.action.kind, internal.ready.reason], ["settled", "InternalTopic"]);
});

Deno.test("A KafkaTopic's configs are compared in normalized form, and an invalid one blocks all changes", () => {
  const present = topic({ config: new Map([["preallocate", "true"]]) });
  assert.equal(plan(resource({ spec: { config: { preallocate: "TRUE" } } }), present).action.kind, "settled");
  const { action, ready } = plan(resource({ spec: { partitions: 9, config: { preallocate: "bad" } } }), present);
  assert.deepEqual([action.kind, ready.reason, ready.message], ["settled", "InvalidConfig", "bad is bad"]);
});

Deno.test("A KafkaTopic without spec.partitions gets the KafkaCluster's default", () => {
  const made = (spec: Record<string, unknown>) =>
    plan(resource({ spec }), null, { policy: { ...defaultTopicPolicy, partitions: 6 } }).action;
  assert.deepEqual(made({}), { kind: "create", name: "orders", partitions: 6, config: new Map() });
  assert.deepEqual(made({ partitions: 2 }), { kind: "create", name: "orders", partitions: 2, config: new Map() });
});

Deno.test("resourceNameFor() keeps a valid Kubernetes name, and maps other topic names to distinct valid ones", () => {
  assert.equal(resourceNameFor("orders.eu-1"), "orders.eu-1");
  const names = ["Orders", "orders_", "ORDERS", "-a", "a..b", "_", "a".repeat(249), "x.", "ä".repeat(3)].map(
    resourceNameFor,
  );
  for (const name of names) assert.match(name, /^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$/);
  assert.equal(new Set(names).size, names.length);
  const made = resourceForTopic(topic({ name: "Orders_EU", config: new Map([["a", "1"]]) }), { cluster: "x" });
  assert.deepEqual(made.spec, { topicName: "Orders_EU", partitions: 3, config: { a: "1" } });
  assert.deepEqual(made.metadata.labels, { cluster: "x", [MANAGED_BY_LABEL]: "clients" });
});
