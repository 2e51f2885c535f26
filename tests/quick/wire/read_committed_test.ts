/** What consumers of either isolation level are given around transactions. */

import assert from "node:assert/strict";
import { systemClock } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { isControl, producerId } from "../../../lib/protocol/records/batch.ts";
import {
  batchesOf,
  batchOf,
  type FetchedPartition,
  fetchedRecords,
  fetchedValues,
  WireBroker,
} from "../../support/brokers/wire_broker.ts";
import { messagesIn } from "../../support/clients/message_sets.ts";
import { TransactionalClient } from "../../support/clients/transactional_client.ts";
import { until } from "../../support/processes/broker_process.ts";

const READ_COMMITTED = { isolationLevel: 1 };

/** A producer with an id, in no transaction yet. */
async function producerOf(wire: WireBroker, transactionalId: string, protocol: 1 | 2 = 2) {
  const servers = { clock: systemClock, at: () => wire.client, topicIdOf: (topic: string) => wire.topicId(topic) };
  const client = new TransactionalClient(servers, transactionalId, protocol);
  // Right after its start a broker is still reading what its coordinator has to know.
  await until(async () => await client.init() === ErrorCode.NONE, `${transactionalId} to have its producer id`);
  return client;
}

async function write(client: TransactionalClient, ...values: string[]): Promise<void> {
  if (client.protocol === 1) assert.deepEqual(await client.add("t", [0]), [ErrorCode.NONE]);
  assert.equal(await client.produce("t", 0, values), ErrorCode.NONE);
}

/** Ends the transaction, and waits until its marker can be read. */
async function end(wire: WireBroker, client: TransactionalClient, committed: boolean): Promise<void> {
  const highWatermark = async () => (await wire.fetch("t", 0)).highWatermark;
  const before = await highWatermark();
  await until(async () => await client.end(committed) === ErrorCode.NONE, "the transaction to end");
  await until(async () => await highWatermark() > before, "the marker");
}

/** The values that a read_committed consumer hands on: control batches and aborted ones left out. */
function committedValues({ records, abortedTransactions }: FetchedPartition): (string | null)[] {
  const aborted = (abortedTransactions ?? []).toSorted((a, b) => a.firstOffset - b.firstOffset);
  const open = new Set<number>();
  const values: (string | null)[] = [];
  for (const batch of batchesOf(records)) {
    const [{ offset }] = fetchedRecords(batch);
    while (aborted.length > 0 && aborted[0].firstOffset <= offset) open.add(aborted.shift()!.producerId);
    if (isControl(batch)) open.delete(producerId(batch));
    else if (!open.has(producerId(batch))) values.push(...fetchedValues(batch));
  }
  return values;
}

async function started(): Promise<WireBroker> {
  const wire = await WireBroker.start();
  await wire.createTopic("t");
  return wire;
}

for (const protocol of [1, 2] as const) {
  Deno.test(`Transaction version ${protocol}: an open transaction holds back only read_committed consumers`, async () => {
    await using wire = await started();
    await wire.append("t", batchOf(["before"], { timestamp: Date.now() - 5000 }));
    const producer = await producerOf(wire, "p", protocol);
    await write(producer, "inside");
    await wire.append("t", batchOf(["behind"], { timestamp: Date.now() + 5000 }));

    for (const version of [4, 11, 12, fetchRequest.maxVersion]) {
      const committed = await wire.fetch("t", 0, { version, ...READ_COMMITTED });
      assert.deepEqual([committed.lastStableOffset, committed.highWatermark], [1, 3]);
      assert.deepEqual([fetchedValues(committed.records), committed.abortedTransactions], [["before"], []]);
      const all = await wire.fetch("t", 0, { version });
      assert.deepEqual([all.lastStableOffset, all.highWatermark, all.abortedTransactions], [1, 3, null]);
      assert.deepEqual(fetchedValues(all.records), ["before", "inside", "behind"]);
    }
    for (const [isolationLevel, latest, later] of [[0, 3, 2], [1, 1, -1]] as const) {
      const find = async (timestamp: number) => (await wire.listOffset("t", timestamp, { isolationLevel })).offset;
      assert.equal(await find(-1), latest);
      assert.equal(await find(Date.now() + 1000), later);
      assert.equal(await find(-3), later);
    }

    await end(wire, producer, true);
    const after = await wire.fetch("t", 0, READ_COMMITTED);
    assert.deepEqual([after.lastStableOffset, after.highWatermark], [4, 4]);
    assert.deepEqual(committedValues(after), ["before", "inside", "behind"]);
    assert.equal((await wire.listOffset("t", -1, READ_COMMITTED)).offset, 4);
  });
}

Deno.test("Aborted transactions are listed where they overlap what is fetched, also after a restart", async () => {
  await using wire = await started();
  const first = await producerOf(wire, "first");
  const second = await producerOf(wire, "second");
  await write(first, "a0"); // 0
  await write(second, "b1"); // 1
  await wire.append("t", batchOf(["c2"])); // 2
  await write(first, "a3"); // 3
  const aborter = first.identity.producerId;
  await end(wire, first, false); // 4
  await end(wire, second, true); // 5
  const expected = { producerId: aborter, firstOffset: 0 };
  for (const restart of [false, true]) {
    if (restart) await wire.restart();
    await wire.opened("t");
    for (
      const [offset, listed, values] of [[0, [expected], ["b1", "c2"]], [2, [expected], ["c2"]], [5, [], []]] as const
    ) {
      const fetched = await wire.fetch("t", offset, READ_COMMITTED);
      assert.deepEqual(fetched.abortedTransactions, listed, `from ${offset}`);
      assert.deepEqual(committedValues(fetched), values);
    }
  }
});

Deno.test("A delayed read_committed Fetch ignores unstable records, and completes when the transaction commits", async () => {
  await using wire = await started();
  const producer = await producerOf(wire, "p");
  await write(producer, "inside");
  const client = await wire.connect();
  const patient = { maxWaitMs: 0x7fff_ffff, ...READ_COMMITTED };
  let isAnswered = false;
  const polling = wire.fetch("t", 0, { client, ...patient }).finally(() => isAnswered = true);
  await write(producer, "more");
  await wire.append("t", batchOf(["behind"]));
  assert.deepEqual(fetchedValues((await wire.fetch("t", 0)).records), ["inside", "more", "behind"]);
  assert.equal(isAnswered, false);
  await end(wire, producer, true);
  // What was stable when the marker was: the marker itself may come with the next fetch.
  assert.deepEqual(committedValues(await polling), ["inside", "more", "behind"]);
});

Deno.test("An incremental read_committed Fetch returns a transaction's records once it commits", async () => {
  await using wire = await started();
  const producer = await producerOf(wire, "p");
  await write(producer, "inside");
  const ask = (sessionId: number, sessionEpoch: number, offsets: Record<number, number>) => {
    const input = wire.fetchInput("t", offsets, { sessionId, sessionEpoch, ...READ_COMMITTED });
    return wire.client.call(fetchRequest, fetchResponse, 12, input);
  };
  const { sessionId, responses } = await ask(0, 0, { 0: 0 });
  assert.equal(responses[0].partitions[0].records?.length, 0);
  assert.deepEqual((await ask(sessionId, 1, {})).responses, []);
  await end(wire, producer, true);
  const { responses: [topic] } = await ask(sessionId, 2, {});
  assert.deepEqual(committedValues(topic.partitions[0]), ["inside"]);
});

Deno.test("An open transaction survives a restart, holds readers back as before and can be ended", async () => {
  await using wire = await started();
  const producer = await producerOf(wire, "p");
  await write(producer, "inside");
  await wire.restart();
  await wire.opened("t");
  const held = await wire.fetch("t", 0, READ_COMMITTED);
  assert.deepEqual([held.lastStableOffset, held.highWatermark, held.records?.length], [0, 1, 0]);
  await end(wire, producer, true);
  assert.deepEqual(committedValues(await wire.fetch("t", 0, READ_COMMITTED)), ["inside"]);
});

Deno.test("Fetch v0-v3 returns the records of aborted and open transactions, but no markers", async () => {
  await using wire = await started();
  const producer = await producerOf(wire, "p");
  await write(producer, "aborted");
  await end(wire, producer, false);
  await write(producer, "open");
  for (const version of [0, 1, 2, 3]) {
    const { records } = await wire.fetch("t", 0, { version });
    const found = messagesIn(version < 2 ? 0 : 1, records!).map(({ offset, value }) => [offset, value]);
    assert.deepEqual(found, [[0, "aborted"], [2, "open"]]);
  }
});

Deno.test("Produce rejects a non-transactional batch during its producer's transaction, and a transactional one after it", async () => {
  await using wire = await started();
  const producer = await producerOf(wire, "p");
  await write(producer, "inside");
  const identity = producer.identity;
  const beside = await wire.produce("t", batchOf(["beside"], { ...identity, baseSequence: 1 }));
  assert.notEqual(beside.errorCode, ErrorCode.NONE);
  await end(wire, producer, true);
  const stale = await wire.produce("t", batchOf(["stale"], { ...identity, baseSequence: 1, isTransactional: true }));
  assert.notEqual(stale.errorCode, ErrorCode.NONE);
  assert.deepEqual(committedValues(await wire.fetch("t", 0, READ_COMMITTED)), ["inside"]);
});

Deno.test("ListOffsets returns the current leader epoch with a last stable offset from an earlier epoch", async () => {
  await using wire = await started();
  await write(await producerOf(wire, "p"), "inside");
  await wire.restart();
  await wire.opened("t");
  const committed = await wire.listOffset("t", -1, READ_COMMITTED);
  const all = await wire.listOffset("t", -1);
  assert.deepEqual([committed.offset, all.offset], [0, 1]);
  assert.ok(all.leaderEpoch > 0);
  assert.equal(committed.leaderEpoch, all.leaderEpoch);
});
