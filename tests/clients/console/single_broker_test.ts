/** Cases that need a broker to themselves: a transaction that hangs, and 10,000 partitions. */

import assert from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { TransactionalClient } from "../../support/clients/transactional_client.ts";
import { Queue, Sharer } from "../../support/groups/share_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import { freePort } from "../../support/processes/ports.ts";
import { browserTest } from "./browser.ts";
import { type Served, startServed } from "./served.ts";

async function beginTransaction({ port }: Served, id: string, partition: number) {
  using client = await RawClient.connect(port);
  const producer = new TransactionalClient({ clock: systemClock, at: () => client, topicIdOf: () => ZERO_UUID }, id, 1);
  await until(async () => await producer.init({ timeoutMs: 600_000 }) === 0, "a producer ID");
  await producer.add("payments", [partition]);
  assert.equal(await producer.produce("payments", partition, ["pending"]), 0);
}

browserTest("The console of a single broker", async (tab, t) => {
  await using broker = await startServed({ flags: ["--console-listen", `127.0.0.1:${freePort()}`] });
  await tab.page.goto(broker.url);
  await tab.sees("No topics yet");
  await tab.act("Drain broker 0", {}, /no other live broker/);

  await t.step("reconnects after a broker restart, and aborts open and hanging transactions", async () => {
    await broker.admin("topics create payments --partitions 2");
    await beginTransaction(broker, "forgotten", 0);
    await broker.terminate();
    await tab.sees("does not respond");
    await Deno.remove(`${broker.dataFolder}/__cluster/transactions`, { recursive: true });
    assert.equal((await run(["admin", "repair", "--data", broker.dataFolder, "--yes"])).code, 0);
    await broker.restart();
    await beginTransaction(broker, "checkout", 1);
    await tab.go("Transactions");
    await tab.sees(/checkoutOngoing.*payments: 1/, "tr");
    await tab.submit({ "Idle minutes": "0" });
    await tab.sees("payments/0", "tr");
    await tab.inspect("transactions");
    await tab.act("Abort in payments/0");
    await tab.act("Abort checkout");
    await broker.write("payments", [0, 1].map((partition) => ({ partition, value: "after" })));
    const { messages } = await broker.search({ topic: "payments" });
    assert.deepEqual(messages.map(({ value }) => value?.text), ["after", "after"]);
  });

  await t.step("creates, clones from and deletes a snapshot, and undeletes a topic", async () => {
    await broker.admin("topics create invoices");
    await broker.write("invoices", [{ value: "paid" }]);
    await tab.go("Snapshots");
    await tab.act("Create snapshot", { Name: "before-upgrade" });
    await broker.admin("topics delete invoices --yes");
    await tab.act("Clone from before-upgrade", { Topic: "invoices", "New name": "copy" });
    await tab.sees(/^invoices/, "tr");
    await tab.inspect("snapshots");
    await tab.act("Undelete invoices", { Name: "back" });
    await tab.act("Delete before-upgrade");
    await tab.sees("No snapshots");
    for (const topic of ["copy", "back"]) {
      assert.equal((await broker.search({ topic })).messages[0].value?.text, "paid");
    }
    await broker.admin("topics delete copy back --yes");
  });

  await t.step("shows a share group's waiting records, and which member has locked records", async () => {
    using client = await RawClient.connect(broker.port);
    const member = new Sharer(client, await new WireClient(client).createTopic("jobs"), "worker-1", "workers");
    const queue = new Queue(() => client, "jobs", "workers");
    await broker.write("jobs", Array.from({ length: 10 }, () => ({ value: "job" })));
    await queue.configure({ "share.retry.backoff.ms": 600_000, "share.record.lock.duration.ms": 60_000 });
    await queue.begin();
    await queue.heartbeat("worker-1");
    await member.take({ maxRecords: 4, shareAcquireMode: 1 });
    await member.acknowledge([0, 1, "release", "accept"]);
    await tab.go("Groups");
    await tab.sees(/^workersStablesharejobs9/, "tr");
    await tab.go("workers");
    await tab.sees(/Waiting6Locked2Delayed1.*on 127.0.0.1worker-1jobs\/02/);
    await tab.inspect("queue");
    await broker.admin("topics delete jobs --yes");
  });

  await t.step("renders fewer than 1,000 elements with 10,000 partitions", async () => {
    const isSmall = async () => assert.ok(await tab.page.locator("*").count() < 1000);
    const names = Array.from({ length: 10 }, (_, at) => `sensors-${at}`);
    await broker.admin(`topics create ${names.join(" ")} --partitions 1000`);
    await tab.go("Cluster");
    await tab.sees("10,002 partitions");
    await isSmall();
    assert.ok(JSON.stringify((await broker.call("cluster")).body).length < 30_000);
    await tab.inspect("large");
    await tab.go("Topics");
    await tab.sees("sensors-9", "tr");
    await tab.page.keyboard.type("/rs-7");
    await tab.sees(/^sensors-7[^-]+$/, "tbody");
    await tab.go("sensors-7");
    assert.equal(await tab.page.getByLabel("Partition", { exact: true }).inputValue(), "0");
    await tab.go("Partitions");
    await tab.button("Next").click();
    await tab.sees("51–100 of 1,000");
    await isSmall();
  });
});
