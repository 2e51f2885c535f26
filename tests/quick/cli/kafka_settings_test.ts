/** Files and variables that were written for Apache Kafka. */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import type { StartSettings } from "../../../cli/broker_settings.ts";
import type { CommandContext } from "../../../cli/command_context.ts";
import { warnOfLostRecords } from "../../../cli/kafka/image_volumes.ts";
import { gatherSettings } from "../../../cli/start_options.ts";
import { UsageError } from "../../../lib/base/command_errors.ts";
import { listenerSecurities, ListenerSecurity } from "../../../lib/config/listener_security.ts";
import { isProperties, parseProperties } from "../../../lib/config/properties.ts";
import { planListeners } from "../../../lib/network/server/listener_plan.ts";
import { jaasOptions } from "../../../lib/security/sasl/jaas.ts";

type Texts = Readonly<Record<string, string>>;

function gather(flags: Record<string, unknown>, environment: Texts, files: Texts = {}, volumes: string[] = []) {
  // The image has the folders of all volumes, and `files` names what else there is.
  const paths = ["/", "/tmp", "/var/lib/kafka/data", "/data", "/bitnami/kafka", ...volumes, ...Object.keys(files)];
  const isUnder = (path: string, folder: string) => `${path}/`.startsWith(folder.replace(/\/?$/, "/"));
  const deviceOf = (path: string) =>
    Promise.resolve(
      paths.some((one) => isUnder(one, path)) ? volumes.findLastIndex((one) => isUnder(path, one)) : null,
    );
  const readTextFile = (path: string) => {
    const text = Object.entries(files).find(([name]) => resolve(name) === resolve(path))?.[1];
    return text === undefined ? Promise.reject(new Deno.errors.NotFound(path)) : Promise.resolve(text);
  };
  return gatherSettings(flags, { environment, readTextFile, deviceOf } as CommandContext);
}

const fromFile = (text: string, environment: Texts = {}) =>
  gather({ config: "f.yaml" }, environment, { "f.yaml": text });
const inImage = (environment: Texts, files?: Texts, volumes?: string[]) =>
  gather({ container: true }, environment, files, volumes);

/** Each listener as `bound > advertised`. */
function addresses({ config }: StartSettings): string {
  const plan = planListeners(config, "host");
  assert.ok(Array.isArray(plan));
  return plan.map((one) => `${one.hostname}:${one.port} > ${one.advertisedHost}:${one.advertisedPort ?? one.port}`)
    .join();
}

async function problemsOf(gathering: Promise<unknown>): Promise<readonly string[]> {
  const error = await gathering.catch((error) => error);
  assert.ok(error instanceof UsageError, "expected problems");
  return error.lines;
}

Deno.test("A .properties file is parsed by the rules of java.util.Properties", () => {
  const text = "\uFEFF! x\r\n# y\\\n a = 1 \nb:2\nc 3\nd=x,\\\n   y\ne=C:\\\\\nf\\=g=\\u00e4=#\nh\na=4\ni=\\";
  assert.deepEqual(
    Array.from(parseProperties(text), ([name, { value, line }]) => `${line} ${name} ${value}`),
    ["11 a 4", "4 b 2", "5 c 3", "6 d x,y", "8 e C:\\", "9 f=g ä=#", "10 h ", "12 i "],
  );
  assert.ok(isProperties(text));
  for (const yaml of ["listen: A=h:1", "a : 1", "---\na: 1", "- a", "{a: 1}", ""]) assert.ok(!isProperties(yaml), yaml);
});

const common =
  `num.network.threads=3 num.io.threads=8 socket.send.buffer.bytes=102400 socket.receive.buffer.bytes=102400
  socket.request.max.bytes=104857600 log.dirs=/logs num.partitions=2 num.recovery.threads.per.data.dir=1
  offsets.topic.replication.factor=1 transaction.state.log.replication.factor=1 transaction.state.log.min.isr=1
  log.retention.hours=168 log.segment.bytes=1073741824 log.retention.check.interval.ms=300000`;
const zooKeeper = "broker.id=1 zookeeper.connect=localhost:2181 zookeeper.connection.timeout.ms=18000";
const kraft = `process.roles=broker,controller node.id=1 listeners=PLAINTEXT://:9092,CONTROLLER://:9093
  advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093 controller.listener.names=CONTROLLER
  inter.broker.listener.name=PLAINTEXT listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL`;
const shares = "share.coordinator.state.topic.replication.factor=1 share.coordinator.state.topic.min.isr=1";

for (
  const [version, own, expected] of [
    ["0.10", `${zooKeeper} port=9192 advertised.host.name=k`, ":9192 > k:9192"],
    [
      "2.8",
      `${zooKeeper} inter.broker.protocol.version=2.8 log.message.format.version=2.8`,
      "localhost:9092 > localhost:9092",
    ],
    ["3.9", `${kraft} controller.quorum.voters=1@localhost:9093`, ":9092 > localhost:9092"],
    ["4", `${kraft} ${shares} controller.quorum.bootstrap.servers=localhost:9093`, ":9092 > localhost:9092"],
  ]
) {
  Deno.test(`A server.properties for Kafka ${version} is accepted, and what is not used is explained`, async () => {
    const settings = await fromFile(`${own} ${common}`.replace(/\s+/g, "\n"));
    assert.equal(addresses(settings), expected);
    assert.deepEqual([settings.dataFolder, settings.config.get("node.id")], ["/logs", 1]);
    assert.deepEqual(settings.ignored.filter(({ reason }) => /^unknown setting(,|$)/.test(reason)), []);
  });
}

Deno.test("A misspelled property is reported with its line, and all wrong values at once", async () => {
  assert.deepEqual(await problemsOf(fromFile("\nnum.partitons=2")), [
    "f.yaml:2: num.partitons: unknown setting, did you mean num.partitions?",
  ]);
  const problems = await problemsOf(fromFile("num.partitions=0\nlog.roll.ms=x\n\nlog.dirs=/a,/a/b"));
  assert.deepEqual(problems.map((problem) => problem.split(" ")[0]), ["f.yaml:1:", "f.yaml:2:", "f.yaml:4:"]);
});

Deno.test("KAAS_* overrides KAFKA_*, which overrides server.properties, then the image's defaults", async () => {
  const settings = await inImage(
    {
      KAAS_NUM_PARTITIONS: "2",
      KAFKA_NUM_PARTITIONS: "3",
      KAFKA_LOG_ROLL_MS: "5",
      KAFKA_NUM_IO_THREADS: "1",
      KAFKA_HEAP_OPTS: "-Xmx1g",
    },
    { "/mnt/shared/config/server.properties": "log.roll.ms=6\nlog.dir=/logs" },
  );
  const { config, dataFolder, kafkaVariables } = settings;
  assert.deepEqual([config.get("num.partitions"), config.get("log.roll.ms"), dataFolder], [2, 5, "/logs"]);
  assert.deepEqual(kafkaVariables, {
    used: ["KAFKA_LOG_ROLL_MS"],
    unused: ["KAFKA_HEAP_OPTS", "KAFKA_NUM_IO_THREADS", "KAFKA_NUM_PARTITIONS"],
  });
});

Deno.test("KAFKA_* variables of Kubernetes Services and of Kafka clients are ignored", async () => {
  const settings = await inImage({
    KAFKA_PORT: "tcp://10.0.0.1:1",
    KAFKA_PORT_1_TCP_PORT: "1",
    KAFKA_SERVICE_HOST: "h",
    KAFKA_DATA: "/x",
    KAFKA_LOG_LEVEL: "loud",
    KAFKA_SASL_USERNAME: "u",
    KAFKA_SECURITY_PROTOCOL: "SSL",
    KAFKA_NODE_ID: "",
  });
  assert.deepEqual([addresses(settings), settings.dataFolder], [":9092 > localhost:9092", "/data"]);
  assert.equal(settings.ignored.length, 4);
});

Deno.test("Without KAFKA_LISTENERS, a broker listens on the ports that it advertises", async () => {
  const settings = await inImage({ KAFKA_ADVERTISED_LISTENERS: "A://k:1,B://[::1]:2,C://:3" });
  assert.equal(addresses(settings), ":1 > k:1,:2 > ::1:2,:3 > host:3");
});

Deno.test("A security setting that kaas cannot enforce stops the start, and its value is not shown", async () => {
  for (
    const name of ["ssl.engine.factory.class", "listener.name.in.sasl.jaas.confg", "config.providers.a.param.other"]
  ) {
    const problems = await problemsOf(fromFile(`listeners=SASL_PLAINTEXT://:1\n${name}=hidden`));
    assert.ok(problems.some((problem) => problem.startsWith(`f.yaml:2: ${name}`)), name);
    assert.doesNotMatch(problems.join(), /hidden/);
  }
  await problemsOf(inImage({ KAFKA_AUTHORIZER_CLASS_NAME: "org.example.Own" }));
  await problemsOf(inImage({ KAFKA_PRINCIPAL_BUILDER_CLASS: "org.example.Own" }));
});

Deno.test("Unused KAFKA_* security variables that enforce nothing are ignored, and do not fail startup", async () => {
  const { ignored } = await inImage({
    KAFKA_LISTENERS: "SSL://:1",
    KAFKA_SSL_KEYSTORE_FILENAME: "store.jks",
    KAFKA_SECURITY_PROTOCOL: "SSL",
    KAFKA_SSL_SECURE_RANDOM_IMPLEMENTATION: "SHA1PRNG",
    KAFKA_PRINCIPAL_BUILDER_CLASS: "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
  });
  assert.equal(ignored.length, 2);
});

Deno.test("Settings without effect in Kafka, or that only tune it, do not stop the start", async () => {
  const tls = { KAFKA_LISTENERS: "SSL://:1", KAFKA_SSL_KEYSTORE_FILENAME: "store.jks" };
  const environments: Texts[] = [
    { KAFKA_REPLICA_SELECTOR_CLASS: "org.apache.kafka.common.replica.RackAwareReplicaSelector" },
    { ...tls, KAFKA_SSL_ENABLED_MECHANISMS: "PLAIN,SSL" },
    { ...tls, KAFKA_SSL_KEYSTORE_PATH: "/store", KAFKA_SSL_DEBUG: "true" },
    { ...tls, KAFKA_SSL_CLIENT_AUTH: "none", KAFKA_SSL_CLIENTAUTH: "none" },
    { KAFKA_LISTENER: "PLAINTEXT://:1", KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://k:1" },
    { KAFKA_SSL_KEYSTORE_CREDENTIALS: "missing" },
    { KAFKA_SSL_KEYSTORE_CREDENTIALS: "missing", KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: "PLAINTEXT:PLAINTEXT,SSL:SSL" },
  ];
  for (const environment of environments) await inImage(environment);
  await problemsOf(inImage({ ...tls, KAFKA_SSL_CLIENTAUTH: "required" }));
  await problemsOf(inImage({ KAFKA_LISTENER: "SASL_SSL://:1" }));
});

Deno.test("The image uses a volume mounted at another Kafka image's data path, and rejects ambiguity", async () => {
  const confluent = "/var/lib/kafka/data";
  const cases: [volumes: string[], environment: Texts, cluster: string, outcome: string | RegExp][] = [
    [[], {}, "", "/data"],
    [["/tmp"], {}, "", "/data"],
    [[confluent], {}, "", confluent],
    [["/var/lib/kafka"], {}, "", confluent],
    [["/tmp/kraft-combined-logs"], {}, "", "/tmp/kraft-combined-logs"],
    [["/tmp/kafka-logs"], {}, "", "/tmp/kafka-logs"],
    [["/bitnami/kafka"], {}, "", "/bitnami/kafka/data"],
    [["/kafka"], {}, "", "/kafka/kafka-logs"],
    [[confluent, "/bitnami"], {}, "", /could be .* or /],
    [[confluent, "/bitnami"], {}, confluent, confluent],
    [[confluent], {}, "/data", /could be \/data \(has a cluster\) or/],
    [[confluent], { KAFKA_LOG_DIRS: "/data" }, "/data", "/data"],
    [[confluent], { KAFKA_LOG_DIRS: `${confluent}/new` }, "", `${confluent}/new`],
    [[confluent], { KAFKA_LOG_DIRS: "/tmp/kraft-combined-logs" }, "", /not on a mounted volume/],
    [[], { KAFKA_LOG_DIRS: "/tmp/kraft-combined-logs" }, "", "/tmp/kraft-combined-logs"],
  ];
  for (const [volumes, environment, cluster, outcome] of cases) {
    const gathering = inImage(environment, { [`${cluster}/__cluster`]: "" }, ["/data", ...volumes]);
    if (typeof outcome === "string") assert.equal((await gathering).dataFolder, outcome, volumes.join());
    else assert.match((await problemsOf(gathering)).join(), outcome);
  }
});

Deno.test("The image finds key stores, passwords and PLAIN users where Kafka's image does", async () => {
  const environment = {
    KAFKA_LISTENERS: "SSL-IN://:1,SASL_OUT://:2,CONTROLLER://:3",
    KAFKA_CONTROLLER_LISTENER_NAMES: "CONTROLLER",
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: "SSL-IN:SSL,SASL_OUT:SASL_SSL,CONTROLLER:SASL_PLAINTEXT",
    KAFKA_LISTENER_NAME_SASL__OUT_SASL_ENABLED_MECHANISMS: "PLAIN",
    KAFKA_LISTENER_NAME_CONTROLLER_SASL_ENABLED_MECHANISMS: "PLAIN",
    KAFKA_SSL_KEYSTORE_FILENAME: "store.p12",
    KAFKA_SSL_KEYSTORE_CREDENTIALS: "word",
    KAFKA_OPTS: "-Xmx1g -Djava.security.auth.login.config=/jaas",
  };
  const { config, ignored } = await inImage(environment, {
    "/etc/kafka/secrets/word": "secret\n",
    "/jaas": `Client { a.PlainLoginModule required user_x="1"; };
      KafkaServer { a.PlainLoginModule required // user_y="2"
        /* user_z="3" */ user_ann = "a//;}"; };`,
  });
  assert.deepEqual(ignored, []);
  assert.equal(config.get("ssl.keystore.location"), "/etc/kafka/secrets/store.p12");
  assert.equal(config.get("ssl.keystore.password"), "secret");
  assert.equal(config.get("sasl.jaas.config"), 'a.PlainLoginModule required user_ann="a//;}";');
  assert.deepEqual(new ListenerSecurity(config, "SASL_OUT").mechanisms, ["PLAIN"]);
  assert.match((await problemsOf(inImage(environment))).join(), /CREDENTIALS: cannot read \/etc\/kafka\/secrets\/word/);
});

Deno.test("A password file that is missing is named, also if only a mounted file asks for TLS", async () => {
  const files = { "/mnt/shared/config/server.properties": "listeners=SSL://:1\nssl.keystore.location=/store.jks" };
  const problems = await problemsOf(inImage({ KAFKA_SSL_KEYSTORE_CREDENTIALS: "word" }, files));
  assert.match(problems.join(), /CREDENTIALS: cannot read \/etc\/kafka\/secrets\/word/);
});

Deno.test("A listener's own section of a JAAS file replaces the common one", async () => {
  const { config } = await inImage({
    KAFKA_LISTENERS: "A://:1,B://:2,C://:3",
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,C:SASL_PLAINTEXT",
    KAFKA_SASL_ENABLED_MECHANISMS: "PLAIN",
    KAFKA_OPTS: "-Djava.security.auth.login.config=/jaas",
  }, {
    "/jaas": `b.KafkaServer { a.PlainLoginModule required user_ann="1"; };
      KafkaServer { a.PlainLoginModule required user_admin="2"; };
      c.KafkaServer { a.ScramLoginModule required; };`,
  });
  const usersOf = (listener: string) =>
    jaasOptions(new ListenerSecurity(config, listener).get("sasl.jaas.config", "PLAIN")!).keys().toArray();
  assert.deepEqual(["A", "B", "C"].map(usersOf), [["user_admin"], ["user_ann"], []]);
});

Deno.test("A variable for a key store overrides the file, but KAFKA_LOG_DIR does not override log.dirs", async () => {
  const { config, dataFolder, kafkaVariables } = await gather(
    { container: true, config: "f" },
    { KAFKA_LOG_DIR: "/var/log", KAFKA_SSL_TRUSTSTORE_FILENAME: "new.jks" },
    { f: "log.dirs=/volume\nssl.truststore.location=/old.jks" },
  );
  assert.deepEqual([dataFolder, config.get("ssl.truststore.location")], ["/volume", "/etc/kafka/secrets/new.jks"]);
  assert.deepEqual(kafkaVariables.unused, ["KAFKA_LOG_DIR"]);
  assert.equal((await fromFile("data: /volume", { KAFKA_LOG_DIR: "/var/log" })).dataFolder, "/volume");
  const both = gather({ container: true, config: "f" }, { KAFKA_LOG_DIR: "/variable" }, { f: "log.dir=/file" });
  assert.equal((await both).dataFolder, "/variable");
});

Deno.test("Unsupported limits, misspelled access or retention settings, and ineffective logins fail startup", async () => {
  const names =
    "authoriser.class.name log.retention.hour log.retention.days cleanup.policy quota.producer.default listener.name.a.max.connections listener.security.protocol.maps";
  for (const name of names.split(" ")) {
    assert.match((await problemsOf(fromFile(`${name}=1`))).join(), /cannot enforce|did you mean/, name);
  }
  const sasl = { KAFKA_LISTENERS: "SASL_SSL://:1", KAFKA_SSL_KEYSTORE_LOCATION: "a" };
  const cases = [
    [{ ...sasl, KAFKA_OPTS: "-Djava.security.auth.login.config=/missing" }, /JAAS file must be readable/],
    [{ ...sasl, KAFKA_SSL_CLIENT_AUTH: "required" }, /set listener.name.sasl_ssl.ssl.client.auth/],
    [{ KAFKA_CLIENT_USERS: "a", KAFKA_CLIENT_PASSWORDS: "b" }, /no listener asks for a password/],
    [{ ...sasl, KAFKA_CLIENT_USERS: "a,b", KAFKA_CLIENT_PASSWORDS: "c" }, /one password for each/],
  ] as const;
  for (const [environment, problem] of cases) assert.match((await problemsOf(inImage(environment))).join(), problem);
});

Deno.test("Settings that Kafka has renamed are obeyed", async () => {
  const { config, ignored } = await fromFile(
    "log.message.timestamp.difference.max.ms=5\ndelegation.token.master.key=k",
  );
  assert.deepEqual(
    [config.get("log.message.timestamp.before.max.ms"), config.get("delegation.token.secret.key"), ignored],
    [5, "k", []],
  );
});

Deno.test("The image finds Bitnami's key stores, passwords and data folder, and defaults to mutual TLS", async () => {
  const certs = "/opt/bitnami/kafka/config/certs";
  const environment = {
    KAFKA_CFG_LISTENERS: "SSL://:1,SASL_SSL://:2",
    KAFKA_LISTENERS: "PLAINTEXT://:3",
    KAFKA_CERTIFICATE_PASSWORD_FILE: "/word",
    KAFKA_INTER_BROKER_USER: "root",
    KAFKA_INTER_BROKER_PASSWORD: 'a"b',
  };
  const files = {
    "/word": "secret\n",
    [`${certs}/kafka.keystore.jks`]: "",
    [`${certs}/kafka.truststore.jks`]: "",
  };
  const { config, ignored, dataFolder } = await inImage(environment, files, ["/bitnami"]);
  assert.deepEqual([ignored, dataFolder], [[], "/bitnami/kafka/data"]);
  assert.deepEqual(
    [config.get("ssl.keystore.location"), config.get("ssl.truststore.password")],
    [`${certs}/kafka.keystore.jks`, "secret"],
  );
  assert.equal(jaasOptions(config.get("sasl.users")!).get("user_root"), 'a"b');
  const asked = async (more: Texts) =>
    listenerSecurities((await inImage({ ...environment, ...more }, files)).config).map((one) => one.clientAuth).join();
  assert.equal(await asked({}), "required,none");
  assert.equal(await asked({ KAFKA_TLS_CLIENT_AUTH: "required", KAFKA_TLS_SSL_CLIENT_AUTH: "none" }), "none,required");
});

const providers = [
  "config.providers=env,file,dir",
  ...Object.entries({ env: "EnvVar", file: "File", dir: "Directory" })
    .map(([name, kind]) =>
      `config.providers.${name}.class=org.apache.kafka.common.config.provider.${kind}ConfigProvider`
    ),
];

Deno.test("config.providers resolves env, file and directory placeholders", async () => {
  const lines = [
    "ssl.keystore.password=${env:STOREPASS}",
    "num.partitions=${file:/s/all:count}",
    'sasl.jaas.config=M required user_a="${dir:/s:a}";',
    "ssl.principal.mapping.rules=RULE:(?<n>.*)/${n}/",
  ];
  const files = { f: [...providers, ...lines].join("\n"), "/s/all": "count=7", "/s/a": "$&${x}" };
  const { config, ignored } = await gather({ config: "f" }, { STOREPASS: "secret" }, files);
  assert.deepEqual([config.get("ssl.keystore.password"), config.get("num.partitions"), ignored], ["secret", 7, []]);
  assert.equal(config.get("sasl.jaas.config"), 'M required user_a="$&${x}";');
});

Deno.test("An unresolved placeholder in a JAAS password fails startup", async () => {
  const cases = [
    ["${env:PW}", [], /\$\{env:PW\} is not resolved; replace it/],
    ["${hidden}", providers, /\$\{…\} is not resolved/],
    ["${env:OTHER}", providers, /not set/],
    ["${file:/none:a}", providers, /cannot be read/],
    ["${env:PW}", [...providers, "config.providers.env.param.allowlist.pattern=P"], /excludes/],
    ["${dir:/s:../secret}", [...providers, "config.providers.dir.param.allowed.paths=/s"], /excludes/],
    ["${env:PW}", [...providers, "config.providers.env.class=com.example.Vault"], /must be Kafka's/],
  ] as const;
  for (const [placeholder, more, problem] of cases) {
    const text = [`sasl.jaas.config=M required user_admin="${placeholder}";`, ...more].join("\n");
    assert.match((await problemsOf(fromFile(text, { PW: "x" }))).join(), problem);
  }
  await problemsOf(
    gather(
      {},
      { KAFKA_OPTS: "-Djava.security.auth.login.config=/j" },
      { "/j": 'KafkaServer { a.PlainLoginModule required user_a="${pw}"; };' },
    ),
  );
});

Deno.test("--secure makes every listener SASL_SSL, and rejects conflicting settings", async () => {
  const { config } = await gather(
    { secure: true, listen: ["localhost:1", "OUTER=:2"], set: ["super.users=User:b"] },
    {},
  );
  assert.deepEqual(listenerSecurities(config).map(({ protocol }) => protocol), ["SASL_SSL", "SASL_SSL"]);
  assert.equal(config.get("super.users"), "User:admin;User:b");
  for (
    const setting of [
      "listeners=SASL_PLAINTEXT://:1",
      "listeners=SSL://:1",
      "authorizer.class.name=",
      "listener.security.protocol.map=PLAINTEXT:PLAINTEXT",
    ]
  ) {
    assert.match((await problemsOf(gather({ secure: true, set: [setting] }, {}))).join(), /--secure/);
  }
});

Deno.test("Without config.providers, a password that resembles a placeholder is taken literally", async () => {
  const { config } = await fromFile("ssl.keystore.password=x${a:b}");
  assert.equal(config.get("ssl.keystore.password"), "x${a:b}");
  await problemsOf(fromFile(["ssl.keystore.password=${a:b}", ...providers].join("\n")));
});

Deno.test("Kafka's stock settings of the share coordinator are accepted in YAML", async () => {
  const { config } = await fromFile(
    "share.coordinator.state.topic.replication.factor: 1\nshare.coordinator.state.topic.min.isr: 1",
  );
  assert.equal(config.get("share.coordinator.state.topic.replication.factor"), 1);
});

Deno.test("A container warns of a data folder without a volume, and of a new cluster in /data", async () => {
  const warningsFor = async (folder: string, isNewCluster: boolean) => {
    const warnings: string[] = [];
    const deviceOf = (path: string) => Promise.resolve(["/data", "/mounted"].indexOf(path));
    await warnOfLostRecords({ deviceOf }, { warn: (message) => warnings.push(message) }, [folder], isNewCluster);
    return warnings.join();
  };
  assert.match(await warningsFor("/tmp/logs", false), /lost with the container/);
  assert.match(await warningsFor("/data", true), /only if you have mounted/);
  assert.deepEqual([await warningsFor("/data", false), await warningsFor("/mounted", true)], ["", ""]);
});

Deno.test("Outside a container, KAFKA_* variables count only beside one that only a broker has", async () => {
  const ofApplication = { KAFKA_ACKS: "all", KAFKA_COMPRESSION_TYPE: "snappy", KAFKA_SSL_KEYSTORE_FILENAME: "app.jks" };
  const alone = await gather({}, ofApplication);
  assert.equal(alone.config.get("compression.type"), "producer");
  assert.deepEqual([alone.ignored, alone.kafkaVariables], [[], { used: [], unused: Object.keys(ofApplication) }]);
  await gather({}, { KAFKA_COMPRESSION_TYPE: "none", KAFKA_CLIENT_USERS: "app", KAFKA_CREATE_TOPICS: "true" });

  const snappy = { KAFKA_COMPRESSION_TYPE: "snappy" };
  for (
    const gathering of [
      inImage(snappy),
      gather({ kubernetes: true }, snappy),
      gather({}, { ...snappy, KAFKA_LISTENERS: "PLAINTEXT://:9092" }),
      gather({}, { ...snappy, KAFKA_LOG_RETENTION_MS: "-1" }),
      gather({}, { ...snappy, KAFKA_CLUSTER_CREATE_ENABLE: "false" }),
    ]
  ) assert.equal((await gathering).config.get("compression.type"), "snappy");
});

Deno.test("KAFKA_CREATE_TOPICS is read with its separator, and an invalid entry stops the start", async () => {
  const { topics, ignored } = await inImage({
    KAFKA_CREATE_TOPICS: "a:3:1\nb:1:2:compact,delete --config=retention.ms=5\n",
    KAFKA_CREATE_TOPICS_SEPARATOR: "$'\\n'",
  });
  assert.deepEqual(ignored, []);
  assert.deepEqual(
    topics.map((one) => [one.name, one.numPartitions, one.replicationFactor, ...one.configs.map(({ value }) => value)]),
    [["a", 3, 1], ["b", 1, 2, "compact,delete", "5"]],
  );
  assert.equal((await problemsOf(inImage({ KAFKA_CREATE_TOPICS: "a,b:0:1,c/d:1:1,e:1:1:compress,f:1:1" }))).length, 4);
});
