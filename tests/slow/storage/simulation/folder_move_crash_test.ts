/**
 * A partition moves between data folders, and the machine stops at each call of the disk in turn: whatever is found
 * afterwards, there is one place that counts, and everything that was acknowledged is there. The same for a leader that is
 * deposed at any of these points: what its successor took on counts.
 */

import assert from "node:assert/strict";
import { ErrorCode } from "../../../../lib/base/errors.ts";
import { silentLogger } from "../../../../lib/base/observability/logger.ts";
import { MoveAbandoned, moveToFolder } from "../../../../lib/broker/partitions/folders/folder_move.ts";
import { DataFolders, LOCATION } from "../../../../lib/cluster/topics/data_folders.ts";
import { sizeInBytes } from "../../../../lib/protocol/records/batch.ts";
import { buildBatch, recordsOf } from "../../../../lib/protocol/records/record.ts";
import { defaultLogConfig } from "../../../../lib/storage/log/log_config.ts";
import { PartitionLog } from "../../../../lib/storage/partition_log.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { exists } from "../../../../lib/volume/disk/exists.ts";
import { LEADER_ROLE } from "../../../../lib/volume/fence.ts";
import { failing, HookedDisk } from "../../../quick/storage/support.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { beforeEachCall } from "../../../support/volumes/intercept.ts";
import { noSession } from "../../../support/volumes/no_session.ts";

const PATHS = ["/base", "/one", "/two"];
const PLACE = "/base/t/0";
const TOPIC_ID = "00000000-0000-4000-8000-000000000000";
/** Marks the topic as created again. */
const NEXT_TOPIC = "/base/t/next";
/** The quick tier tries every third call and seed, and the further rounds try all. */
const STRIDE = Deno.env.has("KAAS_TEST_ROUNDS") ? 1 : 3;
const clock = new SimulatedClock();

function open(disk: Disk): Promise<DataFolders> {
  return DataFolders.open({ disk, logger: silentLogger, paths: PATHS, clusterId: "c" });
}

async function takeOver(disk: Disk, leaderEpoch: number): Promise<PartitionLog> {
  const topicId = await exists(disk, NEXT_TOPIC) ? "next" : TOPIC_ID;
  const fence = await (await open(disk)).acquire(PLACE, { role: LEADER_ROLE, epoch: leaderEpoch, topicId });
  return await PartitionLog.takeOver(fence, {
    barrier: noSession,
    leaderEpoch,
    clock,
    config: { ...defaultLogConfig, segmentBytes: 600 },
  });
}

/** Appends values from `from` on, each acknowledged. */
async function append(log: PartitionLog, from: number, count: number): Promise<void> {
  for (let value = from; value < from + count; value++) {
    const outcome = log.append(buildBatch({ timestamp: 1, records: [{ value: String(value) }] }), clock.wallMs());
    assert.ok(outcome.kind === "appended");
    assert.equal(await log.durable(outcome.ticket), ErrorCode.NONE);
  }
}

async function values(log: PartitionLog): Promise<number[]> {
  const found: number[] = [];
  for (let offset = 0; offset < log.logEndOffset;) {
    const outcome = await log.read({ offset, maxBytes: 1 << 20, minOneBatch: true, limit: "highWatermark" });
    assert.ok(outcome.kind !== "refused");
    for (let at = 0; at < outcome.bytes.length; at += sizeInBytes(outcome.bytes, at)) {
      const records = recordsOf(outcome.bytes.subarray(at, at + sizeInBytes(outcome.bytes, at)));
      assert.ok(Array.isArray(records));
      for (const { value, offset: at } of records) {
        found.push(Number(new TextDecoder().decode(value!)));
        offset = at + 1;
      }
    }
    outcome.release();
  }
  return found;
}

async function prepare(seed: number): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed), clock });
  for (const folder of ["/base/__cluster", PLACE, "/one", "/two"]) await disk.makeFolder(folder);
  for (const folder of ["/base/t", "/base", "/"]) await disk.syncFolder(folder);
  return disk;
}

async function move(disk: Disk, log: PartitionLog, target: string, mayLead = () => true, between = async () => {}) {
  await moveToFolder({
    clock,
    disk,
    folders: await open(disk),
    homeDirectory: PLACE,
    topicId: TOPIC_ID,
    leaderEpoch: log.leaderEpoch,
    target,
    isOpen: true,
    roll: () => log.roll(),
    async close() {
      await between();
      await log.relinquish();
    },
    mayLead,
    isPresent: async () => !await exists(disk, NEXT_TOPIC),
    paced: () => Promise.resolve(),
  });
}

const range = (count: number) => Array.from({ length: count }, (_, value) => value);

Deno.test("A partition moves between data folders and back with all its data, and leaves no files behind", async () => {
  const disk = await prepare(1);
  let log = await takeOver(disk, 1);
  let count = 0;
  for (const target of ["/one", "/two", "/base", "/two", "/one", "/base"]) {
    await append(log, count, 12);
    count += 12;
    // What comes while most of it is copied belongs to it, too.
    await move(disk, log, target, () => true, () => append(log, count, 3));
    count += 3;
    log = await takeOver(disk, log.leaderEpoch);
    assert.deepEqual(await values(log), range(count), `in ${target}`);
    for (const path of PATHS) {
      const files = await disk.list(path === "/base" ? PLACE : `${path}/${TOPIC_ID}/0`).catch(() => []);
      assert.equal(files.some(({ name }) => name.endsWith(".log")), path === target, path);
    }
  }
  await move(disk, log, "/base");
  assert.equal(
    (await log.read({ offset: 0, maxBytes: 100, minOneBatch: true, limit: "highWatermark" })).kind,
    "batches",
  );
});

Deno.test("After a crash at any step of a move, one location is valid and has all acknowledged records", async () => {
  for (const [first, second] of [["/one", null], ["/one", "/base"], ["/one", "/two"], ["/two", "/base"]] as const) {
    for (let calls = 1;; calls += STRIDE) {
      const disk = await prepare(calls);
      let log = await takeOver(disk, 1);
      await append(log, 0, 8);
      if (second !== null) {
        await move(disk, log, first);
        log = await takeOver(disk, 2);
        await append(log, 8, 2);
      }
      const count = second === null ? 8 : 10;
      disk.crashAfter(disk.operations + calls);
      let finished = false;
      try {
        await move(disk, log, second ?? first);
        finished = true;
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
      }
      const after = disk.restart();
      const next = await takeOver(after, 3);
      assert.deepEqual(await values(next), range(count), `stopped after call ${calls} of a move to ${second ?? first}`);
      await append(next, count, 2);
      // And it can be moved again, wherever it is.
      await move(after, next, "/two");
      assert.deepEqual(await values(await takeOver(after, 4)), range(count + 2), `call ${calls}: moved again`);
      if (finished) break;
    }
  }
});

Deno.test("A moved partition's new records survive a power loss after a failed sync of its location file", async () => {
  for (let seed = 0; seed < 20; seed++) {
    const disk = await prepare(seed);
    const log = await takeOver(disk, 1);
    await append(log, 0, 2);
    const hooked = new HookedDisk(disk);
    hooked.hook = failing("syncFolder", /t\/0$/);
    await assert.rejects(move(hooked, log, "/one"), DiskError);
    await append(await takeOver(disk, 1), 2, 2);
    assert.deepEqual(await values(await takeOver(disk.restart(), 2)), range(4), `seed ${seed}`);
  }
});

Deno.test("After repeated interrupted moves, the recorded location has all acknowledged records", async () => {
  for (let seed = 0; seed < 400; seed += STRIDE) {
    const random = new SeededRandom(seed);
    let disk = await prepare(seed);
    let count = 0;
    for (let round = 1; round <= 4; round++) {
      const log = await takeOver(disk, round);
      assert.deepEqual(await values(log), range(count), `seed ${seed}, round ${round}`);
      await append(log, count, 4);
      count += 4;
      disk.crashAfter(disk.operations + 1 + random.below(200));
      try {
        await move(disk, log, PATHS[random.below(3)]);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
      }
      disk = disk.restart();
    }
    assert.deepEqual(await values(await takeOver(disk, 9)), range(count), `seed ${seed}`);
  }
});

/**
 * Pauses a move at each of its calls in turn. `meanwhile` runs during the pause, and returns what must be found after the
 * move has gone on.
 */
async function pauseEverywhere(
  [source, target]: readonly string[],
  records: number,
  meanwhile: (disk: SimulatedDisk, depose: () => void) => Promise<number[]>,
): Promise<void> {
  for (let calls = 1;; calls += STRIDE) {
    const disk = await prepare(calls);
    let log = await takeOver(disk, 1);
    await append(log, 0, records);
    if (source !== "/base") {
      await move(disk, log, source);
      log = await takeOver(disk, 1);
    }
    const paused = Promise.withResolvers<boolean>();
    const resumed = Promise.withResolvers<void>();
    let left = calls;
    let isLeader = true;
    const slow = pausing(disk, async () => {
      if (--left !== 0) return;
      paused.resolve(true);
      await resumed.promise;
    });
    const moving = move(slow, log, target, () => isLeader).then(() => false, (error) => {
      if (!(error instanceof DiskError || error instanceof MoveAbandoned)) throw error;
    });
    if (!await Promise.race([paused.promise, moving])) return assert.ok(calls > 20);
    // Only the move is paused here. The log's own late writes are the subject of other tests.
    await log.abandon();
    const expected = await meanwhile(disk, () => isLeader = false);
    resumed.resolve();
    await moving;
    assert.deepEqual(
      await values(await takeOver(disk, 9)),
      expected,
      `paused at call ${calls}, ${source} to ${target}`,
    );
  }
}

const ROUTES = [["/base", "/one"], ["/one", "/base"], ["/one", "/two"]];

for (
  const [what, further] of [
    ["stays", []],
    ["moves back and forth", [1, 0]],
    ["moves to the same folder", [
      0,
      1,
    ]],
  ] as const
) {
  Deno.test(`A deposed leader's move changes nothing for a successor that ${what}`, async () => {
    for (const route of ROUTES) {
      for (const records of [0, 6]) {
        await pauseEverywhere(route, records, async (disk, depose) => {
          depose();
          let successor = await takeOver(disk, 2);
          for (const at of further) {
            await move(disk, successor, route[at]);
            await successor.abandon();
            successor = await takeOver(disk, 2);
          }
          await append(successor, records, 3);
          await successor.relinquish();
          return range(records + 3);
        });
      }
    }
  });
}

Deno.test("A takeover removes the temporary location file of a deposed leader's unfinished move", async () => {
  await pauseEverywhere(ROUTES[0], 6, async (disk, depose) => {
    depose();
    const folders = await open(disk);
    const { folder: directory } = await folders.acquire(PLACE, { role: LEADER_ROLE, epoch: 2, topicId: TOPIC_ID });
    const temporaries = (await disk.list(PLACE)).filter(({ name }) => name.startsWith(`.${LOCATION}.`));
    assert.deepEqual(temporaries, [], directory);
    return range(6);
  });
});

Deno.test("A late move of a deleted topic's partition does not affect a recreated topic", async () => {
  for (const route of ROUTES) {
    await pauseEverywhere(route, 6, async (disk) => {
      await disk.rename("/base/t", "/base/deleted");
      for (const folder of [PLACE, NEXT_TOPIC]) await disk.makeFolder(folder);
      const next = await takeOver(disk, 1);
      await append(next, 100, 3);
      await next.relinquish();
      return [100, 101, 102];
    });
  }
});

/** The disk as a process sees it that stops before some of its asynchronous calls. */
function pausing(disk: Disk, pause: () => Promise<void>): Disk {
  const paused = new Set(["open", "list", "stat", "readFile", "makeFolder", "rename", "remove", "syncFolder"]);
  return beforeEachCall(disk, (operation) => paused.has(operation) && pause());
}
