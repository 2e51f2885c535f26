/** The list, Live, an opened message and Erase matches mean the same records as the commands. */

import assert from "node:assert/strict";
import { startCommand } from "../../support/clients/record_commands.ts";
import { browserTest } from "./browser.ts";
import { startServed } from "./served.ts";

const rows = (tab) => tab.page.locator("main tbody tr").count();
const valuesOf = (...values) => values.map((value) => ({ value }));

async function byTime(tab, broker) {
  await broker.admin("topics create people --partitions 1 --config retention.ms=-1");
  const at = (time) => Date.parse(`2026-01-05T${time}Z`);
  await broker.write(
    "people",
    ["06:31", "11:30", "07:31", "11:31"].map((time) => ({ value: "anna", timestamp: at(time) })),
  );
  assert.equal(await startCommand(broker.bootstrap, `consume people --from @${at("11:00")} -f %o,`).output(), "1,3,");
  await tab.page.goto(`${broker.url}/#/topics/people?from=time&at=${at("11:00")}&filter=anna`);
  await tab.sees(/^\s*2 messages/, "[role=status]");
  assert.equal((await tab.download(tab.button("Download"))).trim().split("\n").length, 2);
  await tab.button("Erase matches").click();
  await tab.sees("2 records (offset 1, 3)", "dialog");
  await tab.fill({ "Type the topic's name": "people" });
  await tab.confirm();
  await tab.outcome("Erased 2 records.");
  assert.equal(await startCommand(broker.bootstrap, "consume people -f %o,").output(), "0,2,");
}

async function receipt(tab, broker) {
  await tab.inspect("receipt");
  await tab.page.reload();
  const { clusterId } = (await broker.call("account")).body;
  const downloading = tab.page.waitForEvent("download");
  const text = await tab.download(tab.button("Download the receipt"));
  assert.match(text, new RegExp(`Erased 2 records.\nDone at \\d{4}-\\S+Z by User:ANONYMOUS in cluster ${clusterId}`));
  assert.match(
    (await downloading).suggestedFilename(),
    new RegExp(`^receipt-\\d{4}-\\S+Z-ANONYMOUS-${clusterId}.txt$`),
  );
  await tab.go("Topics");
  await tab.page.locator(".notices details:not([open])").waitFor();
  await tab.inspect("folded-receipt");
  await tab.button("Dismiss").click();
  await tab.page.waitForFunction("!Object.values(sessionStorage).join().includes('Erased')");
}

async function zone(tab, broker) {
  const search = {
    from: "oldest",
    filterIn: "expression",
    filter: 'timestamp > "2026-01-05 16:00"',
    zone: "Asia/Tokyo",
  };
  await tab.page.goto(`${broker.url}/#/topics/people?${new URLSearchParams(search)}`);
  await tab.button("Erase matches").click();
  await tab.sees(/Times in the filter are in Asia\/Tokyo.*1 record \(offset 2\)/s, "dialog");
  await tab.page.keyboard.press("Escape");
  await tab.go("Settings", "Messages");
  assert.equal(await tab.page.getByLabel("Filter", { exact: true }).inputValue(), search.filter);
}

async function live(tab, broker) {
  await broker.admin("topics create ticks --partitions 1");
  const isFollowing = tab.page.waitForRequest((request) => request.postData()?.includes('"after"'));
  await tab.page.goto(`${broker.url}/#/topics/ticks?from=live`);
  await isFollowing;
  await broker.write("ticks", valuesOf("t0", "t1", "t2"));
  await tab.button("Offset 1 of partition 0").click();
  const isChecked = tab.page.waitForResponse((response) => response.request().postData()?.includes('"rest"'));
  await broker.admin("erase people:0 --offset 0 --yes");
  await broker.write("ticks", valuesOf("t3"));
  await isChecked;
  await tab.sees(/following\s*4 messages/, "[role=status]");
  await tab.sees("t1", "dialog");
  await broker.admin("erase ticks:0 --offset 1 --yes");
  await tab.dialog.waitFor({ state: "detached" });
  await tab.sees(/following\s*3 messages/, "[role=status]");
  assert.doesNotMatch(await tab.page.textContent("main tbody"), /t1/);
}

async function recreated(tab, broker) {
  const create = async (letter) => {
    await broker.admin("topics create again --partitions 1");
    await broker.write("again", valuesOf(letter.repeat(2000)));
  };
  await create("o");
  await tab.page.goto(`${broker.url}/#/topics/again`);
  await tab.sees("ooo", "tbody");
  // The page is kept from noticing, as it may for two seconds.
  await tab.page.route("**/api/topic", (route) => route.abort());
  await broker.admin("topics delete again --yes");
  await create("n");
  await tab.button("Offset 0 of partition 0").click();
  await tab.sees("has been replaced", "dialog");
  await tab.page.unroute("**/api/topic");
  await tab.dialog.waitFor({ state: "detached" });
  await tab.sees(/has been replaced by another with this name; search again/);
  assert.equal(await rows(tab), 0);
  await tab.submit({});
  await tab.sees("nnn", "tbody");
}

browserTest("The console selects the records that it says", async (tab, t) => {
  await using broker = await startServed();
  await t.step("a time selects by each record's timestamp, also for erasing", () => byTime(tab, broker));
  await t.step("a receipt has its date, user and cluster, and outlasts a reload", () => receipt(tab, broker));
  await t.step("Erase matches names its filter's zone, and a search outlasts another tab", () => zone(tab, broker));
  await t.step("Live goes on through an erasure, and drops only what was erased", () => live(tab, broker));
  await t.step("a list never mixes two topics of one name", () => recreated(tab, broker));
});
