import assert from "node:assert/strict";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { describeGroupConfig, describeValues } from "../../../lib/config/description.ts";

Deno.test("BrokerConfig.parse() returns every problem, each naming its setting", () => {
  const outcome = BrokerConfig.parse([["num.partitions", "0"], ["no.such.thing", "1"], ["log.retention.ms", "5"]]);
  assert.ok(!(outcome instanceof BrokerConfig));
  assert.equal(outcome.problems.length, 2);
  assert.match(outcome.problems[0], /num\.partitions.*at least 1/);
  assert.match(outcome.problems[1], /no\.such\.thing/);
});

Deno.test("BrokerConfig rejects an effective log retention of 0, and a number that overflows to infinity", () => {
  const isValid = (name: string, value: string) => BrokerConfig.parse([[name, value]]) instanceof BrokerConfig;
  for (const name of ["log.retention.ms", "log.retention.minutes", "log.retention.hours"]) {
    assert.deepEqual(["-1", "0", "1"].map((value) => isValid(name, value)), [true, false, true], name);
  }
  assert.ok(BrokerConfig.parse([["log.retention.hours", 0], ["log.retention.minutes", 5]]) instanceof BrokerConfig);
  assert.deepEqual(["1e9", "1e999"].map((value) => isValid("log.cleaner.io.max.bytes.per.second", value)), [
    true,
    false,
  ]);
});

Deno.test("A dynamic per-broker setting overrides the dynamic default, which overrides the static value", () => {
  const config = BrokerConfig.of({ "log.retention.ms": 1000 });
  assert.equal(config.get("log.retention.ms"), 1000);
  config.replaceAltered("dynamic-default", new Map([["log.retention.ms", 2000]]));
  assert.equal(config.get("log.retention.ms"), 2000);
  config.replaceAltered("dynamic-broker", new Map([["log.retention.ms", 3000]]));
  assert.equal(config.get("log.retention.ms"), 3000);
  assert.deepEqual(config.layersOf("log.retention.ms").map(({ layer, value }) => [layer, value]), [
    ["dynamic-broker", 3000],
    ["dynamic-default", 2000],
    ["static", 1000],
  ]);
  config.replaceAltered("dynamic-broker", new Map());
  assert.equal(config.get("log.retention.ms"), 2000);
});

Deno.test("BrokerConfig returns the default for a setting that is not set", () => {
  const config = BrokerConfig.of();
  assert.equal(config.get("num.partitions"), 1);
  assert.equal(config.get("log.retention.ms"), null);
  assert.equal(config.text("log.retention.ms"), null);
  assert.deepEqual(config.layersOf("log.retention.ms"), []);
});

Deno.test("BrokerConfig.onChange reports the changed settings, and does not fire if none changed", () => {
  const config = BrokerConfig.of();
  const heard: string[][] = [];
  config.onChange((changed) => heard.push([...changed]));
  config.replaceAltered(
    "dynamic-default",
    new Map<"max.connections" | "log.segment.bytes", number>([["max.connections", 5]]),
  );
  config.replaceAltered("dynamic-default", new Map([["max.connections", 5]]));
  config.replaceAltered("dynamic-default", new Map());
  assert.deepEqual(heard, [["max.connections"], ["max.connections"]]);
});

Deno.test("A group's unlisted setting is described only while the broker sets it", () => {
  const name = "streams.acceptable.recovery.lag";
  const valueWith = (broker: BrokerConfig) =>
    describeGroupConfig("g", broker, describeValues).find((config) => config.name === name)?.value;
  assert.equal(valueWith(BrokerConfig.of()), undefined);
  assert.equal(valueWith(BrokerConfig.of({ [`group.${name}`]: 5 })), "5");
});
