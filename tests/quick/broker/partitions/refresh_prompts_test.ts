import assert from "node:assert/strict";
import { nextTurn } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { RefreshPrompts } from "../../../../lib/broker/partitions/clients/refresh_prompts.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { libraryOf } from "../../../../lib/network/server/client_library.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const { NONE, NOT_LEADER_OR_FOLLOWER: NOT_LEADER, REBOOTSTRAP_REQUIRED, REQUEST_TIMED_OUT } = ErrorCode;

function setUp(mode = "refresh", haveApplied = () => Promise.resolve(true)) {
  const clock = new SimulatedClock();
  const config = BrokerConfig.of({ "failover.client.prompts": mode });
  const prompts = new RefreshPrompts({ clock, config, heartbeats: { haveApplied } });
  /** Returns a connection that has sent one request. */
  const connect = (use: "forFetch" | "forProduce" = "forFetch", name = "librdkafka", version = "2.16.0") => {
    const connection = { library: libraryOf(name, version) };
    assert.equal(prompts[use](connection), NONE);
    return connection;
  };
  return { clock, prompts, connect };
}

Deno.test("After a failover, only clients that benefit get an error to refresh metadata, once per connection", async () => {
  const cases = [
    ["refresh", "librdkafka", "2.16.0", [NOT_LEADER, NOT_LEADER, NONE]],
    ["refresh", "librdkafka", "3.0.0", [NOT_LEADER, NOT_LEADER, NONE]],
    ["refresh", "confluent-kafka-javascript", "1.11.1-librdkafka-2.16.0", [NOT_LEADER, NOT_LEADER, NONE]],
    ["refresh", "confluent-kafka-python", "2.16.2-rdkafka-2.0.2", [NONE, NONE, NONE]],
    ["refresh", "kgo", "v1.22.3", [NOT_LEADER, REQUEST_TIMED_OUT, NONE]],
    ["refresh", "kgo", "unknown", [NONE, NONE, NONE]],
    ["refresh", "apache-kafka-java", "4.4.0", [NOT_LEADER, NONE, NONE]],
    ["rebootstrap", "apache-kafka-java", "4.4.0", [NOT_LEADER, NOT_LEADER, REBOOTSTRAP_REQUIRED]],
    ["rebootstrap", "apache-kafka-java", "3.9.1", [NOT_LEADER, NONE, NONE]],
    ["rebootstrap", "apache-kafka-java", "2.8.0", [NONE, NONE, NONE]],
    ["rebootstrap", "librdkafka", "2.16.0", [NOT_LEADER, NOT_LEADER, NONE]],
    ["rebootstrap", "sarama", "v1.61.1", [NONE, NONE, NONE]],
    ["none", "librdkafka", "2.16.0", [NONE, NONE, NONE]],
  ] as const;
  for (const [mode, name, version, expected] of cases) {
    const { prompts, connect } = setUp(mode);
    const consumer = connect("forFetch", name, version);
    const producer = connect("forProduce", name, version);
    const answers = () => [prompts.forFetch(consumer), prompts.forProduce(producer), prompts.forMetadata(producer)];
    for (const assignmentVersion of [1, 2]) {
      assert.deepEqual(answers(), [NONE, NONE, NONE]);
      await prompts.brokerReplaced(assignmentVersion);
      assert.equal(prompts.forMetadata(consumer), NONE);
      assert.deepEqual(answers(), expected, `${mode} ${name} ${version}`);
      const later = connect("forProduce", name, version);
      assert.deepEqual([prompts.forProduce(later), prompts.forMetadata(later)], [NONE, NONE]);
    }
  }
});

Deno.test("Metadata refresh prompts start once all brokers know the new leaders, are paced, and expire", async () => {
  const applied = Promise.withResolvers<boolean>();
  const { clock, prompts, connect } = setUp("refresh", () => applied.promise);
  const connections = Array.from({ length: 250 }, () => connect());
  const prompted = () => connections.filter((connection) => prompts.forFetch(connection) !== NONE).length;
  const replaced = prompts.brokerReplaced(1);
  await nextTurn();
  assert.equal(prompted(), 0);
  applied.resolve(true);
  await replaced;
  assert.deepEqual([prompted(), prompted()], [100, 0]);
  clock.advance(100);
  assert.equal(prompted(), 100);
  clock.advance(300_000);
  assert.equal(prompted(), 0);
});

Deno.test("A Java producer gets no REBOOTSTRAP_REQUIRED 20 s after a failover, when its own timeout is near", async () => {
  const { clock, prompts, connect } = setUp("rebootstrap");
  const producer = connect("forProduce", "apache-kafka-java", "4.4.0");
  await prompts.brokerReplaced(1);
  clock.advance(20_000);
  assert.equal(prompts.forMetadata(producer), NONE);
});
