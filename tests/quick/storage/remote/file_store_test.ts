import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/clock.ts";
import { fileStore } from "../../../../lib/storage/remote/file_store.ts";
import { folderOf } from "../../../../lib/volume/disk/atomic_replace.ts";
import { type Disk, DiskError } from "../../../../lib/volume/disk/disk.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";

/** An NFS client that has cached that `missing` does not exist, until the parent folder is refreshed. */
function withCachedAbsence(missing: string): Disk {
  let isCached = true;
  const cached = <T>(operation: (path: string) => Promise<T>) => (path: string) =>
    isCached && `${path}/`.startsWith(`${missing}/`)
      ? Promise.reject(new DiskError("not-found", "look up", path))
      : operation(path);
  return {
    ...realDisk,
    stat: cached(realDisk.stat),
    list: cached(realDisk.list),
    readFile: cached(realDisk.readFile),
    remove: cached(realDisk.remove),
    // A mkdir always goes to the server, and drops the cached name.
    makeFolder(path) {
      if (path === missing) isCached = false;
      return realDisk.makeFolder(path);
    },
    refresh: cached((path) => {
      if (path === folderOf(missing)) isCached = false;
      return realDisk.refresh(path);
    }),
  };
}

for (const missing of ["root", "root/folder", "root/folder/key"]) {
  Deno.test(`A file:// store finds another machine's object although ${missing} is cached as missing`, async () => {
    using volume = temporaryFolder();
    const storeOn = (disk: Disk) => fileStore(`${volume.url}/root`, disk, { clock: systemClock, timeoutMs: 60_000 });
    const other = () => storeOn(withCachedAbsence(`${volume.path}/${missing}`));
    await storeOn(realDisk).put("folder/key", Uint8Array.of(1));
    assert.deepEqual([...await other().get("folder/key")], [1]);
    assert.deepEqual(await other().list("folder/"), ["key"]);
    assert.equal(await other().create("folder/key", Uint8Array.of(2)), false);
    await other().delete("folder/key");
    await assert.rejects(other().get("folder/key"), { problem: "missing" });
  });
}
