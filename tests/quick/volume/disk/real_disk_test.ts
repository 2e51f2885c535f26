import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { openBelow } from "../../../support/processes/open_descriptors.ts";
import { needsLinux } from "../../../support/processes/programs.ts";
import { withFolder } from "../../../support/volumes/temporary_folder.ts";
import { openEmpty } from "./disk_suite.ts";

Deno.test(
  "A full device fails with no-space, and the handle can still be closed",
  { ignore: needsLinux("/dev/full") },
  () => {
    // Deno lets a process touch devices with all rights only; the test itself runs with fewer.
    const script = fileURLToPath(new URL("../../../support/volumes/full_device.ts", import.meta.url));
    const { stdout } = new Deno.Command(Deno.execPath(), { args: ["run", "--allow-all", "--no-check", script] })
      .outputSync();
    assert.equal(new TextDecoder().decode(stdout), "no-space, 0 open\n");
  },
);

Deno.test(
  "Opens that fail leave no descriptor and no handle behind",
  { ignore: needsLinux("/proc") },
  () =>
    withFolder(async (folder) => {
      await Deno.writeTextFile(`${folder}/a`, "x");
      for (let i = 0; i < 10; i++) {
        await assert.rejects(realDisk.open(`${folder}/a`, "create"), DiskError);
        await assert.rejects(realDisk.open(`${folder}/none`, "write"), DiskError);
        await assert.rejects(realDisk.open(folder, "write"), DiskError);
        await assert.rejects(realDisk.syncFolder(`${folder}/none`), DiskError);
      }
      assert.deepEqual(openBelow(folder), []);
    }),
);

Deno.test(
  "Closing a handle releases its file descriptor",
  { ignore: needsLinux("/proc") },
  () =>
    withFolder(async (folder) => {
      const handle = await realDisk.open(`${folder}/a`, "create");
      assert.deepEqual(openBelow(folder), [`${folder}/a`]);
      await handle.close();
      assert.deepEqual(openBelow(folder), []);
      await realDisk.syncFolder(folder);
      assert.deepEqual(openBelow(folder), []);
    }),
);

Deno.test("A sync in progress succeeds although its handle is closed meanwhile", () =>
  withFolder(async (folder) => {
    const handle = await realDisk.open(`${folder}/a`, "create");
    await handle.write(0, new Uint8Array(100_000));
    const sync = handle.sync();
    await handle.close();
    await sync;
    assert.deepEqual(openBelow(folder), []);
  }));

Deno.test("A file handle writes at the right positions when reads and writes alternate", () =>
  withFolder(async (folder) => {
    const handle = await openEmpty(realDisk, `${folder}/a`);
    const content = Uint8Array.from({ length: 1000 }, (_, i) => i % 256);
    await handle.write(0, content.subarray(0, 400));
    const into = new Uint8Array(10);
    assert.equal(await handle.read(100, into), 10);
    await handle.write(400, content.subarray(400));
    assert.equal(await handle.read(0, into), 10);
    await handle.write(10, content.subarray(10, 20));
    await handle.close();
    assert.deepEqual(await realDisk.readFile(`${folder}/a`), content);
  }));

Deno.test("A failed operation does not shift the file position of later ones", () =>
  withFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/a`, "0123456789");
    const handle = await realDisk.open(`${folder}/a`, "read");
    const into = new Uint8Array(5);
    await handle.read(0, into);
    await assert.rejects(handle.write(5, new Uint8Array(1)), DiskError);
    assert.equal(await handle.read(5, into), 5);
    assert.equal(new TextDecoder().decode(into), "56789");
    await handle.close();
  }));

Deno.test(
  "Symbolic links are listed with the type of their target",
  { ignore: needsLinux("symbolic links") },
  () =>
    withFolder(async (folder) => {
      await Deno.mkdir(`${folder}/real`);
      await Deno.symlink(`${folder}/real`, `${folder}/link`);
      await Deno.symlink(`${folder}/none`, `${folder}/nowhere`);
      assert.deepEqual(await realDisk.list(folder), [
        { name: "link", isFile: false, isFolder: true },
        { name: "nowhere", isFile: false, isFolder: false },
        { name: "real", isFile: false, isFolder: true },
      ]);
    }),
);

Deno.test("writerId is valid in file names", () => {
  assert.match(realDisk.writerId, /^[0-9a-z]{8,}$/);
});

Deno.test("An entry that is listed without its type is looked up", () =>
  withFolder(async (folder) => {
    await Deno.writeTextFile(`${folder}/a.log`, "");
    const { readDir } = Deno;
    Deno.readDir = async function* () {
      yield { name: "a.log", isFile: false, isDirectory: false, isSymlink: false };
    };
    const entries = await realDisk.list(folder).finally(() => Deno.readDir = readDir);
    assert.deepEqual(entries, [{ name: "a.log", isFile: true, isFolder: false }]);
  }));

Deno.test("The entry that an interrupted touch leaves is not listed, and does not keep its folder from being removed", () =>
  withFolder(async (folder) => {
    await Deno.mkdir(`${folder}/synced/.touch@kaas.0123abcd-0.tmp`, { recursive: true });
    assert.deepEqual(await realDisk.list(`${folder}/synced`), []);
    await realDisk.remove(`${folder}/synced`);
  }));
