import assert from "node:assert/strict";
import { isSettingVariable, resolveSettings, type SettingSources } from "../../../cli/broker_settings.ts";
import { readConfigFile } from "../../../cli/config_file.ts";

type Given = { [K in keyof SettingSources]?: SettingSources[K] } & { yaml?: string };

function resolve({ yaml, ...sources }: Given) {
  const file = yaml === undefined ? null : readConfigFile("kaas.yaml", yaml);
  return resolveSettings({ flags: {}, set: [], environment: {}, file, ...sources });
}

function settingsOf(given: Given) {
  const settings = resolve(given);
  if ("problems" in settings) throw new Error(settings.problems.join("\n"));
  return settings;
}

function problemsOf(given: Given): string[] {
  const settings = resolve(given);
  assert.ok("problems" in settings, "expected problems, there were none");
  return settings.problems;
}

Deno.test("By default, a broker listens on localhost:9092 and keeps its data in ./data", () => {
  const { config, dataFolder, logLevel, logFormat } = settingsOf({});
  assert.deepEqual(config.get("listeners"), ["PLAINTEXT://localhost:9092"]);
  assert.equal(dataFolder, "data");
  assert.equal(logLevel, "info");
  assert.equal(logFormat, null);
});

Deno.test("A flag overrides the environment, which overrides the config file, which overrides the default", () => {
  const name = "message.max.bytes";
  const yaml = `${name}: 3\nlog.retention.ms: 30\nnum.partitions: 4`;
  const environment = { KAAS_MESSAGE_MAX_BYTES: "2", KAAS_LOG_RETENTION_MS: "20" };
  const { config } = settingsOf({ set: [`${name}=1`], environment, yaml });
  assert.equal(config.get(name), 1);
  assert.equal(config.get("log.retention.ms"), 20);
  assert.equal(config.get("num.partitions"), 4);
  assert.equal(config.get("default.replication.factor"), 1);
});

Deno.test("Flags, environment and file keep their precedence across synonyms, such as log.dir and log.dirs", () => {
  assert.equal(settingsOf({ environment: { KAAS_LOG_DIR: "/env" }, yaml: "log.dirs: /file" }).dataFolder, "/env");
  assert.equal(settingsOf({ flags: { data: ["/flag"] }, environment: { KAAS_LOG_DIRS: "/env" } }).dataFolder, "/flag");
  assert.equal(settingsOf({ yaml: "log.dirs: /dirs\nlog.dir: /dir" }).dataFolder, "/dirs");
  assert.equal(settingsOf({ yaml: "data: /data" }).dataFolder, "/data");
  assert.equal(settingsOf({ set: ["broker.id=7"], yaml: "node.id: 3" }).config.get("node.id"), 7);
  assert.equal(settingsOf({ set: ["broker.id=-1"], yaml: "node.id: 3" }).config.get("node.id"), 3);
});

Deno.test("A YAML config file accepts dotted, nested and dashed setting names", () => {
  for (const yaml of ["log.retention.ms: 1000", "log:\n  retention: {ms: 1000}", "log-retention-ms: '1000'"]) {
    assert.equal(settingsOf({ yaml }).config.get("log.retention.ms"), 1000, yaml);
  }
  const yaml = "log: {level: warn, format: json, dirs: /d}\nlisten: [A=127.0.0.1:1, B=127.0.0.1:2]\n" +
    "advertise: A=a.example:1,B=b.example:2\nnode-id: 5\nlog.cleanup.policy: [compact, delete]";
  const { config, logLevel, logFormat, dataFolder } = settingsOf({ yaml });
  assert.deepEqual(config.get("listeners"), ["A://127.0.0.1:1", "B://127.0.0.1:2"]);
  assert.deepEqual(config.get("advertised.listeners"), ["A://a.example:1", "B://b.example:2"]);
  assert.deepEqual(config.get("log.cleanup.policy"), ["compact", "delete"]);
  assert.deepEqual([config.get("node.id"), logLevel, logFormat, dataFolder], [5, "warn", "json", "/d"]);
});

Deno.test("Long.MAX_VALUE in a YAML config file is read without rounding", () => {
  const { config } = settingsOf({ yaml: "log.retention.bytes: 9223372036854775807" });
  assert.equal(config.text("log.retention.bytes"), "9223372036854775807");
});

Deno.test("--advertise accepts a port written as BASE+INDEX, and rejects an invalid sum", () => {
  const advertised = (text: string) =>
    settingsOf({ flags: { listen: ["OUT=0.0.0.0:1"], advertise: [text] } }).config.get("advertised.listeners");
  assert.deepEqual(advertised("OUT=node-7:32100+12"), ["OUT://node-7:32112"]);
  assert.deepEqual(advertised("OUT=[fd00::7]:32100+0"), ["OUT://[fd00::7]:32100"]);
  // Kubernetes fills $(HOST_IP) in without brackets.
  assert.deepEqual(advertised("OUT=fd00::7:32100+1"), ["OUT://fd00::7:32101"]);
  for (const text of ["OUT=h:65535+1", "OUT=h:1+", "OUT=h:+1", "OUT=h:1+1+1"]) {
    const problems = problemsOf({ flags: { listen: ["OUT=0.0.0.0:1"], advertise: [text] } });
    assert.match(problems.join(), /--advertise: .* is not accepted|HOST:PORT/, text);
  }
});

Deno.test("Listeners are given with and without names, and an IPv6 address in brackets", () => {
  const flags = { listen: ["[::1]:0", "OUT=0.0.0.0:9093"], advertise: ["OUT=kaas.example:19093"] };
  const { config } = settingsOf({ flags });
  assert.deepEqual(config.get("listeners"), ["PLAINTEXT://[::1]:0", "OUT://0.0.0.0:9093"]);
  assert.deepEqual(settingsOf({ environment: { KAAS_LISTEN: "A=:1,B=:2" } }).config.get("listeners"), [
    "A://:1",
    "B://:2",
  ]);
});

Deno.test("The error for an invalid setting names its source, the given value and the expected value", () => {
  const cases: [Given, RegExp][] = [
    [{ flags: { listen: ["localhost"] } }, /^--listen: "localhost" is not accepted, expected \[NAME=\]HOST:PORT/],
    [{ flags: { listen: ["a:70000"] } }, /^--listen: "a:70000" is not accepted/],
    [{ flags: { "node-id": ["x"] } }, /^--node-id: "x" is not accepted, expected a whole number/],
    [{ flags: { "node-id": ["2147483648"] } }, /^--node-id: .* expected a whole number from 0 to 2147483647$/],
    [
      { flags: { "log-level": ["loud"] } },
      /^--log-level: "loud" is not accepted, expected one of debug, info, warn, error/,
    ],
    [{ set: ["message.max.bytes=x"] }, /^--set message\.max\.bytes: "x" is not accepted, expected a value of type int/],
    [{ set: ["message.max.bytes"] }, /^--set message\.max\.bytes: expected NAME=VALUE/],
    [
      { environment: { KAAS_LOG_ROLL_MS: "0" } },
      /^KAAS_LOG_ROLL_MS: log\.roll\.ms: "0" is not accepted, expected at least 1/,
    ],
    [
      { yaml: "\n\nlog:\n  roll:\n    ms: 0" },
      /^kaas\.yaml:5: log\.roll\.ms: "0" is not accepted, expected at least 1/,
    ],
    [{ yaml: "log.roll.ms: [1, 2]" }, /^kaas\.yaml:1: log\.roll\.ms: "1,2" is not accepted/],
    [{ yaml: "data: [a, b, ./a]" }, /^kaas\.yaml:1: \.\/a is named twice/],
    [{ yaml: "log.dirs: a,b/c,b" }, /^kaas\.yaml:1: b\/c is in b, which is a data folder, too/],
    [{ flags: { data: ["a,b"] } }, /^--data: "a,b" is not accepted, expected the path of a folder, without a comma/],
    [
      { flags: { advertise: ["X=h:1"] } },
      /^--advertise: advertised\.listeners: no listener is named X, expected PLAINTEXT/,
    ],
    [{ flags: { listen: ["a:1", "b:2"] } }, /^--listen: listeners: PLAINTEXT is listed twice/],
    [{ yaml: "listeners: SSL://:9093" }, /^kaas\.yaml:1: listeners: SSL uses SSL and needs ssl.keystore/],
  ];
  for (const [given, expected] of cases) assert.match(problemsOf(given).join("\n"), expected);
});

Deno.test("The error for an unknown setting suggests the closest name, spelled as its source requires", () => {
  assert.match(
    problemsOf({ set: ["log.retention.mss=1"] })[0],
    /^--set log\.retention\.mss: unknown setting, did you mean log\.retention\.ms\?/,
  );
  assert.match(
    problemsOf({ environment: { KAAS_LOG_RETENTON_MS: "1" } })[0],
    /^KAAS_LOG_RETENTON_MS: .*did you mean KAAS_LOG_RETENTION_MS\?/,
  );
  assert.match(
    problemsOf({ yaml: "a: 1\nmesage.max.bytes: 1" })[1],
    /^kaas\.yaml:2: mesage\.max\.bytes: .*did you mean message\.max\.bytes\?/,
  );
  assert.match(problemsOf({ yaml: "lissten: x:1" })[0], /did you mean listen\?/);
  assert.match(problemsOf({ set: ["zookeeper.connect=x"] })[0], /unknown setting: kaas does not have /);
});

Deno.test("Invalid settings in flags, environment and config file are all reported together", () => {
  const problems = problemsOf({
    set: ["a=1", "log.roll.ms=x"],
    environment: { KAAS_NOPE: "1" },
    yaml: "num.partitions: 0",
  });
  assert.equal(problems.length, 4);
});

Deno.test("An invalid value in the config file is an error even if --set overrides it", () => {
  assert.match(problemsOf({ set: ["num.partitions=2"], yaml: "num.partitions: none" })[0], /^kaas\.yaml:1/);
});

Deno.test("A setting given twice in the config file, or in two flags, is an error that says where", () => {
  assert.match(
    problemsOf({ yaml: "log.roll.ms: 1\nlog: {roll: {ms: 2}}" })[0],
    /^kaas\.yaml:2: log\.roll\.ms is already set by kaas\.yaml:1/,
  );
  assert.match(problemsOf({ yaml: "log.roll.ms: 1\nlog.roll.ms: 2" })[0], /^kaas\.yaml:2: /);
  assert.match(
    problemsOf({ flags: { data: ["/a"] }, set: ["log.dirs=/b"] })[0],
    /^--set log\.dirs: log\.dirs is already set by --data/,
  );
});

Deno.test("A config file that is not a YAML map of settings is rejected with the line number", () => {
  assert.match(problemsOf({ yaml: "- a\n- b" })[0], /^kaas\.yaml:1: expected settings as NAME: VALUE/);
  assert.match(problemsOf({ yaml: "a: {b: 1" })[0], /^kaas\.yaml:1: /);
  assert.match(problemsOf({ yaml: "num.partitions:" })[0], /^kaas\.yaml:1: num\.partitions has no value here/);
  assert.match(
    problemsOf({ yaml: "num.partitions: [1, {a: 1}]" })[0],
    /^kaas\.yaml:1: num\.partitions has no value here/,
  );
  for (const yaml of ["", "# nothing\n", "{}\n", "---\n"]) settingsOf({ yaml });
});

Deno.test("Empty KAAS_* variables, and those that Kubernetes sets for Services, are ignored", () => {
  settingsOf({
    environment: {
      KAAS_NUM_PARTITIONS: "",
      KAAS_SERVICE_HOST: "10.0.0.1",
      KAAS_SERVICE_PORT_KAFKA: "9092",
      KAAS_PORT: "tcp://10.0.0.1:9092",
      KAAS_PORT_9092_TCP_ADDR: "10.0.0.1",
      KAAS_BROKER_SERVICE_HOST: "10.0.0.1",
      KAAS_BROKER_PORT_9092_TCP: "tcp://10.0.0.1:9092",
      KAAS_CONFIG: "kaas.yaml",
      KAAS_IMAGE: "kaas:0.1.0",
      PATH: "/bin",
    },
  });
  assert.equal(isSettingVariable("KAAS_LISTENERS"), true);
});

Deno.test("An unknown YAML tag is refused without being quoted, since it may be a password", () => {
  for (const value of ["!Xy7secret", "!secret name", "!a!secret", "!secret [a]"]) {
    assert.deepEqual(problemsOf({ yaml: `num.partitions: 1\nssl.key.password: ${value}` }), [
      "kaas.yaml:2: unknown YAML tag; if the value begins with !, put it in quotes",
    ], value);
  }
  for (const value of ["'!secret'", "!!str '!secret'"]) {
    assert.equal(settingsOf({ yaml: `ssl.key.password: ${value}` }).config.get("ssl.key.password"), "!secret");
  }
});

Deno.test("YAML's << merges maps, whose keys yield to the own and the earlier ones", () => {
  const { settings, problems } = readConfigFile("f", "a: &a {x: 1, y: 1}\nb: {<<: [*a, {y: 2, z: 2}], x: 3}");
  assert.deepEqual(problems, []);
  assert.equal(settings.map(({ name, values }) => `${name}=${values}`).join(" "), "a.x=1 a.y=1 b.x=3 b.y=1 b.z=2");
  assert.match(problemsOf({ yaml: "<<: 1" })[0], /^kaas\.yaml:1: << takes a map/);
  assert.match(problemsOf({ yaml: "a: &a {<<: *a}" })[0], /aliases are used more than 100 times/);
});
