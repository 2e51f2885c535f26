/** Writes the folders of a backup to a volume. Every function is durable when it resolves, and throws `DiskError`. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { contains, intersection, type OffsetRange, union } from "../../base/offset_range.ts";
import { segmentFileName, type SegmentName, stemOfFile } from "../../partition_state.ts";
import { emptySegment } from "../../storage/image/image_holes.ts";
import { type BoundedSegment, boundedSegments, type LogImage } from "../../storage/image/log_image.ts";
import { concatenated, lengthOf, readExtent } from "../../storage/remote/extent.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { isStubName } from "../../storage/remote/stub.ts";
import { salvage } from "../../storage/repair/salvage.ts";
import { type AbortedTransaction, AbortedTransactions } from "../../storage/segment/aborted_transactions.ts";
import { writeSynced } from "../../volume/disk/atomic_replace.ts";
import type { Disk } from "../../volume/disk/disk.ts";
import { compactJson } from "../../volume/disk/json_file.ts";
import { gapInFront, type StoredLog } from "./layout.ts";
import { fileKey } from "./mirror.ts";
import { type Repository, REQUESTS_AT_ONCE, type TreeNode } from "./repository.ts";

interface Target {
  readonly disk: Disk;
  readonly repository: Repository;
  /** The folder to write into. Must exist and be empty. */
  readonly folder: string;
}

/** Writes files that only their owner may read. @param skipped paths below the tree, each with a leading slash */
export async function downloadTree({ disk, repository, folder }: Target, tree: TreeNode, skipped: readonly string[]) {
  const folders: string[] = [];
  await repository.walk(tree, async (node, below) => {
    const path = folder + below;
    if (skipped.includes(below)) return false;
    if (!node.isTree) {
      return await writeSynced(disk, path, { path, bytes: await repository.content(node), isPrivate: true });
    }
    folders.push(path);
    if (below !== "") await disk.makeFolder(path, { parents: false });
  });
  await mapLimited(folders, REQUESTS_AT_ONCE, (path) => disk.syncFolder(path));
}

/** What to take of a partition in a backup. */
export interface LogSelection {
  /** The partition's path in the backup; see `partitionPath`. */
  readonly path: string;
  /** The log start offset at the restored point. Segments that lie wholly below it are skipped. */
  readonly startOffset: number;
  /** Lost or damaged offsets. Their segments cannot be served from the backup, so the intact parts are downloaded. */
  readonly holes: readonly OffsetRange[];
}

/**
 * Writes the stubs and indexes of a partition, and returns the image of what it has written. A segment that the mirror
 * has takes the place of its stub. The caller syncs the folder.
 */
export async function downloadLog(target: Target, log: StoredLog, selection: LogSelection): Promise<LogImage> {
  const { disk, repository, repository: { mirror }, folder } = target;
  const { holes, startOffset } = selection;
  const salvagedBytes = new Map<string, number>();
  const gaps: OffsetRange[] = [];
  const logStartOffset = gapInFront(log.image)[0]?.endOffset ?? log.image.logStartOffset;
  const isInHole = ({ baseOffset }: SegmentName) => holes.some((hole) => contains(hole, baseOffset));
  const givenUp = log.image.missing?.filter((one) => one.baseOffset >= logStartOffset && isInHole(one)) ?? [];
  const all = [...log.image.segments, ...givenUp.map(emptySegment)]
    .sort((a, b) => a.baseOffset - b.baseOffset || a.epoch - b.epoch);
  const segments = boundedSegments({ ...log.image, segments: all }).filter(({ endOffset }) => endOffset > startOffset);
  const byStem = new Map(segments.map((segment) => [segment.stem, segment]));
  for (const segment of segments) {
    const range = { firstOffset: segment.baseOffset, endOffset: segment.endOffset };
    if (intersection(holes, range).length === 0) continue;
    const missing = givenUp.find(({ baseOffset }) => baseOffset === segment.baseOffset);
    const aborted = missing?.aborted ?? await downloadAborted(repository, log, segment);
    const remains = await downloadRemains(target, log, segment, aborted);
    gaps.push(...remains.gaps);
    salvagedBytes.set(segment.stem, remains.sizeBytes);
    if (missing?.aborted.length) {
      const path = `${folder}/${segmentFileName(segment.stem, "txnindex")}`;
      await writeSynced(disk, path, { path, bytes: AbortedTransactions.of(aborted).encode() });
    }
  }
  await mapLimited([...log.files.values()], REQUESTS_AT_ONCE, async (node) => {
    const { name } = node;
    const segment = byStem.get(stemOfFile(name));
    if (segment === undefined || (salvagedBytes.has(segment.stem) && !name.endsWith(".txnindex"))) return;
    const path = `${folder}/${name}`;
    const stub = isStubName(name) && await repository.stub(node);
    const isLinked = stub
      ? await mirror?.linkSegment(selection.path, segment, stub, `${folder}/${segmentFileName(segment.stem, "log")}`)
      : node.inline === undefined && await mirror?.link(fileKey(node.hash), path);
    if (isLinked) return;
    // The leader rebuilds a lost index.
    const bytes = stub ? compactJson(stub) : await repository.content(node).catch(ignoreLost);
    if (bytes) await writeSynced(disk, path, { path, bytes });
  });
  return {
    ...log.image,
    logStartOffset,
    missing: log.image.missing?.filter((one) => !givenUp.includes(one)),
    // A leader that rebuilds a transaction index must know that these offsets may have had markers.
    ...gaps.length > 0 && { givenUp: union([...log.image.givenUp ?? [], ...gaps]) },
    segments: segments.map((one) =>
      salvagedBytes.has(one.stem)
        ? { ...one, bytes: salvagedBytes.get(one.stem)!, isDamaged: false, fingerprint: undefined }
        : one
    ),
  };
}

/** Resolves to the entries of a segment's transaction index; to none if the index is lost. */
async function downloadAborted(repository: Repository, { files }: StoredLog, { stem }: BoundedSegment) {
  const node = files.get(segmentFileName(stem, "txnindex"));
  const bytes = node && await repository.content(node).catch(ignoreLost);
  return (bytes && AbortedTransactions.decode(bytes))?.entries() ?? [];
}

/** Downloads the intact batches of a damaged segment into a .log file. */
async function downloadRemains(
  { disk, repository, folder }: Target,
  { files, image }: StoredLog,
  segment: BoundedSegment,
  aborted: readonly AbortedTransaction[],
) {
  const stubNode = files.get(segmentFileName(segment.stem, "remote"));
  const extents = (stubNode && await repository.stub(stubNode).catch(ignoreLost))?.extents ?? [];
  const source = concatenated(
    extents,
    async (extent) => await readExtent(repository.store, extent).catch(ignoreLost) ?? new Uint8Array(extent.length),
  );
  const file = await disk.open(`${folder}/${segmentFileName(segment.stem, "log")}`, "create");
  return await salvage({
    segment,
    copies: [{ ...segment, file: source, bytes: lengthOf(extents) }],
    aborted,
    givenUp: image.givenUp,
  }, file);
}
