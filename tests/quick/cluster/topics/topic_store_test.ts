import assert from "node:assert/strict";
import { cpSync, readdirSync } from "node:fs";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import type { StoredTopic } from "../../../../lib/cluster/topics/topic_files.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { LockingTopicStore } from "../../../support/brokers/cluster_state.ts";
import { CachingDisk } from "../../../support/simulation/caching_disk.ts";
import { batchOf, Bench, failing, produce, storageTest } from "../../storage/support.ts";

const ids = ["11111111", "22222222", "33333333"].map((head) => `${head}-1111-4111-8111-111111111111`);

function storeOn(bench: Bench, messages: string[] = [], disk: Disk = bench.disk): LockingTopicStore {
  const note = (message: string, fields?: unknown) => messages.push(`${message} ${JSON.stringify(fields)}`);
  return new LockingTopicStore({
    disk,
    dataFolder: bench.folder,
    clock: bench.clock,
    random: { next: () => 0.5, uuid: () => ids[2] },
    logger: { ...silentLogger, info: note, warn: note, error: note },
  });
}

function topic(name: string, changes: Partial<StoredTopic> = {}): StoredTopic {
  return { name, topicId: ids[0], partitions: [0], ...changes };
}

storageTest("A stored topic is loaded with its id, settings and partitions", async (bench) => {
  const created = topic("orders", { config: { retentionMs: 1000, cleanupPolicy: "compact" }, partitions: [0, 1, 2] });
  await storeOn(bench).createTopic(created);
  assert.deepEqual(await storeOn(bench).scan(), [{ ...created, hasConfig: true }]);
  assert.deepEqual(bench.json("orders/.topic-id.json"), { topicId: ids[0], hasConfig: true });
  assert.deepEqual(bench.json("orders/.config.json"), { retentionMs: 1000, cleanupPolicy: "compact" });
});

storageTest("Creating a topic with an existing name fails, and leaves the existing topic unchanged", async (bench) => {
  const store = storeOn(bench);
  await store.createTopic(topic("t"));
  await assert.rejects(store.createTopic(topic("t", { topicId: ids[1] })), DiskError);
  Deno.mkdirSync(bench.path("empty"));
  assert.deepEqual([await store.isTaken("empty"), await store.isTaken("free")], [true, false]);
  assert.deepEqual((await store.scan()).map((found) => [found.name, found.topicId]), [["t", ids[0]]]);
});

storageTest("Creating a topic that fails half-way leaves nothing of it", async (bench) => {
  const store = storeOn(bench);
  for (const operation of ["makeFolder", "open-create", "sync", "rename"]) {
    bench.hooked.hook = failing(operation, /./, "no-space");
    await assert.rejects(store.createTopic(topic("t", { config: { a: 1 } })), { name: "DiskError" });
    bench.hooked.hook = () => {};
    assert.deepEqual(await store.scan(), [], operation);
  }
  await store.createTopic(topic("t", { topicId: ids[1] }));
});

storageTest("Partitions and settings are added only to the topic with the given id", async (bench) => {
  const store = storeOn(bench);
  await store.createTopic(topic("t"));
  await store.addPartitions({ name: "t", topicId: ids[0] }, [1, 2]);
  await store.configure({ name: "t", topicId: ids[0] }, { segmentBytes: 5 });
  const other = { name: "t", topicId: ids[1] };
  const isGone = (error: unknown) => error instanceof DiskError && error.kind === "not-found";
  await assert.rejects(store.addPartitions(other, [7]), isGone);
  await assert.rejects(store.configure(other, {}), isGone);
  assert.deepEqual(await store.scan(), [
    topic("t", { config: { segmentBytes: 5 }, hasConfig: true, partitions: [0, 1, 2] }),
  ]);
});

storageTest("A deleted topic frees its name at once; the new one has nothing of the old", async (bench) => {
  const store = storeOn(bench);
  await store.createTopic(topic("t", { config: { a: 1 }, partitions: [0, 1] }));
  Deno.writeTextFileSync(bench.path("t/0/some.log"), "old");
  await store.delete(topic("t"));
  await store.createTopic(topic("t", { topicId: ids[1] }));
  assert.deepEqual(readdirSync(bench.path("t/0")), [".keep"]);
  await store.leftovers.settled();
  assert.deepEqual([...Deno.readDirSync(bench.path(".deleted"))], []);
  assert.deepEqual(await store.scan(), [topic("t", { topicId: ids[1] })]);
});

storageTest("Deleting a topic that was recreated meanwhile does nothing", async (bench) => {
  const store = storeOn(bench);
  await store.createTopic(topic("t", { topicId: ids[1] }));
  await store.delete(topic("t"));
  await store.delete(topic("never was"));
  assert.equal((await store.scan()).length, 1);
});

storageTest("A later sweep removes the files of a deleted topic that could not be removed at first", async (bench) => {
  const messages: string[] = [];
  const store = storeOn(bench, messages);
  await store.createTopic(topic("t"));
  bench.hooked.hook = failing("remove", /\.deleted\/[^/]+$/, "not-empty");
  await store.delete(topic("t"));
  await store.leftovers.settled();
  assert.equal(messages.join(), "");
  await store.deletion.sweep();
  assert.deepEqual(await store.scan(), []);
  assert.ok(messages.some((message) => message.includes("could not be removed yet")));
  bench.hooked.hook = () => {};
  await store.deletion.sweep();
  assert.deepEqual([...Deno.readDirSync(bench.path(".deleted"))], []);
});

storageTest(
  "A topic is deleted although nothing can be removed, not even the record of the deletion",
  async (bench) => {
    const store = storeOn(bench);
    await store.createTopic(topic("t"));
    bench.hooked.hook = failing("remove", /\.deleted/, "not-empty");
    await store.delete(topic("t"));
    await store.leftovers.settled();
    await store.deletion.sweep();
    assert.deepEqual(await store.scan(), []);
    bench.hooked.hook = () => {};
    await store.deletion.sweep();
    assert.deepEqual([...Deno.readDirSync(bench.path(".deleted"))], []);
  },
);

storageTest("A sweep keeps a topic that is being created, until the creation is certainly abandoned", async (bench) => {
  const store = storeOn(bench);
  const making = bench.path(`.deleted/.new-${ids[0]}`);
  Deno.mkdirSync(making, { recursive: true });
  bench.clock.nowMs = Date.now();
  await store.deletion.sweep();
  assert.ok(Deno.statSync(making).isDirectory);
  bench.clock.nowMs += 2 * 60 * 60 * 1000;
  await store.deletion.sweep();
  assert.deepEqual([...Deno.readDirSync(bench.path(".deleted"))], []);
});

storageTest("A topic from an older version gets a permanent id, and unrelated folders are ignored", async (bench) => {
  for (const path of ["t1/0", "t1/1", "__cluster/topics/0", "lost+found/0", "empty", ".snapshot/0", "other/stuff"]) {
    Deno.mkdirSync(bench.path(path), { recursive: true });
  }
  Deno.mkdirSync(bench.path("photos/2024"), { recursive: true });
  for (const path of ["file", "t1/1/00000000-00000000000000000000.log", "photos/2024/beach.jpg"]) {
    Deno.writeTextFileSync(bench.path(path), "");
  }
  assert.deepEqual(await storeOn(bench).scan(), [topic("t1", { topicId: ids[2], partitions: [0, 1] })]);
  assert.equal((await storeOn(bench).scan())[0].topicId, ids[2]);
  assert.deepEqual(bench.names(), [".snapshot", "__cluster", "empty", "file", "lost+found", "other", "photos", "t1"]);
});

storageTest("The longest topic name goes through create, takeover, roll, delete and recreate", async (bench) => {
  const store = storeOn(bench);
  const name = "x".repeat(249);
  for (const topicId of ids) {
    await store.createTopic(topic(name, { topicId, partitions: [0, 12345] }));
    const partition = new Bench(bench.path(`${name}/12345`));
    for (const epoch of [1, 2]) {
      const log = await partition.takeOver(epoch, { segmentBytes: 100 });
      for (let i = 0; i < 3; i++) await produce(log, batchOf(1));
      await log.relinquish();
    }
    await store.delete(topic(name, { topicId }));
    await store.leftovers.settled();
  }
  for (const path of bench.hooked.operations) assert.ok(path.slice(path.indexOf(" ") + 1).length <= 255, path);
  assert.deepEqual(await store.scan(), []);
});

storageTest("A folder with the name of an internal topic is not served", async (bench) => {
  await storeOn(bench).createTopic(topic("__consumer_offsets"));
  assert.deepEqual(await storeOn(bench).scan(), []);
});

storageTest("A topic creation fails completely if a sweep removes it as abandoned", async (bench) => {
  const store = storeOn(bench);
  bench.clock.nowMs = Date.now() + 2 * 60 * 60 * 1000;
  bench.hooked.hook = (operation, path) =>
    operation === "makeFolder" && path.endsWith("/1") ? store.deletion.sweep() : undefined;
  await assert.rejects(store.createTopic(topic("t", { partitions: [0, 1, 2] })), DiskError);
  assert.deepEqual(await store.scan(), []);
});

storageTest(
  "finishDeletion spares a new topic, although its machine has cached the deleted one's folder",
  async (bench) => {
    const [first, second] = [0, 1].map(() => storeOn(bench, [], new CachingDisk(bench.disk, bench.clock, 60_000)));
    await first.createTopic(topic("t"));
    Deno.writeTextFileSync(bench.path("t/.deleting"), "");
    for (const store of [first, second]) assert.deepEqual(await store.scan(), []);
    // The folder stays in `.deleted` for a while, as that of a topic that can be undeleted does.
    bench.hooked.hook = failing("remove", /\.deleted\/t-[^/]+(\/\.deleting)?$/, "permission");
    await first.deletion.finishDeletion("t");
    await first.createTopic(topic("t", { topicId: ids[1] }));
    await second.deletion.finishDeletion("t");
    await Promise.all([first.leftovers.settled(), second.leftovers.settled()]);
    assert.deepEqual((await storeOn(bench).scan()).map(({ topicId }) => topicId), [ids[1]]);
  },
);

storageTest(
  "A topic that is deleted during a scan is left out without a warning, unlike a copy of it",
  async (bench) => {
    const messages: string[] = [];
    await storeOn(bench).createTopic(topic("t"));
    const store = storeOn(bench, messages);
    bench.hooked.hook = (operation, path) => {
      if (operation !== "list" || !path.endsWith("/.deleted")) return;
      bench.hooked.hook = () => {};
      Deno.renameSync(bench.path("t"), bench.path(`.deleted/t-${ids[0]}`));
    };
    assert.deepEqual([await store.scan(), messages], [[], []]);
    cpSync(bench.path(`.deleted/t-${ids[0]}`), bench.path("t"), { recursive: true });
    assert.deepEqual(await store.scan(), []);
    assert.match(messages.join(), /it has the id of a deleted topic/);
  },
);
