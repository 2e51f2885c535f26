import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { ignoreGone } from "../../../../lib/volume/disk/disk.ts";
import { makeFolderBelow } from "../../../../lib/volume/disk/make_folder_below.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { temporaryFolder } from "../../../support/volumes/temporary_folder.ts";
import { HookedDisk } from "../../storage/support.ts";

Deno.test("makeFolderBelow creates missing parents, accepts an existing folder, and refuses a file", async () => {
  using root = temporaryFolder();
  const make = (name: string) => makeFolderBelow(realDisk, root.path, `${root.path}/${name}`);
  await Promise.all([make("a/b/c"), make("a/b/c")]);
  await Deno.writeTextFile(`${root.path}/a/b/c/file`, "");
  await assert.rejects(make("a/b/c/file"), { kind: "exists" });
});

Deno.test("makeFolderBelow does not recreate a root that disappears before any of its operations", async () => {
  for (let removedAt = 1;; removedAt++) {
    using folder = temporaryFolder();
    const root = `${folder.path}/root`;
    await Deno.mkdir(root);
    const disk = new HookedDisk();
    let operations = 0;
    disk.hook = () => {
      if (++operations === removedAt) Deno.removeSync(root, { recursive: true });
    };
    await makeFolderBelow(disk, root, `${root}/a/b`).catch(ignoreGone);
    if (operations < removedAt) return assert.ok(existsSync(`${root}/a/b`));
    assert.equal(existsSync(root), false, `removed before operation ${removedAt}`);
  }
});
