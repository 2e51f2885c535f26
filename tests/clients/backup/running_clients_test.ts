/** Real clients that nobody restarts, while their cluster is restored or their topic is undeleted. */

import assert from "node:assert/strict";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { committedValues } from "../../support/clients/committed_values.ts";
import { clientCommand } from "../../support/clients/toolchain.ts";
import { admin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { ClientProcess, type Running } from "../../support/processes/client_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

function untilRead(member: Running<unknown>, key: string): Promise<void> {
  const hasKey = () =>
    member.events.some((event) => event.event === "records" && event.records.some((record) => record[3] === key));
  return until(hasKey, `member ${member.id} to read ${key}`, 90_000);
}

// The Java client speaks transaction protocol 2, and librdkafka protocol 1.
for (const part of ["kafka-clients-4.4", "confluent"] as const) {
  Deno.test({
    name: `${part}: consumers keep reading and open transactions fail after a restore or an undelete`,
    ignore: clientCommand(part) === null,
    async fn() {
      await using cleanup = new AsyncDisposableStack();
      const store = cleanup.use(temporaryFolder());
      const restored = cleanup.use(temporaryFolder());
      const address = `127.0.0.1:${freePort()}`;
      const settings = {
        listeners: [`PLAINTEXT://${address}`],
        "auto.create.topics.enable": false,
        "backup.url": store.url,
        "backup.interval.ms": 0,
        "group.initial.rebalance.delay.ms": 0,
        "group.consumer.min.heartbeat.interval.ms": 500,
        "group.consumer.heartbeat.interval.ms": 500,
      };
      let wire = await WireBroker.start(settings);
      cleanup.defer(() => wire.stop());
      const client = cleanup.adopt(ClientProcess.start(part, address)!, (started) => started.close());
      for (const topic of ["t", "payments"]) await wire.createTopic(topic);
      const members = (["classic", "consumer"] as const).map((protocol) =>
        client.member({ groupId: protocol, protocol, topics: ["t"], commit: "none", metadataMaxAgeMs: 1000 })
      );
      async function allRead(...keys: string[]): Promise<void> {
        await wire.opened("t");
        await wire.append("t", { timestamp: Date.now(), records: keys.map((key) => ({ key, value: "" })) });
        for (const member of members) for (const key of keys) await untilRead(member, key);
      }
      async function assertAbortedBy(disaster: () => Promise<void>): Promise<void> {
        const transactions = [{ topic: "payments", generate: { prefix: "half", count: 1 }, hold: true }];
        const producer = client.transact({ transactionalId: "id", transactionTimeoutMs: 600_000, transactions });
        await producer.until(({ event }) => event === "held");
        await disaster();
        await assert.rejects(client.stop(producer), /fenced|mapping|InvalidTxnState/i);
        await wire.opened("payments");
        await wire.append("payments", batchOf(["plain"]));
        const values = await committedValues((offset) => wire.fetch("payments", offset, { isolationLevel: 1 }));
        assert.deepEqual(new Set(values), new Set(["plain"]));
      }

      await allRead("saved");
      await assertAbortedBy(async () => {
        await admin("backup run", wire);
        for (let restarts = 0; restarts < 3; restarts++) await wire.restart();
        await allRead("lost");
        await wire.stop();
        await admin(`restore ${store.url} --data ${restored.path} --wait 1ms --yes`);
        wire = await WireBroker.start({ ...settings, "log.dir": restored.path });
        await allRead("in place of the lost record", "next");
      });
      await assertAbortedBy(async () => {
        await admin("topics delete t payments --yes", wire);
        for (const topic of ["t", "payments"]) await admin(`topics undelete ${topic}`, wire);
        await allRead("undeleted");
      });
    },
  });
}
