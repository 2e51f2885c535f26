/**
 * Runs `repair.ts` on a log that serves. Clients are refused only while the new files are put in place. The log then
 * stalls, and the takeover under the next leader epoch reads those files.
 */

import { errorText } from "../../base/observability/logger.ts";
import { difference, intersection, rangeOf } from "../../base/offset_range.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import { stallKindOf } from "../log/log_state.ts";
import type { SegmentChangeParts } from "../log/tiering.ts";
import { GapError } from "../segment/record_check.ts";
import type { Finding } from "./examination.ts";
import { type HealingOptions, repair } from "./repair.ts";

/** Examines the suspect segments, and heals them. Calls must not overlap. @throws {DiskError} they stay suspect then */
export async function heal(parts: SegmentChangeParts, options: HealingOptions): Promise<void> {
  const { state, state: { damage }, sync, indexing } = parts;
  const suspected = damage.offsets("suspect");
  if (suspected.length === 0 || state.refusal() !== null) return;
  try {
    await state.loadSegments();
    if (damage.has("suspect", state.active)) await parts.roll();
    await parts.exclusively(({ flush }) => flush());
    const { changes } = state.segments;
    const suspects = state.segments.all.filter((one) => damage.has("suspect", one));
    const lostBefore = damage.offsets("lost");
    const { findings } = await repair(
      {
        fence: state.fence,
        leaderEpoch: state.leaderEpoch,
        logger: state.logger,
        damage,
        segments: state.segments.all.filter((one) => sync.isFinished(one)),
        logStartOffset: state.logStartOffset,
        config: state.config,
        isStopped: () => state.refusal() !== null,
        exclusively: (change) => endWith(parts, changes, change),
      },
      suspects,
      options,
    );
    if (state.refusal() !== null) return;
    // What the log has in memory about a file that was put back or removed is wrong now.
    const hasChanged = ({ segment, gaps, isMissing, isUnconfirmed }: Finding) =>
      (!segment.isRemote && isMissing !== (segment.listed.isMissing ?? false)) ||
      (!isUnconfirmed && difference(intersection(lostBefore, rangeOf(segment)), gaps).length > 0);
    if (findings.some(hasChanged)) return await endWith(parts, changes, () => Promise.resolve());
    damage.remove("undecided", damage.offsets("undecided"));
    // A transaction's outcome may be lost too, and health should say so before a consumer meets it.
    for (const segment of suspects.filter((one) => state.segments.has(one))) {
      await indexing.aborted(segment).catch((error) => error instanceof GapError || Promise.reject(error));
    }
    const readError = findings.find(({ readError }) => readError)?.readError;
    if (readError) throw readError;
    damage.remove("suspect", [...suspected, ...suspects.map(rangeOf)]);
    damage.healingFailure = null;
  } catch (error) {
    damage.healingFailure = errorText(error, { forPeople: true });
    state.stallIfFenced(error);
    throw error;
  } finally {
    await parts.exclusively(({ flush }) => sync.checkpoint(flush))
      .catch((error) => state.tolerate("checkpoint could not be written", error));
  }
}

/** Stops serving, changes the files, and stalls the log. @param changes `LogSegments.changes` before the examination */
function endWith(parts: SegmentChangeParts, changes: number, change: () => Promise<void>): Promise<void> {
  const { state, sync, indexing } = parts;
  return parts.exclusively(async ({ flush }) => {
    const closed = new DiskError("closed", "heal", state.folder);
    if (state.refusal() !== null || state.segments.hasChangedSince(changes)) throw closed;
    state.isHealing = true;
    try {
      // The takeover must not need the damaged records, nor take damage at the log end for an unfinished write.
      await sync.checkpoint(flush);
      for (const segment of state.segments.all.filter((one) => sync.isFinished(one))) {
        segment.isReplaced = true;
        await Promise.all([segment.drain(), indexing.settled(segment)]);
      }
      await sync.exclusively(async () => {
        if (state.stalled !== null) return;
        await change();
        state.stall("healed", "segments were healed, put back or removed");
      });
      if (state.stalled?.kind !== "healed") throw closed;
    } catch (error) {
      if (state.phase !== "closed") state.stall(stallKindOf(error), "segments could not be healed", error);
      throw error;
    }
  });
}
