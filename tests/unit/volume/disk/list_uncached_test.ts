import assert from "node:assert/strict";
import { listUncached } from "../../../../lib/volume/disk/list_uncached.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { CachingDisk } from "../../../simulation/machine/caching_disk.ts";
import { SimulatedClock } from "../../../simulation/machine/simulated_clock.ts";

Deno.test("listUncached shows what a volume's cache hides, and leaves nothing behind", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const disk = new CachingDisk(realDisk, new SimulatedClock(), 60_000);
    assert.deepEqual(await disk.list(folder), []);
    await Deno.writeTextFile(`${folder}/a`, "");
    // What a crash left of an earlier look.
    await Deno.writeTextFile(`${folder}/.probe.writer-1.tmp`, "");
    assert.deepEqual(await disk.list(folder), []);
    assert.deepEqual((await listUncached(disk, folder)).map(({ name }) => name), ["a"]);
    assert.deepEqual([...Deno.readDirSync(folder)].map(({ name }) => name), ["a"]);
    await assert.rejects(listUncached(disk, `${folder}/none`), { name: "DiskError", kind: "not-found" });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
