/** `kaas admin check-volume` on a file system that hides open files when they are removed, as NFS does. */

import assert from "node:assert/strict";
import { deletionCheck, replacementCheck } from "../../../lib/admin/check_volume/machine_checks.ts";
import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { runOne } from "../../quick/admin/check_volume/support.ts";
import { run } from "../../support/processes/command_line.ts";
import { hasSillyVolumes, sillyVolume } from "../../support/volumes/silly_volume.ts";

Deno.test("Silly renames of removed open files cause a warning that explains how kaas handles them", {
  ignore: !hasSillyVolumes,
}, async () => {
  const { folder, unmount } = await sillyVolume();
  try {
    const { verdict, finding, counts } = await runOne(deletionCheck, folder, realDisk);
    assert.deepEqual([verdict, counts], ["warn", { hidden: 1 }]);
    assert.match(finding, /^a file that is removed while open stays as \.fuse_hidden\w+, in a folder/);
    assert.match(
      finding,
      /; kaas closes a file before it removes it, and retries busy folders later$/,
    );
    assert.deepEqual([...Deno.readDirSync(folder)], []);
    const replaced = await runOne(replacementCheck, folder, realDisk);
    assert.deepEqual([replaced.verdict, replaced.counts], ["warn", { hidden: 1 }]);
    assert.match(replaced.finding, /^a file that is open is renamed to \.fuse_hidden\w+ before it is replaced: /);
  } finally {
    await unmount();
  }
});

Deno.test(
  "Silly renames on removal and on replacement cause warnings",
  { ignore: !hasSillyVolumes },
  async () => {
    const { folder, unmount } = await sillyVolume();
    try {
      // Whether a reader is caught in the moment without the file, which is a failure, is up to chance.
      const { out } = await run(["admin", "check-volume", "--seconds", "1", folder], {
        nextStopSignal: () => new Promise(() => {}),
      });
      assert.match(out, /^delete-while-open +warn +a file that is removed while open stays as \.fuse_hidden\w+/m);
      assert.match(out, /^replace-while-open +warn +a file that is open is renamed to \.fuse_hidden\w+/m);
      assert.deepEqual([...Deno.readDirSync(folder)], []);
    } finally {
      await unmount();
    }
  },
);
