/** Combinations of faults that random schedules form too rarely to guard against them. */

import assert from "node:assert/strict";
import { CHECKPOINT_NAME, CLEANER_CHECKPOINT_NAME } from "../../../../../lib/partition_state.ts";
import type { ReadFault } from "./failing_disk.ts";
import { FOLDER } from "./partition_files.ts";
import { HEALING_MS, runScript, type Script, scriptedTest } from "./script.ts";
import { flawed } from "./wrong_copies.ts";

const BAD_SECTORS: Omit<ReadFault, "file" | "name"> = {
  operations: ["read"],
  kind: "io",
  probability: 1,
  victims: ["broker"],
  untilMs: Infinity,
};

/** Fails the broker's reads of whichever file has this name, whenever `fails` says so. */
function failReads({ world }: Script, name: string, fails: () => boolean): void {
  world.faults.push({
    ...BAD_SECTORS,
    name,
    get file() {
      return world.files.get(name)?.identity ?? "none";
    },
    get probability() {
      return Number(fails());
    },
  });
}

/** Returns a file with the same offsets, sizes and markers, and other records. */
function foreignTwin(script: Script, name: string): Uint8Array {
  return flawed(script.bytesOf(name), "foreign of equal size", script.world.random);
}

scriptedTest("The backup heals a compacted segment whose neighbor was missing when it was made", {
  isCompacted: true,
  hasBackup: true,
}, async (script) => {
  const { operator, world: { files } } = script;
  await script.write("a a b c c d e f g h");
  await script.compact();
  const neighbor = script.logAt(3);
  const bytes = script.bytesOf(neighbor);
  await operator.restart(() => files.remove(neighbor));
  await script.backUp();
  await operator.restart(() => files.put(neighbor, bytes));
  await operator.restart(() => script.flip(script.logAt(0), 0));
  await script.assertServes([1, 2, 4, 5, 6, 7, 8, 9]);
});

scriptedTest("A file that is put back is read, although the former file only gives errors", {}, async (script) => {
  const { operator, world, world: { files } } = script;
  await script.write("a b c d");
  await operator.restart();
  // The broker now has the file open.
  await script.assertServes([0, 1, 2, 3]);
  const name = script.logAt(0);
  world.faults.push({ ...BAD_SECTORS, kind: "permission", name, file: files.get(name)!.identity });
  files.put(name, script.bytesOf(name));
  await script.assertServes([0, 1, 2, 3]);
});

scriptedTest("Another partition's file is not salvaged because it begins with the same marker", {}, async (script) => {
  const { operator, world: { files } } = script;
  await script.write("a b c . d e f");
  const name = script.logAt(3);
  await operator.restart(() => {
    files.put(name, foreignTwin(script, name));
    script.flip(name, -1);
  });
  assert.deepEqual(await script.consume(), [0, 1, 2]);
  await script.repair();
  await script.assertServes([0, 1, 2, 6]);
});

scriptedTest("More damage does not turn a recorded loss into an unfinished write", {
  batchesPerSegment: 10,
}, async (script) => {
  const { operator, world } = script;
  await script.write("a b cd");
  const name = script.logAt(0);
  world.kill();
  script.flip(name, 1);
  await operator.start();
  world.kill();
  // Only "c", which begins a commit, shows that "b" had been synced.
  script.flip(name, -2);
  await operator.start();
  assert.notDeepEqual(world.problems, []);
  await script.repair();
  await script.assertServes([0, 3]);
});

scriptedTest("Compaction right after the first backup keeps the tombstones that the backup lacks", {
  isCompacted: true,
  hasBackup: true,
}, async (script) => {
  const { operator, world: { files } } = script;
  await script.write("a b c");
  await script.backUp();
  await script.write("A d e f");
  await script.compact();
  await operator.restart(() => files.remove(script.logAt(0)));
  // Healing brings "a" back, so its tombstone must still be there.
  await script.assertServes([0, 1, 2, 3, 4, 5, 6]);
});

scriptedTest("An undelete does not take a merged segment for a lost one, although both checkpoints are gone", {
  isCompacted: true,
}, async (script) => {
  const { operator, world, world: { files } } = script;
  await script.write("a a a a");
  // The manifest lists the segments of a takeover, and still does after compaction has merged them.
  await operator.restart();
  await script.write("a a b c");
  await script.compact();
  await script.write("d e f");
  await script.compact();
  assert.ok(await world.run(world.broker!.deleteTopic()));
  for (const name of [CHECKPOINT_NAME, CLEANER_CHECKPOINT_NAME]) files.remove(name);
  assert.ok(await world.run(world.broker!.undelete(), { yields: true }));
  world.kill();
  // As the controller would, lead the new topic above the epoch of its files.
  world.epoch = files.logs().at(-1)!.epoch;
  await operator.start();
  await script.assertServes([5, 6, 7, 8, 9, 10]);
});

Deno.test("A repair salvages nothing from a file that read errors keep it from recognizing", async () => {
  // For one of these numbers, the errors end between the examination of the file and its salvage.
  for (let failures = 1; failures <= 12; failures++) {
    await runScript({}, async (script) => {
      const { operator, world, world: { files } } = script;
      await script.write("a b c d");
      const name = script.logAt(0);
      const foreign = foreignTwin(script, name);
      await operator.restart(() => files.remove(name));
      await operator.repair();
      files.put(name, foreign);
      // With a batch to give up, the new file is not expected to match the fingerprint.
      script.flip(name, 0);
      let left = failures;
      failReads(script, name, () => left-- > 0);
      await world.pass(HEALING_MS);
      await script.consume();
      world.faults = [];
      await world.pass(HEALING_MS);
      await script.repair();
      await script.assertServes([3]);
    });
  }
});

scriptedTest("Two corrupt base offsets in the last segment do not move the end of the log", {}, async (script) => {
  const { operator, world } = script;
  await script.write("a b c d e f");
  const name = script.logAt(3);
  await operator.restart(() => {
    // They rise by 2⁴⁰ and 2⁴⁸, so they are still in order.
    script.flip(name, 0, 2);
    script.flip(name, 1, 1);
  });
  await script.consume();
  await script.repair();
  await script.assertServes([0, 1, 2, 5]);
  assert.equal((await world.log())!.logEndOffset, 6);
});

scriptedTest("A read that goes on into a segment in memory serves no unchecked bytes from its file", {
  isCompacted: true,
}, async (script) => {
  await script.write("a b B c");
  // A read at offset 1 then finds no record on the volume, and goes on into the active segment.
  await script.compact();
  script.flip(script.logAt(3), 0);
  await script.assertServes([0, 3]);
});

scriptedTest("A broker process replaces a file only once for I/O errors that come and go", {
  hasBackup: true,
}, async (script) => {
  const { operator, world } = script;
  await script.write("a b c d");
  await script.backUp();
  const name = script.logAt(0);
  let isBadSpell = false;
  failReads(script, name, () => isBadSpell);
  const copies = async () => (await world.disk.list(FOLDER)).filter((one) => one.name.includes(".log.cut-")).length;
  for (const processes of [1, 2]) {
    await operator.restart();
    for (let spell = 0; spell < 3; spell++) {
      isBadSpell = true;
      await script.consume();
      await world.pass(HEALING_MS);
      isBadSpell = false;
      // The healer's pauses have grown meanwhile.
      await world.pass(5 * HEALING_MS);
      await script.assertServes([0, 1, 2, 3]);
      assert.equal(await copies(), processes);
    }
  }
});
