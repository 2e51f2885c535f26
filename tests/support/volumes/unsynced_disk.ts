/**
 * The real disk without fsync, which takes most of a test's time and matters only after a power failure. The simulated
 * disk tests power failures. A sync is still asynchronous, and still fails on a closed handle or a missing folder.
 */

import { realDisk } from "../../../lib/volume/disk/real_disk.ts";
import { intercept, withOverrides } from "./intercept.ts";

export const unsyncedDisk = withOverrides(realDisk, {
  async open(path, mode, hints) {
    const handle = await realDisk.open(path, mode, hints);
    return intercept(handle, ({ name, proceed }) => name === "sync" ? handle.size() : proceed());
  },
  async syncFolder(path) {
    await realDisk.stat(path);
  },
});
