/** Damage on the volume: what consumers see of it, and what the backups keep. */

import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/observability/logger.ts";
import { WAL_LIMITS } from "../../../lib/storage/wal/write_ahead_log.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { damage, failing, HookedDisk } from "../../quick/storage/support.ts";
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
import { batchOf, fetchedValues, WireBroker } from "../../support/brokers/wire_broker.ts";
import { succeeds, transactionalAt } from "../../support/clients/wire_transactions.ts";
import { admin, isHealthy, tryAdmin } from "../../support/processes/admin.ts";
import { removeWhileInUse, until } from "../../support/processes/broker_process.ts";
import { temporaryFolder } from "../../support/volumes/temporary_folder.ts";

/** Two batches of 170 bytes fit into a segment. */
const small = { "segment.bytes": "400" };
const VALUE_BYTES = 100;

function segmentsOf({ folder }: WireBroker): string[] {
  return pathsIn(`${folder}/t`, /\.(log|remote)$/).filter((path) => Deno.statSync(path).size > 0);
}

function whileStopped(wire: WireBroker, act: () => void): Promise<void> {
  return wire.restart(() => Promise.resolve(act()));
}

async function backedUp(wire: WireBroker, letters: string, configs: Record<string, string> = small): Promise<void> {
  await wire.createTopic("t", configs);
  await write(wire, "t", letters, VALUE_BYTES);
  await admin("backup run", wire);
}

async function untilHealed({ broker }: WireBroker, segments: number): Promise<void> {
  const healed = async () =>
    JSON.stringify([...await broker.metricExport.metrics()].find(({ name }) => name === "kaas_healed_segments_total"));
  await until(async () => new RegExp(`\\b${segments}\\b`).test(await healed()), "the metric");
}

const damages: Record<string, (path: string) => void> = {
  "a flipped bit": (path) => damage(path, 100),
  "a shortened file": (path) => Deno.truncateSync(path, 20),
  "a missing file": (path) => Deno.removeSync(path),
};

for (const [name, harm] of Object.entries(damages)) {
  backupTest(
    `A consumer gets all records after ${name} in the first, a middle and the last segment`,
    {},
    async ({ wire }) => {
      await backedUp(wire, "abcdefghij");
      const before = new Map(segmentsOf(wire).map((path) => [path, Deno.readFileSync(path)]));
      for (const isRunning of [false, true]) {
        const harmThree = () => [0, 2, 4].forEach((at) => harm([...before.keys()][at]));
        await whileStopped(wire, () => isRunning || harmThree());
        await until(async () => (await wire.listOffset("t", -1)).offset === 10, "the log");
        if (isRunning) harmThree();
        assert.deepEqual(await valuesOf(wire, "t"), [..."abcdefghij"]);
        // An open handle still reads a file that was removed.
        await admin("backup run", wire);
        await untilHealed(wire, 3);
        for (const [path, bytes] of before) assert.deepEqual(Deno.readFileSync(path), bytes);
      }
    },
  );
}

backupTest("Background verification finds and heals a damaged segment that no consumer reads", {
  "log.verification.backoff.ms": 50,
  "log.verification.io.max.bytes.per.second": 1e12,
}, async ({ wire }) => {
  await backedUp(wire, "abcd");
  await whileStopped(wire, () => damage(segmentsOf(wire)[0], 100));
  await untilHealed(wire, 1);
  await until(() => !/damaged/.test(JSON.stringify(wire.broker.health.summary(true))), "health");
});

backupTest("Damage in the active segment does not reach the backup", eagerGc, async ({ wire, restored }) => {
  await backedUp(wire, "abc", {});
  damage(segmentsOf(wire)[0], 250);
  await write(wire, "t", "de");
  assert.deepEqual((await admin("backup run", wire)).problems, []);
  await untilHealed(wire, 1);
  assert.deepEqual(await valuesOf(await restored(), "t"), [..."abcde"]);
});

backupTest("A file that cannot be recognized needs no person if the backup fills its gap", eagerGc, async (setup) => {
  const { wire, restored } = setup;
  await backedUp(wire, "abc", {});
  await write(wire, "t", "de");
  Deno.writeFileSync(segmentsOf(wire)[0], Deno.readFileSync(segmentsOf(wire)[0]).fill(0, 160, 250));
  await admin("backup run", wire);
  await untilHealed(wire, 1);
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcde"]);
  assert.deepEqual(await valuesOf(await restored(), "t"), [..."abcde"]);
});

backupTest(
  "The backup keeps its part of a shortened segment until a person confirms the file",
  eagerGc,
  async (setup) => {
    const { wire, store, restored } = setup;
    await backedUp(wire, "abc", {});
    await write(wire, "t", "de", VALUE_BYTES);
    await whileStopped(wire, () => {});
    await write(wire, "t", "f");
    await whileStopped(wire, () => Deno.truncateSync(segmentsOf(wire)[0], 200));
    for (const _ of [1, 2]) await incompleteBackup(wire);
    assert.deepEqual(await valuesOf(await restored({}, `${store.url} --accept-data-loss`), "t"), [..."abc"]);
    assert.match((await tryAdmin(`repair --data ${wire.folder} --yes`)).out, /gives up offsets 3 to 4,/);
    await until(async () => (await wire.fetch("t", 0)).errorCode === ErrorCode.NONE, "the repair");
    assert.deepEqual(await valuesOf(wire, "t"), [..."abcf"]);
  },
);

backupTest("backup run heals a removed active segment, and offsets continue without a gap", {}, async ({ wire }) => {
  await backedUp(wire, "abc", {});
  Deno.removeSync(segmentsOf(wire)[0]);
  await wire.createTopic("other");
  await admin("backup run", wire);
  await untilHealed(wire, 1);
  assert.equal(await wire.append("t", { records: [{ value: "d" }] }), 3);
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcd"]);
});

backupTest("Produce to a removed active segment fails, then resumes without a gap", {}, async ({ wire }) => {
  await backedUp(wire, "abc", {});
  // A leader looks for its file at most once a second.
  const writtenMs = steadyClock.monotonicMs();
  await until(() => steadyClock.monotonicMs() - writtenMs > 1000, "the next look");
  Deno.removeSync(segmentsOf(wire)[0]);
  assert.equal((await wire.produce("t", batchOf(["refused"]))).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
  await until(async () => (await wire.produce("t", batchOf(["d"]))).errorCode === ErrorCode.NONE, "the next epoch");
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcd"]);
});

for (const [what, segmentBytes] of [["write-back", "1000000"], ["roll", "70200"]]) {
  backupTest(`Records in the WAL survive if a ${what} finds the segment removed`, {}, async ({ wire }) => {
    using cleanup = new DisposableStack();
    cleanup.adopt(WAL_LIMITS.visitsPerSecond, (visitsPerSecond) => WAL_LIMITS.visitsPerSecond = visitsPerSecond);
    WAL_LIMITS.visitsPerSecond = 0;
    // A garbage collection may already have made the broker copy the limits.
    await wire.restart();
    await backedUp(wire, "abc", { "segment.bytes": segmentBytes });
    const removedMs = steadyClock.monotonicMs();
    Deno.removeSync(segmentsOf(wire)[0]);
    for (const value of "de") await wire.append("t", { records: [{ value }] });
    await until(() => steadyClock.monotonicMs() - removedMs > 1000, "the next look");
    assert.equal((await wire.produce("t", batchOf(["x".repeat(70_000)]))).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    await until(async () => (await wire.produce("t", batchOf(["f"]))).errorCode === ErrorCode.NONE, "the next epoch");
    assert.deepEqual(await valuesOf(wire, "t"), [..."abcdef"]);
  });
}

backupTest("Lost .remote files of tiered segments are rewritten", eagerGc, async ({ wire, garbageCollected }) => {
  await backedUp(wire, "abcde", { ...tiered, "segment.bytes": "200" });
  await untilLocalFrom(wire, "t", 4);
  await admin("backup run", wire);
  const stubs = segmentsOf(wire).slice(0, 4);
  await whileStopped(wire, () => [0, 2].forEach((at) => Deno.removeSync(stubs[at])));
  await admin("backup run", wire);
  await garbageCollected();
  assert.deepEqual(segmentsOf(wire).slice(0, 4), stubs);
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcde"]);
});

backupTest(
  "Damaged records without a backup return CORRUPT_MESSAGE until --accept-data-loss drops only them",
  {},
  async ({ wire, store, restored }) => {
    await backedUp(wire, "ab", {});
    await write(wire, "t", "cde", VALUE_BYTES);
    await whileStopped(wire, () => [100, 620].forEach((position) => damage(segmentsOf(wire)[0], position)));
    const gap = /t\/0 lacks offset 3: they were damaged on the volume/;
    assert.match((await tryAdmin("backup run", wire)).out, gap);
    for (const command of ["backup status", "backup verify", "health"]) await assertRefused(gap, command, wire);
    await until(async () => (await wire.fetch("t", 3)).errorCode === ErrorCode.CORRUPT_MESSAGE, "an error");
    await assertRefused(gap, `restore ${store.url} --data ${store.path}/new --drill`);
    assert.deepEqual(await valuesOf(await restored({}, `${store.url} --accept-data-loss`), "t"), [..."abce"]);
    await admin("backup run --accept-data-loss", wire);
    assert.deepEqual(await valuesOf(wire, "t"), [..."abce"]);
    await admin("backup verify", wire);
  },
);

backupTest(
  "restore --accept-data-loss does not decide a transaction whose marker it gives up",
  {},
  async ({ wire, store, restored }) => {
    await wire.createTopic("t", small);
    const producer = await transactionalAt(wire, "p");
    await succeeds(() => producer.produce("t", 0, ["a".repeat(300)]));
    await succeeds(() => producer.end(false));
    await until(() => segmentsOf(wire).length === 2, "the marker");
    await write(wire, "t", "bcde", VALUE_BYTES);
    await whileStopped(wire, () => {
      const withMarker = segmentsOf(wire)[1];
      damage(withMarker, 70);
      Deno.removeSync(withMarker.replace(/log$/, "txnindex"));
    });
    await incompleteBackup(wire);
    const copy = await restored({}, `${store.url} --accept-data-loss`);
    await copy.opened("t");
    const errorOfCommitted = async () => (await copy.fetch("t", 0, { isolationLevel: 1 })).errorCode;
    await until(async () => await errorOfCommitted() !== ErrorCode.KAFKA_STORAGE_ERROR, "the examination");
    assert.equal(await errorOfCommitted(), ErrorCode.CORRUPT_MESSAGE);
  },
);

backupTest(
  "restore --accept-data-loss skips the offsets of a segment that was missing during the backup",
  {},
  async ({ wire, store, restored }) => {
    await wire.createTopic("t", small);
    await write(wire, "t", "abcdefg", VALUE_BYTES);
    await whileStopped(wire, () => Deno.removeSync(segmentsOf(wire)[1]));
    await incompleteBackup(wire);
    const copy = await restored({}, `${store.url} --accept-data-loss`);
    assert.deepEqual(await valuesOf(copy, "t"), [..."abefg"]);
  },
);

backupTest(
  "Fetch of a damaged segment returns KAFKA_STORAGE_ERROR until the object store is available for healing",
  {},
  async ({ wire, store }) => {
    await backedUp(wire, "abcd");
    await whileStopped(wire, () => damage(segmentsOf(wire)[0], 100));
    Deno.renameSync(store.path, `${store.path}-away`);
    try {
      await wire.opened("t");
      await until(
        async () => /cannot get records from the object store/.test((await tryAdmin("health", wire)).out),
        "health",
      );
      assert.equal((await wire.fetch("t", 0)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
      await write(wire, "t", "e");
    } finally {
      Deno.renameSync(`${store.path}-away`, store.path);
    }
    assert.deepEqual(await valuesOf(wire, "t"), [..."abcde"]);
  },
);

backupTest("An offline partition keeps its last backup, and backup status reports it", eagerGc, async (setup) => {
  const { wire, restored, garbageCollected } = setup;
  await wire.createTopic("u");
  await backedUp(wire, "abc");
  await write(wire, "t", "de");
  await admin("groups reset-offsets g --topic t --to-offset 5 --execute", wire);
  await whileStopped(wire, () => Deno.removeSync(`${wire.folder}/t/0`, { recursive: true }));
  await write(wire, "u", "xy");
  await incompleteBackup(wire);
  await assertRefused(/t\/0 lacks any records from offset 3 on: the partition was offline/, "backup status", wire);
  await garbageCollected();
  const copy = await restored({}, `${setup.store.url} --accept-data-loss`);
  assert.deepEqual([await valuesOf(copy, "t"), await valuesOf(copy, "u")], [[..."abc"], [..."xy"]]);
  assert.match((await tryAdmin("groups describe g", copy)).out, /^t +0 +3 +3 /m);

  await whileStopped(wire, () => Deno.mkdirSync(`${wire.folder}/t/0`));
  assert.deepEqual(await valuesOf(wire, "t"), [..."abc"]);
  assert.deepEqual((await admin("backup run", wire)).problems, []);
});

backupTest(
  "A topic whose folder vanishes stays in the backups until it is restored or its loss is accepted",
  eagerGc,
  async ({ wire, garbageCollected }) => {
    await wire.createTopic("u");
    await backedUp(wire, "abc");
    await wire.restart(async () => {
      for (const name of ["t", "u"]) await removeWhileInUse(`${wire.folder}/${name}`);
    });
    await wire.createTopic("u");
    await incompleteBackup(wire);
    await garbageCollected();
    await assertRefused(/t\/0 lacks .* vanished/, "backup status", wire);
    await admin("topics restore t --from backup --execute --accept-data-loss", wire);
    assert.deepEqual(await valuesOf(wire, "t"), [..."abc"]);
    assert.match((await incompleteBackup(wire)).problems.join(), /^u-lost-\w+\/0 lacks [^/]*$/);
    assert.deepEqual((await admin("backup run --accept-data-loss", wire)).problems, []);
  },
);

backupTest(
  "backup run --accept-data-loss lets consumers skip the gap after a crash lost the last segment",
  {},
  async ({ wire }) => {
    await backedUp(wire, "abc");
    await whileStopped(wire, () => {
      Deno.removeSync(segmentsOf(wire).at(-1)!);
      // The fence of a leader that has died.
      Deno.mkdirSync(`${wire.folder}/t/0/.owner.leader.${wire.topicId("t")}.0.dead-1`);
    });
    await incompleteBackup(wire);
    await admin("backup run --accept-data-loss", wire);
    await write(wire, "t", "d");
    assert.deepEqual(await valuesOf(wire, "t"), [..."abcd"]);
    await admin("backup verify", wire);
  },
);

backupTest("A log with a damaged .remote file and a missing last segment is healed", {}, async ({ wire }) => {
  await backedUp(wire, "ab", { ...tiered, "segment.bytes": "200" });
  await untilLocalFrom(wire, "t", 1);
  const [stub, last] = segmentsOf(wire).filter((path, at) => at > 0 || path.endsWith(".remote"));
  await whileStopped(wire, () => {
    Deno.truncateSync(stub, 10);
    Deno.removeSync(last);
  });
  assert.deepEqual(await valuesOf(wire, "t"), [..."ab"]);
});

backupTest(
  "A key deleted since the backup is compacted away again after its segment is healed",
  { "log.cleaner.backoff.ms": 20 },
  async ({ wire }) => {
    const compacted = { "cleanup.policy": "compact", "delete.retention.ms": "0", "min.cleanable.dirty.ratio": "0" };
    const append = (key: string, value: string | null) => wire.append("t", { records: [{ key, value }] });
    await wire.createTopic("t", { ...compacted, "segment.bytes": "100" });
    await wire.append("t", { records: [{ key: "a", value: "kept" }, { key: "b", value: "erased" }] });
    await admin("backup run", wire);
    // Lets the leader see the backup.
    await wire.restart();
    await append("b", null);
    for (const round of "1234") {
      const offset = await append("c", round);
      const checkpoint = () =>
        Deno.readTextFile(`${wire.folder}/t/0/cleaner-checkpoint.json`).then(JSON.parse, () => ({}));
      await until(async () => (await checkpoint()).cleanedUpTo === offset, "compaction");
    }
    await whileStopped(wire, () => damage(segmentsOf(wire)[0], 65));
    await until(
      async () => fetchedValues((await wire.fetch("t", 0)).records).join() === "kept",
      "healing and compaction",
    );
    await untilHealed(wire, 1);
  },
);

backupTest(
  "Damage that is found during the upload of its records is healed after that upload",
  {},
  async ({ store }) => {
    let beforePublishing = () => Promise.resolve();
    async function rename(from: string, to: string) {
      if (to.includes("/backups/")) await beforePublishing();
      await realDisk.rename(from, to);
    }
    await using wire = await WireBroker.start(
      { ...onRequest, "backup.url": store.url },
      { disk: { ...realDisk, rename } },
    );
    await wire.createTopic("t", small);
    await write(wire, "t", "abc", VALUE_BYTES);
    await wire.restart();
    beforePublishing = async () => {
      beforePublishing = () => Promise.resolve();
      damage(segmentsOf(wire)[0], 100);
      await until(async () => (await wire.fetch("t", 0)).errorCode === ErrorCode.CORRUPT_MESSAGE, "an error");
    };
    await admin("backup run", wire);
    await write(wire, "t", "d");
    await admin("backup run", wire);
    assert.deepEqual(await valuesOf(wire, "t"), [..."abcd"]);
  },
);

backupTest("Healing and cloning use an earlier backup if the latest is unreadable", {}, async ({ wire, store }) => {
  await wire.createTopic("u");
  await backedUp(wire, "a", {});
  const first = pathsIn(store.path, OBJECT);
  await write(wire, "t", "bc", VALUE_BYTES);
  await admin("backup run", wire);
  await whileStopped(wire, () => {
    for (const path of pathsIn(store.path, OBJECT)) if (!first.includes(path)) Deno.removeSync(path);
    Deno.removeSync(`${wire.folder}/u`, { recursive: true });
    damage(segmentsOf(wire)[0], 100);
  });
  await assertRefused(
    /cannot be read, and no incremental backup leads up to/,
    "topics clone t earlier --from backup",
    wire,
  );
  await admin("topics clone t earlier --from backup --accept-data-loss", wire);
  assert.match((await incompleteBackup(wire)).problems.join(), /^u\/0 lacks [^/]* vanished [^/]*$/);
  assert.deepEqual(await valuesOf(wire, "t"), [..."abc"]);
});

backupTest("A missing segment is healed from the backup even if __cluster/backup is lost too", {}, async ({ wire }) => {
  await backedUp(wire, "abcde");
  await whileStopped(wire, () => {
    Deno.removeSync(`${wire.folder}/__cluster/backup`, { recursive: true });
    Deno.removeSync(segmentsOf(wire)[1]);
  });
  await admin("backup run", wire);
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcde"]);
});

for (const reader of ["a consumer", "the background verification"]) {
  Deno.test(`A passing read error that ${reader} meets is not reported as damage, and health recovers`, async () => {
    using store = temporaryFolder();
    const disk = new HookedDisk();
    const messages: string[] = [];
    const logger = { ...silentLogger, with: () => logger, error: (message: string) => void messages.push(message) };
    const settings = reader === "a consumer"
      ? { "backup.url": store.url, ...onRequest }
      : { "log.verification.backoff.ms": 100, "log.verification.io.max.bytes.per.second": 1e9 };
    await using wire = await WireBroker.start(settings, { disk, logger });
    await wire.createTopic("t");
    if (reader === "a consumer") await admin("backup run", wire);
    await write(wire, "t", "ab", VALUE_BYTES);
    await wire.restart();
    await write(wire, "t", "c", VALUE_BYTES);
    disk.hook = failing("read", /\/t\/0\/\w+-0+\.log$/);
    if (reader === "a consumer") assert.equal((await wire.fetch("t", 0)).errorCode, ErrorCode.KAFKA_STORAGE_ERROR);
    // Only the first paragraph counts: the recent warnings below it include those of other tests in this process.
    const health = async () => (await tryAdmin("health", wire)).out.split("\n\n")[0];
    await until(async () => /cannot get records|damaged/.test(await health()), "health to show the error");
    assert.doesNotMatch(await health() + messages.join(), /damaged/);
    disk.hook = () => {};
    assert.deepEqual(await valuesOf(wire, "t"), [..."abc"]);
    await until(async () => !/cannot get records|damaged/.test(await health()), "health to recover");
  });
}

for (const [operation, place] of [["read", "sealed"], ["open-read", "sealed"], ["read", "last"]]) {
  Deno.test(`--accept-data-loss restores the backup's part of a ${place} segment whose ${operation} fails, and drops the rest`, async () => {
    using store = temporaryFolder();
    const disk = new HookedDisk();
    await using wire = await WireBroker.start({ "backup.url": store.url, ...onRequest }, { disk });
    await backedUp(wire, "abcde", {});
    await write(wire, "t", "fghij", VALUE_BYTES);
    const [path] = segmentsOf(wire);
    // The error belongs to the file, not to its name. The handle keeps the inode number from being reused.
    using file = Deno.openSync(path);
    const { ino } = file.statSync();
    const fail = failing(operation, /\.log$/);
    const beginFailing = () =>
      disk.hook = (name, other) =>
        statSync(other, { throwIfNoEntry: false })?.ino === ino ? fail(name, other) : undefined;
    await whileStopped(wire, () => place === "last" && beginFailing());
    if (place === "sealed") await write(wire, "t", "k").then(beginFailing);
    await until(async () => (await wire.fetch("t", 0)).errorCode === ErrorCode.KAFKA_STORAGE_ERROR, "the error");
    const problem = place === "last" ? /t\/0 .*cannot be opened/ : /t\/0 lacks offsets 0 to 9/;
    await until(async () => problem.test((await tryAdmin("health", wire)).out), "health");
    await admin("backup run --accept-data-loss", wire);
    if (place === "last") await write(wire, "t", "k");
    assert.deepEqual(await valuesOf(wire, "t"), [..."abcdek"]);
    await until(() => isHealthy(wire), "health to recover");
  });
}

Deno.test("A passing read error that a base backup meets is not reported as a loss, and health recovers", async () => {
  using store = temporaryFolder();
  const disk = new HookedDisk();
  await using wire = await WireBroker.start({ "backup.url": store.url, "backup.interval.ms": 3_600_000 }, { disk });
  await backedUp(wire, "a");
  await write(wire, "t", "bc", VALUE_BYTES);
  disk.hook = failing("read", /\.log$/);
  const { out, err } = await tryAdmin("backup run", wire);
  assert.match(out + err, /its files could not be read/);
  disk.hook = () => {};
  await until(() => isHealthy(wire), "health to recover", 120_000);
});

Deno.test("A segment whose replacement cannot be read either is not replaced again", async () => {
  using store = temporaryFolder();
  const disk = new HookedDisk();
  await using wire = await WireBroker.start({ "backup.url": store.url, ...onRequest }, { disk });
  await backedUp(wire, "abcdef");
  const copies = () => pathsIn(`${wire.folder}/t`, /-0+\.log\.cut-/).length;
  const fail = failing("read", /-0+\.log$/);
  await whileStopped(wire, () => disk.hook = fail);
  await until(async () => (await wire.fetch("t", 0), copies() > 0), "the first replacement");
  // Each attempt to heal reads the file a few times.
  let reads = 0;
  disk.hook = (
    operation,
    path,
  ) => (reads += Number(operation === "read" && /-0+\.log$/.test(path)), fail(operation, path));
  await until(async () => (await tryAdmin("backup run", wire), reads > 40), "further attempts");
  assert.equal(copies(), 1);
  disk.hook = () => {};
  await until(async () => (await wire.fetch("t", 0)).errorCode === ErrorCode.NONE, "the records");
  assert.deepEqual(await valuesOf(wire, "t"), [..."abcdef"]);
});
