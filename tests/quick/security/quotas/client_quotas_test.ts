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

Deno.test("A producer is silenced for as long as it is beyond its rate", () => {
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

Deno.test("What a consumer may not have yet is not counted, and comes after the wait", () => {
  const { clock, quotas: held } = quotas("consumer_byte_rate", 100);
  assert.equal(held.maxFetchBytes(client), 200);
  assert.equal(held.fetching(client, 150), 0);
  assert.equal(held.fetching(client, 150), 1000);
  assert.equal(held.fetching(client, 150), 1000);
  clock.advance(1000);
  assert.equal(held.fetching(client, 150), 0);
});

Deno.test("A reply larger than the quota ever allows at once waits for a full bucket, and its debt is paid off", () => {
  const { clock, quotas: held } = quotas("consumer_byte_rate", 100);
  assert.equal(held.fetching(client, 1000), 0);
  assert.equal(held.fetching(client, 1), 8010);
  clock.advance(10_000);
  assert.equal(held.fetching(client, 1000), 0);
});

Deno.test("Time is counted in percent of a second, and silences for one window at most", () => {
  const { quotas: held } = quotas("request_percentage", 10);
  assert.equal(held.spent(client, 200), 0);
  assert.equal(held.spent(client, 50), 500);
  assert.equal(held.spent(client, 5000), 1000);
});

Deno.test("A client that knows quota errors is refused while in debt; it may go into debt once", () => {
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

Deno.test("Any other client is served, and silenced until its debt is paid", () => {
  const { quotas: held } = quotas("controller_mutation_rate", 2);
  const quota = held.mutations(client, "permissive");
  assert.equal(quota.take(20), null);
  assert.equal(quota.throttleMs, 0);
  assert.equal(quota.take(6), null);
  assert.equal(quota.throttleMs, 3000);
});

Deno.test("Where nobody has a quota nothing is held back", () => {
  const config = BrokerConfig.of();
  const held = new ClientQuotas({ clock: new SimulatedClock(), config, table: () => QuotaTable.empty });
  assert.equal(held.has("producer_byte_rate"), false);
  assert.equal(held.produced(client, 1e12), 0);
  assert.equal(held.fetching(client, 1e12), 0);
  assert.equal(held.maxFetchBytes(client), Infinity);
  assert.equal(held.mutations(client, "strict").take(1e9), null);
});

Deno.test("Client ids without end do not fill the memory", () => {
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

Deno.test("An address has its connection rate in every spelling, and is not charged for refused connections", () => {
  const { clock, quotas: held } = quotas("connection_creation_rate", 1, { ip: "0:0:0:0:0:0:0:1" });
  assert.deepEqual(["::1", "::1", "::1", "::1", "::2"].map((ip) => held.connecting(ip)), [null, null, 1, 1, null]);
  clock.advance(1000);
  assert.deepEqual([held.connecting("::1"), held.connecting("::1")], [null, 1]);
});
