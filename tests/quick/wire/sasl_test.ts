/** The order of requests in an authentication. `tests/slow/security/` has the mechanisms and the limits. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { withWireBroker } from "../../support/brokers/wire_broker.ts";
import { LooseClient, plainUsers } from "../../support/clients/loose_client.ts";

Deno.test("ApiVersions gets ILLEGAL_SASL_STATE between SaslHandshake and SaslAuthenticate, but not before or after", () =>
  withWireBroker(async (wire) => {
    using client = await LooseClient.connect(wire.broker.listeners[1].port);
    const apiVersionsError = async () => (await client.call("ApiVersions", {}, 0)).errorCode;
    assert.equal(await apiVersionsError(), ErrorCode.NONE);
    await client.call("SaslHandshake", { mechanism: "PLAIN" });
    assert.equal(await apiVersionsError(), ErrorCode.ILLEGAL_SASL_STATE);
    await client.call("SaslAuthenticate", { authBytes: new TextEncoder().encode("\0alice\0secret") });
    assert.equal(await apiVersionsError(), ErrorCode.NONE);
  }, { ...plainUsers("alice"), listeners: ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"] }));
