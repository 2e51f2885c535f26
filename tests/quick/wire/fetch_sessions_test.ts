/** Incremental fetch sessions (KIP-227) as a consumer meets them. */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { type ValueOf, ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { fetchedValues, WireBroker, withWireBroker } from "../../support/brokers/wire_broker.ts";

type FetchReply = ValueOf<typeof fetchResponse>;

interface Ask {
  readonly sessionId: number;
  readonly sessionEpoch: number;
  /** Fetch offsets by partition. */
  readonly offsets?: Readonly<Record<number, number>>;
  readonly forget?: number[];
}

function ask(wire: WireBroker, { sessionId, sessionEpoch, offsets = {}, forget = [] }: Ask): Promise<FetchReply> {
  const partitions = Object.entries(offsets).map(([partition, fetchOffset]) => ({
    partition: Number(partition),
    fetchOffset,
    partitionMaxBytes: 1 << 20,
  }));
  return wire.client.call(fetchRequest, fetchResponse, 12, {
    maxWaitMs: 0,
    minBytes: 0,
    sessionId,
    sessionEpoch,
    topics: partitions.length === 0 ? [] : [{ topic: "t", topicId: ZERO_UUID, partitions }],
    forgottenTopicsData: forget.length === 0 ? [] : [{ topic: "t", topicId: ZERO_UUID, partitions: forget }],
  });
}

function answered(reply: FetchReply): number[] {
  return reply.responses.flatMap(({ partitions }) => partitions.map(({ partitionIndex }) => partitionIndex));
}

Deno.test("A fetch session returns all partitions first, and then only those that have changed", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 3);
    await wire.append("t", { records: [{ value: "a" }] });
    const full = await ask(wire, { sessionId: 0, sessionEpoch: 0, offsets: { 0: 0, 1: 0, 2: 0 } });
    const { sessionId } = full;
    assert.notEqual(sessionId, 0);
    assert.deepEqual(answered(full), [0, 1, 2]);
    const moved = await ask(wire, { sessionId, sessionEpoch: 1, offsets: { 0: 1 } });
    assert.deepEqual([moved.errorCode, answered(moved)], [ErrorCode.NONE, []]);
    await wire.append("t", { records: [{ value: "b" }] });
    const changed = await ask(wire, { sessionId, sessionEpoch: 2 });
    assert.deepEqual(answered(changed), [0]);
    assert.deepEqual(fetchedValues(changed.responses[0].partitions[0].records), ["b"]);
    await wire.append("t", { records: [{ value: "c" }] });
    const forgotten = await ask(wire, { sessionId, sessionEpoch: 3, forget: [0] });
    assert.deepEqual(answered(forgotten), []);
    const added = await ask(wire, { sessionId, sessionEpoch: 4, offsets: { 0: 2 } });
    assert.deepEqual(fetchedValues(added.responses[0].partitions[0].records), ["c"]);
  });
});

Deno.test("Fetch returns a top-level error for a wrong session epoch, and for an unknown or closed session", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 2);
    const { sessionId } = await ask(wire, { sessionId: 0, sessionEpoch: 0, offsets: { 0: 0 } });
    const skipped = await ask(wire, { sessionId, sessionEpoch: 5 });
    assert.equal(skipped.errorCode, ErrorCode.INVALID_FETCH_SESSION_EPOCH);
    const unknown = await ask(wire, { sessionId: sessionId + 1, sessionEpoch: 1 });
    assert.equal(unknown.errorCode, ErrorCode.FETCH_SESSION_ID_NOT_FOUND);
    const closed = await ask(wire, { sessionId, sessionEpoch: -1, offsets: { 0: 0 } });
    assert.deepEqual([closed.errorCode, closed.sessionId, answered(closed)], [ErrorCode.NONE, 0, [0]]);
    const gone = await ask(wire, { sessionId, sessionEpoch: 1 });
    assert.equal(gone.errorCode, ErrorCode.FETCH_SESSION_ID_NOT_FOUND);
  });
});

Deno.test("Fetch is served without a session when the session cache is full", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const first = await ask(wire, { sessionId: 0, sessionEpoch: 0, offsets: { 0: 0 } });
    const second = await ask(wire, { sessionId: 0, sessionEpoch: 0, offsets: { 0: 0 } });
    assert.notEqual(first.sessionId, 0);
    assert.deepEqual([second.errorCode, second.sessionId, answered(second)], [ErrorCode.NONE, 0, [0]]);
    const still = await ask(wire, { sessionId: first.sessionId, sessionEpoch: 1 });
    assert.equal(still.errorCode, ErrorCode.NONE);
  }, { "max.incremental.fetch.session.cache.slots": 1 });
});

/** Fetches a session's part of topics `t` and more, of any version. */
async function askFor(
  wire: WireBroker,
  terms: Omit<Parameters<WireBroker["fetchInput"]>[2] & object, "forgottenTopicsData">,
  offsets: Readonly<Record<string, Readonly<Record<number, number>>>> = {},
  { version = 12, client = wire.client, forget = [] as string[] } = {},
): Promise<FetchReply> {
  const topics = Object.entries(offsets).flatMap(([topic, from]) => wire.fetchInput(topic, from, terms).topics);
  const forgottenTopicsData = forget.map((topic) => ({ topic, topicId: wire.topicId(topic), partitions: [0] }));
  return await client.call(fetchRequest, fetchResponse, version, {
    ...wire.fetchInput("t", {}, terms),
    topics,
    forgottenTopicsData,
  });
}

Deno.test("A fetch session error is returned at once without partitions, and leaves the session usable", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const { sessionId } = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0 } });
    const patient = { maxWaitMs: 0x7fff_ffff, minBytes: 1 };
    for (const sessionEpoch of [2, 0x7fff_ffff, -2]) {
      const refused = await askFor(wire, { sessionId, sessionEpoch, ...patient }, { t: { 0: 0 } });
      assert.deepEqual(
        [refused.errorCode, refused.sessionId, refused.responses],
        [ErrorCode.INVALID_FETCH_SESSION_EPOCH, 0, []],
      );
    }
    const unknown = await askFor(wire, { sessionId: 0, sessionEpoch: 1, ...patient }, { t: { 0: 0 } });
    assert.deepEqual(
      [unknown.errorCode, unknown.sessionId, unknown.responses],
      [ErrorCode.FETCH_SESSION_ID_NOT_FOUND, 0, []],
    );
    const next = await askFor(wire, { sessionId, sessionEpoch: 1 });
    assert.deepEqual([next.errorCode, next.sessionId, answered(next)], [ErrorCode.NONE, sessionId, []]);
  });
});

Deno.test("Fetch with a session ID and epoch 0 closes that session and creates a new one", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    const { sessionId } = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0 } });
    const second = await askFor(wire, { sessionId, sessionEpoch: 0 }, { t: { 0: 0 } });
    assert.deepEqual([second.errorCode, answered(second)], [ErrorCode.NONE, [0]]);
    assert.ok(second.sessionId !== 0 && second.sessionId !== sessionId);
    const gone = await askFor(wire, { sessionId, sessionEpoch: 1 });
    assert.equal(gone.errorCode, ErrorCode.FETCH_SESSION_ID_NOT_FOUND);
  });
});

Deno.test("With no fetch session cache slots, Fetch returns full responses and session ID 0", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (const version of [4, 6, 7, 13]) {
      for (const sessionEpoch of [0, -1]) {
        const reply = await askFor(wire, { sessionId: 0, sessionEpoch }, { t: { 0: 0 } }, { version });
        assert.deepEqual([reply.errorCode, reply.sessionId, answered(reply)], [ErrorCode.NONE, 0, [0]]);
      }
    }
    const unknown = await askFor(wire, { sessionId: 7, sessionEpoch: 1 }, { t: { 0: 0 } });
    assert.deepEqual([unknown.errorCode, unknown.responses], [ErrorCode.FETCH_SESSION_ID_NOT_FOUND, []]);
  }, { "max.incremental.fetch.session.cache.slots": 0 });
});

Deno.test("A fetch session with more partitions evicts a smaller one from a full cache", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 2);
    const small = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0 } });
    const large = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0, 1: 0 } });
    assert.notEqual(large.sessionId, 0);
    const evicted = await askFor(wire, { sessionId: small.sessionId, sessionEpoch: 1 });
    assert.equal(evicted.errorCode, ErrorCode.FETCH_SESSION_ID_NOT_FOUND);
    const kept = await askFor(wire, { sessionId: large.sessionId, sessionEpoch: 1 });
    assert.deepEqual([kept.errorCode, answered(kept)], [ErrorCode.NONE, []]);
  }, { "max.incremental.fetch.session.cache.slots": 1 });
});

Deno.test("Switching between topic IDs and names in a fetch session gets FETCH_SESSION_TOPIC_ID_ERROR", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    for (const [own, other] of [[12, 13], [13, 12]]) {
      const opened = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0 } }, { version: own });
      const { sessionId } = opened;
      assert.notEqual(sessionId, 0);
      const mixed = await askFor(wire, { sessionId, sessionEpoch: 1 }, { t: { 0: 0 } }, { version: other });
      assert.deepEqual([mixed.errorCode, mixed.responses], [ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR, []]);
      const next = await askFor(wire, { sessionId, sessionEpoch: 1 }, {}, { version: own });
      assert.deepEqual([next.errorCode, next.sessionId], [ErrorCode.NONE, sessionId]);
    }
  });
});

Deno.test("A fetch session works on another connection, but not after a broker restart", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const { sessionId } = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0 } });
  const client = await wire.connect();
  const next = await askFor(wire, { sessionId, sessionEpoch: 1 }, {}, { client });
  assert.equal(next.errorCode, ErrorCode.NONE);
  await wire.restart();
  const gone = await askFor(wire, { sessionId, sessionEpoch: 2 });
  assert.equal(gone.errorCode, ErrorCode.FETCH_SESSION_ID_NOT_FOUND);
});

Deno.test("A fetch session repeats a partition's error in every response until the partition is forgotten", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t");
    await wire.createTopic("gone");
    const opened = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0 }, gone: { 0: 0 } });
    const { sessionId } = opened;
    assert.deepEqual(opened.responses.map(({ topic }) => topic), ["t", "gone"]);
    await wire.deleteTopic("gone");
    for (const sessionEpoch of [1, 2]) {
      const { responses } = await askFor(wire, { sessionId, sessionEpoch, maxWaitMs: 10 });
      assert.deepEqual(
        responses.map(({ topic, partitions }) => [topic, partitions[0].errorCode]),
        [["gone", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]],
      );
    }
    const quiet = await askFor(wire, { sessionId, sessionEpoch: 3 }, {}, { forget: ["gone"] });
    assert.deepEqual([quiet.errorCode, quiet.sessionId, quiet.responses], [ErrorCode.NONE, sessionId, []]);
    const empty = await askFor(wire, { sessionId, sessionEpoch: 4 }, {}, { forget: ["t"] });
    assert.deepEqual([empty.errorCode, empty.sessionId], [ErrorCode.NONE, 0], "a session of nothing ends");
  });
});

Deno.test("An incremental Fetch reports a new log start offset, and wakes for any partition of its session", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 2);
    await wire.append("t", { records: [{ value: "a" }] });
    const { sessionId } = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 1, 1: 0 } });
    await wire.deleteRecords("t", 1);
    const raised = await askFor(wire, { sessionId, sessionEpoch: 1 });
    assert.deepEqual(answered(raised), [0]);
    assert.equal(raised.responses[0].partitions[0].logStartOffset, 1);
    const client = await wire.connect();
    const waiting = askFor(wire, { sessionId, sessionEpoch: 2, maxWaitMs: 0x7fff_ffff }, {}, { client });
    await wire.append("t", { records: [{ value: "b" }] }, { partition: 1 });
    const woken = await waiting;
    assert.deepEqual(answered(woken), [1]);
    assert.deepEqual(fetchedValues(woken.responses[0].partitions[0].records), ["b"]);
  });
});

Deno.test("A delayed incremental Fetch counts min_bytes across its session, and ends if the topic is deleted", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 3);
    const { sessionId } = await askFor(wire, { sessionId: 0, sessionEpoch: 0 }, { t: { 0: 0, 1: 0, 2: 0 } });
    const client = await wire.connect();
    const patient = { sessionId, maxWaitMs: 0x7fff_ffff, minBytes: 2500 };
    const waiting = askFor(wire, { ...patient, sessionEpoch: 1 }, {}, { client });
    for (const partition of [2, 0, 2]) {
      await wire.append("t", { records: [{ value: "x".repeat(1000) }] }, { partition });
    }
    assert.deepEqual((await waiting).responses[0].partitions.map((one) => fetchedValues(one.records).length), [1, 2]);
    await askFor(wire, { sessionId, sessionEpoch: 2 }, { t: { 0: 1, 2: 2 } });
    const ending = askFor(wire, { ...patient, sessionEpoch: 3 }, {}, { client });
    await wire.deleteTopic("t");
    assert.notEqual((await ending).responses[0].partitions[0].errorCode, ErrorCode.NONE);
  });
});

Deno.test("A fetch session rotates its partitions when max_bytes allows only one per response", async () => {
  await withWireBroker(async (wire) => {
    await wire.createTopic("t", {}, 3);
    for (const partition of [0, 1, 2]) await wire.append("t", { records: [{ value: "x" }] }, { partition });
    const one = { maxBytes: 1 };
    const opened = await askFor(wire, { sessionId: 0, sessionEpoch: 0, ...one }, { t: { 0: 0, 1: 0, 2: 0 } });
    const served = [servedIn(opened)];
    const { sessionId } = opened;
    for (const sessionEpoch of [1, 2, 3, 4]) {
      served.push(servedIn(await askFor(wire, { sessionId, sessionEpoch, ...one })));
    }
    // As in Kafka, only incremental responses change the order.
    assert.deepEqual(served, [[0], [0], [1], [2], [0]]);
  });
});

/** The partitions that a reply holds records of. */
function servedIn({ responses }: FetchReply): number[] {
  return responses.flatMap(({ partitions }) =>
    partitions.filter(({ records }) => records!.length > 0).map(({ partitionIndex }) => partitionIndex)
  );
}
