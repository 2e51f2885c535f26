import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { systemClock } from "../../../../lib/base/clock.ts";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { DataFolders, ForeignFolderError, LOCATION } from "../../../../lib/cluster/topics/data_folders.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { LockingTopicStore } from "../../../support/brokers/cluster_state.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

const ID = "00000000-0000-4000-8000-000000000001";

async function world(
  test: (world: {
    readonly root: string;
    open(names: readonly string[], clusterId?: string, cordoned?: ReadonlySet<string>): Promise<DataFolders>;
    store(folders: DataFolders): LockingTopicStore;
  }) => Promise<void>,
): Promise<void> {
  using temporary = temporaryFolder();
  const root = temporary.path;
  await Deno.mkdir(`${root}/base/__cluster`, { recursive: true });
  await test({
    root,
    open: (names, clusterId = "c1", cordoned = new Set()) =>
      DataFolders.open({
        disk: realDisk,
        logger: silentLogger,
        paths: names.map((name) => `${root}/${name}`),
        clusterId,
        isCordoned: (path) => cordoned.has(path.slice(root.length + 1)),
      }),
    store: (folders) =>
      new LockingTopicStore({ disk: realDisk, dataFolder: folders.home, clock: systemClock, folders }),
  });
}

Deno.test("With a single data folder, no location is recorded or looked up", async () => {
  await world(async ({ root, open }) => {
    const folders = await open(["base"]);
    assert.equal(folders.areSeveral, false);
    assert.deepEqual(await folders.locate(`${root}/base/t/0`, ID), { directory: `${root}/base/t/0`, folder: null });
    assert.deepEqual(await folders.choose(2), [null, null]);
    assert.equal(existsSync(`${root}/base/__cluster/folders.json`), false);
  });
});

Deno.test("New partitions are spread over folders with equal free space, and any broker finds them", async () => {
  await world(async ({ root, open, store }) => {
    const folders = await open(["base", "x", "y"]);
    await store(folders).createTopic({ name: "t", topicId: ID, config: {}, partitions: [0, 1, 2, 3, 4, 5] });
    const directories = async (by: DataFolders) =>
      await Promise.all(
        [0, 1, 2, 3, 4, 5].map(async (index) => (await by.locate(`${root}/base/t/${index}`, ID)).directory),
      );
    const found = await directories(folders);
    for (const name of ["base/t", `x/${ID}`, `y/${ID}`]) {
      assert.equal(found.filter((directory) => directory.startsWith(`${root}/${name}/`)).length, 2, name);
    }
    assert.deepEqual(await directories(await open(["base", "y", "x"])), found, "in whatever order folders are named");
    await store(folders).addPartitions({ name: "t", topicId: ID }, [6, 7, 8]);
    const scanned = await store(folders).scan();
    assert.deepEqual(scanned[0].partitions, [0, 1, 2, 3, 4, 5, 6, 7, 8]);
  });
});

Deno.test("A full folder is chosen before a cordoned one", async () => {
  await world(async ({ root }) => {
    const base = `${root}/base`;
    const other = `${root}/other`;
    const folders = await DataFolders.open({
      disk: realDisk,
      logger: silentLogger,
      paths: [base, other],
      clusterId: "c1",
      isCordoned: (path) => path === other,
      isFull: (path) => path === base,
    });
    assert.deepEqual(await folders.choose(2), [null, null]);
  });
});

Deno.test("A cordoned folder gets no new partitions, and keeps those it has", async () => {
  await world(async ({ root, open, store }) => {
    const cordoned = new Set<string>();
    const folders = await open(["base", "x", "y"], "c1", cordoned);
    const ids = await Promise.all(["x", "y"].map((name) => folders.idOf(`${root}/${name}`)));
    await store(folders).createTopic({ name: "t", topicId: ID, config: {}, partitions: [0, 1, 2] });
    cordoned.add("x").add("base");
    assert.deepEqual(await folders.choose(3), [ids[1], ids[1], ids[1]]);
    cordoned.delete("base");
    assert.ok(!(await folders.choose(4)).includes(ids[0]));
    const directories = await Promise.all([0, 1, 2].map((index) => folders.locate(`${root}/base/t/${index}`, ID)));
    assert.ok(directories.some(({ folder }) => folder === ids[0]));
  });
});

Deno.test("A data folder without its identity file takes its partitions offline, and is not recreated", async () => {
  await world(async ({ root, open, store }) => {
    const first = await open(["base", "x"]);
    await store(first).createTopic({ name: "t", topicId: ID, config: {}, partitions: [0, 1] });
    const elsewhere = [0, 1].find((index) => existsSync(`${root}/x/${ID}/${index}`))!;
    await Deno.rename(`${root}/x`, `${root}/unmounted`);
    await Deno.mkdir(`${root}/x`);
    for (const names of [["base", "x"], ["base"]]) {
      const folders = await open(names);
      await assert.rejects(
        folders.locate(`${root}/base/t/${elsewhere}`, ID),
        (error) => error instanceof DiskError && error.kind === "not-found" && error.path === `${root}/x`,
      );
      assert.equal((await folders.locate(`${root}/base/t/${1 - elsewhere}`, ID)).folder, null);
      assert.deepEqual(await folders.choose(2), [null, null], "nothing new goes there");
      assert.equal(await folders.isUsable(`${root}/x`), false);
    }
    assert.deepEqual([...Deno.readDirSync(`${root}/x`)], []);
    const waiting = await open(["base", "x"]);
    await Deno.remove(`${root}/x`);
    await Deno.rename(`${root}/unmounted`, `${root}/x`);
    const back = await waiting.locate(`${root}/base/t/${elsewhere}`, ID);
    assert.equal(back.directory, `${root}/x/${ID}/${elsewhere}`, "when it is back it is found without a restart");
  });
});

Deno.test("A folder of another cluster is refused", async () => {
  await world(async ({ open }) => {
    await open(["base", "x"]);
    await assert.rejects(open(["base", "x"], "c2"), ForeignFolderError);
  });
});

Deno.test("A damaged location record is a disk error, not an empty partition", async () => {
  await world(async ({ root, open }) => {
    const folders = await open(["base", "x"]);
    await Deno.mkdir(`${root}/base/t/0`, { recursive: true });
    await Deno.writeTextFile(`${root}/base/t/0/${LOCATION}`, "{");
    await assert.rejects(
      folders.locate(`${root}/base/t/0`, ID),
      (error) => error instanceof DiskError && error.kind === "io",
    );
  });
});

Deno.test("A deleted topic is removed from all folders, and from an unavailable folder when it returns", async () => {
  await world(async ({ root, open, store }) => {
    const folders = await open(["base", "x"]);
    const topic = { name: "t", topicId: ID, config: {}, partitions: [0, 1] };
    await store(folders).createTopic(topic);
    await Deno.mkdir(`${root}/x/${ID}/1`, { recursive: true });
    await Deno.writeTextFile(`${root}/x/${ID}/1/file.log`, "x");
    await Deno.rename(`${root}/x`, `${root}/away`);
    const one = store(await open(["base", "x"]));
    await one.delete(topic);
    await one.leftovers.settled();
    assert.equal(existsSync(`${root}/base/t`), false, "its name is free");
    assert.equal([...Deno.readDirSync(`${root}/base/.deleted`)].length, 1, "where it is, is not forgotten");
    await Deno.remove(`${root}/x`, { recursive: true }).catch(() => {});
    await Deno.rename(`${root}/away`, `${root}/x`);
    await store(await open(["base", "x"])).deletion.sweep();
    assert.equal(existsSync(`${root}/x/${ID}`), false);
    assert.deepEqual([...Deno.readDirSync(`${root}/base/.deleted`)], []);
  });
});

Deno.test("An emptied folders.json or .kaas-folder.json is restored when the data folders are opened", async () => {
  await world(async ({ root, open }) => {
    await open(["base", "x"]);
    const files = [`${root}/base/__cluster/folders.json`, `${root}/x/.kaas-folder.json`];
    const contents = () => Promise.all(files.map((file) => Deno.readTextFile(file)));
    const before = await contents();
    for (const emptied of [[files[0]], [files[1]], files]) {
      for (const file of emptied) await Deno.truncate(file);
      assert.equal(await (await open(["base", "x"])).isUsable(`${root}/x`), true);
      assert.deepEqual(await contents(), before);
    }
  });
});

Deno.test("With folders.json damaged, an unmounted or unidentified data folder is not taken for a new one", async () => {
  await world(async ({ root, open }) => {
    await open(["base", "x"]);
    await Deno.rename(`${root}/x`, `${root}/y`);
    await Deno.truncate(`${root}/base/__cluster/folders.json`);
    assert.equal((await open(["base"])).areSeveral, true);
    assert.equal(await (await open(["base", "x"])).isUsable(`${root}/x`), false);
    await Deno.truncate(`${root}/y/.kaas-folder.json`);
    assert.equal(await (await open(["base", "y"])).isUsable(`${root}/y`), false);
  });
});

Deno.test("A partition whose .location.json is empty is found in the only data folder that has its segments", async () => {
  await world(async ({ root, open, store }) => {
    const folders = await open(["base", "x"]);
    await store(folders).createTopic({ name: "t", topicId: ID, config: {}, partitions: [0, 1] });
    const home = `${root}/base/t/1`;
    const segment = `${segmentStem(0, 0)}.log`;
    const location = await folders.locate(home, ID);
    await Deno.writeTextFile(`${location.directory}/${segment}`, "");
    await Deno.truncate(`${home}/.location.json`);
    assert.deepEqual(await folders.locate(home, ID), location);
    await Deno.rename(`${root}/x`, `${root}/away`);
    await assert.rejects(folders.locate(home, ID), { kind: "not-found" });
    await Deno.rename(`${root}/away`, `${root}/x`);
    await Deno.writeTextFile(`${home}/${segment}`, "");
    await assert.rejects(folders.locate(home, ID), { kind: "io" });
  });
});
