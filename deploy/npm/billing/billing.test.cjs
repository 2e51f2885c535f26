// node --test billing.test.cjs

const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const { join } = require("node:path");
const { after, before, beforeEach, test } = require("node:test");
const { setTimeout: pause } = require("node:timers/promises");
const { startKaas } = require("kaas/testing");
const { Kafka, logLevel, Partitioners } = require("kafkajs");
const { newLedger, startBilling } = require("./billing.cjs");

let kaas;
let ledger;
// The fixtures have order-1.
before(async () => kaas = await startKaas({ brokers: 2, fixtures: join(__dirname, "fixtures") }));
beforeEach(async () => {
  await kaas.reset();
  ledger = newLedger();
});
after(() => kaas.stop());

async function order(key) {
  const producer = new Kafka({ brokers: kaas.brokers, logLevel: logLevel.NOTHING })
    .producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ key, value: "{}" }] }).finally(producer.disconnect);
}

async function untilRead(count) {
  for (const deadline = Date.now() + 60_000; ledger.read < count; await pause(10)) assert.ok(Date.now() < deadline);
}

/** Runs the service until it has read so many orders in all. */
async function bill(count, meanwhile = () => {}) {
  const stop = await startBilling(kaas.brokers, ledger);
  await Promise.resolve(meanwhile()).then(() => untilRead(count)).finally(stop);
}

function invoices() {
  return `${execFileSync("kaas", ["consume", "invoices", "-f", "%k ", "-b", kaas.bootstrap])}`.trim();
}

test("a refused invoice is sent again", async () => {
  await kaas.addFault({ api: "Produce", topic: "invoices", times: 2, error: "NOT_ENOUGH_REPLICAS" });
  await bill(1);
  assert.equal(invoices(), "order-1");
});

test("an order that was stored twice is billed once", async () => {
  await kaas.addFault({ api: "Produce", topic: "orders", times: 1, error: "REQUEST_TIMED_OUT", applied: true });
  await order("order-2");
  await bill(3);
  assert.equal(invoices(), "order-1 order-2");
});

test("billing goes on after a crash of the leader", async () => {
  // Broker 1 coordinates the group. KafkaJS can hang in `disconnect` if it has just lost its coordinator.
  await kaas.movePartition("orders", 0, 1);
  await kaas.movePartition("invoices", 0, 0);
  await bill(2, async () => {
    await untilRead(1);
    await kaas.crashBroker(0);
    await order("order-2");
  });
  assert.equal(invoices(), "order-1 order-2");
});

test("an order is not billed again after a failed commit", async () => {
  await kaas.addFault({ api: "OffsetCommit", times: 1, error: "UNKNOWN_SERVER_ERROR" });
  await bill(1);
  await bill(2);
  assert.equal(invoices(), "order-1");
});

test("orders that have expired unread are counted", async () => {
  await kaas.advanceClock(8 * 24 * 3600_000);
  await order("order-2");
  await bill(1);
  assert.equal(ledger.missed, 1);
});
