/** A download has what the list means, or says what went wrong. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { browserTest, type Tab, TIME_ZONE } from "./browser.ts";
import { orders, type Served, startServed } from "./served.ts";

const SCHEMA = JSON.stringify({ type: "record", name: "Order", fields: [{ name: "id", type: "int" }] });

async function failingRegistry(tab: Tab, broker: Served, registry: { isUp: boolean }) {
  await broker.admin("topics create avro --partitions 1");
  const values = Array.from({ length: 60 }, (_, id) => Buffer.of(0, 0, 0, 0, 1, 2 * id));
  await broker.write("avro", values.map((value) => ({ value })));
  await tab.go("Topics", "avro");
  await tab.submit({ Match: "Expression", Filter: "value.id >= 5" });
  await tab.sees(/50 messages, \d+ searched\. The search is paused/, "[role=status]");
  await tab.button("Offset").click();
  await tab.sees("Only the 50 messages that are loaded are sorted");
  let files = 0;
  tab.page.on("download", () => files++);
  registry.isUp = false;
  await tab.button("Download").click();
  await tab.sees(/The schema registry has failed, so nothing was saved.*503/, "[role=alert]");
  registry.isUp = true;
  const lines = (await tab.download(tab.button("Download"))).trim().split("\n").map((line) => JSON.parse(line));
  assert.deepEqual(lines.map(({ value }) => Buffer.from(value)), values.slice(5));
  assert.equal(files, 1);
}

async function changeDuringDownload(tab: Tab, broker: Served) {
  await broker.admin("topics create orders --partitions 1");
  await broker.write("orders", [...orders(0, 3), { value: "coupon; -10% off" }]);
  await tab.go("Topics", "orders");
  await tab.sees("4 messages", "[role=status]");
  const produced = Promise.withResolvers<void>();
  await tab.page.route("**/api/search", async (route) => {
    if (route.request().postDataJSON().isDownload) await produced.promise;
    await route.continue();
  });
  const file = tab.download(tab.button("Export CSV"));
  await tab.button("Cancel after 0 messages").waitFor();
  await tab.act("Produce a message", { Value: "late" });
  await tab.sees("5 messages", "[role=status]");
  produced.resolve();
  assert.equal((await file).match(/^0,\d,/gm)?.length, 4);
  await tab.sees(/The CSV has a ' added in 1 value.*Download has the exact bytes/, "[role=alert]");
  await tab.page.unroute("**/api/search");
}

async function times(tab: Tab, broker: Served) {
  await broker.admin("topics create timed --partitions 1 --config retention.ms=-1");
  await broker.write("timed", [{ timestamp: Date.parse("2026-01-08T14:00Z"), value: "v" }]);
  await tab.go("Topics", "timed");
  await tab.submit({ Match: "Expression", Filter: 'timestamp >= "2026-01-08 14:54"' });
  await tab.sees("0 messages, 1 searched", "[role=status]");
  assert.ok(tab.page.url().endsWith(`&zone=${encodeURIComponent(TIME_ZONE)}`));
  await tab.page.goto(tab.page.url().replace(/zone=.*/, "zone=Europe/Berlin"));
  await tab.sees(/1 message, 1 searched[^]*Times in the filter are in Europe\/Berlin/);

  const search = { topic: "timed", filterIn: "expression", filter: 'timestamp > "5m ago"' } as const;
  assert.equal((await broker.search({ ...search, nowMs: Date.parse("2026-01-08T14:01Z") })).messages.length, 1);
  await tab.submit({ Filter: 'timestamp < "5m ago"' });
  await tab.page.getByText("Times in the filter").waitFor({ state: "detached" });
  const asked = tab.page.waitForRequest((one) => one.url().endsWith("/search") && one.postDataJSON().isDownload);
  await tab.download(tab.button("Download"));
  assert.equal(typeof (await asked).postDataJSON().nowMs, "number");
}

browserTest("The console's downloads and shared searches mean what the list shows", async (tab, t) => {
  const registry = { isUp: true };
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    () => registry.isUp ? Response.json({ schema: SCHEMA }) : new Response("down", { status: 503 }),
  );
  await using broker = await startServed({ flags: ["--console-registry", `http://127.0.0.1:${server.addr.port}`] });
  await tab.page.goto(broker.url);
  await t.step("a registry that fails during a download saves nothing", () => failingRegistry(tab, broker, registry));
  await t.step("a download outlasts a change, and a CSV counts its guards", () => changeDuringDownload(tab, broker));
  await t.step("a time means the same in a shared address, and in a download", () => times(tab, broker));
});
