import assert from "node:assert/strict";
import { exclusiveCheck } from "../../../../lib/admin/check_volume/exclusive_check.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { faultyDisk, folderTest, runOne } from "./support.ts";

folderTest("The exclusive-create check passes on a local folder", async (folder) => {
  const { verdict, finding, counts } = await runOne(exclusiveCheck, folder, realDisk);
  assert.equal(verdict, "pass", finding);
  assert.equal(counts.rounds, 50);
  assert.match(finding, /^50 names, 4 contenders for each: always exactly one winner/);
});

folderTest("The exclusive-create check fails if several contenders create the same file", async (folder) => {
  const disk = faultyDisk({
    async open(path, mode) {
      if (mode === "create") await Deno.writeFile(path, new Uint8Array());
      return await realDisk.open(path, mode === "create" ? "write" : mode);
    },
  });
  const { verdict, finding, meaning } = await runOne(exclusiveCheck, folder, disk);
  assert.deepEqual([verdict, finding], ["fail", "4 of 4 contenders all created the same name"]);
  assert.match(meaning, /^Two brokers could both take the same name/);
});

folderTest("The exclusive-create check fails if no contender succeeds, or an error is not EEXIST", async (folder) => {
  const refusing = (kind: "exists" | "permission") =>
    faultyDisk({ open: (path) => Promise.reject(new DiskError(kind, "open", path)) });
  const none = await runOne(exclusiveCheck, folder, refusing("exists"));
  assert.deepEqual([none.verdict, none.finding], ["fail", "no contender could create a new file"]);
  const other = await runOne(exclusiveCheck, folder, refusing("permission"));
  assert.equal(other.verdict, "fail");
  assert.match(other.finding, /got an error other than EEXIST: open failed: permission$/);
});

folderTest("The exclusive-create check fails if a file does not contain its creator's data", async (folder) => {
  const disk = faultyDisk({ readFile: () => Promise.resolve(new Uint8Array([9])) });
  const { verdict, finding } = await runOne(exclusiveCheck, folder, disk);
  assert.deepEqual([verdict, finding], ["fail", "a created file does not contain its creator's data"]);
});
