/** Real clients, Kafka's tools and kaas's own client authenticate with every mechanism, at every kind of listener. */

import assert from "node:assert/strict";
import { secureConnector } from "../../../lib/admin/operations/security.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { saslMechanisms } from "../../../lib/config/authentication_settings.ts";
import { Connection } from "../../../lib/network/client/connection.ts";
import {
  describeUserScramCredentialsRequest,
  describeUserScramCredentialsResponse,
} from "../../../lib/protocol/messages/describe_user_scram_credentials.ts";
import { type KafkaTool, tool } from "../../support/clients/kafka_tools.ts";
import { clientCommand, type Part } from "../../support/clients/toolchain.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { type ClientLogin, javaSettings, propertiesOf, protocolOf } from "../../support/security/client_logins.ts";
import type { Pki } from "../../support/security/pki.ts";
import { scram } from "../../support/security/sasl_steps.ts";
import { PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

const clients = [
  "kafka-clients-4.4",
  "kafka-clients-2.0",
  "confluent",
  "franz-go",
  "sarama",
  "kafkajs",
  "platformatic",
  "kafka-python",
] as const;

/** What the OpenID provider tells. Its only client is `service`. */
interface Provider {
  readonly issuer: string;
  readonly token: string;
}

function loginsAt(broker: SecuredBroker, { token }: Provider): ClientLogin[] {
  const [ca, cert, key] = ["ca.crt", "alice.crt", "alice.key"].map((file) => broker.pki.path(file));
  const withSasl = [{ bootstrap: broker.address("SASL_PLAINTEXT") }, { bootstrap: broker.address("SASL_SSL"), ca }];
  return [
    { bootstrap: broker.address("SSL"), ca },
    { bootstrap: broker.address("MUTUAL"), ca, cert, key },
    ...withSasl.flatMap((place) =>
      saslMechanisms.map((mechanism) => ({
        ...place,
        mechanism,
        user: "alice",
        password: mechanism === "OAUTHBEARER" ? token : PASSWORD,
      }))
    ),
  ];
}

/** Java's client 2.0 cannot read PEM. */
function withJavaStores(pki: Pki, login: ClientLogin): Record<string, string> {
  const store = (kind: string, file: string) => ({
    [`ssl.${kind}.type`]: "PKCS12",
    [`ssl.${kind}.location`]: pki.path(file),
    [`ssl.${kind}.password`]: PASSWORD,
  });
  return { ...javaSettings(login), ...store("truststore", "ca.p12"), ...login.cert && store("keystore", "alice.p12") };
}

function librdkafkaSettings(login: ClientLogin, { issuer }: Provider): Record<string, string> {
  const { bootstrap, ca, cert, key = "", mechanism, user = "", password = "" } = login;
  return {
    "bootstrap.servers": bootstrap,
    "security.protocol": protocolOf(login),
    ...ca && { "ssl.ca.location": ca },
    ...cert && { "ssl.certificate.location": cert, "ssl.key.location": key },
    ...mechanism && { "sasl.mechanism": mechanism, "sasl.username": user, "sasl.password": password },
    ...mechanism === "OAUTHBEARER" && {
      "sasl.oauthbearer.method": "oidc",
      "sasl.oauthbearer.client.id": "service",
      "sasl.oauthbearer.client.secret": PASSWORD,
      "sasl.oauthbearer.token.endpoint.url": `${issuer}/token`,
    },
  };
}

async function writeAndRead(part: Part, broker: SecuredBroker, provider: Provider): Promise<void> {
  await broker.admin(`topics create ${part}`);
  const isJava = part.startsWith("kafka-clients");
  const client = ClientProcess.start(part, "127.0.0.1:1")!;
  const roundTrip = async (login: ClientLogin, config?: Record<string, string>) => {
    const prefix = `${login.mechanism} at ${login.bootstrap}`;
    if (config === undefined) await client.start("logIn", { login }).result;
    const { acked: [[, offset]] } = await client.produce({
      topic: part,
      generate: { count: 1, prefix, valueBytes: 70_000 },
      config,
    });
    // Reading logs in the same way, so once is enough.
    if (login !== logins.at(-1)) return;
    const [read] = await client.consumeKeys({ topic: part, from: offset, count: 1, maxWaitMs: 100, config });
    assert.deepEqual(read, { offset, key: `${prefix}-0` });
  };
  const logins = loginsAt(broker, provider);
  try {
    if (part === "confluent") {
      await Promise.all(logins.map((login) => roundTrip(login, librdkafkaSettings(login, provider))));
    } else for (const login of logins) await roundTrip(login, isJava ? withJavaStores(broker.pki, login) : undefined);
    if (!isJava) return;
    const wrong = { ...logins.at(-2)!, password: "wrong" };
    await assert.rejects(roundTrip(wrong, withJavaStores(broker.pki, wrong)), /invalid credentials/);
  } finally {
    await client.close();
  }
}

async function useTools(broker: SecuredBroker): Promise<void> {
  const place = { bootstrap: broker.address("SASL_SSL"), ca: broker.pki.path("ca.crt") };
  const as = (user: string, password = PASSWORD, jaas = "") =>
    broker.pki.write("tool.properties", propertiesOf(javaSettings({ ...place, ...scram(user, password) }, jaas)));
  const use = (name: KafkaTool, file: string, args: string) =>
    tool(name, ["--bootstrap-server", place.bootstrap, "--command-config", file, ...args.split(" ")]);
  await use(
    "kafka-configs",
    as("alice"),
    `--alter --user bob --add-config SCRAM-SHA-512=[iterations=8192,password=${PASSWORD}]`,
  );
  const created = await use("kafka-delegation-tokens", as("bob"), "--create --max-life-time-period -1");
  const [, id, hmac] = /^(\S+) +(\S+) +User:bob/m.exec(created)!;
  broker.secrets.push(hmac);
  const byToken = as(id, hmac, 'tokenauth="true"');
  assert.match(await use("kafka-configs", byToken, "--describe --user bob"), /SCRAM-SHA-512=iterations=8192/);
  assert.equal((await broker.admin(`users list --command-config ${byToken}`, "SASL_SSL")).err, "");
  assert.match(
    await use("kafka-delegation-tokens", as("bob"), `--expire --expiry-time-period -1 --hmac ${hmac}`),
    /Completed/,
  );
}

async function useOwnClient(broker: SecuredBroker, provider: Provider): Promise<void> {
  const { pki } = broker;
  const errorOf = async (listener: string, ...flags: string[]) =>
    (await broker.admin(["topics list", ...flags].join(" "), listener)).err;
  for (const login of loginsAt(broker, provider)) {
    const file = pki.write(
      "client.properties",
      propertiesOf({
        ...withJavaStores(pki, login),
        "sasl.oauthbearer.token.endpoint.url": `${provider.issuer}/token`,
        "sasl.oauthbearer.client.credentials.client.id": "service",
        "sasl.oauthbearer.client.credentials.client.secret": PASSWORD,
      }),
    );
    assert.equal(await errorOf(login.cert ? "MUTUAL" : protocolOf(login), "--command-config", file), "");
  }
  const ca = `--tls-ca ${pki.path("ca.crt")}`;
  const as = (user: string) => `--username ${user} --login-password-file ${pki.path("password")}`;
  assert.equal(
    await errorOf("MUTUAL", ca, "--tls-cert", pki.path("alice.crt"), "--tls-key", pki.path("alice.key")),
    "",
  );
  assert.equal(await errorOf("SASL_SSL", ca, as("alice")), "");
  assert.match(await errorOf("SASL_SSL", ca, as("nobody")), /cannot authenticate.*invalid credentials/);
  assert.match(await errorOf("SASL_SSL", "--tls", as("alice")), /certificate/);
  assert.match(await errorOf("SASL_SSL", ca), /--username/);
  assert.match(await errorOf("SSL"), /--tls/);
}

/** Java's client and kaas's own each use one connection for longer than its session lasts. */
async function reauthenticate(broker: SecuredBroker): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const bootstrap = broker.address("BRIEF");
  const java = stack.adopt(ClientProcess.start("kafka-clients-4.4", bootstrap)!, (client) => client.close());
  const connect = await secureConnector({
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "PLAIN",
    "sasl.username": scram().user,
    "sasl.password": scram().password,
  });
  const options = { clock: systemClock, clientId: "test", connect, negotiatesVersions: true };
  const own = stack.adopt(
    new Connection({ host: "127.0.0.1", port: broker.ports.BRIEF }, options),
    (one) => one.close(),
  );
  await own.ready(30_000);
  const writing = java.write({ topic: "brief", partitions: 1, config: javaSettings({ bootstrap, ...scram() }) });
  await writing.until(() => true);
  await broker.logged(/BRIEF.*SCRAM-SHA-512.*"again":true/);
  await java.stop(writing);
  await own.call(
    describeUserScramCredentialsRequest,
    describeUserScramCredentialsResponse,
    { users: null },
    { timeoutMs: 30_000 },
  );
  await broker.logged(/BRIEF.*PLAIN.*"again":true/);
}

securityTest(
  "Kafka client libraries and tools authenticate over TLS and SASL",
  async (pki, t) => {
    await using stack = new AsyncDisposableStack();
    const oidc = stack.adopt(ClientProcess.start("oidc", PASSWORD)!, (process) => process.close());
    pki.openssl(`pkcs12 -export -in alice.pem -out alice.p12 -passout pass:${PASSWORD}`);
    pki.run("keytool", "-importcert", "-noprompt", "-file", "ca.crt", "-keystore", "ca.p12", "-storepass", PASSWORD);
    const provider = await oidc.start<Provider>("token", {}).result;
    const listeners = ["SSL", "MUTUAL:SSL", "SASL_PLAINTEXT", "SASL_SSL", "BRIEF:SASL_PLAINTEXT"];
    await using broker = await SecuredBroker.start(pki, listeners, {
      "listener.name.mutual.ssl.client.auth": "required",
      "listener.name.mutual.ssl.truststore.location": pki.path("ca.p12"),
      "listener.name.mutual.ssl.truststore.password": PASSWORD,
      "listener.name.ssl.ssl.keystore.certificate.chain": pki.read("broker.crt"),
      "listener.name.ssl.ssl.keystore.key": pki.read("broker.key"),
      "listener.name.brief.connections.max.reauth.ms": "6000",
      "sasl.enabled.mechanisms": saslMechanisms.join(),
      "sasl.oauthbearer.jwks.endpoint.url": `${provider.issuer}/jwks`,
      "sasl.oauthbearer.expected.issuer": provider.issuer,
      "sasl.oauthbearer.expected.audience": "kafka",
      "delegation.token.secret.key": PASSWORD,
      "group.initial.rebalance.delay.ms": "0",
    });
    const kcat = () => {
      for (const login of loginsAt(broker, provider).filter(({ mechanism }) => mechanism !== "OAUTHBEARER")) {
        const file = pki.write("kcat.conf", propertiesOf(librdkafkaSettings(login, provider)));
        assert.match(pki.run(clientCommand("kcat")![0], "-F", file, "-m", "30", "-L"), /1 brokers/);
      }
    };
    await t.step("kcat", kcat);
    await t.step("kaas admin", () => useOwnClient(broker, provider));
    const steps = [
      { name: "Kafka's tools", fn: () => useTools(broker) },
      { name: "re-authentication", fn: () => reauthenticate(broker) },
      ...clients.map((name) => ({ name, fn: () => writeAndRead(name, broker, provider) })),
    ].values();
    await Promise.all([1, 2, 3].map(async () => {
      for (const step of steps) {
        await t.step({ ...step, sanitizeExit: false });
      }
    }));
  },
  ...clients,
  "oidc",
  "kcat",
  "kafka-tools",
);
