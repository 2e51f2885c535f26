/** The commands, the metrics and the console judge a group by what its members read. */

import assert from "node:assert/strict";
import { Measurements } from "../../../lib/admin/console/server/measurements.ts";
import { groups as pages } from "../../../lib/admin/console/server/operations/groups.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { writeAssignment } from "../../../lib/protocol/messages/consumer_protocol.ts";
import { joinGroupRequest, joinGroupResponse } from "../../../lib/protocol/messages/join_group.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { syncGroupRequest, syncGroupResponse } from "../../../lib/protocol/messages/sync_group.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { clientAt } from "../../support/clients/cluster_content.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { commitOf, joinOf } from "../../support/groups/group_requests.ts";
import { subscriptionTo } from "../../support/groups/group_world.ts";
import { commit, scrapes, withHealth } from "../../support/metrics/scrape.ts";
import { admin, adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const MINUTE_MS = 60_000;

/** A broker whose clock can skip ahead. */
async function skippingBroker() {
  let skewMs = 0;
  const clock = {
    ...systemClock,
    wallMs: () => systemClock.wallMs() + skewMs,
    monotonicMs: () => systemClock.monotonicMs() + skewMs,
  };
  const wire = await WireBroker.start(
    {
      "broker.session.timeout.ms": 30 * MINUTE_MS,
      "group.initial.rebalance.delay.ms": 0,
      "metrics.lag.interval.ms": 100,
    },
    { clock, ...withHealth },
  );
  return Object.assign(wire, { skip: (ms) => skewMs += ms });
}

/** Joins as the only member of a group. Returns a function that commits offsets by partition. */
async function join({ client }, groupId, topic, partitions) {
  const joining = joinOf(groupId, { metadata: subscriptionTo(topic), sessionTimeoutMs: 20 * MINUTE_MS });
  const { memberId, generationId } = await client.call(joinGroupRequest, joinGroupResponse, 3, joining);
  const assignments = [{ memberId, assignment: writeAssignment(0, [{ topic, partitions }]) }];
  await client.call(syncGroupRequest, syncGroupResponse, 2, { groupId, generationId, memberId, assignments });
  return async (offsets) => {
    const request = commitOf(groupId, topic, offsets, { memberId, generationId });
    const { topics } = await client.call(offsetCommitRequest, offsetCommitResponse, 7, request);
    assert.equal(topics[0].partitions[0].errorCode, 0);
  };
}

/** Asks the console's server as its pages do. */
function consoleAt(port) {
  const cleanup = new DisposableStack();
  const client = cleanup.use(clientAt(port));
  const measuring = cleanup.use(clientAt(port));
  const user = { measurements: new Measurements((run) => run(measuring)) };
  return Object.assign(cleanup, { ask: (name, input = {}) => pages[name].run(input, client, user) });
}

Deno.test("A group's verdict follows what its members are assigned, and for how long its offsets stand still", async () => {
  await using wire = await skippingBroker();
  await wire.createTopic("old");
  await wire.createTopic("new", {}, 3);
  for (const [topic, partition] of [["old", 0], ["new", 0], ["new", 1]]) {
    await wire.append(topic, batchOf(["a", "b", "c"], { timestamp: Date.now() }), { partition });
  }
  await commit([wire], "moved", "old", [1]);
  const commits = {};
  for (const group of ["blocked", "moved", "slow", "stuck"]) commits[group] = await join(wire, group, "new", [0, 1, 2]);
  await commits.blocked({ 0: { offset: 3 } });
  await commits.moved({ 0: { offset: 3 }, 1: { offset: 3 } });
  for (const group of ["slow", "stuck"]) await commits[group]({ 0: { offset: 3 }, 1: { offset: 1 } });
  wire.skip(2 * MINUTE_MS);
  await commits.slow({ 1: { offset: 2 } });

  const expected = [[0, "no commit"], [0, "caught up"], [1, "slow"], [2, "stuck"]];
  const verdicts = (groups) => groups.map(({ lag, progress }) => [lag, progress]);
  assert.deepEqual(verdicts(await admin("groups", wire)), expected);
  assert.match(
    await adminText("groups describe moved", wire),
    /lag 0\n[^]*kaas groups delete-offsets moved --topic old/,
  );
  await scrapes(wire.broker.healthPort, {
    'kaas_consumergroup_uncommitted{consumergroup="blocked",topic="new",partition="1"}': 3,
    'kaas_consumergroup_lag_seconds{consumergroup="moved",topic="new",partition="0"}': 0,
    'kaas_consumergroup_lag_seconds{consumergroup="moved",topic="old",partition="0"}': undefined,
  });
  using server = consoleAt(wire.port);
  let listed;
  await until(
    async () => (listed = (await server.ask("groups")).all).every(({ lag }) => lag !== null),
    "the measurements",
  );
  assert.deepEqual(verdicts(listed), expected);
  assert.deepEqual(
    verdicts(await Array.fromAsync(listed, ({ name }) => server.ask("group", { group: name }))),
    expected,
  );
});

Deno.test("A record's timestamp is not its waiting time, and an offset beyond the end is named", async () => {
  await using wire = await skippingBroker();
  const groups = ["ahead", "future", "past"];
  for (const group of groups) {
    await wire.createTopic(group);
    await (await join(wire, group, group, [0]))({ 0: { offset: group === "ahead" ? 50 : 0 } });
  }
  await wire.append("future", batchOf(["a"], { timestamp: Date.now() + 30 * MINUTE_MS }));
  wire.skip(2 * MINUTE_MS);
  await wire.append("past", batchOf(["a"], { timestamp: Date.now() - 60 * MINUTE_MS }));

  const expected = ["out of range", "stuck", "behind"];
  const verdicts = (all) => all.map(({ progress }) => progress);
  assert.deepEqual(verdicts(await admin("groups", wire)), expected);
  assert.match(await adminText("groups describe ahead", wire), /, out of range\n/);
  using server = consoleAt(wire.port);
  assert.deepEqual(verdicts(await Array.fromAsync(groups, (group) => server.ask("group", { group }))), expected);
  await until(async () => `${verdicts((await server.ask("groups")).all)}` === `${expected}`, "the list's verdicts");
  await scrapes(wire.broker.healthPort, {
    'kaas_consumergroup_out_of_range{consumergroup="ahead",topic="ahead",partition="0"}': 1,
  });
});

Deno.test("A group that repeats its commit stays stuck under a new coordinator", async () => {
  await using wire = await skippingBroker();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a", "b"], { timestamp: Date.now() }));
  await commit([wire], "g", "t", [1]);
  wire.skip(2 * MINUTE_MS);
  await commit([wire], "g", "t", [1]);
  await wire.restart();
  await commit([wire], "g", "t", [1]);
  await (await join(wire, "g", "t", [0]))({ 0: { offset: 1 } });
  assert.equal((await admin("groups", wire))[0].progress, "stuck");
});

Deno.test("A group stays stuck under a new leader, although its producer's clock is ahead", async () => {
  await using wire = await skippingBroker();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a", "b"], { timestamp: Date.now() + 30 * MINUTE_MS }));
  await (await join(wire, "g", "t", [0]))({ 0: { offset: 1 } });
  wire.skip(2 * MINUTE_MS);
  await wire.restart();
  assert.equal((await admin("groups", wire))[0].progress, "stuck");
});

Deno.test("A consumer that is no member is stuck while it repeats its commit, and stopped afterwards", async () => {
  await using wire = await skippingBroker();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a", "b"], { timestamp: Date.now() }));
  await commit([wire], "g", "t", [1]);
  wire.skip(2 * MINUTE_MS);
  assert.equal((await admin("groups", wire))[0].progress, "stopped");
  await commit([wire], "g", "t", [1]);
  assert.equal((await admin("groups", wire))[0].progress, "stuck");
  using server = consoleAt(wire.port);
  await until(async () => (await server.ask("groups")).all[0].progress === "stuck", "the list's verdict");
});

clusterTest("A stopped broker counts as drained only if that was ordered", { brokerCount: 3 }, async (cluster) => {
  const [first, ...others] = cluster.brokers;
  await adminText("drain 1", first);
  for (const broker of others) await broker.terminate();
  const states = async () =>
    (await admin("brokers", first)).map(({ state, draining }) => `${state} ${draining}`).join();
  await until(async () => await states() === "up false,stopped true,stopped false", "the drain of broker 1 alone");
  await adminText("drain 1 --cancel", first);
  await until(async () => await states() === "up false,stopped false,stopped false", "the end of the drain");
});

Deno.test("The console names an open transaction behind a commit marker, and for a group without a commit", async () => {
  await using wire = await skippingBroker();
  await wire.createTopic("t");
  const producer = await transactionalAt(wire, "payer");
  await succeeds(() => producer.produce("t", 0, ["committed"]));
  await succeeds(() => producer.end(true));
  await succeeds(() => producer.produce("t", 0, ["open"]));
  await commit([wire], "at-marker", "t", [1]);
  await join(wire, "new", "t", [0]);
  wire.skip(MINUTE_MS);
  using server = consoleAt(wire.port);
  for (const group of ["at-marker", "new"]) {
    assert.deepEqual((await server.ask("group", { group })).blocked, [{ topic: "t", partition: 0 }], group);
  }
});

clusterTest(
  "The console lists the other brokers' groups while one broker hangs",
  { brokerCount: 2, settings: { "broker.session.timeout.ms": "120000" } },
  async (cluster) => {
    const [first, second] = cluster.brokers;
    await cluster.createTopic("t", 1);
    for (let index = 0; index < 12; index++) await commit(cluster.brokers, `g${index}`, "t", [0]);
    const all = await admin("groups", first);
    using server = consoleAt(first.port);
    Deno.kill(second.pid(), "SIGSTOP");
    try {
      const own = all.filter(({ coordinator }) => coordinator === 0);
      const { all: listed, isComplete } = await server.ask("groups");
      assert.deepEqual(listed.map(({ name }) => name), own.map(({ groupId }) => groupId));
      assert.equal(isComplete, false);
    } finally {
      Deno.kill(second.pid(), "SIGCONT");
    }
  },
);
