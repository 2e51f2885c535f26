/** Builds a segment of an earlier leader from its names and the side files. Its own files are read only when needed. */

import { basename } from "node:path";
import { intersection, rangeOf } from "../../base/offset_range.ts";
import { partitionPoint } from "../../base/partition_point.ts";
import { segmentFileName, type SegmentState } from "../../partition_state.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import type { Fence } from "../../volume/fence.ts";
import { stubFile } from "../remote/stub.ts";
import { AbortedTransactions, NO_CHECKSUM } from "../segment/aborted_transactions.ts";
import type { LogDamage } from "../segment/log_damage.ts";
import { isBadSector } from "../segment/record_check.ts";
import { Segment } from "../segment/segment.ts";
import { SegmentFile } from "../segment/segment_file.ts";
import type { CleanerCheckpoint } from "../side_files/cleaner_checkpoint.ts";
import { isOwn } from "../side_files/recovery_checkpoint.ts";
import type { ExpectedLog } from "./expected_log.ts";
import type { FoundFiles } from "./found_files.ts";
import { hasFile, logNameOf } from "./listed_segments.ts";
import { currentSize } from "./partition_folder.ts";
import type { Takeover } from "./takeover_input.ts";

export interface FoundFolder extends ExpectedLog {
  readonly cleaner: CleanerCheckpoint | null;
  readonly files: FoundFiles;
  readonly damage: LogDamage;
}

/** A placeholder that marks a segment as remote until its `.remote` file has been read. */
const UNREAD_STUB = { url: "", modifiedMs: 0 };

export function foundSegment(takeover: Takeover, log: FoundFolder, name: SegmentState): Segment {
  const { fence, resources } = takeover;
  const { checkpoint, files, damage } = log;
  const logName = logNameOf(name);
  const { isReplaced = false } = log.listed.get(logName) ?? {};
  const mode = name.endOffset === null && !isReplaced && files.expectsWrites ? "write" : "read";
  const segment = expectedSegment(
    fence.folder,
    log,
    name,
    (path) => new SegmentFile(files, resources.handles, path, mode),
  );
  const { isMissing } = segment.listed;
  // The producer snapshot says nothing of a segment that has come back, after the list had lost its name.
  const isStranger = checkpoint?.fingerprints !== undefined && name.baseOffset < checkpoint.segmentBase &&
    !isMissing && !log.listed.has(logName);
  const abortedChecksum = isStranger ? undefined : abortedChecksumOf(segment, log);
  segment.listed = { ...segment.listed, abortedChecksum };
  if (!isMissing) {
    segment.loadLater(name.isRemote ? stubLoader(takeover, segment, damage) : sizeLoader(fence, segment, damage));
  }
  if (name.abortedIndexBytes === null && abortedChecksum === 0) segment.aborted = new AbortedTransactions();
  if (segment.endOffset !== Infinity) segment.seal();
  // The examination tells whether the outcome of a transaction has been given up too.
  if (checkpoint?.damaged?.includes(logName) || (isReplaced && segment.givenUp.length > 0)) damage.suspect(segment);
  return segment;
}

/** Returns a segment with all that an examination needs. The last one has the end offset Infinity. */
export function expectedSegment(
  folder: string,
  log: ExpectedLog,
  name: SegmentState,
  fileAt: (path: string) => SegmentFile,
): Segment {
  const { names, checkpoint } = log;
  const logName = logNameOf(name);
  const { bytes = 0, fingerprint = null, replacement = null, isReplaced = false } = log.listed.get(logName) ?? {};
  const isMissing = !hasFile(names, logName);
  // A repair has settled where the last segment ends.
  const endOffset = name.endOffset ?? (isReplaced ? fingerprint!.endOffset : Infinity);
  const segment = new Segment(folder, name, { endOffset, sizeBytes: isMissing ? 0 : bytes }, fileAt);
  const mayBeCompacted = log.isCompacted &&
    name.baseOffset < (isOwn(checkpoint) ? checkpoint.segmentBase : name.endOffset ?? 0);
  segment.listed = { bytes, mayBeCompacted, isMissing };
  segment.fingerprint = fingerprint;
  segment.replacement = replacement;
  segment.givenUp = intersection(log.givenUp, rangeOf(segment));
  segment.hasStub = names.has(segmentFileName(name.stem, "remote"));
  if (name.isRemote) segment.stub = UNREAD_STUB;
  return segment;
}

/** Returns the checksum that a segment's aborted transactions should have: 0 without any, or undefined if not known. */
function abortedChecksumOf({ baseOffset, endOffset, abortedPath }: Segment, { snapshot, names, cleaner }: FoundFolder) {
  const { abortedIn = [], abortedChecksums } = snapshot ?? {};
  // Accept any base offset within this segment, because compaction may have merged such a segment into this one.
  const [first, end] = [baseOffset, endOffset].map((offset) => partitionPoint(abortedIn, (one) => one < offset));
  if (abortedChecksums === undefined) {
    const lacksSegment = cleaner === null && end > first && abortedIn[end - 1] > baseOffset;
    return lacksSegment ? NO_CHECKSUM : end > first || names.has(basename(abortedPath)) ? undefined : 0;
  }
  const checksums = abortedChecksums.slice(first, end);
  return checksums.includes(null) ? undefined : checksums.reduce((sum: number, one) => (sum + one!) >>> 0, 0);
}

function sizeLoader(fence: Fence, segment: Segment, damage: LogDamage): () => Promise<void> {
  return async () => {
    const { disk } = fence;
    const bytes = await segment.lend(() =>
      currentSize(disk, segment.logPath, segment.estimatedBytes || undefined).catch(async (error) => {
        if (!isBadSector(error)) throw error;
        // A file that cannot be opened must not keep the healer, or retention, from the whole log.
        damage.suspect(segment);
        return (await disk.stat(segment.logPath)).size;
      })
    );
    // The file may be missing because a newer leader has removed it. Throw FencedError then, rather than report damage.
    if (bytes === 0) await fence.check();
    segment.sizeBytes = bytes;
    const { listed, fingerprint } = segment;
    if (bytes === 0 || bytes < listed.bytes || (bytes > listed.bytes && listed.bytes > 0 && fingerprint !== null)) {
      damage.suspect(segment);
    }
  };
}

/** A damaged stub fails only the reads of its own segment. */
function stubLoader({ fence, resources, clock }: Takeover, segment: Segment, damage: LogDamage): () => Promise<void> {
  return async () => {
    const { value } = await stubFile(fence.disk, segment.stubPath).read();
    if (value === undefined) await fence.check();
    if (segment.isEnding) throw new DiskError("closed", "read", segment.stubPath);
    const stub = value && segment.mayHaveStub(value) ? value : undefined;
    await segment.switchTo(stub ?? { url: "", extents: [], modifiedMs: clock.wallMs() }, fence, resources);
    const isShort = segment.sizeBytes < segment.listed.bytes ||
      (stub?.records?.endOffset ?? Infinity) < segment.endOffset;
    if (stub === undefined || isShort) damage.suspect(segment);
  };
}
