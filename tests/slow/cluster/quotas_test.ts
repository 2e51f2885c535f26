/** Quotas in a cluster: set through one broker, obeyed by all. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../lib/protocol/messages/alter_client_quotas.ts";
import { createTopicsRequest, createTopicsResponse } from "../../../lib/protocol/messages/create_topics.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../../lib/protocol/messages/describe_client_quotas.ts";
import { TestCluster } from "../../support/brokers/cluster_load.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { brokerIsKaas, brokersAreOwned, until } from "../../support/processes/broker_process.ts";

Deno.test({
  name: "A quota set through one broker is soon described and enforced by the other",
  ignore: !brokerIsKaas || !brokersAreOwned,
  async fn() {
    const cluster = await TestCluster.start(2, { settings: { "controller.quota.window.num": "1" } });
    const [here, there] = await Promise.all(cluster.brokers.map(({ port }) => RawClient.connect(port)));
    try {
      const create = async (client: RawClient, name: string, numPartitions: number) => {
        const { topics } = await client.call(createTopicsRequest, createTopicsResponse, 7, {
          topics: [{ name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }],
          timeoutMs: 30_000,
        });
        return topics[0].errorCode;
      };
      const altered = await here.call(alterClientQuotasRequest, alterClientQuotasResponse, 1, {
        entries: [{
          entity: [{ entityType: "client-id", entityName: null }],
          ops: [{ key: "controller_mutation_rate", value: 0.01, remove: false }],
        }],
        validateOnly: false,
      });
      assert.equal(altered.entries[0].errorCode, ErrorCode.NONE);
      await until(async () => {
        const reply = await there.call(describeClientQuotasRequest, describeClientQuotasResponse, 1, {
          components: [],
          strict: false,
        });
        return reply.entries?.[0]?.values[0]?.value === 0.01;
      }, "the other broker to know the quota");
      for (const [client, name] of [[here, "a"], [there, "b"]] as const) {
        assert.equal(await create(client, name, 2), ErrorCode.NONE);
      }
      assert.equal(await create(there, "c", 1), ErrorCode.THROTTLING_QUOTA_EXCEEDED);
    } finally {
      here.close();
      there.close();
      await cluster.stop();
    }
  },
});
