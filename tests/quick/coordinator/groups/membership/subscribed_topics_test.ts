import assert from "node:assert/strict";
import { SubscribedTopics } from "../../../../../lib/coordinator/groups/membership/subscribed_topics.ts";
import { ToyTopics } from "../../../../support/groups/group_world.ts";

Deno.test("SubscribedTopics resolves a slow regex in several steps, and loses no topic meanwhile", () => {
  let nowMs = 0;
  const topics = Object.assign(new ToyTopics(), { monotonicMs: () => nowMs += 100 });
  const names = [..."abcdefgh"];
  for (const name of names) topics.set(name, 1);
  const subscribed = new SubscribedTopics(topics);
  const steps = () => {
    const lists: string[] = [];
    while (subscribed.renew()) lists.push(subscribed.of({ topicNames: [], regex: "[^c]", clientHost: "" }).join(""));
    return lists;
  };
  assert.deepEqual(steps(), ["ab", "abd", "abdef", "abdefgh"]);
  topics.delete("a");
  topics.set("i", 1);
  assert.deepEqual(steps(), ["bdefghi"], "only the new topic is matched");
  for (const name of "acjkl") topics.set(name, 1);
  assert.deepEqual(steps(), ["abdefghij", "abdefghijkl"]);
});

Deno.test("All slow regexes of a group are resolved in the end", () => {
  let nowMs = 0;
  const topics = Object.assign(new ToyTopics(), { monotonicMs: () => nowMs += 100 });
  for (const name of "ab") topics.set(name, 1);
  const subscribed = new SubscribedTopics(topics);
  const resolve = () => [".", ".+", ".*"].map((regex) => subscribed.of({ topicNames: [], regex, clientHost: "" }));
  for (let renewals = 0; subscribed.renew(); resolve()) assert.ok(++renewals < 10);
  assert.deepEqual(resolve().flat().join(""), "ababab");
});

Deno.test("A topic name with a line break is not taken for two names", () => {
  const subscribed = new SubscribedTopics(new ToyTopics());
  for (const topicNames of [["a\nb"], ["a", "b"]]) {
    assert.deepEqual(subscribed.of({ topicNames, regex: null, clientHost: "" }), topicNames);
  }
});
