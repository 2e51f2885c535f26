import assert from "node:assert/strict";
import { ProducerIds } from "../../../../lib/broker/shards/producer_ids.ts";
import { replaceFile } from "../../../../lib/volume/disk/atomic_replace.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { SeededRandom } from "../../../support/simulation/seeded_random.ts";
import { SimulatedDisk } from "../../../support/simulation/simulated_disk.ts";
import { withCollidingVerifiers } from "../../../support/volumes/colliding_verifiers.ts";
import { replaceJson } from "../../../support/volumes/json_files.ts";
import { HookedDisk } from "../../storage/support.ts";

const FOLDER = "data/__cluster/producer_ids";

async function newDisk(seed: number): Promise<SimulatedDisk> {
  const disk = new SimulatedDisk({ random: new SeededRandom(seed), syncTurns: 2 });
  await disk.makeFolder("data/__cluster");
  await disk.syncFolder("data");
  await disk.syncFolder(".");
  return disk;
}

Deno.test("Producer IDs increase, and those of two brokers never overlap", async () => {
  const disk = await newDisk(1);
  const first = new ProducerIds(disk, FOLDER, 0);
  const second = new ProducerIds(disk, FOLDER, 1);
  const seen = new Set<number>();
  let last = -1;
  for (let i = 0; i < 2_500; i++) {
    const id = await first.next();
    assert.ok(id > last && Number.isSafeInteger(id));
    last = id;
    seen.add(id).add(await second.next());
  }
  assert.equal(seen.size, 5_000);
});

Deno.test("Concurrent requests get distinct producer IDs, also across ID blocks", async () => {
  const disk = await newDisk(1);
  const ids = new ProducerIds(disk, FOLDER, 0);
  const all = await Promise.all(Array.from({ length: 3_000 }, () => ids.next()));
  assert.equal(new Set(all).size, 3_000);
});

for (const [nodeId, maxWasted] of [[0, 12_000], [10_001, 1_012_000]]) {
  Deno.test(`A crash after any disk call repeats no producer ID, and skips a bounded number (node ${nodeId})`, async () => {
    const calls = await (async () => {
      const disk = await newDisk(1);
      const before = disk.operations;
      const ids = new ProducerIds(disk, FOLDER, nodeId);
      for (let i = 0; i < 1_001; i++) await ids.next();
      return disk.operations - before;
    })();
    assert.ok(calls > 5, "there is something to crash between");
    for (let call = 1; call <= calls; call++) {
      for (let seed = 1; seed <= 6; seed++) {
        let disk = await newDisk(seed);
        const used = new Set<number>();
        disk.crashAfter(disk.operations + call);
        for (let start = 0; start < 3; start++) {
          const ids = new ProducerIds(disk, FOLDER, nodeId);
          try {
            for (let i = 0; i < 1_001; i++) {
              const id = await ids.next();
              if (used.has(id)) assert.fail(`call ${call}, seed ${seed}: ${id} again\n${disk.log().join("\n")}`);
              used.add(id);
            }
          } catch (error) {
            if (!(error instanceof DiskError)) throw error;
          }
          disk = disk.restart();
        }
        assert.ok(Math.max(...used) - Math.min(...used) < maxWasted, "blocks are not wasted without end");
      }
    }
  });
}

Deno.test("Producer ID allocation fails while the disk is full, and then recovers", async () => {
  const disk = await newDisk(1);
  const ids = new ProducerIds(disk, FOLDER, 0);
  disk.faults = { ...disk.faults, noSpace: 1 };
  await assert.rejects(ids.next(), { name: "DiskError", kind: "no-space" });
  disk.calm();
  assert.equal(typeof await ids.next(), "number");
});

Deno.test("A running broker repeats no producer ID after its ID block file is deleted", async () => {
  const disk = await newDisk(1);
  const ids = new ProducerIds(disk, FOLDER, 0);
  const first = await ids.next();
  await disk.remove(`${FOLDER}/kaas-0.json`);
  const all = new Set([first]);
  for (let i = 0; i < 2_000; i++) all.add(await ids.next());
  assert.equal(all.size, 2_001);
});

Deno.test("Producer IDs are unique safe integers for every node ID, also past the end of a shared range", async () => {
  const disk = await newDisk(1);
  await disk.makeFolder(FOLDER);
  // The Rust implementation counts from 0 for every node id.
  await replaceJson(disk, `${FOLDER}/kaas-10001.json`, { nextBlock: 3000 });
  await replaceJson(disk, `${FOLDER}/kaas-8191.json`, { nextBlock: 2 ** 39 + 999_000 });
  await (await disk.open(`${FOLDER}/range-0`, "create")).close();
  const brokers = [0, 8190, 8191, 8192, 10_001, 2 ** 23, 2 ** 31 - 1].map((id) => new ProducerIds(disk, FOLDER, id));
  const all = await Promise.all(brokers.flatMap((ids) => Array.from({ length: 1500 }, () => ids.next())));
  assert.deepEqual(all.filter((id) => !Number.isSafeInteger(id) || id < 0), []);
  assert.equal(new Set(all).size, all.length);
});

Deno.test("Two brokers get different shared producer IDs although O_EXCL succeeds for both, as it can on NFS", async () => {
  const disk = withCollidingVerifiers(await newDisk(1));
  const [first, second] = await Promise.all([10_001, 10_002].map((id) => new ProducerIds(disk, FOLDER, id).next()));
  assert.notEqual(first, second);
});

Deno.test("No producer ID is repeated after the ID block file was emptied", async () => {
  const disk = await newDisk(1);
  const ids: number[] = [];
  for (let start = 0; start < 12; start++) {
    const nodeId = start % 2 === 0 ? 0 : 10_001;
    const producerIds = new ProducerIds(disk, FOLDER, nodeId);
    for (let i = 0; i < 1500; i++) {
      ids.push(await producerIds.next());
      if (i === 600 * (start % 3) && start < 8) {
        await replaceFile(disk, `${FOLDER}/kaas-${nodeId}.json`, new Uint8Array(0));
      }
    }
  }
  assert.equal(new Set(ids).size, ids.length);
});

for (const nodeId of [0, 10_001]) {
  Deno.test(`A process paused at any disk call repeats no producer ID of its successors (node ${nodeId})`, async () => {
    for (let call = 0, isPaused = true; isPaused; call++) {
      const disk = await newDisk(1);
      const ids = [await new ProducerIds(disk, FOLDER, nodeId).next()];
      const paused = Promise.withResolvers<boolean>();
      const resumed = Promise.withResolvers<void>();
      const slow = new HookedDisk(disk);
      slow.hook = () => {
        if (slow.operations.length !== call + 1) return;
        paused.resolve(true);
        return resumed.promise;
      };
      const late = new ProducerIds(slow, FOLDER, nodeId).next();
      isPaused = await Promise.race([paused.promise, late.then(() => false)]);
      for (let start = 0; start < 3; start++) ids.push(await new ProducerIds(disk, FOLDER, nodeId).next());
      resumed.resolve();
      ids.push(await late, await new ProducerIds(disk, FOLDER, nodeId).next());
      assert.equal(new Set(ids).size, ids.length, `paused at call ${call}`);
    }
  });
}

Deno.test("No producer ID is repeated after the folder of ID blocks, or of their claims, was removed", async () => {
  for (const lost of [FOLDER, `${FOLDER}.claims`]) {
    const disk = await newDisk(1);
    const idsOf = (nodeIds: number[]) => Array.fromAsync(nodeIds, (id) => new ProducerIds(disk, FOLDER, id).next());
    const before = await idsOf([0, 10_001]);
    await disk.remove(lost, { recursive: true });
    assert.equal(new Set([...before, ...await idsOf([10_002, 0, 10_001])]).size, 5);
  }
});
