/** The write-backs of more logs than may keep their files open. */

import assert from "node:assert/strict";
import { logFileName } from "../../../../../lib/partition_state.ts";
import { ignoreDiskError } from "../../../../../lib/volume/disk/disk.ts";
import { folderOfPartition, WalWorld } from "./wal_world.ts";

/** Two sets of 15 s. */
const DRAINED_MS = 31_000;

async function crowded(options = {}) {
  const { world, leader } = await WalWorld.create({ partitions: 8, maxOpenHandles: 5, ...options });
  await leader.write();
  await leader.write();
  assert.ok(leader.wal.isCrowded);
  return { world, leader };
}

Deno.test("A crowded WAL writes each segment back with one write and one sync, and keeps none open", async () => {
  const { world, leader } = await crowded();
  leader.disk.calls = [];
  await world.pass(DRAINED_MS, 500);
  for (const index of world.all) {
    const calls = leader.disk.matching(new RegExp(`/t/${index}/.*log$`)).map(({ call }) => call.split(" ")[0]);
    assert.deepEqual(calls, ["write", "sync"]);
  }
  assert.ok(leader.resources.handles.open <= 4, "only the WAL's files are open");
  assert.deepEqual(await world.valuesInWal(), []);
  await world.survivesCrash();
});

Deno.test("A crash after any disk call of a crowded write-back loses nothing, and looks like no damage", async () => {
  for (let point = 1, hasCrashed = true; hasCrashed; point++) {
    const { world, leader } = await crowded({ partitions: 2, maxOpenHandles: 1, setBytes: 3000, seed: point });
    world.disk.crashAfter(world.disk.operations + point);
    for (let round = 0; round < 5; round++) {
      await Promise.all([leader.write(), world.pass(100)]).catch(ignoreDiskError);
    }
    hasCrashed = world.disk.crashed;
    assert.ok(hasCrashed || leader.counters.writeBacks > 0);
    await world.survivesCrash();
  }
});

Deno.test("A crowded write-back stalls a log whose segment is gone, or which has a successor, and writes nothing", async () => {
  const { world, leader } = await crowded();
  await world.disk.remove(`${folderOfPartition(0)}/${logFileName(leader.logs[0].leaderEpoch, 0)}`);
  await world.node(1).lead([1]);
  leader.disk.calls = [];
  await world.pass(DRAINED_MS, 500);
  assert.deepEqual(leader.logs.slice(0, 3).map(({ stalled }) => stalled?.kind), ["gone", "superseded", undefined]);
  assert.deepEqual(leader.disk.matching(/^write .*\/t\/[01]\/.*log$/), []);
});
