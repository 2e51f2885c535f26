/** Connections to a whole broker: what closes one, what does not, and that it is never somebody else's. */

import assert from "node:assert/strict";
import { createLogger } from "../../../lib/base/observability/logger.ts";
import type { Broker } from "../../../lib/broker/handlers/shared/served_broker.ts";
import { handlersOf } from "../../../lib/broker/handlers/table.ts";
import { apiVersionsRequest, apiVersionsResponse } from "../../../lib/protocol/messages/api_versions.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { listOffsetsRequest, listOffsetsResponse } from "../../../lib/protocol/messages/list_offsets.ts";
import { metadataRequest, metadataResponse } from "../../../lib/protocol/messages/metadata.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { batchOf, fetchedValues, WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";
import { joined, type RawClient, requestFrame } from "../../support/clients/raw_client.ts";
import { until } from "../../support/processes/broker_process.ts";
import { SimulatedClock } from "../../support/simulation/simulated_clock.ts";

const noSoftware = { clientSoftwareName: "", clientSoftwareVersion: "" };
const noTopics = { topics: [], allowAutoTopicCreation: false, includeTopicAuthorizedOperations: false };

function int32(value: number): Uint8Array {
  const bytes = new Uint8Array(4);
  new DataView(bytes.buffer).setInt32(0, value);
  return bytes;
}

/** A frame with a header of version 1 and a body. */
function frame(apiKey: number, apiVersion: number, body: readonly number[] = []): Uint8Array {
  const header = [apiKey >> 8, apiKey, apiVersion >> 8, apiVersion, 0, 0, 0, 9, 0xff, 0xff];
  return joined([int32(header.length + body.length), Uint8Array.from([...header, ...body])]);
}

async function assertServed(client: RawClient): Promise<void> {
  assert.equal((await client.call(apiVersionsRequest, apiVersionsResponse, 0, noSoftware)).errorCode, 0);
}

/** A broker that notes its warnings. */
async function noting(): Promise<{ wire: WireBroker; warnings: () => string[] }> {
  const lines: string[] = [];
  const clock = new SimulatedClock();
  const logger = createLogger({ level: "warn", format: "json", clock, write: (line) => void lines.push(line) });
  const warnings = () => lines.map((line) => JSON.parse(line).message);
  return { wire: await WireBroker.start({}, { logger }), warnings };
}

Deno.test("A malformed or unsupported frame closes only its own connection, and is logged once", async () => {
  const { wire, warnings } = await noting();
  await using _ = wire;
  const served = new Set(handlersOf({} as Broker).map(({ request }) => request.apiKey));
  const wrong: [what: string, bytes: Uint8Array][] = [
    ["an empty frame", int32(0)],
    ["a frame too short for a header", joined([int32(3), new Uint8Array(3)])],
    [
      "a header that breaks off in the client id",
      joined([int32(10), Uint8Array.from([0, 3, 0, 1, 0, 0, 0, 1, 0, 50])]),
    ],
    ["a body that breaks off", frame(3, 1, [0, 0, 0, 5])],
    ["a list that is longer than its frame", frame(3, 1, [0x7f, 0xff, 0xff, 0xff])],
    ["an unknown API", frame(999, 0)],
    ["an API below zero", frame(-1, 0)],
    ["an API of controllers", frame(52, 0)],
    ["a version above those of its API", frame(3, 99)],
    ["a version below zero", frame(0, -1)],
    ["a negative length", int32(-1)],
    ["the lowest length", int32(-0x8000_0000)],
    ["a length above the limit", int32(104857601)],
    ["the front of an HTTP request", new TextEncoder().encode("GET / HTTP/1.1\r\n\r\n")],
    ["the front of a TLS handshake", Uint8Array.from([0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3])],
  ];
  assert.ok(!served.has(52) && !served.has(999));
  const isClosure = (message: string) => message.startsWith("connection closed: ");
  for (const [index, [what, bytes]] of wrong.entries()) {
    const bystander = await wire.connect();
    const victim = await wire.connect();
    await assertServed(victim);
    await victim.sendBytes(bytes);
    assert.equal(await victim.receiveFrame(), null, `${what}: no reply`);
    await assertServed(bystander);
    assert.equal(warnings().filter(isClosure).length, index + 1, `${what}: ${warnings().at(-1)}`);
  }
  assert.deepEqual(warnings().filter((message) => !isClosure(message)), ["a client has reached a limit"]);
});

Deno.test("Requests before an invalid frame are answered, and those after it are not executed", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const client = await wire.connect();
    const produce = requestFrame(produceRequest, 9, wire.produceInput("t", { 0: batchOf(["a"]) }), {
      correlationId: 1,
    });
    const behind = requestFrame(produceRequest, 9, wire.produceInput("t", { 0: batchOf(["b"]) }), { correlationId: 2 });
    await client.sendBytes(joined([produce, frame(999, 0), behind]));
    const { correlationId, body } = await client.receive(produceResponse, 9);
    assert.deepEqual([correlationId, body.responses[0].partitionResponses[0].errorCode], [1, 0]);
    assert.equal(await client.receiveFrame(), null);
    assert.deepEqual(fetchedValues((await wire.fetch("t", 0)).records), ["a"], "nothing behind it is done");
  });
});

Deno.test("A request of socket.request.max.bytes is served, and a larger size closes the connection at once", async () => {
  const value = "x".repeat(5000);
  await withWireBroker(async (probe) => {
    const request = probe.produceInput("t", { 0: batchOf([value]) });
    const bytes = requestFrame(produceRequest, 9, request, { correlationId: 1 });
    await withWireBroker(async (wire) => {
      await wire.createTopic("t");
      const fits = await wire.connect();
      await fits.sendBytes(bytes);
      const { body } = await fits.receive(produceResponse, 9);
      assert.equal(body.responses[0].partitionResponses[0].errorCode, 0);
      const long = await wire.connect();
      await long.sendBytes(int32(bytes.length - 4 + 1));
      assert.equal(await long.receiveFrame(), null);
    }, { "socket.request.max.bytes": bytes.length - 4 });
  });
});

Deno.test("Pipelined requests of different APIs are answered in order, however their bytes are split", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const partitions = [{ partitionIndex: 0, timestamp: -1 }];
    const listed = { replicaId: -1, isolationLevel: 0, topics: [{ name: "t", partitions }], timeoutMs: 0 };
    const round = (first: number) =>
      joined([
        requestFrame(produceRequest, 9, wire.produceInput("t", { 0: batchOf(["a"]) }), { correlationId: first }),
        requestFrame(metadataRequest, 12, noTopics, { correlationId: first + 1, clientId: "" }),
        requestFrame(fetchRequest, 12, wire.fetchInput("t", { 0: 0 }), { correlationId: first + 2 }),
        requestFrame(apiVersionsRequest, 0, noSoftware, { correlationId: first + 3, clientId: "ä" }),
        requestFrame(listOffsetsRequest, 7, listed, { correlationId: first + 4 }),
      ]);
    const bytes = joined([0, 5, 10, 15].map(round));
    for (const pieceBytes of [bytes.length, 7, 1]) {
      const client = await wire.connect();
      const sending = (async () => {
        for (let at = 0; at < bytes.length; at += pieceBytes) {
          await client.sendBytes(bytes.subarray(at, at + pieceBytes));
        }
      })();
      for (let first = 0; first < 20; first += 5) {
        const ids = [
          (await client.receive(produceResponse, 9)).correlationId,
          (await client.receive(metadataResponse, 12)).correlationId,
          (await client.receive(fetchResponse, 12)).correlationId,
          (await client.receive(apiVersionsResponse, 0)).correlationId,
          (await client.receive(listOffsetsResponse, 7)).correlationId,
        ];
        assert.deepEqual(ids, [0, 1, 2, 3, 4].map((number) => first + number));
      }
      await sending;
    }
  });
});

Deno.test("Responses echo any correlation ID, also a negative or repeated one", async () => {
  await withWireBroker(async ({ client }) => {
    const ids = [0x7fff_ffff, -0x8000_0000, -1, 0, 0];
    for (const correlationId of ids) {
      await client.sendBytes(requestFrame(apiVersionsRequest, 0, noSoftware, { correlationId }));
    }
    for (const correlationId of ids) {
      assert.equal((await client.receive(apiVersionsResponse, 0)).correlationId, correlationId);
    }
  });
});

Deno.test("Unknown tagged fields in a request's header and body are ignored", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    // Metadata 12 for no topics, with tag 7 of three bytes in its header and tag 9 of none in its body.
    const header = [0, 3, 0, 12, 0, 0, 0, 42, 0xff, 0xff, 1, 7, 3, 1, 2, 3];
    const body = [1, 0, 0, 1, 9, 0];
    await wire.client.sendBytes(joined([int32(header.length + body.length), Uint8Array.from([...header, ...body])]));
    const { correlationId, body: reply } = await wire.client.receive(metadataResponse, 12);
    assert.deepEqual([correlationId, reply.topics], [42, []]);
  });
});

Deno.test("A disconnect during a delayed Fetch is harmless, and one after acks=0 loses no record", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const poller = await wire.connect();
    await poller.send(fetchRequest, 12, wire.fetchInput("t", { 0: 0 }, { maxWaitMs: 0x7fff_ffff }));
    poller.close();
    const producer = await wire.connect();
    await producer.send(produceRequest, 9, wire.produceInput("t", { 0: batchOf(["last words"]) }, { acks: 0 }));
    producer.close();
    await until(async () => (await wire.fetch("t", 0)).highWatermark === 1, "the record of the client that left");
    assert.deepEqual(fetchedValues((await wire.fetch("t", 0)).records), ["last words"]);
  });
});

Deno.test("Connections over max.connections.per.ip are closed until another one ends", async () => {
  await withWireBroker(async (wire) => {
    const second = await wire.connect();
    await assertServed(second);
    const third = await wire.connect();
    assert.equal(await third.receiveFrame(), null);
    second.close();
    await until(async () => {
      const next = await wire.connect();
      await next.send(apiVersionsRequest, 0, noSoftware).catch(() => {});
      return await next.receiveFrame().catch(() => null) !== null;
    }, "a place to be free");
    await assertServed(wire.client);
  }, { "max.connections.per.ip": 2 });
});
