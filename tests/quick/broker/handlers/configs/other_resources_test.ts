/** Settings of groups, and broker settings that kaas does not know. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { alterConfigsHandler } from "../../../../../lib/broker/handlers/configs/alter_configs.ts";
import { ResourceType } from "../../../../../lib/broker/handlers/configs/config_resources.ts";
import { describeConfigsHandler } from "../../../../../lib/broker/handlers/configs/describe_configs.ts";
import { listConfigResourcesHandler } from "../../../../../lib/broker/handlers/configs/list_config_resources.ts";
import { consumerGroupHeartbeatHandler } from "../../../../../lib/broker/handlers/groups/consumer_group_heartbeat.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { alterConfigsRequest, alterConfigsResponse } from "../../../../../lib/protocol/messages/alter_configs.ts";
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from "../../../../../lib/protocol/messages/consumer_group_heartbeat.ts";
import {
  describeConfigsRequest,
  describeConfigsResponse,
} from "../../../../../lib/protocol/messages/describe_configs.ts";
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
} from "../../../../../lib/protocol/messages/list_config_resources.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { withGroupBroker } from "../../../../support/groups/group_broker.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";

const { GROUP, BROKER } = ResourceType;
const SESSION = "consumer.session.timeout.ms";
const HEARTBEAT = "consumer.heartbeat.interval.ms";

async function replace(
  broker: Broker,
  resourceType: number,
  resourceName: string,
  values: Record<string, string>,
) {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }));
  const messages = { request: alterConfigsRequest, response: alterConfigsResponse };
  const { responses } = await ask(alterConfigsHandler(broker), messages, 2, {
    resources: [{ resourceType, resourceName, configs }],
    validateOnly: false,
  });
  return responses[0].errorCode;
}

async function valueAndSource(broker: Broker, resourceType: number, resourceName: string, name: string) {
  const messages = { request: describeConfigsRequest, response: describeConfigsResponse };
  const { results } = await ask(describeConfigsHandler(broker), messages, 4, {
    resources: [{ resourceType, resourceName, configurationKeys: [name] }],
  });
  return results[0].configs.flatMap(({ value, configSource }) => [value, configSource]);
}

Deno.test("A group's settings stay within the broker's bounds, survive a restart, and can be removed", () =>
  withAdminBroker(async (broker, restart) => {
    assert.equal(await replace(broker, GROUP, "g", { [SESSION]: "50000" }), ErrorCode.NONE);
    assert.equal(await replace(broker, GROUP, "g", { [SESSION]: "60001" }), ErrorCode.INVALID_CONFIG);
    assert.equal(await replace(broker, GROUP, "g", { [HEARTBEAT]: "45000" }), ErrorCode.INVALID_CONFIG);
    broker = await restart();
    assert.deepEqual(await valueAndSource(broker, GROUP, "g", SESSION), ["50000", 8]);
    const messages = { request: listConfigResourcesRequest, response: listConfigResourcesResponse };
    const listed = async () =>
      (await ask(listConfigResourcesHandler(broker), messages, 1, { resourceTypes: [GROUP] })).configResources;
    assert.deepEqual(await listed(), [{ resourceName: "g", resourceType: GROUP }]);
    await replace(broker, GROUP, "g", {});
    assert.deepEqual([await valueAndSource(broker, GROUP, "g", SESSION), await listed()], [["45000", 5], []]);
  }, { settings: { "group.consumer.max.heartbeat.interval.ms": 50000 } }));

Deno.test("The coordinator uses a group's own session timeout and heartbeat interval", async () => {
  const clock = new SimulatedClock();
  await withGroupBroker(async (broker) => {
    await replace(broker, GROUP, "patient", { [SESSION]: "60000", [HEARTBEAT]: "7000" });
    const messages = { request: consumerGroupHeartbeatRequest, response: consumerGroupHeartbeatResponse };
    const member = { memberId: "m", rebalanceTimeoutMs: 1000, subscribedTopicNames: ["t"], topicPartitions: [] };
    const beats = (memberEpoch: number) =>
      Promise.all(
        ["patient", "other"].map((groupId) =>
          ask(consumerGroupHeartbeatHandler(broker), messages, 1, { ...member, groupId, memberEpoch })
        ),
      );
    const joined = await beats(0);
    assert.deepEqual(joined.map(({ heartbeatIntervalMs }) => heartbeatIntervalMs), [7000, 5000]);
    clock.advance(55_000);
    assert.deepEqual((await beats(joined[0].memberEpoch)).map(({ errorCode }) => errorCode), [
      ErrorCode.NONE,
      ErrorCode.UNKNOWN_MEMBER_ID,
    ]);
  }, { clock });
});

Deno.test("AlterConfigs accepts SASL settings that kaas ignores, per broker only, as in Kafka", () =>
  withAdminBroker(async (broker) => {
    const name = "sasl.kerberos.min.time.before.relogin";
    assert.deepEqual(await valueAndSource(broker, BROKER, "0", name), ["60000", 5]);
    const settings = {
      [name]: "58000",
      "sasl.login.refresh.window.factor": "0.7",
      "listener.name.a.sasl.kerberos.service.name": "kafka",
    };
    assert.equal(await replace(broker, BROKER, "0", settings), ErrorCode.NONE);
    assert.deepEqual(await valueAndSource(broker, BROKER, "0", name), ["58000", 2]);
    assert.equal(await replace(broker, BROKER, "", { [name]: "58000" }), ErrorCode.INVALID_REQUEST);
    assert.equal(await replace(broker, BROKER, "0", { [name]: "soon" }), ErrorCode.INVALID_REQUEST);
  }));

Deno.test("AlterConfigs stores an unknown broker setting as sensitive, unless it is unsupported or too large", () =>
  withAdminBroker(async (broker) => {
    assert.equal(await replace(broker, BROKER, "", { "plugin.secret": "x" }), ErrorCode.NONE);
    assert.equal(
      await replace(broker, BROKER, "", { "listener.name.a.sasl.login.class": "x" }),
      ErrorCode.INVALID_CONFIG,
    );
    const large = Object.fromEntries(Array.from({ length: 600 }, (_, at) => [`plugin.${at}`, "x".repeat(15_000)]));
    assert.equal(await replace(broker, BROKER, "", large), ErrorCode.POLICY_VIOLATION);
    assert.deepEqual(await valueAndSource(broker, BROKER, "0", "plugin.secret"), [null, 3]);
    await replace(broker, BROKER, "", {});
    assert.deepEqual(await valueAndSource(broker, BROKER, "", "plugin.secret"), []);
  }));
