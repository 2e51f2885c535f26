/**
 * **A good copy is never given up.** Records leave the backups only for a reason that kaas has recorded:
 *
 * | Reason                   | Its record                                                                          |
 * |--------------------------|-------------------------------------------------------------------------------------|
 * | Retention, DeleteRecords | The log start offset. A takeover does not raise it over records that the backup has |
 * | Compaction               | The cleaner checkpoint. A cleaned segment still reaches to the next segment         |
 * | Deletion of the topic    | The topic's tombstone, which stays until a backup has seen it                       |
 *
 * Any other difference between volume and backup is damage ({@link GoodCopy}). The next backup then keeps its previous
 * copy of the partition, with all that the incremental backups have added, and reports that. The leader heals its log
 * (`lib/storage/repair/`), and the partition continues.
 *
 * Backups expire by the time for which the cluster has run, never by the wall clock ({@link retainedBackups}). Objects
 * are deleted only by the repository's owner (`ownership.ts`), after two garbage collections have found no use for them
 * (`garbage_collection.ts`).
 */

import { difference, intersection, type OffsetRange, rangeOf } from "../base/offset_range.ts";
import { type BoundedSegment, boundedSegments, type LogImage, offsetsOf } from "../storage/image/log_image.ts";
import type { ListedBackup } from "./backup_state.ts";
import { gapInFront, gapsOfLog, gapsOfSegment, type StoredLog } from "./repository/layout.ts";
import type { ExaminedSegment } from "./repository/upload.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** This many of the newest base backups are kept, however close together they are. */
const NEWEST_KEPT = 10;

/**
 * The offsets of a log that the latest backup has, and that the next backup must have too. Methods return the offsets
 * that would be lost if the log were backed up as it is on the volume.
 *
 * For example, the backup has offsets 0 to 99. If the log start offset is now 40, losing 0 to 39 is no damage. If the
 * log now ends at offset 90, offsets 90 to 99 count as lost.
 */
export class GoodCopy {
  readonly #offsets: readonly OffsetRange[];

  /**
   * @param stored the log in the backup
   * @param image the log on the volume
   * @param followsHealing whether the leader has just tried to heal its log from this same backup
   */
  constructor(private readonly stored: StoredLog, private readonly image: LogImage, followsHealing: boolean) {
    const deleted = { firstOffset: 0, endOffset: image.logStartOffset };
    // Offsets that the leader has just failed to heal from this backup are unreadable there too, so need no protection.
    const beyondRepair = followsHealing ? difference(image.beyondRepair ?? [], image.unconfirmed ?? []) : [];
    this.#offsets = difference(
      [offsetsOf(stored.image)],
      [deleted, ...gapsOfLog(stored), ...beyondRepair, ...image.givenUp ?? []],
    );
  }

  /** Finds losses by comparing only the log's start offset, end offset and segment names with the backup's. */
  lostByLog(): OffsetRange[] {
    const { image } = this;
    const before = boundedSegments(this.stored.image);
    const now = boundedSegments(image);
    // If the backup has offsets 0 to 99 at epoch 3, and a segment of epoch 4 begins at 80, then the log has lost its
    // end, and offsets from 80 on were assigned to other records.
    const rewritten = onlyIn(now, before).filter(({ epoch }) => epoch > this.stored.image.epoch);
    const missing = image.cleaner === null ? onlyIn(before, now).filter(({ isReplayed }) => !isReplayed) : [];
    const behind = { firstOffset: image.logEndOffset, endOffset: Infinity };
    return this.#among([...gapInFront(image), ...rewritten.map(rangeOf), ...missing.map(rangeOf), behind]);
  }

  /** Finds losses in the log as it was uploaded. */
  lostByUpload(uploaded: StoredLog): OffsetRange[] {
    return this.#among(gapsOfLog(uploaded));
  }

  /** Finds losses within one segment. @param found undefined if the segment has no readable file */
  lostBySegment(segment: BoundedSegment, found: ExaminedSegment | undefined): OffsetRange[] {
    const gaps = gapsOfSegment(segment, found?.records);
    // Without compaction, any changed byte is damage, even with valid CRCs: a batch's CRC omits its leader epoch.
    const isRepaired = intersection(this.image.givenUp ?? [], rangeOf(segment)).length > 0;
    const isAltered = found?.differs && gaps.length === 0 && this.image.cleaner === null && !isRepaired;
    return this.#among(isAltered ? [rangeOf(segment)] : gaps);
  }

  #among(ranges: readonly OffsetRange[]): OffsetRange[] {
    return ranges.flatMap((range) => intersection(this.#offsets, range));
  }
}

/**
 * Returns the base backups to keep. The latest always stays. Of the others that are younger than `retentionMs`, these
 * stay:
 * - the newest few, and the last that has a deleted topic;
 * - one per five minutes up to the age of an hour, one per hour up to the age of a day, and then one per day.
 *
 * A backup's age counts from when the next was made. Otherwise, after a month without changes, the only backup from
 * before a mistake would expire at once.
 * @param uptimeMs see `BackupState`
 * @param windowMs within this time, every base backup that an incremental backup depends on is kept
 */
export function retainedBackups(
  backups: readonly ListedBackup[],
  uptimeMs: number,
  retentionMs: number,
  windowMs = 0,
): ListedBackup[] {
  const first = windowStart(backups, uptimeMs, windowMs);
  return backups.filter(({ madeMs, replacedMs, isLastOfTopic, beginsChain }, at) => {
    if (at === backups.length - 1) return true;
    const ageMs = uptimeMs - replacedMs;
    const periodMs = ageMs < HOUR_MS ? HOUR_MS / 12 : ageMs < DAY_MS ? HOUR_MS : DAY_MS;
    const endsPeriod = madeMs === undefined || Math.floor(madeMs / periodMs) !== Math.floor(replacedMs / periodMs);
    const carriesIncrements = at === first || (at > first && beginsChain);
    return ageMs < retentionMs &&
      (endsPeriod || carriesIncrements || isLastOfTopic || at >= backups.length - NEWEST_KEPT);
  });
}

/**
 * Returns the index of the newest base backup that is at least `windowMs` old, or else 0. A restore to the start of the
 * window begins from that backup, so the incremental backups before it have expired.
 */
export function windowStart(backups: readonly ListedBackup[], uptimeMs: number, windowMs: number): number {
  return Math.max(0, backups.findLastIndex(({ madeMs, replacedMs }) => uptimeMs - (madeMs ?? replacedMs) >= windowMs));
}

function onlyIn(segments: readonly BoundedSegment[], others: readonly BoundedSegment[]): BoundedSegment[] {
  const stems = new Set(others.map(({ stem }) => stem));
  return segments.filter(({ stem }) => !stems.has(stem));
}
