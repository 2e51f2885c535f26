import assert from "node:assert/strict";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { effectiveSettings } from "../../../../lib/config/topic_config.ts";
import { defaultLogConfig, logConfigOf, relaxedFlush } from "../../../../lib/storage/log/log_config.ts";

Deno.test("relaxedFlush is off unless it is configured", () => {
  const relaxed = (flushMessages: number | null, flushMs: number | null) => {
    return relaxedFlush({ ...defaultLogConfig, flushMessages, flushMs });
  };
  assert.equal(relaxed(null, null), null);
  // Kafka's default for both, which means not set.
  assert.equal(relaxed(9223372036854775807, 9223372036854775807), null);
  assert.equal(relaxed(1, null), null);
  assert.equal(relaxed(1, 5_000), null);
  assert.equal(relaxed(100, 0), null);
  assert.deepEqual(relaxed(100, null), { messages: 100, ms: Infinity });
  assert.deepEqual(relaxed(null, 50), { messages: Infinity, ms: 50 });
  assert.deepEqual(relaxed(100, 50), { messages: 100, ms: 50 });
});

Deno.test("Kafka's flush settings have no effect without unsynced.acks.enable", () => {
  const settings = { ...effectiveSettings(new Map(), BrokerConfig.of()), "flush.messages": 10_000, "flush.ms": 1000 };
  assert.equal(relaxedFlush(logConfigOf(settings, BrokerConfig.of())), null);
  const relaxing = BrokerConfig.of({ "unsynced.acks.enable": true });
  assert.deepEqual(relaxedFlush(logConfigOf(settings, relaxing)), { messages: 10_000, ms: 1000 });
});
