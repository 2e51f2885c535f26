/** Key stores, principal names and settings, without a broker. */

import assert from "node:assert/strict";
import { checkSettings } from "../../../cli/broker_settings.ts";
import { finishesWithin, systemClock } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { listenerSecurities } from "../../../lib/config/listener_security.ts";
import { REISSUE_ADVICE } from "../../../lib/network/tls_support.ts";
import { revokedIds } from "../../../lib/security/tls/certificates.ts";
import { certificatesIn, identityIn, storeAsPem } from "../../../lib/security/tls/key_stores.ts";
import { ListenerTls } from "../../../lib/security/tls/listener_tls.ts";
import { listenWithTls } from "../../../lib/security/tls/listener_with_tls.ts";
import { principalMapper } from "../../../lib/security/tls/principal_names.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { installedFolder } from "../../support/clients/toolchain.ts";
import { drainEventLoop } from "../../support/event_loop.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { PASSWORD, securityTest } from "../../support/security/secured_broker.ts";

securityTest("Key stores are read in every format, and bad ones are refused", (pki) => {
  const read = (file: string, password = PASSWORD) =>
    identityIn(storeAsPem(Deno.readFileSync(pki.path(file)), password), password, Date.now());
  const pass = `-passout pass:${PASSWORD}`;
  pki.issue("rsa", { key: "rsa:2048" });
  for (const name of ["broker", "rsa"]) {
    const { cert, key } = read(`${name}.pem`);
    const check = () => {
      assert.deepEqual([read("store").cert, read("store").key], [cert, key]);
      assert.throws(() => read("store", "wrong"), /password is wrong/);
    };
    for (const form of ["pkcs8 -topk8", "pkcs8 -topk8 -v1 PBE-SHA1-3DES", "pkey -traditional -aes256"]) {
      pki.write("store", pki.openssl(`${form} -in ${name}.key ${pass}`) + cert);
      check();
    }
    for (const form of ["-export", "-export -legacy"]) {
      pki.openssl(`pkcs12 ${form} -in ${name}.pem -out store ${pass}`);
      check();
    }
    assert.equal(identityIn((cert + key).replaceAll("\n", " "), null, Date.now()).key, key);
  }
  assert.throws(() => identityIn(pki.read("broker.pem"), null, Date.now() + 1e9), /expired/);
  assert.throws(() => read("broker.crt"), /no private key/);
  assert.throws(() => certificatesIn(pki.read("ca.crt") + pki.read("alice.crt").slice(0, 99)), /incomplete/);
  assert.throws(() => storeAsPem(Uint8Array.of(0xce, 0xce, 0xce, 0xce), null), /keytool -importkeystore/);
  pki.openssl(`crl -in ${pki.revoke("alice")} -outform DER -out der`);
  assert.deepEqual([...revokedIds(Deno.readFileSync(pki.path("der")))], [read("alice.pem").certificate.id]);
  assert.throws(() => revokedIds(read("alice.pem").certificate.der), /not a revocation list/);
});

securityTest("A certificate's subject DN is formatted as in Java", (pki) => {
  const subjects = [
    "/C=NL/O=Acme, Inc./OU=Team A+OU=Team B/CN=alice",
    "/DC=org/UID=7/street=Main/ST=Zürich/L=東京/emailAddress=a@example.org/serialNumber=12",
    '/CN=  #a=b\\+c<d>;"e"\\\\  /O=x#y',
  ];
  const all = subjects.map((subject) => (pki.issue("one", { subject }), pki.read("one.crt"))).join("");
  const classes = `${installedFolder("kafka-clients-4.4")}/classes`;
  const java = pki.run("java", "-cp", classes, "kaas.tests.Subjects", pki.write("all", all));
  assert.equal(certificatesIn(all).map(({ subject }) => `${subject}\n`).join(""), java);
}, "kafka-clients-4.4");

Deno.test("The first mapping rule that matches the whole subject names the user", () => {
  const cases = [
    ["RULE:^CN=(.*?),OU=(.*)$/$1@$2/L, DEFAULT", "CN=Al,OU=Ops", "al@ops"],
    ["RULE:CN=(\\w+)/$1/,DEFAULT", "CN=al,O=x", "CN=al,O=x"],
    ["RULE:CN=a|CN=b/root/", "CN=ab", null],
    ["RULE:CN=(x*).*/$1/,DEFAULT", "CN=al", null],
    ["RULE:(?i)cn\\=(?<name>.*)\\/b/${name}\\/c/U", "CN=a/b", "A/C"],
    ["DEFAULT", "", null],
  ] as const;
  for (const [rules, subject, name] of cases) assert.equal(principalMapper(rules)(subject), name, rules);
  for (const rules of ["", "RULE:a/b", "DEFAULT,other", "RULE:(/b/", "RULE:\\Qa\\E/b/"]) {
    assert.throws(() => principalMapper(rules));
  }
});

Deno.test("Settings that would leave a listener less protected than meant are refused", () => {
  const cases = [
    ["listeners=SSL://:1 listener.security.protocol.map=A:PLAINTEXT", /needs ssl.keystore.location/],
    ["listeners=outer://:1 listener.security.protocol.map=OUTER:SSL", /needs ssl.keystore.location/],
    ["listeners=A://:1 listener.security.protocol.map=A:TLS", /needs one of PLAINTEXT/],
    ["listeners=SSL://:1 ssl.keystore.location=a ssl.client.auth=required", /needs ssl.truststore/],
    ["listeners=SSL://:1 ssl.keystore.location=a listener.name.sll.ssl.client.auth=required", /no listener uses it/],
    ["listeners=A://:1 listener.name.a.sasl.enabled.mechanisms=PLAIN", /no listener uses it/],
    ["listeners=SASL_PLAINTEXT://:1 sasl.enabled.mechanisms=OAUTHBEARER", /endpoint.url.*audience.*issuer/],
    ["listeners=OUTER://:1 listener.security.protocol.map=OUTRE:SASL_PLAINTEXT", /OUTER.*needs an entry/],
    ["listeners=OUTER://:1 ssl.keystore.location=a", /OUTER.*needs an entry/],
    ["listeners=OUTER://:1 sasl.enabled.mechanisms=PLAIN", /OUTER.*needs an entry/],
    ["listeners=SASL://:1", /SASL.*needs an entry/],
    ["listeners=A://:1 listener.security.protocol.map=A:PLAINTEXT,A:SSL", /needs ssl.keystore.location/],
    ["sasl.enabled.mechanisms=PLAIN,GSSAPI", /Kerberos/],
    ["sasl.server.callback.handler.class=com.example.Ldap", /not accepted/],
    ["inter.broker.listener.name=NONE", /expected PLAINTEXT/],
  ] as const;
  for (const [set, problem] of cases) {
    assert.match(checkSettings({ flags: {}, environment: {}, set: set.split(" ") }).join(), problem);
  }
  const environment = { KAAS_LISTENER_NAME_SASL_SSL_SSL_KEYSTORE_LOCATION: "a", KAAS_CLIENT_USERNAME: "alice" };
  assert.deepEqual(checkSettings({ flags: {}, environment, set: ["listeners=SASL_SSL://:1"] }), []);
});

securityTest("kaas admin certificates makes what openssl accepts, and shows principals", async (pki) => {
  const certificates = async (...args: string[]) => (await run(["admin", "certificates", ...args])).out;
  await certificates("create", pki.path("own"), "--host", "kaas.example");
  assert.match(
    await certificates("create", pki.path("own"), "--client", "bob"),
    /^Kept.*ca.pem.*Created.*User:CN=bob/s,
  );
  pki.openssl("verify -x509_strict -CAfile own/ca.crt -purpose sslserver -verify_hostname kaas.example own/broker.pem");
  pki.openssl("verify -x509_strict -CAfile own/ca.crt -purpose sslclient own/bob.pem");
  assert.equal(Deno.statSync(pki.path("own/bob.pem")).mode! & 0o777, 0o600);
  assert.match(await certificates("show", pki.path("own/bob.pem"), "--rules", "RULE:CN=(.*)/$1/U"), /User:BOB +CN=bob/);
});

securityTest("Unusable keys and TLS settings fail startup, with advice on how to fix them", async (pki) => {
  pki.openssl("dsaparam -out parameters 1024");
  const load = (settings: Record<string, string>) => {
    const config = BrokerConfig.of({
      "listeners": "SSL://:1",
      "ssl.keystore.location": pki.path("broker.pem"),
      ...settings,
    });
    return ListenerTls.load(listenerSecurities(config)[0], {
      disk: realDisk,
      clock: systemClock,
      logger: silentLogger,
    });
  };
  await assert.rejects(load({ "ssl.enabled.protocols": "TLSv1,TLSv1.1" }), /needs TLSv1.2 or TLSv1.3/);
  await assert.rejects(
    load({ "ssl.cipher.suites": "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256" }),
    /needs one of TLS_ECDHE_ECDSA/,
  );
  for (const key of ["rsa:1024", "dsa:parameters", "ec -pkeyopt ec_paramgen_curve:secp256k1"]) {
    pki.issue("broker", { key });
    await assert.rejects(load({}), /openssl req/, key);
  }
  pki.openssl(REISSUE_ADVICE.split("openssl ")[1]);
  await load({ "ssl.keystore.location": pki.path("new.crt"), "ssl.keystore.key.location": pki.path("new.key") });
});

securityTest("A TLS handshake does not answer a ClientHello until the login scheduler allows it", async (pki) => {
  const config = BrokerConfig.of({ "listeners": "SSL://:1", "ssl.keystore.location": pki.path("broker.pem") });
  const environment = { disk: realDisk, clock: systemClock, logger: silentLogger };
  const tls = await ListenerTls.load(listenerSecurities(config)[0], environment);
  const address = { name: "SSL", hostname: "127.0.0.1", port: 0, advertisedHost: "", advertisedPort: null };
  const [acceptor] = await listenWithTls(address, 1, tls, false);
  const tcp = await Deno.connect({ hostname: "127.0.0.1", port: acceptor.addr.port });
  const socket = await acceptor.accept();
  const turns: (() => void)[] = [];
  let isPaced = true;
  const session = socket.secure!(() => new Promise((resolve) => isPaced ? turns.push(resolve) : resolve()));
  turns[0]();
  using client = await Deno.startTls(tcp, { caCerts: [pki.read("ca.crt")] });
  let hasServerHello = false;
  const connecting = client.handshake().finally(() => hasServerHello = true);
  await until(() => turns.length === 2, "the ClientHello");
  await drainEventLoop();
  assert.equal(hasServerHello, false);
  isPaced = false;
  turns[1]();
  assert.ok(await finishesWithin(systemClock, 30_000, Promise.all([connecting, session])));
  socket.close();
  acceptor.close();
});

securityTest("JKS files of keytool are read, also if the key has its own password", (pki) => {
  pki.issue("rsa", { key: "rsa:2048" });
  const keytool = (words: string) => pki.run("keytool", "-J-XX:TieredStopAtLevel=1", "-noprompt", ...words.split(" "));
  const open = (name: string, password: string | null) =>
    storeAsPem(Deno.readFileSync(pki.path(`${name}.jks`)), password);
  for (const [name, keyPassword] of [["broker", null], ["rsa", "of-the-key"]] as const) {
    pki.openssl(`pkcs12 -export -in ${name}.pem -name own -out store -passout pass:secret`);
    keytool(
      `-importkeystore -srckeystore store -srcstorepass secret -srcalias own -destkeystore ${name}.jks ` +
        `-deststoretype JKS -deststorepass secret -destkeypass ${keyPassword ?? "secret"}`,
    );
    const { cert, key } = identityIn(open(name, "secret"), keyPassword, Date.now());
    const expected = identityIn(pki.read(`${name}.pem`), null, Date.now());
    assert.deepEqual([cert, key], [expected.cert, expected.key]);
  }
  assert.throws(() => open("rsa", "wrong"), /its password is wrong/);
  assert.throws(() => identityIn(open("rsa", "secret"), "wrong", Date.now()), /ssl.key.password is wrong/);
  keytool("-importcert -file ca.crt -keystore ca.jks -storetype JKS -storepass secret");
  assert.equal(open("ca", null), pki.read("ca.crt"));
}, "kafka-tools");
