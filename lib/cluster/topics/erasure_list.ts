/**
 * The cluster's list of erased records, `__cluster/erasures/`: a file for each erasure in each partition, which never
 * changes and outlives its topic. `lib/storage/erasure/README.md` has the rules.
 */

import { createHash } from "node:crypto";
import * as z from "zod";
import { mapLimited } from "../../base/async/map_limited.ts";
import type { OffsetRange } from "../../base/offset_range.ts";
import {
  erasedFile,
  type ErasedRecords,
  type ErasingLog,
  joined,
  NONE_ERASED,
  type RecordList,
  recordListSchema,
  recordsIn,
  withAdopted,
} from "../../storage/side_files/erased_records.ts";
import { commonOffsets, historyFrom, historySchema, LOST_STRETCH } from "../../storage/side_files/log_history.ts";
import { readManifest } from "../../storage/side_files/manifest.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { type Disk, ignoreGone } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { JsonFile, unfenced } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { clusterPath } from "../../volume/layout.ts";
import type { StoredTopic } from "./topic_files.ts";
import type { Topics } from "./topic_registry.ts";

const FILES_AT_ONCE = 16;

/** Without a `lifeId`, the records have no history, and the file goes by the topic's name. */
export const erasureSchema = recordListSchema.extend({
  topic: z.string(),
  partition: z.int().min(0),
  lifeId: z.string().regex(/^[\w-]+$/).optional(),
  history: historySchema.optional(),
  /** Set if `topic` is an earlier name: the lives that still had it, and so may be the originals of a clone. */
  spared: z.array(z.string()).optional(),
});
export type Erasure = Readonly<z.infer<typeof erasureSchema>>;

export type LivingTopic = Pick<StoredTopic, "name" | "topicId" | "lifeId" | "origins">;

export function lifeOf({ topicId, lifeId = topicId }: LivingTopic): string {
  return lifeId;
}

/** Returns the topic of a partition. One that has just been replaced has only its ID. */
export function livingTopicOf(
  topics: Pick<Topics, "get">,
  { topic, topicId }: { topic: string; topicId: string },
): LivingTopic {
  return topics.get(topic)?.topicId === topicId ? topics.get(topic)! : { name: topic, topicId };
}

/** Returns the same name for the same erasure, so that repeating one adds no file. */
export function erasureName(erasure: Erasure): string {
  const { topic, lifeId, partition, offsets, stamps, withOlder, history, spared } = erasure;
  if (lifeId) return `${lifeId}.${partition}-${hashOf(JSON.stringify([offsets, stamps, withOlder, history]))}.json`;
  return `${hashOf(topic)}${spared ? ".earlier" : ""}-${hashOf(JSON.stringify([partition, offsets, stamps]))}.json`;
}

export function isErasureName(name: string): boolean {
  return /^\w[\w.-]+-[0-9a-f]{32}\.json$/.test(name);
}

/** Returns the erased records that a log may have. Where the histories leave a doubt, their stamps will decide. */
export function erasedIn({ history, offsets }: ErasingLog, erasures: readonly Erasure[]): RecordList {
  const common = (erasure: Erasure): OffsetRange[] => commonOffsets(erasure.history ?? [], history).possible;
  return joined(erasures.flatMap((one) => common(one).map((range) => recordsIn(one, range))), offsets);
}

/** Stands for a log that cannot be read, and so may have any record. */
export const UNKNOWN_LOG: ErasingLog = {
  history: [[LOST_STRETCH, 0]],
  offsets: { firstOffset: 0, endOffset: Infinity },
};

/** Returns what the manifest says of the log in a folder, which another broker may lead. @throws {DiskError} */
export async function logIn(disk: Disk, folder: string): Promise<ErasingLog> {
  await disk.refresh(folder).catch(ignoreGone);
  const { value } = await readManifest(disk, folder);
  return value
    ? { history: value.history, offsets: { firstOffset: value.logStartOffset, endOffset: Infinity } }
    : UNKNOWN_LOG;
}

/** Methods resolve when their change is durable, and throw `DiskError` or `DamagedFileError`. */
export class ErasureList {
  readonly #folder: string;
  /** The files as last listed, by what their names begin with. */
  #listed = new Map<string, string[]>();

  /** @param known lists the live and the deleted topics; only a list that records erasures needs it */
  constructor(private readonly disk: Disk, dataFolder: string, private readonly known?: () => Promise<LivingTopic[]>) {
    this.#folder = clusterPath(dataFolder, "erasures");
  }

  /** Lists the files anew. */
  async names(): Promise<string[]> {
    // A cached lookup may say that the folder does not exist yet.
    await this.disk.refresh(folderOf(this.#folder)).catch(ignoreGone);
    const all = (await listIfExists(this.disk, this.#folder)).map(({ name }) => name.replace(/\.copy$/, ""));
    const names = [...new Set(all)].filter(isErasureName);
    this.#listed = Map.groupBy(names, (name) => name.slice(0, name.lastIndexOf("-")));
    return names;
  }

  async read(names: readonly string[]): Promise<Erasure[]> {
    const all = await mapLimited(names, FILES_AT_ONCE, (name) => this.#file(name).readOrThrow());
    return all.filter((one) => one !== null);
  }

  /** Returns the erasures that hold for a topic, as of the last call of {@link names}. */
  async of(topic: LivingTopic): Promise<Erasure[]> {
    const owners = [lifeOf(topic), hashOf(topic.name)];
    const all = await this.read(
      [...this.#listed].flatMap(([key, names]) => owners.includes(key.split(".")[0]) ? names : []),
    );
    return all.filter(({ lifeId, spared }) => lifeId || !spared?.includes(lifeOf(topic)));
  }

  /** Resolves to the names of the files. */
  async add(erasures: readonly Erasure[]): Promise<string[]> {
    if (erasures.length > 0) await makeDurableFolder(this.disk, this.#folder);
    await mapLimited(erasures, FILES_AT_ONCE, (one) => this.#file(erasureName(one)).write(unfenced(this.disk), one));
    return erasures.map(erasureName);
  }

  /** Adds the erased records of a partition. Resolves to the names that are to be among its `sources`. */
  async record(topic: LivingTopic, partition: number, log: ErasingLog, records: RecordList): Promise<string[]> {
    if (records.offsets.length === 0) return [];
    const named = { topic: topic.name, partition };
    // Earlier releases gave a topic that came back no `lifeId`, so only its names lead to its earlier copies.
    const endOffset = log.history.find(([id]) => id !== LOST_STRETCH)?.[1] ?? Infinity;
    const old = recordsIn(records, { firstOffset: 0, endOffset });
    if (old.offsets.length > 0) {
      const known = topic.origins && await this.known?.() || [];
      const earlier = (topic.origins ?? []).map((name) => ({
        topic: name,
        spared: known.filter((one) => one.name === name).map(lifeOf),
      }));
      await this.add([{}, ...earlier].map((name) => ({ ...named, ...old, ...name })));
    }
    const history = historyFrom(log.history, records.offsets[0]);
    const names = await this.add([{ ...named, ...recordsIn(records, log.offsets), lifeId: lifeOf(topic), history }]);
    await this.names();
    return names;
  }

  /** Returns whether a partition's own list has the files of the last listing, and no others. */
  agreesWith(topic: LivingTopic, partition: number, { offsets, sources }: ErasedRecords): boolean {
    const isAlone = sources.length === 0 && offsets.length > 0;
    return !isAlone && new Set(sources).symmetricDifference(new Set(this.#namesOf(topic, partition))).size === 0;
  }

  /**
   * Gives each of the two lists what only the other has, and resolves to the partition's. That is `own` itself if they
   * agree, which takes no file operation.
   * @param own null if its files are damaged
   */
  async exchange(
    topic: LivingTopic,
    partition: number,
    log: ErasingLog,
    own: ErasedRecords | null,
  ): Promise<ErasedRecords> {
    if (own !== null && this.agreesWith(topic, partition, own)) return own;
    await this.names();
    if (own === null) return this.#forCopy(topic, partition, log, await this.of(topic));
    const listed = new Set(this.#namesOf(topic, partition));
    const isLost = own.sources.length === 0 || !listed.isSupersetOf(new Set(own.sources));
    const sources = [...listed.union(new Set(isLost ? await this.record(topic, partition, log, own) : []))];
    const unknown = await this.read([...listed.difference(new Set(own.sources))]);
    return { ...withAdopted(own, erasedIn(log, unknown)), sources };
  }

  /** Takes over what only the list of the partition in `folder` has. */
  async learnFrom(folder: string, topic: LivingTopic, partition: number): Promise<void> {
    const { value: own } = await erasedFile(this.disk, folder).read();
    if (own !== undefined) await this.exchange(topic, partition, await logIn(this.disk, folder), own);
  }

  /** Writes the list of a partition that is made from a copy, and that no broker serves yet. */
  async applyTo(folder: string, topic: LivingTopic, partition: number, erasures: readonly Erasure[]): Promise<void> {
    if (!erasures.some((one) => one.partition === partition)) return;
    const { history, logStartOffset: firstOffset, highWatermark: endOffset } = (await readManifest(this.disk, folder))
      .value!;
    const erased = this.#forCopy(topic, partition, { history, offsets: { firstOffset, endOffset } }, erasures);
    await erasedFile(this.disk, folder).write(unfenced(this.disk), erased);
  }

  #forCopy(topic: LivingTopic, partition: number, log: ErasingLog, all: readonly Erasure[]): ErasedRecords {
    const erasures = all.filter((one) => one.partition === partition);
    const sources = new Set(erasures.filter(({ lifeId }) => lifeId === lifeOf(topic)).map(erasureName));
    return { ...withAdopted(NONE_ERASED, erasedIn(log, erasures)), sources: [...sources] };
  }

  #namesOf(topic: LivingTopic, partition: number): readonly string[] {
    return this.#listed.get(`${lifeOf(topic)}.${partition}`) ?? [];
  }

  #file(name: string): JsonFile<Erasure> {
    return new JsonFile(this.disk, `${this.#folder}/${name}`, erasureSchema.parse, { hasCopy: true, isCompact: true });
  }
}

function hashOf(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}
