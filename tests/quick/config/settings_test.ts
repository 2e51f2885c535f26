import assert from "node:assert/strict";
import { checkSettings } from "../../../cli/broker_settings.ts";
import { isRefusal } from "../../../lib/base/errors.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { isProviderSetting } from "../../../lib/config/config_providers.ts";
import { alterGroup, groupSettings } from "../../../lib/config/group_config.ts";
import {
  formatSetting,
  NO_LIMIT_LONG,
  parseSetting,
  parseSettingValue,
  type Setting,
} from "../../../lib/config/setting.ts";
import {
  brokerSetting,
  brokerSettings,
  explainUnknownBrokerSetting,
  explainUnknownTopicSetting,
  nearestName,
} from "../../../lib/config/settings.ts";
import { parseOverrides } from "../../../lib/config/topic_config.ts";
import { brokerSynonyms, topicSetting, topicSettings } from "../../../lib/config/topic_settings.ts";
import { type SettingFact, settingFacts } from "../../support/clients/setting_facts.ts";
import { readSource } from "../../support/source/source_files.ts";

const allSettings: readonly Setting[] = [...Object.values(brokerSettings), ...Object.values(topicSettings)];

function parsed(name: string, text: string): unknown {
  const setting = topicSetting(name) ?? brokerSetting(name);
  assert.ok(setting !== undefined, name);
  const outcome = parseSetting(setting, text);
  return outcome.ok ? outcome.value : null;
}

function refusalOf(name: string, text: string): string {
  const setting = topicSetting(name) ?? brokerSetting(name);
  assert.ok(setting !== undefined, name);
  const outcome = parseSetting(setting, text);
  assert.ok(!outcome.ok, `${name}=${text} should have been refused`);
  return outcome.message;
}

Deno.test("Every default passes its own setting's check and survives being written and read", () => {
  for (const setting of allSettings) {
    const text = formatSetting(setting);
    if (text === null) continue;
    assert.deepEqual(parseSetting(setting, text), { ok: true, value: setting.defaultValue }, setting.name);
  }
});

Deno.test("Every setting has a sentence of documentation", () => {
  for (const { name, doc } of allSettings) assert.match(doc, /^[A-Z].*\.$|^[a-z][a-zA-Z.]* .*\.$/, name);
});

Deno.test("Every broker synonym of a topic setting exists and has the same type, or an int where a unit differs", () => {
  for (const [name, synonyms] of Object.entries(brokerSynonyms)) {
    for (const synonym of synonyms) {
      const setting = brokerSetting(synonym.name);
      assert.ok(setting !== undefined, synonym.name);
      const topicType = topicSetting(name)?.type;
      assert.equal(setting.type, synonym.factor === 1 ? topicType : "int", synonym.name);
    }
  }
});

Deno.test("A topic's default is the default of the broker setting that it falls back to", () => {
  for (const [name, synonyms] of Object.entries(brokerSynonyms)) {
    const first = synonyms.find((synonym) => brokerSetting(synonym.name)?.defaultValue !== null);
    assert.ok(first !== undefined, name);
    const value = brokerSetting(first.name)?.defaultValue;
    const inTopicUnits = typeof value === "number" ? value * first.factor : value;
    assert.deepEqual(inTopicUnits, topicSetting(name)?.defaultValue, name);
  }
});

Deno.test("retention.ms accepts no value below -1, while retention.bytes does", () => {
  assert.equal(parsed("retention.ms", "-1"), -1);
  assert.equal(parsed("retention.bytes", "-1"), -1);
  assert.match(refusalOf("retention.ms", "-2"), /retention\.ms.*"-2".*at least -1/);
  assert.equal(parsed("retention.bytes", "-2"), -2);
});

Deno.test("The minimum of segment.ms is 1, and that of segment.bytes is 14", () => {
  assert.equal(parsed("segment.ms", "1"), 1);
  assert.equal(parsed("segment.bytes", "14"), 14);
  refusalOf("segment.ms", "0");
  refusalOf("segment.bytes", "13");
});

Deno.test("Integer settings reject values that are not decimal integers or overflow their type", () => {
  for (const text of ["", "1.5", "0x10", "ten", "1e3", "9223372036854775808"]) refusalOf("retention.ms", text);
  refusalOf("max.message.bytes", "2147483648");
  assert.equal(parsed("max.message.bytes", "2147483647"), 2147483647);
  assert.equal(parsed("retention.ms", " 1000 "), 1000);
  assert.equal(parsed("retention.ms", "+5"), 5);
});

Deno.test("A setting of Long.MAX_VALUE parses as NO_LIMIT_LONG, and is formatted exactly", () => {
  const setting = topicSettings["flush.messages"];
  assert.equal(parsed("flush.messages", "9223372036854775807"), NO_LIMIT_LONG);
  assert.equal(formatSetting(setting, NO_LIMIT_LONG), "9223372036854775807");
});

Deno.test("Boolean settings accept only true and false, ignoring case", () => {
  assert.equal(parsed("preallocate", "TRUE"), true);
  assert.equal(parsed("preallocate", "false"), false);
  refusalOf("preallocate", "yes");
});

Deno.test("cleanup.policy is a list of known words and may be empty", () => {
  assert.deepEqual(parsed("cleanup.policy", "compact, delete"), ["compact", "delete"]);
  assert.deepEqual(parsed("cleanup.policy", ""), []);
  assert.deepEqual(parsed("cleanup.policy", "compact,compact"), ["compact"]);
  refusalOf("cleanup.policy", "shrink");
});

Deno.test("An unsupported setting accepts only its default value", () => {
  assert.equal(parsed("transaction.two.phase.commit.enable", "false"), false);
  assert.match(refusalOf("transaction.two.phase.commit.enable", "true"), /cannot be set/);
});

Deno.test("The listeners setting accepts only entries of the form NAME://HOST:PORT", () => {
  assert.deepEqual(parsed("listeners", "PLAINTEXT://:9092,IN://[::1]:9093"), ["PLAINTEXT://:9092", "IN://[::1]:9093"]);
  refusalOf("listeners", "localhost:9092");
});

Deno.test("Settings accept YAML numbers, lists and booleans, but no mappings or null", () => {
  const retention = brokerSettings["log.retention.ms"];
  assert.deepEqual(parseSettingValue(retention, 1000), { ok: true, value: 1000 });
  assert.deepEqual(parseSettingValue(brokerSettings["log.cleanup.policy"], ["compact"]), {
    ok: true,
    value: ["compact"],
  });
  assert.deepEqual(parseSettingValue(brokerSettings["auto.create.topics.enable"], false), { ok: true, value: false });
  assert.equal(parseSettingValue(retention, { ms: 5 }).ok, false);
  assert.equal(parseSettingValue(retention, null).ok, false);
});

Deno.test("The error for an unknown setting suggests a similar name, or names the unsupported feature", () => {
  assert.match(explainUnknownBrokerSetting("log.retention.msec"), /did you mean log\.retention\.ms\?/);
  assert.match(explainUnknownBrokerSetting("remote.log.reader.threads"), /tiered storage/);
  assert.match(explainUnknownTopicSetting("retention.mss"), /did you mean retention\.ms\?/);
  assert.equal(explainUnknownBrokerSetting("zzzzzz"), "unknown setting zzzzzz");
  assert.equal(nearestName("a".repeat(100000), ["num.partitions"]), null);
});

/** Settings whose type or default is another one than Kafka's on purpose: Kafka's value, and why. */
const others: Readonly<Record<string, string>> = {
  "broker.session.timeout.ms": "9000: a volume takes longer than a quorum",
  "listeners": "PLAINTEXT://:9092: by default nobody else can connect",
  "log.dir": "/tmp/kafka-logs: that is gone after a restart of the machine",
  "metric.reporters": "a Java class",
  "node.id": "none: it is taken from the host's name",
  "process.roles": "none: the subcommand says it",
  "replica.selector.class": "string: it names a class",
  "sasl.enabled.mechanisms": "GSSAPI: kaas does not have Kerberos",
};

const tables = { topic: topicSettings, broker: brokerSettings, group: groupSettings };

function settingOf({ scope, name }: SettingFact): Setting | undefined {
  return (tables[scope] as Record<string, Setting>)[name];
}

Deno.test("Every Kafka setting has Kafka's type and default, is a listed exception, or is reported as unsupported", () => {
  for (const fact of settingFacts()) {
    const { scope, name, type, defaultText, isInternal } = fact;
    const setting = settingOf(fact);
    if (setting === undefined) {
      assert.equal(scope, "broker", `${scope} setting ${name} is not known`);
      // The providers are applied before the settings are parsed.
      if (isInternal || isProviderSetting(name)) continue;
      assert.match(explainUnknownBrokerSetting(name), /kaas does not have/, name);
    } else if (scope !== "group" && !(name in others)) {
      const text = formatSetting(setting);
      assert.deepEqual([setting.type, defaultText === null ? text || null : text], [type, defaultText], name);
    }
  }
});

Deno.test("A setting that Kafka describes only while it is set is not listed, and neither is a topic setting that Kafka lacks", () => {
  const facts = settingFacts();
  for (const fact of facts) {
    assert.equal(
      settingOf(fact)?.visibility === "listed",
      settingOf(fact) !== undefined && !fact.isInternal,
      fact.name,
    );
  }
  for (const { name, visibility } of Object.values<Setting>(topicSettings)) {
    const isKafkas = facts.some((fact) => fact.scope === "topic" && fact.name === name);
    assert.ok(isKafkas || (name.startsWith("confluent.") && visibility === "unlisted"), name);
  }
});

Deno.test("Every number that Kafka accepts for a setting is accepted, except for those that settings.md lists", () => {
  const refusing = settingFacts().filter((fact) =>
    settingOf(fact) !== undefined && fact.accepted.some((value) => !accepts(fact, value))
  );
  const table = readSource("docs/reference/settings.md").split("### Bounds")[1].split("\n## ")[0];
  const listed = [...table.matchAll(/^\| (`.*?) \|/gm)].flatMap(([, cell]) => cell.replaceAll("`", "").split(", "));
  assert.deepEqual(refusing.map(({ name }) => name), listed);
});

Deno.test("Every number that Kafka's definition of a setting refuses is refused, except for small segments", () => {
  const accepting = settingFacts().filter((fact) =>
    settingOf(fact) !== undefined && fact.refused.some((value) => accepts(fact, value))
  );
  assert.deepEqual(accepting.map(({ name }) => name), ["segment.bytes", "log.segment.bytes"]);
});

/** Gives a value to a setting in the way that a user does. */
function accepts({ scope, name }: SettingFact, value: string): boolean {
  switch (scope) {
    case "broker":
      return checkSettings({ flags: {}, set: [`${name}=${value}`], environment: {} }).length === 0;
    case "topic":
      return !isRefusal(parseOverrides([[name, value]]));
    case "group":
      return !isRefusal(alterGroup(BrokerConfig.of(), new Map(), { kind: "replace", entries: [{ name, value }] }));
  }
}
