import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { alterClientQuotasHandler } from "../../../../../lib/broker/handlers/configs/alter_client_quotas.ts";
import { describeClientQuotasHandler } from "../../../../../lib/broker/handlers/configs/describe_client_quotas.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../../../lib/protocol/messages/alter_client_quotas.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../../../../lib/protocol/messages/describe_client_quotas.ts";
import type { InputOf } from "../../../../../lib/protocol/schema.ts";
import { withAdminBroker } from "../../../../support/brokers/admin_broker.ts";
import { ask } from "../../../../support/brokers/ask.ts";

const altering = { request: alterClientQuotasRequest, response: alterClientQuotasResponse };
const describing = { request: describeClientQuotasRequest, response: describeClientQuotasResponse };
type Entry = InputOf<typeof alterClientQuotasRequest>["entries"][number];
type Component = InputOf<typeof describeClientQuotasRequest>["components"][number];

const named = (entityType: string, entityName: string | null) => ({ entityType, entityName });
const set = (key: string, value: number) => ({ key, value, remove: false });

function alter(broker: Broker, entries: Entry[], { validateOnly = false, version = 1 } = {}) {
  return ask(alterClientQuotasHandler(broker), altering, version, { entries, validateOnly });
}

function describe(broker: Broker, components: Component[], { strict = false, version = 1 } = {}) {
  return ask(describeClientQuotasHandler(broker), describing, version, { components, strict });
}

/** Entities that are found, as text. */
async function found(broker: Broker, components: Component[], strict = false): Promise<string[]> {
  const { errorCode, entries } = await describe(broker, components, { strict });
  assert.equal(errorCode, ErrorCode.NONE);
  return entries!.map(({ entity }) => entity.map((part) => `${part.entityType}=${part.entityName}`).join()).sort();
}

Deno.test("DescribeClientQuotas returns what AlterClientQuotas set, in every version and after a restart", async () => {
  await withAdminBroker(async (broker, restart) => {
    for (const version of [0, 1]) {
      const entity = [named("user", "u"), named("client-id", null)];
      const { entries } = await alter(broker, [{ entity, ops: [set("producer_byte_rate", 100 + version)] }], {
        version,
      });
      assert.deepEqual(entries, [{ errorCode: ErrorCode.NONE, errorMessage: null, entity }]);
      for (const present of [broker, broker = await restart()]) {
        const described = await describe(present, [], { version });
        assert.deepEqual(described.entries, [
          { entity, values: [{ key: "producer_byte_rate", value: 100 + version }] },
        ]);
      }
    }
  });
});

Deno.test("AlterClientQuotas applies each entity's changes atomically, independently of other entities", async () => {
  await withAdminBroker(async (broker) => {
    const { entries } = await alter(broker, [
      { entity: [named("user", "good")], ops: [set("consumer_byte_rate", 5)] },
      { entity: [named("user", "bad")], ops: [set("consumer_byte_rate", 5), set("producer_byte_rate", -1)] },
      { entity: [named("user", "twice")], ops: [set("consumer_byte_rate", 5)] },
      { entity: [named("user", "twice")], ops: [set("consumer_byte_rate", 6)] },
      { entity: [named("ip", "10.0.0.1")], ops: [set("producer_byte_rate", 5)] },
    ]);
    const codes = entries.map(({ errorCode }) => errorCode);
    const { NONE, INVALID_REQUEST } = ErrorCode;
    assert.deepEqual(codes, [NONE, INVALID_REQUEST, INVALID_REQUEST, INVALID_REQUEST]);
    assert.deepEqual(await found(broker, []), ["user=good"]);
  });
});

Deno.test("AlterClientQuotas with validate_only validates, and changes nothing", async () => {
  await withAdminBroker(async (broker) => {
    const entity = [named("user", "u")];
    const options = { validateOnly: true };
    const good = await alter(broker, [{ entity, ops: [set("request_percentage", 5)] }], options);
    assert.equal(good.entries[0].errorCode, ErrorCode.NONE);
    const bad = await alter(broker, [{ entity, ops: [set("request_percentage", 0)] }], options);
    assert.equal(bad.entries[0].errorCode, ErrorCode.INVALID_REQUEST);
    assert.deepEqual(await found(broker, []), []);
  });
});

Deno.test("DescribeClientQuotas matches by name, default or type, and excludes other types if strict", async () => {
  await withAdminBroker(async (broker) => {
    const ops = [set("controller_mutation_rate", 0.5)];
    const entities = [
      [named("user", "u")],
      [named("user", null)],
      [named("client-id", "c")],
      [named("user", "u"), named("client-id", "c")],
      [named("user", "u"), named("client-id", null)],
    ];
    await alter(broker, entities.map((entity) => ({ entity, ops })));
    const exact = (entityType: string, match: string) => ({ entityType, matchType: 0, match });
    const byDefault = (entityType: string) => ({ entityType, matchType: 1, match: null });
    const any = (entityType: string) => ({ entityType, matchType: 2, match: null });
    assert.equal((await found(broker, [])).length, 5);
    assert.deepEqual(await found(broker, [exact("user", "u")]), [
      "user=u",
      "user=u,client-id=c",
      "user=u,client-id=null",
    ]);
    assert.deepEqual(await found(broker, [exact("user", "u")], true), ["user=u"]);
    assert.deepEqual(await found(broker, [byDefault("user")]), ["user=null"]);
    assert.deepEqual(await found(broker, [any("user")], true), ["user=null", "user=u"]);
    assert.deepEqual(await found(broker, [any("user"), byDefault("client-id")]), ["user=u,client-id=null"]);
    assert.deepEqual(await found(broker, [any("ip")]), []);
  });
});

Deno.test("DescribeClientQuotas rejects an invalid filter", async () => {
  await withAdminBroker(async (broker) => {
    const refused: [Component[], ErrorCode][] = [
      [[{ entityType: "", matchType: 2, match: null }], ErrorCode.INVALID_REQUEST],
      [[{ entityType: "user", matchType: 0, match: null }], ErrorCode.INVALID_REQUEST],
      [[{ entityType: "user", matchType: 1, match: "u" }], ErrorCode.INVALID_REQUEST],
      [[{ entityType: "user", matchType: 9, match: null }], ErrorCode.INVALID_REQUEST],
      [[{ entityType: "moon", matchType: 2, match: null }], ErrorCode.UNSUPPORTED_VERSION],
      [
        [{ entityType: "user", matchType: 2, match: null }, { entityType: "user", matchType: 2, match: null }],
        ErrorCode.INVALID_REQUEST,
      ],
      [
        [{ entityType: "user", matchType: 2, match: null }, { entityType: "ip", matchType: 2, match: null }],
        ErrorCode.INVALID_REQUEST,
      ],
    ];
    for (const [components, errorCode] of refused) {
      const reply = await describe(broker, components);
      assert.deepEqual([reply.errorCode, reply.entries], [errorCode, null], JSON.stringify(components));
    }
  });
});
