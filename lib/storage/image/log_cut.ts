/** A log's end at one moment. Appends continue, but no segment is removed or replaced until the cut is disposed of. */

import { basename } from "node:path";
import { ErrorCode } from "../../base/errors.ts";
import { difference, rangeOf } from "../../base/offset_range.ts";
import { CLEANER_CHECKPOINT_NAME, LOSS_NAME, segmentStem, stemOfFile } from "../../partition_state.ts";
import { DiskError, isGone } from "../../volume/disk/disk.ts";
import { LogState } from "../log/log_state.ts";
import { LogSync } from "../log/log_sync.ts";
import type { SegmentIndexing } from "../log/segment_indexing.ts";
import { ShareStore, type StoredShare } from "../log/share_store.ts";
import { BLOCK_BYTES } from "../remote/extent.ts";
import { recordedLosses } from "../repair/loss_report.ts";
import { NO_CHECKSUM } from "../segment/aborted_transactions.ts";
import { SMALL_SEGMENT_BYTES } from "../segment/file_check.ts";
import { GapError } from "../segment/record_check.ts";
import { Segment } from "../segment/segment.ts";
import { readCleanerCheckpoint } from "../side_files/cleaner_checkpoint.ts";
import { isIndexName, type LogImage, type SegmentImage } from "./log_image.ts";

/** A cut does not roll an active segment up to this size, so that hourly snapshots do not make hourly segments. */
export const MAX_GROWING_BYTES = 1024 * 1024;

interface CutParts {
  readonly state: LogState;
  readonly sync: LogSync;
  readonly indexing: SegmentIndexing;
  readonly shares: ShareStore;
  /** Serializes `run` with the operations that remove or replace segments. */
  exclusively(run: () => Promise<void>): Promise<void>;
  flush(): Promise<ErrorCode>;
}

/** Preserves a file of the log under another name, so that retention and compaction cannot remove its content. */
type KeepFile = (name: string) => Promise<void>;

export class LogCut implements Disposable {
  /** A change token, like an ETag: if two cuts of a partition have equal versions, `image` describes the same log. */
  readonly version: string;
  readonly #end: Pick<LogImage, "epoch" | "logEndOffset" | "producers">;
  readonly #shares: Promise<Iterable<StoredShare> | null>;
  readonly #active: Segment;
  readonly #activeBytes: number;
  readonly #activeFingerprint: string | undefined;
  readonly #pinned = Promise.withResolvers<void>();
  readonly #disposed = Promise.withResolvers<void>();

  constructor(private readonly parts: CutParts) {
    const { leaderEpoch: epoch, logStartOffset, logEndOffset, segments, producers, active } = parts.state;
    this.version = `${epoch} ${logStartOffset} ${logEndOffset} ${segments.changes} ${parts.shares.version}`;
    this.#shares = parts.shares.snapshot().catch(() => null);
    this.#end = {
      epoch,
      logEndOffset,
      producers: [...producers.entries()],
    };
    this.#active = active;
    this.#activeBytes = active.sizeBytes;
    this.#activeFingerprint = active.fingerprint?.toString();
    void parts.exclusively(() => {
      this.#pinned.resolve();
      return this.#disposed.promise;
    });
  }

  /** Makes the log durable up to the cut, and calls `keep` for each file of the image. @throws {DiskError} */
  async image(keep: KeepFile): Promise<LogImage> {
    const { state, state: { disk, fence, folder, damage }, sync, indexing, flush } = this.parts;
    await this.#pinned.promise;
    await state.loadSegments();
    if (await flush() !== ErrorCode.NONE) throw new DiskError("io", "sync", folder);
    const shares = await this.#shares;
    if (shares === null) throw new DiskError("io", "read the share state of", folder);
    const { logEndOffset } = this.#end;
    const logStartOffset = Math.min(state.manifest.logStartOffset, logEndOffset);
    const all = state.segments.all.filter((one) => one.baseOffset < logEndOffset && one.endOffset > logStartOffset);
    const live = all.filter(({ listed }) => !listed.isMissing);
    const missing = await Array.fromAsync(all.filter(({ listed }) => listed.isMissing), async (segment) => {
      await indexing.aborted(segment).catch((error) => error instanceof GapError || Promise.reject(error));
      const { epoch, baseOffset, aborted, listed } = segment;
      const abortedChecksum = aborted?.checksum() ?? listed.abortedChecksum ?? NO_CHECKSUM;
      const fingerprint = segment.fingerprint?.toString();
      return { epoch, baseOffset, fingerprint, aborted: aborted?.entries() ?? [], abortedChecksum };
    });
    await sync.exclusively(async () => {
      for (const segment of live) if (segment.abortedChanged) await segment.saveAborted(fence);
    });
    const names = (await disk.list(folder)).map(({ name }) => name);
    const byStem = Map.groupBy(names, stemOfFile);
    const returned = all.find(({ listed, logPath }) => listed.isMissing && names.includes(basename(logPath)));
    if (returned !== undefined) {
      damage.suspect(returned);
      throw new DiskError("closed", "copy the unexamined file", returned.logPath);
    }
    const segments: SegmentImage[] = [];
    for (const one of live) {
      segments.push(await this.#imageOf(one, byStem.get(segmentStem(one.epoch, one.baseOffset)) ?? [], keep));
    }
    const cleaner = names.includes(CLEANER_CHECKPOINT_NAME) ? await readCleanerCheckpoint(disk, folder) : null;
    const losses = names.includes(LOSS_NAME) ? await recordedLosses(disk, folder) : [];
    // Check that this broker still leads: a new leader may have replaced the files that were just kept.
    await fence.check();
    if (state.phase === "closed" || state.isHealing) throw new DiskError("closed", "list", folder);
    const suspects = state.segments.all.filter((one) => damage.has("suspect", one));
    const givenUp = damage.offsets("given-up");
    const beyondRepair = difference(damage.unavailable, suspects.map(rangeOf));
    const unhealed = difference(damage.unavailable, beyondRepair);
    const unconfirmed = losses.filter(({ isUnconfirmed }) => isUnconfirmed).flatMap((loss) => {
      const segment = all.find(({ logPath }) => basename(logPath) === loss.segment);
      return segment ? difference([rangeOf(segment)], loss.offsets) : [];
    });
    return {
      ...this.#end,
      undecided: state.producers.undecided,
      logStartOffset,
      history: state.manifest.history,
      segments,
      shares: [...shares],
      // Even if that file is lost, the backup must not take compaction for damage.
      cleaner: cleaner?.value ??
        (all.some((one) => one.fingerprint?.isCompacted) ? { cleanedUpTo: 0, horizonMs: null } : null),
      beyondRepair,
      ...unhealed.length > 0 && { unhealed },
      ...unconfirmed.length > 0 && { unconfirmed },
      ...missing.length > 0 && { missing },
      ...givenUp.length > 0 && { givenUp },
    };
  }

  async #imageOf(segment: Segment, names: readonly string[], keep: KeepFile): Promise<SegmentImage> {
    const { damage } = this.parts.state;
    const { epoch, baseOffset, endOffset, mayHaveAborted } = segment;
    const precedesLoss = damage.next("lost", endOffset) === endOffset;
    const isDamaged = damage.isDamaged(segment);
    const isGrowing = segment === this.#active;
    // Leave out what a deposed leader has written to the offsets of a missing segment.
    const sealedBytes = Math.min(
      segment.sizeBytes,
      (precedesLoss && (segment.fingerprint ?? segment.listed).bytes) || Infinity,
    );
    const bytes = isGrowing ? this.#activeBytes : sealedBytes;
    if (names.every((name) => name.endsWith("index"))) {
      damage.suspect(segment);
      throw new DiskError("not-found", "link", segment.logPath);
    }
    const files = isGrowing || bytes <= SMALL_SEGMENT_BYTES ? names.filter((name) => !isIndexName(name)) : names;
    // Try twice: an index may be replaced between the lookup of its name and the creation of the hard link.
    for (const name of files) await keep(name).catch((error) => isGone(error) ? keep(name) : Promise.reject(error));
    const sparseIndex = isGrowing && segment.indexes?.offsets.thinned(BLOCK_BYTES, bytes).encode().toBase64();
    const fingerprint = isGrowing ? this.#activeFingerprint : segment.fingerprint?.toString();
    const abortedChecksum = segment.aborted?.checksum(this.#end.logEndOffset) ?? segment.listed.abortedChecksum;
    const image = { epoch, baseOffset, bytes, isGrowing, isDamaged, mayHaveAborted, files };
    return {
      ...image,
      ...fingerprint && { fingerprint },
      ...mayHaveAborted && { abortedChecksum },
      ...sparseIndex && { sparseIndex },
    };
  }

  [Symbol.dispose](): void {
    this.#disposed.resolve();
  }
}
