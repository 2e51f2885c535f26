import assert from "node:assert/strict";
import {
  configureTopology,
  StreamsStatusCode,
  type Subtopology,
  topologyProblem,
} from "../../../../../lib/coordinator/groups/streams/topology.ts";
import { ToyTopics } from "../../../../support/groups/group_world.ts";
import { internalTopic, topologyOf } from "../../../../support/groups/streams_group_world.ts";

const writing = { sourceTopics: ["t"], repartitionSinkTopics: ["re"] };
const reading = { repartitionSourceTopics: [internalTopic("re")], stateChangelogTopics: [internalTopic("log")] };
const joining = {
  ...reading,
  sourceTopics: ["u"],
  copartitionGroups: [{ sourceTopics: [0], sourceTopicRegex: [], repartitionSourceTopics: [0] }],
};

Deno.test("An internal topic's partition count is the requested one, a copartitioned topic's, or its writer's", () => {
  const topics = new ToyTopics();
  const sizes = (reader: Partial<Subtopology>) => {
    const { missing, obstacle } = configureTopology(topologyOf(reader, writing), topics);
    return missing.map(({ name, partitions }) => `${name} ${partitions}`).join() || obstacle?.statusCode;
  };
  const demanding = { repartitionSourceTopics: [internalTopic("re", 7)] };
  assert.equal(sizes(reading), StreamsStatusCode.MISSING_SOURCE_TOPICS);
  topics.set("t", 4);
  topics.set("u", 2);
  assert.deepEqual([reading, joining, { ...reading, ...demanding }].map(sizes), [
    "re 4,log 4",
    "re 2,log 2",
    "re 7,log 7",
  ]);
  assert.equal(sizes({ ...joining, ...demanding }), StreamsStatusCode.INCORRECTLY_PARTITIONED_TOPICS);
});

Deno.test("Topology validation rejects a streams topology that could never run, with the reason", () => {
  const cases: [RegExp, ...Partial<Subtopology>[]][] = [
    [/no source/, {}],
    [/neither given/, reading],
    [/neither given/, { ...reading, repartitionSinkTopics: ["re"] }],
    [/neither given/, writing, { repartitionSourceTopics: [internalTopic("re", -1)] }],
    [/changelog/, { ...writing, stateChangelogTopics: [internalTopic("log", 1)] }],
    [/does not read/, writing, { ...joining, sourceTopics: [] }],
    [/twice/, writing, writing],
    [/unique/, writing, { ...reading, subtopologyId: "0" }],
    [/may have/, ...new Array(1001).fill(writing)],
  ];
  for (const [wanted, ...parts] of cases) assert.match(topologyProblem(topologyOf(...parts)) ?? "", wanted);
  assert.equal(topologyProblem(topologyOf(joining, writing)), null);
});
