import assert from "node:assert/strict";
import { appendCheck, namesCheck, syncCheck } from "../../../../lib/admin/check_volume/file_checks.ts";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { diskWithHandles, faultyDisk, folderTest, runOne } from "./support.ts";

folderTest("The fsync, append and file-names checks pass on a local folder", async (folder) => {
  for (const check of [syncCheck, appendCheck, namesCheck]) {
    await Deno.mkdir(`${folder}/${check.name}`);
    const { verdict, finding } = await runOne(check, `${folder}/${check.name}`, realDisk);
    const mayIgnoreCase = check === namesCheck && Deno.build.os !== "linux";
    assert.match(verdict, mayIgnoreCase ? /pass|warn/ : /pass/, finding);
  }
});

folderTest("The fsync check fails if syncing a file or a folder fails", async (folder) => {
  const cause = new Error("Input/output error (os error 5)");
  const file = diskWithHandles((handle) => ({
    sync: () => Promise.reject(new DiskError("io", "sync", handle.path, { cause })),
  }));
  const ofFile = await runOne(syncCheck, folder, file);
  assert.deepEqual([ofFile.verdict, ofFile.finding], ["fail", "fdatasync failed: Input/output error (os error 5)"]);
  assert.match(ofFile.meaning, /acknowledged records could be lost/);
  await Deno.remove(`${folder}/synced`);
  const names = faultyDisk({
    syncFolder: (path) => Promise.reject(new DiskError("io", "sync folder", path, { cause })),
  });
  const ofFolder = await runOne(syncCheck, folder, names);
  assert.match(ofFolder.finding, /^fsync of a folder failed: Input\/output error/);
});

folderTest("The append check fails if a file's size or content differs from what was written", async (folder) => {
  const long = diskWithHandles((handle) => ({
    async size() {
      const size = await handle.size();
      return size > 3000 ? size + 1 : size;
    },
  }));
  const size = await runOne(appendCheck, folder, long);
  assert.equal(size.verdict, "fail");
  assert.match(size.finding, /^a file has \d+ bytes after a write at its end, where \d+ were written$/);
  await Deno.remove(`${folder}/log`);
  const early = diskWithHandles((handle) => ({
    write: (position, bytes) => handle.write(Math.max(0, position - 1), bytes),
  }));
  assert.match((await runOne(appendCheck, folder, early)).finding, /^a file has \d+ bytes after a write/);
  await Deno.remove(`${folder}/log`);
  const changed = faultyDisk({ readFile: async (path) => (await realDisk.readFile(path)).fill(0) });
  const bytes = await runOne(appendCheck, folder, changed);
  assert.match(bytes.finding, /content differs from the bytes written$/);
  assert.match(bytes.meaning, /^Records would be written over others/);
});

folderTest("The file-names check warns of a length limit, case insensitivity and dropped dots", async (folder) => {
  const known = new Map<string, string>();
  const disk = faultyDisk({
    open(path, mode) {
      const name = path.slice(path.lastIndexOf("/") + 1);
      if (name.length > 143) throw new DiskError("io", "open", path);
      const stored = name.toLowerCase().replace(/\.$/, "");
      if (known.has(stored)) throw new DiskError("exists", "open", path);
      known.set(stored, name);
      return realDisk.open(`${folder}/${stored}`, mode);
    },
  });
  const { verdict, finding, counts } = await runOne(namesCheck, folder, disk);
  assert.deepEqual([verdict, counts], ["warn", { longest: 143 }]);
  assert.match(
    finding,
    /^names are limited to 143 bytes: .*; names are case-insensitive: .*; a dot at/,
  );
});
