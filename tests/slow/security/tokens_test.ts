/** OAuth tokens that no honest provider would issue, HTTP credentials, and delegation tokens. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { generateKeyPairSync } from "node:crypto";
import { exportJWK, generateKeyPair, type JWTPayload, SignJWT, UnsecuredJWT } from "jose";
import { keepAlive, systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { inOrder } from "../../../lib/base/lifecycle.ts";
import { Audit } from "../../../lib/base/observability/audit.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { ListenerSecurity } from "../../../lib/config/listener_security.ts";
import {
  createDelegationTokenRequest,
  createDelegationTokenResponse,
} from "../../../lib/protocol/messages/create_delegation_token.ts";
import {
  describeDelegationTokenRequest,
  describeDelegationTokenResponse,
} from "../../../lib/protocol/messages/describe_delegation_token.ts";
import {
  expireDelegationTokenRequest,
  expireDelegationTokenResponse,
} from "../../../lib/protocol/messages/expire_delegation_token.ts";
import {
  renewDelegationTokenRequest,
  renewDelegationTokenResponse,
} from "../../../lib/protocol/messages/renew_delegation_token.ts";
import { Authentication } from "../../../lib/security/authentication/authentication.ts";
import { ClusterSecret } from "../../../lib/security/authentication/cluster_secret.ts";
import { OAuthValidator } from "../../../lib/security/authentication/oauth.ts";
import type { SaslCredentials } from "../../../lib/security/sasl/client.ts";
import { credentialOf, saltPassword } from "../../../lib/security/sasl/scram.ts";
import { LoginUnavailable } from "../../../lib/security/sasl/server.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../support/brokers/cluster_state.ts";
import type { RawClient } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { healthSays } from "../../support/processes/health_checks.ts";
import { freePort } from "../../support/processes/ports.ts";
import { Rest } from "../../support/schemas/rest.ts";
import { getsIn, isServed, loggedIn, scram, tryLogIn } from "../../support/security/sasl_steps.ts";
import { assertNoSecret, PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";

const SASL = "SASL_PLAINTEXT";
const claims = { iss: "issuer", aud: "kafka", sub: "svc", scope: "a b", exp: Math.floor(Date.now() / 1000) + 1e6 };

function oauthSettings(path: string) {
  return {
    "sasl.enabled.mechanisms": "OAUTHBEARER",
    "sasl.oauthbearer.jwks.endpoint.url": `file:${path}`,
    "sasl.oauthbearer.expected.issuer": "issuer",
    "sasl.oauthbearer.expected.audience": "other,kafka",
    "sasl.oauthbearer.expected.scope": "b",
  };
}

async function signer(kid: string) {
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  return {
    jwks: JSON.stringify({ keys: [{ ...await exportJWK(publicKey), kid }] }),
    sign: (own: JWTPayload = {}) =>
      new SignJWT({ ...claims, ...own }).setProtectedHeader({ alg: "ES256", kid }).sign(privateKey),
  };
}

securityTest(
  "The console and the registry take only the credentials of listeners that need no certificate",
  async (pki) => {
    const open = await signer("open");
    const strict = await signer("strict");
    const registry = `127.0.0.1:${freePort()}`;
    const address = `127.0.0.1:${freePort()}`;
    await using broker = await SecuredBroker.start(pki, [SASL, "SASL_SSL"], {
      ...oauthSettings(pki.write("jwks", open.jwks)),
      "listener.name.sasl_ssl.ssl.client.auth": "required",
      "listener.name.sasl_ssl.sasl.oauthbearer.jwks.endpoint.url": `file:${pki.write("strict", strict.jwks)}`,
      "console.listen": address,
      "registry.listen": registry,
    });
    await broker.logged(/broker started/);
    const call = async (name: string, given: object) => {
      const request = { method: "POST", body: "{}", headers: { "content-type": "application/json", ...given } };
      return await (await fetch(`http://${address}/api/${name}`, request)).json();
    };
    const session = await call("login", { authorization: `Bearer ${await open.sign()}` });
    assert.equal((await call("account", { "kaas-token": session })).user, "svc");
    await Rest.at(`http://${registry}`, { authorization: `Bearer ${await open.sign()}` }).is("GET /subjects", []);
    for (const authorization of [`Bearer ${await strict.sign()}`, `Basic ${btoa(`alice:${PASSWORD}`)}`]) {
      assert.match((await call("login", { authorization })).error, /not valid/);
      await Rest.at(`http://${registry}`, { authorization }).refuses(401, "GET /subjects");
    }
  },
);

securityTest("An OAuth token needs the right signature, issuer, audience, times, scope and user", async (pki) => {
  const { jwks, sign } = await signer("one");
  const settings = { ...oauthSettings(pki.write("jwks", jwks)), "connections.max.reauth.ms": "900000" };
  await using broker = await SecuredBroker.start(pki, [SASL], settings);
  const flaws = [
    { iss: "x" },
    { aud: "x" },
    { aud: undefined },
    { exp: 1 },
    { exp: undefined },
    { nbf: claims.exp },
    { sub: "" },
    { scope: "a bb" },
  ];
  const bad = await Promise.all([
    ...flaws.map(sign),
    (await signer("one")).sign(),
    new UnsecuredJWT(claims).encode(),
    new SignJWT(claims).setProtectedHeader({ alg: "HS256", kid: "one" }).sign(new TextEncoder().encode(jwks)),
    PASSWORD,
  ]);
  for (const token of bad) assert.ok(!await getsIn(broker.connect(SASL), { mechanism: "OAUTHBEARER", token }), token);
  using client = await broker.connect(SASL);
  const lifetimeOf = async (own: JWTPayload) =>
    (await tryLogIn(client, { mechanism: "OAUTHBEARER", token: await sign(own) })).sessionLifetimeMs;
  assert.equal(await lifetimeOf({ scope: ["b"], padding: "x".repeat(100_000) }), 900_000);
  assert.ok(await lifetimeOf({ exp: Date.now() / 1000 + 0.2 }) <= 200);
  await until(async () => !await isServed(client), "the token to expire");
  assert.equal((await broker.admin(`topics list --token-file ${pki.write("token", await sign())}`, SASL)).err, "");
});

securityTest("sasl.oauthbearer.allow.unverified.* skips a claim only if no value is expected", async (pki) => {
  const { jwks, sign } = await signer("one");
  await using broker = await SecuredBroker.start(pki, [SASL], {
    ...oauthSettings(pki.write("jwks", jwks)),
    "sasl.oauthbearer.expected.audience": "",
    "sasl.oauthbearer.allow.unverified.audience": "true",
    "sasl.oauthbearer.allow.unverified.issuer": "true",
  });
  const accepts = async (own: JWTPayload) =>
    getsIn(broker.connect(SASL), { mechanism: "OAUTHBEARER", token: await sign(own) });
  assert.deepEqual([await accepts({ aud: "x" }), await accepts({ iss: "x" })], [true, false]);
});

securityTest("A key set may repeat a key ID", async (pki) => {
  const [first, second, stranger] = await Promise.all(["one", "one", "one"].map(signer));
  const keys = [first, second].flatMap(({ jwks }) => JSON.parse(jwks).keys);
  await using broker = await SecuredBroker.start(
    pki,
    [SASL],
    oauthSettings(pki.write("jwks", JSON.stringify({ keys }))),
  );
  const accepted = [];
  for (const token of await Promise.all([first.sign(), second.sign(), stranger.sign(), second.sign({ aud: "x" })])) {
    accepted.push(await getsIn(broker.connect(SASL), { mechanism: "OAUTHBEARER", token }));
  }
  assert.deepEqual(accepted, [true, true, false, false]);
});

securityTest(
  "Commands URL-encode an OAuth client's secret only with sasl.oauthbearer.header.urlencode",
  async (pki) => {
    const { jwks, sign } = await signer("one");
    await using broker = await SecuredBroker.start(pki, [SASL], oauthSettings(pki.write("jwks", jwks)));
    const logins = new Set<string>();
    await using issuer = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async ({ headers }) => {
      logins.add(atob(headers.get("authorization")!.replace("Basic ", "")));
      return Response.json({ access_token: await sign() });
    });
    for (const more of ["", "sasl.oauthbearer.header.urlencode=true"]) {
      const settings = [
        `security.protocol=${SASL}`,
        "sasl.mechanism=OAUTHBEARER",
        `sasl.oauthbearer.token.endpoint.url=http://127.0.0.1:${issuer.addr.port}`,
        "sasl.oauthbearer.client.credentials.client.id=svc",
        "sasl.oauthbearer.client.credentials.client.secret=a+b/c=",
        more,
      ];
      const file = pki.write("client.properties", settings.join("\n"));
      assert.equal((await broker.admin(`topics list --command-config ${file}`, SASL)).err, "");
    }
    assert.deepEqual([...logins], ["svc:a+b/c=", "svc:a%2Bb%2Fc%3D"]);
  },
);

Deno.test("The JWKS is reloaded for an unknown key ID at a limited rate, and cached for a while in an outage", async () => {
  const [first, second, stranger] = await Promise.all(["1", "2", "3"].map(signer));
  let published = first.jwks;
  let reads = 0;
  let nowMs = 0;
  const validator = new OAuthValidator(new ListenerSecurity(BrokerConfig.of(oauthSettings("/jwks")), SASL), {
    disk: { readFile: () => (reads++, Promise.resolve(Buffer.from(published))) },
    clock: { ...systemClock, monotonicMs: () => nowMs },
    logger: silentLogger,
  });
  const accepts = async ({ sign }: typeof first) => validator.validate(await sign()).then(() => true, () => false);
  assert.ok(await accepts(first));
  published = second.jwks;
  nowMs = 10_000;
  assert.deepEqual(await Array.fromAsync([second, first, stranger, stranger], accepts), [true, false, false, false]);
  assert.equal(reads, 2);
  published = "down";
  nowMs = 20 * 3_600_000;
  assert.deepEqual([await accepts(stranger), await accepts(second), reads], [false, true, 3]);
  // The issuer may have published this key meanwhile.
  await assert.rejects(validator.validate(await stranger.sign()), LoginUnavailable);
  assert.equal(validator.problem, null);
  nowMs *= 2;
  await assert.rejects(validator.validate(await second.sign()), LoginUnavailable);
  assert.match(validator.problem!, /keys cannot be read/);
});

securityTest(
  "Without the issuer's keys, a broker is ready but unhealthy, and lets clients with tokens try again",
  async (pki) => {
    const { jwks, sign } = await signer("one");
    await using broker = await SecuredBroker.start(pki, [SASL], {
      ...oauthSettings(pki.write("jwks", '{"keys":[]}')),
      "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "100",
      "health.listen": "127.0.0.1:0",
    });
    const credentials = { mechanism: "OAUTHBEARER", token: await sign() } as const;
    using client = await broker.connect(SASL);
    // A refusal would resolve, with its error code.
    await assert.rejects(tryLogIn(client, credentials));
    const cause = /listener SASL_PLAINTEXT cannot check tokens: the OAuth issuer's keys cannot be read/;
    await healthSays(broker.process, "/healthz", /"healthy":false,"ready":true/);
    await healthSays(broker.process, "/readyz", /^ok/);
    assert.match((await broker.admin("health")).out, cause);
    pki.write("jwks", jwks);
    await healthSays(broker.process, "/healthz", /"healthy":true/);
    assert.ok(await getsIn(broker.connect(SASL), credentials));
  },
);

Deno.test("A key that cannot be used is named with the reason", async () => {
  const { jwks, sign } = await signer("one");
  const [key] = JSON.parse(jwks).keys;
  const short = generateKeyPairSync("rsa", { modulusLength: 1024 }).publicKey.export({ format: "jwk" });
  const token = await sign();
  const ofRsa = token.replace(/^[^.]+/, Buffer.from('{"alg":"RS256","kid":"one"}').toString("base64url"));
  const cases: [object, string, RegExp][] = [
    [{ ...key, x: `+/${key.x.slice(2)}=` }, token, /key "one" cannot be used: .*base64url/],
    [{ ...key, key_ops: ["sign", "verify"] }, token, /key "one" cannot be used: .*key_ops/],
    [{ ...short, kid: "one" }, ofRsa, /key "one" cannot be used: it has fewer than 2048 bits/],
  ];
  for (const [published, given, reason] of cases) {
    const validator = new OAuthValidator(new ListenerSecurity(BrokerConfig.of(oauthSettings("/jwks")), SASL), {
      disk: { readFile: () => Promise.resolve(Buffer.from(JSON.stringify({ keys: [published] }))) },
      clock: systemClock,
      logger: silentLogger,
    });
    await assert.rejects(validator.validate(given), reason);
  }
});

/** Starts the authentication of a broker with one SASL listener. `stack` stops them. */
async function startAuthentication(
  stack: AsyncDisposableStack,
  dataFolder: string,
  settings: Readonly<Record<string, string>>,
): Promise<Authentication> {
  const state = stateOptions({ disk: realDisk, clock: systemClock, dataFolder });
  const authentication = new Authentication({
    clock: state.clock,
    logger: state.logger,
    stateFiles: state,
    config: BrokerConfig.of({ listeners: `${SASL}://:0`, "connection.failed.authentication.delay.ms": 0, ...settings }),
    audit: new Audit(systemClock, silentLogger, "off"),
    secret: new ClusterSecret(state),
    tls: [],
  });
  stack.defer(inOrder(state.lock, authentication).stop);
  await keepAlive(authentication.start());
  return authentication;
}

securityTest("httpPrincipal() checks Basic and Bearer headers, and hashing is asynchronous", async (pki) => {
  const { jwks, sign } = await signer("one");
  await using stack = new AsyncDisposableStack();
  const authentication = await startAuthentication(stack, pki.folder, {
    ...oauthSettings(pki.write("jwks", jwks)),
    "sasl.enabled.mechanisms": "OAUTHBEARER,SCRAM-SHA-512",
  });
  const mechanism = "SCRAM-SHA-512";
  const hashing = saltPassword(mechanism, `${PASSWORD}:`, undefined, 16384);
  let isHashed = false;
  hashing.then(() => isHashed = true);
  for (let microtask = 0; microtask < 100; microtask++) await null;
  assert.ok(!isHashed);
  const credential = credentialOf(mechanism, await hashing);
  await authentication.users.alter(() => [{ name: "alice", mechanism, credential }]);
  const idOf = async (header: string | null) => (await keepAlive(authentication.httpPrincipal(header, "::1")))?.id;
  assert.equal(await idOf(`Basic ${btoa(`alice:${PASSWORD}:`)}`), "User:alice");
  assert.equal(await idOf(`bearer ${await sign()}`), "User:svc");
  const wrong = ["alice:", "alice:x", `bob:${PASSWORD}:`].map((text) => `Basic ${btoa(text)}`);
  for (const header of [null, "Basic", "Digest a", "Bearer a", ...wrong]) assert.equal(await idOf(header), undefined);
});

securityTest("HTTP Basic authentication rejects a credential of a disabled SCRAM mechanism", async (pki) => {
  await using stack = new AsyncDisposableStack();
  const authentication = await startAuthentication(stack, pki.folder, { "sasl.enabled.mechanisms": "SCRAM-SHA-512" });
  for (const [mechanism, id] of [["SCRAM-SHA-256", undefined], ["SCRAM-SHA-512", "User:alice"]] as const) {
    const credential = credentialOf(mechanism, await saltPassword(mechanism, PASSWORD));
    await authentication.users.alter(() => [{ name: "alice", mechanism, credential }]);
    assert.equal((await keepAlive(authentication.httpPrincipal(`Basic ${btoa(`alice:${PASSWORD}`)}`, "::1")))?.id, id);
  }
});

securityTest("HTTP Basic authentication fails unless a password-based SASL mechanism is enabled", async (pki) => {
  const mechanism = "SCRAM-SHA-512";
  const credential = credentialOf(mechanism, await saltPassword(mechanism, PASSWORD));
  const oauth = oauthSettings(pki.write("jwks", (await signer("one")).jwks));
  const listeners = "PLAINTEXT://127.0.0.1:0";
  for (
    const [settings, id] of [
      [{ ...oauth, "sasl.enabled.mechanisms": "OAUTHBEARER" }, undefined],
      [{ listeners }, undefined],
      [{ listeners, "sasl.enabled.mechanisms": mechanism }, "User:alice"],
    ] as const
  ) {
    await using stack = new AsyncDisposableStack();
    const authentication = await startAuthentication(stack, pki.folder, settings);
    await authentication.users.alter(() => [{ name: "alice", mechanism, credential }]);
    assert.equal((await keepAlive(authentication.httpPrincipal(`Basic ${btoa(`alice:${PASSWORD}`)}`, "::1")))?.id, id);
  }
});

securityTest("A delegation token authenticates as its owner until it expires or is removed", async (pki) => {
  await using broker = await SecuredBroker.start(pki, [SASL], {
    "delegation.token.secret.key": PASSWORD,
    "authorizer.trial.enable": "true",
    "super.users": "User:ANONYMOUS;User:root",
  });
  using stack = new DisposableStack();
  const connect = async (credentials: SaslCredentials) => stack.use(await loggedIn(broker.connect(SASL), credentials));
  for (const name of ["bob", "eve", "root"]) await broker.createUser(name);
  const [alice, bob, eve, root] = await Promise.all(
    ["alice", "bob", "eve", "root"].map((name) => connect(scram(name))),
  );
  const create = (client: RawClient, more = {}) =>
    client.call(createDelegationTokenRequest, createDelegationTokenResponse, 3, {
      ownerPrincipalType: "User",
      ownerPrincipalName: "alice",
      maxLifetimeMs: -1,
      renewers: [{ principalType: "User", principalName: "bob" }],
      ...more,
    });
  const { tokenId, hmac, issueTimestampMs, expiryTimestampMs, maxTimestampMs } = await create(alice);
  assert.deepEqual([expiryTimestampMs, maxTimestampMs].map((ms) => (ms - issueTimestampMs) / 86_400_000), [1, 7]);
  const token = { ...scram(tokenId, Buffer.from(hmac).toString("base64")), isDelegationToken: true };
  broker.secrets.push(token.password);
  assertNoSecret(await Deno.readTextFile(`${broker.process.dataFolder}/__cluster/tokens.json`), token.password);
  const worker = await connect(token);
  await broker.logged(/authenticated.*User:alice.*"byToken":true/);
  for (const flaw of [{ isDelegationToken: false }, { password: "x" }, scram()]) {
    assert.ok(!await getsIn(broker.connect(SASL), { ...token, ...flaw }));
  }

  const anonymous = stack.use(await broker.connect("PLAINTEXT"));
  const created = [create(worker), create(anonymous), create(eve), create(root, { ownerPrincipalType: "Broker" })];
  assert.deepEqual((await Promise.all(created)).map(({ errorCode }) => errorCode), [64, 64, 65, 67]);
  const visible = async (client: RawClient) =>
    (await client.call(describeDelegationTokenRequest, describeDelegationTokenResponse, 3, { owners: null })).tokens
      .length;
  assert.deepEqual(await Promise.all([alice, bob, root, eve, worker].map(visible)), [1, 1, 1, 0, 0]);
  const renew = async (client: RawClient) =>
    (await client.call(renewDelegationTokenRequest, renewDelegationTokenResponse, 2, { hmac, renewPeriodMs: -1 }))
      .errorCode;
  assert.deepEqual(await Promise.all([bob, eve, worker].map(renew)), [0, 63, 64]);

  const expire = (expiryTimePeriodMs: number) =>
    bob.call(expireDelegationTokenRequest, expireDelegationTokenResponse, 2, { hmac, expiryTimePeriodMs });
  assert.equal((await expire(1e12)).expiryTimestampMs, maxTimestampMs);
  await expire(0);
  await worker.closedByBroker();
  assert.ok(!await getsIn(broker.connect(SASL), token));
  assert.equal(await renew(bob), ErrorCode.DELEGATION_TOKEN_EXPIRED);
  await expire(-1);
  assert.equal(await renew(bob), ErrorCode.DELEGATION_TOKEN_NOT_FOUND);

  // Creating one's own tokens takes no right, so one user must not be able to fill their file.
  const renewers = Array(5).fill({ principalType: "User", principalName: "x".repeat(30_000) });
  const large = async (client: RawClient) => (await create(client, { ownerPrincipalName: null, renewers })).errorCode;
  assert.deepEqual([await large(eve), await large(eve), await large(bob)], [0, ErrorCode.POLICY_VIOLATION, 0]);
});
