/** What a log knows of its damage. Reads and scans report here, and `image/healing.ts` examines the segments. */

import { contains, type OffsetRange, union } from "../../base/offset_range.ts";
import type { Segment } from "../segment/segment.ts";

/** How a log is connected to the backups of its cluster. */
export interface LogBackup {
  /** Returns the log's offsets in the latest backup. They were all synced on the volume once. @throws {DiskError} */
  offsets(): Promise<OffsetRange | undefined>;
  onSharesChanged?(): void;
}

export interface DamageOptions {
  /** Set if the cluster has backups. */
  readonly backup?: LogBackup | undefined;
  /** Called when a segment may be damaged. The broker should then call `PartitionLog.heal`. */
  onSuspect?(): void;
}

export class LogDamage {
  /** The segments that wait to be examined, and to be healed if there is a backup. */
  readonly suspects = new Set<Segment>();
  /** Why the last attempt to heal has failed, for example because the object store is unavailable. */
  healingFailure: string | null = null;

  /** @param lost the synced offsets that are known to be missing or unreadable, ascending. Checkpoints keep them. */
  constructor(public lost: readonly OffsetRange[], readonly backup?: LogBackup, private onSuspect?: () => void) {}

  get hasBackup(): boolean {
    return this.backup !== undefined;
  }

  /** Whether retention and compaction must pause: a segment awaits healing, and the last attempt has not failed. */
  get holdsRemovals(): boolean {
    return this.suspects.size > 0 && this.healingFailure === null;
  }

  isLost(offset: number): boolean {
    return this.lost.some((range) => contains(range, offset));
  }

  /** Reports damage in a segment, at `offset` if that is known. Returns whether the segment is yet to be examined. */
  suspect(segment: Segment, offset = -1): boolean {
    if (this.onSuspect !== undefined && !this.isLost(offset)) {
      this.suspects.add(segment);
      this.onSuspect();
    }
    return this.suspects.has(segment);
  }

  /** Like {@link suspect}, for an offset that is certainly unreadable. */
  lose(segment: Segment, offset: number): boolean {
    const isPending = this.suspect(segment, offset);
    this.lost = union([...this.lost, { firstOffset: offset, endOffset: offset + 1 }]);
    return isPending;
  }
}
