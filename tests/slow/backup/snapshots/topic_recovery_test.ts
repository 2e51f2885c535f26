/** Undelete, snapshots, clones and restores, through the commands. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { groupShardOf } from "../../../../lib/cluster/membership/shard_layout.ts";
import { Compression } from "../../../../lib/protocol/records/batch.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { ZERO_UUID } from "../../../../lib/protocol/schema.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { SNAPSHOTS_FOLDER } from "../../../../lib/volume/layout.ts";
import { loggedLines } from "../../../quick/network/server/toy_broker.ts";
import { HookedDisk } from "../../../quick/storage/support.ts";
import { pathsIn } from "../../../support/backup/support.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { batchOf, WireBroker } from "../../../support/brokers/wire_broker.ts";
import { committedValues } from "../../../support/clients/committed_values.ts";
import { type Loose, LooseClient, plainUsers } from "../../../support/clients/loose_client.ts";
import { operate } from "../../../support/clients/operations.ts";
import { TransactionalClient } from "../../../support/clients/transactional_client.ts";
import { Queue } from "../../../support/groups/share_client.ts";
import { tryAdmin } from "../../../support/processes/admin.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

async function ok(wire: WireBroker, command: string): Promise<string> {
  const { code, out, err } = await tryAdmin(command, wire);
  assert.equal(code, 0, err);
  return out + err;
}

const json = async (wire: WireBroker, command: string) => JSON.parse(await ok(wire, `${command} --json`));

async function fails(wire: WireBroker, command: string, message: RegExp): Promise<void> {
  const { code, err } = await tryAdmin(command, wire);
  assert.notEqual(code, 0);
  assert.match(err, message);
}

async function valuesOf(wire: WireBroker, topic: string, partition = 0): Promise<string> {
  await wire.opened(topic, partition);
  return (await committedValues((offset) => wire.fetch(topic, offset, { partition, isolationLevel: 1 }))).join();
}

function commit(wire: WireBroker, groupId: string, committedOffset: number): Promise<void> {
  const request = { groupId, topics: [{ name: "t", partitions: [{ committedOffset }] }] };
  const client = new LooseClient(wire.client);
  return until(
    async () => (await client.call("OffsetCommit", request, 8)).topics[0].partitions[0].errorCode === 0,
    "a commit",
  );
}

async function offsetOf(wire: WireBroker, groupId: string, name = "t"): Promise<number> {
  const { topics } = await new LooseClient(wire.client).call("OffsetFetch", {
    groupId,
    topics: [{ name, partitionIndexes: [0] }],
  }, 7);
  return topics[0].partitions[0].committedOffset;
}

async function producer(wire: WireBroker, id: string, clock = steadyClock): Promise<TransactionalClient> {
  const client = new TransactionalClient({ clock, topicIdOf: () => ZERO_UUID, at: () => wire.client }, id, 2);
  await until(async () => await client.init() === 0, "a producer id");
  return client;
}

/** Returns a time that is later than all that has happened, and earlier than all that follows. */
async function moment(): Promise<number> {
  const timeMs = Math.max(Date.now(), Math.ceil(steadyClock.wallMs()));
  await until(() => Math.min(Date.now(), steadyClock.wallMs()) > timeMs + 1, "time to pass");
  return timeMs;
}

const logsIn = (folder: string) =>
  readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((path) => /^(?!.*__cluster).*\.log$/.test(path));

Deno.test("topics undelete restores the committed offsets of hundreds of groups on 50 partitions", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", {}, 50);
  const client = new LooseClient(wire.client);
  const groupIds = Array.from({ length: 1500 }, (_, at) => `g${at}`).filter((groupId) => groupShardOf(groupId) === 0);
  await commit(wire, groupIds[0], 0);
  const partitions = Array.from({ length: 50 }, (_, partitionIndex) => ({ partitionIndex }));
  for (const groupId of groupIds) {
    await client.call("OffsetCommit", { groupId, topics: [{ name: "t", partitions }] }, 8);
  }
  await wire.deleteTopic("t");
  await ok(wire, "topics undelete t");
  const { groups } = await client.call("OffsetFetch", {
    groups: groupIds.map((groupId) => ({ groupId, topics: null })),
  }, 8);
  assert.deepEqual(
    groups.map(({ groupId, topics }: Loose) => [groupId, topics[0]?.partitions.length]),
    groupIds.map((groupId) => [groupId, 50]),
  );
});

Deno.test("topics undelete restores records, configs and committed offsets from all data folders", async () => {
  using temporary = temporaryFolder();
  const root = temporary.path;
  {
    await using wire = await WireBroker.start({ "log.dirs": [`${root}/a`, `${root}/b`] });
    await wire.createTopic("t", { "retention.bytes": "9223372036854775807" }, 3);
    for (const partition of [0, 1]) await wire.append("t", batchOf(["a", `${partition}`]), { partition });
    await (await producer(wire, "open")).produce("t", 0, ["never committed"]);
    await wire.append("t", batchOf(["b"]));
    await commit(wire, "g", 2);
    await wire.deleteTopic("t");
    assert.equal(await offsetOf(wire, "g"), -1);
    await wire.restart();
    assert.match(await ok(wire, "topics deleted"), /^t +3 /m);
    await ok(wire, "topics undelete t");
    await ok(wire, "topics clone t c");
    for (const topic of ["t", "c"]) {
      assert.deepEqual(await Array.fromAsync([0, 1, 2], (index) => valuesOf(wire, topic, index)), ["a,0,b", "a,1", ""]);
      assert.match(await ok(wire, `topics describe ${topic}`), /retention.bytes=9223372036854775807/);
    }
    assert.equal(await offsetOf(wire, "g"), 2);
    await fails(wire, "topics undelete t", /no deleted topic t is kept/);
    await ok(wire, "topics delete t c --purge --yes");
    assert.deepEqual(logsIn(root), []);
  }
});

Deno.test("topics undelete of a reused name requires --as or --replace, and works without hard links", async () => {
  const disk = new HookedDisk();
  disk.hook = (operation, path) =>
    operation === "link" ? Promise.reject(new DiskError("permission", operation, path)) : undefined;
  await using wire = await WireBroker.start({}, { disk });
  const ids = [];
  for (const [at, value] of ["first", "second", "third"].entries()) {
    if (at > 0) assert.match(await ok(wire, "topics delete t --yes"), /can be undeleted until/);
    ids.push(await wire.createTopic("t"));
    await wire.append("t", batchOf([value]));
    await commit(wire, "g", at);
  }
  await fails(wire, "topics undelete t", /choose one with --id/);
  await fails(wire, `topics undelete t --id ${ids[0]}`, /already exists: .*--as NAME.*--replace/);
  await fails(wire, `topics undelete t --id ${ids[0]} --as ../x`, /characters other than/);
  await ok(wire, `topics undelete t --id ${ids[0]} --replace --yes`);
  await ok(wire, `topics undelete t --id ${ids[2]} --as u`);
  assert.deepEqual([await valuesOf(wire, "t"), await valuesOf(wire, "u")], ["first", "third"]);
  assert.deepEqual([await offsetOf(wire, "g"), await offsetOf(wire, "g", "u")], [0, 2]);
  await fails(wire, "snapshots create", /hard links/);
});

Deno.test("topics restore --to-datetime picks the topic that had the name at that time", async () => {
  await using wire = await WireBroker.start();
  const append = (value: string) => wire.append("t", { timestamp: Date.now(), records: [{ value }] }).then(moment);
  await wire.createTopic("t");
  const times = { "a": await append("a"), "a,b": await append("b") };
  await wire.deleteTopic("t");
  await wire.createTopic("t");
  await append("recreated");
  await ok(wire, "snapshots create");
  await ok(wire, "topics undelete t --replace --yes");
  for (const [values, timeMs] of Object.entries(times)) {
    await ok(wire, `topics restore t --to-datetime ${new Date(timeMs).toISOString()} --execute`);
    assert.equal(await valuesOf(wire, "t"), values);
  }
});

Deno.test("A deleted topic's files are removed after delete.topic.retention.ms, also if that is 0", async () => {
  await using wire = await WireBroker.start();
  for (const retentionMs of [1, 0]) {
    await ok(wire, `configs alter --all-brokers --set delete.topic.retention.ms=${retentionMs} --yes`);
    await wire.createTopic("t");
    await wire.append("t", batchOf(["a"]));
    await wire.deleteTopic("t");
    if (retentionMs > 0) await wire.restart();
    await until(() => readdirSync(`${wire.folder}/.deleted`).length === 0, "the files to go");
  }
});

Deno.test("Low free space purges the oldest deleted topic before Produce is rejected", async () => {
  let isShort = () => false;
  const disk = { ...realDisk, space: () => Promise.resolve({ totalBytes: 1e9, freeBytes: isShort() ? 1e8 : 9e8 }) };
  await using wire = await WireBroker.start({}, { disk });
  for (const topic of ["t", "older", "newer"]) await wire.createTopic(topic);
  for (const topic of ["older", "newer"]) await wire.deleteTopic(topic).then(moment);
  isShort = () => readdirSync(`${wire.folder}/.deleted`).some((name) => name.startsWith("older"));
  await until(() => wire.append("t", batchOf(["accepted"])).then(() => !isShort()), "room");
  await ok(wire, "topics undelete newer");
});

Deno.test("ENOSPC from a disk quota purges only as many deleted topics as necessary", async () => {
  const disk = new HookedDisk();
  await using wire = await WireBroker.start({}, { disk });
  for (const topic of ["older", "newer"]) {
    await wire.createTopic(topic).then(() => wire.deleteTopic(topic)).then(moment);
  }
  await wire.createTopic("t");
  await wire.opened("t");
  disk.hook = (operation, path) => {
    const isFull = operation === "write" && !path.includes("__cluster") &&
      readdirSync(`${wire.folder}/.deleted`).length > 1;
    if (isFull) throw new DiskError("no-space", operation, path);
  };
  await until(async () => (await wire.produce("t", batchOf(["a"]))).errorCode === 0, "room");
  disk.hook = () => {};
  await ok(wire, "topics undelete newer");
});

Deno.test("topics clone hard-links large segments, and the clone is independent of its source", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const large = "x".repeat(600_000);
  for (const value of [large, large]) await wire.append("t", batchOf([value]));
  for (const group of ["g", "other"]) await commit(wire, group, 1);
  await ok(wire, "snapshots create before --topics t*");
  await wire.append("t", batchOf(["a"]));
  await ok(wire, "topics clone t c --groups g");
  const inodeOf = (topic: string) =>
    Deno.statSync(`${wire.folder}/${topic}/${logsIn(`${wire.folder}/${topic}`).sort()[0]}`).ino;
  assert.equal(inodeOf("c"), inodeOf("t"));
  for (const topic of ["t", "c"]) assert.equal(await wire.append(topic, batchOf([topic])), 3);
  assert.deepEqual([await offsetOf(wire, "g", "c"), await offsetOf(wire, "other", "c")], [1, -1]);
  assert.match(await ok(wire, "topics delete t --purge --yes"), /snapshots may still have the records/);
  await ok(wire, "topics restore t --snapshot before --execute");
  await fails(wire, "snapshots create before", /already exists/);
  await fails(wire, "snapshots create --topics nothing", /does not exist/);
  await fails(wire, "topics clone c d --snapshot before", /has no topic c/);
  await fails(wire, "snapshots delete .. --yes", /there is no snapshot/);
  await ok(wire, "snapshots delete before --yes");
  assert.deepEqual(readdirSync(`${wire.folder}/${SNAPSHOTS_FOLDER}`), []);
  await wire.restart();
  const values = await Array.fromAsync(
    ["t", "c"],
    async (topic) => (await valuesOf(wire, topic)).replaceAll(large, "x"),
  );
  assert.deepEqual(values, ["x,x", "x,x,a,c"]);
});

Deno.test("topics restore --to-datetime has a dry run, truncates inside a batch, and can be undone", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  const timeMs = Date.now() - 60_000;
  await wire.append("t", batchOf(["a"], { timestamp: timeMs - 5 }));
  const records = ["b", "c", "bad"].map((value, at) => ({ value, timestamp: timeMs - 1 + at }));
  await wire.append("t", buildBatch({ records, compression: Compression.gzip }));
  await wire.append("t", batchOf(["worse"]));
  await commit(wire, "behind", 1);
  await commit(wire, "g", 5);
  const beat = { groupId: "g", memberId: "m", rebalanceTimeoutMs: 1, subscribedTopicNames: ["t"], topicPartitions: [] };
  await new LooseClient(wire.client).call("ConsumerGroupHeartbeat", beat);
  const restore = `topics restore t --to-datetime ${new Date(timeMs).toISOString()}`;
  assert.match(
    await ok(wire, restore),
    /0 +5 +0 +3\n.*\ng +0 +3\n.*Stop these groups first: "g".*Nothing was changed/s,
  );
  await fails(wire, `${restore} --execute`, /stop these groups first: "g"/);
  await new LooseClient(wire.client).call("ConsumerGroupHeartbeat", { ...beat, memberEpoch: -1 });
  await ok(wire, `${restore} --execute`);
  assert.deepEqual([await offsetOf(wire, "behind"), await offsetOf(wire, "g")], [1, 3]);
  assert.equal(await wire.append("t", batchOf(["d"])), 3);
  await wire.restart();
  assert.equal(await valuesOf(wire, "t"), "a,b,c,d");
  const [{ id }] = await json(wire, "snapshots list");
  await ok(wire, `topics restore t --snapshot ${id} --execute`);
  assert.deepEqual([await valuesOf(wire, "t"), await offsetOf(wire, "g")], ["a,b,c,bad,worse", 5]);
});

Deno.test("topics clone --to-datetime has exactly the transactions committed by then, whatever their timestamps", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t", { "segment.bytes": "200" }, 2);
  let skewMs = 0;
  const client = await producer(wire, "id", {
    ...steadyClock,
    wallMs: () => Math.floor(steadyClock.wallMs()) + skewMs,
  });
  const write = async (value: string, skews = [0, 0]) => {
    for (const partition of [0, 1]) {
      skewMs = skews[partition];
      await until(async () => await client.produce("t", partition, [value]) === 0, "the previous transaction");
    }
  };
  await write("aborted");
  await client.end(false);
  await write("early", [0, 600_000]);
  await client.end(true);
  for (let i = 0; i < 4; i++) await write("late");
  const timeMs = await moment();
  await client.end(true);
  await ok(wire, `topics clone t c --to-datetime @${timeMs}`);
  for (const partition of [0, 1]) {
    await wire.append("c", batchOf(["next"]), { partition });
    assert.equal(await valuesOf(wire, "c", partition), "early,next");
  }
});

Deno.test("A restore to a time whose records were deleted names the snapshot that has them", async () => {
  await using wire = await WireBroker.start();
  await wire.createTopic("t");
  await wire.append("t", batchOf(["a"]));
  const { id } = await json(wire, "snapshots create");
  await wire.append("t", batchOf(["b"]));
  const restore = `topics restore t --to-datetime @${await moment()}`;
  await wire.append("t", batchOf(["later"]));
  await wire.deleteRecords("t", 1);
  assert.match(await ok(wire, restore), new RegExp(`Snapshot ${id} still has some`));
  for (const offset of [2, 3]) {
    await wire.deleteRecords("t", offset);
    await fails(wire, `${restore} --execute`, new RegExp(`have been deleted: use --snapshot ${id}`));
  }
  await ok(wire, `${restore} --snapshot ${id} --execute`);
  assert.equal(await valuesOf(wire, "t"), "a");
});

Deno.test("--to-datetime on a compacted topic requires a snapshot that still has the old values", async () => {
  await using wire = await WireBroker.start({ "log.cleaner.backoff.ms": 20 });
  await wire.createTopic("t", {
    "cleanup.policy": "compact",
    "segment.bytes": "100",
    "min.cleanable.dirty.ratio": "0",
  });
  const put = (value: string) => wire.append("t", { records: [{ key: "k", value }] });
  await put("old");
  const timeMs = await moment();
  await ok(wire, "snapshots create s");
  for (const value of ["new", "newer"]) await put(value);
  await until(async () => await valuesOf(wire, "t") === "new,newer", "compaction");
  await ok(wire, `topics clone t c --to-datetime @${timeMs}`);
  assert.equal(await valuesOf(wire, "c"), "old");
  await ok(wire, "snapshots delete s --yes");
  await fails(wire, `topics restore t --to-datetime @${timeMs}`, /compaction may have removed/);
});

Deno.test("snapshots schedule takes and expires snapshots, but keeps manual ones", async () => {
  await using wire = await WireBroker.start();
  await ok(wire, "snapshots create mine");
  assert.equal(
    await ok(wire, "snapshots schedule --every 1s --keep 1"),
    "a snapshot of the whole cluster every 1s, keeping 1\n",
  );
  const seen = new Set<string>();
  await until(async () => {
    const all: { id: string; kind: string }[] = await json(wire, "snapshots list");
    for (const { id } of all) seen.add(id);
    return seen.size > 2 && all.map(({ kind }) => kind).join() === "manual,scheduled";
  }, "a second scheduled snapshot");
  assert.match(await ok(wire, "snapshots schedule --off"), /no snapshots/);
});

Deno.test("An undelete renames only the offsets of groups that the caller may read, and jobs are audited", async () => {
  const { logged, logger } = loggedLines();
  const listeners = ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"];
  await using wire = await WireBroker.start(
    { ...plainUsers("alice"), listeners, "audit.log.level": "all" },
    { logger },
  );
  await wire.createTopic("t");
  await wire.append("t", { records: [{ value: "a" }] });
  for (const group of ["own", "other"]) {
    await commit(wire, group, 1);
    await new Queue(() => wire.client, "t", `${group}-queue`).begin(1);
  }
  using alice = await LooseClient.connect(wire.broker.listeners[1].port, "alice");
  const root = new LooseClient(wire.client);
  await root.grant({ name: "*", operation: "All" }, { type: "cluster", operation: "Alter" });
  await root.grant({ type: "group", name: "own", patternType: "prefix" });
  const undeleteAs = async (newName: string) => {
    await wire.deleteTopic("t");
    const [{ topicId }] = await operate(root.raw, "ListDeletedTopics");
    const { leftGroupCount } = await operate(alice.raw, "UndeleteTopic", { topic: "t", topicId, newName });
    const positionsOf = async (group: string) => {
      const queue = new Queue(() => wire.client, newName, `${group}-queue`);
      await until(async () => await queue.position() !== null, "the share group's position");
      return [await offsetOf(wire, group, newName), (await queue.position())![0]];
    };
    return [leftGroupCount, await positionsOf("own"), await positionsOf("other")];
  };
  assert.deepEqual(await undeleteAs("t"), [0, [1, 1], [1, 1]]);
  await operate(alice.raw, "CloneTopic", { topic: "t", newName: "mine" });
  assert.deepEqual(await undeleteAs("u"), [2, [1, 1], [-1, -1]]);
  await operate(alice.raw, "CreateSnapshot", { name: null, topics: null });
  const changes = logged.filter((line) =>
    line.principal === "User:alice" && /^(topic|snapshot)/.test(String(line.message))
  );
  assert.deepEqual(changes.map(({ message }) => message), [
    "topic undeleted",
    "topic cloned",
    "topic undeleted",
    "snapshot created",
  ]);
});

Deno.test("A job that fails on a partition does not name a topic that the caller may not describe", async () => {
  const listeners = ["PLAINTEXT://127.0.0.1:0", "SASL_PLAINTEXT://127.0.0.1:0"];
  await using wire = await WireBroker.start({ ...plainUsers("alice"), listeners });
  await wire.createTopic("secret");
  await wire.append("secret", { records: [{ value: "a" }] });
  await ok(wire, "snapshots create");
  for (const path of pathsIn(`${wire.folder}/secret`, /\.log$/)) Deno.removeSync(path);
  using alice = await LooseClient.connect(wire.broker.listeners[1].port, "alice");
  const root = new LooseClient(wire.client);
  await root.grant({ type: "cluster", operation: "Alter" });
  const order = { name: null, topics: null };
  await assert.rejects(operate(alice.raw, "CreateSnapshot", order), /…\/0/);
  await assert.rejects(operate(root.raw, "CreateSnapshot", order), /secret\/0/);
});
