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

folderTest("The exclusive-create check fails if several contenders create the same folder", async (folder) => {
  const disk = faultyDisk({ makeFolder: (path) => realDisk.makeFolder(path, { parents: true }) });
  const { verdict, finding, meaning } = await runOne(exclusiveCheck, folder, disk);
  assert.deepEqual([verdict, finding], ["fail", "4 of 4 contenders all created the same name"]);
  assert.match(meaning, /^Two brokers could both take the same name/);
});

folderTest("The exclusive-create check fails if no contender succeeds, or an error is not EEXIST", async (folder) => {
  const refusing = (kind: "exists" | "permission") =>
    faultyDisk({ makeFolder: (path) => Promise.reject(new DiskError(kind, "make folder", path)) });
  const none = await runOne(exclusiveCheck, folder, refusing("exists"));
  assert.deepEqual([none.verdict, none.finding], ["fail", "no contender could create a new name"]);
  const other = await runOne(exclusiveCheck, folder, refusing("permission"));
  assert.deepEqual([other.verdict, other.finding], ["fail", "make folder failed: permission"]);
});
