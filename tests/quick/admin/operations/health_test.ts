import assert from "node:assert/strict";
import { Connection } from "../../../../lib/network/client/connection.ts";
import { WireBroker } from "../../../support/brokers/wire_broker.ts";
import { tryAdmin } from "../../../support/processes/admin.ts";

Deno.test("A broker with only Kafka's APIs is not checked, and is not said to be silent", async () => {
  await using wire = await WireBroker.start();
  const { versionOf } = Connection.prototype;
  Connection.prototype.versionOf = function (request, isById) {
    return request.apiKey >= 900 ? null : versionOf.call(this, request, isById);
  };
  const { out } = await tryAdmin("health", wire).finally(() => Connection.prototype.versionOf = versionOf);
  assert.match(out, /is degraded\.\n {2}- not checked: .*the broker is not kaas/);
});
