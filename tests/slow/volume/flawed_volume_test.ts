/**
 * What clients see of a broker whose volume hangs, fails, fills up or goes away under it: nothing is acknowledged that is
 * not durable, what can go on goes on, and all is well again when the volume is.
 */

import assert from "node:assert/strict";
import { type Clock, finishesWithin } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { groupParticipant } from "../../../lib/cluster/membership/shard_layout.ts";
import { createPartitionsRequest, createPartitionsResponse } from "../../../lib/protocol/messages/create_partitions.ts";
import { fetchRequest, fetchResponse } from "../../../lib/protocol/messages/fetch.ts";
import { initProducerIdRequest, initProducerIdResponse } from "../../../lib/protocol/messages/init_producer_id.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../../lib/protocol/messages/offset_commit.ts";
import { produceRequest, produceResponse } from "../../../lib/protocol/messages/produce.ts";
import { writeTxnMarkersRequest, writeTxnMarkersResponse } from "../../../lib/protocol/messages/write_txn_markers.ts";
import { buildBatch } from "../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import type { MachineLocks } from "../../../lib/volume/disk/machine.ts";
import { loggedLines, type LogLine } from "../../quick/network/server/toy_broker.ts";
import { failing, HookedDisk } from "../../quick/storage/support.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { fetchedValues, fetchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { commitOf } from "../../support/groups/group_requests.ts";
import { until } from "../../support/processes/broker_process.ts";

/** Time of the machine, which a test can put ahead. */
class ShiftedClock implements Clock {
  aheadMs = 0;
  /** The wall clock leaves out pauses too, or a pause would put a short session in doubt. */
  readonly #originMs = steadyClock.wallMs() - steadyClock.monotonicMs();

  wallMs(): number {
    return Math.floor(this.#originMs + this.monotonicMs());
  }
  monotonicMs(): number {
    return steadyClock.monotonicMs() + this.aheadMs;
  }
  schedule(delayMs: number, fire: () => void) {
    return steadyClock.schedule(delayMs, fire);
  }
}

const locks: MachineLocks = { lockForLife: () => Promise.resolve("locked"), isLockFree: () => Promise.resolve(true) };

interface Flawed {
  readonly wire: WireBroker;
  readonly disk: HookedDisk;
  readonly clock: ShiftedClock;
  readonly logged: LogLine[];
}

async function withFlawedVolume(
  test: (flawed: Flawed) => Promise<void>,
  settings: Parameters<typeof WireBroker.start>[0] = {},
): Promise<void> {
  const { logged, logger } = loggedLines();
  // The broker's own timers keep no process alive.
  const alive = setInterval(() => {}, 1_000);
  const disk = new HookedDisk();
  const clock = new ShiftedClock();
  const wire = await WireBroker.start({ "node.id": 0, ...settings }, { disk, clock, locks, logger });
  try {
    await test({ wire, disk, clock, logged });
  } finally {
    disk.hook = () => {};
    await wire.stop().catch(async (error) => {
      if (!(error instanceof Deno.errors.NotFound || error instanceof DiskError)) throw error;
      await Deno.remove(wire.folder, { recursive: true }).catch(() => {});
    });
    clearInterval(alive);
  }
}

const batch = (value: string, producer = {}) =>
  buildBatch({ timestamp: Date.now(), records: [{ value }], ...producer });

/** A header makes this batch too large for the write-ahead log, so it is synced in its segment. */
const largeBatch = (value: string, producer = {}) => {
  const headers = [{ key: "padding", value: new Uint8Array(70_000) }];
  return buildBatch({ timestamp: Date.now(), records: [{ value, headers }], ...producer });
};

/** Everything that can be read of a topic's partition 0; one reply may end where a segment does. */
async function valuesOf(wire: WireBroker, topic: string): Promise<(string | null)[]> {
  const values: (string | null)[] = [];
  for (;;) {
    const { errorCode, records, highWatermark } = await wire.fetch(topic, values.length);
    assert.equal(errorCode, ErrorCode.NONE);
    const more = fetchedValues(records);
    assert.ok(more.length > 0 || values.length >= highWatermark, "there is more to read, and it cannot be read");
    values.push(...more);
    if (values.length >= highWatermark) return values;
  }
}

/** Produces until that works, as a client does; resolves to the base offset. */
async function produceAtLast(wire: WireBroker, topic: string, records: () => Uint8Array): Promise<number> {
  let offset = -1;
  await until(async () => {
    const { errorCode, baseOffset } = await wire.produce(topic, records());
    offset = baseOffset;
    return errorCode === ErrorCode.NONE;
  }, `${topic} to take records again`);
  return offset;
}

Deno.test("A request whose sync hangs completes when the sync returns, blocks no others, and its retry is deduplicated", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    await wire.createTopic("hangs");
    await wire.createTopic("works");
    await wire.append("hangs", { records: [{ value: "before" }] });
    await wire.append("works", { records: [{ value: "before" }] });
    const { producerId } = await wire.client.call(initProducerIdRequest, initProducerIdResponse, 4, {
      transactionalId: null,
      transactionTimeoutMs: 60_000,
    });
    const once = () => largeBatch("once", { producerId, producerEpoch: 0, baseSequence: 0 });

    const letGo = Promise.withResolvers<void>();
    disk.hook = (operation, path) => operation === "sync" && path.includes("/hangs/0/") ? letGo.promise : undefined;
    const late = wire.produce("hangs", once(), { timeoutMs: 1, client: await wire.connect() });
    const retried = wire.produce("hangs", once(), { timeoutMs: 1, client: await wire.connect() });
    assert.equal(await finishesWithin(steadyClock, 100, Promise.race([late, retried])), false);
    await wire.append("works", { records: [{ value: "meanwhile" }] });
    assert.deepEqual(await valuesOf(wire, "works"), ["before", "meanwhile"]);
    assert.deepEqual(await valuesOf(wire, "hangs"), ["before"], "what is not durable is not read");

    letGo.resolve();
    for (const { errorCode, baseOffset } of [await late, await retried]) {
      assert.deepEqual([errorCode, baseOffset], [ErrorCode.NONE, 1]);
    }
    assert.deepEqual(await valuesOf(wire, "hangs"), ["before", "once"]);
  });
});

Deno.test("After a failed sync, appends keep failing with KAFKA_STORAGE_ERROR while reads and other partitions continue", async () => {
  await withFlawedVolume(async ({ wire, disk, logged }) => {
    await wire.createTopic("fails");
    await wire.createTopic("works");
    await wire.append("fails", { records: [{ value: "durable" }] });
    disk.hook = (operation, path) => {
      if (operation === "sync" && path.includes("/fails/0/")) throw new DiskError("io", operation, path);
    };
    for (let tries = 0; tries < 3; tries++) {
      const { errorCode } = await wire.produce("fails", largeBatch(`try ${tries}`));
      assert.equal(errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
      assert.deepEqual(await valuesOf(wire, "fails"), ["durable"]);
      await wire.append("works", { records: [{ value: "v" }] });
    }
    assert.ok(logged.some(({ message, reason }) => message === "partition stalled" && /sync failed/.test(`${reason}`)));

    disk.hook = () => {};
    const offset = await produceAtLast(wire, "fails", () => batch("healed"));
    const values = await valuesOf(wire, "fails");
    assert.equal(values[0], "durable");
    assert.equal(values[offset], "healed");
  });
});

Deno.test("WriteTxnMarkers fails only for the partition and group shard whose syncs hang, and can be retried", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    // In the write-ahead log, a marker would not need its partition's segment.
    disk.hook = failing("open-create", /\.wal@kaas/);
    for (const topic of ["t", "healthy"]) await wire.createTopic(topic);
    const shard = groupParticipant("g");
    const topics = [
      { name: "t", partitionIndexes: [0] },
      { name: shard.topic, partitionIndexes: [shard.partition] },
      { name: "healthy", partitionIndexes: [0] },
    ];
    let coordinatorEpoch = 0;
    const abort = async () => {
      const marker = {
        producerId: 7,
        producerEpoch: 0,
        transactionResult: false,
        coordinatorEpoch: ++coordinatorEpoch,
        topics,
      };
      const { markers } = await wire.client.call(writeTxnMarkersRequest, writeTxnMarkersResponse, 1, {
        markers: [marker],
      });
      return markers[0].topics.map(({ partitions }) => partitions[0].errorCode === ErrorCode.NONE).join();
    };
    await until(async () => await abort() === "true,true,true", "the coordinator");
    const letGo = Promise.withResolvers<void>();
    const withoutWal = disk.hook;
    disk.hook = (operation, path) =>
      operation === "sync" && /\/(t|groups)\//.test(path) ? letGo.promise : withoutWal(operation, path);
    try {
      for (let tries = 0; tries < 2; tries++) {
        const answer = abort();
        assert.ok(await finishesWithin(steadyClock, 60_000, answer), "no answer");
        assert.equal(await answer, "false,false,true");
      }
    } finally {
      letGo.resolve();
    }
    await until(async () => await abort() === "true,true,true", "the end of the hang");
  }, { "broker.session.timeout.ms": 4_000 });
});

Deno.test("A client that predates KAFKA_STORAGE_ERROR gets another retriable error", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    await wire.createTopic("t");
    disk.hook = failing("open-create", /\/t\/0\//);
    const codes = [ErrorCode.KAFKA_STORAGE_ERROR, ErrorCode.NOT_LEADER_OR_FOLLOWER];
    const produced = async (version: number) => (await wire.produce("t", batch("v"), { version })).errorCode;
    const fetched = async (version: number) => (await wire.fetch("t", 0, { version })).errorCode;
    assert.deepEqual([await produced(4), await produced(3)], codes);
    assert.deepEqual([await fetched(6), await fetched(5)], codes);
  });
});

Deno.test("An offset commit on a hung volume times out, and is stored when the volume responds", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    await wire.createTopic("t");
    const commit = async (offset: number) => {
      const { topics } = await wire.client.call(
        offsetCommitRequest,
        offsetCommitResponse,
        8,
        commitOf("g", "t", { 0: { offset } }),
      );
      return topics[0].partitions[0].errorCode;
    };
    await until(async () => await commit(1) === ErrorCode.NONE, "the coordinator");
    const letGo = Promise.withResolvers<void>();
    disk.hook = (operation, path) => operation === "sync" && path.includes("/groups/") ? letGo.promise : undefined;
    assert.equal(await commit(2), ErrorCode.COORDINATOR_NOT_AVAILABLE);
    letGo.resolve();
    disk.hook = () => {};
    await until(async () => await commit(3) === ErrorCode.NONE, "a commit that is durable in time");
  }, { "offsets.commit.timeout.ms": 50 });
});

Deno.test("A partition on a full volume accepts records again once there is space", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "durable" }] });
    disk.hook = (operation, path) => {
      if (operation === "write" && path.endsWith(".log")) throw new DiskError("no-space", operation, path);
    };
    for (let tries = 0; tries < 2; tries++) {
      assert.equal((await wire.produce("t", largeBatch("refused"))).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
      assert.deepEqual(await valuesOf(wire, "t"), ["durable"]);
    }
    disk.hook = () => {};
    assert.equal(await produceAtLast(wire, "t", () => batch("healed")), 1, "nothing of what was refused is there");
    assert.deepEqual(await valuesOf(wire, "t"), ["durable", "healed"]);
  });
});

Deno.test("Nothing is acknowledged after the session expires, and the next session has all acknowledged records", async () => {
  await withFlawedVolume(async ({ wire, clock, logged }) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "before" }] });
    clock.aheadMs += 60_000;
    const late = await wire.produce("t", batch("late"));
    assert.deepEqual([late.errorCode, late.baseOffset], [ErrorCode.NOT_LEADER_OR_FOLLOWER, -1]);
    await produceAtLast(wire, "t", () => batch("after"));
    const values = await valuesOf(wire, "t");
    assert.deepEqual([values[0], values.at(-1)], ["before", "after"]);
    assert.ok(logged.some(({ message }) => /session expired: leading no/.test(`${message}`)));
    assert.ok(logged.some(({ message }) => message === "new session started"));
  }, { "broker.session.timeout.ms": 2_000 });
});

Deno.test("A sync that ends after the session is not acknowledged", async () => {
  await withFlawedVolume(async ({ wire, disk, clock }) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "before" }] });
    const letGo = Promise.withResolvers<void>();
    let syncing = false;
    disk.hook = (operation, path) => {
      if (operation !== "sync" || !/\/t\/0\/|\.wal$/.test(path)) return;
      syncing = true;
      return letGo.promise;
    };
    const waiting = wire.produce("t", batch("late"));
    await until(() => syncing, "the sync to begin");
    clock.aheadMs += 60_000;
    letGo.resolve();
    assert.equal((await waiting).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  });
});

Deno.test("Failing renewals end the session, and a new one starts when the volume recovers", async () => {
  await withFlawedVolume(async ({ wire, disk, logged }) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "before" }] });
    disk.hook = (_, path) => {
      if (path.includes("/__cluster/brokers/")) throw new DiskError("io", "use", path);
    };
    await until(
      async () => (await wire.produce("t", batch("meanwhile"))).errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER,
      "the session to run out",
    );
    await until(() => logged.some(({ message }) => /cannot start a new session/.test(`${message}`)), "a word about it");
    disk.hook = () => {};
    await produceAtLast(wire, "t", () => batch("after"));
    assert.equal((await valuesOf(wire, "t"))[0], "before");
  }, { "broker.session.timeout.ms": 2_000 });
});

Deno.test("A broker whose session file is missing stops permanently, and does not recreate it", async () => {
  await withFlawedVolume(async ({ wire }) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "before" }] });
    const aside = `${wire.folder}-aside`;
    await Deno.rename(wire.folder, aside);
    try {
      assert.match(await wire.broker.superseded, /the data folder is gone/);
      assert.equal((await wire.produce("t", batch("late"))).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
      await assert.rejects(wire.createTopic("another"));
      await assert.rejects(Deno.stat(wire.folder), Deno.errors.NotFound);
    } finally {
      await Deno.rename(aside, wire.folder);
    }
  }, { "broker.session.timeout.ms": 2_000 });
});

Deno.test("A data folder that disappeared after the session expired is not treated as a new volume", async () => {
  await withFlawedVolume(async ({ wire, disk, logged }) => {
    await wire.createTopic("t");
    disk.hook = (_, path) => {
      if (path.includes("/__cluster/brokers/")) throw new DiskError("stale", "use", path);
    };
    await until(
      () => logged.some(({ message }) => /cannot start a new session/.test(`${message}`)),
      "the session to run out",
    );
    const aside = `${wire.folder}-aside`;
    await Deno.rename(wire.folder, aside);
    await Deno.mkdir(`${wire.folder}/__cluster/brokers`, { recursive: true });
    disk.hook = () => {};
    assert.match(await wire.broker.superseded, /the data folder is gone/);
    assert.equal((await wire.produce("t", batch("late"))).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    assert.deepEqual(
      [...Deno.readDirSync(`${wire.folder}/__cluster/brokers`)].filter(({ name }) => !name.endsWith(".expired")),
      [],
    );
    await Deno.remove(aside, { recursive: true });
  }, { "broker.session.timeout.ms": 2_000 });
});

for (const leftBehind of ["nothing", "an empty folder"]) {
  Deno.test(`Topics do not become unknown when the volume is unmounted, and leaves ${leftBehind}`, async () => {
    await withFlawedVolume(async ({ wire }) => {
      await wire.createTopic("t");
      const aside = `${wire.folder}-aside`;
      await Deno.rename(wire.folder, aside);
      if (leftBehind === "an empty folder") await Deno.mkdir(wire.folder, { recursive: true });
      // This request makes the broker reread the topic, as the controller does from time to time.
      await wire.client.call(createPartitionsRequest, createPartitionsResponse, 3, {
        topics: [{ name: "t", count: 2, assignments: null }],
        timeoutMs: 10_000,
        validateOnly: false,
      });
      await wire.broker.superseded;
      await Deno.remove(aside, { recursive: true });
      assert.equal((await wire.produce("t", batch("late"))).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    }, { "broker.session.timeout.ms": 2_000 });
  });
}

Deno.test("Neither producer IDs nor new topics are stored in the mount point of an unmounted volume", async () => {
  await withFlawedVolume(async ({ wire }) => {
    const aside = `${wire.folder}-aside`;
    Deno.renameSync(wire.folder, aside);
    try {
      Deno.mkdirSync(wire.folder, { recursive: true });
      const { producerId } = await wire.client.call(initProducerIdRequest, initProducerIdResponse, 4, {
        transactionalId: null,
        transactionTimeoutMs: 60_000,
      });
      assert.equal(producerId, -1, "the volume would give the same ID to another producer");
      await assert.rejects(wire.createTopic("t"));
      await wire.broker.superseded;
      await assert.rejects(Deno.stat(`${wire.folder}/t`), Deno.errors.NotFound);
    } finally {
      await Deno.remove(aside, { recursive: true });
    }
  }, { "broker.session.timeout.ms": 4_000 });
});

Deno.test("A waiting Fetch returns NOT_LEADER_OR_FOLLOWER when the broker's session expires", async () => {
  await withFlawedVolume(async ({ wire, clock }) => {
    await wire.createTopic("t");
    await wire.append("t", { records: [{ value: "before" }] });
    using client = await wire.connect();
    await client.send(fetchRequest, 12, fetchOf("t", 1, 12, { maxWaitMs: 600_000, minBytes: 1 }));
    clock.aheadMs += 60_000;
    const { body } = await client.receive(fetchResponse, 12);
    assert.equal(body.responses[0].partitions[0].errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
  }, { "broker.session.timeout.ms": 2_000 });
});

Deno.test("Produce returns NOT_LEADER_OR_FOLLOWER for a partition that is slow to open, and others are served", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    await wire.createTopic("slow");
    await wire.createTopic("works");
    const letGo = Promise.withResolvers<void>();
    disk.hook = (_, path) => path.includes("/slow/0") ? letGo.promise : undefined;
    using patient = await wire.connect();
    const waiting = wire.produce("slow", batch("v"), { client: patient });
    await wire.append("works", { records: [{ value: "v" }] });
    assert.deepEqual(await valuesOf(wire, "works"), ["v"]);
    assert.equal((await wire.listOffset("works", -1)).offset, 1);
    assert.equal((await waiting).errorCode, ErrorCode.NOT_LEADER_OR_FOLLOWER);
    letGo.resolve();
    await produceAtLast(wire, "slow", () => batch("v"));
  });
});

Deno.test("Later batches do not overtake a batch that arrived before its partition was open", async () => {
  await withFlawedVolume(async ({ wire, disk }) => {
    await wire.createTopic("slow");
    const letGo = Promise.withResolvers<void>();
    disk.hook = (_, path) => path.includes("/slow/0") ? letGo.promise : undefined;
    using client = await wire.connect();
    const send = (baseSequence: number) =>
      client.send(produceRequest, 9, {
        acks: -1,
        timeoutMs: 10_000,
        topicData: [{
          name: "slow",
          topicId: ZERO_UUID,
          partitionData: [{
            index: 0,
            records: buildBatch({
              producerId: 7,
              producerEpoch: 0,
              baseSequence,
              records: [{ value: `${baseSequence}` }],
            }),
          }],
        }],
      });
    const answer = async () =>
      (await client.receive(produceResponse, 9)).body.responses[0].partitionResponses[0].errorCode;
    const inFlight = [0, 1, 2, 3, 4];
    for (const sequence of inFlight) await send(sequence);
    const codes = [await answer()];
    letGo.resolve();
    for (const _ of inFlight.slice(1)) codes.push(await answer());
    assert.deepEqual(codes, inFlight.map(() => ErrorCode.NOT_LEADER_OR_FOLLOWER));
    // As a client does that was refused: from the first one on.
    for (const sequence of inFlight) {
      await until(async () => {
        await send(sequence);
        return await answer() === ErrorCode.NONE;
      }, `batch ${sequence} to be taken`);
    }
    assert.deepEqual(await valuesOf(wire, "slow"), inFlight.map(String));
  });
});

Deno.test("Deleting a topic under load gives its producers an unknown-topic error, and affects no others", async () => {
  await withFlawedVolume(async ({ wire, logged }) => {
    await wire.createTopic("stays");
    for (let round = 0; round < 3; round++) {
      await wire.createTopic("goes", { "segment.bytes": "1048576" });
      const codes = new Set<number>();
      const others = new Set<number>();
      let deleted = false;
      const load = async (topic: string, seen: Set<number>) => {
        using client = await wire.connect();
        for (let after = 0; after < 3; after += deleted ? 1 : 0) {
          seen.add((await wire.produce(topic, batch("v".repeat(200_000)), { client })).errorCode);
        }
      };
      const producers = [load("goes", codes), load("goes", codes), load("goes", codes), load("stays", others)];
      await until(() => codes.has(ErrorCode.NONE), "the load");
      await wire.deleteTopic("goes");
      deleted = true;
      await Promise.all(producers);
      assert.deepEqual([...others], [ErrorCode.NONE]);
      assert.deepEqual([...codes].sort(), [ErrorCode.NONE, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]);
    }
    assert.deepEqual(logged.filter(({ level }) => level === "error"), []);
  });
});
