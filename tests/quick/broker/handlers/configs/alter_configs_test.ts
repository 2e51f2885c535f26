import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { alterConfigsHandler } from "../../../../../lib/broker/handlers/configs/alter_configs.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import { alterConfigsRequest, alterConfigsResponse } from "../../../../../lib/protocol/messages/alter_configs.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { withTopic } from "./support.ts";

const messages = { request: alterConfigsRequest, response: alterConfigsResponse };
const TOPIC = 2;

async function alter(broker: Broker, version: number, texts: Record<string, string | null>, validateOnly = false) {
  const configs = Object.entries(texts).map(([name, value]) => ({ name, value }));
  const resources = [{ resourceType: TOPIC, resourceName: "t", configs }];
  const { responses } = await ask(alterConfigsHandler(broker), messages, version, { resources, validateOnly });
  return responses[0].errorCode;
}

Deno.test("AlterConfigs resets the settings that it omits to their defaults, in every version", async () => {
  for (let version = alterConfigsRequest.minVersion; version <= alterConfigsRequest.maxVersion; version++) {
    await withTopic(async (broker) => {
      assert.equal(await alter(broker, version, { "segment.ms": "6" }), ErrorCode.NONE);
      const settings = broker.topics.get("t")?.settings;
      assert.deepEqual([settings?.["retention.ms"], settings?.["segment.ms"]], [604800000, 6]);
    });
  }
});

Deno.test("AlterConfigs changes nothing if any setting is invalid, or with validate_only", async () => {
  await withTopic(async (broker) => {
    assert.equal(await alter(broker, 2, { "segment.ms": "6", "no.such": "1" }), ErrorCode.INVALID_CONFIG);
    assert.equal(await alter(broker, 2, { "segment.ms": "0" }), ErrorCode.INVALID_CONFIG);
    assert.equal(await alter(broker, 2, { "segment.ms": null }), ErrorCode.INVALID_REQUEST);
    assert.equal(await alter(broker, 2, { "segment.ms": "6" }, true), ErrorCode.NONE);
    const settings = broker.topics.get("t")?.settings;
    assert.deepEqual([settings?.["retention.ms"], settings?.["segment.ms"]], [1000, 604800000]);
  });
});
