import assert from "node:assert/strict";
import { renameCheck } from "../../../../lib/admin/check_volume/rename_check.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { diskWithHandles, faultyDisk, folderTest, runOne } from "./support.ts";

folderTest("The atomic-rename check passes on a local folder", async (folder) => {
  const { verdict, finding, counts } = await runOne(renameCheck, folder, realDisk);
  assert.equal(verdict, "pass", finding);
  assert.ok(counts.renames >= 100 && counts.reads >= 200, finding);
  assert.match(finding, /^[\d,]+ reads during [\d,]+ renames each found a whole file \(through one mount\)$/);
});

/** A disk on which something happens before each rename, and time passes in between. */
function renamingInTwoSteps(firstStep: (to: string, from: string) => Promise<void>) {
  return faultyDisk({
    async rename(from, to) {
      await firstStep(to, from);
      for (let pauses = 0; pauses < 20; pauses++) await realDisk.stat(from);
      await realDisk.rename(from, to);
    },
  });
}

folderTest("The atomic-rename check fails if a rename removes its target first", async (folder) => {
  const disk = renamingInTwoSteps((to) => realDisk.remove(to));
  const { verdict, finding, meaning } = await runOne(renameCheck, folder, disk);
  assert.equal(verdict, "fail");
  assert.match(finding, /^a reader found no file while one was renamed over another \(read \d+\)$/);
  assert.match(meaning, /could read half a state file, or find none/);
});

folderTest("The atomic-rename check fails if a rename exposes a partial copy", async (folder) => {
  const disk = renamingInTwoSteps(async (to, from) => {
    // The first 1,000 bytes appear at once: a copy that begins with an empty file could be caught there, too.
    const bytes = await realDisk.readFile(from);
    await Deno.writeFile(`${from}-part`, bytes.subarray(0, 1000));
    await realDisk.rename(`${from}-part`, to);
  });
  const { verdict, finding } = await runOne(renameCheck, folder, disk);
  assert.equal(verdict, "fail");
  assert.match(finding, /^a reader got part of a file, or a mixture of two, .*\(1,000 bytes, read \d+\)$/);
});

folderTest("The atomic-rename check tolerates ESTALE, but fails on another read error", async (folder) => {
  let reads = 0;
  const failing = (kind: "stale" | "io") =>
    faultyDisk({
      readFile(path) {
        if (++reads % 10 === 0) throw new DiskError(kind, "read", path);
        return realDisk.readFile(path);
      },
    });
  const stale = await runOne(renameCheck, folder, failing("stale"));
  assert.equal(stale.verdict, "pass");
  assert.ok(stale.counts.staleReads > 0);
  await Deno.remove(`${folder}/state`);
  const io = await runOne(renameCheck, folder, failing("io"));
  assert.deepEqual([io.verdict, io.finding], ["fail", "read failed: io"]);
});

folderTest("The atomic-rename check stops and fails on a write error", async (folder) => {
  const disk = diskWithHandles((handle) => ({
    async write(position, bytes) {
      if (handle.path.endsWith("next-7")) throw new DiskError("io", "write", handle.path);
      await handle.write(position, bytes);
    },
  }));
  const { verdict, finding } = await runOne(renameCheck, folder, disk);
  assert.deepEqual([verdict, finding], ["fail", "write failed: io"]);
});
