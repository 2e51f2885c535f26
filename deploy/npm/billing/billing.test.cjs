// node --test billing.test.cjs

const assert = require("node:assert/strict");
const { join } = require("node:path");
const { after, afterEach, before, test } = require("node:test");
const { startKaas } = require("kaas/testing");
const { startBilling } = require("./billing.cjs");

const order = { key: "order-1", value: { cents: 1999 } };
let kaas;
let billing;

// One service runs through all tests, and `clear` keeps it connected.
before(async () => {
  kaas = await startKaas({ fixtures: join(__dirname, "fixtures") });
  billing = await startBilling(kaas.brokers);
  await kaas.waitForAssignment({ group: "billing" });
});
afterEach(() => kaas.clear());
after(() => billing.stop().finally(kaas.stop));

async function billsAnOrder() {
  await kaas.produce("orders", [order]);
  await kaas.waitUntilIdle();
  const invoices = await kaas.records("invoices", { count: 1, timeoutMs: 5000 });
  assert.deepEqual(new Set(invoices.map(({ key }) => key)), new Set(["order-1"]));
}

test("a refused invoice is sent again", async () => {
  await kaas.addFault({ api: "Produce", topic: "invoices", times: 2, error: "UNKNOWN_SERVER_ERROR" });
  await billsAnOrder();
});

test("a rebalance before the commit repeats the invoice with its key", async () => {
  await kaas.hold({ api: "OffsetCommit", group: "billing" });
  await kaas.produce("orders", [order]);
  await kaas.waitForHold();
  await kaas.evict("billing");
  await kaas.release();
  await kaas.waitUntilIdle();
  assert.deepEqual((await kaas.records("invoices")).map(({ key }) => key), ["order-1", "order-1"]);
});

test("no failure loses an order", () => kaas.eachFailure(billsAnOrder));

test("only eachFailure finds the planted bug", async (t) => {
  billing.commitsBeforeTheWrite = true;
  t.after(() => billing.commitsBeforeTheWrite = false);
  await billsAnOrder();
  await assert.rejects(kaas.eachFailure(billsAnOrder), /addFault\({ api: "Produce", .*UNKNOWN_SERVER_ERROR/);
});
