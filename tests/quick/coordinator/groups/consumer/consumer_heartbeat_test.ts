/** Validation of ConsumerGroupHeartbeat requests. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import {
  type ConsumerHeartbeat,
  heartbeatProblem,
} from "../../../../../lib/coordinator/groups/consumer/consumer_heartbeat.ts";
import { NO_PARTITIONS, PartitionsBuilder } from "../../../../../lib/coordinator/groups/membership/topic_partitions.ts";
import { SILENT } from "../../../../support/groups/consumer_group_world.ts";

const JOINING = { ...SILENT, memberId: "a", rebalanceTimeoutMs: 1000, topicNames: ["t"], owned: NO_PARTITIONS };
const offered = ["uniform", "range"];

function problemOf(beat: ConsumerHeartbeat, needsMemberId = true): ErrorCode | undefined {
  const problem = heartbeatProblem(beat, { needsMemberId, offered });
  assert.ok(problem === null || problem.errorMessage !== "");
  return problem?.errorCode;
}

Deno.test("ConsumerGroupHeartbeat validation accepts well-formed joins, heartbeats and leaves", () => {
  const right: ConsumerHeartbeat[] = [
    JOINING,
    { ...JOINING, topicNames: null, regex: "a.*" },
    { ...JOINING, topicNames: null, regex: "" },
    { ...JOINING, topicNames: [], instanceId: "i", rackId: "r", assignor: "range" },
    { ...SILENT, memberId: "a", memberEpoch: 7 },
    { ...SILENT, memberId: "a", memberEpoch: -1 },
    { ...SILENT, memberId: "a", memberEpoch: -2, instanceId: "i" },
  ];
  for (const beat of right) assert.equal(problemOf(beat), undefined, JSON.stringify(beat));
  assert.equal(problemOf({ ...JOINING, memberId: "" }, false), undefined);
});

Deno.test("A joining ConsumerGroupHeartbeat gets INVALID_REQUEST if it lacks a field or owns partitions", () => {
  const has = new PartitionsBuilder().add("t", 0).build();
  const lacks = [{ rebalanceTimeoutMs: -1 }, { owned: null }, { owned: has }, { topicNames: null }, { memberId: "" }];
  for (const lack of lacks) {
    assert.equal(problemOf({ ...JOINING, ...lack }), ErrorCode.INVALID_REQUEST, JSON.stringify(lack));
  }
});

Deno.test("ConsumerGroupHeartbeat returns INVALID_REQUEST for an invalid epoch or an empty ID", () => {
  const wrong = [
    { memberEpoch: -3 },
    { memberEpoch: -2 },
    { instanceId: "" },
    { rackId: "" },
    { memberId: "", memberEpoch: 1 },
    { memberId: "", memberEpoch: -1 },
  ];
  for (const one of wrong) {
    assert.equal(problemOf({ ...JOINING, ...one }, false), ErrorCode.INVALID_REQUEST, JSON.stringify(one));
  }
});

Deno.test("An unknown assignor gets UNSUPPORTED_ASSIGNOR, and a malformed regex INVALID_REGULAR_EXPRESSION", () => {
  assert.equal(problemOf({ ...JOINING, assignor: "sticky" }), ErrorCode.UNSUPPORTED_ASSIGNOR);
  assert.equal(problemOf({ ...JOINING, regex: "(a" }), ErrorCode.INVALID_REGULAR_EXPRESSION);
});
