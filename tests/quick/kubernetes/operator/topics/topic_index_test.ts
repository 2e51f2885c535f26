import assert from "node:assert/strict";
import type { KubeObject } from "../../../../../lib/kubernetes/api.ts";
import { TopicIndex } from "../../../../../lib/kubernetes/operator/topics/topic_index.ts";

function resource(name: string, facts: { topicName?: string; uid?: string; generation?: number; status?: unknown }) {
  const { topicName, uid = name, generation = 1, status } = facts;
  const spec = topicName === undefined ? {} : { topicName };
  const object: KubeObject = { apiVersion: "v", kind: "KafkaTopic", metadata: { name, uid, generation }, spec, status };
  return object;
}

Deno.test("TopicIndex finds KafkaTopics by spec.topicName, or else by resource name", () => {
  const index = new TopicIndex();
  index.note("a", resource("a", {}));
  index.note("b", resource("b", { topicName: "a" }));
  assert.deepEqual([index.resourcesFor("a"), index.resourcesFor("b")], [["a", "b"], []]);
  index.note("b", resource("b", { topicName: "c", uid: "another" }));
  assert.deepEqual([index.resourcesFor("a"), index.resourcesFor("c")], [["a"], ["b"]]);
  index.note("b", undefined);
  assert.deepEqual([index.resourcesFor("a"), index.resourcesFor("c")], [["a"], []]);
});

Deno.test("TopicIndex counts a creation, new generation or deletion as a change, but not a status update", () => {
  const index = new TopicIndex();
  const isChanged = (facts: Parameters<typeof resource>[1]) => index.note("a", resource("a", facts)).isChanged;
  assert.ok(isChanged({}));
  assert.ok(!isChanged({ status: { topicId: "x" } }));
  assert.ok(isChanged({ generation: 2 }));
  const { isChanged: isGone, before, now } = index.note("a", undefined);
  assert.deepEqual([isGone, before?.topicName, now], [true, "a", null]);
  assert.ok(!index.note("a", undefined).isChanged);
});
