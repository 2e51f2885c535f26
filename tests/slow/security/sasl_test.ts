/** Passwords, users, and what a client may do before it has authenticated. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash, createHmac, pbkdf2Sync } from "node:crypto";
import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
} from "../../../lib/protocol/messages/alter_client_quotas.ts";
import {
  alterUserScramCredentialsRequest,
  alterUserScramCredentialsResponse,
} from "../../../lib/protocol/messages/alter_user_scram_credentials.ts";
import {
  describeClientQuotasRequest,
  describeClientQuotasResponse,
} from "../../../lib/protocol/messages/describe_client_quotas.ts";
import { UserStore } from "../../../lib/security/authentication/user_store.ts";
import { logIn, type SaslCredentials } from "../../../lib/security/sasl/client.ts";
import { saltPassword, scramMechanismNames } from "../../../lib/security/sasl/scram.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../support/brokers/cluster_state.ts";
import { batchOf, WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startBroker, until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { getsIn, handshake, isServed, loggedIn, scram, step, tryLogIn } from "../../support/security/sasl_steps.ts";
import { assertNoSecret, PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

const SASL = "SASL_PLAINTEXT";
const plain = (user: string, password = PASSWORD) => ({ mechanism: "PLAIN", user, password }) as const;
const sign = (key: Uint8Array, text: string) => createHmac("sha512", key).update(text).digest();

/** SCRAM-SHA-512, independently of kaas's. */
function keysOf(salt: string) {
  const salted = pbkdf2Sync(PASSWORD, Buffer.from(salt, "base64"), 4096, 64, "sha512");
  const clientKey = sign(salted, "Client Key");
  return {
    clientKey,
    storedKey: createHash("sha512").update(clientKey).digest(),
    serverKey: sign(salted, "Server Key"),
  };
}

/** Sends a last message of the test's choice, with the right proof for it. Returns the error code. */
async function finishWith(broker: SecuredBroker, last: (nonce: string) => string): Promise<number> {
  using client = await broker.connect(SASL);
  await handshake(client, "SCRAM-SHA-512");
  const { text } = await step(client, "n,,n=alice,r=own");
  const [, nonce, salt] = /^r=(.*),s=(.*),i=4096$/.exec(text)!;
  const { clientKey, storedKey } = keysOf(salt);
  const proof = sign(storedKey, `n=alice,r=own,${text},${last(nonce)}`).map((byte, at) => byte ^ clientKey[at]);
  return (await step(client, `${last(nonce)},p=${Buffer.from(proof).toString("base64")}`)).errorCode;
}

securityTest("SASL/PLAIN and SCRAM verify passwords", async (pki, t) => {
  await using broker = await SecuredBroker.start(pki, [SASL], {
    "listener.name.sasl_plaintext.plain.sasl.jaas.config":
      `M required user_carol="${PASSWORD}" /* user_dave="${PASSWORD}" */;`,
  });
  const admits = (credentials: SaslCredentials) => getsIn(broker.connect(SASL), credentials);

  await t.step("a wrong password and an unknown user get the same SASL_AUTHENTICATION_FAILED", async () => {
    for (const mechanism of ["PLAIN", ...scramMechanismNames] as const) {
      assert.ok(await admits({ ...scram(), mechanism }));
      const [wrong, unknown] = await Promise.all([scram("alice", `${PASSWORD}!`), scram(PASSWORD)].map(async (one) => {
        using client = await broker.connect(SASL);
        return { ...await tryLogIn(client, { ...one, mechanism }), isServed: await isServed(client) };
      }));
      assert.deepEqual([wrong.errorCode, wrong.isServed, wrong], [58, false, unknown]);
    }
    await broker.logged(/authentication failed.*"user":"alice","reason":"wrong password"/);
    await broker.logged(/authenticated.*User:alice.*PLAIN/);
  });
  await t.step("SCRAM's client-final message must repeat the nonce and the GS2 header", async () => {
    assert.equal(await finishWith(broker, (nonce) => `c=biws,r=${nonce}`), 0);
    assert.equal(await finishWith(broker, (nonce) => `c=biws,r=own${nonce}`), 0);
    assert.equal(await finishWith(broker, () => "c=biws,r=own"), 58);
    assert.equal(await finishWith(broker, (nonce) => `c=eSws,r=${nonce}`), 58);
  });
  await t.step("SCRAM escapes user names but not passwords, and PLAIN normalizes both", async () => {
    await broker.createUser("é,b=2C", `${PASSWORD},=2Cé`);
    assert.ok(await admits(scram("é,b=2C", `${PASSWORD},=2Cé`)));
    assert.ok(await admits(plain("e\u0301,b=2C", `${PASSWORD},=2Ce\u0301`)));
    assert.ok(!await admits(scram("é,b,", `${PASSWORD},=2Cé`)));
  });
  await t.step("PLAIN also knows the users of sasl.jaas.config", async () => {
    const tries = [plain("carol"), plain("carol", "other"), plain("dave"), scram("carol")];
    assert.deepEqual(await Promise.all(tries.map(admits)), [true, false, false, false]);
  });
  await t.step("an authorization ID of another user gets SASL_AUTHENTICATION_FAILED", async () => {
    for (
      const [mechanism, message] of [["PLAIN", `root\0alice\0${PASSWORD}`], ["SCRAM-SHA-256", "n,a=root,n=alice,r=x"]]
    ) {
      using client = await broker.connect(SASL);
      await handshake(client, mechanism);
      assert.equal((await step(client, message)).errorCode, 58);
    }
  });
  await t.step("after SaslHandshake v0, SASL tokens are exchanged without request headers", async () => {
    for (const password of [PASSWORD, "wrong"]) {
      using client = await broker.connect(SASL);
      await handshake(client, "SCRAM-SHA-512", 0);
      await logIn(scram("alice", password), async (message) => {
        await client.sendBytes(Uint8Array.of(0, 0, message.length >> 8, message.length, ...Buffer.from(message)));
        return Buffer.from(await client.receiveFrame() ?? []).toString();
      }).catch(() => assert.equal(password, "wrong"));
      assert.equal(await isServed(client), password === PASSWORD);
    }
  });
  await t.step("an unknown user has a salt that looks real and survives a restart", async () => {
    const saltOf = async (name: string) => {
      using client = await broker.connect(SASL);
      await handshake(client, "SCRAM-SHA-256");
      return atob(/,s=(.*),i=4096$/.exec((await step(client, `n,,n=${name},r=x`)).text)![1]);
    };
    const salts = await Promise.all(["nobody", "other", "alice"].map(saltOf));
    assert.equal(new Set(salts.filter((salt) => /^[0-9a-z]{19,26}$/.test(salt))).size, 3);
    await broker.process.kill();
    await broker.process.restart();
    assert.equal(await saltOf("nobody"), salts[0]);
    assert.ok(await admits(scram()));
  });
});

securityTest("SASL sessions follow their lifetime and changes of credentials", async (pki, t) => {
  await using broker = await SecuredBroker.start(pki, [SASL, "SSL"], {
    "listener.name.sasl_plaintext.scram-sha-256.connections.max.reauth.ms": "6000",
    "ssl.client.auth": "required",
  });
  await broker.createUser("bob");

  await t.step("re-authentication fails with another user, another mechanism or a wrong password", async () => {
    const again = (credentials: SaslCredentials) => getsIn(loggedIn(broker.connect(SASL)), credentials);
    const tries = [scram(), scram("bob"), scram("alice", "wrong"), plain("alice")];
    assert.deepEqual(await Promise.all(tries.map(again)), [true, false, false, false]);
  });
  await t.step("a connection that does not re-authenticate in time is no longer served", async () => {
    using client = await broker.connect(SASL);
    assert.equal((await tryLogIn(client, { ...scram(), mechanism: "SCRAM-SHA-256" })).sessionLifetimeMs, 6000);
    await handshake(client, "SCRAM-SHA-256");
    await until(async () => !await isServed(client), "the session to end");
  });
  await t.step("a new password closes no connection, but re-authentication needs it", async () => {
    using alice = await loggedIn(broker.connect(SASL));
    using bob = await loggedIn(broker.connect(SASL), scram("bob"));
    await broker.admin(`users set-password bob --password-file ${pki.write("next", `${PASSWORD}2\n`)}`);
    assert.ok(await isServed(alice) && await isServed(bob));
    assert.equal((await tryLogIn(bob, scram("bob"))).errorCode, ErrorCode.SASL_AUTHENTICATION_FAILED);
    await bob.closedByBroker();
    assert.ok(await getsIn(broker.connect(SASL), scram("bob", `${PASSWORD}2`)));
    await broker.logged(/credential set.*"user":"bob"/);
  });
  await t.step("AlterUserScramCredentials returns an error code per user", async () => {
    using client = await broker.connect("PLAINTEXT");
    const good = { mechanism: 1, ...await saltPassword("SCRAM-SHA-256", PASSWORD) };
    const flaws = {
      "": {},
      few: { iterations: 4095 },
      many: { iterations: 16385 },
      odd: { mechanism: 3 },
      bob: {},
      fine: {},
    };
    const { results } = await client.call(alterUserScramCredentialsRequest, alterUserScramCredentialsResponse, 0, {
      deletions: [{ name: "nobody", mechanism: 1 }, { name: "bob", mechanism: 2 }],
      upsertions: Object.entries(flaws).map(([name, flaw]) => ({ name, ...good, ...flaw })),
    });
    const codes = Object.fromEntries(results.map(({ user, errorCode }) => [user, errorCode]));
    assert.deepEqual(codes, { nobody: 91, bob: 92, "": 93, few: 93, many: 93, odd: 33, fine: 0 });
    assert.match((await broker.admin("users list")).out, /bob +SCRAM-SHA-256,SCRAM-SHA-512\nfine +SCRAM-SHA-256\n$/);
    assert.ok(await getsIn(broker.connect(SASL), plain("fine")));
  });
  const file = `${broker.process.dataFolder}/__cluster/credentials.json`;
  await t.step("the Rust implementation's users are served, and kept when others change", async () => {
    const salt = btoa("pepper");
    const { storedKey, serverKey } = keysOf(btoa("pepper"));
    const keys = {
      salt,
      storedKey: storedKey.toString("base64"),
      serverKey: serverKey.toString("base64"),
      iterations: 4096,
    };
    const quotas = { producerMaxByteRatePerBroker: 1024, consumerMaxByteRatePerBroker: 0, requestPercentage: 50 };
    const users = [
      { username: "rusty", authType: "scram-sha-512", scram: keys, quotas },
      { username: "certified", authType: "tls", tlsCN: "alice" },
    ];
    await Deno.writeTextFile(`${file}.new`, JSON.stringify({ version: 1, users }));
    await Deno.rename(`${file}.new`, file);
    await broker.createUser("new");
    assert.ok(await getsIn(broker.connect(SASL), scram("rusty")));
    assert.ok(await getsIn(broker.connectTls("SSL", "alice")));
    await broker.logged(/authenticated.*User:certified/);
    assert.deepEqual(JSON.parse(await Deno.readTextFile(file)).users.slice(0, 2), users);
    for (const path of [file, `${file}.copy`]) assert.equal((await Deno.stat(path)).mode! & 0o777, 0o600);
    assertNoSecret(await Deno.readTextFile(file));
  });
  await t.step("the Rust implementation's user quotas are loaded at startup, until they are removed", async () => {
    const quotasAfterRestart = async () => {
      await broker.process.terminate();
      await broker.process.restart();
      using client = await broker.connect("PLAINTEXT");
      const all = { components: [], strict: false };
      return (await client.call(describeClientQuotasRequest, describeClientQuotasResponse, 1, all)).entries;
    };
    const entity = [{ entityType: "user", entityName: "rusty" }];
    const values = [{ key: "producer_byte_rate", value: 1024 }, { key: "request_percentage", value: 50 }];
    assert.deepEqual(await quotasAfterRestart(), [{ entity, values }]);
    using client = await broker.connect("PLAINTEXT");
    const entries = [{ entity, ops: [{ ...values[0], remove: true }] }];
    await client.call(alterClientQuotasRequest, alterClientQuotasResponse, 1, { entries, validateOnly: false });
    assert.deepEqual(await quotasAfterRestart(), [{ entity, values: [values[1]] }]);
  });
  await t.step("authentication fails if the credentials file and its copy are damaged", async () => {
    await broker.process.kill();
    for (const path of [file, `${file}.copy`]) await Deno.writeTextFile(path, `{"${PASSWORD}`);
    await broker.process.restart();
    assert.ok(!await getsIn(broker.connect(SASL), scram("rusty")));
  });
});

securityTest("A broker restricts connections that have not authenticated yet", async (pki, t) => {
  await using broker = await SecuredBroker.start(pki, [SASL, "SSL"], {
    "max.unauthenticated.connections": "3",
    "connection.authentication.timeout.ms": "3600000",
  });

  await t.step("any API but ApiVersions and SASL closes the connection, also during a SASL exchange", async () => {
    for (let apiKey = 0; apiKey < 100; apiKey++) {
      if ([17, 18, 36].includes(apiKey)) continue;
      using client = await broker.connect(SASL);
      if (apiKey % 2 === 1) await handshake(client, "SCRAM-SHA-256").then(() => step(client, "n,,n=alice,r=x"));
      await client.sendBytes(Uint8Array.of(0, 0, 0, 64, 0, apiKey, ...new Uint8Array(62)));
      assert.equal(await client.receiveFrame(), null, `API ${apiKey}`);
    }
  });
  await t.step("a request above 512 KiB is rejected before authentication, and accepted after it", async () => {
    using early = await broker.connect(SASL);
    await early.sendBytes(Uint8Array.of(0, 8, 0, 1));
    await early.closedByBroker();
    using late = await loggedIn(broker.connect(SASL));
    const wire = new WireClient(late);
    await wire.createTopic("large");
    await wire.opened("large");
    await wire.append("large", batchOf(["x".repeat(900_000)]));
  });
  await t.step("new connections evict the oldest unauthenticated one, but no authenticated one", async () => {
    using stack = new DisposableStack();
    const inside = stack.use(await loggedIn(broker.connect(SASL)));
    for (const listener of [SASL, "SSL"]) {
      const oldest = stack.use(await broker.connect(listener));
      for (let more = 0; more < 3; more++) stack.use(await broker.connect(listener));
      await oldest.closedByBroker();
    }
    assert.ok(await isServed(inside));
    assert.ok(await getsIn(broker.connect(SASL), scram()));
  });
  await t.step("a client ID, which is logged only after authentication, is truncated", async () => {
    using client = await loggedIn(broker.connect(SASL));
    const frame = Buffer.alloc(14 + 10_000, "z");
    frame.write("0000271a" + "0003" + "0063" + "00000001" + "2710", "hex"); // Metadata v99, and the client id's length
    await client.sendBytes(frame);
    await broker.logged(/unsupported version.*zzz/);
    assert.ok(!broker.process.logs().includes("z".repeat(1000)));
  });
  await t.step("GSSAPI gets UNSUPPORTED_SASL_MECHANISM, and the log mentions Kerberos", async () => {
    using client = await broker.connect(SASL);
    assert.deepEqual(await handshake(client, "GSSAPI"), {
      errorCode: 33,
      mechanisms: ["PLAIN", ...scramMechanismNames],
    });
    await client.closedByBroker();
    await broker.logged(/Kerberos/);
  });
  await t.step("a TLS mismatch is logged, and SASL on a PLAINTEXT listener gets ILLEGAL_SASL_STATE", async () => {
    assert.ok(!await getsIn(broker.connectTls("PLAINTEXT")));
    await broker.logged(/wrong listener.*the client uses TLS","meant":"SSL"/);
    assert.ok(!await getsIn(broker.connect("SSL")));
    await broker.logged(/wrong listener.*does not use TLS","meant":"PLAINTEXT,SASL_PLAINTEXT"/);
    using client = await broker.connect("PLAINTEXT");
    assert.equal((await handshake(client, "PLAIN")).errorCode, ErrorCode.ILLEGAL_SASL_STATE);
  });
});

securityTest("Unauthenticated connections time out, and a delayed failure blocks no other client", async (pki) => {
  await using broker = await SecuredBroker.start(pki, [SASL, "SSL"], {
    "connection.authentication.timeout.ms": "500",
    "connection.failed.authentication.delay.ms": "3600000",
  });
  using silent = await broker.connect("SSL");
  using guessing = await broker.connect(SASL);
  await assert.rejects(tryLogIn(guessing, plain("alice", "wrong")));
  assert.ok(await getsIn(broker.connect("PLAINTEXT")));
  await silent.closedByBroker();
});

securityTest("The startup log warns of a listener that other machines can use without authentication", async () => {
  const broker = await startBroker({ flags: ["--listen", "OPEN=0.0.0.0:0", "--listen", `${SASL}=0.0.0.0:0`] });
  await broker.terminate();
  await broker.stop();
  assert.match(broker.logs(), /broker started.*anyone on the network can use listener OPEN without authentication/);
});

securityTest("No secret is in the metrics or the health details", async (pki) => {
  const address = `127.0.0.1:${freePort()}`;
  const settings = { "ssl.key.password": PASSWORD, "delegation.token.secret.key": PASSWORD };
  const environment = { KAAS_HEALTH_LISTEN: address };
  await using broker = await SecuredBroker.start(pki, ["SASL_SSL"], settings, { environment });
  for (const login of [scram(), plain("alice"), plain(PASSWORD)]) await getsIn(broker.connectTls("SASL_SSL"), login);
  const headers = { authorization: `Basic ${btoa(`alice:${PASSWORD}`)}` };
  for (const [path, content] of [["metrics", /SaslAuthenticate/], ["healthz", /nodeId/]] as const) {
    const text = await (await fetch(`http://${address}/${path}`, { headers })).text();
    assert.match(text, content);
    assertNoSecret(text, pki.read("broker.key").split("\n")[2]);
  }
});

securityTest("A burst of connections waits for a busy broker instead of being dropped", async (pki) => {
  await using broker = await SecuredBroker.start(pki, [SASL]);
  using stack = new DisposableStack();
  Deno.kill(broker.process.pid(), "SIGSTOP");
  stack.defer(() => Deno.kill(broker.process.pid(), "SIGCONT"));
  // Older kernels allow no more than 128.
  for (let count = 0; count < 120; count++) stack.use(await broker.connect(SASL));
});

securityTest("A large SaslAuthenticate waits for memory, and succeeds once other clients disconnect", async (pki) => {
  await using broker = await SecuredBroker.start(pki, [SASL], { "connection.authentication.timeout.ms": "3600000" });
  using holders = new DisposableStack();
  const sendLarge = async (client: RawClient) => {
    await handshake(client, "SCRAM-SHA-256");
    return (await step(client, `n,,n=alice,r=x,padding=${"x".repeat(300_000)}`)).errorCode;
  };
  for (let count = 0; count < 64; count++) assert.equal(await sendLarge(holders.use(await broker.connect(SASL))), 0);
  using last = await broker.connect(SASL);
  const answer = sendLarge(last);
  await broker.logged(/reached a limit.*the bound on large authentication messages/);
  holders.dispose();
  assert.equal(await answer, 0);
});

securityTest("The certificate of a deleted KafkaUser is refused, also beside a valid password", async (pki) => {
  pki.issue("deleted");
  await using broker = await SecuredBroker.start(pki, ["SASL_SSL"], {
    "listener.name.sasl_ssl.ssl.client.auth": "required",
  });
  const { dataFolder } = broker.process;
  const users = new UserStore(stateOptions({ disk: realDisk, clock: systemClock, dataFolder, nodeId: 99 }));
  const isAdmitted = () => getsIn(broker.connectTls("SASL_SSL", "deleted"), scram()).catch(() => false);
  using deleted = await loggedIn(broker.connectTls("SASL_SSL", "deleted"));
  using spared = await loggedIn(broker.connectTls("SASL_SSL", "alice"));

  await users.setRevoked("CN=deleted", true);
  await deleted.closedByBroker();
  assert.ok(!await isAdmitted());
  assert.ok(await isServed(spared));

  await users.setRevoked("CN=deleted", false);
  await until(isAdmitted, "the recreated user to be admitted");
});
