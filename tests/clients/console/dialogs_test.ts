/** A dialog names its object, confirms only what could be read, and does not invite a repeat after a lost answer. */

import assert from "node:assert/strict";
import { WireClient } from "../../support/brokers/wire_broker.ts";
import { RawClient } from "../../support/clients/raw_client.ts";
import { startCommand } from "../../support/clients/record_commands.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { adminText } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";
import { browserTest } from "./browser.ts";
import { orders, startServed } from "./served.ts";

async function reading(tab, broker) {
  await broker.admin("topics create sums --partitions 1");
  await broker.write("sums", orders(0, 300));
  const commit = (offset) => broker.admin(`groups reset-offsets adder --topic sums --to-offset ${offset} --execute`);
  await commit(280);
  await tab.go("Groups", "adder");
  await tab.button("Reset offsets").click();
  await tab.sees("This applies to group adder", "dialog");
  await tab.fill({ "Reset to": "An offset", Offset: "2.000" });
  assert.match(
    await tab.dialog.getByLabel("Offset", { exact: true }).evaluate((one) => one.validationMessage),
    /point/,
  );
  await tab.fill({ Offset: "270" });
  await tab.sees(/280 +270/, "dialog");
  await tab.dialog.locator("[type=submit][aria-disabled=false]").waitFor();
  await commit(100);
  // The second Enter comes from the page itself, so that it follows the new preview at once on any machine.
  await tab.dialog.locator("form").evaluate((form) =>
    new Promise((resolve) => {
      const observer = new MutationObserver(() => {
        if (!/100 +270/.test(form.textContent)) return;
        observer.disconnect();
        resolve(form.requestSubmit());
      });
      observer.observe(form, { subtree: true, childList: true, characterData: true });
      form.requestSubmit();
    })
  );
  await tab.dialog.locator("[type=submit][aria-disabled=false]").waitFor();
  assert.equal(JSON.parse(await broker.admin("groups describe adder --json"))[0].offsets[0].currentOffset, 100);
  await tab.page.goBack();
  await tab.dialog.waitFor({ state: "detached" });
}

async function lostAnswer(tab, broker) {
  await tab.go("Topics", "sums");
  await tab.page.route("**/api/produce", (route) => route.fetch().then(() => route.abort()));
  await tab.button("Produce a message").click();
  await tab.fill({ Value: "once" });
  await tab.dialog.locator("[type=submit][aria-disabled=false]").click();
  await tab.sees(/the change of topic sums may have been made.*only once/, "dialog");
  assert.equal(await tab.dialog.getByLabel("Value", { exact: true }).inputValue(), "once");
  await tab.page.unroute("**/api/produce");
  await tab.confirm();
  await tab.outcome("Wrote 1 record to sums/0, at offset 300");
  assert.equal(await startCommand(broker.bootstrap, "consume sums --from 300").output(), "once\n");
}

async function recovery(tab, broker) {
  await broker.admin("snapshots create before");
  await broker.write("sums", orders(0, 7));
  await tab.go("Snapshots");
  await tab.button("Restore from before").click();
  await tab.sees("This drops 7 records of sums", "dialog");
  await tab.confirm();
  await tab.outcome("topic sums restored");
  await tab.button("Undelete sums").click();
  await tab.sees("--replace", "[role=alert]");
  await tab.fill({ "Delete the topic that has this name now (--replace)": true });
  await tab.confirm();
  await tab.outcome("topic sums is back");
  assert.equal((await startCommand(broker.bootstrap, "consume sums").output()).split("\n").length - 1, 308);
}

async function passwords(tab, broker) {
  await tab.go("Access");
  await tab.button("Create user").click();
  await tab.fill({ Name: "ann", Password: "secret", "Password again": "secrte" });
  await tab.confirm(/The passwords differ/);
  assert.doesNotMatch(await broker.admin("users list"), /ann/);
}

/** A transaction hangs once its coordinator has lost its state. */
async function hangingTransaction(tab) {
  using folder = temporaryFolder();
  const options = { dataFolder: folder.path };
  {
    await using first = await startServed(options);
    await first.admin("topics create held --partitions 1");
    using client = await RawClient.connect(first.port);
    const producer = await transactionalAt(new WireClient(client), "payer");
    await succeeds(() => producer.produce("held", 0, ["hanging"]));
    await first.write("held", [{ value: "after" }]);
  }
  await Deno.remove(`${folder.path}/__cluster/transactions`, { recursive: true });
  await adminText(`repair --data ${folder.path} --yes`);
  await using broker = await startServed(options);
  await tab.page.goto(`${broker.url}/#/transactions`);
  await tab.submit({ "Idle minutes": "0" });
  await tab.act("Abort in held/0");
  await tab.outcome("the transaction at offset 0 of held:0 aborted");
  await until(async () => (await broker.search({ topic: "held" })).messages.length > 0, "the record behind it");
  assert.deepEqual((await broker.search({ topic: "held" })).messages.map(({ value }) => value.text), ["after"]);
}

browserTest("The console's dialogs confirm what was read", async (tab, t) => {
  await using broker = await startServed();
  await tab.page.goto(broker.url);
  await t.step("a new preview is not confirmed at once, and Back closes the dialog", () => reading(tab, broker));
  await t.step(
    "a lost answer is reported, what was typed stays, and a second try writes once",
    () => lostAnswer(tab, broker),
  );
  await t.step("a snapshot is restored, and that is undone", () => recovery(tab, broker));
  await t.step("a new password is typed twice", () => passwords(tab, broker));
  await t.step("a hanging transaction is found and aborted", () => hangingTransaction(tab));
});

browserTest("The console erases one message, and the matches of a search", async (tab) => {
  await using broker = await startServed();
  await broker.admin("topics create people --partitions 1");
  await broker.write("people", ["anna", "bob", "anna", "eve"].map((value) => ({ value })));
  await tab.page.goto(`${broker.url}/#/topics/people?from=oldest`);
  await tab.button("Offset 1 of partition 0").click();
  await tab.button("Erase people/0 at offset 1").click();
  const question = tab.page.getByRole("dialog", { name: "Erase people/0 at offset 1" });
  await question.getByText("1 record (offset 1)").waitFor();
  await question.locator("[type=submit][aria-disabled=false]").click();
  await tab.sees("Erased 1 record.");
  await tab.page.goto(`${broker.url}/#/topics/people?from=oldest&filter=anna`);
  await tab.button("Erase matches").click();
  await tab.sees("2 records (offset 0, 2)", "dialog");
  await tab.fill({ "Type the topic's name": "people" });
  await tab.confirm();
  await tab.sees("Erased 2 records.");
  assert.equal(await startCommand(broker.bootstrap, "consume people").output(), "eve\n");
});
