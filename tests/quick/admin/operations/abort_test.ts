import assert from "node:assert/strict";
import { planAbort } from "../../../../lib/admin/operations/changes/transactions.ts";
import { ClusterClient } from "../../../../lib/network/client/cluster_client.ts";
import { WireBroker } from "../../../support/brokers/wire_broker.ts";
import { succeeds, transactionalAt } from "../../../support/clients/wire_transactions.ts";

for (const beginsAnother of [false, true]) {
  const next = beginsAnother ? ", and begins another" : "";
  Deno.test(`An abort does not report success if the producer commits first${next}`, async () => {
    await using wire = await WireBroker.start();
    await wire.createTopic("t");
    const producer = await transactionalAt(wire, "payer");
    await succeeds(() => producer.produce("t", 0, ["paid"]));
    const client = new ClusterClient({ bootstrap: [{ host: "127.0.0.1", port: wire.port }], timeoutMs: 60_000 });
    using _ = { [Symbol.dispose]: () => client.close() };
    const plan = await planAbort(client, { transactionalId: "payer" });
    await succeeds(() => producer.end(true));
    if (beginsAnother) await succeeds(() => producer.produce("t", 0, ["next"]));
    await assert.rejects(plan.run(() => {}), beginsAnother ? /may have committed; the next one/ : /committed/);
  });
}
