import assert from "node:assert/strict";
import { runAsClient } from "../../../../lib/base/client.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { MemoryPool } from "../../../../lib/base/memory_budget.ts";
import { type FetchPartition, sessionKey } from "../../../../lib/broker/partitions/fetch/fetch_session.ts";
import { FetchSessionCache } from "../../../../lib/broker/partitions/fetch/fetch_sessions.ts";
import type { PartitionWatcher, ReadablePartition } from "../../../../lib/broker/partitions/readable_partition.ts";

function wanted(partition: number, fetchOffset = 0): FetchPartition {
  return {
    topic: "t",
    topicId: "",
    partition,
    fetchOffset,
    maxBytes: 1000,
    currentLeaderEpoch: -1,
    lastFetchedEpoch: -1,
    logStartOffset: -1,
    sentHighWatermark: -1,
    sentLogStartOffset: -1,
    rank: 0,
    watched: null,
  };
}

function created(cache: FetchSessionCache, partitions: FetchPartition[], nowMs = 0) {
  const outcome = cache.open(0, 0, partitions, [], nowMs);
  assert(outcome.kind === "full");
  return outcome.session;
}

Deno.test("A full fetch makes a session that the next request continues with epoch 1", () => {
  const cache = new FetchSessionCache(10, 0.5);
  const session = created(cache, [wanted(0), wanted(1)]);
  assert(session !== null && session.id > 0);
  const next = cache.open(session.id, 1, [wanted(1, 7)], [], 0);
  assert(next.kind === "incremental");
  assert.equal(next.session.partitions.size, 2);
  assert.equal(next.session.partitions.get(sessionKey(wanted(1)))?.fetchOffset, 7);
  assert.equal(next.session.epoch, 2);
});

Deno.test("An unknown session gets FETCH_SESSION_ID_NOT_FOUND, a wrong epoch INVALID_FETCH_SESSION_EPOCH", () => {
  const cache = new FetchSessionCache(10, 0);
  const session = created(cache, [wanted(0)])!;
  assert.deepEqual(cache.open(session.id + 1, 1, [], [], 0), {
    kind: "refused",
    errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND,
  });
  assert.deepEqual(cache.open(session.id, 5, [], [], 0), {
    kind: "refused",
    errorCode: ErrorCode.INVALID_FETCH_SESSION_EPOCH,
  });
});

Deno.test("Fetch session epoch -1 closes the session, and gets a full response", () => {
  const cache = new FetchSessionCache(10, 0);
  const session = created(cache, [wanted(0)])!;
  assert.deepEqual(cache.open(session.id, -1, [wanted(0)], [], 0), { kind: "full", session: null });
  assert.equal(cache.open(session.id, 1, [], [], 0).kind, "refused");
  assert.equal(cache.size, 0);
});

Deno.test("Forgotten partitions leave a fetch session, which closes when it is empty", () => {
  const cache = new FetchSessionCache(10, 0);
  const session = created(cache, [wanted(0), wanted(1)])!;
  const next = cache.open(session.id, 1, [], [sessionKey(wanted(0))], 0);
  assert(next.kind === "incremental");
  assert.deepEqual([...next.session.partitions.values()].map((p) => p.partition), [1]);
  assert.equal(cache.open(session.id, 2, [], [sessionKey(wanted(1))], 0).kind, "full");
  assert.equal(cache.size, 0);
});

Deno.test("A full fetch session cache evicts idle sessions, but not active ones", () => {
  const cache = new FetchSessionCache(1, 0);
  const first = created(cache, [wanted(0)], 0)!;
  assert.equal(created(cache, [wanted(0)], 1000), null);
  const second = created(cache, [wanted(0)], 200_000);
  assert(second !== null);
  assert.equal(cache.open(first.id, 1, [], [], 200_000).kind, "refused");
});

Deno.test("A client with too many cached partitions gets no new fetch session, while other clients do", () => {
  const cache = new FetchSessionCache(1000, 0, new MemoryPool(50 << 20));
  const many = (n: number) => Array.from({ length: n }, (_, partition) => wanted(partition));
  assert(created(cache, many(70_000)) !== null);
  assert.equal(created(cache, many(35_000)), null);
  assert(runAsClient("other", () => created(cache, many(35_000))) !== null);
});

Deno.test("A fetch session's epoch wraps from the largest int32 to 1", () => {
  const cache = new FetchSessionCache(10, 0);
  const session = created(cache, [wanted(0)])!;
  session.epoch = 0x7fff_ffff;
  assert.equal(cache.open(session.id, 0x7fff_ffff, [], [], 0).kind, "incremental");
  assert.equal(session.epoch, 1);
});

Deno.test("A fetch session's rotate() moves a partition to the end of the order", () => {
  const cache = new FetchSessionCache(10, 0);
  const session = created(cache, [wanted(0), wanted(1), wanted(2)])!;
  session.rotate(session.active("", 0)[0]);
  assert.deepEqual(session.active("", 0).map((p) => p.partition), [1, 2, 0]);
});

Deno.test("A fetch session skips and watches a caught-up partition until it may have changed", () => {
  const cache = new FetchSessionCache(10, 0);
  const current = { ...wanted(0, 7), sentHighWatermark: 7, sentLogStartOffset: 0 };
  const session = created(cache, [current, wanted(1)])!;
  const watchers = new Set<PartitionWatcher>();
  const partition = {
    state: "leading",
    openLog: { highWatermark: 7, logStartOffset: 0 },
    watch: (watcher) => void watchers.add(watcher),
    unwatch: (watcher) => void watchers.delete(watcher),
  } as ReadablePartition;
  let conditions = "first";
  let nowMs = 0;
  const state = () => [session.active(conditions, nowMs).map((one) => one.partition), watchers.size];
  assert.deepEqual(state(), [[0, 1], 0]);
  const changes = [
    () => watchers.forEach((watcher) => watcher.partitionChanged(partition)),
    () => session.put(wanted(0, 7)),
    () => conditions = "second",
    () => nowMs += 5000,
    () => cache.abandon(session),
  ];
  for (const change of changes) {
    session.quietIfCurrent(current, partition);
    assert.deepEqual(state(), [[1], 1]);
    change();
    assert.deepEqual(state(), [[0, 1], 0], String(change));
  }
  session.quietIfCurrent(current, partition);
  assert.equal(watchers.size, 0);
});

Deno.test("A fetch session is not created, or is closed, for a topic name of over 249 characters", () => {
  const cache = new FetchSessionCache(10, 0.5);
  const long = { ...wanted(0), topic: "t".repeat(250) };
  assert.equal(created(cache, [long]), null);
  const next = cache.open(created(cache, [wanted(0)])!.id, 1, [long], [], 0);
  assert.deepEqual([next, cache.size], [{ kind: "refused", errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND }, 0]);
});

Deno.test("An idle fetch session is evicted when a new one needs its memory", () => {
  const cache = new FetchSessionCache(10, 0.5, new MemoryPool(51_500));
  created(cache, Array.from({ length: 100 }, (_, partition) => wanted(partition)));
  assert.equal(created(cache, [wanted(0)], 1000), null);
  assert.notEqual(created(cache, [wanted(0)], 3_600_000), null);
});

Deno.test("A client that fills the fetch session cache loses slots to others, and cannot evict theirs", () => {
  const cache = new FetchSessionCache(4, 0);
  const create = (client: string, size = 1) =>
    runAsClient(client, () => created(cache, Array.from({ length: size }, (_, at) => wanted(at))));
  for (let count = 0; count < 4; count++) create("greedy");
  const { id } = create("modest")!;
  for (let size = 2; size < 10; size++) create("greedy", size);
  assert.equal(cache.open(id, 1, [], [], 0).kind, "incremental");
});
