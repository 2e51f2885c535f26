/** TLS listeners: client certificates, resumed sessions, revocation and renewal. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { finishesWithin, systemClock } from "../../../lib/base/clock.ts";
import { BROKER_SERVER_NAME } from "../../../lib/network/server/login.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { produceRequest } from "../../../lib/protocol/messages/produce.ts";
import { Certificate, isStillTrusted, trustedPart, verifiedPath } from "../../../lib/security/tls/certificates.ts";
import { batchOf, fetchedValues, WireClient } from "../../support/brokers/wire_broker.ts";
import { joined, requestFrame } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess } from "../../support/processes/client_process.ts";
import { succeeds } from "../../support/processes/programs.ts";
import { CA_EXTENSIONS, type Pki } from "../../support/security/pki.ts";
import { getsIn, isServed, loggedIn, scram } from "../../support/security/sasl_steps.ts";
import { PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

/** Issues client certificates, and returns for each whether it is good. */
function issueClients(pki: Pki): Record<string, boolean> {
  pki.issue("other", { issuer: "other", subject: "/CN=ca", extensions: CA_EXTENSIONS });
  pki.issue("middle", { key: "rsa:2048", extensions: ["basicConstraints=CA:TRUE,pathlen:0"] });
  pki.issue("low", { issuer: "middle", extensions: CA_EXTENSIONS });
  pki.issue("narrow", {
    extensions: [
      ...CA_EXTENSIONS,
      "nameConstraints=permitted;DNS:example.org,permitted;IP:10.0.0.0/255.0.0.0,excluded;DNS:bad.example.org",
    ],
  });
  const good = {
    chained: { issuer: "middle" },
    sha384: { signing: "-sha384" },
    edwards: { key: "ed25519" },
    permitted: { issuer: "narrow", extensions: ["subjectAltName=DNS:a.example.org,IP:10.0.0.1"] },
  };
  const bad = {
    mallory: { issuer: "other", subject: "/CN=alice" },
    selfSigned: { issuer: "selfSigned", subject: "/CN=alice" },
    fromLeaf: { issuer: "alice" },
    tooDeep: { issuer: "low" },
    constrained: { issuer: "narrow" },
    expired: { signing: "-days -1" },
    server: { extensions: ["extendedKeyUsage=serverAuth"] },
    notSigning: { extensions: ["keyUsage=keyEncipherment"] },
    critical: { extensions: ["1.2.3.4=critical,ASN1:NULL"] },
    unmapped: { subject: "/O=nobody" },
    outOfRange: { issuer: "narrow", extensions: ["subjectAltName=DNS:a.example.org,IP:11.0.0.1"] },
    excluded: { issuer: "narrow", extensions: ["subjectAltName=DNS:a.bad.example.org"] },
  };
  const all = Object.entries({ ...good, ...bad });
  for (const [name, options] of all) pki.issue(name, options);
  return { ...Object.fromEntries(all.map(([name]) => [name, name in good])), alice: true };
}

securityTest("Listeners verify client certificates according to ssl.client.auth", async (pki, t) => {
  const clients = issueClients(pki);
  const listeners = ["OPEN:SSL", "THEIRS:SSL", "STRICT:SSL", "INNER:SSL", "ASKING:SSL", "SASL_SSL"];
  await using broker = await SecuredBroker.start(pki, listeners, {
    "ssl.client.auth": "required",
    "ssl.crl.location": pki.revoke(),
    "ssl.principal.mapping.rules": "RULE:^CN=(.*)$/$1/U",
    "inter.broker.listener.name": "INNER",
    "listener.name.open.ssl.client.auth": "none",
    "listener.name.asking.ssl.client.auth": "requested",
    "listener.name.sasl_ssl.ssl.client.auth": "required",
    "listener.name.theirs.ssl.truststore.certificates": pki.read("other.crt"),
  });
  await using stack = new AsyncDisposableStack();
  const go = stack.adopt(ClientProcess.start("franz-go", "")!, (client) => client.close());
  /** Connects to listeners in turn, with one session cache. Returns the outcome at the last. */
  const visit = (route: string[], name: string | null, more: object = {}) =>
    go.start<{ served: boolean; resumed: boolean }>("visit", {
      login: {
        bootstrap: route.map((one) => broker.address(one)).join(),
        ...name && { cert: pki.path(`${name}.crt`), key: pki.path(`${name}.key`) },
        ...more,
      },
    }).result;

  await t.step("the whole chain is checked, and the client must have the key", async () => {
    for (const listener of ["STRICT", "INNER", "ASKING"]) {
      for (const tls12 of [false, true]) {
        for (const [name, isGood] of Object.entries(clients)) {
          assert.equal((await visit([listener], name, { tls12 })).served, isGood, `${name} at ${listener}`);
          assert.ok(!(await visit([listener], name, { tls12, key: pki.path("other.key") })).served, `stolen ${name}`);
        }
        assert.equal((await visit([listener], null, { tls12 })).served, listener === "ASKING");
      }
    }
    await broker.logged(/authenticated.*User:CHAINED/);
  });
  await t.step("resuming another listener's TLS session does not authenticate a client", async () => {
    for (const listener of ["STRICT", "INNER"]) {
      for (const tls12 of [false, true]) {
        assert.deepEqual(await visit([listener, listener], "chained", { tls12 }), { served: true, resumed: true });
        assert.deepEqual(await visit(["OPEN", listener], null, { tls12 }), { served: false, resumed: true });
        assert.deepEqual(await visit(["THEIRS", listener], "mallory", { tls12 }), { served: false, resumed: true });
      }
    }
  });
  await t.step("a client without a certificate is rejected even if it sends the inter-broker SNI name", async () => {
    assert.ok(!(await visit(["INNER"], null, { serverName: BROKER_SERVER_NAME })).served);
  });
  await t.step("SASL_SSL requires both the certificate and the SASL login", async () => {
    assert.ok(await getsIn(broker.connectTls("SASL_SSL", "alice"), scram()));
    assert.ok(!await getsIn(broker.connectTls("SASL_SSL", "alice")));
    await assert.rejects(getsIn(broker.connectTls("SASL_SSL"), scram()));
  });
  await t.step("revocation closes connections, also below a revoked CA", async () => {
    using chained = await broker.connectTls("STRICT", "chained");
    using spared = await broker.connectTls("STRICT", "edwards");
    using alice = await loggedIn(broker.connectTls("SASL_SSL", "alice"));
    assert.ok(await isServed(chained) && await isServed(spared));
    pki.revoke("alice", "middle");
    await Promise.all([alice.closedByBroker(), chained.closedByBroker()]);
    pki.write("ca.crl", "");
    await broker.logged(/TLS files refused.*STRICT: revocation list/);
    for (const name of ["alice", "chained"]) assert.ok(!(await visit(["STRICT", "STRICT"], name)).served);
    assert.ok(await isServed(spared));
    pki.write("ca.crt", pki.read("other.crt"));
    await spared.closedByBroker();
    assert.ok((await visit(["STRICT"], "mallory")).served);
  });
}, "franz-go");

securityTest("Encryption", async (pki, t) => {
  await using broker = await SecuredBroker.start(pki, ["SSL", "NEW:SSL", "PICKY:SSL"], {
    "node.id": "0",
    "ssl.key.password": PASSWORD,
    "listener.name.new.ssl.enabled.protocols": "TLSv1.3",
    "listener.name.picky.ssl.cipher.suites": "TLS_CHACHA20_POLY1305_SHA256",
  });
  using client = await broker.connectTls("SSL");
  const set = (name: string, file: string) => broker.admin(`configs alter --broker 0 --set ${name}=${pki.path(file)}`);
  const location = "listener.name.ssl.ssl.keystore.location";

  await t.step("large requests and responses arrive intact, also for a slow reader", async () => {
    const wire = new WireClient(client);
    await wire.createTopic("large");
    await wire.opened("large");
    const values = Array.from({ length: 12 }, () => crypto.randomUUID().repeat(25_000));
    for (const value of values) {
      await client.send(produceRequest, 9, wire.produceInput("large", { 0: batchOf([value]) }));
    }
    for (const _ of values) await client.receiveFrame();
    await client.send(
      fetchRequest,
      12,
      wire.fetchInput("large", { 0: 0 }, { maxBytes: 1 << 25, partitionMaxBytes: 1 << 25 }),
    );
    await new Promise((resolve) => setTimeout(resolve, 100));
    const { body } = await client.receive(fetchResponse, 12);
    const read = fetchedValues(body.responses[0].partitions[0].records);
    assert.ok(read.length > 1 && read.every((value, at) => value === values[at]));
  });
  await t.step("a TLS client that sends requests without reading responses gets backpressure", async () => {
    using flooding = await broker.connectTls("SSL");
    const wire = new WireClient(flooding);
    const frame = requestFrame(
      fetchRequest,
      12,
      wire.fetchInput("large", { 0: 12 }, { minBytes: 1, maxWaitMs: 60_000 }),
      { correlationId: 1 },
    );
    const requests = joined(Array(10_000).fill(frame));
    for (let sent = 0; await finishesWithin(systemClock, 500, flooding.sendBytes(requests).catch(() => {}));) {
      assert.ok((sent += requests.length) < 100e6);
    }
  });
  await t.step("versions and cipher suites can be limited", async () => {
    const connects = (listener: string, version: string) =>
      succeeds("openssl", "s_client", version, "-connect", broker.address(listener));
    assert.deepEqual(
      [connects("SSL", "-tls1_2"), connects("NEW", "-tls1_2"), connects("NEW", "-tls1_3")],
      [true, false, true],
    );
    assert.ok(!await getsIn(broker.connectTls("PICKY")));
  });
  await t.step("a renewed key store with a mismatched key is rejected, and the old one stays in use", async () => {
    pki.write("broker.pem", pki.read("broker.crt") + pki.read("alice.key"));
    assert.match((await set(location, "broker.pem")).err, /the key does not belong to the certificate/);
    await broker.logged(/TLS files refused/);
    assert.ok(await getsIn(broker.connectTls("SSL")));
  });
  await t.step("a renewed key store is reloaded automatically, or when its location is set again", async () => {
    for (const ca of ["second", "third"]) {
      pki.issue(ca, { issuer: ca, extensions: CA_EXTENSIONS });
      pki.issue("broker", { issuer: ca });
      const isRenewed = () => getsIn(broker.connectTls("SSL", undefined, ca));
      if (ca === "second") await until(isRenewed, "the renewal");
      else assert.deepEqual([(await set(location, "broker.pem")).err, await isRenewed()], ["", true]);
    }
    assert.ok(await isServed(client));
  });
  await t.step("key store and CRL locations, the JWKS URL and sasl.jaas.config cannot be altered", async () => {
    const names = [
      "ssl.keystore.location",
      "ssl.crl.location",
      "sasl.oauthbearer.jwks.endpoint.url",
      "sasl.jaas.config",
    ];
    for (const name of names.flatMap((name) => [name, `listener.name.ssl.${name}`])) {
      assert.match((await set(name, "alice.pem")).err, /cannot be altered/);
    }
    assert.match((await broker.admin("configs describe --broker 0 --all")).out, /ssl\.key\.password/);
  });
});

securityTest("Removing an intermediate CA from the trust store affects only clients that did not send it", (pki) => {
  pki.issue("middle", { extensions: CA_EXTENSIONS });
  pki.issue("chained", { issuer: "middle" });
  const [own, middle, root] = ["chained", "middle", "ca"].map((name) =>
    new Certificate(new X509Certificate(pki.read(`${name}.crt`)).raw)
  );
  const trustIn = (...caCerts: Certificate[]) => ({ caCerts, revoked: new Set<string>() });
  for (const presented of [[own], [own, middle]]) {
    const path = verifiedPath(presented, trustIn(root, middle), Date.now());
    assert.equal(isStillTrusted(path, trustedPart(path, presented), trustIn(root)), presented.includes(middle));
  }
  return Promise.resolve();
});
