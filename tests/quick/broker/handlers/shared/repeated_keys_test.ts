/** Requests that name one large thing again and again. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import { CloseConnection } from "../../../../../lib/network/server/handler.ts";
import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
} from "../../../../../lib/protocol/messages/consumer_group_describe.ts";
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from "../../../../../lib/protocol/messages/consumer_group_heartbeat.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../../../lib/protocol/messages/create_topics.ts";
import {
  describeConfigsRequest,
  describeConfigsResponse,
} from "../../../../../lib/protocol/messages/describe_configs.ts";
import { describeGroupsRequest, describeGroupsResponse } from "../../../../../lib/protocol/messages/describe_groups.ts";
import {
  describeProducersRequest,
  describeProducersResponse,
} from "../../../../../lib/protocol/messages/describe_producers.ts";
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
} from "../../../../../lib/protocol/messages/describe_transactions.ts";
import { joinGroupRequest, joinGroupResponse } from "../../../../../lib/protocol/messages/join_group.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../../../lib/protocol/messages/offset_commit.ts";
import { offsetDeleteRequest, offsetDeleteResponse } from "../../../../../lib/protocol/messages/offset_delete.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../../../../lib/protocol/messages/offset_fetch.ts";
import { withSimulatedBroker } from "../../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../../support/brokers/test_broker.ts";
import { TransactionalClient } from "../../../../support/clients/transactional_client.ts";
import { commitOf, joinOf } from "../../../../support/groups/group_requests.ts";
import { numbers } from "../../../storage/support.ts";

/** Prepares something large. Returns a function that asks for it `count` times, and resolves to the answers. */
type Scenario = (broker: TestBroker) => Promise<(count: number) => Promise<readonly unknown[]>>;

const times = <T>(count: number, item: T): T[] => new Array(count).fill(item);

function commit(broker: TestBroker) {
  const offsets = { 0: { offset: 1, metadata: "m".repeat(4000) } };
  return broker.call(offsetCommitRequest, offsetCommitResponse, 7, commitOf("g", "t", offsets));
}

const scenarios: Record<string, Scenario> = {
  DescribeConfigs: (broker) =>
    Promise.resolve(async (count) => {
      const resources = times(count, { resourceType: 2, resourceName: "t", configurationKeys: null });
      return (await broker.call(describeConfigsRequest, describeConfigsResponse, 4, { resources })).results;
    }),
  "DescribeConfigs with keys": (broker) =>
    Promise.resolve(async (count) => {
      // Keys count toward the limit of elements in a request.
      const resources = numbers(0, Math.min(count, 60_000)).map((at) => ({
        resourceType: 2,
        resourceName: "t",
        configurationKeys: ["segment.ms", `unknown.${at}`, "retention.ms"],
      }));
      return (await broker.call(describeConfigsRequest, describeConfigsResponse, 4, { resources })).results;
    }),
  "DescribeConfigs of groups without settings": (broker) =>
    Promise.resolve(async (count) => {
      const resources = numbers(0, count).map((at) => ({
        resourceType: 32,
        resourceName: `g${at}`,
        configurationKeys: null,
      }));
      const request = { resources, includeDocumentation: true, includeSynonyms: true };
      const { results } = await broker.call(describeConfigsRequest, describeConfigsResponse, 4, request);
      return results.map(({ configs }) => configs);
    }),
  async "OffsetFetch of a group"(broker) {
    await commit(broker);
    return async (count) => {
      const request = { groupId: "", topics: [], groups: times(count, { groupId: "g", topics: null }) };
      return (await broker.call(offsetFetchRequest, offsetFetchResponse, 8, request)).groups;
    };
  },
  async "OffsetFetch of a partition"(broker) {
    await commit(broker);
    return async (count) => {
      const request = { groupId: "g", topics: [{ name: "t", partitionIndexes: times(count, 0) }], groups: [] };
      return (await broker.call(offsetFetchRequest, offsetFetchResponse, 7, request)).topics[0].partitions;
    };
  },
  async DescribeGroups(broker) {
    await broker.call(joinGroupRequest, joinGroupResponse, 5, joinOf("g", { groupInstanceId: "i".repeat(2000) }));
    return async (count) =>
      (await broker.call(describeGroupsRequest, describeGroupsResponse, 5, {
        groups: times(count, "g"),
        includeAuthorizedOperations: false,
      })).groups;
  },
  async ConsumerGroupDescribe(broker) {
    await broker.call(consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse, 1, {
      groupId: "g",
      memberId: "m",
      memberEpoch: 0,
      rebalanceTimeoutMs: 1000,
      topicPartitions: [],
      subscribedTopicNames: numbers(0, 10).map((at) => String(at).repeat(200)),
    });
    return async (count) =>
      (await broker.call(consumerGroupDescribeRequest, consumerGroupDescribeResponse, 1, {
        groupIds: times(count, "g"),
        includeAuthorizedOperations: false,
      })).groups;
  },
  async DescribeProducers(broker) {
    for (const at of numbers(0, 40)) {
      const client = new TransactionalClient(broker, `x${at}`, 2);
      await client.init();
      await client.produce("t", 0, ["a"]);
    }
    return async (count) => {
      const topics = [{ name: "t", partitionIndexes: times(count, 0) }];
      return (await broker.call(describeProducersRequest, describeProducersResponse, 0, { topics })).topics[0]
        .partitions;
    };
  },
  async DescribeTransactions(broker) {
    const client = new TransactionalClient(broker, "x", 1);
    await client.init();
    for (const name of numbers(0, 5).map((at) => String(at).repeat(200))) {
      await createDefaultTopic(broker.broker, name);
      await client.add(name, [0]);
    }
    return async (count) => {
      const request = { transactionalIds: times(count, "x") };
      return (await broker.call(describeTransactionsRequest, describeTransactionsResponse, 0, request))
        .transactionStates;
    };
  },
};

for (const [name, scenario] of Object.entries(scenarios)) {
  Deno.test(`${name} answers 50 repeated entries, and closes the connection instead of a huge response`, () =>
    withSimulatedBroker(async (broker) => {
      const ask = await scenario(broker);
      assert.deepEqual(await ask(50), times(50, (await ask(1))[0]));
      await assert.rejects(ask(200_000), CloseConnection);
    }, { "group.initial.rebalance.delay.ms": 0 }));
}

Deno.test("OffsetDelete writes one tombstone for a repeated partition", () =>
  withSimulatedBroker(async (broker) => {
    await commit(broker);
    const { feed } = broker.broker.groups.of("g").journal!;
    const before = feed.endOffset;
    const topics = [{ name: "t", partitions: times(1000, { partitionIndex: 0 }) }];
    await broker.call(offsetDeleteRequest, offsetDeleteResponse, 0, { groupId: "g", topics });
    assert.ok(feed.endOffset - before < 5, `${feed.endOffset - before} entries`);
  }));

Deno.test("CreateTopics returns POLICY_VIOLATION for over 10,000 topics, even with validate_only", () =>
  withSimulatedBroker(async (broker) => {
    const spec = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] };
    const request = { topics: numbers(0, 10_001).map((at) => ({ ...spec, name: `t${at}` })), validateOnly: true };
    const { topics } = await broker.call(createTopicsRequest, createTopicsResponse, 7, request);
    assert.deepEqual(new Set(topics.map(({ errorCode }) => errorCode)), new Set([ErrorCode.POLICY_VIOLATION]));
  }));
