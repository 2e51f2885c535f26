import assert from "node:assert/strict";
import { SLICE_MS, Yielder, YieldingItems } from "../../../../lib/base/async/yielding.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../../lib/protocol/messages/fetch.ts";
import { produceRequest, produceResponse } from "../../../../lib/protocol/messages/produce.ts";
import { Compression } from "../../../../lib/protocol/records/batch.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { withSimulatedBroker } from "../../../support/brokers/simulated_broker.ts";
import type { TestBroker } from "../../../support/brokers/test_broker.ts";
import { batchOf, fetchOf } from "../../../support/brokers/wire_broker.ts";

Deno.test("Yielder yields only once the work adds up to a time slice", async () => {
  let turns = 0;
  const work = new Yielder(() => Promise.resolve(void turns++));
  work.worked(SLICE_MS - 1);
  assert.equal(work.beforeNext(), null);
  work.worked(1);
  await work.beforeNext();
  assert.equal(turns, 1);
  assert.equal(work.beforeNext(), null);
});

Deno.test("Yielder resumes one waiter per event loop turn if each uses a whole time slice", async () => {
  const log: string[] = [];
  const work = new Yielder(() => Promise.resolve(void log.push("turn")));
  work.worked(SLICE_MS);
  await Promise.all(["a", "b", "c"].map(async (name) => {
    await work.beforeNext();
    log.push(name);
    work.worked(SLICE_MS);
  }));
  assert.deepEqual(log, ["turn", "a", "turn", "b", "turn", "c"]);
});

Deno.test("Yielder lets a client with many queued steps delay another client by only one step", async () => {
  const log: string[] = [];
  const work = new Yielder(() => Promise.resolve());
  work.worked(2 * SLICE_MS, "a");
  await Promise.all([..."aaaab"].map(async (client) => {
    await work.beforeNext(client);
    log.push(client);
    work.worked(2 * SLICE_MS, client);
  }));
  assert.equal(log.join(""), "abaaa");
});

Deno.test("Yielder pauses a client after a long step, while other clients continue", async () => {
  const rest = Promise.withResolvers<void>();
  const work = new Yielder(() => Promise.resolve(), () => rest.promise);
  work.worked(500, "greedy");
  let hasResumed = false;
  const resumed = work.beforeNext("greedy")!.then(() => hasResumed = true);
  for (let round = 0; round < 5; round++, work.worked(SLICE_MS, "modest")) await work.beforeNext("modest");
  assert.equal(hasResumed, false);
  rest.resolve();
  await resumed;
});

/** Notes `count` whenever others have their turn. */
function watching(count: () => number): { end(): number[] } {
  const seen = new Set<number>();
  let isOver = false;
  const look = () => {
    seen.add(count());
    if (!isOver) setImmediate(look);
  };
  setImmediate(look);
  return {
    end() {
      isOver = true;
      return [...seen];
    },
  };
}

Deno.test("YieldingItems.map yields to the event loop during a long list, and returns results in order", async () => {
  const items = Array.from({ length: 2500 }, (_, at) => at);
  let begun = 0;
  const others = watching(() => begun);
  const outcomes = await new YieldingItems().map(items, (item) => {
    begun++;
    return item % 2 === 0 ? Promise.resolve(2 * item) : 2 * item;
  });
  const seen = others.end();
  assert.deepEqual(outcomes, items.map((item) => 2 * item));
  assert.ok(seen.some((count) => count > 0 && count < items.length), seen.join());
});

Deno.test("YieldingItems.map also yields during nested lists", async () => {
  let begun = 0;
  const others = watching(() => begun);
  const inner = Array.from({ length: 900 }, (_, at) => at);
  const all = new YieldingItems();
  const outcomes = await all.map([1, 2, 3, 4, 5, 6], (factor) =>
    all.map(inner, (item) => {
      begun++;
      return factor * item;
    }));
  const seen = others.end();
  assert.deepEqual(outcomes[5], inner.map((item) => 6 * item));
  assert.ok(seen.some((count) => count > 0 && count < 6 * 900), seen.join());
});

Deno.test("YieldingItems.map rejects with the error of an item that fails before all have started", async () => {
  const items = Array.from({ length: 2500 }, (_, at) => at);
  const failing = new YieldingItems().map(items, (item) => item === 3 ? Promise.reject(new Error("three")) : item);
  await assert.rejects(failing, /three/);
});

/** Counts the turns that a broker gives to others, as if each piece of its work were long. */
function countTurns(broker: TestBroker): { turns: number } {
  const count = { turns: 0 };
  const yielder = new Yielder(() => Promise.resolve(void count.turns++));
  yielder.worked = () => Yielder.prototype.worked.call(yielder, SLICE_MS);
  (broker.broker as { yielder: Yielder }).yielder = yielder;
  return count;
}

const three = [0, 0, 0];

Deno.test("Produce yields to the event loop between batches that are slow to validate", async () => {
  await withSimulatedBroker(async (broker) => {
    const count = countTurns(broker);
    const records = batchOf(["x"], { timestamp: broker.clock.wallMs(), compression: Compression.gzip });
    const { responses } = await broker.call(produceRequest, produceResponse, 10, {
      acks: -1,
      timeoutMs: 1000,
      topicData: [{ name: "t", topicId: ZERO_UUID, partitionData: three.map((index) => ({ index, records })) }],
    });
    const replies = responses[0].partitionResponses;
    assert.deepEqual(replies.map(({ errorCode }) => errorCode), three.map(() => ErrorCode.NONE));
    assert.deepEqual(replies.map(({ baseOffset }) => baseOffset), [0, 1, 2]);
    assert.equal(count.turns, 2, "between three batches");
  });
});

Deno.test("Fetch yields to the event loop between batches that are slow to down-convert", async () => {
  await withSimulatedBroker(async (broker) => {
    for (const value of ["a", "b", "c"]) {
      const records = batchOf([value], { timestamp: broker.clock.wallMs() });
      await broker.call(produceRequest, produceResponse, 10, {
        acks: -1,
        timeoutMs: 1000,
        topicData: [{ name: "t", topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
      });
    }
    const count = countTurns(broker);
    const { responses } = await broker.call(fetchRequest, fetchResponse, 3, fetchOf("t", 0, 3));
    assert.equal(responses[0].partitions[0].errorCode, ErrorCode.NONE);
    assert.equal(count.turns, 2);
  });
});
