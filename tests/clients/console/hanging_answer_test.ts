/** The answer to a confirmation never arrives, and its connection stays open. */

import assert from "node:assert/strict";
import { startCommand } from "../../support/clients/record_commands.ts";
import { browserTest } from "./browser.ts";
import { startServed } from "./served.ts";

browserTest("A confirmation whose answer hangs is sent again, or else reported", async (tab) => {
  await using broker = await startServed();
  await broker.admin("topics create sums --partitions 1");
  await tab.page.goto(broker.url);
  await tab.go("Topics", "sums");
  const swallow = (route) => route.fetch();

  await tab.page.route("**/api/produce", swallow, { times: 1 });
  await tab.act("Produce a message", { Value: "first" });
  await tab.outcome("offset 0");

  await tab.page.route("**/api/produce", swallow);
  await tab.act("Produce a message", { Value: "second" }, /may have been made/);
  await tab.outcome("the change of topic sums may have been made");
  assert.equal(await startCommand(broker.bootstrap, "consume sums").output(), "first\nsecond\n");
});
