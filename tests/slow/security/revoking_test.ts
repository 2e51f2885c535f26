/** What ends a thief's access, and what slows a guesser. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { FailedLogins } from "../../../lib/security/authentication/failed_logins.ts";
import { claimOf, LoginFailure } from "../../../lib/security/sasl/server.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { drainEventLoop } from "../../support/event_loop.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { getsIn, loggedIn, scram } from "../../support/security/sasl_steps.ts";
import { PASSWORD, SecuredBroker, securityTest } from "../../support/security/secured_broker.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

const SASL = "SASL_PLAINTEXT";

securityTest("A secured broker revokes credentials and resists hostile clients", async (pki, t) => {
  const health = freePort();
  const web = freePort();
  await using broker = await SecuredBroker.start(pki, [SASL], {
    "delegation.token.secret.key": PASSWORD,
    "authorizer.class.name": "StandardAuthorizer",
    "super.users": "User:ANONYMOUS;User:root",
    "sasl.users": 'user_app="stolen"',
    "max.failed.authentication.rate": "1",
    "health.listen": `127.0.0.1:${health}`,
    "console.listen": `127.0.0.1:${web}`,
  });
  for (const name of ["root", "eve"]) await broker.createUser(name);
  const call = async (user: string, api: string, fields: object) => {
    using client = await LooseClient.connect(broker.ports[SASL], user, PASSWORD);
    return await client.call(api, fields);
  };
  const endings = {
    async "an administrator expires it"(hmac: Uint8Array) {
      const expire = async (user: string) =>
        (await call(user, "ExpireDelegationToken", { hmac, expiryTimePeriodMs: -1 })).errorCode;
      assert.deepEqual([await expire("eve"), await expire("root")], [63, 0]);
    },
    async "its user is deleted, also if the name comes back"() {
      await broker.admin("users delete alice");
      await broker.createUser("alice");
    },
  };
  for (const [how, end] of Object.entries(endings)) {
    await t.step(`a delegation token is revoked when ${how}`, async () => {
      const { tokenId, hmac } = await call("alice", "CreateDelegationToken", {});
      const token = { ...scram(tokenId, Buffer.from(hmac).toString("base64")), isDelegationToken: true };
      using thief = await loggedIn(broker.connect(SASL), token);
      await end(hmac);
      assert.ok(!await getsIn(broker.connect(SASL), token));
      await thief.closedByBroker();
      assert.deepEqual((await call("root", "DescribeDelegationToken", { owners: null })).tokens, []);
    });
  }
  await t.step("deleting a user does not reactivate its password from the static config", async () => {
    assert.ok(await getsIn(broker.connect(SASL), scram("app", "stolen")));
    const changed = await broker.admin(`users set-password app --password-file ${pki.write("new", PASSWORD)}`);
    assert.equal(changed.err, "");
    assert.equal((await broker.admin("users delete app")).code, 0);
    assert.ok(!await getsIn(broker.connect(SASL), scram("app", "stolen")));
  });
  await t.step("groups list escapes control characters in group IDs", async () => {
    const groupId = "a\x1b[2J\nb\x9b\u202e";
    const join = () =>
      call("root", "JoinGroup", { groupId, sessionTimeoutMs: 60_000, protocolType: "x", protocols: [{}] });
    await until(async () => (await join()).memberId !== "", "the group");
    assert.ok((await broker.admin("groups list")).out.includes(String.raw`a\u001b[2J\u000ab\u009b\u202e`));
    assert.ok((await broker.admin("groups list --json")).out.includes(String.raw`a\u001b[2J\nb\u009b\u202e`));
  });
  await t.step("the health port on loopback answers 403 to a foreign Host header", async () => {
    for (const [host, status] of [["evil.example", 403], ["localhost", 401], ["127.0.0.1:1", 401]]) {
      using client = await RawClient.connect(health);
      await client.sendBytes(Buffer.from(`GET /partitions HTTP/1.1\r\nHost: ${host}\r\nConnection: close\r\n\r\n`));
      assert.match(await new Response(client.connection.readable).text(), new RegExp(`^HTTP/1.1 ${status}`));
    }
  });
  await t.step("failed logins are rate-limited on the Kafka, health and console ports", async () => {
    const headers = { authorization: `Basic ${btoa("root:guess")}`, "content-type": "application/json" };
    const guess = async (localAddress: string, url: string, method: string) => {
      using client = Deno.createHttpClient({ localAddress });
      await (await fetch(url, { client, method, headers })).text();
    };
    const outcomes = await Promise.all(
      Array.from({ length: 50 }, () => [
        getsIn(broker.connect(SASL), { ...scram("root", "guess"), mechanism: "PLAIN" }).catch(() => "disconnected"),
        guess("127.0.0.2", `http://127.0.0.1:${health}/metrics`, "GET"),
        guess("127.0.0.3", `http://127.0.0.1:${web}/api/login`, "POST"),
      ]).flat(),
    );
    assert.ok(outcomes.includes("disconnected") && outcomes.includes(false));
    for (const host of [1, 2, 3]) {
      await broker.logged(new RegExp(`127.0.0.${host}.*too many failed authentications`));
      await broker.logged(new RegExp(`reached a limit.*max.failed.authentication.rate.*127.0.0.${host}`));
    }
  });
});

Deno.test("FailedLogins answers a guessing address once a second, right or wrong, and does not delay others", async () => {
  const clock = new SimulatedClock();
  const failures = new FailedLogins(clock, 1);
  const told: string[] = [];
  const attempt = (host: string, isRight: boolean) =>
    failures.attempt(
      { clientHost: host, claim: crypto.randomUUID() },
      () => isRight ? Promise.resolve("right") : Promise.reject(new LoginFailure("wrong")),
    )
      .catch(({ message }) => message).then((verdict) => told.push(verdict));
  const toldWithin = async (ms: number) => {
    await drainEventLoop();
    clock.advance(ms);
    await drainEventLoop();
    return told.splice(0);
  };
  for (let count = 0; count < 100; count++) attempt("a", count === 12 || count === 99);
  attempt("b", true);
  assert.deepEqual((await toldWithin(0)).sort(), ["right", ...new Array(11).fill("wrong")]);
  assert.deepEqual(await toldWithin(1000), ["wrong"]);
  assert.deepEqual((await toldWithin(1000)).sort(), ["right", "wrong"]);
  assert.deepEqual((await toldWithin(3000)).filter((one) => !one.startsWith("too many")), ["wrong", "wrong", "wrong"]);
});

Deno.test("FailedLogins answers retries of stale passwords once a second, without delaying other credentials", async () => {
  const clock = new SimulatedClock();
  const failures = new FailedLogins(clock, 1);
  let verdicts = 0;
  let logins = 0;
  for (let second = 0; second < 60; second++) {
    for (let client = 0; client < 20; client++) {
      const claim = claimOf("SCRAM-SHA-512", `n,,n=user${client % 3},r=${crypto.randomUUID()}`);
      failures.attempt({ clientHost: "a", claim }, () => Promise.reject(new LoginFailure("wrong")))
        .catch(({ message }) => verdicts += Number(message === "wrong"));
    }
    failures.attempt({ clientHost: "a", claim: "other" }, () => Promise.resolve()).then(() => logins++);
    await drainEventLoop();
    assert.equal(logins, second + 1);
    clock.advance(1000);
  }
  assert.ok(verdicts >= 60 && verdicts <= 70, `${verdicts}`);
});

const neighbors = {
  "Guessing one user's password delays no other user's first login": {
    wrong: () => ({ user: "root", claim: crypto.randomUUID() }),
    right: (second: number) => ({ user: `user${second}`, claim: `${second}` }),
  },
  "Guessing many users' passwords delays no user that has logged in before": {
    wrong: () => ({ claim: crypto.randomUUID() }),
    right: () => ({ claim: "known" }),
  },
  "An outdated SCRAM password delays no other application of its user": {
    wrong: () => ({ claim: "app", hidesPassword: true, clientId: "outdated" }),
    right: (second: number) => ({ claim: "app", hidesPassword: true, clientId: `new${second}` }),
  },
  "A password guesser gains nothing by imitating valid client IDs": {
    wrong: (at: number) => ({ user: "app", claim: crypto.randomUUID(), clientId: `${at}` }),
    right: (second: number) => ({ user: "app", claim: "right", clientId: `${second % 20}` }),
  },
};
for (const [title, { wrong, right }] of Object.entries(neighbors)) {
  Deno.test(`${title}, and wrong passwords are checked once a second per address`, async () => {
    const clock = new SimulatedClock();
    const failures = new FailedLogins(clock, 1);
    const logIn = (second: number) => failures.attempt({ clientHost: "a", ...right(second) }, () => Promise.resolve());
    const isImitated = title.includes("imitating");
    for (let at = 0; at < (isImitated ? 20 : 1); at++) await logIn(at);
    let verdicts = 0;
    let logins = 0;
    for (let second = 1; second <= 60; second++) {
      for (let at = 0; at < 20; at++) {
        failures.attempt({ clientHost: "a", ...wrong(at) }, () => Promise.reject(new LoginFailure("wrong")))
          .catch(({ message }) => verdicts += Number(message === "wrong"));
      }
      logIn(second).then(() => logins++, () => {});
      await drainEventLoop();
      if (!isImitated) assert.equal(logins, second);
      clock.advance(1000);
    }
    assert.ok(verdicts >= 60 && verdicts <= 70, `${verdicts}`);
  });
}
