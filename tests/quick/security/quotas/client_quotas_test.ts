import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { BROKER_PRINCIPAL, type Principal, userPrincipal } from "../../../../lib/base/principal.ts";
import { BrokerConfig } from "../../../../lib/config/broker_config.ts";
import { ClientQuotas } from "../../../../lib/security/quotas/client_quotas.ts";
import { type QuotaEntity, type QuotaKind, QuotaTable } from "../../../../lib/security/quotas/quota_table.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";

const settings = {
  "quota.window.num": 3,
  "quota.window.size.seconds": 1,
  "controller.quota.window.num": 2,
  "controller.quota.window.size.seconds": 5,
};

function quotas(kind: QuotaKind, rate: number, entity: QuotaEntity = { clientId: null }) {
  const clock = new SimulatedClock();
  const table = QuotaTable.of([{ entity, values: new Map([[kind, rate]]) }]);
  return { clock, quotas: new ClientQuotas({ clock, config: BrokerConfig.of(settings), table: () => table }) };
}

const principal = userPrincipal("alice");
const client = { principal, clientId: "c" };

Deno.test("producer_byte_rate throttles a client while it exceeds its rate", () => {
  const { clock, quotas: held } = quotas("producer_byte_rate", 100);
  assert.equal(held.produced(client, 200), 0);
  assert.equal(held.produced(client, 50), 500);
  assert.equal(held.produced({ principal, clientId: "d" }, 200), 0);
  clock.advance(1000);
  assert.equal(held.produced(client, 50), 0);
});

Deno.test("Clients without an id share the default client id's quota, and a user's clients share the user's", () => {
  const { quotas: held } = quotas("producer_byte_rate", 100);
  assert.equal(held.produced({ principal, clientId: null }, 200), 0);
  assert.equal(held.produced({ principal, clientId: "" }, 100), 1000);
  const { quotas: byUser } = quotas("producer_byte_rate", 100, { user: "alice" });
  assert.equal(byUser.produced({ principal, clientId: "a" }, 200), 0);
  assert.equal(byUser.produced({ principal, clientId: "b" }, 100), 1000);
});

Deno.test("consumer_byte_rate does not charge a throttled fetch, and allows it after the throttle time", () => {
  const { clock, quotas: held } = quotas("consumer_byte_rate", 100);
  assert.equal(held.maxFetchBytes(client), 200);
  assert.equal(held.fetching(client, 150), 0);
  assert.equal(held.fetching(client, 150), 1000);
  assert.equal(held.fetching(client, 150), 1000);
  clock.advance(1000);
  assert.equal(held.fetching(client, 150), 0);
});

Deno.test("consumer_byte_rate allows one response above the burst size, and throttles the next fetch for it", () => {
  const { clock, quotas: held } = quotas("consumer_byte_rate", 100);
  assert.equal(held.fetching(client, 1000), 0);
  assert.equal(held.fetching(client, 1), 8010);
  clock.advance(10_000);
  assert.equal(held.fetching(client, 1000), 0);
});

Deno.test("request_percentage throttles by request time, for at most one quota window", () => {
  const { quotas: held } = quotas("request_percentage", 10);
  assert.equal(held.spent(client, 200), 0);
  assert.equal(held.spent(client, 50), 500);
  assert.equal(held.spent(client, 5000), 1000);
});

Deno.test("A strict controller_mutation_rate can be exceeded once, then returns THROTTLING_QUOTA_EXCEEDED", () => {
  const { clock, quotas: held } = quotas("controller_mutation_rate", 2);
  const quota = held.mutations(client, "strict");
  assert.equal(quota.take(19), null);
  assert.equal(quota.take(11), null);
  assert.equal(quota.throttleMs, 0);
  assert.equal(quota.take(1)?.errorCode, ErrorCode.THROTTLING_QUOTA_EXCEEDED);
  assert.equal(quota.throttleMs, 5000);
  clock.advance(5000);
  const later = held.mutations(client, "strict");
  assert.equal(later.take(1), null);
  assert.equal(later.throttleMs, 0);
});

Deno.test("A permissive controller_mutation_rate accepts excess mutations, and throttles the client", () => {
  const { quotas: held } = quotas("controller_mutation_rate", 2);
  const quota = held.mutations(client, "permissive");
  assert.equal(quota.take(20), null);
  assert.equal(quota.throttleMs, 0);
  assert.equal(quota.take(6), null);
  assert.equal(quota.throttleMs, 3000);
});

Deno.test("ClientQuotas throttles nothing if no quota is set", () => {
  const config = BrokerConfig.of();
  const held = new ClientQuotas({ clock: new SimulatedClock(), config, table: () => QuotaTable.empty });
  assert.equal(held.has("producer_byte_rate"), false);
  assert.equal(held.produced(client, 1e12), 0);
  assert.equal(held.fetching(client, 1e12), 0);
  assert.equal(held.maxFetchBytes(client), Infinity);
  assert.equal(held.mutations(client, "strict").take(1e9), null);
});

Deno.test("ClientQuotas keeps at most 1,000 token buckets while 10,000 client IDs come and go", () => {
  const { clock, quotas: held } = quotas("producer_byte_rate", 100);
  const before = held.bucketCount;
  for (let id = 0; id < 10_000; id++) {
    held.produced({ principal, clientId: `client ${id}` }, 1);
    clock.advance(10);
  }
  assert.equal(before, 0);
  assert.ok(held.bucketCount <= 1000, `${held.bucketCount} buckets`);
});

Deno.test("Each user has its own share of a default quota, and brokers have no quota", () => {
  const { quotas: held } = quotas("producer_byte_rate", 100, { user: null });
  const produced = (principal: Principal) => held.produced({ principal, clientId: "c" }, 200);
  const users = [principal, userPrincipal("bob"), userPrincipal("alice", true), BROKER_PRINCIPAL, BROKER_PRINCIPAL];
  assert.deepEqual(users.map(produced), [0, 0, 2000, 0, 0]);
});

Deno.test("connection_creation_rate matches an IP in any notation, and does not count refused connections", () => {
  const { clock, quotas: held } = quotas("connection_creation_rate", 1, { ip: "0:0:0:0:0:0:0:1" });
  assert.deepEqual(["::1", "::1", "::1", "::1", "::2"].map((ip) => held.connecting(ip)), [null, null, 1, 1, null]);
  clock.advance(1000);
  assert.deepEqual([held.connecting("::1"), held.connecting("::1")], [null, 1]);
});
