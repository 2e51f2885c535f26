import assert from "node:assert/strict";
import { ErrorCode, isRefusal } from "../../../../lib/base/errors.ts";
import {
  entityOf,
  partsOf,
  type QuotaEntity,
  QuotaTable,
  valueProblem,
} from "../../../../lib/security/quotas/quota_table.ts";

function table(...quotas: [QuotaEntity, number][]): QuotaTable {
  return QuotaTable.of(
    quotas.map(([entity, rate]) => ({ entity, values: new Map([["producer_byte_rate", rate] as const]) })),
  );
}

/** From the weakest to the strongest of those that hold for user u with client id c. */
const precedence: QuotaEntity[] = [
  { clientId: null },
  { clientId: "c" },
  { user: null },
  { user: null, clientId: null },
  { user: null, clientId: "c" },
  { user: "u" },
  { user: "u", clientId: null },
  { user: "u", clientId: "c" },
];

Deno.test("QuotaTable.find() returns the quota of the most specific matching entity", () => {
  const others: [QuotaEntity, number][] = [
    [{ user: "v" }, 100],
    [{ clientId: "d" }, 101],
    [{
      user: "u",
      clientId: "d",
    }, 102],
  ];
  assert.equal(table(...others).find("producer_byte_rate", "u", "c"), null);
  precedence.forEach((_, strongest) => {
    const present = precedence.slice(0, strongest + 1).map((
      entity,
      index,
    ): [QuotaEntity, number] => [entity, index + 1]);
    assert.equal(table(...others, ...present).find("producer_byte_rate", "u", "c")?.rate, strongest + 1);
  });
});

Deno.test("A quota is shared per user, per client ID or per pair of both, according to its entity", () => {
  const scope = (entity: QuotaEntity, user: string, clientId: string) =>
    table([entity, 1]).find("producer_byte_rate", user, clientId)?.scope;
  assert.equal(scope({ user: null }, "u", "c"), scope({ user: "u" }, "u", "d"));
  assert.notEqual(scope({ user: null }, "u", "c"), scope({ user: null }, "v", "c"));
  assert.equal(scope({ clientId: null }, "u", "c"), scope({ clientId: "c" }, "v", "c"));
  assert.notEqual(scope({ clientId: null }, "u", "c"), scope({ clientId: null }, "u", "d"));
  assert.notEqual(scope({ user: null, clientId: null }, "u", "c"), scope({ user: null, clientId: null }, "u", "d"));
  assert.notEqual(scope({ user: null, clientId: null }, "u", "c"), scope({ user: null, clientId: null }, "v", "c"));
});

Deno.test("QuotaTable.find() resolves each quota key independently", () => {
  const quotas = QuotaTable.of([
    { entity: { user: "u" }, values: new Map([["request_percentage", 50]]) },
    { entity: { clientId: "c" }, values: new Map([["consumer_byte_rate", 7]]) },
  ]);
  assert.equal(quotas.find("request_percentage", "u", "c")?.rate, 50);
  assert.equal(quotas.find("consumer_byte_rate", "u", "c")?.rate, 7);
  assert.equal(quotas.find("producer_byte_rate", "u", "c"), null);
  assert.deepEqual([quotas.has("consumer_byte_rate"), quotas.has("controller_mutation_rate")], [true, false]);
});

Deno.test("QuotaTable treats * and = in entity names literally", () => {
  assert.equal(table([{ user: "*" }, 1]).find("producer_byte_rate", "u", "c"), null);
  assert.equal(table([{ user: "a", clientId: "b" }, 1]).find("producer_byte_rate", "a=b", ""), null);
});

Deno.test("QuotaTable.altered() sets and removes quotas, and returns INVALID_REQUEST for invalid changes", () => {
  const set = (key: string, value: number) => ({ key, value, remove: false });
  const remove = (key: string) => ({ key, value: 0, remove: true });
  const alter = (present: QuotaTable, ...changes: ReturnType<typeof set>[]) => {
    const outcome = present.altered({ user: "u" }, changes);
    assert.ok(outcome instanceof QuotaTable);
    return outcome;
  };
  let present = alter(QuotaTable.empty, set("producer_byte_rate", 1024.0000001), set("controller_mutation_rate", 0.5));
  assert.equal(present.find("producer_byte_rate", "u", "c")?.rate, 1024);
  present = alter(present, remove("producer_byte_rate"), remove("consumer_byte_rate"));
  assert.deepEqual(
    [...present.entries()],
    [{ entity: { user: "u" }, values: new Map([["controller_mutation_rate", 0.5]]) }],
  );
  present = alter(present, remove("controller_mutation_rate"));
  assert.deepEqual([...present.entries()], []);
  for (
    const changes of [
      [set("no_rate", 1)],
      [set("connection_creation_rate", 1)],
      [set("producer_byte_rate", 1), set("producer_byte_rate", 2)],
      [set("producer_byte_rate", 1.5)],
      [set("request_percentage", 0)],
      [set("request_percentage", NaN)],
    ]
  ) {
    const outcome = QuotaTable.empty.altered({ user: "u" }, changes);
    assert.ok(isRefusal(outcome));
    assert.equal(outcome.errorCode, ErrorCode.INVALID_REQUEST);
  }
});

Deno.test("Quota values must be positive and finite, and byte rates must be integers", () => {
  assert.equal(valueProblem("controller_mutation_rate", 0.01), null);
  assert.equal(valueProblem("consumer_byte_rate", 1e15), null);
  assert.match(valueProblem("consumer_byte_rate", 0.0000001)!, /whole/);
  assert.match(valueProblem("request_percentage", -1)!, /greater than 0/);
  assert.match(valueProblem("request_percentage", Infinity)!, /greater than 0/);
});

Deno.test("entityOf() parses a user and client ID, and rejects empty, malformed and unknown quota entities", () => {
  const part = (entityType: string, entityName: string | null) => ({ entityType, entityName });
  assert.deepEqual(entityOf([part("client-id", "c"), part("user", null)]), { user: null, clientId: "c" });
  assert.deepEqual(partsOf({ user: null, clientId: "c" }), [part("user", null), part("client-id", "c")]);
  for (
    const parts of [[], [part("user", "")], [part("ip", "10.0.0")], [part("__proto__", "x")]]
  ) {
    assert.ok(isRefusal(entityOf(parts)), JSON.stringify(parts));
  }
});

Deno.test("A connection_creation_rate that rounds to more than 2^31 - 1 is rejected", () => {
  assert.equal(valueProblem("connection_creation_rate", 2 ** 31 - 1), null);
  assert.notEqual(valueProblem("connection_creation_rate", 2 ** 31 - 5e-7), null);
});
