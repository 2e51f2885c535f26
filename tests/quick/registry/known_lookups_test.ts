/** The lookups that a broker answers by itself. `tests/slow/registry/cluster_test.ts` has several brokers. */

import assert from "node:assert/strict";
import { KnownLookups } from "../../../lib/broker/schemas/known_lookups.ts";
import type { RegistryReply } from "../../../lib/registry/api.ts";
import type { Access } from "../../../lib/security/authorization/authorizer.ts";
import { drainEventLoop } from "../../support/event_loop.ts";
import { registryTest } from "../../support/schemas/machine.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

const ORDERS_ONLY = {
  holds: (_operation: string, _type: string, name: string) => name === "orders",
} as unknown as Access;

function replyOf(body: string, subjects = ["orders-value"]): RegistryReply {
  return { status: 200, body, lasts: { revision: "1", subjects } };
}

function setUp(currentRevision = (): string | null => "1") {
  const clock = new SimulatedClock();
  const known = new KnownLookups({
    clock,
    maxBytes: 10_000,
    currentRevision: () => Promise.resolve(currentRevision()),
  });
  return {
    clock,
    known,
    learn: (key: string, reply = replyOf("a")) => known.learn(key, () => Promise.resolve(reply)),
    has: (key: string) => known.get(key, ORDERS_ONLY) !== undefined,
  };
}

Deno.test("The schema lookup cache serves a response only to a caller with Describe on all its subjects", async () => {
  const { learn, has } = setUp();
  await learn("own");
  await learn("resolved", replyOf("a", ["orders-value", "salaries-value"]));
  assert.deepEqual(["own", "resolved"].map(has), [true, false]);
});

Deno.test("The schema lookup cache evicts its oldest response when full, and skips an oversized one", async () => {
  const { learn, has } = setUp();
  for (const key of "abc") await learn(key, replyOf("x".repeat(2000)));
  await learn("d", replyOf("x".repeat(5000)));
  assert.deepEqual([..."abcd"].map(has), [false, true, true, false]);
});

Deno.test("The schema lookup cache drops a response that was in flight during an invalidation", async () => {
  const { known, learn, has } = setUp();
  const learning = learn("a");
  known.forget();
  await learning;
  assert.ok(!has("a"));
});

Deno.test("The schema lookup cache is kept if the registry's owner is unreachable, and cleared on a new revision", async () => {
  const revisions = ["1", null, "2"];
  const { clock, learn, has } = setUp(() => revisions.shift()!);
  await learn("a");
  for (const isKept of [true, true, false]) {
    clock.advance(5000);
    await drainEventLoop();
    assert.equal(has("a"), isKept);
  }
});

registryTest("A cached GET /schemas/ids/ID reflects deletions, registrations and imports at once", async (rest) => {
  const lookUp = async () => {
    const { json: { subject, deleted } } = await rest.call("GET /schemas/ids/1?subject=s");
    return `${subject} ${deleted}`;
  };
  const changes = [
    [() => rest.register("other", '"int"'), "other false"],
    [() => rest.register(":.old:s", '"long"'), "other false"],
    [() => rest.ok("PUT /mode/:.old:s?force=true", { mode: "IMPORT" }), "other false"],
    [() => rest.register(":.old:s", '"long"', { id: 1 }), ":.old:s false"],
    [() => rest.register("s", '"int"'), "s false"],
    [() => rest.ok("DELETE /subjects/s"), "s true"],
    [() => rest.ok("PUT /mode/s", { mode: "IMPORT" }), "s true"],
    [() => rest.register("s", '"int"', { id: 1, version: 1 }), "s false"],
    [() => rest.ok("DELETE /subjects/s"), "s true"],
    [() => rest.ok("DELETE /subjects/s?permanent=true"), ":.old:s false"],
  ] as const;
  for (const [change, expected] of changes) {
    await change();
    assert.equal(await lookUp(), expected);
  }
});
