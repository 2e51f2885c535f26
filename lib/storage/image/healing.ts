/**
 * Finds out which offsets of the suspect segments are lost, and heals them from the latest backup, if there is one.
 *
 * The repair is always the same: from the first damage on, the backup's segments are restored under their original
 * names, and the records written since the backup are appended to the last of them. That also undoes any compaction
 * since the backup. Without a backup, a segment is rewritten without the offsets that a person has given up.
 *
 * The log serves while the new files are written, and refuses clients during these steps, each durable before the next:
 *
 * 1. Record the losses, and set the side files back to the backup's time. A crash leaves a longer scan.
 * 2. Keep the old files under other names, and put the new files in place, last to first. Each hides the rest of the
 *    damaged file, so a crash leaves less damage.
 * 3. Stall the log. The takeover under the next leader epoch rebuilds the state in memory from the files.
 *
 * Invariant: no offset that could be read before a healing is unreadable after it, unless a person has given it up.
 */

import { basename } from "node:path";
import type { ErrorCode } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { difference, intersection, type OffsetRange, rangeOf, rangesFrom } from "../../base/offset_range.ts";
import { parseLostSegment, segmentFileName, stemOfFile } from "../../partition_state.ts";
import { baseOffset, nextOffset, sizeInBytes } from "../../protocol/records/batch.ts";
import { copyInto, readAt } from "../../volume/disk/copy_file.ts";
import { DiskError, ignoreDiskError, ignoreNotFound } from "../../volume/disk/disk.ts";
import { exists } from "../../volume/disk/exists.ts";
import type { TemporaryPath } from "../../volume/fence.ts";
import { isTiered } from "../log/log_config.ts";
import { type LogState, stallKindOf } from "../log/log_state.ts";
import { deleteRecords } from "../log/log_trim.ts";
import type { SegmentChangeParts } from "../log/tiering.ts";
import { blocksOf, concatenated, type Extent, hasBlocks, lengthOf, matchesExtent } from "../remote/extent.ts";
import { type Stub, stubFile } from "../remote/stub.ts";
import { type AbortedTransaction, AbortedTransactions } from "../segment/aborted_transactions.ts";
import type { ScanSource } from "../segment/batch_scan.ts";
import { checkRecords, isBadSector, pastBadSectors, wholeSegment } from "../segment/record_check.ts";
import { salvage } from "../segment/salvage.ts";
import type { Segment } from "../segment/segment.ts";
import {
  type CleanerCheckpoint,
  readCleanerCheckpoint,
  writeCleanerCheckpoint,
} from "../side_files/cleaner_checkpoint.ts";
import { snapshotFile } from "../side_files/producer_snapshot.ts";
import { checkpointFile, readCheckpoint, type RecoveryCheckpoint } from "../side_files/recovery_checkpoint.ts";
import { readPartitionFolder } from "../takeover/partition_folder.ts";
import { stopAwaitingSegment } from "../takeover/returned_records.ts";
import { keepSegment, noteUnreadable } from "../takeover/set_aside.ts";
import { type BoundedSegment, boundedSegments, type LogImage } from "./log_image.ts";

/** A log in a backup. Methods resolve to undefined for a lost object, and throw `StoreError` for other failures. */
export interface BackedUpLog {
  readonly image: LogImage;
  readonly isLatest: boolean;
  stub(stem: string): Promise<Stub | undefined>;
  file(name: string): Promise<Uint8Array | undefined>;
  extent(extent: Extent): Promise<Uint8Array | undefined>;
}

export interface HealingOptions {
  /** Yields the log in the latest backup, and then in earlier backups as long as objects turn out to be lost. */
  backups(): AsyncIterable<BackedUpLog> | Iterable<BackedUpLog>;
  /**
   * The offsets that a person has decided to do without, unless a backup has them; see `segment/salvage.ts`. If this is
   * set, even to none, remote segments are examined in the object store too.
   */
  readonly givenUp?: readonly OffsetRange[] | undefined;
  /** Reads from the repository at `url`. Resolves to undefined if the object is lost. */
  storedExtent(url: string, extent: Extent): Promise<Uint8Array | undefined>;
  hasFreeSpace(bytes: number): Promise<boolean>;
}

/** An offset range to heal, and its data on the volume: a sealed segment, or the offsets before the first segment. */
interface Region extends OffsetRange {
  /** Set if the gaps may be due to an error that passes. */
  readonly readError?: DiskError | undefined;
  readonly segment?: Segment;
  readonly gaps: readonly OffsetRange[];
  /** The .log file, with zeros for bad sectors; empty if there is no file. */
  readonly file: ScanSource;
  readonly fileBytes: number;
  /** The position in the file of the first record that was appended after the backup. */
  readonly youngerPosition: number;
}

/** The planned replacement of a segment. */
interface HealedSegment {
  /** The path of the segment's files, without a suffix. */
  readonly stemPath: string;
  /** Creates the .log file, with durable content. Calls `onGap` for the offsets that the file lacks. */
  write(path: TemporaryPath, onGap: (gap: OffsetRange) => void): Promise<unknown>;
  readonly sizeBytes: number;
  /** The offsets that the file may lack. */
  readonly gaps: readonly OffsetRange[];
  /** Whether every block of the backed-up segment was found intact, on the volume or in the object store. */
  readonly isCopyWhole: boolean;
  /** Set if the records stay in the object store. */
  readonly stub: Stub | undefined;
  /** The segment's aborted transactions; null if they must be rebuilt from the log. */
  readonly aborted: AbortedTransactions | null;
}

const NO_FILE = { file: { read: () => Promise.resolve(0) }, fileBytes: 0, youngerPosition: 0 };

/**
 * Heals the suspect segments, and resolves to the paths of those healed. If any file has changed, the log has stalled.
 * Calls must not overlap. @throws {DiskError} the segments stay suspect then
 */
export async function heal(parts: SegmentChangeParts, options: HealingOptions): Promise<string[]> {
  const { state, state: { damage } } = parts;
  const suspected = damage.offsets("suspect");
  if (suspected.length === 0 || state.refusal() !== null) return [];
  try {
    await state.loadSegments();
    const suspects = new Set(state.segments.all.filter((segment) => damage.has("suspect", segment)));
    if (suspects.has(state.active)) await parts.roll();
    await parts.exclusively(({ flush }) => flush());
    const healing = await planHealing(parts, suspects, options);
    const healed = await healing.apply();
    if (state.refusal() === null) {
      if (healing.readError !== undefined) throw healing.readError;
      // A transaction's outcome may be lost too, and health should say so before a consumer meets it.
      for (const segment of suspects) if (state.segments.has(segment)) await parts.indexing.aborted(segment);
    }
    damage.remove("suspect", [...suspected, ...Array.from(suspects, rangeOf)]);
    damage.healingFailure = null;
    return healed;
  } catch (error) {
    damage.healingFailure = errorText(error, { forPeople: true });
    state.stallIfFenced(error);
    if (isBadSector(error) && error.path.endsWith(".txnindex")) {
      await noteUnreadable(state, error).catch(ignoreDiskError);
    }
    throw error;
  } finally {
    await parts.exclusively(({ flush }) => parts.sync.checkpoint(flush))
      .catch((error) => state.tolerate("checkpoint could not be written", error));
  }
}

/** Plans the repair from the newest backup that improves the log. Without any, plans a salvage if that is allowed. */
async function planHealing(
  parts: SegmentChangeParts,
  suspects: ReadonlySet<Segment>,
  options: HealingOptions,
): Promise<Healing> {
  const cleaner = (await readCleanerCheckpoint(parts.state.disk, parts.state.folder)).value;
  let healing: Healing | undefined;
  for await (const backup of options.backups()) {
    // Compaction may have removed tombstones written after this older backup, whose deleted keys would then return.
    if (!backup.isLatest && (cleaner?.cleanedUpTo ?? 0) > backup.image.logEndOffset) break;
    healing = await new Healing(parts, backup, cleaner, options).plan(suspects);
    if (healing.helps) return healing;
  }
  const withoutBackup = new Healing(parts, undefined, cleaner, options);
  return options.givenUp ? await withoutBackup.planSalvage(suspects) : healing ?? withoutBackup.plan(suspects);
}

class Healing {
  /** Set if the plan leaves out a region that the volume cannot read now, and that the backup cannot replace. */
  readError: DiskError | undefined;
  /** Whether somebody has put lost records back, or removed a segment. Only a takeover can adapt the log to that. */
  #haveFilesChanged = false;
  readonly #state: LogState;
  readonly #copies: readonly BoundedSegment[];
  /** The segments to replace, and their replacements; both in log order. */
  readonly #replaced: Segment[] = [];
  readonly #healed: HealedSegment[] = [];
  /** The lost offsets that the plan restores or gives up, and those that it leaves. */
  readonly #resolved: OffsetRange[] = [];
  readonly #remaining: OffsetRange[] = [];

  /** @param cleaner set if the log has been compacted. Otherwise a segment that differs from the backup is damaged. */
  constructor(
    private readonly parts: SegmentChangeParts,
    private readonly backup: BackedUpLog | undefined,
    private readonly cleaner: CleanerCheckpoint | undefined,
    private readonly options: HealingOptions,
  ) {
    this.#state = parts.state;
    const copies = backup ? boundedSegments(backup.image) : [];
    this.#copies = copies.filter(({ bytes, endOffset }) => bytes > 0 && endOffset > parts.state.logStartOffset);
  }

  get helps(): boolean {
    return this.#healed.length > 0;
  }

  /** Works out which segments to replace from the backup. Changes no file. */
  async plan(suspects: ReadonlySet<Segment>): Promise<this> {
    const { segments, logStartOffset } = this.#state;
    const sealed = segments.all.filter((segment) => this.parts.sync.isFinished(segment));
    const front = { firstOffset: 0, endOffset: segments.first.baseOffset };
    if (logStartOffset < front.endOffset) await this.#planRegion({ ...front, ...NO_FILE, gaps: [front] });
    for (const segment of sealed) {
      if (suspects.has(segment) || this.#mustUndoCompaction(segment)) {
        await this.#planRegion(await this.#examine(segment));
      }
    }
    return this;
  }

  /** Plans to rewrite segments without their lost records. Moves the log start offset past missing first segments. */
  async planSalvage(suspects: ReadonlySet<Segment>): Promise<this> {
    const { state, sync, indexing, exclusively } = this.parts;
    const { live } = (await readPartitionFolder(state.disk, state.folder)).state;
    const isInLog = (offset: number) => {
      const { baseOffset, listed } = state.segments.floor(offset);
      return baseOffset === offset && !listed.isMissing;
    };
    // A file that has been put back is not given up.
    this.#haveFilesChanged = live.some(({ baseOffset, logBytes, isRemote }) =>
      (logBytes > 0 || isRemote) && state.damage.next("lost", baseOffset) === baseOffset &&
      !isInLog(baseOffset) &&
      baseOffset >= state.manifest.logStartOffset
    );
    if (this.#haveFilesChanged) return this;
    const front = { firstOffset: state.manifest.logStartOffset, endOffset: state.segments.first.baseOffset };
    if (this.#isGivenUp([front])) await exclusively((rolling) => deleteRecords(state, sync, front.endOffset, rolling));
    for (const segment of state.segments.all.filter((one) => suspects.has(one) && sync.isFinished(one))) {
      const region = await this.#examine(segment);
      const stub = segment.isRemote ? (await stubFile(state.disk, segment.stubPath).read()).value : undefined;
      const load = async (extent: Extent) =>
        await this.options.storedExtent(stub!.url, extent) ?? new Uint8Array(extent.length);
      const source = stub ? concatenated(stub.extents, load) : region.file;
      const sourceBytes = stub ? lengthOf(stub.extents) : region.fileBytes;
      const { gaps } = stub
        ? await checkRecords(source, { ...wholeSegment(segment, sourceBytes), onCorrected() {} })
        : region;
      this.#noteGaps(region, gaps);
      const served = rangesFrom(gaps, state.logStartOffset);
      if (served.length === 0 || this.#haveFilesChanged) continue;
      if (!this.#isGivenUp(served)) {
        this.readError ??= region.readError;
        continue;
      }
      this.#resolved.push(...served);
      await indexing.aborted(segment);
      const damaged = { segment, source, sourceBytes, aborted: segment.aborted!.entries() };
      this.#replaced.push(segment);
      this.#healed.push({
        stemPath: stemOfFile(segment.logPath),
        write: async (path, onGap) => await salvage({ ...damaged, onGap }, await state.disk.open(path, "create")),
        sizeBytes: sourceBytes,
        gaps,
        isCopyWhole: false,
        stub: undefined,
        aborted: segment.aborted,
      });
    }
    return this;
  }

  #isGivenUp(ranges: readonly OffsetRange[]): boolean {
    return difference(ranges, this.options.givenUp ?? []).length === 0;
  }

  /** Carries the plan out. Resolves to the paths of the segments that have got records from the backup. */
  async apply(): Promise<string[]> {
    const { damage, logger, fence, folder } = this.#state;
    const message = damage.backup ? "damaged records are not in the backup" : "synced records are damaged";
    for (const range of this.#remaining) logger.error(message, { folder, ...range });
    if (this.#haveFilesChanged && !this.helps) {
      // Without a checkpoint, the takeover would take damage at the log end for a write that never finished.
      await this.parts.exclusively(({ flush }) => this.parts.sync.checkpoint(flush));
      this.#state.stall("healed", "segments were put back or removed");
    }
    if (!this.helps) return [];
    const temporaries = new Map<HealedSegment, TemporaryPath>();
    try {
      for (const healed of this.#healed.filter(({ stub }) => stub === undefined)) {
        if (!await this.options.hasFreeSpace(healed.sizeBytes)) throw new DiskError("no-space", "heal", folder);
        const temporary = fence.temporaryFor(segmentFileName(healed.stemPath, "log"));
        temporaries.set(healed, temporary);
        await healed.write(temporary, (gap) => {
          // A read has failed that succeeded when the plan was made.
          if (difference([gap], healed.gaps).length > 0) {
            throw new DiskError("io", "read", segmentFileName(healed.stemPath, "log"));
          }
        });
      }
      await this.parts.exclusively(({ flush }) => this.#install(temporaries, flush));
    } finally {
      for (const temporary of temporaries.values()) await fence.discard(temporary);
    }
    return this.backup ? this.#healed.map(({ stemPath }) => segmentFileName(stemPath, "log")) : [];
  }

  /**
   * Whether an intact segment must be restored too. Restoring an earlier segment brings back records that compaction
   * had removed. Their tombstones and transaction markers may have been compacted out of this segment, and must return.
   */
  #mustUndoCompaction({ baseOffset, endOffset, sizeBytes }: Segment): boolean {
    if (this.cleaner === undefined || this.#healed.length === 0) return false;
    const copy = this.#copies.find((one) => one.baseOffset === baseOffset);
    return copy !== undefined && (copy.bytes !== sizeBytes || copy.endOffset !== endOffset);
  }

  async #examine(segment: Segment): Promise<Region> {
    const { disk } = this.#state;
    const offsets = rangeOf(segment);
    if (segment.isRemote) {
      const { value: stub } = await stubFile(disk, segment.stubPath).read();
      const copy = this.#copies.find(({ baseOffset }) => baseOffset === segment.baseOffset);
      const stubEnd = stub ? (stub.records ?? copy ?? segment).endOffset : segment.baseOffset;
      const gaps = intersection([...stub?.records?.gaps ?? [], { firstOffset: stubEnd, endOffset: Infinity }], offsets);
      return { ...offsets, ...NO_FILE, segment, gaps };
    }
    let readError: DiskError | undefined;
    const fileBytes = await segment.lend(() => currentSize(this.#state, segment.logPath)).catch((error) => {
      if (!isBadSector(error)) throw error;
      readError = error;
      return 0;
    });
    this.#haveFilesChanged ||= fileBytes === undefined && !segment.listed.isMissing;
    if (!fileBytes) return { ...offsets, ...NO_FILE, segment, gaps: [offsets], readError };
    const read: ScanSource["read"] = (at, into) => segment.lend(() => readAt(disk, segment.logPath, at, into));
    const file = pastBadSectors({ read }, (error) => readError = error);
    const backupEnd = this.backup?.image.logEndOffset ?? 0;
    let youngerPosition = 0;
    const { gaps } = await checkRecords(
      file,
      { ...wholeSegment(segment, fileBytes), onCorrected() {} },
      (bytes, start, at) => {
        if (nextOffset(bytes, start) <= backupEnd) youngerPosition = at + sizeInBytes(bytes, start);
        else if (baseOffset(bytes, start) === backupEnd) youngerPosition = at;
      },
    );
    return { ...offsets, segment, gaps, file, fileBytes, youngerPosition, readError };
  }

  /** Plans to restore a region if that repairs something and loses no readable offset. Records the remaining gaps. */
  async #planRegion(region: Region): Promise<void> {
    const { logStartOffset } = this.#state;
    const { segment } = region;
    const served = { firstOffset: logStartOffset, endOffset: region.endOffset };
    const gaps = intersection(region.gaps, served);
    this.#noteGaps(region, gaps);
    const copies = this.#copiesIn(region);
    const changedOffset = await this.#firstChange(region, copies);
    const firstOffset = Math.min(gaps[0]?.firstOffset ?? Infinity, changedOffset);
    const needed = copies.filter(({ endOffset }) => endOffset > firstOffset);
    const healed: HealedSegment[] = [];
    for (const [at, copy] of needed.entries()) {
      healed.push(await this.#rebuild(region, copy, needed[at + 1]?.baseOffset ?? region.endOffset));
    }
    const gapsInFront = intersection(gaps, { firstOffset: 0, endOffset: needed[0]?.baseOffset ?? Infinity });
    const gapsAfter = intersection([...gapsInFront, ...healed.flatMap(({ gaps }) => gaps)], served);
    const undoesChange = changedOffset < Infinity && healed.every(({ isCopyWhole }) => isCopyWhole);
    const isBetter = difference(gapsAfter, gaps).length === 0 &&
      (undoesChange || difference(gaps, gapsAfter).length > 0);
    const remaining = isBetter ? gapsAfter : gaps;
    // The read error may pass. Leave the region as it is, rather than drop its records.
    if (region.readError && !this.#isGivenUp(remaining)) return void (this.readError = region.readError);
    if (isBetter) this.#healed.push(...healed);
    if (isBetter && segment) this.#replaced.push(segment);
    this.#resolved.push(...difference(gaps, remaining));
    this.#remaining.push(...remaining);
  }

  /**
   * Records the gaps of a region. If lost offsets can be read again, a takeover has to rebuild what derives from them.
   */
  #noteGaps({ segment, readError, ...region }: Region, gaps: readonly OffsetRange[]): void {
    const { damage, logStartOffset } = this.#state;
    const readable = difference(rangesFrom([region], logStartOffset), gaps);
    // A takeover does not read remote segments.
    if (segment?.isRemote) damage.remove("lost", readable);
    this.#haveFilesChanged ||= readable.some((range) => damage.next("lost", range.firstOffset) < range.endOffset);
    damage.remove("unreadable", [region]);
    damage.add(readError ? "unreadable" : "lost", gaps);
  }

  /** Returns the backup's segments that fit into a region, by their offsets and by their leader epochs. */
  #copiesIn({ segment, firstOffset, endOffset }: Region): BoundedSegment[] {
    const next = this.#state.segments.floor(endOffset);
    return this.#copies.filter((copy) =>
      copy.baseOffset >= firstOffset && copy.endOffset <= endOffset &&
      copy.epoch >= (segment?.epoch ?? 0) && copy.epoch <= next.epoch
    );
  }

  /** Returns the base offset of the first segment that differs from the backup, even with valid CRCs; or Infinity. */
  async #firstChange({ segment, file, fileBytes }: Region, copies: readonly BoundedSegment[]): Promise<number> {
    if (segment && this.#mustUndoCompaction(segment)) return segment.baseOffset;
    if (this.cleaner !== undefined) return Infinity;
    for (const { baseOffset, stem } of copies) {
      if (baseOffset !== segment?.baseOffset) return baseOffset;
      const blocks = blocksOf((await this.backup!.stub(stem))?.extents ?? []);
      const inFile = blocks.filter(({ start, length }) => start + length <= fileBytes);
      if (!await hasBlocks(file, inFile)) return baseOffset;
    }
    return Infinity;
  }

  /** Joins a backed-up segment and the records appended since. Downloads only the blocks that the volume lacks. */
  async #rebuild(region: Region, copy: BoundedSegment, endOffset: number): Promise<HealedSegment> {
    const state = this.#state;
    const backup = this.backup!;
    const stub = await backup.stub(copy.stem);
    const blocks = blocksOf(stub?.extents ?? []);
    const hasName = copy.baseOffset === region.segment?.baseOffset;
    const lostBlocks = new Set<Extent>();
    const stored = concatenated(blocks, async (block) => {
      if (state.refusal() !== null) throw new DiskError("closed", "heal", state.folder);
      const local = new Uint8Array(block.length);
      if (hasName) await region.file.read(block.start, local);
      if (matchesExtent(block, local) || lostBlocks.has(block)) return local;
      const remote = await backup.extent(block);
      if (remote !== undefined) return remote;
      lostBlocks.add(block);
      return local;
    });
    const storedBytes = lengthOf(blocks);
    // Keep the local records that are newer than the backup. If `copy` is segment 100 but the local file is segment 0,
    // keep them only in a compacted log, where the two may have been merged. Otherwise a deposed leader wrote them.
    const hasYounger = copy === this.#copies.at(-1) && copy.endOffset < endOffset && (hasName || this.cleaner);
    const youngerPosition = this.cleaner ? region.youngerPosition : storedBytes;
    const youngerBytes = hasYounger ? Math.max(0, region.fileBytes - youngerPosition) : 0;
    const content: ScanSource = {
      async read(position, into) {
        const length = await stored.read(position, into);
        if (length === into.length || youngerBytes === 0) return length;
        return length +
          await region.file.read(youngerPosition + position + length - storedBytes, into.subarray(length));
      },
    };
    const sizeBytes = storedBytes + youngerBytes;
    const range = { ...wholeSegment({ baseOffset: copy.baseOffset, endOffset }, sizeBytes), onCorrected() {} };
    const { gaps } = await checkRecords(content, range);
    const isCopyWhole = stub !== undefined && lostBlocks.size === 0;
    const staysRemote = isTiered(state.config) && isCopyWhole && youngerBytes === 0 && stub.tiered !== undefined;
    return {
      stemPath: `${state.folder}/${copy.stem}`,
      async write(path, onGap) {
        await copyInto(state.disk, content, path, { end: sizeBytes });
        await checkRecords({ read: (at, into) => readAt(state.disk, path, at, into) }, { ...range, onGap });
      },
      sizeBytes,
      gaps,
      isCopyWhole,
      stub: staysRemote ? stub : undefined,
      aborted: await this.#abortedOf(region, copy, endOffset),
    };
  }

  async #abortedOf({ segment }: Region, copy: BoundedSegment, endOffset: number): Promise<AbortedTransactions | null> {
    const bytes = await this.backup!.file(segmentFileName(copy.stem, "txnindex"));
    const aborted = bytes ? AbortedTransactions.decode(bytes) : copy.mayHaveAborted ? null : new AbortedTransactions();
    aborted?.truncate(copy.endOffset);
    if (segment === undefined || copy.endOffset === endOffset) return aborted;
    await this.parts.indexing.aborted(segment).catch(ignoreDiskError);
    if (segment.aborted === null) return null;
    const isYounger = ({ lastOffset }: AbortedTransaction) => lastOffset >= copy.endOffset && lastOffset < endOffset;
    for (const transaction of segment.aborted.entries().filter(isYounger)) aborted?.add(transaction);
    return aborted;
  }

  async #install(temporaries: ReadonlyMap<HealedSegment, TemporaryPath>, flush: () => Promise<ErrorCode>) {
    const { state, sync, indexing } = this.parts;
    if (state.refusal() !== null || !this.#replaced.every((segment) => state.segments.has(segment))) {
      throw new DiskError("closed", "heal", state.folder);
    }
    state.isHealing = true;
    try {
      if (this.backup === undefined) state.damage.add("given-up", this.#resolved);
      await sync.checkpoint(flush);
      for (const segment of this.#replaced) {
        segment.isReplaced = true;
        await Promise.all([segment.drain(), indexing.settled(segment)]);
      }
      await sync.exclusively(async () => {
        if (state.stalled !== null) return;
        await this.#replaceFiles(temporaries);
        state.stall("healed", "segments were healed from the backup");
      });
      if (state.stalled?.kind !== "healed") throw new DiskError("closed", "heal", state.folder);
    } catch (error) {
      if (state.phase !== "closed") state.stall(stallKindOf(error), "segments could not be healed", error);
      throw error;
    }
  }

  async #replaceFiles(temporaries: ReadonlyMap<HealedSegment, TemporaryPath>): Promise<void> {
    const state = this.#state;
    const { disk, fence, folder, damage, logger } = state;
    const { value: former } = await readCheckpoint(disk, folder);
    if (former === undefined) throw new DiskError("io", "write the checkpoint of", folder);
    const newFiles = this.#healed.map(({ stemPath }) => [basename(segmentFileName(stemPath, "log")), 0] as const);
    const checkpoint: RecoveryCheckpoint = {
      ...former,
      sealedSizes: new Map([...former.sealedSizes ?? [], ...newFiles]),
    };
    await fence.replace([checkpointFile(folder, checkpoint)]);
    const hasProducerState = await this.#setSideFilesBack();
    const names = (await disk.list(folder)).map(({ name }) => name);
    // A backup's copy of a lost segment must not be taken for the whole segment.
    for (const name of this.backup ? names : []) {
      const { baseOffset = Infinity } = parseLostSegment(name) ?? {};
      if (this.#resolved.some(({ endOffset }) => endOffset > baseOffset)) await stopAwaitingSegment(state, name);
    }
    for (const healed of this.#healed.toReversed()) await putInPlace(state, healed, temporaries.get(healed));
    if (this.backup === undefined) {
      for (const gap of this.#resolved) logger.warn("discarding damaged records", { folder, ...gap });
    }
    // The takeover would otherwise find that the records have returned, and read the whole log for the producer state.
    const lost = difference(damage.unavailable, this.#resolved);
    if (hasProducerState) await fence.replace([checkpointFile(folder, { ...checkpoint, lost })]);
  }

  /** Sets the side files back to the backup's time. Resolves to whether that includes the producer state. */
  async #setSideFilesBack(): Promise<boolean> {
    if (this.backup === undefined) return false;
    const { fence, folder, segments, logStartOffset } = this.#state;
    const { logEndOffset: offset, producers, undecided, cleaner: formerCleaner } = this.backup.image;
    if (this.cleaner) {
      const horizonMs = formerCleaner?.horizonMs ?? this.cleaner.horizonMs;
      await writeCleanerCheckpoint(fence, { ...this.cleaner, cleanedUpTo: formerCleaner?.cleanedUpTo ?? 0, horizonMs });
    }
    // The current producer state may be wrong, if it was rebuilt from the damaged log. Go back to the backup's producer
    // state, provided that all batches since the backup still exist and can be replayed.
    const lacked = [
      ...difference(this.#state.damage.unavailable, this.#resolved),
      ...this.#state.damage.offsets("given-up"),
    ];
    const isReplayable = Math.max(logStartOffset, this.cleaner?.cleanedUpTo ?? 0) <= offset &&
      lacked.every(({ endOffset }) => endOffset <= offset);
    if (!isReplayable) return false;
    const abortedIn = segments.all.filter(({ mayHaveAborted }) => mayHaveAborted).map(({ baseOffset }) => baseOffset);
    await fence.replace([snapshotFile(folder, { entries: () => producers, undecided }, { offset, abortedIn })]);
    return true;
  }
}

async function putInPlace(
  state: LogState,
  { stemPath, stub, aborted }: HealedSegment,
  temporary: TemporaryPath | undefined,
): Promise<void> {
  const abortedPath = segmentFileName(stemPath, "txnindex");
  const { disk, fence } = state;
  await keepSegment(state, stemPath);
  // If the aborted transactions are unknown, write an empty .txnindex. It lacks a CRC, so it is rebuilt from the log.
  const bytes = aborted?.encode() ?? new Uint8Array(0);
  if (aborted?.count !== 0 || await exists(disk, abortedPath)) await fence.put([{ path: abortedPath, bytes }]);
  await fence.sync();
  if (stub) await stubFile(disk, segmentFileName(stemPath, "remote")).write(fence, stub);
  else await fence.install([{ temporary: temporary!, path: segmentFileName(stemPath, "log") }]);
  await fence.sync();
  await fence.remove([segmentFileName(stemPath, stub ? "log" : "remote")]);
  await fence.sync();
}

/** Returns undefined for a missing file. Opening the file bypasses the attribute cache of a network volume. */
async function currentSize({ fence }: LogState, path: string): Promise<number | undefined> {
  const file = await fence.open(path, "read").catch(ignoreNotFound);
  return await file?.size().finally(() => file.close());
}
