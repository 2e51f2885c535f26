/** What the console says while a broker is silent, or records are lost. */

import assert from "node:assert/strict";
import { globSync, rmSync } from "node:fs";
import { groups } from "../../../lib/admin/console/server/operations/groups.ts";
import { until } from "../../support/processes/broker_process.ts";
import { TWO_PER_SEGMENT } from "../../support/processes/lossy_broker.ts";
import { browserTest } from "./browser.ts";
import { startServed } from "./served.ts";

browserTest("During a failover, a page says what it cannot see, and does not say healthy", async (tab) => {
  // A silent broker keeps its partitions for a third of this time.
  const settings = { "broker.session.timeout.ms": "600000" };
  await using first = await startServed({ settings, flags: ["--node-id", "0"] });
  await using second = await startServed({ settings, dataFolder: first.dataFolder, flags: ["--node-id", "1"] });
  await first.admin("topics create orders --partitions 4");
  await first.admin("rebalance");
  await until(async () => (await first.call("groups")).body.isComplete, "all coordinators");
  await tab.page.goto(first.url);
  await tab.sees("The cluster is");
  Deno.kill(second.pid(), "SIGSTOP");
  await tab.sees(/Brokers up1 of 2.*Unavailable2/);
  assert.doesNotMatch(await tab.page.innerText("main"), /is healthy/);
  await tab.sees("broker 1 does not respond");
  await tab.go("Groups");
  await tab.sees("Some groups are missing until their broker responds");
  await second.kill();
  await tab.page.getByText("Some groups are missing").waitFor({ state: "detached" });
});

browserTest("The verdict on the Cluster page never contradicts the figures beside it", async (tab) => {
  const settings = { "broker.session.timeout.ms": "6000" };
  await using first = await startServed({ settings, flags: ["--node-id", "0"] });
  const join = (id) => startServed({ settings, dataFolder: first.dataFolder, flags: ["--node-id", id] });
  await using second = await join("1");
  await using third = await join("2");
  await first.admin("topics create orders --partitions 6");
  await first.admin("rebalance");
  await tab.page.goto(first.url);
  await tab.sees(/The cluster is.*3 of 3/);
  await tab.page.evaluate(() => {
    const main = document.querySelector("main");
    globalThis.shown = new Set();
    new MutationObserver(() => shown.add(main.textContent)).observe(main, {
      subtree: true,
      childList: true,
      characterData: true,
    });
  });
  await third.terminate();
  await tab.sees("stopped", "article");
  Deno.kill(second.pid(), "SIGSTOP");
  try {
    await tab.sees(/The cluster is degraded.*broker 1 is down.*Unavailable0/);
  } finally {
    await second.kill();
  }
  for (const text of await tab.page.evaluate("[...shown]")) {
    const unavailable = Number(/Unavailable(\d+)/.exec(text)[1]);
    assert.equal(Number(/(\d+) partitions? without a leader/.exec(text)?.[1] ?? 0), unavailable, text);
    if (/Broker \d(down|not responding)/.test(text)) assert.doesNotMatch(text, /is healthy/);
    assert.doesNotMatch(text, /drained|Cancel drain/, "no drain was ordered");
  }
});

// That lasts only half a second in a real cluster.
Deno.test("The list of groups is incomplete while a dead broker is no longer listed, and has no successor", async () => {
  const isComplete = async (leaders: Record<string, number>) => {
    const topics = Object.entries(leaders).map(([name, leaderId]) => ({ name, partitions: [{ leaderId }] }));
    const client = { nodeIds: () => [0], node: () => ({ errorCode: 0, groups: [] }), metadata: () => ({ topics }) };
    const measurements = { statuses: () => new Map(), isSilent: () => false };
    return (await groups.groups.run({}, client, { measurements })).isComplete;
  };
  assert.equal(await isComplete({ __consumer_offsets: -1, orders: 0 }), false);
  assert.equal(await isComplete({ __consumer_offsets: 0, orders: -1 }), true);
  // This user may not describe the coordinators' topic.
  assert.equal(await isComplete({ orders: -1 }), false);
  assert.equal(await isComplete({ orders: 0 }), true);
});

Deno.test("A search stops at lost offsets, names them, and does not wait for their healing", async () => {
  await using broker = await startServed();
  await broker.call("createTopic", { topic: "orders", partitions: 1, settings: TWO_PER_SEGMENT });
  for (const letter of "abcdef") await broker.write("orders", [{ value: letter.padEnd(100) }]);
  await broker.terminate();
  rmSync(globSync(`${broker.dataFolder}/orders/0/*.log`).sort()[1]);
  await using again = await startServed({ dataFolder: broker.dataFolder });
  assert.match((await again.search({})).error!, /^orders\/0 at offset 2: CORRUPT_MESSAGE.*kaas health/);
  assert.deepEqual((await again.search({ from: "offset", at: 4 })).messages.map(({ offset }) => offset), [4, 5]);
});
