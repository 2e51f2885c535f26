/** Scans the log that a takeover has found. If the scan meets a gap, has that repaired, and starts again. */

import { basename } from "node:path";
import { LOSS_NAME } from "../../partition_state.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { inheritedLosses, migrateLosses } from "../migrations/legacy_losses.ts";
import { StoreError } from "../remote/object_store.ts";
import { LossError } from "../repair/loss_report.ts";
import { repair, WITHOUT_BACKUP } from "../repair/repair.ts";
import { GapError, isBadSector } from "../segment/record_check.ts";
import { type FoundLog, readLog, walOf } from "./found_log.ts";
import { scanLog, type ScanOutcome } from "./recovery_scan.ts";
import type { Takeover } from "./takeover_input.ts";

export interface RecoveredLog extends FoundLog {
  readonly scan: ScanOutcome;
}

/** How often a scan may fail on a segment in which the examination then finds nothing new. */
const MAX_FAILED_SCANS = 2;
/** Ends a repair whose files turn out damaged again and again. The next takeover goes on from there. */
const MAX_ROUNDS = 12;

/**
 * An intact log takes one round. The caller closes the segments.
 * @throws {LossError} if the scan needs lost records @throws {DiskError} no handle stays open
 */
export async function recoverLog(takeover: Takeover): Promise<RecoveredLog> {
  const { fence, fence: { disk, folder } } = takeover;
  /** The segments from this offset on are examined before the next scan. */
  let doubtedOffset = Infinity;
  let failedScans = 0;
  for (let { entries } = fence, round = 0;; entries = await disk.list(folder)) {
    if (round++ === MAX_ROUNDS) throw new DiskError("io", "repair", folder);
    const found = await readLog(takeover, entries);
    try {
      const legacy = { ...found, files: found.state.legacyLosses };
      const isMigrated = await migrateLosses(takeover, walOf(takeover), legacy);
      const repaired = isMigrated ? undefined : await repairIfNeeded(takeover, found, doubtedOffset);
      if (isMigrated || repaired?.hasChanged) failedScans = 0;
      else {
        const scan = await scanOrFailure(takeover, found);
        if ("producers" in scan) return { ...found, scan };
        const { offset, error } = scan;
        if (offset >= doubtedOffset) {
          const { losses } = repaired!;
          if (losses.length > 0) throw new LossError(folder, losses);
          if (++failedScans === MAX_FAILED_SCANS) throw error;
          // The error has passed, or the gap has only deleted or given-up offsets, and needs no backup and no person.
          takeover = { ...takeover, healing: takeover.healing ?? WITHOUT_BACKUP };
        }
        doubtedOffset = Math.min(doubtedOffset, offset);
      }
    } catch (error) {
      await closeSegments(found);
      throw error;
    }
    await closeSegments(found);
  }
}

export async function closeSegments({ segments }: FoundLog): Promise<void> {
  await Promise.all(segments.map((segment) => segment.close()));
}

async function repairIfNeeded(takeover: Takeover, found: FoundLog, doubtedOffset: number) {
  const { segments, names, damage } = found;
  const inherited = inheritedLosses(found);
  const suspects = segments.filter(({ endOffset, replacement }) => endOffset > doubtedOffset || replacement !== null);
  const isDue = suspects.length + inherited.losses.length > 0 || names.has(LOSS_NAME) ||
    segments.some(({ listed }) => listed.isMissing);
  if (!isDue && doubtedOffset === Infinity) return undefined;
  const outcome = await repair(
    {
      ...takeover,
      ...found,
      inherited,
      config: takeover.config,
      isStopped: takeover.isStopped ?? (() => false),
      exclusively: (change) => change(),
    },
    suspects,
    takeover.healing,
  );
  for (const { segment } of outcome.findings) {
    // The backup may have what an older segment lacks. The log can serve while that is healed.
    if (damage.isDamaged(segment) || segment.isRemote) damage.suspect(segment);
    else segment.replacement = null;
  }
  return outcome;
}

/** Resolves to the scan's outcome, or to its error and the offset of the segment at fault. @throws {DiskError} */
async function scanOrFailure(
  { fence, config: { indexIntervalBytes }, clock }: Takeover,
  found: FoundLog,
): Promise<ScanOutcome | { readonly error: DiskError; readonly offset: number }> {
  const { segments, listed } = found;
  let { checkpoint } = found;
  const own = segments.find(({ baseOffset }) => baseOffset === checkpoint?.segmentBase);
  // The position is that in the former file.
  if (own && listed.get(basename(own.logPath))?.isReplaced) {
    checkpoint = { ...checkpoint!, position: 0, highWatermark: own.baseOffset };
  }
  try {
    return await scanLog({ ...found, checkpoint, disk: fence.disk, indexIntervalBytes, nowMs: clock.wallMs() });
  } catch (error) {
    if (!isBadSector(error) || error instanceof StoreError) throw error;
    const segment = segments.find(({ logPath, stubPath }) => error.path === logPath || error.path === stubPath);
    const offset = segment?.baseOffset ?? (error instanceof GapError ? error.offset : undefined);
    if (offset === undefined) throw error;
    return { error, offset };
  }
}
