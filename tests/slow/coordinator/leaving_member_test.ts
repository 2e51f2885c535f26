/** A member that leaves at its former coordinator, because it has not heard of a move yet. */

import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { longSessions, TestCluster } from "../../support/brokers/cluster_load.ts";
import { type Loose, LooseClient } from "../../support/clients/loose_client.ts";
import { JOINING_THREAD } from "../../support/groups/streams_group_world.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";

const joining = { memberId: "m", memberEpoch: 0, rebalanceTimeoutMs: 60_000, instanceId: null, rackId: null };
const subscribing = { ...joining, subscribedTopicNames: ["t"], topicPartitions: [] };
const classic = {
  sessionTimeoutMs: 600_000,
  rebalanceTimeoutMs: 600_000,
  protocolType: "other",
  protocols: [{ name: "p" }],
};

/** By the ID of a group: the APIs with which its member joins and leaves, and with which it is described. */
const groups: Record<string, readonly [join: string, request: object, leave: string, describe: string]> = {
  classic: ["JoinGroup", classic, "LeaveGroup", "DescribeGroups"],
  consumer: ["ConsumerGroupHeartbeat", subscribing, "ConsumerGroupHeartbeat", "ConsumerGroupDescribe"],
  share: ["ShareGroupHeartbeat", subscribing, "ShareGroupHeartbeat", "ShareGroupDescribe"],
  streams: [
    "StreamsGroupHeartbeat",
    { ...JOINING_THREAD, ...joining },
    "StreamsGroupHeartbeat",
    "StreamsGroupDescribe",
  ],
};

/** Joins a member to each group, and returns their IDs by group. */
async function joinAll(client: LooseClient): Promise<Map<string, string>> {
  const memberIds = new Map<string, string>();
  for (const [groupId, [api, request]] of Object.entries(groups)) {
    let reply: Loose;
    await until(async () => {
      reply = await client.call(api, { ...request, groupId }, api === "JoinGroup" ? 3 : undefined);
      return reply.errorCode === ErrorCode.NONE;
    }, `a member of ${groupId}`);
    memberIds.set(groupId, reply.memberId);
    if (api === "JoinGroup") assert.equal((await client.call("SyncGroup", { ...reply, groupId }, 2)).errorCode, 0);
  }
  return memberIds;
}

Deno.test("A stopping broker serves until its groups' members know of the move, and passes their leaves on", async () => {
  const cluster = await TestCluster.start(1, { settings: longSessions });
  await using _ = { [Symbol.asyncDispose]: () => cluster.stop() };
  await cluster.createTopic("t", 1);
  const [stopping] = cluster.brokers;
  using former = await LooseClient.connect(stopping.port);
  const memberIds = await joinAll(former);
  await cluster.add();
  const exited = stopping.terminate();
  await until(() => stopping.logs().includes('"drained"'), "the handover");
  await delay(1000);

  const leave = { groupId: "consumer", memberId: memberIds.get("consumer"), memberEpoch: -1 };
  assert.equal((await former.call("ConsumerGroupHeartbeat", leave)).errorCode, ErrorCode.NONE);
  assert.equal(await exited, 0);
  using present = await LooseClient.connect(cluster.brokers[1].port);
  const described = await present.call("ConsumerGroupDescribe", { groupIds: ["consumer"] });
  assert.deepEqual(described.groups[0].members, []);
});

Deno.test("A leave reaches a group's new coordinator through the former one, and survives a SIGKILL there", async () => {
  const cluster = await TestCluster.start(1, { settings: longSessions });
  await using _ = { [Symbol.asyncDispose]: () => cluster.stop() };
  await cluster.createTopic("t", 1);
  using former = await LooseClient.connect(cluster.brokers[0].port);
  const memberIds = await joinAll(former);
  const { controllerId } = await cluster.metadata();
  await cluster.add();
  await adminText(`drain ${controllerId} --bootstrap ${cluster.brokers[0].bootstrap}`);

  for (const [groupId, [, , api]] of Object.entries(groups)) {
    const request = { groupId, memberId: memberIds.get(groupId), memberEpoch: -1 };
    assert.equal((await former.call(api, request, api === "LeaveGroup" ? 2 : undefined)).errorCode, 0, groupId);
  }
  await cluster.brokers[1].kill();
  await cluster.brokers[1].restart();
  using present = await LooseClient.connect(cluster.brokers[1].port);
  for (const [groupId, [, , , api]] of Object.entries(groups)) {
    let group: Loose;
    await until(async () => {
      [group] = (await present.call(api, { groups: [groupId], groupIds: [groupId] })).groups;
      return group.errorCode === ErrorCode.NONE;
    }, `the group ${groupId}`);
    assert.deepEqual(group.members, [], groupId);
  }
});
