/** Tracks the segments of a log that wait to be healed from the backup. Reads and scans report damage here. */

import { contains, type OffsetRange } from "../../base/offset_range.ts";
import type { Segment } from "../segment/segment.ts";

/** How a log is connected to the backups of its cluster. */
export interface LogBackup {
  /** Returns the log's offsets in the latest backup. They were all synced on the volume once. @throws {DiskError} */
  offsets(): Promise<OffsetRange | undefined>;
  /** Called when a segment may be damaged. The broker should then call `PartitionLog.heal`. */
  onSuspect(): void;
  onSharesChanged?(): void;
}

export class LogDamage {
  readonly suspects = new Set<Segment>();
  /** The offsets that neither the volume nor the backup has. */
  beyondRepair: readonly OffsetRange[] = [];
  /** Why the last attempt to heal has failed, for example because the object store is unavailable. */
  healingFailure: string | null = null;

  constructor(readonly backup: LogBackup | undefined) {}

  get hasBackup(): boolean {
    return this.backup !== undefined;
  }

  /** Whether retention and compaction must pause: a segment awaits healing, and the last attempt has not failed. */
  get holdsRemovals(): boolean {
    return this.suspects.size > 0 && this.healingFailure === null;
  }

  /** Reports damage in a segment, at `offset` if that is known. Returns whether healing will be tried. */
  suspect(segment: Segment, offset = -1): boolean {
    if (this.backup === undefined || this.beyondRepair.some((range) => contains(range, offset))) return false;
    this.suspects.add(segment);
    this.backup.onSuspect();
    return true;
  }
}
