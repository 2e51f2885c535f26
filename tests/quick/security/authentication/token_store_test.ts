import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { withWireBroker } from "../../../support/brokers/wire_broker.ts";
import { LooseClient, plainUsers } from "../../../support/clients/loose_client.ts";
import { until } from "../../../support/processes/broker_process.ts";

const settings = {
  ...plainUsers("alice"),
  "listeners": ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"],
  "delegation.token.secret.key": "key",
  "delegation.token.expiry.check.interval.ms": 100,
};

Deno.test("An expired delegation token is unknown after delegation.token.expiry.check.interval.ms", () =>
  withWireBroker(async (wire) => {
    using alice = await LooseClient.connect(wire.broker.listeners[1].port, "alice");
    const owner = { ownerPrincipalType: null, ownerPrincipalName: null };
    const lasting = await alice.call("CreateDelegationToken", { ...owner, maxLifetimeMs: 3_600_000 });
    const { hmac } = await alice.call("CreateDelegationToken", { ...owner, maxLifetimeMs: 1 });
    const described = async () => (await alice.call("DescribeDelegationToken", { owners: null })).tokens;
    await until(async () => (await described()).length === 1, "one token");
    assert.equal((await described())[0].tokenId, lasting.tokenId);
    const { errorCode } = await alice.call("ExpireDelegationToken", { hmac, expiryTimePeriodMs: -1 });
    assert.equal(errorCode, ErrorCode.DELEGATION_TOKEN_NOT_FOUND);
  }, settings));
