/** A dialog's basis is what it first showed, until the person has been told of a change. */

import assert from "node:assert/strict";
import { startCommand } from "../../support/clients/record_commands.ts";
import { browserTest } from "./browser.ts";
import { orders, startServed } from "./served.ts";

const settled = (tab) => tab.dialog.locator("form[aria-busy=false]").waitFor();
const retentionOf = async (broker) =>
  (await broker.call("settings", { kind: "topic", name: "t" })).body.find(({ name }) => name === "retention.ms").value;

/** Edits a field, and submits in the same moment, before any preview of that edit. */
function typeAndEnter(tab, label, value) {
  return tab.dialog.getByLabel(label, { exact: true }).evaluate(async (field, value) => {
    field.value = value;
    field.dispatchEvent(new Event("input", { bubbles: true }));
    await new Promise(requestAnimationFrame);
    field.form.requestSubmit();
  }, value);
}

async function setting(tab, broker) {
  await tab.page.goto(`${broker.url}/#/topics/t/settings`);
  await tab.page.getByLabel("Filter settings").fill("retention.ms");
  await tab.button("Edit retention.ms").click();
  await settled(tab);
  await broker.admin("topics alter t --config retention.ms=-1");
  await typeAndEnter(tab, "Value", "120960000");
  await tab.sees("retention.ms of topic t was 604800000, and is -1 now", "dialog");
  assert.equal(await retentionOf(broker), "-1");
  await tab.fill({ Value: "1209600000" });
  await settled(tab);
  await tab.sees("and is -1 now", "dialog");
  await tab.inspect("changed-basis");
  await tab.confirm();
  await tab.outcome("records older than 14 days");

  await tab.sees("1209600000", "tr");
  await tab.button("Edit retention.ms").click();
  await settled(tab);
  await broker.admin("topics alter t --config retention.ms=-1");
  await tab.fill({ "Use the default instead": true });
  await tab.sees("was 1209600000, and is -1 now", "dialog");
  await tab.confirm();
  await tab.outcome("records older than 7 days");
  assert.equal(await tab.page.locator(".notices section").count(), 1, "the former notice has gone");
}

async function beforeFirstPreview(tab, broker) {
  await tab.sees("604800000", "tr");
  await tab.page.route("**/api/settings", (route) => route.abort());
  await broker.admin("topics alter t --config retention.ms=-1");
  await tab.button("Edit retention.ms").click();
  await tab.sees("was 604800000, and is -1 now", "dialog");
  await tab.page.keyboard.press("Escape");
  await tab.page.unroute("**/api/settings");
}

async function partitions(tab, broker) {
  await tab.button("Add partitions").click();
  await settled(tab);
  await broker.admin("topics alter t --partitions 3");
  await tab.fill({ "New total": "12" });
  await tab.sees("the number of partitions of t was 2, and is 3 now", "dialog");
  await tab.confirm();
  await tab.sees("Partitions12");
}

async function typedName(tab, broker) {
  await tab.button("Delete messages").click();
  await tab.fill({ "Type the topic's name": "t" });
  await settled(tab);
  await tab.fill({ Partition: "1" });
  await settled(tab);
  assert.doesNotMatch(await tab.dialog.textContent(), /Read again/, "other partitions are no change");
  await broker.admin("topics delete t --yes");
  await broker.admin("topics create t --partitions 12");
  await broker.write("t", orders(0, 300).map((one) => ({ ...one, partition: 0 })));
  await tab.fill({ Partition: "0", "Before offset": "200" });
  await tab.sees("topic t has been replaced", "dialog");
  assert.equal(await tab.dialog.getByLabel("Type the topic's name").inputValue(), "");
  await tab.page.keyboard.press("Escape");
  assert.equal(await startCommand(broker.bootstrap, "consume t --count 1 -f %o").output(), "0");
}

async function longReset(tab, broker) {
  await broker.admin("groups reset-offsets g --topic t --to-latest --execute");
  await tab.go("Groups", "g");
  await tab.button("Reset offsets").click();
  const summary = tab.dialog.locator("pre", { hasText: "would read 300 records again" });
  assert.ok(await summary.evaluate((one) => one.scrollHeight <= one.clientHeight), "the summary needs no scrolling");
  await tab.inspect("long-reset");
  await tab.fill({ Partition: "3" });
  await tab.sees("would read 0 records again", "dialog");
  assert.doesNotMatch(await tab.dialog.textContent(), /Read again/);
  await tab.fill({ Partition: "" });
  await tab.sees("would read 300 records again", "dialog");
  await tab.confirm();
  await tab.sees("12 offsets reset", ".notices details:not([open]) summary");
}

async function phone(tab) {
  await tab.page.setViewportSize({ width: 360, height: 740 });
  await tab.go("Snapshots");
  const { x, width } = await tab.button("Purge t").boundingBox();
  const table = await tab.page.locator(".table", { has: tab.button("Purge t") }).boundingBox();
  assert.ok(x + width <= table.x + table.width, "Purge is whole");
  await tab.button("Dismiss").click();
  await tab.inspect("deleted-topics");
}

async function deletedVersion(tab, broker) {
  for (const type of ["int", "long", "double"]) {
    await startCommand(broker.bootstrap, "schemas register s - --type avro", [`"${type}"`]).output();
  }
  await tab.page.goto(`${broker.url}/#/schemas/s`);
  await tab.fill({ Show: "2" }, tab.page.locator("main"));
  await tab.sees("long", "ins");
  await fetch(`${broker.registryUrl}/subjects/s/versions/2`, { method: "DELETE" }).then((reply) => reply.text());
  await tab.sees("double", "ins");
  assert.doesNotMatch(await tab.page.textContent("main pre"), /long/);
}

async function brokerDown(tab, broker) {
  await tab.go("Topics", "t");
  await tab.button("Produce a message").click();
  await tab.fill({ Value: "a long text" });
  await tab.dialog.locator("[type=submit][aria-disabled=false]").waitFor();
  await settled(tab);
  await broker.kill();
  await tab.dialog.locator("[type=submit]").click();
  await tab.sees("may have been made", "dialog");
  assert.equal(await tab.dialog.getByLabel("Value", { exact: true }).inputValue(), "a long text");
}

browserTest("A dialog of the console keeps what it has shown, and what was typed", async (tab, t) => {
  await using broker = await startServed();
  await broker.admin("topics create t --partitions 2");
  await t.step("an edit does not hide a colleague's setting, nor does typing on", () => setting(tab, broker));
  await t.step(
    "the value in the field counts, though the first preview is later",
    () => beforeFirstPreview(tab, broker),
  );
  await t.step("an edit does not hide added partitions", () => partitions(tab, broker));
  await t.step("a typed name does not count for another topic", () => typedName(tab, broker));
  await t.step("a long reset shows its summary, and its outcome is folded", () => longReset(tab, broker));
  await t.step("Purge fits on a phone", () => phone(tab));
  await t.step("a deleted version of a schema leaves the page", () => deletedVersion(tab, broker));
  await t.step("Produce keeps its text while the broker is down", () => brokerDown(tab, broker));
});
