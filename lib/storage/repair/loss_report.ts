/**
 * The two files through which a leader and a person settle a loss.
 *
 * In `loss.json`, the leader records what a log lacks. `kaas repair` shows that, and copies what it has shown to
 * `loss-accepted.json`. The leader acts on that request only where it still finds no more than was shown.
 */

import * as z from "zod";
import { repairAdviceAt } from "../../base/advice.ts";
import { type OffsetRange, offsetsText, rangesFrom } from "../../base/offset_range.ts";
import { ACCEPTED_LOSS_NAME, LOSS_NAME } from "../../partition_state.ts";
import { type Disk, DiskError, type ReadOnlyDisk } from "../../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { readManifest } from "../side_files/manifest.ts";

const NAMED_RANGES = 8;

const ranges = z.array(z.object({ firstOffset: z.int(), endOffset: z.int() })).readonly();
const loss = z.object({
  /** The name of the segment's .log file. */
  segment: z.string(),
  /** A sentence that names the files. */
  problem: z.string(),
  /** What accepting the loss gives up. Empty if a person only has to confirm a file. */
  offsets: ranges,
  /** Whether more records may have followed. The last range then ends at the offset where the log will go on. */
  isEndUnknown: z.boolean(),
  /** Whether a file has come back or is damaged, and nothing shows that it is the former one. */
  isUnconfirmed: z.boolean(),
  /** Whether this is the last segment of a log that was closed cleanly, so that its end is known. */
  wasClosed: z.boolean(),
  /** Whether a file only gives I/O errors, which may end, or which another broker may not get. */
  mayPass: z.boolean(),
  /** The offsets that a file must not bring back without evidence. I/O errors add none. */
  doubted: ranges,
  /** Identifies what the examination has found. */
  found: z.string(),
  /** The size of the file, if the write-ahead log alone may be why the end is unknown. The right one then ends the loss. */
  intactBytes: z.int().optional(),
});
const schema = z.object({
  losses: z.array(loss).readonly(),
  /** Whether the producer snapshot was derived without the lost records; see `migrations/legacy_losses.ts`. */
  isDerived: z.boolean().optional(),
});

export type Loss = z.infer<typeof loss>;
/** What a later examination needs of a loss. */
export type EarlierLoss = Pick<Loss, "doubted"> & Partial<Pick<Loss, "isEndUnknown" | "wasClosed" | "intactBytes">>;
export type LossReport = z.infer<typeof schema>;

export function reportFile(disk: ReadOnlyDisk, folder: string): JsonFile<LossReport> {
  return new JsonFile(disk, `${folder}/${LOSS_NAME}`, schema.parse);
}

export function requestFile(disk: ReadOnlyDisk, folder: string): JsonFile<LossReport> {
  return new JsonFile(disk, `${folder}/${ACCEPTED_LOSS_NAME}`, schema.parse);
}

/** Returns the losses that the partition's leader has recorded, unless their offsets are deleted. @throws {DiskError} */
export async function recordedLosses(disk: ReadOnlyDisk, folder: string): Promise<Loss[]> {
  const { losses = [] } = (await reportFile(disk, folder).read()).value ?? {};
  const logStartOffset = losses.length > 0 && (await readManifest(disk, folder)).value?.logStartOffset || 0;
  return losses.filter(({ offsets, doubted }) => {
    const ranges = [...offsets, ...doubted];
    return ranges.length === 0 || rangesFrom(ranges, logStartOffset).length > 0;
  });
}

/** Durably asks the partition's leader to give up these losses. @throws {DiskError} */
export function acceptLosses(disk: Disk, folder: string, losses: readonly Loss[]): Promise<void> {
  return requestFile(disk, folder).write(unfenced(disk), { losses });
}

/** Returns the offsets that accepting a loss gives up, as a person is told them. */
export function shownOffsets({ offsets, isEndUnknown }: Loss): OffsetRange[] {
  return offsets.map((range) => isEndUnknown && range === offsets.at(-1) ? { ...range, endOffset: Infinity } : range);
}

/** A partition stays offline, because a takeover needs records that are lost. */
export class LossError extends DiskError {
  readonly mayPass: boolean;

  constructor(folder: string, readonly losses: readonly Loss[]) {
    super("io", "take over", folder);
    this.mayPass = losses.some(({ mayPass }) => mayPass);
    const offsets = losses.flatMap(shownOffsets);
    // A lost file of a write-ahead log leaves thousands of gaps. `kaas repair` lists them all.
    const more = offsets.length > NAMED_RANGES ? `, and ${offsets.length - NAMED_RANGES} more ranges` : "";
    const givenUp = offsetsText(offsets.slice(0, NAMED_RANGES)) + more;
    const purpose = offsets.length > 0 ? `give up ${givenUp}` : "use what is there";
    const problems = losses.map(({ problem }) => problem).join("; ");
    const waiting = this.mayPass ? " kaas keeps trying, so act only if the error stays." : "";
    const advice = `Put the right files back, or ${repairAdviceAt(folder)} to ${purpose}`;
    this.message = `in ${folder}, ${problems}.${waiting} ${advice}`;
  }
}
