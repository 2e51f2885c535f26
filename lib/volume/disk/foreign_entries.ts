/** The entries that file systems, storage appliances and desktops put into folders. Listings leave them out. */

import { TOUCH_NAME } from "../layout.ts";

const FOREIGN =
  /^(\.(snapshots?|snap|zfs|ckpt|trashcan|Trash(es|-\d+)?|DS_Store|AppleDouble|fseventsd|Spotlight-V100|@__thumb)|(aws-backup-)?lost\+found.*|[~#]snapshot|#recycle|@(eaDir|Recycle|Recently-Snapshot)|\$RECYCLE\.BIN|System Volume Information)$/;

/** Returns whether listings leave a name out. They also leave out kaas's own entries that only advance a timestamp. */
export function isForeignEntry(name: string): boolean {
  return FOREIGN.test(name) || name.startsWith(`.${TOUCH_NAME}.`);
}
