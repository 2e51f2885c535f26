/** The entries that file systems, storage appliances and desktops put into folders. Listings leave them out. */

const FOREIGN =
  /^(\.(snapshots?|snap|zfs|ckpt|trashcan|Trash(es|-\d+)?|DS_Store|AppleDouble|fseventsd|Spotlight-V100|@__thumb)|(aws-backup-)?lost\+found.*|[~#]snapshot|#recycle|@(eaDir|Recycle|Recently-Snapshot)|\$RECYCLE\.BIN|System Volume Information)$/;

/** Names the entry with which kaas advances a folder's timestamp. That entry has no content, so it is left out too. */
export const TOUCH_NAME = "touch@kaas";

export function isForeignEntry(name: string): boolean {
  return FOREIGN.test(name) || name.startsWith(`.${TOUCH_NAME}.`);
}
