import assert from "node:assert/strict";
import {
  deletionCheck,
  freeSpaceCheck,
  lockCheck,
  replacementCheck,
} from "../../../../lib/admin/check_volume/machine_checks.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { probeLocks } from "../../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { faultyDisk, folderTest, runOne } from "./support.ts";

folderTest("The open-file and lock checks pass on a local folder, and free space is reported", async (folder) => {
  for (const check of [deletionCheck, replacementCheck, lockCheck(probeLocks), freeSpaceCheck]) {
    await Deno.mkdir(`${folder}/${check.name}`);
    const { verdict, finding } = await runOne(check, `${folder}/${check.name}`, realDisk);
    if (check !== freeSpaceCheck) assert.equal(verdict, "pass", finding);
    else assert.match(finding, /GiB are free/);
  }
});

folderTest("The delete-while-open check warns if an open file cannot be removed", async (folder) => {
  const open = new Set<string>();
  const disk = faultyDisk({
    async open(path, mode) {
      const handle = await realDisk.open(path, mode);
      open.add(path);
      return { ...handle, write: () => Promise.resolve(), close: () => (open.delete(path), handle.close()) };
    },
    remove(path, options) {
      if (open.has(path)) throw new DiskError("io", "remove", path);
      return realDisk.remove(path, options);
    },
  });
  const { verdict, finding } = await runOne(deletionCheck, folder, disk);
  assert.equal(verdict, "warn");
  assert.match(finding, /^an open file cannot be removed \(remove failed: io\); kaas closes/);
});

folderTest("The delete-while-open check fails if an emptied folder cannot be removed", async (folder) => {
  const disk = faultyDisk({
    remove(path, options) {
      if (!path.endsWith("/file")) throw new DiskError("not-empty", "remove", path);
      return realDisk.remove(path, options);
    },
  });
  const { verdict, finding } = await runOne(deletionCheck, folder, disk);
  assert.deepEqual(
    [verdict, finding],
    ["fail", "a folder whose only file was closed and removed could not be removed"],
  );
});

folderTest("The replace-while-open check fails if a rename leaves the old file in place", async (folder) => {
  const disk = faultyDisk({ rename: (from) => realDisk.remove(from) });
  const { verdict, finding } = await runOne(replacementCheck, folder, disk);
  assert.deepEqual(
    [verdict, finding],
    ["fail", "an open file was renamed over, and its name still leads to the old one"],
  );
});

folderTest("The lock check only warns if locks are unsupported or not exclusive", async (folder) => {
  for (const found of ["shared", "unsupported"] as const) {
    const { verdict, finding } = await runOne(lockCheck(() => Promise.resolve(found)), folder, realDisk);
    assert.equal(verdict, "warn");
    assert.match(finding, /kaas needs n/);
  }
});

folderTest("probeLocks() returns 'shared' if it gets both locks, and throws for a missing file", async (folder) => {
  await Deno.writeFile(`${folder}/b`, new Uint8Array());
  assert.equal(await probeLocks(`${folder}/a`, `${folder}/b`), "shared");
  await assert.rejects(probeLocks(`${folder}/a`, `${folder}/none`), DiskError);
});

folderTest("The free-space check warns below one segment, and is skipped if space is unknown", async (folder) => {
  const space = (freeBytes: number, totalBytes: number) =>
    faultyDisk({ space: () => Promise.resolve({ freeBytes, totalBytes }) });
  const little = await runOne(freeSpaceCheck, folder, space(500 * 2 ** 20, 20 * 2 ** 30));
  assert.deepEqual(
    [little.verdict, little.finding],
    ["warn", "0.49 of 20 GiB are free: not enough for one full segment of 1 GiB"],
  );
  assert.equal((await runOne(freeSpaceCheck, folder, space(5 * 2 ** 30, 20 * 2 ** 30))).verdict, "pass");
  assert.equal((await runOne(freeSpaceCheck, folder, space(0, 0))).verdict, "not-tested");
  const silent = faultyDisk({ space: (path) => Promise.reject(new DiskError("permission", "space", path)) });
  assert.equal((await runOne(freeSpaceCheck, folder, silent)).verdict, "not-tested");
});
