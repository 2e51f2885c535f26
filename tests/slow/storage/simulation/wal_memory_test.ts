/** Topics come and go faster than their entries leave the WAL. Those entries must keep little in memory. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { readPartitionFolder } from "../../../../lib/storage/takeover/partition_folder.ts";
import { WalReader } from "../../../../lib/storage/wal/wal_reader.ts";
import { DATA, folderOfPartition, WalWorld } from "../../../quick/storage/simulation/wal/wal_world.ts";

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc");

Deno.test("A WAL keeps the entries of abandoned logs, but lets the log objects be garbage-collected", async () => {
  const { world, leader } = await WalWorld.create({ partitions: 20 });
  await leader.write();
  const logs = leader.logs.map((log) => new WeakRef(log));
  await Promise.all(leader.logs.splice(0).map((log) => log.abandon()));
  await world.pass(40_000, 1000);
  // A weak reference holds its target until the current task ends.
  await sleep(0);
  collectGarbage();
  assert.ok(logs.filter((log) => log.deref()).length < logs.length / 2);
  await leader.wal.sweep(world.areNeeded);
  await world.survivesCrash();
});

Deno.test("A WalReader in constant use drops its cached entries of removed WAL files", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  const [pointer] = (await readPartitionFolder(world.disk, folderOfPartition(0))).state.walPointers;
  const reader = new WalReader();
  const counts = [];
  for (let second = 0; second < 30; second++) {
    counts.push((await reader.read({ disk: world.disk, clock: world.clock, dataFolder: DATA }, pointer)).pieces.length);
    await world.pass(1000, 1000);
  }
  assert.deepEqual([counts[0], counts.at(-1)], [1, 0]);
});

Deno.test("A WalReader keeps its entries outside malloc's heap, which would not shrink afterwards", async () => {
  const { world, leader } = await WalWorld.create();
  await leader.write();
  const [pointer] = (await readPartitionFolder(world.disk, folderOfPartition(0))).state.walPointers;
  const { pieces: [{ batches }] } = await new WalReader().read({ disk: world.disk, dataFolder: DATA }, pointer);
  assert.ok((batches.buffer as ArrayBuffer).resizable);
});
