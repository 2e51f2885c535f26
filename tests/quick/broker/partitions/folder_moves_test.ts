import assert from "node:assert/strict";
import { findDamage } from "../../../../lib/admin/repair.ts";
import { sleep, systemRandom } from "../../../../lib/base/clock.ts";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { FolderMoves } from "../../../../lib/broker/partitions/folders/folder_moves.ts";
import type { Partition } from "../../../../lib/broker/partitions/partition.ts";
import { LOCATION } from "../../../../lib/cluster/topics/data_folders.ts";
import { segmentStem } from "../../../../lib/partition_state.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import type { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { WITHOUT_BACKUP } from "../../../../lib/storage/repair/repair.ts";
import { closedSize } from "../../../../lib/storage/unopened_log.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { exists } from "../../../../lib/volume/disk/exists.ts";
import { openStorage } from "../../../support/brokers/broker_storage.ts";
import { LockingTopicStore } from "../../../support/brokers/cluster_state.ts";
import { steadyClock } from "../../../support/brokers/steady_clock.ts";
import { until } from "../../../support/processes/broker_process.ts";
import { CachingDisk } from "../../../support/simulation/caching_disk.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { unsyncedDisk } from "../../../support/volumes/unsynced_disk.ts";
import { batchOfBytes, failing, HookedDisk, produce } from "../../storage/support.ts";

const ID = "00000000-0000-4000-8000-000000000001";
let brokerEpoch = 0;

/** One broker's partitions and moves, on the named data folders. */
async function brokerOn(root: string, volume: Disk, names = ["base", "other"]) {
  const disk = new HookedDisk(volume);
  const dataFolders = names.map((name) => `${root}/${name}`);
  const storage = await openStorage({ disk, clock: steadyClock, dataFolders, epoch: ++brokerEpoch });
  const { config, folders, partitions, topicStore } = storage;
  const resumed: string[] = [];
  const doubt = { isPending: false };
  const session = {
    isValid: () => !doubt.isPending,
    confirm: () => Promise.resolve(!(doubt.isPending = false)),
    verify: () => Promise.resolve(!(doubt.isPending = false)),
  };
  const space = {
    roomBytes: Infinity,
    admit: (bytes: number): string | null => (space.roomBytes -= bytes) < 0 ? "full" : null,
  };
  const hung = new Set<string>();
  const isHung = (directory: string) => hung.has(directory);
  storage.guardedDisk.isHung = isHung;
  const moves = new FolderMoves({
    ...storage.platform,
    guardedDisk: { spaceAt: () => space, isHung },
    config,
    folders,
    partitions,
    session,
    isPresent: (name, topicId) => topicStore.isPresent({ name, topicId }),
    onResumed: (topic, index) => void resumed.push(`${topic}/${index}`),
  });
  return {
    root,
    disk,
    partitions,
    moves,
    resumed,
    folders,
    config,
    doubt,
    space,
    hung,
    leadershipOf: async (index: number) => (await folders.locate(`${root}/base/t/${index}`, ID)).directory,
    lead: (epoch: number, index = 0) => storage.lead("t", index, epoch),
    /** Moves partition 0, and returns it as it is led afterwards. */
    async moveTo(folder: string): Promise<Partition> {
      const before = resumed.length;
      assert.equal(await moves.request("t", 0, `${root}/${folder}`), ErrorCode.NONE);
      await until(() => resumed.length > before, "the move");
      return partitions.get("t", 0)!;
    },
    /** Asks for a move of partition 0, and waits until it has ended in any way. */
    async tryMove(folder: string): Promise<void> {
      await moves.request("t", 0, `${root}/${folder}`);
      await until(() => [...moves.to(`${root}/${folder}`)].length === 0, "the end of the move");
    },
    async [Symbol.asyncDispose]() {
      await moves.stop();
      await storage.stop();
    },
  };
}

type Broker = Awaited<ReturnType<typeof brokerOn>>;

/**
 * Runs a test with three brokers. `remote` is on another machine, which caches whatever a network volume may. `early`
 * has started before the second data folder was added.
 */
async function world(test: (broker: Broker, remote: Broker, early: Broker) => Promise<void>): Promise<void> {
  using temporary = temporaryFolder();
  const root = temporary.path;
  await Deno.mkdir(`${root}/base/__cluster`, { recursive: true });
  const store = new LockingTopicStore({ disk: unsyncedDisk, clock: steadyClock, dataFolder: `${root}/base` });
  await store.createTopic({ name: "t", topicId: ID, partitions: [0] });
  await using early = await brokerOn(root, unsyncedDisk, ["base"]);
  await using broker = await brokerOn(root, unsyncedDisk);
  await using remote = await brokerOn(root, new CachingDisk(unsyncedDisk, steadyClock, Infinity, "all"));
  await test(broker, remote, early);
}

async function logOf(partition: Partition): Promise<PartitionLog> {
  await partition.opened();
  return partition.openLog!;
}

async function appendTo(partition: Partition, value: string | Uint8Array = "x"): Promise<void> {
  const log = await logOf(partition);
  const outcome = log.append(buildBatch({ timestamp: 1, records: [{ value }] }), 1);
  assert.ok(outcome.kind === "appended");
  await log.durable(outcome.ticket);
}

Deno.test("A throttled move to another data folder goes on when its throttle is removed", async () => {
  await world(async ({ root, config, moves, lead, resumed }) => {
    await appendTo(lead(4), new Uint8Array(100_000));
    config.replaceAltered("dynamic-broker", new Map([["replica.alter.log.dirs.io.max.bytes.per.second", 1]]));
    await moves.request("t", 0, `${root}/other`);
    await sleep(steadyClock, 300);
    assert.deepEqual(resumed, []);
    config.replaceAltered("dynamic-broker", new Map());
    await until(() => resumed.length > 0, "the move");
  });
});

Deno.test("A partition that moves to another data folder keeps its records and its leader epoch", async () => {
  await world(async ({ root, moves, leadershipOf, lead, moveTo }) => {
    const before = lead(4);
    await appendTo(before);
    const after = await moveTo("other/");
    assert.equal(await leadershipOf(0), `${root}/other/${ID}/0`, "with or without a slash at the end");
    assert.deepEqual([after === before, after.leaderEpoch], [false, 4]);
    assert.equal((await logOf(after)).logEndOffset, 1);
    assert.equal(await moves.request("t", 0, `${root}/other`), ErrorCode.NONE, "it is there already");
    assert.deepEqual([...moves.to(`${root}/other`)], []);
  });
});

for (const [late, epoch] of [["bytes", 1], ["segments", 2]] as const) {
  Deno.test(`A folder move copies the ${late} that a new leader's stale file cache does not show`, async () => {
    await world(async ({ root, partitions, lead }, remote) => {
      let partition = lead(1);
      await appendTo(partition);
      await closedSize(remote.disk, `${root}/base/t/0`);
      if (epoch > 1) {
        await partitions.relinquishAll();
        partition = lead(epoch);
      }
      await appendTo(partition);
      await partitions.relinquishAll();
      remote.lead(3);
      assert.equal((await logOf(await remote.moveTo("other"))).logEndOffset, 2);
    });
  });
}

for (const use of ["opens", "moves"]) {
  Deno.test(`A new leader that ${use} a moved partition finds it despite a stale file cache`, async () => {
    await world(async ({ partitions, lead, moveTo }, remote) => {
      await appendTo(lead(1));
      await remote.leadershipOf(0);
      await moveTo("other");
      await partitions.relinquishAll();
      const partition = remote.lead(2);
      await partition.located();
      if (use === "moves") await remote.tryMove("other");
      assert.equal((await logOf(remote.partitions.get("t", 0)!)).logEndOffset, 1);
    });
  });
}

Deno.test("A broker that lacks a data folder starts no second log for a partition in it", async () => {
  await world(async ({ root, partitions, lead, moveTo }, _, early) => {
    await appendTo(lead(1));
    await moveTo("other");
    await partitions.relinquishAll();
    const partition = early.lead(2);
    await partition.opened();
    assert.equal(await partition.log(), ErrorCode.KAFKA_STORAGE_ERROR);
    assert.deepEqual(
      (await unsyncedDisk.list(`${root}/base/t/0`)).map(({ name }) => name).filter((name) => name[0] !== "."),
      [],
    );

    lead(3);
    await moveTo("base");
    await partitions.relinquishAll();
    assert.equal((await logOf(early.lead(4))).logEndOffset, 1, "it serves one that has come back");
  });
});

Deno.test("A broker that lacks a data folder does not serve an old copy if the location file is damaged", async () => {
  await world(async ({ root, disk, partitions, lead, moveTo }, _, early) => {
    await appendTo(lead(1));
    disk.hook = failing("remove", /base.*\.log$/);
    await appendTo(await moveTo("other"));
    await partitions.relinquishAll();
    await Deno.writeTextFile(`${root}/base/t/0/${LOCATION}`, "");
    assert.equal(await logOf(early.lead(2)), null);
  });
});

Deno.test("A folder move keeps the old copy if it cannot fence it, and a move back loses no record", async () => {
  await world(async ({ root, disk, lead, moveTo }) => {
    await appendTo(lead(1));
    await logOf(await moveTo("other"));
    disk.hook = failing("makeFolder", /other/, "no-space");
    await appendTo(await moveTo("base"));
    assert.ok(await exists(disk, `${root}/other/${ID}/0/${segmentStem(1, 0)}.log`));
    disk.hook = () => {};
    assert.equal((await logOf(await moveTo("other"))).logEndOffset, 2);
  });
});

Deno.test("The copy that a failed move leaves is removed with its topic", async () => {
  await world(async ({ root, disk, folders, lead, moveTo }) => {
    await appendTo(lead(1));
    disk.hook = failing("rename", /location/);
    await moveTo("other");
    await folders.removeTopic([`${root}/base/t/0`], ID);
    assert.equal(await exists(disk, `${root}/other/${ID}`), false);
  });
});

Deno.test("Removing a topic's files fails on a broker that lacks the data folder that holds them", async () => {
  await world(async ({ root, lead, moveTo }, _, early) => {
    lead(1);
    await moveTo("other");
    await assert.rejects(early.folders.removeTopic([`${root}/base/t/0`], ID), { kind: "not-found" });
  });
});

/** Returns a hook that runs `meanwhile` before the first matching operation. */
function once(operation: string, match: RegExp, meanwhile: () => Promise<unknown>): HookedDisk["hook"] {
  let isDone = false;
  return async (found, path) => {
    if (isDone || found !== operation || !match.test(path)) return;
    isDone = true;
    await meanwhile();
  };
}

Deno.test("A folder move is cancelled when leadership is lost, and keeps the next leader's records", async () => {
  await world(async ({ root, disk, lead, tryMove, resumed, leadershipOf }, remote) => {
    const partition = lead(1);
    await appendTo(partition);
    disk.hook = once("open-create", /other\/.*\.log/, async () => {
      await appendTo(remote.lead(2));
      await partition.openLog!.deleteRecords(-1);
      assert.ok(partition.release());
    });
    await tryMove("other");
    assert.deepEqual([await leadershipOf(0), resumed], [`${root}/base/t/0`, []]);
    assert.equal((await logOf(remote.lead(3))).logEndOffset, 2);
  });
});

Deno.test("A folder move completes although the broker's session is briefly unconfirmed", async () => {
  await world(async ({ root, disk, doubt, lead, moveTo, leadershipOf }) => {
    await appendTo(lead(1));
    disk.hook = once("syncFolder", /other\/.*\/0$/, () => Promise.resolve(doubt.isPending = true));
    assert.equal((await logOf(await moveTo("other"))).logEndOffset, 1);
    assert.equal(await leadershipOf(0), `${root}/other/${ID}/0`);
  });
});

Deno.test("A slow move to the first data folder does not overwrite a recreated topic's segment", async () => {
  await world(async ({ root, disk, partitions, lead, moveTo, tryMove }) => {
    const home = `${root}/base/t/0`;
    await appendTo(lead(0));
    await logOf(await moveTo("other"));
    const segment = `${home}/${segmentStem(0, 0)}.log`;
    disk.hook = once("stat", /0{20}\.log$/, async () => {
      await partitions.abandonTopic("t");
      await Deno.remove(home, { recursive: true });
      await Deno.mkdir(home);
      await Deno.writeTextFile(segment, "new");
    });
    await tryMove("base");
    assert.equal(await Deno.readTextFile(segment), "new");
  });
});

Deno.test("A folder move copies a file that changes while the partition is closed", async () => {
  await world(async ({ root, disk, lead, moveTo }) => {
    const partition = lead(1);
    const [first, second] = ["a", "b"].map((name) => `${root}/base/t/0/${name}`);
    for (const path of [first, second]) await Deno.writeTextFile(path, "one");
    const merge = once("stat", /\/b$/, async () => {
      await Deno.writeTextFile(first, "both");
      await Deno.remove(second);
    });
    disk.hook = (...call) => partition.state === "closed" ? merge(...call) : undefined;
    await moveTo("other");
    assert.equal(await Deno.readTextFile(`${root}/other/${ID}/0/a`), "both");
  });
});

Deno.test("A folder move under continuous writes copies only the new bytes of a growing segment", async () => {
  await world(async ({ disk, lead, moveTo }) => {
    const partition = lead(1);
    for (let count = 0; count < 10; count++) await appendTo(partition, new Uint8Array(500_000));
    const copiedBytes = () =>
      [...disk.bytesWritten].reduce((sum, [path, bytes]) => path.includes("/other/") ? sum + bytes : sum, 0);
    disk.hook = async (operation, path) => {
      if (operation === "sync" && path.includes("/other/") && partition.state === "leading") await appendTo(partition);
    };
    await moveTo("other");
    assert.ok(copiedBytes() < 6_000_000, `${copiedBytes()} bytes were copied`);
  });
});

for (const operation of ["remove", "syncFolder"]) {
  Deno.test(`After a move whose ${operation} failed, a partition is served without its former folder`, async () => {
    await world(async ({ root, disk, partitions, lead, moveTo }, _, early) => {
      await appendTo(lead(1));
      await moveTo("other");
      disk.hook = operation === "remove"
        ? failing(operation, /other.*\.log$/)
        : once("rename", /location/, () => Promise.resolve(disk.hook = failing(operation, /t\/0$/)));
      await moveTo("base");
      await partitions.relinquishAll();
      assert.ok(await exists(disk, `${root}/other/${ID}/0`));
      assert.equal((await logOf(early.lead(2)))?.logEndOffset, 1);
    });
  });
}

Deno.test("A folder move waits until the broker leads the partition, and rejects unknown or unusable folders", async () => {
  await world(async ({ root, lead, moves, resumed, leadershipOf }) => {
    assert.equal(await moves.request("t", 1, "/nowhere"), ErrorCode.LOG_DIR_NOT_FOUND);
    assert.equal(await moves.request("t", 1, `${root}/other`), ErrorCode.NONE);
    assert.deepEqual([...moves.to(`${root}/other`)], [], "it is nobody's yet");
    await Deno.mkdir(`${root}/base/t/1`, { recursive: true });
    lead(0, 1);
    await until(() => resumed.includes("t/1"), "the move");
    assert.equal(await leadershipOf(1), `${root}/other/${ID}/1`);
    await Deno.remove(`${root}/other/.kaas-folder.json`);
    assert.equal(await moves.request("t", 1, `${root}/other`), ErrorCode.KAFKA_STORAGE_ERROR);
  });
});

Deno.test("A move to a cordoned folder gets INVALID_REPLICA_ASSIGNMENT, or is dropped if already queued", async () => {
  await world(async ({ root, moves, config, lead, leadershipOf }) => {
    const cordon = () => config.replaceAltered("dynamic-default", new Map([["cordoned.log.dirs", [`${root}/other`]]]));
    cordon();
    assert.equal(await moves.request("t", 0, `${root}/other`), ErrorCode.INVALID_REPLICA_ASSIGNMENT);
    config.replaceAltered("dynamic-default", new Map());
    assert.equal(await moves.request("t", 0, `${root}/other`), ErrorCode.NONE);
    cordon();
    lead(1);
    await until(() => [...moves.to(`${root}/other`)].length === 0, "the end of the queued move");
    assert.equal(await leadershipOf(0), `${root}/base/t/0`);
  });
});

Deno.test("A folder move stops at its target's reserve or disk quota, and removes the partial copy", async () => {
  await world(async ({ root, disk, lead, leadershipOf, space, tryMove }) => {
    const log = await logOf(lead(4));
    for (let segment = 0; segment < 3; segment++) {
      await produce(log, batchOfBytes(10_000));
      await log.roll();
    }
    for (const isQuota of [false, true]) {
      space.roomBytes = isQuota ? Infinity : 25_000;
      if (isQuota) disk.hook = failing("write", /other\/.*2\.log\./, "no-space");
      await tryMove("other");
      assert.equal(await leadershipOf(0), `${root}/base/t/0`);
      assert.deepEqual([...Deno.readDirSync(`${root}/other/${ID}/0`)], []);
    }
  });
});

Deno.test("A partition that is being handed over to another broker stays in its folder", async () => {
  await world(async ({ root, moves, resumed, leadershipOf, lead }) => {
    const partition = lead(4);
    await partition.opened();
    assert.equal(await moves.request("t", 0, `${root}/other`), ErrorCode.NONE);
    await partition.relinquish();
    await until(() => [...moves.to(`${root}/other`)].length === 0, "the end of the move");
    assert.deepEqual([await leadershipOf(0), resumed], [`${root}/base/t/0`, []]);
  });
});

for (
  const [step, operation, target] of [
    ["its last copy", "syncFolder", "other"],
    ["the removal of the old copy", "makeFolder", "base"],
  ]
) {
  Deno.test(`A folder move that hangs in ${step} reopens the partition, and loses nothing when it resumes`, async () => {
    await world(async ({ root, disk, hung, lead, moveTo, leadershipOf, partitions }) => {
      await appendTo(lead(1));
      if (target === "base") await logOf(await moveTo("other"));
      const sick = `${root}/other/${ID}/0`;
      const wakes = Promise.withResolvers<void>();
      disk.hook = (name, path) =>
        name === operation && path.startsWith(sick) && partitions.get("t", 0)?.state === "closed"
          ? (hung.add(sick), wakes.promise)
          : undefined;
      try {
        await appendTo(await moveTo(target));
      } finally {
        wakes.resolve();
      }
      await disk.settled();
      await partitions.relinquishAll();
      assert.deepEqual([await leadershipOf(0), (await logOf(lead(2))).logEndOffset], [`${root}/base/t/0`, 2]);
    });
  });
}

for (const flaw of ["an empty listing", "coarse times"]) {
  Deno.test(`A folder move's final copy is complete despite ${flaw} from the file system`, async () => {
    await world(async ({ root, disk, lead, moveTo, partitions }) => {
      const before = lead(1);
      for (let count = 0; count < 3; count++) await appendTo(before);
      await (await logOf(before)).deleteRecords(1);
      if (flaw === "an empty listing") await partitions.relinquishAll().then(() => lead(2));
      const list = disk.list.bind(disk);
      const stat = disk.stat.bind(disk);
      let isCopied = false;
      let wasEmpty = flaw === "coarse times";
      disk.stat = async (path) => ({ ...await stat(path), modifiedMs: 0 });
      disk.list = (path) =>
        partitions.get("t", 0)?.state === "closed" && !wasEmpty && path === `${root}/base/t/0`
          ? (wasEmpty = true, Promise.resolve([]))
          : list(path);
      disk.hook = async (operation, path) => {
        if (operation !== "rename" || path !== `${root}/other/${ID}/0/manifest.json` || isCopied) return;
        isCopied = true;
        if (flaw === "coarse times") await before.openLog!.deleteRecords(2);
      };
      const log = await logOf(await moveTo("other"));
      assert.deepEqual([log.logStartOffset, log.logEndOffset], [flaw === "coarse times" ? 2 : 1, 3]);
    });
  });
}

for (const direction of ["out of", "into"]) {
  Deno.test(`The stale copy of a move ${direction} the first folder is not served if the location file is lost`, async () => {
    await world(async ({ root, disk, partitions, lead, moveTo, tryMove }) => {
      await appendTo(lead(1));
      if (direction === "out of") disk.hook = failing("remove", /base.*\.log$/);
      await appendTo(await moveTo("other"));
      if (direction === "into") {
        disk.hook = failing("rename", /base.*manifest/);
        await tryMove("base");
      }
      disk.hook = () => {};
      await partitions.relinquishAll();
      await Deno.remove(`${root}/base/t/0/${LOCATION}`);
      assert.ok(await logOf(lead(2)) === null);
    });
  });
}

Deno.test("The stale copy in a full first data folder is not served if the location file is lost", async () => {
  await world(async ({ root, disk, partitions, lead, moveTo }) => {
    await appendTo(lead(1));
    const record = `${root}/base/t/0/${LOCATION}`;
    disk.hook = async (operation, path) => {
      const hasMoved = (await Deno.readTextFile(record).catch(() => "")).includes('"from"');
      if (hasMoved && operation !== "rename" && /base.*\.(log|tmp)$/.test(path) && !path.includes("index")) {
        throw new DiskError("no-space", operation, path);
      }
    };
    await appendTo(await moveTo("other"));
    disk.hook = () => {};
    await partitions.relinquishAll();
    await Deno.remove(record);
    assert.ok(await logOf(lead(2)) === null);
  });
});

for (const lost of [[`other/${ID}`, `base/t/0/${LOCATION}`], [`other/${ID}`], ["base/t/0"]]) {
  Deno.test(`Without ${lost.join(" and ")}, a partition is offline until it is repaired`, async () => {
    await world(async ({ root, disk, partitions, lead, moveTo }) => {
      const write = (path: string, json: object) => Deno.writeTextFile(`${root}/base/${path}`, JSON.stringify(json));
      await write("__cluster/cluster.json", { clusterId: "test-cluster", formatVersion: 1 });
      await write("__cluster/assignment.json", { topics: [{ name: "t", topicId: ID }], partitions: [{ topic: "t" }] });
      await appendTo(lead(1));
      await moveTo("other");
      await partitions.relinquishAll();
      for (const path of lost) await Deno.remove(`${root}/${path}`, { recursive: true });
      assert.ok(await logOf(lead(2)) === null);
      const repairAll = async () => {
        const damages = await findDamage({ disk, random: systemRandom, dataFolder: `${root}/base` });
        for (const { repair } of damages) await repair!();
      };
      await repairAll();
      const partition = lead(3);
      // The home folder still shows that the log had begun, so its offsets are given up, and not used again.
      const skipsOffsets = lost.length === 2;
      if (skipsOffsets) {
        assert.equal(await logOf(partition), null);
        await repairAll();
        await partition.heal(WITHOUT_BACKUP);
      }
      assert.equal((await logOf(partition)).logEndOffset, skipsOffsets ? 2 ** 31 : lost[0] === "base/t/0" ? 1 : 0);
    });
  });
}

Deno.test("With two copies and an empty location file, a partition is offline until repair picks the newer", async () => {
  await world(async ({ root, disk, partitions, lead, moveTo }) => {
    await Deno.writeTextFile(
      `${root}/base/__cluster/cluster.json`,
      JSON.stringify({ clusterId: "test-cluster", formatVersion: 1 }),
    );
    await appendTo(lead(1));
    disk.hook = failing("remove", /base.*\.log$/);
    await appendTo(await moveTo("other"));
    await partitions.relinquishAll();
    await Deno.truncate(`${root}/base/t/0/${LOCATION}`);
    assert.equal(await logOf(lead(2)), null);
    const damages = await findDamage({ disk, random: systemRandom, dataFolder: `${root}/base` });
    await damages.find(({ files }) => files[0].endsWith(LOCATION))!.repair!();
    assert.equal((await logOf(lead(3))).logEndOffset, 2);
  });
});
