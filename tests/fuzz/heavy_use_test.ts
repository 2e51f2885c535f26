/**
 * The heaviest honest use of each limit, from one address and with default settings. Apache Kafka serves all of it with
 * a heap of 1 GB, which `KAAS_TEST_BROKER=kafka` shows.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { ErrorCode } from "../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../lib/protocol/messages/fetch.ts";
import { Compression } from "../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../lib/protocol/records/record.ts";
import { batchOf, fetchOf, WireClient } from "../support/brokers/wire_broker.ts";
import { type Loose, LooseClient, plainUsers } from "../support/clients/loose_client.ts";
import { brokerIsKaas, brokersAreOwned, startBroker, until } from "../support/processes/broker_process.ts";
import { freePort } from "../support/processes/ports.ts";

const PARTITIONS = 100;

function times<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}

/** Repeats a request while its coordinator is not ready. Any other error fails. */
function accepted(request: () => Promise<number>): Promise<void> {
  const { COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR, NONE } = ErrorCode;
  const expected: number[] = [NONE, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, NOT_COORDINATOR];
  return until(async () => {
    const errorCode = await request();
    assert.ok(expected.includes(errorCode), `error ${errorCode}`);
    return errorCode === NONE;
  }, "the coordinator");
}

Deno.test("Heavy use", { ignore: !brokersAreOwned }, async (t) => {
  const port = freePort();
  const saslPort = freePort();
  const listeners = `PLAINTEXT://127.0.0.1:${port},SASL_PLAINTEXT://127.0.0.1:${saslPort}`;
  const broker = await startBroker({
    port,
    environment: { HEAP: "1g" },
    flags: [`--listen=SASL_PLAINTEXT=127.0.0.1:${saslPort}`],
    settings: {
      ...plainUsers("app", "outdated"),
      ...!brokerIsKaas && {
        "listeners": `${listeners},CONTROLLER://127.0.0.1:${port + 10_000}`,
        "advertised.listeners": listeners,
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
      },
    },
  });
  await using _ = { [Symbol.asyncDispose]: broker.stop };
  using admin = await LooseClient.connect(port);
  const wire = new WireClient(admin.raw);
  await wire.createTopic("wide", {}, PARTITIONS);
  await wire.createTopic("large", { "max.message.bytes": "10000000" });
  await until(async () => (await wire.fetch("large", 0)).errorCode === 0, "the leaders");
  for (const keyType of [0, 1]) await admin.call("FindCoordinator", { keyType, coordinatorKeys: ["any"] });

  /** Makes `count` calls, spread over so many connections. */
  async function spread(count: number, connections: number, call: (client: LooseClient, at: number) => Promise<void>) {
    let next = 0;
    const clients: LooseClient[] = [];
    while (clients.length < connections) {
      clients.push(await LooseClient.connect(port));
      await clients.at(-1)!.call("ApiVersions", {}, 0);
    }
    await Promise.all(clients.map(async (client) => {
      while (next < count) await call(client, next++);
    })).finally(() => clients.forEach(({ raw }) => raw.close()));
  }
  const logIn = async (user: string, password?: string) =>
    (await LooseClient.connect(saslPort, user, password)).raw.close();
  const commit = (client: LooseClient, groupId: string, count: number) =>
    accepted(async () => {
      const topics = [{ name: "wide", partitions: times(count, (partitionIndex) => ({ partitionIndex })) }];
      return (await client.call("OffsetCommit", { groupId, topics }, 8)).topics[0].partitions[0].errorCode;
    });

  await t.step("slow consumers hold up no small request, and all get their records", async () => {
    await wire.append("large", batchOf(["x".repeat(8_000_000)]));
    const slow = await Promise.all(times(40, () => LooseClient.connect(port)));
    using _ = { [Symbol.dispose]: () => slow.forEach(({ raw }) => raw.close()) };
    for (const { raw } of slow) {
      await raw.send(fetchRequest, 12, fetchOf("large", 0, 12));
      await admin.call("Metadata", { topics: null });
    }
    const partitionData = times(12, (index) => ({ index, records: batchOf(["small"]) }));
    await admin.call("Produce", { acks: -1, timeoutMs: 30_000, topicData: [{ name: "wide", partitionData }] }, 9);
    assert.ok((await wire.fetch("wide", 0)).records!.length > 0);
    await admin.call("StreamsGroupHeartbeat", { groupId: "streams", memberId: "m", memberEpoch: 1 }, 0);
    await Promise.all(slow.map(async ({ raw }) => {
      while (!(await raw.receive(fetchResponse, 12)).body.responses[0]?.partitions[0].records?.length) {
        await raw.send(fetchRequest, 12, fetchOf("large", 0, 12));
      }
    }));
  });
  await t.step("300 tasks flush a full, compressed batch at once", async () => {
    const records = [{ value: randomBytes(900_000) }, { value: new Uint8Array(2_000_000) }];
    const batch = buildBatch({ timestamp: Date.now(), compression: Compression.gzip, records });
    await spread(300, 300, async ({ raw }) => {
      assert.equal((await wire.produce("large", batch, { client: raw, timeoutMs: 120_000 })).errorCode, 0);
    });
  });
  await t.step("900 consumers of 100 partitions each get a fetch session", () =>
    spread(900, 1, async (client) => {
      const topics = [{ topic: "wide", partitions: times(PARTITIONS, (partition) => ({ partition })) }];
      assert.notEqual((await client.call("Fetch", { sessionEpoch: 0, topics }, 12)).sessionId, 0);
    }));
  await t.step("an outdated password locks out neither other users nor the new password", async () => {
    const retry = async () => {
      using client = await LooseClient.connect(saslPort);
      await client.call("SaslHandshake", { mechanism: "PLAIN" });
      await client.call("SaslAuthenticate", { authBytes: new TextEncoder().encode("\0outdated\0former") });
    };
    const retries = times(40, () => retry().catch(() => {}));
    await Promise.race(retries);
    await Promise.all(times(20, (at) => logIn(at % 2 ? "app" : "outdated"))).finally(() => Promise.all(retries));
  });
  await t.step("3,000 functions connect, and then log in at once", async () => {
    const clients: LooseClient[] = [];
    using _ = { [Symbol.dispose]: () => clients.forEach(({ raw }) => raw.close()) };
    while (clients.length < 3000) {
      clients.push(...await Promise.all(times(40, () => LooseClient.connect(saslPort))));
      await Promise.all(clients.slice(-40).map((client) => client.call("SaslHandshake", { mechanism: "PLAIN" })));
    }
    const authBytes = new TextEncoder().encode("\0app\0secret");
    const replies = await Promise.all(clients.map((client) => client.call("SaslAuthenticate", { authBytes })));
    assert.ok(replies.every(({ errorCode }) => errorCode === 0));
  });
  await t.step("a stream job takes a transactional ID for each subtask and checkpoint", async () => {
    const init = (client: LooseClient, at: number): Promise<Loose> =>
      client.call("InitProducerId", { transactionalId: `sink-${at % 32}-${at >> 5}`, transactionTimeoutMs: 60_000 }, 4);
    await spread(150_400, 200, (client, at) => accepted(async () => (await init(client, at)).errorCode));
    assert.equal((await init(admin, 0)).producerEpoch, 1);
    assert.equal((await admin.call("ListTransactions", {})).transactionStates.length, 150_400);
  });
  await t.step("test runs leave 40,000 groups behind", async () => {
    await spread(40_000, 200, (client, at) => commit(client, `test-${at}`, 1));
  });
  await t.step("a mirror copies 300,000 offsets", async () => {
    await spread(3000, 20, (client, at) => commit(client, `mirrored-${at}`, PARTITIONS));
  });
  await t.step("a monitor asks for the offsets of 30,000 groups at once", async () => {
    await admin.grant({ principal: "User:app", type: "group", name: "*", operation: "Describe" });
    using monitor = await LooseClient.connect(saslPort, "app");
    const groups = times(30_000, (at) => ({ groupId: `test-${at}`, topics: null }));
    assert.equal((await monitor.call("OffsetFetch", { groups }, 8)).groups.length, groups.length);
  });
  await t.step("after all that, a group of 500 members starts", () =>
    spread(500, 20, (client, at) => {
      const member = { memberId: `m${at}`, subscribedTopicNames: ["wide"], topicPartitions: [] };
      const join = { groupId: "live", rebalanceTimeoutMs: 60_000, ...member };
      return accepted(async () => (await client.call("ConsumerGroupHeartbeat", join)).errorCode);
    }));
});
