import assert from "node:assert/strict";
import { CoalescedTask } from "../../../../lib/base/async/coalesced_task.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";

/** A folder whose syncs end when the test says so. */
function slowFolder() {
  const syncs: PromiseWithResolvers<void>[] = [];
  const syncFolder = () => {
    syncs.push(Promise.withResolvers<void>());
    return syncs.at(-1)!.promise;
  };
  return { syncs, shared: new CoalescedTask(syncFolder) };
}

/** Everything that can happen without the volume has happened. */
async function settle(): Promise<void> {
  for (let i = 0; i < 10; i++) await null;
}

Deno.test("CoalescedTask shares a run among those who called before it began, and later callers share the next", async () => {
  const { syncs, shared } = slowFolder();
  const answered: string[] = [];
  const ask = (name: string) => shared.run("/folder").then(() => answered.push(name));
  ask("a");
  ask("b");
  await settle();
  assert.equal(syncs.length, 1);
  ask("c");
  ask("d");
  await settle();
  assert.deepEqual([syncs.length, answered.length], [1, 0], "the one that runs may have missed their names");
  syncs[0].resolve();
  await settle();
  assert.deepEqual([syncs.length, answered], [2, ["a", "b"]]);
  syncs[1].resolve();
  await settle();
  assert.deepEqual(answered, ["a", "b", "c", "d"]);
});

Deno.test("A failed CoalescedTask run rejects its own callers, not those of the next run", async () => {
  const { syncs, shared } = slowFolder();
  const first = [shared.run("/folder"), shared.run("/folder")];
  await settle();
  const second = shared.run("/folder");
  syncs[0].reject(new DiskError("io", "sync folder", "/folder"));
  for (const one of first) await assert.rejects(one, DiskError);
  await settle();
  syncs[1].resolve();
  await second;
});
