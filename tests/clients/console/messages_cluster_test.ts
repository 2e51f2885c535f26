/** Messages on several brokers: for a user with few rights, and behind a transaction that really hangs. */

import assert from "node:assert/strict";
import kafkajs from "kafkajs";
import { startCommand } from "../../support/clients/record_commands.ts";
import { admin, adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { freePort } from "../../support/processes/ports.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { browserTest } from "./browser.ts";
import { orders, startServed } from "./served.ts";

const STATUS = "p[role=status]";

/** The open listener stays, for the test's own use. */
function startSecured(folder: string, nodeId: number) {
  return startServed({
    dataFolder: `${folder}/data`,
    flags: ["--node-id", `${nodeId}`, "--listen", `SASL_PLAINTEXT=127.0.0.1:${freePort()}`],
    settings: {
      "inter.broker.listener.name": "SASL_PLAINTEXT",
      "sasl.enabled.mechanisms": "SCRAM-SHA-512",
      "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
      "super.users": "User:ANONYMOUS",
      "audit.log.level": "all",
    },
  });
}

browserTest("A restricted user searches, follows and erases the messages of three brokers", async (tab, t) => {
  using temporary = temporaryFolder();
  await using first = await startSecured(temporary.path, 0);
  await using second = await startSecured(temporary.path, 1);
  await using third = await startSecured(temporary.path, 2);
  await Deno.writeTextFile(`${temporary.path}/password`, "cheddar");
  await first.admin(`users create ann/ops --password-file ${temporary.path}/password`);
  await first.admin("topics create orders salaries --partitions 6");
  await first.admin("acls allow ann/ops --topic orders --read");
  await first.admin("acls allow ann/ops --topic salaries --operation Describe");
  await first.admin("rebalance");
  const spread = (from, count) => orders(from, count).map((one, at) => ({ ...one, partition: at % 6 }));
  await first.write("orders", spread(0, 120));
  const leaders = (await admin("partitions", first)).filter(({ topic }) => topic === "orders").map((one) => one.leader);
  assert.equal(new Set(leaders).size, 3);
  await tab.page.goto(second.url);
  await tab.submit({ User: "ann/ops", Password: "cheddar" });

  await t.step("she finds what the command finds, and only where she may read", async () => {
    await tab.go("Topics", "salaries");
    await tab.sees("You may not read this topic");
    await tab.go("Topics", "orders");
    await tab.submit({ Match: "Expression", Filter: 'value.customer.city=="Gouda"' });
    await tab.sees("40 messages, 120 searched. There are no more.", STATUS);
    const printed = await startCommand(first.bootstrap, 'consume orders --json --filter value.customer.city=="Gouda"')
      .output();
    assert.deepEqual((await tab.download(tab.button("Download"))).split("\n").sort(), printed.split("\n").sort());
    assert.equal(await tab.button("Erase matches").count(), 0);
    assert.doesNotMatch(first.logs() + second.logs() + third.logs(), /access denied/);
  });

  await t.step("Live misses nothing while a leader stops", async () => {
    const isFollowing = tab.page.waitForRequest((request) => request.postData()?.includes('"after"'));
    await tab.submit({ From: "Live", Filter: "" });
    await isFollowing;
    await first.write("orders", spread(120, 30));
    await Promise.all([third.terminate(), first.write("orders", spread(150, 30))]);
    await first.write("orders", spread(180, 30));
    await tab.sees(/following\s*90 messages/, STATUS);
  });

  await t.step("with Delete she erases, and the receipt names her, and the copies that she cannot see", async () => {
    await first.admin("acls allow ann/ops --topic orders --operation Delete");
    await tab.sees("Delete messages");
    await tab.submit({ From: "Oldest", Match: "Key", Filter: "order-20" });
    await tab.button("Erase matches").click();
    await tab.sees("This erases 11 records", "dialog");
    await tab.fill({ "Type the topic's name": "orders" });
    await tab.confirm();
    await tab.outcome(/Erased 11 records.*by User:ann\/ops.*The list of copies is incomplete/s);
    const downloading = tab.page.waitForEvent("download");
    await tab.button("Download the receipt").click();
    assert.match((await downloading).suggestedFilename(), /Z-ann_ops-/);
    await tab.sees(/^\s*0 messages, 199 searched/, STATUS);
  });

  await t.step("without Read, the list goes", async () => {
    await first.admin("acls deny ann/ops --topic orders --operation Read");
    await tab.sees("You may not read this topic");
  });
});

browserTest("The console leads from a blocked consumer to its hanging transaction, and frees it", async (tab) => {
  using folder = temporaryFolder();
  const start = (nodeId) => startServed({ dataFolder: folder.path, flags: ["--node-id", `${nodeId}`] });
  const kafkaAt = ({ bootstrap }) => new kafkajs.Kafka({ brokers: [bootstrap], logLevel: kafkajs.logLevel.NOTHING });
  {
    await using broker = await start(0);
    await broker.admin("topics create payments --partitions 2");
    await broker.write("payments", [{ partition: 0, value: "before" }]);
    const producer = kafkaAt(broker).producer({ transactionalId: "payer", transactionTimeout: 600_000 });
    await producer.connect();
    const messages = [0, 1].map((partition) => ({ partition, value: "hanging" }));
    await (await producer.transaction()).send({ topic: "payments", messages });
    await producer.disconnect();
    await broker.write("payments", [0, 1].map((partition) => ({ partition, value: `after-${partition}` })));
  }
  // kaas refuses the late writes that leave a transaction hanging in Kafka, so its coordinator has to lose it.
  await Deno.remove(`${folder.path}/__cluster/transactions`, { recursive: true });
  await adminText(`repair --data ${folder.path} --yes`);
  await using first = await start(0);
  await using second = await start(1);
  await first.admin("rebalance");
  const consumer = kafkaAt(first).consumer({ groupId: "ledger", maxWaitTimeInMs: 200 });
  await using _ = { [Symbol.asyncDispose]: () => consumer.disconnect() };
  const consumed: string[] = [];
  await consumer.subscribe({ topic: "payments", fromBeginning: true });
  await consumer.run({ eachMessage: ({ message }) => Promise.resolve(void consumed.push(`${message.value}`)) });
  await until(() => consumed.length > 0, "the record before the transaction");

  await tab.page.goto(`${second.url}/#/topics/payments?from=oldest`);
  await tab.sees("Up to 4 messages cannot be read until an open transaction ends");
  assert.match(await tab.download(tab.button("Download")), /^[^\n]*"before"[^\n]*\n$/);
  await tab.sees("The file lacks up to 4 messages behind an open transaction", "[role=alert]");
  await tab.go("Groups", "ledger");
  await tab.sees("holds back read_committed consumers in payments: 0, 1");
  await tab.sees("has never committed there");
  await tab.inspect("blocked-group");
  await tab.go("open transaction");
  await tab.submit({ "Idle minutes": "0" });
  await tab.act("Abort in payments/0");
  await until(() => consumed.includes("after-0"), "the record behind it");
  assert.deepEqual(consumed, ["before", "after-0"]);
  await tab.act("Abort in payments/1");
  await until(() => consumed.length === 3, "the other partition");
  assert.deepEqual(consumed, ["before", "after-0", "after-1"]);
  await tab.go("Topics", "payments");
  await tab.sees("3 messages. There are no more.", STATUS);
});
