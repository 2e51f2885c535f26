/**
 * An image describes a log up to an offset, as JSON. A copy of the log needs only the image and the files that it
 * names, which never change below that offset.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { difference, intersection, type OffsetRange, union } from "../../base/offset_range.ts";
import { BEGUN_NAME, logFileName, segmentFileName, type SegmentName, segmentStem } from "../../partition_state.ts";
import { nextOffset, setBaseOffset, setLeaderEpoch } from "../../protocol/records/batch.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { buildEndTransactionMarker } from "../../protocol/records/control.ts";
import { writeSynced } from "../../volume/disk/atomic_replace.ts";
import { copyFile, linkOrCopy } from "../../volume/disk/copy_file.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import { type StoredShare, writeShares } from "../log/share_store.ts";
import { type AbortedTransaction, AbortedTransactions } from "../segment/aborted_transactions.ts";
import { Fingerprint } from "../segment/fingerprint.ts";
import { type CleanerCheckpoint, cleanerCheckpointFile } from "../side_files/cleaner_checkpoint.ts";
import { branched, type LogHistory } from "../side_files/log_history.ts";
import { manifestFile } from "../side_files/manifest.ts";
import { snapshotFile } from "../side_files/producer_snapshot.ts";
import type { UndecidedRange } from "../side_files/producer_state.ts";
import type { ProducerEntry } from "../side_files/producer_table.ts";
import { checkpointFile } from "../side_files/recovery_checkpoint.ts";

/** The evidence by which a copy of the log recognizes a segment's files. */
interface KnownFiles extends SegmentName {
  /** As text; see `Fingerprint`. */
  readonly fingerprint?: string | undefined;
  /** See `AbortedTransactions.checksum`. */
  readonly abortedChecksum?: number | undefined;
}

export interface SegmentImage extends KnownFiles {
  /** How many bytes of the segment's .log file belong to the image. */
  readonly bytes: number;
  /** Whether the partition's leader may have appended more bytes since. */
  readonly isGrowing: boolean;
  readonly isDamaged: boolean;
  readonly mayHaveAborted: boolean;
  /** The names of the segment's files. */
  readonly files: readonly string[];
  /** For the active segment: a coarse offset index in base64, so that a remote copy need not be scanned. */
  readonly sparseIndex?: string | undefined;
  /** Whether a backup has made the segment from incremental backups. The volume has its records under other names. */
  readonly isReplayed?: boolean | undefined;
}

/** A segment that has no file. It still ends the segment before it; see `takeover/listed_segments.ts`. */
export interface MissingSegment extends KnownFiles {
  /** Empty if they are not known; `abortedChecksum` is then not 0. */
  readonly aborted: readonly AbortedTransaction[];
}

export interface LogImage {
  /** The leader epoch. No segment has a higher one. */
  readonly epoch: number;
  readonly logStartOffset: number;
  readonly logEndOffset: number;
  readonly history?: LogHistory | undefined;
  readonly segments: readonly SegmentImage[];
  /** The producer state at `logEndOffset`. */
  readonly producers: readonly ProducerEntry[];
  readonly undecided: readonly UndecidedRange[];
  readonly shares: readonly StoredShare[];
  readonly cleaner: CleanerCheckpoint | null;
  /** The offsets that the leader does not serve, although it has tried to heal them. */
  readonly beyondRepair?: readonly OffsetRange[] | undefined;
  /** Those of them that only wait for a person to confirm their file. The backup may have them. */
  readonly unconfirmed?: readonly OffsetRange[] | undefined;
  /** The other offsets that the leader does not serve. It is about to try healing them, perhaps not for the first time. */
  readonly unhealed?: readonly OffsetRange[] | undefined;
  readonly missing?: readonly MissingSegment[] | undefined;
  readonly givenUp?: readonly OffsetRange[] | undefined;
}

/** A segment of an image, with the stem of its file names and the offset at which the next segment begins. */
export interface BoundedSegment extends SegmentImage {
  readonly stem: string;
  readonly endOffset: number;
}

export function boundedSegments({ segments, logEndOffset }: LogImage): BoundedSegment[] {
  return segments.map((segment, at) => ({
    ...segment,
    stem: segmentStem(segment.epoch, segment.baseOffset),
    endOffset: segments[at + 1]?.baseOffset ?? logEndOffset,
  }));
}

export function offsetsOf({ logStartOffset, logEndOffset }: LogImage): OffsetRange {
  return { firstOffset: logStartOffset, endOffset: logEndOffset };
}

/** Returns the offsets that the log had lost when its image was made, and that nobody had given up. */
export function holesOf(image: LogImage): OffsetRange[] {
  const missing = (image.missing ?? []).map(({ baseOffset: firstOffset }) => ({
    firstOffset,
    endOffset: image.segments.find(({ baseOffset }) => baseOffset > firstOffset)?.baseOffset ?? Infinity,
  }));
  const lost = [...image.beyondRepair ?? [], ...image.unhealed ?? [], ...missing];
  return union(intersection(difference(lost, image.givenUp ?? []), offsetsOf(image)));
}

/** Returns the offset after the last record that a copy takes from its source. */
export function copiedEndOf(image: LogImage, lastBatch: DetachOptions["lastBatch"]): number {
  return lastBatch ? nextOffset(lastBatch) : image.logEndOffset;
}

/** Returns the history of a log whose records come from Kafka, and so are those of no other log. */
export function importedHistory(nowMs: number): LogHistory {
  return [[`import ${nowMs}`, 0]];
}

export const EMPTY_IMAGE: LogImage = {
  epoch: 0,
  logStartOffset: 0,
  logEndOffset: 0,
  segments: [],
  producers: [],
  undecided: [],
  shares: [],
  cleaner: null,
};

/** Creates a file of a segment at `path`, with durable content. */
export type PlaceFile = (segment: SegmentImage, name: string, path: string) => Promise<void>;

/** How to end a copied log, whose open transactions no coordinator will complete. See `lib/backup/generation.ts`. */
export interface DetachOptions {
  /** The producers whose open transactions commit. All others abort. */
  readonly committing: { has(producerId: number): boolean };
  /** Returns the leader epoch with which the log continues, given that of its image. */
  epochAfter(epoch: number): number;
  /** Whether to keep the producers' sequence numbers. Not under a new topic ID, where a producer may restart at 0. */
  readonly keepsProducers?: boolean;
  /** The share groups that keep their state. Default: all. */
  readonly groups?: readonly string[] | undefined;
  /** The timestamp of the commit and abort markers that end the open transactions. */
  readonly nowMs: number;
  /** A batch without a producer ID to append at the image's end: the kept part of a batch that a restore splits. */
  readonly lastBatch?: Uint8Array | undefined;
}

/**
 * Writes an image as a log into an empty folder that no broker serves yet; durable when it resolves. The log gets a new
 * last segment, so that no leader appends to files that it shares with its source. Returns the share groups that have
 * state in the log.
 * @throws {DiskError}
 */
export async function writeLog(
  disk: Disk,
  folder: string,
  image: LogImage,
  { place, detachment }: { readonly place: PlaceFile; readonly detachment?: DetachOptions | undefined },
): Promise<string[]> {
  const { logStartOffset, logEndOffset, undecided, cleaner } = image;
  const givenUp = intersection(image.givenUp ?? [], { firstOffset: 0, endOffset: logEndOffset });
  const segments = boundedSegments(image).map(withoutStaleEvidence);
  const epoch = detachment?.epochAfter(image.epoch) ?? image.epoch + 1;
  for (const segment of segments) {
    await settleAll(segment.files.map((name) => place(segment, name, `${folder}/${name}`)));
  }
  const open = image.producers.filter(isInTransaction);
  const forgetsProducers = detachment !== undefined && !detachment.keepsProducers;
  const producers = forgetsProducers ? open.map((producer) => ({ ...producer, window: [] })) : image.producers;
  const batches = detachment ? closingBatches(open, detachment) : [];
  const last = new Fingerprint(logEndOffset);
  for (const batch of batches) {
    setBaseOffset(batch, 0, last.endOffset);
    setLeaderEpoch(batch, 0, epoch);
    last.add(batch, 0, last.bytes);
  }
  const highWatermark = last.endOffset;
  const missing = image.missing?.filter(({ baseOffset }) => baseOffset < logEndOffset) ?? [];
  const missingAborts = missing.filter(({ aborted }) => aborted.length > 0);
  const lacking = missing.map((one) => ({
    ...one,
    bytes: 0,
    mayHaveAborted: one.aborted.length > 0 || one.abortedChecksum,
  }));
  const listed = [...segments, ...lacking].sort((a, b) => a.baseOffset - b.baseOffset);
  const indexed = listed.filter(({ mayHaveAborted }) => mayHaveAborted);
  // The source may have records at the offsets of the markers. The first leader begins a stretch with a random ID.
  const history = image.history?.length && detachment
    ? branched(image.history, `end ${epoch} ${detachment.nowMs}`, copiedEndOf(image, detachment.lastBatch))
    : image.history ?? [];
  const lastName = logNameOf({ epoch, baseOffset: logEndOffset });
  const files = [
    { path: `${folder}/${lastName}`, bytes: concatenate(batches) },
    manifestFile(folder, { epoch, highWatermark, logStartOffset, fingerprintEpoch: epoch, history, others: {} }),
    snapshotFile(
      folder,
      { entries: () => producers, undecided },
      {
        offset: logEndOffset,
        abortedIn: indexed.map(({ baseOffset }) => baseOffset),
        abortedChecksums: indexed.map(({ abortedChecksum }) => abortedChecksum ?? null),
        givenUp,
      },
    ),
    checkpointFile(folder, {
      segmentBase: logEndOffset,
      position: last.bytes,
      highWatermark,
      leaderEpoch: epoch,
      logStartOffset,
      sealedSizes: new Map(listed.map((segment) => [logNameOf(segment), segment.bytes])),
      fingerprints: new Map(listed.map((segment) => [logNameOf(segment), segment.fingerprint])).set(
        lastName,
        `${last}`,
      ),
      damaged: segments.filter(({ isDamaged }) => isDamaged).map(logNameOf),
      lost: image.beyondRepair?.length ? image.beyondRepair : undefined,
      givenUp,
    }),
    ...missingAborts.map(({ epoch, baseOffset, aborted }) => ({
      path: `${folder}/${segmentFileName(segmentStem(epoch, baseOffset), "txnindex")}`,
      bytes: AbortedTransactions.of(aborted).encode(),
    })),
    ...cleaner ? [cleanerCheckpointFile(folder, cleaner)] : [],
  ];
  await settleAll(files.map((file) => writeSynced(disk, file.path, file)));
  await createMarker(disk, `${folder}/${BEGUN_NAME}`);
  const shares = image.shares.filter(({ groupId }) => detachment?.groups?.includes(groupId) ?? true);
  await writeShares({ disk, folder, epoch, endOffset: highWatermark }, shares);
  await disk.syncFolder(folder);
  return shares.map(({ groupId }) => groupId);
}

/** The evidence is that of another file if a restore has shortened the segment. */
function withoutStaleEvidence(segment: BoundedSegment): BoundedSegment {
  const isCurrent = (Fingerprint.parse(segment.fingerprint)?.endOffset ?? Infinity) <= segment.endOffset;
  return isCurrent ? segment : { ...segment, fingerprint: undefined, abortedChecksum: undefined };
}

/** Hard-links the files whose paths are `prefix` plus their names. A growing segment is copied instead. */
export function linkingFrom(disk: Disk, prefix: string): PlaceFile {
  return (segment, name, path) =>
    segment.isGrowing && name === logNameOf(segment)
      ? copyFile(disk, prefix + name, path, { end: segment.bytes })
      : linkOrCopy(disk, prefix + name, path);
}

export function isInTransaction({ transactionFirstOffset }: ProducerEntry): boolean {
  return transactionFirstOffset !== -1;
}

/** Returns the transactions that a copy of the image aborts. */
export function abortedIn(
  { producers }: LogImage,
  committing: DetachOptions["committing"],
): { producerId: number; firstOffset: number }[] {
  return producers.filter((one) => isInTransaction(one) && !committing.has(one.producerId))
    .map(({ producerId, transactionFirstOffset }) => ({ producerId, firstOffset: transactionFirstOffset }));
}

/** Returns whether a file is an offset index or a time index, which a reader rebuilds from the segment alone. */
export function isIndexName(name: string): boolean {
  return /\.(time)?index$/.test(name);
}

function closingBatches(open: readonly ProducerEntry[], { committing, nowMs, lastBatch }: DetachOptions): Uint8Array[] {
  const markers = open.map((producer) =>
    buildEndTransactionMarker({ ...producer, result: committing.has(producer.producerId) ? "commit" : "abort" }, nowMs)
  );
  return lastBatch ? [lastBatch, ...markers] : markers;
}

function logNameOf({ epoch, baseOffset }: SegmentName): string {
  return logFileName(epoch, baseOffset);
}
