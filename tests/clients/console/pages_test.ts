/** Every page and action, against three brokers under load. */

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
} from "../../../lib/protocol/messages/alter_partition_reassignments.ts";
import {
  consumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from "../../../lib/protocol/messages/consumer_group_heartbeat.ts";
import { until } from "../../support/processes/broker_process.ts";
import { browserTest, type Tab, TIME_ZONE } from "./browser.ts";
import { orders, type Served, startServed } from "./served.ts";

const MARKUP = `<img src=x onerror="document.title='owned'"><script>alert(1)</script>`;

function load(broker: Served): AsyncDisposable {
  let isOver = false;
  const done = (async () => {
    for (let next = 1000; !isOver; next += 20) {
      await Promise.all([broker.write("orders", orders(next, 20)), pause(300)]);
    }
  })();
  return {
    [Symbol.asyncDispose]() {
      isOver = true;
      return done;
    },
  };
}

async function topics(tab: Tab, broker: Served) {
  await tab.go("Topics");
  await tab.act("Create topic", { Name: "orders" }, /already exists/);
  await tab.act("Create topic", {
    Name: "notes",
    Partitions: "2",
    Keep: "1 day",
    "Other settings": "segment.ms = 2h",
  });
  await tab.sees("Keeps 1 day");
  await tab.act("Add partitions", { "New total": "3" });
  await tab.go("Settings");
  await tab.act("Edit retention.ms", { Value: "60h" });
  await tab.sees("Keeps 60 hours");
  await tab.inspect("settings");
  await tab.act("Edit segment.ms", { "Use the default instead": true });
  const changed = /3 partitions.*\n {2}retention.ms=216000000\n\n/;
  await until(async () => changed.test(await broker.admin("topics describe notes")), "the changes");
  await tab.act("Produce a message", { Key: "k", Value: "hello", Headers: "a=b", Partition: "2" });
  await tab.go("Partitions");
  await tab.sees(/notes\/2Broker (\d)\1\d+01\d+ B/, "tr");
  await tab.sees(/Messages \(offsets\)1Rate/);
  await tab.inspect("partitions");
  await tab.act("Delete messages", { "Before offset": "9", "Type the topic's name": "notes" }, /not in the log/);
  await tab.act("Delete messages", { "Type the topic's name": "notes" });
  await tab.sees(/Messages \(offsets\)0Rate/);
  await tab.act("Delete notes", { "Type the topic's name": "other" }, /That is not/);
  await tab.act("Delete notes", { "Type the topic's name": "notes" });
  assert.doesNotMatch(await broker.admin("topics list"), /notes/);
  await tab.sees(/^orders24.*KiB.*Keeps about .* at the current rate/, "tr");
  assert.match(
    await tab.download(tab.button("Export topics as CSV")),
    /^\ufeff"Topic","Partitions",.*\r\n"clicks",12,/,
  );
  await tab.inspect("topics");
}

async function messages(tab: Tab, broker: Served) {
  await tab.go("Topics", "orders");
  await tab.sees("50 messages");
  await tab.button("Load more").click();
  await tab.sees("100 messages");
  await tab.submit({ Match: "Expression", Filter: 'value.id < 120 && value.customer.city == "Gouda"' });
  await tab.sees(/40 messages, [\d,]+ searched(. There are no more|[^]*until an open transaction ends)/);
  await tab.page.reload();
  await tab.sees("40 messages");
  await tab.inspect("messages");
  assert.equal((await tab.download(tab.button("Download"))).match(/Gouda.*\n/g)?.length, 40);
  await tab.page.locator("tbody button").first().press("Enter");
  await tab.sees('"city": "Gouda"', "pre");
  await tab.inspect("message");
  await tab.button("Next").click();
  await tab.sees((await tab.page.locator("td.key").nth(1).innerText()).trim(), "pre");
  await tab.button("Copy kcat line to read it").click();
  await tab.sees("✓");
  assert.match(
    await tab.page.evaluate("navigator.clipboard.readText()"),
    /^kcat -b \S+ -C -t orders -p \d+ -o \d+ -c 1$/,
  );
  await tab.page.keyboard.press("Escape");
  await tab.page.goto(`${broker.url}/#/topics/orders?filterIn=expression&filter=value.id<7`);
  await tab.sees(/^\s*7 messages/, "[role=status]");
  await tab.submit({ From: "A time", [`Time in ${TIME_ZONE}`]: "2200-01-01T00:00", Match: "Key", Filter: "" });
  await tab.sees("No messages found");
  await tab.submit({ From: "Live", Filter: "needle" });
  await tab.sees(/following 0 messages, [1-9]\d* searched/);
  await broker.write("orders", [{ key: "needle", value: "just now" }]);
  await tab.sees("just now", "tr");
  await tab.button("Stop").click();
  await tab.sees(/^\s*1 message,/, "[role=status]");
}

async function hostileMessages(tab: Tab, broker: Served) {
  const large = `[9007199254740993${",1234567".repeat(120_000)}]`;
  await broker.write("payments", [
    { key: MARKUP, value: MARKUP, headers: [{ key: MARKUP, value: MARKUP }], partition: 0 },
    { value: large, partition: 1 },
    { key: "=1+1", value: Uint8Array.of(0xff, 0, 0x41), partition: 2 },
  ]);
  await tab.go("Topics", "payments");
  for (const [partition, text] of [MARKUP, "9007199254740993", "ff 00 41"].entries()) {
    await tab.button(`Offset 0 of partition ${partition}`).click();
    await tab.sees(text, "pre");
    assert.equal(await tab.page.locator("main :is(img, script)").count(), 0);
    assert.ok((await tab.page.textContent("main"))!.length < 100_000);
    if (partition === 1) assert.ok(await tab.download(tab.dialog.getByText("Download", { exact: true })) === large);
    await tab.button("Close").click();
  }
  const csv = await tab.download(tab.button("Export CSV"));
  for (const cell of [large, MARKUP.replaceAll('"', '""'), "'=1+1", "/wBB"]) assert.ok(csv.includes(`,"${cell}",`));
}

async function groups(tab: Tab, broker: Served) {
  await broker.write("shipments", orders(0, 90));
  await broker.admin("groups reset-offsets archive --topic shipments --to-earliest --execute");
  await broker.admin("groups reset-offsets billing --topic orders --to-earliest --execute");
  const client = broker.client();
  await client.coordinator("billing", consumerGroupHeartbeatRequest, consumerGroupHeartbeatResponse, {
    groupId: "billing",
    memberId: "billing-1",
    memberEpoch: 0,
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: ["orders"],
    topicPartitions: [],
  }, ({ errorCode }) => errorCode).finally(() => client.close());
  await tab.go("Groups", "billing");
  await tab.sees(/billing-1.*orders: 24 partitions/, "tr");
  await tab.button("Reset offsets").click();
  await tab.sees("stop them first");
  await tab.button("Close").click();
  await tab.inspect("group");
  await tab.go("Topics", "shipments", "Consumers");
  await tab.sees(/^archiveEmpty.*shipments90/, "tr");
  assert.equal(await tab.page.locator("tbody tr").count(), 1);
  await tab.inspect("consumers");
  await until(async () => (await broker.call("lagHistory", { group: "archive" })).body[0]?.lag === 90, "a history");
  await tab.go("archive");
  await tab.button("Reset offsets").click();
  await tab.fill({ "Reset to": "The end" });
  await tab.sees("read 0 records again, and skip 90");
  await tab.inspect("reset");
  assert.match(await broker.admin("groups describe archive"), /lag 90/);
  await tab.confirm();
  assert.match(await broker.admin("groups describe archive"), /lag 0/);
  await tab.act("Delete archive");
  assert.doesNotMatch(await broker.admin("groups list"), /archive/);
}

async function pinOrders(broker: Served, nodeId: number) {
  const client = broker.client();
  const partitions = Array.from({ length: 24 }, (_, partitionIndex) => ({ partitionIndex, replicas: [nodeId] }));
  const request = { topics: [{ name: "orders", partitions }] };
  await client.any(alterPartitionReassignmentsRequest, alterPartitionReassignmentsResponse, request).finally(() =>
    client.close()
  );
}

async function moves(tab: Tab, first: Served, last: Served) {
  const card = (text: RegExp) => tab.sees(text, "article[aria-label='Broker 2']");
  const isPainted = () =>
    tab.page.evaluate<boolean>(`{
    const canvas = document.querySelector(".picture canvas");
    const [all, box] = [canvas, document.querySelector("[data-leader='2']")].map((one) => one.getBoundingClientRect());
    canvas.getContext("2d").getImageData(box.x - all.x + 8, box.y - all.y + 8, 1, 1).data[3] > 0;
  }`);
  await tab.go("Cluster");
  await card(/up/);
  await until(isPainted, "squares in the broker");
  await tab.act("Drain broker 2");
  await card(/drained/);
  await until(async () => !await isPainted(), "the squares to leave");
  await tab.sees(/2 → [01]handover[\d.]+ m?s/, "tr");
  assert.equal(await first.admin("partitions --broker 2 --json"), "[]\n");
  await tab.inspect("cluster");
  await tab.act("Cancel drain of broker 2");
  await card(/up.*20 partitions/);
  await pinOrders(first, 2);
  await card(/36 partitions/);
  await tab.button("Rebalance").click();
  await tab.fill({ "Also move partitions whose leader was chosen by hand": true });
  await tab.sees(/Dry run: [1-9]\d* moves.*Broker 236 → 20/);
  await tab.inspect("rebalance");
  await card(/36 partitions/);
  await tab.confirm();
  await card(/20 partitions/);
  await last.terminate();
  await card(/stopped/);
  await last.restart();
  await card(/up.*20 partitions/);
  await tab.go("Transactions");
  Deno.kill(last.pid(), "SIGSTOP");
  await tab.page.evaluate("dispatchEvent(new Event('refresh'))");
  await tab.sees(/transactions of broker 2 are missing.*No transactions/);
  await tab.go("Cluster");
  await tab.sees("broker 2 is down", "li");
  Deno.kill(last.pid(), "SIGCONT");
  await card(/up.*20 partitions/);
  // The controller revokes a silent broker. The session expires as well if the steps above outlast it.
  await tab.sees(/cluster is degraded.*broker 2: session (expired|revoked).*Recent warnings/, "[aria-label=Health]");
  await tab.inspect("degraded");

  await last.kill();
  await card(/down/);
  await tab.sees(/2 → [01]failover[\d.]+ m?s/, "tr");
  await tab.sees(/\d+ failovers: unavailable for /);
  await tab.sees(/\d+ handovers: unavailable for .*\d\d:\d\d:\d\d [A-Z]{3}/);
  await card(new RegExp(`:${last.port}`));
  await tab.go("Volume");
  await tab.sees("Broker 2down", "tr");
  await tab.go("Cluster");
  await tab.act("Forget broker 2");
  await tab.sees("2 of 2");
}

browserTest("The console's pages show and manage three brokers under load", async (tab, t) => {
  await using first = await startServed({
    flags: ["--node-id", "0", "--set=leader.imbalance.check.interval.seconds=1"],
  });
  const join = (id: string) => startServed({ dataFolder: first.dataFolder, flags: ["--node-id", id] });
  await using _second = await join("1");
  await using last = await join("2");
  await first.admin("topics create orders --partitions 24 --config retention.bytes=1000000 --config retention.ms=-1");
  await first.admin("topics create clicks payments shipments --partitions 12");
  await first.write("orders", orders(0, 300));
  await using _load = load(first);
  await tab.page.goto(first.url);
  await t.step("topics are created, changed and deleted", () => topics(tab, first));
  await t.step("messages are searched, followed and downloaded", () => messages(tab, first));
  await t.step("HTML in records is shown as text, and large values are shortened", () => hostileMessages(tab, first));
  await t.step("groups show their lag, and are reset after a preview", () => groups(tab, first));
  await t.step("the Volume, Broker and Access pages show usage, configs and the missing authorizer", async () => {
    await tab.go("Volume");
    await tab.sees(
      /Room for records[\d.]+ .iB.*Producers refused(in \d|not within 10 years).*Broker 2(healthy|slow|nearly full).*\d m?s/,
    );
    await tab.inspect("volume");
    await tab.go("Cluster", "Broker 1");
    await tab.sees(/^node\.id.*1static/, "tr");
    await tab.sees(/StateupVersion\d.*Uptime\d.*Partitions\d+Connections[1-9].*This broker is/);
    await tab.inspect("broker");
    await tab.fill({ "Filter settings": "num.io.threads" }, tab.page.locator("main"));
    await tab.sees("No settings match");
    await tab.fill({ "Show those without effect": true }, tab.page.locator("main"));
    await tab.sees("No effect", "tr");
    await tab.go("Access");
    await tab.sees("no authorizer");
  });
  await t.step("the pages show a drain, a restart, a failover and a rebalance", () => moves(tab, first, last));
  assert.doesNotMatch(first.logs(), /console failed|unexpected failure/);
});
