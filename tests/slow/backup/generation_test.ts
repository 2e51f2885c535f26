/** What a restore, clone or undelete does to transactions, IDs, epochs and retention. */

import assert from "node:assert/strict";
import { SharedProgress } from "../../../lib/backup/repository/progress.ts";
import { restoreCluster } from "../../../lib/backup/restore.ts";
import { StoreWork } from "../../../lib/backup/store_work.ts";
import { requirePoint } from "../../../lib/backup/verdict.ts";
import { systemRandom } from "../../../lib/base/clock.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { groupParticipant } from "../../../lib/cluster/membership/shard_layout.ts";
import { FULL_SIZES } from "../../../lib/config/memory_plan.ts";
import type { TransactionProtocol } from "../../../lib/coordinator/transactions/transaction.ts";
import { ZERO_UUID } from "../../../lib/protocol/schema.ts";
import { DiskError } from "../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { assertRefused } from "../../support/backup/support.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { batchOf, WireBroker } from "../../support/brokers/wire_broker.ts";
import { committedValues } from "../../support/clients/committed_values.ts";
import { LooseClient } from "../../support/clients/loose_client.ts";
import { TransactionalClient } from "../../support/clients/transactional_client.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const HOUR_MS = 3_600_000;

/** An object store, and the cluster that the clients reach at present. */
class Site extends AsyncDisposableStack {
  readonly store = this.use(temporaryFolder());
  wire!: WireBroker;

  static async open(...topics: string[]): Promise<Site> {
    const site = new Site();
    await site.serve(site.use(temporaryFolder()).path);
    for (const topic of topics) await site.wire.createTopic(topic);
    return site;
  }

  async serve(folder: string): Promise<void> {
    const settings = {
      "log.dir": folder,
      "backup.url": this.store.url,
      "backup.interval.ms": 0,
      "log.retention.hours": 24,
      "log.retention.check.interval.ms": 50,
    };
    this.wire = this.use(await WireBroker.start(settings));
  }

  admin(command: string) {
    return admin(command, this.wire);
  }

  call(...request: Parameters<LooseClient["call"]>) {
    return new LooseClient(this.wire.client).call(...request);
  }

  /** Returns the URL of the repository. */
  async backUp(): Promise<string> {
    await this.admin("backup run");
    return (await this.admin("backup status")).url;
  }

  async restore(url: string, { wallMs = Date.now(), isReadOnly = false } = {}): Promise<void> {
    const machine = { disk: realDisk, clock: { ...steadyClock, wallMs: () => wallMs }, random: systemRandom };
    const stores = new StoreWork(machine, { environment: {}, timeoutMs: 60_000, sizes: FULL_SIZES.stores });
    if (isReadOnly) stores.touch = stores.putJson = () => Promise.reject(new DiskError("permission", "write", url));
    const dataFolder = this.use(temporaryFolder()).path;
    const progress = new SharedProgress();
    const point = requirePoint(await stores.assess(url, { readBytes: 0 }, progress), false);
    const report = await restoreCluster({ ...machine, stores, point, dataFolder, progress });
    assert.equal(Boolean(report.generationProblem), isReadOnly);
    await this.serve(dataFolder);
  }

  async producer(id: string, protocol: TransactionProtocol): Promise<TransactionalClient> {
    const servers = { clock: steadyClock, topicIdOf: () => ZERO_UUID, at: () => this.wire.client };
    const client = new TransactionalClient(servers, id, protocol);
    await until(async () => await client.init() === 0, "a producer ID");
    return client;
  }

  /** Returns the committed values, once no transaction is open. */
  async valuesOf(topic: string): Promise<string> {
    const fetch = (offset: number) => this.wire.fetch(topic, offset, { isolationLevel: 1 });
    await until(async () => {
      const { errorCode, lastStableOffset, highWatermark } = await fetch(0);
      assert.notEqual(errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
      return errorCode === 0 && lastStableOffset === highWatermark;
    }, `the transactions in ${topic} to end`);
    return (await committedValues(fetch)).join();
  }

  async epochOf(name: string, index = 0): Promise<number> {
    await this.wire.opened(name, index);
    return (await this.call("Metadata", { topics: [{ name }] }, 9)).topics[0].partitions[index].leaderEpoch;
  }

  /** Resolves when retention has gone through all topics. */
  async retained(): Promise<void> {
    const topic = crypto.randomUUID();
    await this.wire.createTopic(topic, { "retention.ms": "1" });
    for (const end of [1, 2]) {
      await this.wire.append(topic, batchOf(["x"]));
      await until(async () => (await this.wire.listOffset(topic, -2)).offset === end, "retention");
    }
  }
}

async function send(client: TransactionalClient, value: string, ...topics: string[]): Promise<void> {
  for (const topic of topics) {
    if (client.protocol === 1) await until(async () => (await client.add(topic, [0]))[0] === 0, `${topic} to join`);
    await until(async () => await client.produce(topic, 0, [value]) === 0, `${value} in ${topic}`);
  }
}

/** Returns whether the commit succeeds. */
async function commits(client: TransactionalClient): Promise<boolean> {
  const { CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR } = ErrorCode;
  const transient: number[] = [CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR];
  let errorCode = 0;
  await until(async () => !transient.includes(errorCode = await client.end(true)), "the coordinator");
  return errorCode === 0;
}

for (const protocol of [1, 2] as const) {
  Deno.test(`Transactions v${protocol}: a restore aborts open transactions, and fences earlier producers`, async () => {
    await using site = await Site.open("t");
    const open = await site.producer("open", protocol);
    await site.producer("x", protocol);
    await send(open, "debit", "t");
    const url = await site.backUp();
    await send(open, "credit", "t");
    const older = await site.producer("x", protocol);
    await site.restore(url);
    assert.equal(await commits(open), false);
    assert.equal(await site.valuesOf("t"), "");
    const newer = await site.producer("x", protocol);
    assert.notEqual(await older.produce("t", 0, ["older"]), 0);
    assert.notEqual(await older.init({ again: true }), 0);
    await send(newer, "newer", "t");
    assert.ok(await commits(newer));
    assert.equal(await site.valuesOf("t"), "newer");
  });

  Deno.test(`Transactions v${protocol}: EndTxn cannot commit after a topic was restored or undeleted`, async () => {
    await using site = await Site.open("t", "u");
    await site.admin("snapshots create s");
    await site.backUp();
    const bystander = await site.producer("bystander", protocol);
    await send(bystander, "whole", "u");
    for (
      const commands of [
        ["topics delete t --yes", "topics undelete t"],
        ["topics restore t --snapshot s --execute"],
        ["topics undelete t --replace --yes"],
        ["topics delete t --yes --purge", "topics restore t --from backup --execute"],
        ["topics delete t --yes", "topics undelete t --as other"],
      ]
    ) {
      const client = await site.producer("id", protocol);
      await send(client, "half", "t", "u");
      for (const command of commands) await site.admin(command);
      assert.equal(await commits(client), false, commands.join());
    }
    assert.ok(await commits(bystander));
    assert.deepEqual([await site.valuesOf("other"), await site.valuesOf("u")], ["", "whole"]);
  });

  Deno.test(`Transactions v${protocol}: an undeleted topic has the transactions committed meanwhile`, async () => {
    await using site = await Site.open("t", "u");
    const [early, late, aborting] = await Array.fromAsync(["early", "late", "aborting"], async (id) => {
      const client = await site.producer(id, protocol);
      await send(client, id, "t", "u");
      return client;
    });
    await site.wire.deleteTopic("t");
    assert.ok(await commits(early));
    assert.equal(await aborting.end(false), 0);
    await site.wire.createTopic("t");
    await site.wire.restart();
    assert.ok(await commits(late));
    await send(aborting, "recreated", "t");
    await site.admin("topics undelete t --as back");
    assert.ok(await commits(aborting));
    for (const topic of ["back", "u"]) assert.equal(await site.valuesOf(topic), "early,late");
  });
}

Deno.test("A restore completes transactions in PrepareCommit with their offsets, and aborts open ones", async () => {
  await using site = await Site.open("t", "u");
  const [decided] = await Array.fromAsync(["decided", "open"], async (id) => {
    const client = await site.producer(id, 1);
    await until(async () => await client.addOffsets(id) === 0, "the group to join");
    await client.add("t", [0]);
    // A higher coordinator epoch makes t and the group refuse the real markers, so the commit stays incomplete.
    const { topic, partition } = groupParticipant(id);
    const topics = [{ name: "t", partitionIndexes: [0] }, { name: topic, partitionIndexes: [partition] }];
    await until(async () => {
      const { markers } = await site.call("WriteTxnMarkers", {
        markers: [{ ...client.identity, coordinatorEpoch: 1e6, topics }],
      }, 1);
      return [0, 1].every((at) => markers[0].topics[at].partitions[0].errorCode === 0);
    }, "the markers");
    await send(client, id, "t", "u");
    assert.equal(await client.commitOffset(id, "t", 0, 1), 0);
    return client;
  });
  assert.ok(await commits(decided));
  await site.restore(await site.backUp());
  for (const topic of ["t", "u"]) assert.equal(await site.valuesOf(topic), "decided");
  for (const [groupId, offset] of Object.entries({ decided: 1, open: -1 })) {
    const request = { groupId, requireStable: true, topics: [{ name: "t", partitionIndexes: [0] }] };
    await until(async () => (await site.call("OffsetFetch", request, 7)).errorCode === 0, "the group");
    const [{ errorCode, committedOffset }] = (await site.call("OffsetFetch", request, 7)).topics[0].partitions;
    assert.deepEqual([errorCode, committedOffset], [0, offset]);
  }
});

Deno.test("A producer's first batch in a cloned topic is not deduplicated against the source topic", async () => {
  await using site = await Site.open("t");
  const client = await site.producer("id", 1);
  await send(client, "source", "t");
  await site.admin("topics clone t c");
  await send(client, "clone", "c");
  assert.ok(await commits(client));
  assert.equal(await site.valuesOf("c"), "clone");
});

Deno.test("Fetch lists aborted transactions in the order of their first offsets", async () => {
  await using site = await Site.open("t");
  const clients = await Array.fromAsync(["outer", "inner"], (id) => site.producer(id, 2));
  for (const client of clients) await send(client, "x", "t");
  for (const client of clients.toReversed()) await client.end(false);
  await site.valuesOf("t");
  const { abortedTransactions } = await site.wire.fetch("t", 0, { isolationLevel: 1 });
  assert.deepEqual(abortedTransactions?.map(({ firstOffset }) => firstOffset), [0, 1]);
});

Deno.test("No restore repeats a producer ID or leader epoch, whatever its backup, store and clock", async () => {
  await using site = await Site.open("t");
  const producerIds = new Set<number>();
  let highestEpoch = -1;
  /** Checks the present cluster, and gives out what its backup does not know. */
  async function live(): Promise<string> {
    const url = await site.backUp();
    await site.admin("topics alter t --partitions 2");
    await site.wire.createTopic("later");
    const epochs = [await site.epochOf("t"), await site.epochOf("t", 1), await site.epochOf("later")];
    assert.ok(Math.min(...epochs) > highestEpoch, `${epochs} follow ${highestEpoch}`);
    highestEpoch = Math.max(...epochs) + 1000;
    const { producerId } = (await site.producer("id", 2)).identity;
    assert.ok(Number.isSafeInteger(producerId) && !producerIds.has(producerId));
    producerIds.add(producerId);
    return url;
  }
  const restored = (...order: Parameters<Site["restore"]>) => site.restore(...order).then(live);
  const first = await live();
  const child = await restored(first);
  await restored(first, { wallMs: 0 });
  await restored(child, { wallMs: 0 });
  await restored(first);
  for (const hours of [1, 2]) await restored(first, { isReadOnly: true, wallMs: Date.now() + hours * HOUR_MS });
  await restored(first, { wallMs: Date.UTC(9999, 0) });
  await restored(child);
  assert.ok(highestEpoch < 1.01 * 2 ** 30);
});

Deno.test("A restored topic has higher leader epochs than the topic that it replaces", async () => {
  await using site = await Site.open("t");
  await site.admin("snapshots create s");
  await site.admin("topics alter t --partitions 2");
  for (const index of [0, 1]) {
    await site.wire.restart();
    const before = await site.epochOf("t", index);
    await site.admin("topics restore t --snapshot s --execute");
    assert.ok(await site.epochOf("t", index) > before);
  }
});

Deno.test("A restored topic with expired records gets unlimited retention, unless --config sets one", async () => {
  await using site = await Site.open();
  await site.wire.createTopic("t", { "segment.bytes": "100" });
  await site.wire.createTopic("young");
  await site.wire.append("young", batchOf(["a"]));
  for (const value of "abc") await site.wire.append("t", batchOf([value], { timestamp: Date.now() - 2 * HOUR_MS }));
  await site.admin("snapshots create s");
  await site.backUp();
  await site.admin("topics clone t deleted");
  await site.wire.deleteTopic("deleted");
  await site.admin(`configs alter --all-brokers --set log.retention.ms=${HOUR_MS} --set log.retention.bytes=1 --yes`);
  for (
    const [topic, command] of Object.entries({
      clone: "topics clone t clone --snapshot s",
      t: "topics restore t --snapshot s --execute",
      deleted: "topics undelete deleted",
      copy: "topics clone t copy --from backup",
    })
  ) {
    const { out } = await tryAdmin(command, site.wire);
    await site.retained();
    assert.equal(await site.valuesOf(topic), "a,b,c");
    assert.match(out, /retention.ms=-1 retention.bytes=-1/);
    assert.ok(out.includes(`topics alter ${topic} --config retention.ms=${HOUR_MS} --config retention.bytes=1`), out);
  }
  await site.wire.deleteTopic("deleted");
  for (
    const command of ["topics clone t x", "topics undelete deleted --as x --yes", "topics clone t x --from backup"]
  ) {
    await assertRefused(/retention.ms/, `${command} --config retention.ms=-5`, site.wire);
    const conflict = "--config remote.storage.enable=true --config cleanup.policy=compact";
    await assertRefused(/cannot be combined/, `${command} ${conflict}`, site.wire);
    await site.admin(`${command} --config retention.ms=1s`);
    assert.equal((await site.admin("topics describe x"))[0].configs["retention.ms"], "1000");
    await site.wire.deleteTopic("x");
  }
  await site.admin("topics clone young x --from backup");
  assert.deepEqual((await site.admin("topics describe x"))[0].configs, {});
});

Deno.test("restore sets retention.ms=-1 on topics whose records have expired or would soon expire", async () => {
  await using site = await Site.open("t", "empty");
  await site.wire.createTopic("long", { "retention.ms": String(1000 * HOUR_MS) });
  for (const topic of ["t", "long"]) await site.wire.append(topic, batchOf(["a"]));
  const url = await site.backUp();
  const limits = () =>
    Array.fromAsync(
      ["t", "empty", "long"],
      async (topic) => (await site.admin(`topics describe ${topic}`))[0].configs["retention.ms"],
    );
  await site.restore(url, { wallMs: Date.now() + 48 * HOUR_MS });
  assert.deepEqual(await limits(), ["-1", undefined, String(1000 * HOUR_MS)]);

  await site.admin(`configs alter --all-brokers --set log.retention.ms=${HOUR_MS} --yes`);
  await site.admin("topics alter long --delete retention.ms --yes");
  await site.restore(await site.backUp(), { wallMs: Date.now() + 2 * HOUR_MS });
  assert.deepEqual(await limits(), ["-1", undefined, "-1"]);

  const { path } = site.use(temporaryFolder());
  await assertRefused(/retention.mss/, `restore ${url} --data ${path} --config retention.mss=1`);
  assert.deepEqual([...Deno.readDirSync(path)], []);
  await admin(`restore ${url} --data ${path} --drill --config retention.ms=-1`);
  await site.serve(path);
  assert.deepEqual(await limits(), ["-1", "-1", "-1"]);
});
