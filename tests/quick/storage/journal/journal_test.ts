import assert from "node:assert/strict";
import { dirname } from "node:path";
import { findDamage } from "../../../../lib/admin/repair.ts";
import { ErrorCode, KafkaError } from "../../../../lib/base/errors.ts";
import { buildBatch } from "../../../../lib/protocol/records/record.ts";
import { Journal, type JournalEntry } from "../../../../lib/storage/journal/journal.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import type { Disk } from "../../../../lib/volume/disk/disk.ts";
import { createMarker } from "../../../../lib/volume/disk/marker_file.ts";
import { Witness } from "../../../../lib/volume/state/witness.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { soleOwner } from "../../../support/volumes/no_session.ts";
import { newDisk, stateOf } from "./support.ts";

const folder = "data/journal";
const utf8 = new TextEncoder();

function entry(key: string, value: string | null): JournalEntry {
  return { key: utf8.encode(key), value: value === null ? null : utf8.encode(value) };
}

function open(disk: Disk, epoch: number, minDeadBytes?: number): Promise<Journal> {
  return Journal.open({ ...soleOwner, disk, folder, epoch, minDeadBytes });
}

Deno.test("A reopened journal has the latest value of each key, and no deleted key", async () => {
  const disk = await newDisk();
  const journal = await open(disk, 1);
  await journal.append([entry("a", "1"), entry("b", "1"), entry("c", "1")]);
  await journal.append([entry("a", "2"), entry("b", null)]);
  await journal.close();
  const next = await open(disk, 2);
  assert.deepEqual(stateOf(next), { a: "2", c: "1" });
  await next.close();
  assert.equal(disk.openHandles, 0);
});

Deno.test("100 concurrent journal appends take two syncs at most", async () => {
  const disk = await newDisk();
  const journal = await open(disk, 1);
  const before = disk.log().length;
  await Promise.all(Array.from({ length: 100 }, (_, index) => journal.append([entry(`k${index}`, "x")])));
  const syncs = disk.log().slice(before).filter((line) => /\bsync\b/.test(line));
  assert.ok(syncs.length <= 2, syncs.join("\n"));
  await journal.close();
});

Deno.test("A journal's files stay small however often a key is changed", async () => {
  const disk = await newDisk();
  const journal = await open(disk, 1, 2000);
  for (let round = 0; round < 200; round++) await journal.append([entry("key", `value ${round}`)]);
  let bytes = 0;
  const names = await disk.list(folder);
  for (const { name } of names) bytes += (await disk.stat(`${folder}/${name}`)).size;
  assert.ok(bytes < 4000, `${bytes} bytes`);
  assert.equal(names.length, 3);
  await journal.close();
  const next = await open(disk, 2);
  assert.deepEqual(stateOf(next), { key: "value 199" });
  await next.close();
});

Deno.test("A journal ignores a deposed owner's late writes, and rejects an old epoch", async () => {
  const disk = await newDisk();
  const deposed = await open(disk, 1, 200);
  await deposed.append([entry("a", "old")]);
  const owner = await open(disk, 2);
  await owner.append([entry("a", "new")]);
  for (let round = 0; round < 20; round++) await deposed.append([entry("a", `late ${round}`)]).catch(() => {});
  await owner.close();
  const next = await open(disk, 3);
  assert.deepEqual(stateOf(next), { a: "new" });
  await next.close();
  await assert.rejects(
    open(disk, 2),
    (error) => error instanceof KafkaError && error.code === ErrorCode.NOT_COORDINATOR,
  );
});

Deno.test("After a failed sync, all further appends are rejected", async () => {
  const disk = await newDisk();
  const journal = await open(disk, 1);
  disk.faults = { ...disk.faults, sync: 1 };
  await assert.rejects(journal.append([entry("a", "1")]), KafkaError);
  disk.calm();
  await assert.rejects(journal.append([entry("a", "2")]), KafkaError);
});

Deno.test("A journal append fails if the journal's owner may have been deposed", async () => {
  const disk = await newDisk();
  const journal = await Journal.open({ ...soleOwner, disk, folder, epoch: 1, mayAcknowledge: () => false });
  await assert.rejects(journal.append([entry("a", "1")]), KafkaError);
});

Deno.test("After a crash at any point, a journal has all acknowledged entries, and none never appended", async () => {
  const keys = ["a", "b", "c"];
  for (let crashAt = 1; crashAt < 400; crashAt++) {
    const first = await newDisk(crashAt);
    first.crashAfter(first.operations + crashAt);
    const acknowledged = new Map<string, number>();
    const asked = new Map<string, number>();
    let isComplete = false;
    try {
      const journal = await open(first, 1, 300);
      for (let round = 1; round <= 15; round++) {
        await Promise.all(keys.map(async (key) => {
          asked.set(key, round);
          await journal.append([entry(key, String(round))]);
          acknowledged.set(key, round);
        }));
      }
      await journal.close();
      isComplete = true;
    } catch {
      // The machine stopped.
    }
    await first.settle();
    let disk = first;
    // A second crash on the way back must not make it worse.
    for (const [epoch, crashIn] of [[2, 5], [3, Infinity]]) {
      disk = disk.restart();
      disk.crashAfter(crashIn);
      try {
        await disk.makeFolder("data");
        const journal = await open(disk, epoch);
        const state = stateOf(journal);
        for (const key of keys) {
          const value = Number(state[key] ?? 0);
          assert.ok(value >= (acknowledged.get(key) ?? 0), `crash after ${crashAt}: ${key} is ${value}`);
          assert.ok(value <= (asked.get(key) ?? 0), `crash after ${crashAt}: ${key} is ${value}`);
        }
        await journal.close();
      } catch (error) {
        if (error instanceof assert.AssertionError || !disk.crashed) throw error;
      }
      await disk.settle();
    }
    if (isComplete) return;
  }
  assert.fail("the history never ended");
});

/** Returns a journal with `a` in its snapshot and `b` in its log, after emptying these of its files. */
async function emptied(kinds: readonly string[]) {
  const disk = await newDisk();
  for (const [epoch, key] of ["a", "b"].entries()) {
    const journal = await open(disk, epoch);
    await journal.append([entry(key, "1")]);
    await journal.close();
  }
  const stem = `${folder}/${(await disk.list(folder))[0].name.split(".")[0]}`;
  for (const kind of kinds) await replaceFile(disk, `${stem}.${kind}`, new Uint8Array(0));
  return { disk, stem };
}

for (const kind of ["snapshot", "copy"]) {
  Deno.test(`A journal with an emptied ${kind} loses no entry`, async () => {
    const { disk } = await emptied([kind]);
    assert.deepEqual(stateOf(await open(disk, 2)), { a: "1", b: "1" });
  });
}

for (const [kinds, rest] of [[["snapshot", "copy"], { b: "1" }], [["log"], { a: "1" }]] as const) {
  Deno.test(`A journal with an emptied ${kinds.join(" and ")} opens only after a repair`, async () => {
    const { disk, stem } = await emptied(kinds);
    await assert.rejects(open(disk, 2), /is damaged: run kaas repair/);
    await createMarker(disk, `${stem}.salvage`);
    assert.deepEqual(stateOf(await open(disk, 3)), rest);
    assert.equal((await disk.list(folder)).length, 3, "the consent is used up");
  });
}

Deno.test("A journal whose log is missing loads its snapshot only after a repair", async () => {
  const { disk, stem } = await emptied([]);
  await disk.remove(`${stem}.log`);
  await assert.rejects(open(disk, 2), /is damaged: run kaas repair/);
  await createMarker(disk, `${stem}.salvage`);
  assert.deepEqual(stateOf(await open(disk, 3)), { a: "1" });
});

/** Returns a journal whose log has one write for each value, under the keys 0, 1, … */
async function logOf(values: readonly Uint8Array[]) {
  const disk = await newDisk();
  const journal = await open(disk, 1);
  const path = `${folder}/${(await disk.list(folder)).find(({ name }) => name.endsWith(".log"))!.name}`;
  const ends: number[] = [];
  for (const [at, value] of values.entries()) {
    await journal.append([{ key: utf8.encode(String(at)), value }]);
    ends.push((await disk.stat(path)).size);
  }
  await journal.close();
  return { disk, path, ends, bytes: await disk.readFile(path) };
}

Deno.test("A journal with a damaged synced write opens only after a repair, which keeps later writes", async () => {
  const values = ["a", "b", "c"].map((value) => utf8.encode(value));
  const { ends } = await logOf(values);
  for (let at = ends[0]; at < ends[1]; at++) {
    const { disk, path, bytes } = await logOf(values);
    await replaceFile(disk, path, bytes.with(at, bytes[at] ^ 0x10));
    const field = at - ends[0];
    // The base offset and the leader epoch have no checksum, and the entries do not depend on them.
    if (field < 8 || (field >= 12 && field < 16)) {
      assert.deepEqual(stateOf(await open(disk, 2)), { 0: "a", 1: "b", 2: "c" });
      continue;
    }
    await assert.rejects(open(disk, 2), /\.log is damaged: run kaas repair/);
    await createMarker(disk, path.replace(".log", ".salvage"));
    assert.deepEqual(stateOf(await open(disk, 3)), { 0: "a", 2: "c" });
  }
});

Deno.test("A journal repair keeps all writes after a damaged first batch", async () => {
  const { disk, path, bytes } = await logOf(["a", "b"].map((value) => utf8.encode(value)));
  await replaceFile(disk, path, bytes.with(50, bytes[50] ^ 0x10));
  await assert.rejects(open(disk, 2), /\.log is damaged/);
  await createMarker(disk, path.replace(".log", ".salvage"));
  assert.deepEqual(stateOf(await open(disk, 3)), { 0: "a", 1: "b" });
});

Deno.test("A journal discards a torn last write, even if one of its values looks like a later batch", async () => {
  const planted = buildBatch({ records: [{ key: "x", value: "y" }], baseOffset: 2, leaderEpoch: 1, producerId: 0 });
  const { disk, path, bytes } = await logOf([utf8.encode("a"), planted]);
  await replaceFile(disk, path, bytes.subarray(0, -1));
  assert.deepEqual(stateOf(await open(disk, 2)), { 0: "a" });
});

Deno.test("A journal discards a torn last write of which only the later batches survive", async () => {
  const disk = await newDisk();
  const journal = await open(disk, 1);
  await journal.append([entry("a", "1".repeat(600_000)), entry("b", "1")]);
  await journal.close();
  const path = `${folder}/${(await disk.list(folder)).find(({ name }) => name.endsWith(".log"))!.name}`;
  await replaceFile(disk, path, (await disk.readFile(path)).fill(0, 4096, 8192));
  assert.deepEqual(stateOf(await open(disk, 2)), {});
});

const losses: Record<string, [lose: (disk: SimulatedDisk, stem: string) => Promise<unknown>, rest: object]> = {
  "its folder": [(disk, stem) => disk.remove(dirname(stem), { recursive: true }), {}],
  "its snapshot and copy": [
    (disk, stem) => Promise.all(["snapshot", "copy"].map((kind) => disk.remove(`${stem}.${kind}`))),
    { a: "1", b: "1" },
  ],
  "the end of its last write": [
    async (disk, stem) => replaceFile(disk, `${stem}.log`, (await disk.readFile(`${stem}.log`)).slice(0, -1)),
    { a: "1" },
  ],
};
for (const [what, [lose, rest]] of Object.entries(losses)) {
  Deno.test(`A journal that loses ${what} after its owner has died is loaded only after a repair`, async () => {
    const disk = await newDisk();
    const clock = new SimulatedClock();
    const folder = "/data/__cluster/groups/0";
    const open = (epoch: number) =>
      Journal.open({ ...soleOwner, disk, clock, folder, epoch, witness: new Witness(disk, "/data", "groups/0") });
    const journal = await open(1);
    for (const key of ["a", "b"]) {
      await journal.append([entry(key, "1")]);
      clock.advance(1000);
      await disk.settle();
    }
    await lose(disk, `${folder}/${(await disk.list(folder))[0].name.split(".")[0]}`);
    await assert.rejects(open(2), /run kaas repair/);
    for (const damage of await findDamage({ disk, random: new SeededRandom(1), dataFolder: "/data" })) {
      await damage.repair!();
    }
    assert.deepEqual(stateOf(await open(3)), rest);
    assert.equal((await disk.list(folder)).filter(({ name }) => !name.endsWith(".damaged")).length, 3);
  });
}
