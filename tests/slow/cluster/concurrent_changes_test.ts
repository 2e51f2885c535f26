/** Changes of topics, settings and quotas that reach several broker processes at the same moment. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../lib/protocol/messages/alter_client_quotas.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../lib/protocol/messages/create_partitions.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import { deleteTopicsRequest, deleteTopicsResponse } from "../../../lib/protocol/messages/delete_topics.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../../lib/protocol/messages/describe_client_quotas.ts";
import { describeConfigsRequest, describeConfigsResponse } from "../../../lib/protocol/messages/describe_configs.ts";
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from "../../../lib/protocol/messages/incremental_alter_configs.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { clusterTest } from "../../support/brokers/cluster_case.ts";
import { askAny } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";

const { NONE, TOPIC_ALREADY_EXISTS, INVALID_TOPIC_EXCEPTION, INVALID_PARTITIONS, UNKNOWN_TOPIC_OR_PARTITION } =
  ErrorCode;
const timeoutMs = 30_000;

async function create(client: RawClient, name: string): Promise<number> {
  const topics = [{ name, numPartitions: 3, replicationFactor: 1, assignments: [], configs: [] }];
  return (await client.call(createTopicsRequest, createTopicsResponse, 7, { topics, timeoutMs })).topics[0].errorCode;
}

async function metadata(client: RawClient, name: string, allowAutoTopicCreation = false) {
  const request = {
    topics: [{ name, topicId: ZERO_UUID }],
    allowAutoTopicCreation,
    includeTopicAuthorizedOperations: false,
  };
  return (await client.call(metadataRequest, metadataResponse, 12, request)).topics[0];
}

async function raceTopics(clients: readonly RawClient[], name: string): Promise<void> {
  const race = async (run: (client: RawClient, at: number) => Promise<number>) =>
    (await Promise.all(clients.map(run))).sort();
  const created = await race(async (client) => {
    const errorCode = await create(client, name);
    const { partitions } = await metadata(client, name);
    assert.deepEqual(partitions.map((partition) => partition.errorCode), [NONE, NONE, NONE]);
    return errorCode;
  });
  assert.deepEqual(created, [NONE, TOPIC_ALREADY_EXISTS, TOPIC_ALREADY_EXISTS]);

  const growth = { topics: [{ name, count: 5, assignments: null }], timeoutMs, validateOnly: false };
  const grown = await race(async (client) =>
    (await client.call(createPartitionsRequest, createPartitionsResponse, 3, growth)).results[0].errorCode
  );
  assert.deepEqual(grown, [NONE, INVALID_PARTITIONS, INVALID_PARTITIONS]);

  const deletion = { topics: [], topicNames: [name], timeoutMs };
  const deleted = await race(async (client) =>
    (await client.call(deleteTopicsRequest, deleteTopicsResponse, 5, deletion)).responses[0].errorCode
  );
  assert.deepEqual(deleted, [NONE, UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_OR_PARTITION]);

  const colliding = await race((client, at) => create(client, name + ["..", "._", "__"][at]));
  assert.deepEqual(colliding, [NONE, INVALID_TOPIC_EXCEPTION, INVALID_TOPIC_EXCEPTION]);

  const ids = new Set<string>();
  await Promise.all(clients.map((client) =>
    until(async () => {
      const { errorCode, topicId } = await metadata(client, `auto-${name}`, true);
      if (errorCode === NONE) ids.add(topicId);
      return errorCode === NONE;
    }, "an automatically created topic")
  ));
  assert.equal(ids.size, 1);
}

/** Each broker sets another setting of the same topic and of all brokers, and the quota of another user. */
async function raceSettings(clients: readonly RawClient[], value: number): Promise<void> {
  const resources = [
    { resourceType: 2, resourceName: "t", configurationKeys: ["retention.ms", "segment.ms", "flush.ms"] },
    { resourceType: 4, resourceName: "", configurationKeys: ["log.retention.ms", "log.roll.ms", "message.max.bytes"] },
  ];
  await Promise.all(clients.map(async (client, at) => {
    const { responses } = await client.call(incrementalAlterConfigsRequest, incrementalAlterConfigsResponse, 1, {
      resources: resources.map((resource) => ({
        ...resource,
        configs: [{ name: resource.configurationKeys[at], configOperation: 0, value: String(value) }],
      })),
      validateOnly: false,
    });
    const { entries } = await client.call(alterClientQuotasRequest, alterClientQuotasResponse, 1, {
      entries: [{
        entity: [{ entityType: "user", entityName: `u${at}` }],
        ops: [{ key: "producer_byte_rate", value, remove: false }],
      }],
      validateOnly: false,
    });
    assert.deepEqual([...responses, ...entries].map(({ errorCode }) => errorCode), [NONE, NONE, NONE]);
  }));
  for (const client of clients) {
    await until(async () => {
      const { results } = await client.call(describeConfigsRequest, describeConfigsResponse, 4, { resources });
      const { entries } = await client.call(describeClientQuotasRequest, describeClientQuotasResponse, 1, {
        components: [],
        strict: false,
      });
      const found = [...results.flatMap(({ configs }) => configs), ...entries!.flatMap(({ values }) => values)];
      return found.filter((one) => Number(one.value) === value).length === 9;
    }, "all nine changes to be in effect");
  }
}

clusterTest(
  "Concurrent topic and config changes through three brokers are serialized",
  { brokerCount: 3 },
  async (cluster) => {
    await cluster.createTopic("t", 3);
    for (const broker of cluster.brokers) {
      await until(
        async () => (await cluster.metadata([], broker)).brokers.length === 3,
        "all brokers",
      );
    }
    const clients = await Promise.all(cluster.brokers.map(({ port }) => RawClient.connect(port)));
    try {
      for (let round = 0; round < 4; round++) {
        await raceTopics(clients, `topic${round}`);
        await raceSettings(clients, 1_000_000 + round);
      }
    } finally {
      for (const client of clients) client.close();
    }
  },
);

clusterTest(
  "A restarted broker cleans up after interrupted changes, and restores emptied files",
  { brokerCount: 1 },
  async (cluster) => {
    const { dataFolder, brokers: [broker] } = cluster;
    await cluster.createTopic("t", 1, { "retention.ms": "-1" });
    await broker.kill();
    await Deno.mkdir(`${dataFolder}/.deleted/old-${crypto.randomUUID()}/0`, { recursive: true });
    await Deno.mkdir(`${dataFolder}/__cluster/changes/0@kaas-7`);
    const files = [".config.json", ".topic-id.json"].map((name) => `${dataFolder}/t/${name}`);
    const contents = () => files.map((file) => Deno.readTextFileSync(file)).join();
    const before = contents();
    for (const file of files) await Deno.truncate(file);

    await broker.restart();
    await cluster.leaderOf("t", 0);
    await cluster.createTopic("next", 1);
    await until(() => [...Deno.readDirSync(`${dataFolder}/.deleted`)].length === 0, "the sweep");
    await until(() => contents() === before, "the files to be restored");
  },
);

clusterTest("A topic whose deletion fails is served again", { brokerCount: 1 }, async (cluster) => {
  await cluster.createTopic("t", 1);
  await cluster.readAll("t", 0);
  await Deno.remove(`${cluster.dataFolder}/.deleted`);
  await Deno.writeTextFile(`${cluster.dataFolder}/.deleted`, "not a folder");
  const { responses } = await askAny(cluster.brokers, deleteTopicsRequest, deleteTopicsResponse, 5, {
    topics: [],
    topicNames: ["t"],
    timeoutMs,
  });
  assert.equal(responses[0].errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  assert.deepEqual(await cluster.readAll("t", 0), []);
});
