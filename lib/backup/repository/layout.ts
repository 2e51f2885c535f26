/**
 * How a cluster is laid out in a backup:
 *
 *     topics.json               names, IDs and settings
 *     coverage.json.gz          the offsets of each partition, and what the backup is known to lack
 *     topics/<topic id>/<n>/    the files of a partition's segments, and its image
 *     cluster/                  the files of `__cluster`
 *
 * Every function that reads throws `StoreError`.
 */

import { gunzipSync } from "node:zlib";
import * as z from "zod";
import { parseExactJson } from "../../base/int64.ts";
import { intersection, type OffsetRange } from "../../base/offset_range.ts";
import { offsetsText } from "../../base/offset_range.ts";
import { backedUpOffsetsSchema } from "../../cluster/topics/backed_up_offsets.ts";
import { type TopicDefinition, topicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { topicNameProblem } from "../../cluster/topics/topic_name.ts";
import { segmentFileName } from "../../partition_state.ts";
import { type BoundedSegment, boundedSegments, type LogImage, offsetsOf } from "../../storage/image/log_image.ts";
import type { CheckedRecords } from "../../storage/remote/stub.ts";
import type { Backup, Repository, TreeNode } from "./repository.ts";

export const TOPICS_NAME = "topics.json";
export const COVERAGE_NAME = "coverage.json.gz";
export const IMAGE_NAME = "image.json";

export const topicsSchema = z.array(topicDefinition.refine(({ name }) => topicNameProblem(name) === null));
const decoder = new TextDecoder();

/** Records that a backup lacks. */
export const gapSchema = z.object({
  topic: z.string(),
  partition: z.int(),
  firstOffset: z.int(),
  /** The first offset after the missing records. Null if the partition's log end offset is unknown. */
  endOffset: z.int().nullable(),
  /**
   * Why the records are missing:
   * - `damaged`: they were damaged on the volume before the upload.
   * - `lost`: their object is missing or damaged in the object store.
   * - `remote`: they are only in an object store that cannot be reached.
   * - `offline`, `unreadable`, `unhealed`, `vanished`, `uploading`: the partition could not be backed up, and is as an
   *   earlier backup had it; see {@link CAUSES}. Only incremental backups use `uploading`.
   */
  cause: z.enum(["damaged", "lost", "offline", "unreadable", "unhealed", "vanished", "uploading", "remote"]),
});
export type Gap = z.infer<typeof gapSchema>;

const coverageSchema = z.object({ offsets: backedUpOffsetsSchema, gaps: z.array(gapSchema) });
export type Coverage = z.infer<typeof coverageSchema>;

const CAUSES: Record<Gap["cause"], string> = {
  damaged: "they were damaged on the volume",
  lost: "an object is missing or damaged",
  offline: "the partition was offline",
  remote: "they are only in the object store, which is unavailable",
  unreadable: "its files could not be read, or were removed to free space for producers",
  unhealed: "the volume has lost earlier records, and is not healed yet",
  uploading: "the topic had just been cloned or restored, and was still being uploaded",
  vanished: "the topic has vanished from the volume without being deleted",
};

/** Returns a text such as `orders/0 lacks offsets 20 to 29: an object is missing or damaged`. */
export function gapText({ topic, partition, firstOffset, endOffset, cause }: Gap): string {
  const offsets = endOffset === null
    ? `any records from offset ${firstOffset} on`
    : offsetsText([{ firstOffset, endOffset }]);
  return `${topic}/${partition} lacks ${offsets}: ${CAUSES[cause]}`;
}

/**
 * Returns whether a gap comes from damage or loss within the log, such as offsets 20 to 29 of 0 to 99. By contrast, a
 * partition that was offline is intact, and lacks only its newest records.
 */
export function isHole({ cause }: Gap): boolean {
  return cause === "damaged" || cause === "lost";
}

/** A partition in a backup. */
export interface StoredLog {
  readonly tree: TreeNode;
  readonly image: LogImage;
  /** The partition's files, by name. `records` is set in the node of each segment's stub. */
  readonly files: ReadonlyMap<string, TreeNode>;
}

export function partitionPath(topicId: string, index: number): string {
  return `topics/${topicId}/${index}`;
}

/** Returns a vanished topic under a name that does not collide with that of the recreated topic. */
export function renamedAsLost(topic: TopicDefinition): TopicDefinition {
  return { ...topic, name: `${topic.name.slice(0, 200)}-lost-${topic.topicId.slice(0, 8)}` };
}

/** Lists the partitions of some topics. */
export function partitionsOf(topics: readonly TopicDefinition[]) {
  return topics.flatMap((topic) => Array.from({ length: topic.partitionCount }, (_, index) => ({ topic, index })));
}

export async function readTopics(repository: Repository, { root }: Backup): Promise<TopicDefinition[]> {
  const bytes = await repository.content((await repository.find(root, TOPICS_NAME))!);
  return topicsSchema.parse(parseExactJson(decoder.decode(bytes)));
}

/** Reads the offsets that a backup has of each partition, and its known gaps. Empty for a backup of version 0.1.0. */
export async function readCoverage(repository: Repository, { root }: Backup): Promise<Coverage> {
  const node = await repository.find(root, COVERAGE_NAME);
  if (node === undefined) return { offsets: {}, gaps: [] };
  return coverageSchema.parse(JSON.parse(gunzipSync(await repository.content(node)).toString()));
}

export async function readLog(repository: Repository, backup: Backup, path: string): Promise<StoredLog | undefined> {
  const tree = await repository.find(backup.root, path);
  if (tree === undefined) return undefined;
  const files = await repository.tree(tree);
  const image: LogImage = JSON.parse(decoder.decode(await repository.cached(files.get(IMAGE_NAME)!)));
  for (const { stem, endOffset } of boundedSegments(image)) {
    const stub = files.get(segmentFileName(stem, "remote"));
    if (stub) stub.records ??= assumedRecords(endOffset, backup.takenMs);
  }
  return { tree, image, files };
}

/**
 * Returns a check result that assumes an intact segment, with no timestamp after `takenMs`. For the segments of version
 * 0.1.0, which uploaded them without checking their batches.
 */
export function assumedRecords(endOffset: number, takenMs: number): CheckedRecords {
  return { endOffset, gaps: [], maxTimestamp: takenMs, isAssumed: true };
}

/**
 * Returns the segments that were made from incremental backups, by the names of their stubs. A file on the volume may
 * have the same name and records, but not the same bytes; see `sync_evidence.ts`.
 */
export function replayedStubs({ image }: StoredLog): Map<string, BoundedSegment> {
  const replayed = boundedSegments(image).filter(({ isReplayed }) => isReplayed);
  return new Map(replayed.map((segment) => [segmentFileName(segment.stem, "remote"), segment]));
}

/** Returns the offsets that a segment lacks. Omit `records` if its file is missing or empty: it then lacks all. */
export function gapsOfSegment({ baseOffset, endOffset }: BoundedSegment, records?: CheckedRecords): OffsetRange[] {
  const rest = { firstOffset: records?.endOffset ?? baseOffset, endOffset };
  return intersection([...records?.gaps ?? [], rest], { firstOffset: baseOffset, endOffset });
}

/** Returns the offsets between the log start offset and the first segment. Empty unless segments are missing there. */
export function gapInFront(image: LogImage): OffsetRange[] {
  return intersection([{ firstOffset: 0, endOffset: image.segments[0]?.baseOffset ?? Infinity }], offsetsOf(image));
}

/** Returns the offsets that a partition lacked when it was uploaded. */
export function gapsOfLog({ image, files }: StoredLog): OffsetRange[] {
  const gaps = boundedSegments(image).flatMap((one) =>
    gapsOfSegment(one, files.get(segmentFileName(one.stem, "remote"))?.records)
  );
  return intersection([...gapInFront(image), ...gaps], offsetsOf(image));
}
