/** Fixtures load whatever a client needs to reach the brokers. */

import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import kafkajs from "kafkajs";
import { spawnTestBroker, startCluster } from "../../support/processes/test_broker.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { values } from "./support.ts";

Deno.test("Security and addresses of a test broker", async (t) => {
  using folder = temporaryFolder();
  mkdirSync(`${folder.path}/schemas`);
  writeFileSync(`${folder.path}/orders.jsonl`, '{"value":"7"}');
  writeFileSync(`${folder.path}/schemas/orders-value.avsc`, '"int"');
  await using process = spawnTestBroker();
  const start = (options) => startCluster(process, { fixtures: folder.path, ...options });

  await t.step("SASL, TLS and ACLs outlast clear and reset", async () => {
    await using kaas = await start({
      brokers: 2,
      topics: ["secrets"],
      settings: { "listener.security.protocol.map": "PLAINTEXT:SASL_SSL", "sasl.users": 'user_app="for-tests"' },
      acls: [{ principal: "User:app", operation: "Read", topic: "ord", prefixed: true }],
    });
    const ca = readFileSync(kaas.caFile, "utf8");
    const offsets = async (topic, password = "for-tests") => {
      const sasl = { mechanism: "scram-sha-256", username: "app", password };
      const admin = new kafkajs.Kafka({ brokers: kaas.brokers, ssl: { ca }, sasl, logLevel: 0, retry: { retries: 0 } })
        .admin();
      return await admin.connect().then(() => admin.fetchTopicOffsets(topic)).finally(() => admin.disconnect());
    };
    for (const method of ["clear", "reset"]) {
      await kaas.call(method);
      const [{ low, high }] = await offsets("orders");
      assert.equal(high - low, 1);
      await assert.rejects(offsets("secrets"), /Not authorized/);
      assert.equal(readFileSync(kaas.caFile, "utf8"), ca);
    }
    await assert.rejects(offsets("orders", "wrong"), /authentication failed/i);
  });

  await t.step("a fixed port, and an address that nobody serves yet", async () => {
    const taken = Deno.listen({ hostname: "127.0.0.1", port: 0 });
    const settings = {
      "listeners": `PLAINTEXT://127.0.0.1:${taken.addr.port}`,
      "advertised.listeners": "PLAINTEXT://proxy.invalid:19093",
    };
    await assert.rejects(start({ settings }).finally(() => taken.close()), /cannot listen on 127.0.0.1/);
    await using kaas = await start({ settings });
    assert.deepEqual([kaas.bootstrap, await values(kaas, "orders")], ["proxy.invalid:19093", ["7"]]);
  });

  await t.step("wrong options say what to do", async () => {
    await assert.rejects(start({ settings: { secure: true } }), /listener.security.protocol.map/);
    await assert.rejects(start({ acls: [{ principal: "a", operation: "Read" }] }), /acls\[0\]: give one of topic/);
  });
});
