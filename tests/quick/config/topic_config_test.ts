import assert from "node:assert/strict";
import { exactJson, parseExactJson } from "../../../lib/base/int64.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { describeTopicConfig, describeValues } from "../../../lib/config/description.ts";
import {
  brokerDefault,
  effectiveSettings,
  layersOfTopicSetting,
  overridesConflict,
  overridesFromJson,
  overridesToJson,
  parseOverrides,
  type TopicOverrides,
} from "../../../lib/config/topic_config.ts";
import { logConfigOf } from "../../../lib/storage/log/log_config.ts";

function overrides(texts: Record<string, string>): TopicOverrides {
  const parsed = parseOverrides(Object.entries(texts));
  assert.ok(!("errorCode" in parsed));
  return parsed;
}

Deno.test("A topic's retention.ms falls back to ms, then minutes, then hours of the broker", () => {
  const all = { "log.retention.hours": 1, "log.retention.minutes": 2, "log.retention.ms": 3 };
  assert.equal(brokerDefault("retention.ms", BrokerConfig.of(all)), 3);
  const { "log.retention.ms": _, ...noMs } = all;
  assert.equal(brokerDefault("retention.ms", BrokerConfig.of(noMs)), 120000);
  assert.equal(brokerDefault("retention.ms", BrokerConfig.of({ "log.retention.hours": 1 })), 3600000);
  assert.equal(brokerDefault("retention.ms", BrokerConfig.of()), 604800000);
});

Deno.test("A negative retention of the broker gives a retention.ms of -1, in any unit", () => {
  for (const name of ["log.retention.hours", "log.retention.minutes", "log.retention.ms"]) {
    for (const value of [-1, -2]) assert.equal(brokerDefault("retention.ms", BrokerConfig.of({ [name]: value })), -1);
  }
});

Deno.test("A topic's override takes precedence over the broker's setting", () => {
  const broker = BrokerConfig.of({ "message.max.bytes": 500 });
  assert.equal(effectiveSettings(new Map(), broker)["max.message.bytes"], 500);
  const own = overrides({ "max.message.bytes": "700" });
  assert.equal(effectiveSettings(own, broker)["max.message.bytes"], 700);
  assert.deepEqual(layersOfTopicSetting("max.message.bytes", own, broker), [
    { name: "max.message.bytes", layer: "topic", value: 700 },
    { name: "message.max.bytes", layer: "static", value: 500 },
    { name: "message.max.bytes", layer: "default", value: 1048588 },
  ]);
});

Deno.test("internal.segment.bytes takes the place of segment.bytes, and is described only while it is set", () => {
  const broker = BrokerConfig.of();
  const configured = (own: TopicOverrides) => ({ overrides: own, settings: effectiveSettings(own, broker) });
  const segmentSettings = (own: TopicOverrides) =>
    describeTopicConfig(configured(own), broker, describeValues)
      .filter(({ name }) => name.endsWith("segment.bytes"))
      .map(({ name, value }) => `${name}=${value}`);
  const own = overrides({ "segment.bytes": "5000000", "internal.segment.bytes": "2000" });
  assert.equal(logConfigOf(configured(own).settings, broker).segmentBytes, 2000);
  assert.deepEqual(segmentSettings(own), ["internal.segment.bytes=2000", "segment.bytes=5000000"]);
  assert.deepEqual(segmentSettings(new Map()), ["segment.bytes=1073741824"]);
});

Deno.test("An unknown topic setting and a bad value are INVALID_CONFIG", () => {
  assert.equal((parseOverrides([["retention.mss", "1"]]) as { errorCode: number }).errorCode, 40);
  assert.equal((parseOverrides([["retention.ms", "-2"]]) as { errorCode: number }).errorCode, 40);
});

Deno.test("min.compaction.lag.ms above max.compaction.lag.ms gets INVALID_CONFIG", () => {
  const broker = BrokerConfig.of();
  const bad = overrides({ "min.compaction.lag.ms": "10", "max.compaction.lag.ms": "5" });
  assert.equal(overridesConflict(bad, broker)?.errorCode, 40);
  assert.equal(
    overridesConflict(overrides({ "min.compaction.lag.ms": "5", "max.compaction.lag.ms": "5" }), broker),
    null,
  );
});

Deno.test("A topic's overrides round-trip through its config file", () => {
  const own = overrides({
    "retention.ms": "1000",
    "cleanup.policy": "compact,delete",
    "min.cleanable.dirty.ratio": "0.25",
    "preallocate": "true",
    "flush.messages": "9223372036854775807",
  });
  const json = overridesToJson(own);
  assert.equal(json.retentionMs, 1000);
  assert.equal(json.cleanupPolicy, "compact,delete");
  assert.deepEqual(overridesFromJson(parseExactJson(exactJson(json)) as typeof json), { overrides: own, foreign: {} });
});

Deno.test("Unknown or invalid keys of a topic's config file are not applied, and are returned separately", () => {
  const { overrides: own, foreign } = overridesFromJson({ retentionMs: 5, partitions: 3, segmentBytes: "x" });
  assert.deepEqual([...own], [["retention.ms", 5]]);
  assert.deepEqual(foreign, { partitions: 3, segmentBytes: "x" });
});

Deno.test("logConfigOf combines a topic's settings with the broker's producer.id.expiration.ms", () => {
  const broker = BrokerConfig.of({ "producer.id.expiration.ms": 1234 });
  const settings = effectiveSettings(
    overrides({ "segment.bytes": "4096", "message.timestamp.type": "LogAppendTime" }),
    broker,
  );
  const log = logConfigOf(settings, broker);
  assert.equal(log.segmentBytes, 4096);
  assert.equal(log.messageTimestampType, "LogAppendTime");
  assert.equal(log.producerIdExpirationMs, 1234);
});
