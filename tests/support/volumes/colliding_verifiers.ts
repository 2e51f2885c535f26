/** The flaw of O_EXCL on NFS that `lib/volume/disk/claim.ts` describes. */

import { type Disk, DiskError } from "../../../lib/volume/disk/disk.ts";
import { withOverrides } from "./intercept.ts";

/** Returns a view of `disk` on which every contender's exclusive open succeeds, as if all had sent one verifier. */
export function withCollidingVerifiers(disk: Disk): Disk {
  return withOverrides(disk, {
    open: (path, mode, hints) =>
      disk.open(path, mode, hints).catch((error) => {
        if (error instanceof DiskError && error.kind === "exists") return disk.open(path, "write");
        throw error;
      }),
  });
}
