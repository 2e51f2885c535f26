/** What passwords can cost before they are known to be right. */

import assert from "node:assert/strict";
import { storePassword, type Users } from "../../../lib/admin/operations/users.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import type { Connection } from "../../../lib/network/server/connection.ts";
import { Accounts } from "../../../lib/security/authentication/accounts.ts";
import { ConnectionLogin, type ListenerLogins } from "../../../lib/security/authentication/connection_login.ts";
import { FailedLogins, TooManyFailures } from "../../../lib/security/authentication/failed_logins.ts";
import { PendingLogins } from "../../../lib/security/authentication/pending_logins.ts";
import { UserStore } from "../../../lib/security/authentication/user_store.ts";
import { saslPrep } from "../../../lib/security/sasl/scram.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { stateOptions } from "../../support/brokers/cluster_state.ts";
import { drainEventLoop } from "../../support/event_loop.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

function noAccounts(): Accounts {
  const clock = new SimulatedClock();
  const users = new UserStore(stateOptions({ disk: realDisk, clock, dataFolder: "unused" }));
  return new Accounts({ clock, users, tokens: null });
}

Deno.test("saslPrep() does not normalize a long run of combining marks, which would stall the broker", () => {
  const name = "a" + "\u0301".repeat(1000) + "\u0316".repeat(1000);
  assert.ok(saslPrep(name) === name);
  assert.equal(saslPrep("e\u0301"), "é");
});

Deno.test("checkPassword() rejects a password of 500 kB as too long", async () => {
  await assert.rejects(noAccounts().checkPassword("a", "x".repeat(500_000), [], { clientHost: "::1" }), /too long/);
});

Deno.test("A flood of password checks from one address does not starve another address", async () => {
  const accounts = noAccounts();
  const leaving = new AbortController();
  const outcomes: string[] = [];
  const attempt = (clientHost: string) =>
    accounts.checkPassword("a", "x", [], { clientHost, signal: leaving.signal })
      .catch(({ message }) => outcomes.push(`${clientHost}: ${message}`));
  const flood = Array.from({ length: 8193 }, () => attempt("flood"));
  await attempt("other");
  const expected = ["flood: too many concurrent authentications", "flood: unknown user", "other: unknown user"];
  assert.deepEqual(outcomes, expected);
  leaving.abort();
  await Promise.all(flood);
});

Deno.test("A correct password queued after 30 wrong guesses is rejected with TooManyFailures", async () => {
  const accounts = noAccounts();
  const clock = new SimulatedClock();
  const failures = new FailedLogins(clock, 1);
  const checks: Promise<unknown>[] = [];
  const guess = (password: string) => {
    const applicant = { clientHost: "a", user: "alice", claim: password };
    const check = accounts.checkPassword("alice", password, ["30"], applicant);
    checks.push(check);
    return failures.attempt(applicant, () => check).catch((error) => error);
  };
  const outcomes = Array.from({ length: 31 }, (_, at) => guess(`${at}`));
  await Promise.allSettled(checks);
  await drainEventLoop();
  clock.advance(5000);
  assert.ok(await outcomes[30] instanceof TooManyFailures);
});

Deno.test("PendingLogins still completes authentications while more arrive than it may hold", async () => {
  for (const hostOf of [() => "a", (index: number) => `host ${index}`]) {
    const clock = new SimulatedClock();
    const pending = new PendingLogins(clock, 100, 1024);
    let arrived = 0;
    let loggedIn = 0;
    const logIn = async () => {
      let isClosed = false;
      const connection = {
        clientHost: hostOf(arrived++),
        close() {
          isClosed = true;
          pending.delete(connection);
        },
      };
      pending.add(connection);
      for (let step = 0; step < 3 && !isClosed; step++) await pending.turn(connection, step > 0);
      if (!isClosed) loggedIn++;
      pending.delete(connection);
    };
    while (arrived < 100) logIn();
    for (let turn = 0; turn < 100; turn++) {
      for (let count = 0; count < 10; count++) logIn();
      await drainEventLoop();
      clock.advance(2);
    }
    assert.ok(loggedIn >= 40, `${loggedIn} have logged in`);
  }
});

Deno.test("PendingLogins runs one step per event loop iteration, and more if iterations are slow", async () => {
  for (const [turnMs, expected] of [[2, 11], [40, 101]]) {
    const clock = new SimulatedClock();
    const pending = new PendingLogins(clock, 2048, 1024);
    let steps = 0;
    for (let count = 0; count < 1000; count++) pending.turn({ clientHost: "a", close() {} }).then(() => steps++);
    for (let turn = 0; turn < 10; turn++) {
      await drainEventLoop();
      clock.advance(turnMs);
    }
    await drainEventLoop();
    assert.equal(steps, expected);
  }
});

Deno.test("A fragmented TLS handshake loses its priority, and stops when its connection closes", async () => {
  const priorities: boolean[] = [];
  const pending = {
    add() {},
    delete() {},
    turn(_: unknown, hasPriority: boolean) {
      if (priorities.push(hasPriority) === 20) login.close();
      return Promise.resolve();
    },
  };
  const common = { clock: new SimulatedClock(), config: BrokerConfig.of({}), revocable: new Set() };
  const shared = { ...common, pending, security: { protocol: "SSL" } } as unknown as ListenerLogins;
  const login = new ConnectionLogin({ close() {} } as unknown as Connection, shared);
  let pieces = 0;
  await login.secure(async (turn) => {
    for (; pieces < 100; pieces++) await turn();
    return { clientChain: [], serverCertificate: new Uint8Array(), serverName: null };
  });
  assert.equal(pieces, 19);
  assert.deepEqual(priorities, [false, ...Array(9).fill(true), ...Array(10).fill(false)]);
});

Deno.test("PendingLogins runs only one expensive step per event loop iteration", async () => {
  const clock = new SimulatedClock();
  const pending = new PendingLogins(clock, 2048, 1024);
  let steps = 0;
  for (let count = 0; count < 100; count++) {
    pending.turn({ clientHost: "a", close() {} }).then(() => (steps++, clock.advance(30)));
  }
  for (let turn = 1; turn <= 5; turn++) {
    await drainEventLoop();
    assert.equal(steps, turn);
    clock.advance(100);
  }
});

Deno.test("PendingLogins admits 256 concurrent SASL messages of 20 kB, but only 64 of 500 kB", () => {
  for (const [bytes, expected] of [[20_000, 256], [500_000, 64]]) {
    const pending = new PendingLogins(new SimulatedClock(), 1000, 512 << 10);
    const clients = Array.from({ length: 300 }, () => ({ clientHost: "a", close() {} }));
    assert.equal(clients.filter((one) => pending.admitsFrame(one, bytes)).length, expected);
    pending.delete(clients[0]);
    assert.ok(pending.admitsFrame(clients[299], bytes));
  }
});

Deno.test("The authentication timeout excludes the time that the client waits for the broker", async () => {
  const clock = new SimulatedClock();
  const pending = { add() {}, delete() {}, turn: () => drainEventLoop().then(() => clock.advance(60_000)) };
  const shared = { clock, config: BrokerConfig.of({}), pending, security: { protocol: "SASL_SSL", hasSasl: true } };
  let isClosed = false;
  const connection = { close: () => isClosed = true } as unknown as Connection;
  await new ConnectionLogin(connection, shared as unknown as ListenerLogins).secure(async (turn) => {
    clock.advance(29_000);
    await turn();
    return { clientChain: [], serverCertificate: new Uint8Array(), serverName: null };
  });
  assert.ok(!isClosed);
  clock.advance(1000);
  assert.ok(isClosed);
});

Deno.test("PendingLogins queues a large SASL message until memory is free, and reports the limit", () => {
  const events: string[] = [];
  const pending = new PendingLogins(new SimulatedClock(), 1000, 512 << 10, (setting) => events.push(setting));
  const clients = Array.from({ length: 65 }, () => ({ clientHost: "a", close() {} }));
  for (const one of clients) pending.admitsFrame(one, 500_000, () => events.push("granted"));
  assert.deepEqual(events.splice(0), ["the bound on large authentication messages"]);
  pending.delete(clients[0]);
  assert.deepEqual(events, ["granted"]);
});

Deno.test("storePassword() rejects unexpanded environment placeholders, but accepts other text in braces", async () => {
  const users = { alter: () => Promise.resolve() } as unknown as Users;
  await storePassword(users, "alice", "${a:b}");
  for (const password of ["${PASSWORD}", "${PASSWORD:-x}", "${env:PASSWORD}"]) {
    await assert.rejects(storePassword(users, "alice", password), /placeholder/);
  }
});
