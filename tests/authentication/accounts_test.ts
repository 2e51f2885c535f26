/** What passwords can cost before they are known to be right. */

import assert from "node:assert/strict";
import { Accounts } from "../../lib/authentication/accounts.ts";
import { PendingLogins } from "../../lib/authentication/pending_logins.ts";
import { UserStore } from "../../lib/authentication/user_store.ts";
import { othersTurn } from "../../lib/clock.ts";
import { realDisk } from "../../lib/disk/real_disk.ts";
import { saslPrep } from "../../lib/sasl/scram.ts";
import { SimulatedClock } from "../simulation/machine/simulated_clock.ts";
import { stateOptions } from "../support/brokers/cluster_state.ts";

function noAccounts(): Accounts {
  const clock = new SimulatedClock();
  const users = new UserStore(stateOptions({ disk: realDisk, clock, dataFolder: "unused" }));
  return new Accounts({ clock, users, tokens: null });
}

Deno.test("A long run of combining marks is not sorted, which would stall the broker", () => {
  const name = "a" + "\u0301".repeat(1000) + "\u0316".repeat(1000);
  assert.ok(saslPrep(name) === name);
  assert.equal(saslPrep("e\u0301"), "é");
});

Deno.test("A huge password does not wait in memory to be hashed", async () => {
  await assert.rejects(noAccounts().checkPassword("a", "x".repeat(500_000), [], { clientHost: "::1" }), /too long/);
});

Deno.test("A flood of passwords from one address neither locks out another nor goes first", async () => {
  const accounts = noAccounts();
  const leaving = new AbortController();
  const outcomes: string[] = [];
  const attempt = (clientHost: string) =>
    accounts.checkPassword("a", "x", [], { clientHost, signal: leaving.signal })
      .catch(({ message }) => outcomes.push(`${clientHost}: ${message}`));
  const flood = Array.from({ length: 4097 }, () => attempt("flood"));
  await attempt("other");
  const expected = ["flood: too many log-ins at once", "flood: unknown user", "other: unknown user"];
  assert.deepEqual(outcomes, expected);
  leaving.abort();
  await Promise.all(flood);
});

Deno.test("Log-ins take one step per turn, and more if a busy broker's turns are long", async () => {
  for (const [turnMs, expected] of [[2, 11], [40, 111]]) {
    const clock = new SimulatedClock();
    const pending = new PendingLogins(clock, 2048, 1024);
    let steps = 0;
    for (let count = 0; count < 1000; count++) pending.turn({ clientHost: "a", close() {} }).then(() => steps++);
    for (let turn = 0; turn < 10; turn++) {
      clock.advance(turnMs);
      await othersTurn();
    }
    assert.equal(steps, expected);
  }
});
