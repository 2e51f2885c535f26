import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { listConfigResourcesHandler } from "../../../../../lib/broker/handlers/configs/list_config_resources.ts";
import { createDefaultTopic } from "../../../../../lib/broker/handlers/shared/topic_creation.ts";
import {
  listConfigResourcesRequest,
  listConfigResourcesResponse,
} from "../../../../../lib/protocol/messages/list_config_resources.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const messages = { request: listConfigResourcesRequest, response: listConfigResourcesResponse };

Deno.test("ListConfigResources lists topics, brokers and their loggers, all of them or those of a type", async () => {
  await withAdminBroker(async (broker) => {
    await createDefaultTopic(broker, "t");
    const handler = listConfigResourcesHandler(broker);
    const list = async (...resourceTypes: number[]) =>
      (await ask(handler, messages, 1, { resourceTypes })).configResources.map((r) => [r.resourceType, r.resourceName]);
    assert.deepEqual(await list(), [[2, "__consumer_offsets"], [2, "t"], [4, "0"], [8, "0"]]);
    assert.deepEqual(await list(2), [[2, "__consumer_offsets"], [2, "t"]]);
    assert.deepEqual(await list(16, 32), []);
  });
});

Deno.test("ListConfigResources returns UNSUPPORTED_VERSION for an unknown type, and an empty list in v0", async () => {
  await withAdminBroker(async (broker) => {
    const handler = listConfigResourcesHandler(broker);
    assert.equal((await ask(handler, messages, 1, { resourceTypes: [3] })).errorCode, ErrorCode.UNSUPPORTED_VERSION);
    const old = await ask(handler, messages, 0, { resourceTypes: [] });
    assert.deepEqual([old.errorCode, old.configResources], [ErrorCode.NONE, []]);
  });
});
