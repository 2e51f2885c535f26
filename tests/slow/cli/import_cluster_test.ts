/** `kaas import-kafka --from`, with another kaas as the source. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync } from "node:fs";
import { leaderEpoch, producerId } from "../../../lib/protocol/records/batch.ts";
import { archived, assertRefused, pathsIn, valuesOf, write } from "../../support/backup/support.ts";
import { batchesOf, batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import {
  assertSameTopics,
  clientAt,
  contentOf,
  groupOffsetsAt,
  topicsAt,
} from "../../support/clients/cluster_content.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { commitOffset, succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { run } from "../../support/processes/command_line.ts";
import {
  assertImportFails,
  type Ends,
  imported,
  ImportProcess,
  keepDoing,
  tryImport,
} from "../../support/processes/import_process.ts";
import { importTest, secured } from "../../support/processes/import_world.ts";
import { mayMount, mountImage } from "../../support/volumes/small_volume.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

/** Leaves a copy of the source's present records, and publishes nothing. */
async function followUntilUpToDate(ends: Ends, partitions: number): Promise<string> {
  await using follower = new ImportProcess(ends);
  await follower.untilUpToDate(partitions);
  assert.equal(await follower.stop(), 0, follower.err);
  return follower.err;
}

const copyFiles = (folder: string, pattern = /./) => pathsIn(`${folder}/.import@kaas`, pattern);

importTest("import-kafka adds topics to a running cluster, with group offsets, configs and transactions", {
  source: { "log.retention.hours": 2000, "message.max.bytes": 2_000_000 },
  target: { "log.retention.ms": 1000 },
}, async ({ source, target, ends, assertSame }) => {
  await target.createTopic("own", { "retention.ms": "-1" });
  await write(target, "own", "o");
  await source.createTopic("plain", { "segment.bytes": "200000" }, 2);
  for (const compression of [0, 1, 2, 3, 4] as const) {
    await source.append(
      "plain",
      { compression, records: [{ value: "a" }, { key: "k", value: "b" }] },
      { partition: 1 },
    );
  }
  await write(source, "plain", "abcdefghijklmnop", 30_000);
  await source.deleteRecords("plain", 7);
  for (const name of ["empty", "emptied", "paid"]) await source.createTopic(name);
  await write(source, "emptied", "ab");
  await source.deleteRecords("emptied", -1);
  const payer = await transactionalAt(source, "payer");
  for (const outcome of ["committed", "aborted", "committed"]) {
    await succeeds(() => payer.produce("paid", 0, [outcome]));
    await succeeds(() => payer.end(outcome === "committed"));
  }
  await commitOffset(source, "reader", "plain", 9);

  await assertImportFails(/Problem: nothing is published in /, ends, "--verify");
  const dry = JSON.parse(await imported(ends, "--dry-run --json"));
  assert.deepEqual(dry.topics.map(({ topic }: { topic: string }) => topic), ["emptied", "empty", "paid", "plain"]);
  assert.ok(dry.topics[3].bytes > 9 * 30_000 && dry.groups === 1);
  assert.ok(!existsSync(`${target.folder}/.import@kaas`));

  assert.match(await imported(ends), /Imported 4 topics and the offsets of 1 group[^]*serves the topics now/);
  await assertSame("plain", "empty", "emptied", "paid");
  assert.deepEqual(await groupOffsetsAt(target.port), ["reader plain/0 9 m"]);
  assert.deepEqual((await admin("topics describe plain", target))[0].configs, {
    "cleanup.policy": "delete",
    "max.message.bytes": "2000000",
    "retention.bytes": "-1",
    "retention.ms": String(2000 * 3_600_000),
    "segment.bytes": "200000",
  });
  assert.deepEqual(await valuesOf(target, "own"), ["o"]);
  assert.equal(await target.append("emptied", batchOf(["c"])), 2);
  assert.deepEqual(copyFiles(target.folder, /^(?!.*published-)/), []);
  assert.match(
    await imported(ends, "--verify"),
    /Published before: emptied, empty, paid, plain[^]*offsets of plain: 0:16 1:10[^]*kaas has all records/,
  );
  await target.restart(async () => {
    for (const key of ["plain/0", "plain/1", "paid/0"]) {
      const { code, out } = await run(["inspect-partition", key, "--verify", "--data", target.folder]);
      assert.equal(code, 0, out);
    }
  });
});

importTest("import-kafka adds topics in several runs to an empty or a stopped data folder", {}, async (world) => {
  const { source, target, ends, assertSame } = world;
  for (const name of ["a", "b", "c"]) {
    await source.createTopic(name);
    await write(source, name, "xyz");
    await commitOffset(source, "g", name, 2);
  }
  await target.restart(async () => {
    await Deno.remove(target.folder, { recursive: true });
    assert.match(await imported(ends, "--topics a"), /start kaas/);
    await imported(ends, "--topics b*");
  });
  assert.deepEqual(await topicsAt(target.port), ["a", "b"]);
  await commitOffset(target, "g", "a", 3);
  await target.restart(async () => void await imported(ends));
  await assertSame("a", "b", "c");
  assert.deepEqual(await groupOffsetsAt(target.port), ["g a/0 3 m", "g b/0 2 m", "g c/0 2 m"]);
});

importTest(
  "import-kafka --force aborts an open transaction, and imported producer IDs and epochs do not collide",
  {},
  async (world) => {
    const { source, target, ends } = world;
    await source.createTopic("t");
    for (let restarts = 0; restarts < 3; restarts++) await source.restart();
    const theirs = await transactionalAt(source, "x");
    await succeeds(() => theirs.produce("t", 0, ["committed"]));
    await succeeds(() => theirs.end(true));
    await succeeds(() => theirs.produce("t", 0, ["open"]));
    assert.match(await imported(ends, "--force"), /t: aborted 1 open transaction, of the transactional ID x/);

    // Without the snapshot, the broker learns the producers from the batches.
    await target.restart(() => Deno.remove(`${target.folder}/t/0/producer-state.snapshot`));
    await target.opened("t");
    const { producerId: sameId, producerEpoch } = theirs.identity;
    assert.equal(await target.append("t", batchOf(["own"], { producerId: sameId, producerEpoch, baseSequence: 0 })), 4);
    const [{ batches, committed }] = await contentOf(target.port, "t");
    assert.deepEqual(committed.map((line) => line.split("=")[1]), ["committed", "own"]);
    assert.ok(batches.slice(0, -1).every((batch) => producerId(batch) < 2 ** 39));
    using client = clientAt(source.port);
    assert.ok(leaderEpoch(batches.at(-1)!) > (await client.metadata(["t"])).topics[0].partitions[0].leaderEpoch);
  },
);

importTest(
  "A cut-over fails while clients produce or commit at the source, and a later run reports late records",
  {},
  async (world) => {
    const { source, target, ends, assertSame } = world;
    for (const name of ["busy", "read", "quiet"]) await source.createTopic(name);
    const payer = await transactionalAt(source, "payer");
    {
      await using _clients = keepDoing(async (count) => {
        await succeeds(() => payer.produce("busy", 0, ["v"]));
        await succeeds(() => payer.end(true));
        await commitOffset(source, "billing", "read", count);
      });
      const reasons = /busy is still being written, by the transactional ID payer\n +- the group billing still commits/;
      await assertImportFails(reasons, ends);
      assert.deepEqual(await topicsAt(target.port), []);
      await imported(ends, "--topics quiet");
    }
    await imported(ends);
    await assertSame("busy", "read", "quiet");
    assert.deepEqual(await groupOffsetsAt(target.port), await groupOffsetsAt(source.port));
    await write(source, "quiet", "ab");
    await assertImportFails(/quiet\/0 has grown at the source since its cut-over: kaas lacks offsets 0 to 1/, ends);
  },
);

importTest("A group with members at the source blocks a cut-over only while it has lag", {}, async (world) => {
  const { source, ends } = world;
  await source.createTopic("t");
  await write(source, "t", "ab");
  const member = new LooseClient(await source.connect());
  const joining = { groupId: "g", memberId: "m", memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] };
  const nothing = { instanceId: null, rackId: null, serverAssignor: null, subscribedTopicRegex: null };
  const joined = await member.call("ConsumerGroupHeartbeat", { ...joining, ...nothing, subscribedTopicNames: ["t"] });
  // At first, the group has no offset.
  for (const committedOffset of [1, 2]) {
    await assertImportFails(/the group g has members and records left to read \(.* at 127\.0\.0\.1\)/, ends);
    const topics = [{ name: "t", partitions: [{ committedOffset }] }];
    await member.call("OffsetCommit", {
      groupId: "g",
      memberId: "m",
      generationIdOrMemberEpoch: joined.memberEpoch,
      topics,
    }, 9);
  }
  assert.match(await imported(ends), /The group g has members at the source/);
});

importTest("import-kafka --follow tracks topic changes, and hands topics over to a cut-over", {}, async (world) => {
  const { source, target, ends, cleanup, assertSame } = world;
  for (const name of ["grown", "trimmed", "again", "gone"]) {
    await source.createTopic(name, { "segment.bytes": "100" });
    await write(source, name, "abc");
  }
  const follower = cleanup.use(new ImportProcess(ends));
  await follower.untilUpToDate(4);
  assert.deepEqual(await topicsAt(target.port), []);

  await new LooseClient(source.client).call("CreatePartitions", {
    topics: [{ name: "grown", count: 2, assignments: null }],
    timeoutMs: 30_000,
  });
  await source.append("grown", batchOf(["second"]), { partition: 1 });
  await source.deleteRecords("trimmed", 2);
  for (const name of ["again", "gone"]) await source.deleteTopic(name);
  for (const name of ["again", "new"]) {
    await source.createTopic(name);
    await write(source, name, "wxyz");
  }
  await source.restart(() => follower.until("the source to be missed", ({ problems }) => problems.length > 0));
  await write(source, "new", "z");
  await follower.untilUpToDate(5);
  assert.match(follower.err, /again: the topic was deleted and created again/);
  assert.match(follower.err, /gone: the source no longer lists the topic/);
  await until(() => copyFiles(target.folder, /trimmed.*\.log$/).length === 1, "trimmed segments to be removed");

  // A cut-over that fails gives the topic back.
  {
    await using _writer = keepDoing(() => write(source, "new", "n"));
    await assertImportFails(/new is still being written, by a producer without idempotence/, ends, "--topics new");
  }
  await write(source, "new", "z");
  await follower.untilUpToDate(5);
  await imported(ends, "--topics new,again");
  await write(source, "grown", "d");
  await follower.untilUpToDate(3);
  assert.match(await imported(ends), /Not imported: gone, which the source no longer lists/);
  await assertSame("grown", "trimmed", "again", "new");
  assert.match((await run(["import-kafka", "--discard", "--data", target.folder])).out, /copies of 1 topic/);
  assert.deepEqual(copyFiles(target.folder, /\.log$/), []);
});

importTest("A resumed import drops records that the source has lost or deleted meanwhile", {}, async (world) => {
  const { source, ends, cleanup, assertSame } = world;
  const earlier = cleanup.use(temporaryFolder());
  const topics = ["shorter", "same", "longer", "overtaken"];
  for (const name of topics) await source.createTopic(name);
  for (const name of topics) await write(source, name, "a");
  await source.restart(() => Promise.resolve(cpSync(source.folder, earlier.path, { recursive: true })));
  for (const name of topics.slice(0, 3)) await write(source, name, "bc");
  await followUntilUpToDate(ends, 4);

  // The source comes back from a snapshot of its disk, so even its leader epochs repeat.
  await source.restart(async () => {
    await Deno.remove(source.folder, { recursive: true });
    cpSync(earlier.path, source.folder, { recursive: true });
  });
  for (const [at, letters] of ["x", "xy", "xyz", "xyz"].entries()) await write(source, topics[at], letters);
  await source.deleteRecords("overtaken", 3);
  const said = await imported(ends);
  for (const name of topics.slice(0, 3)) {
    assert.match(said, new RegExp(`${name}/0: the source no longer has the records`));
  }
  assert.match(said, /overtaken\/0: the source has deleted offsets 1 to 2 before they were copied/);
  await assertSame(...topics);
});

importTest("A resumed import is correct if any copied file is missing, corrupt, short or stale", {}, async (world) => {
  const { source, target, ends, cleanup, assertSame } = world;
  const stale = cleanup.use(temporaryFolder());
  const whole = cleanup.use(temporaryFolder());
  await source.createTopic("t", { "segment.bytes": "100000" });
  const payer = await transactionalAt(source, "payer");
  const folder = `${target.folder}/.import@kaas/topics/t`;
  const fill = async () => {
    for (const commits of [false, true, false]) {
      await succeeds(() => payer.produce("t", 0, ["v".repeat(40_000)]));
      await succeeds(() => payer.end(commits));
    }
  };
  {
    await using follower = new ImportProcess(ends);
    await fill();
    await follower.untilUpToDate(1);
    await until(() => copyFiles(target.folder, /\.txnindex$/).length === 2, "a checkpoint");
    await follower.untilUpToDate(1);
    cpSync(folder, stale.path, { recursive: true, filter: (path) => !/\.(tmp)$|\.owner/.test(path) });
    await fill();
    await follower.untilUpToDate(1);
    assert.equal(await follower.stop(), 0);
  }
  cpSync(folder, whole.path, { recursive: true });
  const harms = {
    missing: (path: string) => Deno.removeSync(path),
    flipped(path: string) {
      const bytes = Deno.readFileSync(path);
      Deno.writeFileSync(path, bytes.with(bytes.length >> 1, bytes[bytes.length >> 1] ^ 0x10));
    },
    short: (path: string) => Deno.truncateSync(path, Deno.statSync(path).size >> 1),
    stale(path: string) {
      const former = path.replace(folder, stale.path);
      if (existsSync(former)) Deno.copyFileSync(former, path);
    },
  };
  const paths = pathsIn(folder, /./);
  assert.deepEqual(
    new Set(paths.map((path) => path.split(".").at(-1))),
    new Set(["json", "log", "index", "timeindex", "txnindex"]),
  );
  const times = (await contentOf(source.port, "t"))[0].committed.map((line) => Number(line.split(" ")[1]));
  for (const path of paths) {
    for (const [name, harm] of Object.entries(harms)) {
      await Deno.remove(folder, { recursive: true });
      cpSync(whole.path, folder, { recursive: true });
      harm(path);
      try {
        await imported(ends, "--sample");
        await assertSame("t");
        for (const time of times) {
          assert.equal((await target.listOffset("t", time)).offset, (await source.listOffset("t", time)).offset);
        }
      } catch (cause) {
        throw new Error(`${path} ${name}`, { cause });
      }
      await target.deleteTopic("t");
    }
  }
});

importTest(
  "import-kafka fails on a corrupt batch, an unreachable source or a colliding topic name",
  {},
  async (world) => {
    const { source, target, ends, cleanup, assertSame } = world;
    await source.createTopic("t");
    await write(source, "t", "abc", 1000);
    await source.restart();
    const [segment] = pathsIn(`${source.folder}/t/0`, /\.log$/);
    const intact = Deno.readFileSync(segment);
    Deno.writeFileSync(segment, intact.with(2500, 0));
    await assertImportFails(/t\/0: the source (has a damaged batch at offset 2|answers CORRUPT)[^]*is kept/, ends);
    await source.restart(async () => {
      await assertImportFails(/cannot reach 127\.0\.0\.1.*is the source running/, ends);
      Deno.writeFileSync(segment, intact);
    });
    const [{ copiedBytes }] = JSON.parse(await imported(ends, "--dry-run --json")).topics;
    assert.equal(copiedBytes, 2 * batchesOf(intact)[0].length);

    const other = cleanup.use(await WireBroker.start());
    await other.createTopic("t");
    await assertImportFails(/t: its copy is from the cluster/, { ...ends, port: other.port });
    await assertImportFails(/nope: the source has no such topic/, ends, "--topics t,nope");
    await source.createTopic("a.b");
    await target.createTopic("a_b");
    await assertImportFails(/a\.b: kaas already has a topic a_b/, ends);
    assert.deepEqual(await topicsAt(target.port), ["a_b"]);
    await imported(ends, "--exclude a.b");
    await assertSame("t");
  },
);

importTest("import-kafka names each permission that it lacks, and adds ACLs and quotas without replacing any", {
  source: secured,
  target: secured,
}, async ({ source, target, assertSame }) => {
  for (const name of ["t", "u"]) await source.createTopic(name);
  await write(source, "t", "ab");
  await commitOffset(source, "g", "t", 1);
  const atSource = new LooseClient(source.client);
  const atTarget = new LooseClient(target.client);
  await atSource.grant({ principal: "User:bob", name: "u" }, { principal: "User:bob", name: "t", permission: "Deny" });
  await atTarget.grant({ principal: "User:carol", name: "v" });
  await admin("quotas alter --user bob --set producer_byte_rate=1000 --set consumer_byte_rate=2000", source);
  await admin("quotas alter --user bob --set producer_byte_rate=5", target);
  await Deno.writeTextFile(`${source.folder}/.password`, "secret");
  await admin(`users create dave --password-file ${source.folder}/.password`, source);

  const ends = { port: source.broker.listeners[1].port, folder: target.folder };
  const asAlice = [ends, "--exclude u --username alice --sasl-mechanism PLAIN", {
    KAAS_CLIENT_PASSWORD: "secret",
  }] as const;
  await assertImportFails(/t: this user lacks the right Describe/, ends, `${asAlice[1]} --topics t`, asAlice[2]);
  await assertImportFails(/cannot authenticate/, ends, asAlice[1], { KAAS_CLIENT_PASSWORD: "wrong" });
  const steps = [
    [/shows this user no topic/, { operation: "Describe" }],
    [/t\/0: this user lacks the right Read/, { operation: "Read" }],
    [/t: this user lacks the right DescribeConfigs/, { operation: "DescribeConfigs" }],
    [/ACLs needs the right Describe on its cluster/, { type: "cluster", operation: "Describe" }],
    [/quotas needs the right DescribeConfigs/, { type: "cluster", operation: "DescribeConfigs" }],
    [/lacks the right Describe on the group g/, { type: "group", name: "g", operation: "Describe" }],
  ] as const;
  for (const [message, acl] of steps) {
    await assertImportFails(message, ...asAlice);
    await assertImportFails(message, ends, `${asAlice[1]} --dry-run`, asAlice[2]);
    if (acl.operation === "Describe" && "type" in acl && acl.type === "cluster") {
      await assertImportFails(/may hide groups/, ends, `${asAlice[1]} --no-acls --no-quotas`, asAlice[2]);
    }
    await atSource.grant(acl);
  }
  await assertImportFails(
    /u: this user lacks the right Describe/,
    ends,
    "--username alice --sasl-mechanism PLAIN",
    asAlice[2],
  );
  // The test's own clients are anonymous super users of kaas. That is the only problem left.
  await assertImportFails(/them all.*:\n.*ANONYMOUS is a super user\n$/, ...asAlice);
  const said = await imported(ends, `${asAlice[1]} --force`, asAlice[2]);
  assert.match(said, /kaas quotas alter --user bob --set producer_byte_rate=1000/);
  assert.match(said, /the passwords of dave[^]*Added 8 ACLs and 1 quota/);
  await assertSame("t");
  const acls: { principal: string; name: string }[] = await admin("acls list", target);
  assert.deepEqual(
    acls.filter(({ principal }) => principal !== "User:alice").map((one) => one.principal + one.name).sort(),
    [
      "User:bobt",
      "User:bobu",
      "User:carolv",
    ],
  );
  assert.deepEqual((await admin("quotas list", target)).map(({ value }: { value: number }) => value), [2000, 5]);
});

importTest("import-kafka --sample --since copies recent records while producers write", {}, async (world) => {
  const { source, target, ends } = world;
  const hourAgo = (hours: number) => Date.now() - hours * 3_600_000;
  for (const name of ["t", "old", "other"]) await source.createTopic(name);
  for (const hours of [5, 4, 1]) await source.append("t", batchOf([`${hours}h`], { timestamp: hourAgo(hours) }));
  await source.append("old", batchOf(["5h"], { timestamp: hourAgo(5) }));
  await commitOffset(source, "g", "t", 1);
  await admin("quotas alter --user bob --set producer_byte_rate=1000", source);
  {
    await using follower = new ImportProcess(ends, "--follow --json --topics t --since 2h");
    await follower.untilUpToDate(1);
    await follower.stop();
  }
  await assertImportFails(/t: its copy begins at .*; give that to --since/, ends);
  await using _writer = keepDoing(() => write(source, "t", "n"));
  await imported(ends, "--sample --topics t,old --since 2h");
  assert.deepEqual(await topicsAt(target.port), ["old", "t"]);
  const [{ startOffset, committed }] = await contentOf(target.port, "t");
  const [old] = await contentOf(target.port, "old");
  assert.deepEqual([startOffset, old.startOffset, old.endOffset], [2, 1, 1]);
  assert.match(committed[0], /^2 .*=1h$/);
  assert.deepEqual(await groupOffsetsAt(target.port), ["g t/0 2 m"]);
  assert.deepEqual(await admin("quotas list", target), []);
});

importTest("An import rejects another topic with an imported topic's name", {}, async ({ source, ends, cleanup }) => {
  await source.createTopic("t");
  await write(source, "t", "abc");
  await imported(ends);
  await source.deleteTopic("t");
  const other = cleanup.use(await WireBroker.start());
  for (const [broker, message] of [[source, /t: .* created again/], [other, /t: .* from the cluster/]] as const) {
    await broker.createTopic("t");
    await write(broker, "t", "x");
    await assertImportFails(message, { ...ends, port: broker.port });
  }
});

importTest("A full import fails for a topic that was imported with --sample", {}, async ({ source, ends }) => {
  for (const name of ["recent", "early"]) await source.createTopic(name);
  await imported(ends, "--sample --topics recent --since 2h");
  await imported(ends, "--sample --topics early");
  await assertImportFails(/early: kaas has only a sample/, ends, "--topics early --force");
  await write(source, "early", "ab");
  await imported(ends, "--sample --topics recent,early --since 2h");
  await assertImportFails(/recent: kaas already has the topic, but only from/, ends, "--topics recent");
  await assertImportFails(/early: kaas has only a sample/, ends, "--topics early --dry-run");
});

importTest("An import without new topics adds no ACL or quota", { source: secured, target: secured }, async (world) => {
  const { source, target, ends } = world;
  await source.createTopic("t");
  await imported(ends);
  await new LooseClient(source.client).grant({ principal: "User:bob", name: "t" });
  await admin("quotas alter --user bob --set producer_byte_rate=1000", source);
  await imported(ends);
  assert.deepEqual([await admin("acls list", target), await admin("quotas list", target)], [[], []]);
});

importTest("import-kafka copies a damaged segment again, even after --follow appended to it", {}, async (world) => {
  const { source, target, ends, assertSame } = world;
  await source.createTopic("t");
  await write(source, "t", "ab");
  await using follower = new ImportProcess(ends);
  await follower.untilUpToDate(1);
  await follower.untilUpToDate(1);
  await Deno.truncate(copyFiles(target.folder, /\.log$/)[0], 10);
  await write(source, "t", "c");
  await follower.untilUpToDate(1);
  await follower.stop();
  assert.match(await imported(ends), /is missing or damaged; copying again/);
  await assertSame("t");
});

importTest("import-kafka --follow reserves the topic's name, and drops records that the source has compacted", {
  source: { "log.cleaner.backoff.ms": 100 },
  target: { "log.cleaner.backoff.ms": 100 },
}, async ({ source, target, ends, cleanup }) => {
  await source.createTopic("a.b", { "segment.bytes": "200000" });
  for (let count = 0; count < 20; count++) {
    await source.append("a.b", { records: [{ key: "k", value: String(count).padEnd(100_000) }] });
  }
  await admin("configs alter --topic a.b --set cleanup.policy=compact --set min.compaction.lag.ms=1h --yes", source);
  const follower = cleanup.use(new ImportProcess(ends));
  await follower.until("a whole copy", ({ copiedBytes }) => copiedBytes > 2e6);
  await until(() => copyFiles(target.folder, /\/copy\.json$/).length > 0, "a checkpoint");
  const early = { topics: [{ name: "a.b" }], allowAutoTopicCreation: true };
  await new LooseClient(target.client).call("Metadata", early, 9);
  await assertRefused(/a_b is being imported/, "topics create a_b", target);
  assert.deepEqual(await topicsAt(target.port), []);

  await admin("configs alter --topic a.b --delete min.compaction.lag.ms --yes", source);
  await until(() => copyFiles(target.folder, /\.log$/).length < 10, "the copy to shrink");
  await imported(ends);
  assert.match((await contentOf(target.port, "a.b"))[0].committed.at(-1)!, /^19 .*k=19/);

  // The last check does not take compaction in kaas for damage.
  await until(async () => {
    await target.append("a.b", { records: [{ key: "k", value: "new".padEnd(100_000) }] });
    return parseInt((await contentOf(target.port, "a.b"))[0].committed[0]) > 19;
  }, "compaction in kaas");
  await imported(ends, "--dry-run");
});

importTest("import-kafka obeys --rate-limit, and reports the lag and the remaining time", {}, async (world) => {
  const { source, ends, assertSame } = world;
  await source.createTopic("t");
  await write(source, "t", "x".repeat(100), 10_000);
  const startMs = performance.now();
  await using follower = new ImportProcess(ends, "--follow --json --rate-limit 20kB");
  await follower.until("an estimate", ({ lag, secondsLeft, fetchedBytes }) => {
    assert.ok(fetchedBytes <= 20 * (performance.now() - startMs + 1000));
    return lag !== null && lag > 0 && secondsLeft !== null && secondsLeft > 10;
  });
  await imported(ends);
  await assertSame("t");
});

importTest(
  "import-kafka --dry-run leaves no file, and fails on a read-only volume",
  { ignore: !await mayMount() },
  async ({ source, cleanup }) => {
    const volume = cleanup.use((await mountImage(128 << 20))!);
    const ends = { port: source.port, folder: `${volume.folder}/data` };
    await source.createTopic("t");
    const before = [...Deno.readDirSync(volume.folder)];
    await imported(ends, "--dry-run");
    assert.deepEqual([...Deno.readDirSync(volume.folder)], before);
    execFileSync("mount", ["-o", "remount,ro", "--target", volume.folder]);
    await assertImportFails(/Problem: cannot write to /, ends, "--dry-run");
  },
);

importTest("import-kafka stops before it uses the volume's reserve, and resumes once there is space", {
  ignore: !await mayMount(),
}, async ({ source, cleanup }) => {
  const volume = cleanup.use((await mountImage(128 << 20))!);
  const target = cleanup.use(await WireBroker.start({ "log.dir": volume.folder }));
  const ends = { port: source.port, folder: volume.folder };
  await source.createTopic("t");
  await write(source, "t", "x".repeat(40), 1_000_000);
  await Deno.writeFile(`${volume.folder}/large file`, new Uint8Array(50 << 20));
  await assertImportFails(/the volume has room for/, ends);
  await assertImportFails(/nearly full[^]*is kept/, ends, "--force");
  await target.createTopic("own");
  await write(target, "own", "o");
  assert.ok(JSON.parse((await tryImport(ends, "--dry-run --json")).out).topics[0].copiedBytes > 0);
  await Deno.remove(`${volume.folder}/large file`);
  await imported(ends);
  await assertSameTopics({ source: source.port, copy: target.port }, ["t"]);
});

Deno.test("An imported topic reaches the backup, with its groups' offsets", async () => {
  using store = temporaryFolder();
  using restored = temporaryFolder();
  await using source = await WireBroker.start();
  await using target = await WireBroker.start({ "backup.url": store.url });
  await source.createTopic("t", { "segment.bytes": "100" });
  await write(source, "t", "abc");
  await commitOffset(source, "g", "t", 2);
  await archived(target);
  await imported({ port: source.port, folder: target.folder });
  await archived(target);
  await admin(`restore ${store.url} --data ${restored.path} --drill`);
  await using drill = await WireBroker.start({ "log.dir": restored.path });
  await assertSameTopics({ source: source.port, copy: drill.port }, ["t"]);
  assert.deepEqual(await groupOffsetsAt(drill.port), ["g t/0 2 m"]);
});

Deno.test("import-kafka exits with 2 for conflicting or invalid flags", async () => {
  const lines = [
    ["", /name either/],
    ["folder --from a:1", /name either/],
    ["folder --follow", /--follow: only for an import with --from/],
    ["--from a:1 --unclean", /--unclean: only for an import from folders/],
    ["--from a:1 --follow --sample", /cannot be used with/],
    ["--from a:b", /--from: "a:b" is not accepted/],
    ["--from a:1 --since tomorrow", /--since/],
    ["--from a:1 --rate-limit fast", /Expected a size/],
  ] as const;
  for (const [line, message] of lines) {
    const { code, err } = await run(["import-kafka", ...line.split(" ").filter(Boolean)]);
    assert.match(err, message);
    assert.equal(code, 2);
  }
});

for (const isRunning of [true, false]) {
  importTest(`An import into a ${isRunning ? "running" : "stopped"} cluster lifts a limit that its records are past`, {
    source: { "log.retention.check.interval.ms": 3_600_000 },
  }, async ({ source, target, ends }) => {
    for (const [name, days] of Object.entries({ old: 30, fresh: 0 })) {
      await source.createTopic(name);
      await source.append(name, { timestamp: Date.now() - days * 86_400_000, records: [{ value: "v" }] });
    }
    const importIt = async () => assert.match(await imported(ends), /topics alter old --config retention.ms=604800000/);
    await (isRunning ? importIt() : target.restart(importIt));
    const described = await admin("topics describe fresh old", target);
    assert.deepEqual(described.map(({ configs }) => configs["retention.ms"]), ["604800000", "-1"]);
  });
}
