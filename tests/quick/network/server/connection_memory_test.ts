/** Connections and the memory budget. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { memoryBudget } from "../../../../lib/base/memory_budget.ts";
import {
  ConnectionMemory,
  CONTENDED_TIMEOUT_MS,
  FRAME_TIMEOUT_MS,
  PROGRESS_BYTES,
  UNREAD_TIMEOUT_MS,
} from "../../../../lib/network/server/connection_memory.ts";
import { fetchRequest, fetchResponse } from "../../../../lib/protocol/messages/fetch.ts";
import { heartbeatRequest, heartbeatResponse } from "../../../../lib/protocol/messages/heartbeat.ts";
import { produceRequest } from "../../../../lib/protocol/messages/produce.ts";
import { requestFrame } from "../../../support/clients/raw_client.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { fetched, fetchOf, heartbeat, produceOf, toyBroker } from "./toy_broker.ts";

const MIB = 1 << 20;
const frame = requestFrame(produceRequest, 9, produceOf(0, 200_000), { correlationId: 1 });

Deno.test("A partly received request times out, and sooner if another request waits for its memory", async () => {
  const memory = memoryBudget(undefined, MIB / 2);
  await using broker = toyBroker({}, { memory });
  for (const isContended of [false, true]) {
    const slow = await broker.connect();
    await slow.sendBytes(frame.subarray(0, 1000));
    await until(() => memory.requests.usedBytes > 0, "the reservation");
    if (isContended) {
      void (await broker.connect()).sendBytes(frame);
      await until(() => memory.requests.shortages > 0, "the wait");
    }
    assert.equal(broker.handled.length, 0);
    broker.clock.advance(isContended ? 2 * CONTENDED_TIMEOUT_MS : FRAME_TIMEOUT_MS);
    await slow.closedByBroker();
    await until(() => memory.requests.usedBytes === 0, "the release");
  }
  assert.equal(broker.handled.length, 1);
});

Deno.test("A client's unread responses delay its other Fetch requests until a timeout, but not its heartbeats", async () => {
  const memory = memoryBudget(32 * MIB);
  await using broker = toyBroker({ fetch: ({ maxBytes }) => fetched(maxBytes) }, { memory });
  const deaf = await broker.connect();
  const waiting = await broker.connect();
  const beating = await broker.connect();
  await deaf.send(fetchRequest, 12, fetchOf(48 * MIB));
  await until(() => memory.responses.usedBytes > 0, "the response");
  const fetching = waiting.call(fetchRequest, fetchResponse, 12, fetchOf(1));
  await until(() => memory.responses.shortages > 0, "the wait");
  await beating.call(heartbeatRequest, heartbeatResponse, 4, heartbeat("1"));
  assert.equal(broker.handled.length, 2);
  broker.clock.advance(UNREAD_TIMEOUT_MS);
  await fetching;
  await until(() => memory.responses.usedBytes === 0, "the release");
});

Deno.test("A connection keeps contended memory only while it transfers a minimum number of bytes", () => {
  for (const [direction, pool] of [["received", "requests"], ["sent", "responses"]] as const) {
    const clock = new SimulatedClock();
    const budget = memoryBudget();
    const memory = new ConnectionMemory(budget, clock, { client: () => "a", admits: () => true, granted() {} });
    if (direction === "sent") memory.setUnwritten(MIB);
    else memory.reserve(MIB / 8);
    budget[pool].whenRoom("a", MIB, () => {});
    for (const bytes of [PROGRESS_BYTES, PROGRESS_BYTES, PROGRESS_BYTES - 1]) {
      clock.advance(FRAME_TIMEOUT_MS);
      memory[direction].add(bytes);
      assert.equal(memory.overdue(true) === null, bytes === PROGRESS_BYTES);
    }
  }
});

Deno.test("The transfer rate that a request needs to keep contended memory grows with its size", () => {
  const clock = new SimulatedClock();
  const budget = memoryBudget();
  const memory = new ConnectionMemory(budget, clock, { client: () => "a", admits: () => true, granted() {} });
  memory.reserve(80 * MIB);
  budget.requests.whenRoom("b", MIB, () => {});
  for (const bytes of [10 * MIB, 10 * MIB - 1]) {
    clock.advance(CONTENDED_TIMEOUT_MS);
    memory.received.add(bytes);
    assert.equal(memory.overdue(true) === null, bytes === 10 * MIB);
  }
});

Deno.test("A client far over its response memory gets a retriable error instead of a large Fetch response", async () => {
  const memory = memoryBudget(6 * MIB);
  const fetch = ({ maxBytes }: { maxBytes: number }) => {
    memory.responses.charge("127.0.0.1", maxBytes);
    return { ...fetched(0), responses: new Array(3000).fill(fetched(0).responses[0]) };
  };
  await using broker = toyBroker({ fetch }, { memory });
  const client = await broker.connect();
  for (const [unreadBytes, errorCode] of [[3 * MIB, ErrorCode.FETCH_SESSION_ID_NOT_FOUND], [MIB, ErrorCode.NONE]]) {
    assert.equal((await client.call(fetchRequest, fetchResponse, 12, fetchOf(unreadBytes))).errorCode, errorCode);
    memory.responses.charge("127.0.0.1", -unreadBytes);
  }
});
