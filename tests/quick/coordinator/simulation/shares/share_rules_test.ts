/** The rules of share groups, one at a time. */

import assert from "node:assert/strict";
import { findDamage } from "../../../../../lib/admin/repair.ts";
import { runAsClient } from "../../../../../lib/base/client.ts";
import { ErrorCode } from "../../../../../lib/base/errors.ts";
import { fetchShareStatuses } from "../../../../../lib/broker/shares/share_offsets.ts";
import { segmentStem } from "../../../../../lib/partition_state.ts";
import { deleteGroupsRequest, deleteGroupsResponse } from "../../../../../lib/protocol/messages/delete_groups.ts";
import {
  AcquireMode,
  shareFetchRequest,
  shareFetchResponse,
} from "../../../../../lib/protocol/messages/share_fetch.ts";
import {
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
} from "../../../../../lib/protocol/messages/share_offsets.ts";
import { buildBatch } from "../../../../../lib/protocol/records/record.ts";
import { batchOf } from "../../../../support/brokers/wire_broker.ts";
import { TransactionalClient } from "../../../../support/clients/transactional_client.ts";
import { Queue, Sharer, type Verdict } from "../../../../support/groups/share_client.ts";
import { DEAD_LETTERS, ShareWorld } from "./share_world.ts";

const exactly = (maxRecords: number) => ({ maxRecords, shareAcquireMode: AcquireMode.recordLimit });
const LONG = { maxWaitMs: 1e6 };

function shareTest(
  name: string,
  settings: Parameters<ShareWorld["start"]>[0],
  test: (world: ShareWorld) => Promise<void>,
) {
  Deno.test(name, async () => await test(await new ShareWorld().start(settings)));
}

shareTest("A share group resumes in the middle of a batch after a restart", {}, async (world) => {
  await world.append(100);
  let a = world.member();
  assert.equal(await a.take(exactly(5)), "0-4#1");
  assert.equal(await a.acknowledge([0, 4, "accept"]), 0);
  await world.restart();
  a = world.member();
  assert.deepEqual([await a.take(exactly(5)), await a.take(exactly(5))], ["5-9#1", "10-14#1"]);
  assert.equal(await a.take({ maxRecords: 5 }), "15-99#1");
});

shareTest("Unacknowledged records before accepted ones are redelivered after a takeover", {}, async (world) => {
  await world.append(10, 10, 10);
  const a = world.member("a");
  const b = world.member("b");
  assert.deepEqual([await a.take({ maxRecords: 1 }), await b.take({ maxRecords: 1 })], ["0-9#1", "10-19#1"]);
  await b.acknowledge([10, 19, "accept"]);
  await world.move(false);
  assert.deepEqual(await world.queue.position(), [0, 20]);
  assert.equal(await a.acknowledge([0, 9, "accept"]), ErrorCode.INVALID_RECORD_STATE);
  assert.equal(await b.take(), "0-9#1 20-29#1");
});

shareTest("DeleteRecords past a share group's start offset advances that offset", {}, async (world) => {
  await world.append(5, 5, 5, 5, 5);
  const a = world.member();
  await a.take({ maxRecords: 15, batchSize: 5 });
  await a.acknowledge([0, 4, "release"], [10, 14, "release"]);
  await (await world.log()).deleteRecords(22);
  assert.equal(await a.take(), "22-24#1");
  assert.equal(await a.acknowledge([5, 9, "release"]), 0);
  assert.equal(await a.acknowledge([0, 4, "accept"]), 0);
  assert.deepEqual([await a.take(), await world.queue.position()], ["", [22, 3]]);
});

shareTest("Closing a share session counts towards its records' delivery limit", DEAD_LETTERS, async (world) => {
  await world.append(1);
  for (let count = 1; count <= 5; count++) {
    const a = world.member();
    assert.equal(await a.take(), `0-0#${count}`);
    await a.close();
    await world.restart();
  }
  assert.equal(await world.member().take(), "");
  assert.deepEqual((await world.letters())[0], {
    topic: "t",
    partition: "0",
    offset: "0",
    group: "q",
    "delivery.count": "5",
    value: "v",
    message: "Offset delivery count exceeded the threshold.",
  });
});

shareTest(
  "ShareFetch acquires ever fewer records, down to one, as they near the delivery limit",
  { "share.delivery.count.limit": 7 },
  async (world) => {
    await world.append(500, 1);
    const a = world.member();
    for (const run of ["0-499#1", "0-499#2", "0-499#3", "0-499#4", "0-249#5", "0-124#6", "0-0#7", "1-1#7"]) {
      assert.equal(await a.take(), run);
      await a.close();
    }
  },
);

shareTest("An acknowledgement wakes ShareFetch requests that wait at the record lock limit", {
  "share.partition.max.record.locks": 100,
}, async (world) => {
  await world.append(...new Array(6).fill(50));
  const [a, ...others] = ["a", "b", "c"].map((id) => world.member(id));
  assert.deepEqual([await a.take(), await a.take({}, [1, 99, "accept"])], ["0-99#1", ""]);
  assert.equal(await a.take(LONG, [0, 0, "accept"]), "100-199#1");
  const waiting = others.map((one) => one.take({ ...LONG, maxRecords: 50 }));
  await world.pass(0);
  await a.acknowledge([100, 199, "accept"]);
  assert.deepEqual(await Promise.all(waiting), ["200-249#1", "250-299#1"]);
});

shareTest("Dead letters are split into batches that fit, and lose oversized values", DEAD_LETTERS, async (world) => {
  const sizes = [900, 900, 5000, 900, 1900, 1];
  await world.append(sizes.map((size) => ({ value: "v".repeat(size) })));
  const a = world.member();
  await a.take();
  await a.acknowledge([0, 5, "reject"]);
  const letters = (await world.letters()).map(({ offset, value }) => `${offset}:${value?.length ?? "-"}`);
  assert.deepEqual(letters, ["0:900", "1:900", "2:-", "3:900", "4:-", "5:1"]);
  assert.deepEqual(await world.queue.position(), [6, 0]);
});

Deno.test("An auto-created dead-letter topic uses CreateTime, whatever the broker's default", async () => {
  const settings = {
    "errors.deadletterqueue.auto.create.topics.enable": true,
    "log.message.timestamp.type": "LogAppendTime",
  };
  const world = await new ShareWorld(1, settings).start({ "errors.deadletterqueue.topic.name": "dlq.new" });
  await world.append(1);
  const a = world.member();
  await a.take();
  await a.acknowledge([0, 0, "reject"]);
  assert.deepEqual((await world.letters("dlq.new")).map(({ value }) => value), [null]);
  assert.equal(world.server.broker.topics.get("dlq.new")!.settings["message.timestamp.type"], "CreateTime");
});

shareTest("A rejected record holds back the start offset until its dead letter is written", {
  "errors.deadletterqueue.topic.name": "dlq.missing",
}, async (world) => {
  await world.create("dlq.plain", {});
  await world.create("other", { "errors.deadletterqueue.group.enable": "true" });
  await world.append(2);
  const a = world.member();
  await a.take();
  assert.equal(await a.acknowledge([0, 1, "reject", "accept"]), 0);
  await world.restart();
  for (const name of ["dlq.plain", "other", "dlq.t"]) {
    assert.deepEqual([await world.member().take(), await world.queue.position()], ["", [0, 1]]);
    await world.queue.configure({ "errors.deadletterqueue.topic.name": name });
    await world.pass(5000);
    assert.equal((await world.letters(name)).length, name === "dlq.t" ? 1 : 0);
  }
  assert.deepEqual(await world.queue.position(), [2, 0]);
});

shareTest("An acquisition lock expires unless it is renewed", {}, async (world) => {
  await world.append(2);
  const a = world.member("a");
  const b = world.member("b");
  await a.take();
  await world.pass(29_999);
  assert.equal(await a.acknowledge([1, 1, "renew"]), 0);
  const waiting = b.take(LONG);
  await world.pass(1);
  assert.equal(await waiting, "0-0#2");
  await world.queue.configure({ "share.renew.acknowledge.enable": false });
  assert.equal(await a.acknowledge([1, 1, "renew"]), ErrorCode.INVALID_RECORD_STATE);
  await world.pass(29_999);
  assert.equal(await b.take(), "1-1#2");
});

shareTest("A request may name a renewed offset again, but not an accepted one", {}, async (world) => {
  await world.append(3);
  const a = world.member("a");
  await a.take();
  assert.equal(await a.acknowledge([0, 0, "accept"], [0, 0, "renew"]), ErrorCode.INVALID_RECORD_STATE);
  assert.equal(await a.acknowledge([0, 0, "renew"], [0, 0, "renew"]), 0);
  assert.equal(await a.acknowledge([0, 1, "renew"], [1, 2, "release"]), 0);
  assert.equal(await world.member("b").take(), "1-2#2");
});

const backoff = {
  "share.retry.backoff.ms": 1000,
  "share.retry.backoff.max.ms": 3000,
  "share.partition.max.record.locks": 100,
};

shareTest("Redelivery backs off exponentially across restarts, and blocks no other record", backoff, async (world) => {
  await world.append(1);
  let a = world.member();
  await a.take();
  for (const [round, delayMs] of [1000, 2000, 3000, 3000].entries()) {
    await a.acknowledge([0, 0, "release"]);
    await world.append(200);
    const first = 200 * round + 1;
    const last = 200 * round + 200;
    assert.equal(await a.take(), `${first}-${last}#1`);
    await a.acknowledge([first, last, "accept"]);
    await world.pass(delayMs - 1);
    await world.restart();
    a = world.member();
    assert.equal(await a.take(), "");
    await world.pass(1);
    assert.equal(await a.take(), `0-0#${round + 2}`);
  }
});

shareTest("Invalid ShareAcknowledge and ShareFetch requests fail and change no state", {}, async (world) => {
  await world.append(5, 5);
  const a = world.member("a");
  const b = world.member("b");
  await a.take(exactly(5));
  await b.take();
  const { INVALID_REQUEST, INVALID_RECORD_STATE } = ErrorCode;
  const bad: [number, Verdict][] = [
    [INVALID_REQUEST, [1, 4, "accept"]],
    [INVALID_REQUEST, [4, 3, "accept"]],
    [INVALID_REQUEST, [3, 4]],
    [INVALID_REQUEST, [3, 3, "accept", "accept"]],
    [INVALID_REQUEST, [3, Number.MAX_SAFE_INTEGER, "accept"]],
    [INVALID_RECORD_STATE, [2, 4, "accept"]],
    [INVALID_RECORD_STATE, [3, 5, "accept"]],
  ];
  for (const [code, verdict] of bad) assert.equal(await a.acknowledge([0, 2, "accept"], verdict), code, `${verdict}`);
  a.epoch--;
  await assert.rejects(a.acknowledge([0, 4, "accept"]), { code: ErrorCode.INVALID_SHARE_SESSION_EPOCH });
  await assert.rejects(world.member("c").close(), { code: ErrorCode.SHARE_SESSION_NOT_FOUND });
  await assert.rejects(world.member("a").fetch({}, [0, 4, "accept"]), { code: INVALID_REQUEST });
  assert.equal((await world.member("a", "unknown").fetch()).errorCode, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  assert.equal((await (await world.log()).shares.all()).length, 1);
  assert.deepEqual(await world.queue.position(), [0, 10]);
  assert.equal(await a.acknowledge([0, 4, "accept"]), 0);
});

shareTest("With read_committed, ShareFetch stops at open transactions and skips aborted ones and markers", {
  "share.isolation.level": "read_committed",
}, async (world) => {
  const a = world.member();
  const producer = new TransactionalClient(world.server, "x", 2);
  await producer.init();
  const transact = async (commits: boolean) => {
    assert.equal(await producer.produce("t", 0, ["1", "2"]), 0);
    await world.append(1);
    assert.equal(await a.take(), "");
    await producer.end(commits);
    await world.pass(0);
    return await a.take();
  };
  assert.deepEqual([await transact(false), await transact(true)], ["2-2#1", "4-6#1"]);
  await a.acknowledge([2, 2, "accept"], [4, 6, "accept"]);
  assert.deepEqual(await world.queue.position(), [8, 0]);
});

shareTest("A marker that arrives alone is not locked, and becomes neither lag nor a dead letter", DEAD_LETTERS, async (
  world,
) => {
  const a = world.member();
  const producer = new TransactionalClient(world.server, "x", 2);
  await producer.init();
  for (const offset of [0, 2]) {
    assert.equal(await producer.produce("t", 0, ["job"]), 0);
    assert.equal(await a.take(), `${offset}-${offset}#1`);
    await a.acknowledge([offset, offset, "accept"]);
    await producer.end(true);
    await world.pass(0);
    assert.deepEqual(await world.queue.position(), [offset + 1, 0], "before any member has fetched the marker");
    for (let round = 0; round < 6; round++) {
      assert.equal(await a.take(), "");
      await world.pass(31_000);
    }
    assert.deepEqual(await world.queue.position(), [offset + 2, 0]);
  }
  assert.deepEqual(await world.letters(), []);
});

shareTest("A share group's first start offset follows share.auto.offset.reset, durably", {}, async (world) => {
  await world.append(2);
  await world.pass(7_200_000);
  await world.append(2);
  for (const [reset, start] of [["earliest", 0], ["by_duration:PT1H", 2], ["latest", 4]] as const) {
    await world.queue.configure({ "share.auto.offset.reset": reset });
    await world.queue.reset(-1);
    await world.member().take();
    await world.restart();
    assert.deepEqual(await world.queue.position(), [start, 4 - start]);
  }
});

shareTest("ShareFetch waits for MinBytes, or gets NOT_LEADER_OR_FOLLOWER on a leader change", {}, async (world) => {
  const a = world.member();
  const waiting = a.take({ ...LONG, minBytes: 1000 });
  for (const count of [1, 200]) await world.pass(0).then(() => world.append(count));
  assert.equal(await waiting, "0-200#1");
  assert.equal(await a.take(LONG), "", "a member with fresh locks is not kept from acknowledging");
  const ending = a.fetch(LONG, [0, 200, "accept"]);
  await world.pass(0);
  await world.server.resign({ topic: "t", partition: 0 });
  assert.equal((await ending).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
});

shareTest("A share group can be reset or deleted, with its offsets, only when it is empty", {}, async (world) => {
  const { queue, server } = world;
  const stored = async () => (await (await world.log()).shares.all()).length;
  const deleteGroup = async () =>
    (await server.call(deleteGroupsRequest, deleteGroupsResponse, 2, { groupsNames: ["q"] })).results[0].errorCode;
  await server.call(deleteShareGroupOffsetsRequest, deleteShareGroupOffsetsResponse, 0, {
    groupId: "q",
    topics: [{ topicName: "t" }],
  });
  assert.equal(await stored(), 0);
  assert.equal(await queue.heartbeat("a"), 0);
  await world.member().take();
  await assert.rejects(queue.reset(0), { code: ErrorCode.NON_EMPTY_GROUP });
  assert.deepEqual([await deleteGroup(), await stored()], [ErrorCode.NON_EMPTY_GROUP, 1]);
  await queue.heartbeat("a", -1);
  assert.deepEqual(await Promise.all([queue.reset(0), queue.heartbeat("a")]), [
    0,
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ]);
  assert.equal(await deleteGroup(), 0);
  await world.restart();
  assert.equal(await stored(), 0);
});

shareTest("ShareFetch returns KAFKA_STORAGE_ERROR for lost share state until it is repaired", {}, async (world) => {
  await world.append(1);
  await world.server.resign({ topic: "t", partition: 0 });
  const { disk, random } = world;
  for (const { name } of await disk.list("data/t/0")) if (/^share-0/.test(name)) await disk.remove(`data/t/0/${name}`);
  await world.move(false);
  assert.equal((await world.member().fetch()).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  await world.append(1);
  const [damage] = await findDamage({ disk, random, dataFolder: "data" });
  await damage.repair!();
  await world.pass(2000);
  assert.equal(await world.queue.reset(0), 0);
  assert.equal(await world.member().take(), "0-0#1");
});

Deno.test("At the share session limit, only the client with most sessions is refused a new one", async () => {
  const world = await new ShareWorld(1, { "group.share.max.share.sessions": 2 }).start();
  const open = (client: string, memberId: string) => runAsClient(client, () => world.member(memberId).take());
  await Promise.all([open("greedy", "a"), open("greedy", "b")]);
  await open("modest", "c");
  const refused = assert.rejects(open("greedy", "d"), { code: ErrorCode.SHARE_SESSION_LIMIT_REACHED });
  await Promise.all([refused, world.pass(0)]);
});

shareTest("In-flight record state counts as its client's memory until the partition closes", {}, async (world) => {
  const held = () => world.server.broker.memory.coordinators.held.get("greedy") ?? 0;
  await world.append(50_000);
  await runAsClient("greedy", async () => {
    const a = world.member();
    assert.equal(await a.take(), "0-19999#1");
    await a.acknowledge([
      0,
      1999,
      ...Array.from({ length: 2000 }, (_, at) => at % 2 ? "accept" as const : "release" as const),
    ]);
  });
  assert.ok(held() > 2000 * 100);
  await world.move(true);
  assert.equal(held(), 0);
});

shareTest("An idle share-partition frees its memory, and resumes from its stored state", {}, async (world) => {
  const { coordinators } = world.server.broker.memory;
  const rest = async () => {
    for (let step = 0; step < 5; step++) await world.pass(5000);
  };
  await world.append(10);
  const a = world.member();
  assert.equal(await a.take(), "0-9#1");
  await rest();
  assert.equal(await a.acknowledge([0, 1, "accept"], [2, 3, "release"], [4, 9, "accept"]), 0, "the locks have stayed");
  await rest();
  assert.deepEqual(await world.queue.position(), [2, 2]);
  assert.equal(await a.acknowledge([2, 3, "accept"]), ErrorCode.INVALID_RECORD_STATE);
  assert.ok(coordinators.usedBytes < 1000, `${coordinators.usedBytes} bytes`);
  assert.equal(await a.take(), "2-3#2");
  const waiting = a.take(LONG, [2, 3, "accept"]);
  await rest();
  await world.append(1);
  assert.equal(await waiting, "10-10#1");
});

shareTest("Out of memory, ShareFetch fails only once the in-flight state is fragmented", {}, async (world) => {
  const { coordinators } = world.server.broker.memory;
  await world.append(1, 200, 1);
  await runAsClient("jobs", async () => {
    const a = world.member();
    assert.equal(await a.take({ maxRecords: 1 }), "0-0#1");
    coordinators.charge("jobs", coordinators.roomFor("jobs"));
    assert.equal(await a.take({ maxRecords: 1 }), "1-200#1");
    await a.acknowledge(...Array.from({ length: 100 }, (_, at): Verdict => [2 * at, 2 * at, "accept"]));
    assert.equal((await a.fetch()).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  });
});

shareTest("ShareFetch during an offset reset starts at the new offset", {}, async (world) => {
  await world.append(10);
  const { shares } = await world.log();
  const released = Promise.withResolvers<void>();
  // An earlier hold would stop the reset at the group's journal.
  const save = shares.save.bind(shares);
  shares.save = (...change) => {
    world.server.storage.barrier.hold(released.promise);
    return save(...change);
  };
  const resetting = world.queue.reset(7);
  await world.pass(0);
  const taking = world.member().take();
  await world.pass(0);
  assert.equal((await shares.all())[0].startOffset, 0, "a cut has only acknowledged state");
  released.resolve();
  assert.deepEqual(await Promise.all([resetting, taking]), [0, "7-9#1"]);
});

shareTest("The share state journal is compacted, and keeps one file open", {}, async (world) => {
  await world.append(20);
  const { shares } = await world.log();
  const runs = Array.from(
    { length: 20_000 },
    (_, at) => ({ endOffset: at + 21, state: 0, deliveryCount: 1, retryAtMs: 0 }),
  );
  for (let startOffset = 1; startOffset <= 20; startOffset++) {
    await shares.save("big", { groupId: "big", startOffset, runs });
  }
  const names = (await world.disk.list("data/t/0")).map(({ name }) => name).filter((name) =>
    /^share-.*log$/.test(name)
  );
  assert.match(names.join(), /^[^,]*02\.log$/);
  const { openHandles } = world.disk;
  await shares.close();
  assert.equal(world.disk.openHandles, openHandles - 1);
  await world.restart();
  assert.deepEqual((await (await world.log()).shares.all()).map(({ startOffset }) => startOffset), [0, 20]);
});

Deno.test("With flush.messages set, ShareAcknowledge syncs the records that it acknowledges", async () => {
  const world = await new ShareWorld().start({}, { "flush.messages": "100" });
  const log = await world.log();
  const a = world.member();
  log.append(batchOf(["v"]), 0);
  await log.durable(1);
  assert.deepEqual([await a.take(), log.durableOffset], ["0-0#1", 0]);
  await a.acknowledge([0, 0, "accept"]);
  assert.equal(log.durableOffset, 1);
});

shareTest("ShareFetch rotates over partitions, and returns an often redelivered record alone", {}, async (world) => {
  await world.create("u", {});
  await new Queue(() => world.server, "u").reset(0);
  const [t, u] = ["t", "u"].map((name) => world.server.topicIdOf(name));
  const fetch = async (shareSessionEpoch: number, maxRecords: number) => {
    const { responses } = await world.server.call(shareFetchRequest, shareFetchResponse, 2, {
      groupId: "q",
      memberId: "a",
      shareSessionEpoch,
      maxWaitMs: 0,
      minBytes: 1,
      batchSize: 9,
      ...exactly(maxRecords),
      topics: [t, u].map((topicId) => ({ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] })),
      forgottenTopicsData: [],
    });
    return responses.filter(({ partitions }) => partitions[0].acquiredRecords.length > 0).map(({ topicId }) => topicId);
  };
  (await world.log("u")).append(batchOf(["v"]), 0);
  await Promise.all([world.append(2), world.pass(0)]);
  assert.deepEqual([await fetch(0, 1), await fetch(1, 0), await fetch(2, 1)], [[t], [], [u]]);
  for (const expected of [[t, u], [t, u], [t]]) {
    await fetch(-1, 0);
    assert.deepEqual(await fetch(0, 9), expected);
  }
});

shareTest("A share offset reset gets KAFKA_STORAGE_ERROR if its client is out of memory", {}, async (world) => {
  const { shares, memory: { coordinators } } = world.server.broker;
  coordinators.charge("greedy", coordinators.roomFor("greedy"));
  const reset = () =>
    fetchShareStatuses(shares, "other", [{ topic: "t", partition: 0, startOffset: 0 }], { resets: true });
  assert.equal((await runAsClient("greedy", reset))[0].errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  assert.equal((await runAsClient("modest", reset))[0].errorCode, ErrorCode.NONE);
});

shareTest("ShareFetch delivers new records that reuse the offsets of a lost log tail", {}, async (world) => {
  await world.append(2);
  const a = world.member();
  await a.take();
  await a.acknowledge([0, 1, "accept"]);
  const segment = await world.disk.open(`data/t/0/${segmentStem(1, 0)}.log`, "write");
  await segment.truncate(0);
  await segment.sync();
  await world.restart();
  await world.append(3);
  await world.restart();
  assert.equal(await world.member().take(), "0-2#1");
});

/** Writes five records to a partition, and returns what a new member of the group `new` then gets there. */
async function firstDelivery({ server, clock }: ShareWorld, topic: string, partition: number): Promise<string> {
  const log = await server.broker.partitions.get(topic, partition)!.log();
  assert.ok(typeof log === "object");
  log.append(buildBatch({ records: new Array(5).fill({ value: "v" }), timestamp: clock.wallMs() }), clock.wallMs());
  await log.flush();
  assert.equal(await new Queue(() => server, topic, "new").heartbeat("b"), 0);
  const member = new Sharer(server, server.topicIdOf(topic), "b", "new");
  member.partition = partition;
  return await member.take();
}

for (const restarts of [false, true]) {
  const subscribed = (name: string, topic: string, test: (world: ShareWorld, queue: Queue) => Promise<void>) =>
    shareTest(name + (restarts ? ", also after a restart" : ""), {}, async (world) => {
      const queue = new Queue(() => world.server, topic, "new");
      assert.equal(await queue.heartbeat("a"), 0);
      await test(world, queue);
    });

  subscribed("A share group reads existing partitions from the end, added ones from 0", "t", async (world) => {
    const { topics } = world.server.broker;
    await topics.addPartitions(topics.get("t")!, 2, () => ({ leaders: new Map() }));
    if (restarts) await world.restart();
    assert.deepEqual([await firstDelivery(world, "t", 1), await firstDelivery(world, "t", 0)], ["0-4#1", ""]);
  });

  subscribed("A share group gets all records of a recreated topic", "t", async (world) => {
    const { topics } = world.server.broker;
    await topics.delete(topics.get("t")!);
    await world.create("t", {});
    if (restarts) await world.restart();
    assert.equal(await firstDelivery(world, "t", 0), "0-4#1");
  });

  for (const waits of [true, false]) {
    subscribed(
      `A share group reads a new topic from its ${waits ? "start if a member" : "end if no member"} was subscribed`,
      "late",
      async (world, queue) => {
        if (!waits) await queue.heartbeat("a", -1);
        await world.create("late", {});
        if (restarts) await world.restart();
        assert.equal(await firstDelivery(world, "late", 0), waits ? "0-4#1" : "");
      },
    );
  }
}
