/**
 * What `kaas import-kafka --from` hands to the cluster: a topic whose segments are on the volume, ready to be published
 * like a restored topic. The files are in the topic's folder under `DATA/.import@kaas/topics/`.
 *
 *     prepared.json               the topic's settings, its groups' offsets, and an image of each partition
 *     published-<topic id>.json   where partitions and groups stood. Written just before a topic with that ID appears
 */

import * as z from "zod";
import { ErrorCode, KafkaError } from "../base/errors.ts";
import type { GroupOffset } from "../cluster/topics/deleted_topics.ts";
import {
  type DetachOptions,
  importedHistory,
  type LogImage,
  type SegmentImage,
  writeLog,
} from "../storage/image/log_image.ts";
import type { Replacement } from "../volume/disk/atomic_replace.ts";
import { linkOrCopy } from "../volume/disk/copy_file.ts";
import type { Disk, ReadOnlyDisk } from "../volume/disk/disk.ts";
import { JsonFile, unfenced } from "../volume/disk/json_file.ts";
import { importedTopicsFolder } from "../volume/layout.ts";
import type { GivenSettings } from "./restored_settings.ts";

export interface PreparedLog extends LogImage {
  /** A segment's files have `prefix` in front of their names. */
  readonly segments: readonly (SegmentImage & { readonly prefix: string })[];
}

/** The IDs of the source cluster and topic, and the time from which records were copied; null for all records. */
const origin = z.object({ clusterId: z.string(), topicId: z.string(), sinceMs: z.number().nullable() });
/** The offsets of the groups of all types in the source cluster. Absent in version 0.3.0. */
const positions = z.array(z.object({ groupId: z.string(), partition: z.int(), offset: z.number() })).optional();

export interface Preparation {
  readonly origin: z.infer<typeof origin>;
  readonly replicationFactor: number;
  readonly configs: GivenSettings;
  readonly offsets: readonly GroupOffset[];
  readonly logs: readonly PreparedLog[];
  readonly positions?: z.infer<typeof positions>;
  /** False if the import copied only a sample of the records. Version 0.3.0 also wrote false for a forced cut-over. */
  readonly isFinal: boolean;
}

const preparation = z.object({
  origin,
  replicationFactor: z.int().positive(),
  configs: z.array(z.object({ name: z.string(), value: z.string() })),
  offsets: z.custom<readonly GroupOffset[]>(Array.isArray),
  logs: z.custom<readonly PreparedLog[]>(Array.isArray),
  positions,
  isFinal: z.boolean(),
});
const publication = z.object({
  origin,
  endOffsets: z.array(z.int()),
  /** The last stable offset of each partition. Absent in version 0.3.0. */
  stableOffsets: z.array(z.int()).optional(),
  positions,
  isFinal: z.boolean(),
});
export type Publication = z.infer<typeof publication>;

export const PREPARED_NAME = "prepared.json";
export const PUBLISHED_PREFIX = "published-";

/** Returns `prepared.json` for the topic's folder. */
export function preparedFiles(disk: ReadOnlyDisk, folder: string, value: Preparation): Replacement[] {
  return preparedFile(disk, folder).replacements(value);
}

/** Returns `published-<topic id>.json`, which records that the topic was created from the import in `folder`. */
export function publicationFile(disk: ReadOnlyDisk, folder: string, topicId: string): JsonFile<Publication> {
  return new JsonFile(disk, `${folder}/${PUBLISHED_PREFIX}${topicId}.json`, publication.parse, { isCompact: true });
}

function preparedFile(disk: ReadOnlyDisk, folder: string): JsonFile<Preparation> {
  return new JsonFile(disk, `${folder}/${PREPARED_NAME}`, preparation.parse, { isCompact: true, hasInt64: true });
}

/** An imported topic that awaits publication. Methods resolve when their change is durable, and throw `DiskError`. */
export class PreparedTopic {
  private constructor(private readonly disk: Disk, private readonly folder: string, readonly content: Preparation) {}

  /** @param name a valid topic name @throws {KafkaError} if the topic is not prepared @throws {DamagedFileError} */
  static async read(disk: Disk, dataFolder: string, name: string): Promise<PreparedTopic> {
    const folder = `${importedTopicsFolder(dataFolder)}/${name}`;
    const content = await preparedFile(disk, folder).readOrThrow();
    if (content !== null) return new PreparedTopic(disk, folder, content);
    throw new KafkaError(ErrorCode.RESOURCE_NOT_FOUND, `no import has prepared a topic in ${folder}`);
  }

  /**
   * Fills the empty directory of a partition with hard links. Open transactions abort, the source's producers are
   * forgotten, and the log continues with a leader epoch above all of the source's.
   */
  write(partition: number, directory: string, ending: Pick<DetachOptions, "epochAfter" | "nowMs">): Promise<string[]> {
    const { disk, folder } = this;
    const log = this.content.logs[partition];
    const prefixes = new Map(log.segments.map(({ baseOffset, prefix }) => [baseOffset, prefix]));
    return writeLog(
      disk,
      directory,
      { ...log, history: importedHistory(ending.nowMs) },
      {
        place: ({ baseOffset }, name, path) => linkOrCopy(disk, `${folder}/${prefixes.get(baseOffset)}${name}`, path),
        detachment: { ...ending, committing: new Set() },
      },
    );
  }

  /** Records the new topic's ID, so that a resumed import can tell its own topic from another of the same name. */
  recordPublication(topicId: string): Promise<void> {
    const { origin, logs, positions, isFinal } = this.content;
    const endOffsets = logs.map(({ logEndOffset }) => logEndOffset);
    const stableOffsets = logs.map(({ logEndOffset, producers }) =>
      Math.min(logEndOffset, ...producers.map(({ transactionFirstOffset }) => transactionFirstOffset))
    );
    const file = publicationFile(this.disk, this.folder, topicId);
    return file.write(unfenced(this.disk), { origin, endOffsets, stableOffsets, positions, isFinal });
  }
}
