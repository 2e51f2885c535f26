import assert from "node:assert/strict";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { describeConfigsHandler } from "../../../../../lib/broker/handlers/configs/describe_configs.ts";
import type { Broker } from "../../../../../lib/broker/handlers/shared/served_broker.ts";
import type { Setting } from "../../../../../lib/config/setting.ts";
import { topicSettings } from "../../../../../lib/config/topic_settings.ts";
import {
  describeConfigsRequest,
  describeConfigsResponse,
} from "../../../../../lib/protocol/messages/describe_configs.ts";
import { ask } from "../../../../support/brokers/ask.ts";
import { withTopic } from "./support.ts";

const messages = { request: describeConfigsRequest, response: describeConfigsResponse };
const TOPIC = 2;
const BROKER = 4;

interface Wish {
  readonly type: number;
  readonly name: string;
  readonly keys?: string[] | null;
}

async function describe(broker: Broker, version: number, { type, name, keys = null }: Wish) {
  const { results: [result] } = await ask(describeConfigsHandler(broker), messages, version, {
    resources: [{ resourceType: type, resourceName: name, configurationKeys: keys }],
    includeSynonyms: true,
    includeDocumentation: true,
  });
  return result;
}

Deno.test("DescribeConfigs of a topic shows all its settings in every version", async () => {
  await withTopic(async (broker) => {
    for (let version = describeConfigsRequest.minVersion; version <= describeConfigsRequest.maxVersion; version++) {
      const { errorCode, configs } = await describe(broker, version, { type: TOPIC, name: "t" });
      assert.equal(errorCode, ErrorCode.NONE);
      assert.deepEqual(
        configs.map(({ name }) => name),
        Object.values<Setting>(topicSettings).filter(({ visibility }) => visibility === "listed").map(({ name }) =>
          name
        ).sort(),
      );
      const retention = configs.find(({ name }) => name === "retention.ms");
      assert.equal(retention?.value, "1000");
      assert.ok(configs.every(({ readOnly, isSensitive }) => !readOnly && !isSensitive));
      if (version === 0) assert.equal(retention?.isDefault, false);
      if (version >= 1) assert.equal(retention?.configSource, 1);
      if (version >= 3) {
        assert.ok(configs.every(({ configType, documentation }) => configType > 0 && documentation !== null));
      }
    }
  });
});

Deno.test("DescribeConfigs returns the source and the synonyms of a topic's setting", async () => {
  await withTopic(async (broker) => {
    const { configs } = await describe(broker, 4, {
      type: TOPIC,
      name: "t",
      keys: ["retention.ms", "file.delete.delay.ms"],
    });
    assert.deepEqual(configs.map(({ name, value, configSource, synonyms }) => [name, value, configSource, synonyms]), [
      ["file.delete.delay.ms", "1000", 4, [
        { name: "log.segment.delete.delay.ms", value: "1000", source: 4 },
        { name: "log.segment.delete.delay.ms", value: "60000", source: 5 },
      ]],
      ["retention.ms", "1000", 1, [
        { name: "retention.ms", value: "1000", source: 1 },
        { name: "log.retention.ms", value: "9", source: 4 },
        { name: "log.retention.minutes", value: "7", source: 4 },
        { name: "log.retention.hours", value: "168", source: 5 },
      ]],
    ]);
  }, { "log.segment.delete.delay.ms": 1000, "log.retention.ms": 9, "log.retention.minutes": 7 });
});

Deno.test("DescribeConfigs leaves out synonyms and documentation that are not asked for", async () => {
  await withTopic(async (broker) => {
    const { results: [{ configs }] } = await ask(describeConfigsHandler(broker), messages, 4, {
      resources: [{ resourceType: TOPIC, resourceName: "t", configurationKeys: ["retention.ms"] }],
    });
    assert.deepEqual([configs[0].synonyms, configs[0].documentation], [[], null]);
  });
});

Deno.test("DescribeConfigs leaves out settings that the resource does not have", async () => {
  await withTopic(async (broker) => {
    const { configs } = await describe(broker, 4, { type: TOPIC, name: "t", keys: ["no.such", "segment.ms"] });
    assert.deepEqual(configs.map(({ name }) => name), ["segment.ms"]);
  });
});

Deno.test("DescribeConfigs of a broker returns each setting's read-only flag and source", async () => {
  await withTopic(async (broker) => {
    const { errorCode, configs } = await describe(broker, 4, { type: BROKER, name: "0" });
    assert.equal(errorCode, ErrorCode.NONE);
    const byName = new Map(configs.map((config) => [config.name, config]));
    assert.equal(byName.get("num.partitions")?.readOnly, true);
    assert.equal(byName.get("message.max.bytes")?.readOnly, false);
    assert.deepEqual(
      [byName.get("num.partitions")?.value, byName.get("num.partitions")?.configSource],
      ["4", 4],
    );
    assert.deepEqual([byName.get("log.retention.ms")?.value, byName.get("log.retention.ms")?.configSource], [null, 5]);
  }, { "num.partitions": 4 });
});

Deno.test("DescribeConfigs of a broker lists a replication throttle only while it is set", async () => {
  await withTopic(async (broker) => {
    const throttles = async () =>
      (await describe(broker, 4, { type: BROKER, name: "0" })).configs
        .filter(({ name }) => /throttled\.rate|alter\.log\.dirs\.io/.test(name))
        .map(({ name, value }) => `${name}=${value}`);
    assert.deepEqual(await throttles(), []);
    await broker.configStore.alter("dynamic-broker", () => new Map([["leader.replication.throttled.rate", 5000]]));
    assert.deepEqual(await throttles(), ["leader.replication.throttled.rate=5000"]);
    await broker.configStore.alter("dynamic-broker", () => new Map());
    assert.deepEqual(await throttles(), []);
  });
});

Deno.test("DescribeConfigs of a broker lists listener-prefixed settings, and hides passwords", async () => {
  const settings = {
    "listener.name.inner.ssl.client.auth": "required",
    "listener.name.inner.ssl.keystore.password": "secret",
  };
  await withTopic(async (broker) => {
    const { configs } = await describe(broker, 4, { type: BROKER, name: "0" });
    const [auth, password] = configs.filter(({ name }) => name in settings);
    assert.deepEqual([auth.value, auth.configSource, auth.readOnly], ["required", 4, true]);
    assert.deepEqual(auth.synonyms, [
      { name: "listener.name.inner.ssl.client.auth", value: "required", source: 4 },
      { name: "ssl.client.auth", value: "none", source: 5 },
    ]);
    assert.deepEqual([password.value, password.synonyms[0].value, password.isSensitive], [null, null, true]);
  }, settings);
});

Deno.test("DescribeConfigs spells a listener's setting as Kafka does, also if a variable has given it", async () => {
  const settings = {
    "listeners": "SASL_PLAINTEXT://:9092",
    "listener.name.sasl.plaintext.scram.sha.256.connections.max.reauth.ms": "5000",
  };
  await withTopic(async (broker) => {
    const { configs } = await describe(broker, 4, { type: BROKER, name: "0" });
    assert.deepEqual(
      configs.filter(({ name }) => name.startsWith("listener.name.")).map(({ name, value }) => [name, value]),
      [
        ["listener.name.sasl_plaintext.scram-sha-256.connections.max.reauth.ms", "5000"],
      ],
    );
  }, settings);
});

Deno.test("DescribeConfigs with an empty broker name returns the dynamic cluster-wide defaults", async () => {
  await withTopic(async (broker) => {
    assert.deepEqual((await describe(broker, 4, { type: BROKER, name: "" })).configs, []);
    await broker.configStore.alter("dynamic-default", () => new Map([["message.max.bytes", 5000]]));
    const { configs } = await describe(broker, 4, { type: BROKER, name: "" });
    assert.deepEqual(configs.map(({ name, value, configSource }) => [name, value, configSource]), [
      ["message.max.bytes", "5000", 3],
    ]);
  });
});

Deno.test("DescribeConfigs rejects unknown topics, other brokers, and invalid resource names and types", async () => {
  await withTopic(async (broker) => {
    const table: [Wish, number][] = [
      [{ type: TOPIC, name: "nothere" }, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION],
      [{ type: TOPIC, name: "a b" }, ErrorCode.INVALID_TOPIC_EXCEPTION],
      [{ type: BROKER, name: "1" }, ErrorCode.INVALID_REQUEST],
      [{ type: BROKER, name: "me" }, ErrorCode.INVALID_REQUEST],
      [{ type: 8, name: "1" }, ErrorCode.INVALID_REQUEST],
      [{ type: 8, name: "" }, ErrorCode.INVALID_REQUEST],
      [{ type: 16, name: "" }, ErrorCode.INVALID_REQUEST],
      [{ type: 32, name: "" }, ErrorCode.INVALID_REQUEST],
      [{ type: 3, name: "x" }, ErrorCode.INVALID_REQUEST],
    ];
    for (const [wish, code] of table) {
      const { errorCode, errorMessage, configs } = await describe(broker, 4, wish);
      assert.equal(errorCode, code, JSON.stringify(wish));
      assert.ok(errorMessage !== null);
      assert.deepEqual(configs, []);
    }
  });
});
