/**
 * Who may read and delete in a repository, what leaves it, and what kaas says when the object store has lost something.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { cpSync } from "node:fs";
import { gunzipSync } from "node:zlib";
import { backupStateFile } from "../../../lib/backup/backup_state.ts";
import { unfenced } from "../../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { damage } from "../../quick/storage/support.ts";
import { backupTest, eagerGc, OBJECT, onRequest } from "../../support/backup/backup_case.ts";
import {
  assertRefused,
  incompleteBackup,
  pathsIn,
  tiered,
  untilLocalFrom,
  valuesOf,
  write,
} from "../../support/backup/support.ts";
import { steadyClock } from "../../support/brokers/steady_clock.ts";
import { WireBroker } from "../../support/brokers/wire_broker.ts";
import { admin, tryAdmin } from "../../support/processes/admin.ts";
import { until } from "../../support/processes/broker_process.ts";
import { mayMount, mountImage } from "../../support/volumes/small_volume.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

const HOUR_MS = 3_600_000;

async function tieredTopic(wire: WireBroker, name = "t"): Promise<void> {
  await wire.createTopic(name, tiered);
  await write(wire, name, "abc");
  await admin("backup run", wire);
  await untilLocalFrom(wire, name, 2);
}

backupTest(
  "Retention after a restore uses record timestamps, not the segments' modification times",
  {},
  async ({ wire, store, restored }) => {
    await wire.createTopic("t", { "retention.ms": `${HOUR_MS}` });
    await write(wire, "t", "abc");
    const past = new Date(Date.now() - 3 * HOUR_MS);
    for (const path of pathsIn(`${wire.folder}/t`, /\.log$/)) Deno.utimeSync(path, past, past);
    await admin("backup run", wire);
    const copy = await restored(
      { "log.retention.check.interval.ms": 20 },
      `${store.url} --config retention.ms=${HOUR_MS}`,
    );
    await copy.opened("t");
    await copy.createTopic("expiring", { "retention.ms": "1" });
    await write(copy, "expiring", "x");
    await until(async () => (await copy.listOffset("expiring", -2)).offset === 1, "a round of retention");
    assert.deepEqual(await valuesOf(copy, "t"), [..."abc"]);
  },
);

backupTest(
  "A block-level clone of a volume leaves the original's repository, and pins the objects that it needs",
  eagerGc,
  async ({ wire, store, garbageCollected }) => {
    using folder = temporaryFolder();
    await tieredTopic(wire);
    await wire.restart(() => Promise.resolve(cpSync(wire.folder, folder.path, { recursive: true })));
    const file = backupStateFile(realDisk, folder.path);
    await file.write(unfenced(realDisk), { ...(await file.readOrThrow())!, inode: undefined });
    const { url } = await admin("backup status", wire);
    Deno.writeTextFileSync(new URL(`${url}/data/unused`), "");
    await garbageCollected();
    await using cloned = await WireBroker.start({
      "backup.url": store.url,
      ...onRequest,
      ...eagerGc,
      "log.dir": folder.path,
    });
    await until(
      async () => (await tryAdmin("backup status", cloned)).out.includes(`still needs ${url}`),
      "the cloned volume to leave",
    );
    await garbageCollected();
    assert.equal((await admin("backup status", wire)).pins.length, 1);
    await admin("backup run", cloned);
    await until(
      async () => (await admin("backup status", wire)).pins.length === 0,
      "the cloned volume to release its pin",
    );
    assert.deepEqual(await valuesOf(cloned, "t"), [..."abc"]);
  },
);

Deno.test("health reports an overdue first backup, and a clock jump neither expires nor misdates other backups", async () => {
  using store = temporaryFolder();
  let aheadMs = 0;
  const clock = { ...steadyClock, wallMs: () => Date.now() + aheadMs };
  await using wire = await WireBroker.start(
    { "backup.url": `${store.url}/mount`, "backup.interval.ms": 1000 },
    { clock },
  );
  const setClock = (ms: number) => wire.restart(() => Promise.resolve(void (aheadMs = ms)));
  await assertRefused(/backup/, "backup status", wire);
  await setClock(HOUR_MS);
  await assertRefused(/backup: the first base backup is overdue/, "health", wire);
  await admin("configs alter --all-brokers --set backup.interval.ms=0", wire);
  Deno.mkdirSync(`${store.path}/mount`);
  const made = [];
  for (const ms of [0, 0, 0, 365 * 24 * HOUR_MS, 0]) {
    await setClock(ms);
    made.push(await admin("backup run", wire));
  }
  const { backups } = await admin(`backup status ${store.url}/mount`);
  assert.deepEqual(backups.slice(-5).map(({ id }: { id: string }) => id), made.map(({ id }) => id));
  assert.ok(made[4].takenMs <= Date.now());
});

backupTest("Backup retention keeps the last backup that contains a deleted topic", {}, async ({ wire }) => {
  for (const name of ["t", "u"]) await wire.createTopic(name);
  await write(wire, "t", "abc");
  await admin("backup run", wire);
  await wire.deleteTopic("t");
  for (const letter of "abcdefghijkl") await write(wire, "u", letter).then(() => admin("backup run", wire));
  assert.equal((await admin("backup status", wire)).backups.length, 11);
  await admin("topics restore t --from backup --execute", wire);
  assert.deepEqual(await valuesOf(wire, "t"), [..."abc"]);
});

backupTest("Restoring topics of another cluster on the same URL requires backup.restore.urls", {}, async (setup) => {
  const { wire, store } = setup;
  await wire.createTopic("pay");
  await write(wire, "pay", "abc");
  await admin("backup run", wire);
  const { url } = await admin("backup status", wire);
  const folder = `${store.path}/copy`;
  await wire.restart(() => Promise.resolve(cpSync(wire.folder, folder, { recursive: true })));
  await using copy = await WireBroker.start({ "backup.url": store.url, ...onRequest, "log.dir": folder });
  await admin(`topics clone pay again --from ${url}`, copy);
  await admin("backup run", copy);
  assert.ok((await tryAdmin("topics delete again --purge --yes", copy)).err.includes(url));
  await using other = await WireBroker.start({ "backup.url": store.url, ...onRequest });
  await admin("backup run", other);
  await assertRefused(/only from its own repository/, `topics restore pay --from ${url} --execute`, other);
  const { code, err } = await tryAdmin(`topics restore pay --from ${store.url} --execute`, other);
  assert.ok(code !== 0 && !err.includes(url), err);
  await using trusted = await WireBroker.start({
    "backup.url": store.url,
    ...onRequest,
    "backup.restore.urls": [store.url],
  });
  await admin(`topics restore pay --from ${url} --execute`, trusted);

  const choices = (await tryAdmin(`restore ${store.url} --data ${store.path}/new --drill`)).err;
  assert.match(choices, new RegExp(`${url}\\n.*\\n +1 MiB in 1 topic: pay\\n +1 backup, from 20`));
  assert.match(choices, new RegExp(`2 topics: again, pay\\n.*\\n +restored, copied or moved from ${url}`));
  assert.match(choices, /0 MiB in 0 topics/);
});

backupTest(
  "Garbage collection erases a purged topic from objects that it shares with tiered records",
  eagerGc,
  async ({ wire, store, garbageCollected }) => {
    const secret = Buffer.from(crypto.getRandomValues(new Uint8Array(60_000)));
    await wire.createTopic("person");
    await wire.append("person", { records: [{ value: secret }] });
    await tieredTopic(wire);
    const objects = () => pathsIn(store.path, /\/(data|trimmed)\//);
    const contentOf = (path: string) =>
      path.includes("/trimmed/") ? gunzipSync(Deno.readFileSync(path)) : Buffer.from(Deno.readFileSync(path));
    const isStored = () => objects().some((path) => contentOf(path).includes(secret.subarray(0, 32)));
    await wire.restart(() => Promise.resolve(assert.ok(isStored())));
    assert.match(
      (await tryAdmin("topics delete person --purge --yes", wire)).err,
      /The last backup copy will be deleted from file:\S+ by 20/,
    );
    await admin("backup run", wire);
    await garbageCollected();
    await wire.restart(() => Promise.resolve(assert.ok(!isStored())));
    assert.ok(objects().reduce((sum, path) => sum + Deno.statSync(path).size, 0) < secret.length / 2);
    assert.deepEqual(await valuesOf(wire, "t"), [..."abc"]);
    await admin("backup verify", wire);
  },
);

backupTest("backup status reports an emptied object store until its objects return", {}, async ({ wire, store }) => {
  using saved = temporaryFolder();
  await tieredTopic(wire);
  const { id } = await admin("snapshots create", wire);
  cpSync(store.path, saved.path, { recursive: true });
  for (const path of pathsIn(store.path, /./)) Deno.removeSync(path);
  await wire.restart();
  await wire.opened("t");
  const failing = /1 partition cannot get records from the object store/;
  await until(async () => failing.test((await tryAdmin("backup status", wire)).err), "the failed read");
  await assertRefused(failing, "health", wire);
  assert.match(
    (await tryAdmin("backup run", wire)).out,
    /not every record can be read back:\n- t\/0 lacks offset 0:/,
  );
  await assertRefused(new RegExp(`2 remote segments of snapshot ${id} cannot be read`), "health", wire);
  await assertRefused(/t\/0 lacks offsets 0 to 1/, "backup verify", wire);

  cpSync(saved.path, store.path, { recursive: true });
  assert.deepEqual((await admin("backup run", wire)).problems, []);
  await until(async () => (await tryAdmin("backup status", wire)).code === 0, "a clean status");
});

backupTest(
  "restore names the topic of a lost object, and restores the rest with --accept-data-loss",
  {},
  async ({ wire, store, restored }) => {
    await wire.createTopic("idle");
    await write(wire, "idle", "abc");
    await admin("backup run", wire);
    const [first] = pathsIn(store.path, OBJECT);
    await wire.createTopic("busy");
    await write(wire, "busy", "xy");
    await admin("backup run", wire);
    Deno.removeSync(first);
    await assertRefused(
      /idle\/0 lacks offsets 0 to 2[^]*--accept-data-loss/,
      `restore ${store.url} --data ${store.path}/new --drill`,
    );
    const copy = await restored({}, `${store.url} --accept-data-loss`);
    assert.deepEqual(await valuesOf(copy, "busy"), [..."xy"]);
    assert.equal(await copy.append("idle", { records: [{ value: "d" }] }), 3);
  },
);

/** Starts a broker on the data folder in `root`, with a new store there. */
function startWithStore(root: { path: string; url: string }, name: string): Promise<WireBroker> {
  Deno.mkdirSync(`${root.path}/${name}`);
  return WireBroker.start({ ...onRequest, "backup.url": `${root.url}/${name}`, "log.dir": `${root.path}/data` });
}

Deno.test("An unfinished snapshot does not keep a previous backup.url listed as needed", async () => {
  using root = temporaryFolder();
  {
    await using first = await startWithStore(root, "old");
    await tieredTopic(first);
    await admin("snapshots create", first);
    await admin("topics delete t --purge --yes", first);
  }
  for (const path of pathsIn(`${root.path}/data`, /snapshot\.json/)) Deno.removeSync(path);
  await using wire = await startWithStore(root, "new");
  await admin("backup run", wire);
  assert.deepEqual((await admin("backup status", wire)).neededUrls, []);
});

Deno.test("Backups continue if a previous backup.url is unavailable, and backup status names it", async () => {
  using root = temporaryFolder();
  await startWithStore(root, "old").then((first) => tieredTopic(first).finally(() => first.stop()));
  Deno.renameSync(`${root.path}/old`, `${root.path}/away`);
  await using wire = await startWithStore(root, "new");
  await wire.createTopic("u");
  await write(wire, "u", "xy");
  await incompleteBackup(wire);
  await assertRefused(/still needs file:\S+\/old\/[^]*t\/0 lacks offsets/, "backup status", wire);
  await admin("topics clone u v --from backup", wire);
  Deno.renameSync(`${root.path}/away`, `${root.path}/old`);
  assert.deepEqual((await admin("backup run", wire)).problems, []);
  await admin("backup verify", wire);
});

Deno.test(
  "A hung upload releases expired segments before the volume is too full for Produce",
  { ignore: !await mayMount() },
  async () => {
    using volume = (await mountImage(128 << 20))!;
    using store = temporaryFolder();
    const hung = Promise.withResolvers<void>();
    const resumed = Promise.withResolvers<void>();
    async function rename(from: string, to: string) {
      if (to.startsWith(store.path)) {
        hung.resolve();
        await resumed.promise;
      }
      await realDisk.rename(from, to);
    }
    await using wire = await WireBroker.start(
      {
        ...onRequest,
        "log.dir": volume.folder,
        "log.dir.reserve.bytes": 8 << 20,
        "log.retention.check.interval.ms": 20,
        "broker.session.timeout.ms": 600_000,
        "backup.url": store.url,
        "backup.request.timeout.ms": 600_000,
      },
      { disk: { ...realDisk, rename } },
    );
    await wire.createTopic("t", { "segment.bytes": "2100000", "retention.bytes": "70000000" });
    await write(wire, "t", "x".repeat(70), 1e6);
    const running = tryAdmin("backup run", wire);
    await hung.promise;
    try {
      for (let count = 0; count < 70; count++) {
        await write(wire, "t", "y", 1e6);
        await until(async () => (await realDisk.space(volume.folder)).freeBytes > 12 << 20, "room");
      }
    } finally {
      resumed.resolve();
    }
    await running;
    assert.deepEqual((await admin("backup run", wire)).problems, []);
  },
);

Deno.test("Garbage collection fails while a data folder is not mounted, and backups continue", async () => {
  using root = temporaryFolder();
  const second = `${root.path}/second`;
  for (const path of [second, `${root.path}/store`]) Deno.mkdirSync(path);
  const folders = { "log.dirs": [`${root.path}/first`, second], "backup.url": `${root.url}/store` };
  await using wire = await WireBroker.start({ ...onRequest, ...eagerGc, ...folders });
  await admin("backup run", wire);
  await wire.restart(() => Deno.rename(second, `${root.path}/away`).then(() => Deno.mkdir(second)));
  const failure = /garbage collection failed: use data folder \S+second/;
  await until(async () => failure.test((await tryAdmin("backup status", wire)).err), "the garbage collection to fail");
  await admin("backup run", wire);
});

backupTest(
  "backup verify finds a damaged tiered object of an undeleted topic, and restore reports the loss",
  {},
  async (setup) => {
    const { wire, store } = setup;
    await tieredTopic(wire);
    await wire.deleteTopic("t");
    await admin("backup run", wire);
    await admin("topics undelete t", wire);
    const { url, extents: [{ key, position }] } = JSON.parse(
      Deno.readTextFileSync(pathsIn(`${wire.folder}/t`, /remote$/)[0]),
    );
    damage(new URL(`${url}/${key}`).pathname, position + 30);
    await assertRefused(/the records of \S+t\/0\S+ cannot be read/, "backup verify", wire);
    await incompleteBackup(wire);
    await assertRefused(/damaged/, "backup verify", wire);
    await incompleteBackup(wire);
    await assertRefused(/t\/0 lacks offset 0/, `restore ${store.url} --data ${store.path}/new --drill`);
  },
);
