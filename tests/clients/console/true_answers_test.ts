/** What the pages confirm is what is done, and what they leave out, they say. */

import assert from "node:assert/strict";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { browserTest } from "./browser.ts";
import { orders, startServed } from "./served.ts";

async function downloads(tab, broker) {
  await broker.admin("topics create many --partitions 3");
  const large = { key: "order-large", value: `Gouda${"x".repeat(900_000)}` };
  await broker.write("many", [...orders(0, 4554), large, large, large]);
  await tab.go("Topics", "many");
  await tab.submit({ Filter: "gouda" });
  await tab.sees(/^\s*50 messages, [\d,]+ searched\. The search is paused, and there may be more\.$/, "[role=status]");
  const lines = (await tab.download(tab.button("Download"))).trim().split("\n").map((line) => JSON.parse(line));
  assert.equal(new Set(lines.map(({ partition, offset }) => `${partition}/${offset}`)).size, 1521);
  assert.equal(lines.filter(({ value }) => value === large.value).length, 3);
  assert.equal((await tab.download(tab.button("Export CSV"))).match(/^\d,\d+,/gm).length, 1521);
  await tab.submit({ Match: "Expression", Filter: "value.id < 120" });
  for (const count of [50, 100]) {
    await tab.sees(new RegExp(`^\\s*${count} messages`), "[role=status]");
    await tab.button("Load more").click();
  }
  await tab.sees("120 messages, 4,557 searched. There are no more.");
  await tab.submit({ Filter: "value.id <" });
  await tab.sees(/invalid expression.*The search has not finished/);
}

async function openTransaction(tab, broker) {
  using client = await RawClient.connect(broker.port);
  await broker.admin("topics create held --partitions 1");
  const producer = await transactionalAt(new WireClient(client), "payer");
  await succeeds(() => producer.produce("held", 0, ["first"]));
  await broker.write("held", orders(0, 20));
  await broker.admin("groups reset-offsets waiting --topic held --to-earliest --execute");
  await tab.go("Topics", "held");
  await tab.sees("Up to 21 messages cannot be read until an open transaction ends");
  assert.doesNotMatch(await tab.page.textContent("main"), /no more/);
  await tab.go("Groups", "waiting");
  await tab.sees("holds back read_committed consumers in held: 0");

  await tab.go("open transaction");
  await tab.button("Abort payer").click();
  await tab.sees("its producer is fenced", "dialog");
  await succeeds(() => producer.end(true));
  await tab.sees("CompleteCommit", "tr");
  await succeeds(() => producer.produce("held", 0, ["second"]));
  await tab.confirm(/that transaction has ended/);
  assert.equal(await producer.end(true), 0);
}

async function resets(tab, broker) {
  await broker.admin("topics create sums --partitions 2");
  await broker.write("sums", orders(0, 3000).map((one, at) => ({ ...one, partition: at < 2900 ? 0 : 1 })));
  const commit = (offset) => broker.admin(`groups reset-offsets adder --topic sums:0 --to-offset ${offset} --execute`);
  const offsets = async () =>
    JSON.parse(await broker.admin("groups describe adder --json"))[0].offsets.map((one) => one.currentOffset);
  await commit(100);
  await broker.admin("delete-records --topic sums:0 --before-offset 400 --yes");
  await tab.go("Groups", "adder");
  await tab.button("Reset offsets").click();
  await tab.fill({ "Reset to": "The end" });
  await tab.sees("read 0 records again, and skip 2600", "dialog");
  await tab.fill({ "Reset to": "An offset", Offset: "2e3" });
  await tab.sees(/sums +0 +100 +2000/, "dialog");
  await commit(808);
  await tab.dialog.locator("[type=submit][aria-disabled=false]").click();
  await tab.sees(/sums +0 +808 +2000.*no longer as it was shown/s, "dialog");
  assert.deepEqual(await offsets(), [808]);
  await tab.confirm();
  await tab.outcome("2 offsets reset");
  assert.deepEqual(await offsets(), [2000, 100]);
  await tab.inspect("outcome");

  await tab.button("Reset offsets").click();
  await tab.sees("would read", "dialog");
  await broker.admin("groups delete adder");
  await tab.confirm(/there is no such group/);
  assert.doesNotMatch(await broker.admin("groups list"), /adder/);
}

async function deletions(tab, broker) {
  await broker.admin("topics create Cut --partitions 1");
  await broker.write("Cut", orders(0, 5));
  await tab.page.goto(`${broker.url}/#/topics/Cut?from=oldest`);
  await tab.sees("5 messages");
  await tab.button("Delete messages").click();
  await tab.sees("Cut/0: the records before offset 5", "dialog");
  await broker.write("Cut", orders(5, 2));
  await tab.fill({ "Type the topic's name": "Cut" });
  await tab.confirm();
  await tab.sees(/^\s*2 messages/, "[role=status]");

  await tab.button("Delete Cut").click();
  await tab.sees("can be undeleted", "dialog");
  await broker.admin("topics delete Cut --yes");
  await broker.admin("topics create Cut");
  await tab.fill({ "Type the topic's name": "Cut" });
  await tab.confirm(/no longer as it was shown/);
  assert.match(await broker.admin("topics list"), /Cut/);
}

async function viewer(tab, broker) {
  await broker.admin("topics create mixed --partitions 1");
  const noon = Date.parse("2100-01-05T12:00-05:00");
  await broker.write("mixed", [
    { key: "large", value: "a;=1+1;b and more", timestamp: noon - 1 },
    { key: "small", value: Uint8Array.of(0x41, 0), timestamp: noon },
    { key: "middle", value: "1234567", timestamp: noon + 1 },
  ]);
  await tab.go("Topics", "mixed");
  await tab.button("Size").click();
  await tab.button("Offset 2 of partition 0").click();
  await tab.button("Next").click();
  await tab.sees("small", "pre");
  const value = tab.dialog.getByRole("region", { name: "Value" });
  await value.getByRole("button", { name: "Text" }).click();
  await value.getByRole("button", { name: "Copy" }).click();
  await tab.sees("✓");
  assert.equal(await tab.page.evaluate("navigator.clipboard.readText()"), "A\0");
  await tab.button("Close").click();
  const csv = await tab.download(tab.button("Export CSV"));
  assert.match(csv, /^\ufeff"Partition".*"a;'=1\+1;b and more".*"QQA=","\[\]","text","base64"/s);
  await tab.submit({ Match: "Expression", Filter: 'timestamp >= "2100-01-05 12:00"' });
  await tab.sees(/^\s*2 messages/, "[role=status]");
}

async function sixTabs(tab, broker) {
  await broker.admin("topics create ticks --partitions 1");
  const context = tab.page.context();
  const others = await Array.fromAsync({ length: 6 }, () => context.newPage());
  for (const page of others) {
    await page.goto(`${broker.url}/#/topics/ticks?from=live`);
    await page.getByText("Waiting for new messages").waitFor();
  }
  await tab.go("Topics", "ticks");
  await tab.act("Produce a message", { Value: "tick", Headers: "a = b " });
  await tab.outcome("Wrote 1 record to ticks/0, at offset 0");
  for (const page of others) await page.close();
  assert.equal((await broker.search({ topic: "ticks" })).messages[0].headers[0][1].text, " b ");
}

async function replacedTopic(tab, broker) {
  await adminText("topics create brief", broker);
  const isFollowing = tab.page.waitForRequest((request) => request.postData()?.includes('"after"'));
  await tab.page.goto(`${broker.url}/#/topics/brief?from=live`);
  await isFollowing;
  await adminText("topics delete brief --yes", broker);
  await adminText("topics create brief", broker);
  await tab.sees("has been replaced");
  const change = { kind: "topic", name: "brief", setting: "retention.ms", value: "7" };
  const { body } = await broker.call("alterSetting/preview", change);
  assert.deepEqual(body.effects, ["From now on, records older than 7 milliseconds are deleted for good."]);
}

async function clients(tab) {
  await tab.go("Clients");
  await tab.sees("kaas-console");
}

async function frozen(tab, broker) {
  await tab.go("Cluster");
  await tab.sees("The cluster is");
  await tab.button("Rebalance").click();
  await tab.fill({ "Balance by": "Throughput" });
  await tab.sees("From now on, the cluster balances by throughput", "dialog");
  await tab.dialog.locator("[type=submit][aria-disabled=false]").waitFor();
  Deno.kill(broker.pid(), "SIGSTOP");
  try {
    await tab.dialog.locator("[type=submit]").click();
    await tab.page.keyboard.press("Escape");
    await tab.outcome("Rebalance is running");
    await tab.sees(/does not respond.*What follows is as of/);
    await until(async () => !/The cluster is/.test(await tab.page.textContent("main")), "the verdict to go");
  } finally {
    Deno.kill(broker.pid(), "SIGCONT");
  }
  await tab.outcome("balanced by load");
}

browserTest("The console's answers are true", async (tab, t) => {
  await using broker = await startServed({
    settings: { "broker.session.timeout.ms": "60000", "log.message.timestamp.after.max.ms": "9223372036854775807" },
  });
  await tab.page.goto(broker.url);
  await t.step("a download has all matches, and each record counts once as searched", () => downloads(tab, broker));
  await t.step("an open transaction is named, and only the one shown is aborted", () => openTransaction(tab, broker));
  await t.step("a reset counts what it skips, and is refused once its preview is old", () => resets(tab, broker));
  await t.step("a deletion takes only what it has shown", () => deletions(tab, broker));
  await t.step("the viewer follows the table, and times are those of the browser", () => viewer(tab, broker));
  await t.step("six tabs that follow a topic hold up nothing", () => sixTabs(tab, broker));
  await t.step("Live notices a replaced topic, and a retention is spelled out", () => replacedTopic(tab, broker));
  await t.step("the clients are listed", () => clients(tab));
  await t.step("a frozen broker is reported, and an outcome outlasts its dialog", () => frozen(tab, broker));
});
