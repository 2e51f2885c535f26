/** Compares the topics and the files of `__cluster` with the end of the chain. While neither changes, that costs little. */

import { type ChainEnd, UNKNOWN } from "../../../backup/increments/chain_end.ts";
import type { Increment } from "../../../backup/increments/increment.ts";
import { partitionsOf } from "../../../backup/repository/layout.ts";
import { hashOf } from "../../../backup/repository/repository.ts";
import {
  clusterFileAttributes,
  type ClusterFileSource,
  isInIncrements,
  readClusterFiles,
} from "../../../backup/snapshots/cluster_files.ts";
import type { Clock } from "../../../base/clock.ts";
import { exactJson } from "../../../base/int64.ts";
import type { TopicDefinition } from "../../../cluster/topics/deleted_topics.ts";
import { definitionOf, type Topic, type Topics } from "../../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import type { Replacement } from "../../../volume/disk/atomic_replace.ts";
import { checksumOf } from "../../partitions/partition_changes.ts";
import type { ClusterMetadata } from "../snapshots/snapshots.ts";

/** A second write within this time may leave a file's attributes as they were. */
const SETTLE_MS = 1000;

interface HashedFile extends Replacement {
  readonly hash: string;
}

/** The topics at one moment. */
interface TopicList {
  readonly version: number;
  /** See `PartitionChanges`. */
  readonly checksum: number;
  readonly byId: ReadonlyMap<string, { readonly definition: TopicDefinition; readonly json: string }>;
}

export interface MetadataChange extends Pick<Increment, "topics" | "deletedIds">, Pick<TopicList, "checksum"> {
  readonly files: readonly { readonly path: string; readonly hash: string | null; readonly bytes: Uint8Array }[];
}

export interface MetadataChangesOptions {
  readonly clock: Clock;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly clusterFiles: ClusterFileSource;
}

export class MetadataChanges {
  #topics: TopicList = { version: -1, checksum: 0, byId: new Map() };
  readonly #checksums = new WeakMap<Topic, number>();
  #files = { attributes: "", trustedUntilMs: -Infinity, all: [] as HashedFile[] };

  constructor(private readonly options: MetadataChangesOptions) {}

  /** To be called at the moment of the cut. @throws {DiskError} */
  async since(end: ChainEnd): Promise<MetadataChange> {
    const { checksum, byId } = this.#listTopics();
    const files = await this.#readFiles();
    const absent = [...end.topics.keys().filter((topicId) => !byId.has(topicId))];
    // A topic that has vanished without a deletion stays in the object store.
    const deleted = new Set(absent.length > 0 ? await this.options.topicStore.deletion.deletedIds() : []);
    const removed = new Set(end.files.keys()).difference(new Set(files.map(({ path }) => path)));
    return {
      checksum,
      topics: [...byId.values().filter(({ definition, json }) => end.topics.get(definition.topicId) !== json)].map((
        { definition },
      ) => definition),
      deletedIds: absent.filter((topicId) => deleted.has(topicId)),
      files: [
        ...files.filter(({ path, hash }) => end.files.get(path) !== hash),
        ...Array.from(removed, (path) => ({ path, hash: null, bytes: new Uint8Array(0) })),
      ],
    };
  }

  #listTopics(): TopicList {
    const { topics } = this.options;
    if (topics.version === this.#topics.version) return this.#topics;
    const list = { version: topics.version, checksum: 0, byId: new Map() };
    for (const topic of topics.all()) {
      const definition = definitionOf(topic);
      list.byId.set(topic.topicId, { definition, json: exactJson(definition) });
      if (!this.#checksums.has(topic)) {
        const { topicId } = topic;
        this.#checksums.set(
          topic,
          partitionsOf([definition]).reduce((sum, { index }) => sum + checksumOf({ topicId, index }), 0),
        );
      }
      list.checksum += this.#checksums.get(topic)!;
    }
    return this.#topics = list;
  }

  async #readFiles(): Promise<HashedFile[]> {
    const { clock, clusterFiles } = this.options;
    const attributes = await clusterFileAttributes(clusterFiles);
    const isSame = attributes === this.#files.attributes;
    const nowMs = clock.monotonicMs();
    if (!isSame || nowMs >= this.#files.trustedUntilMs) {
      const all = hashed(await readClusterFiles(clusterFiles));
      this.#files = { attributes, all, trustedUntilMs: isSame ? Infinity : nowMs + SETTLE_MS };
    }
    return this.#files.all;
  }
}

/**
 * Marks the topics and files in which a new base backup differs from the end of the chain. The next incremental backup
 * then includes them even if they have changed back, because it must also be correct when applied to that base backup.
 */
export function noteBackup(end: ChainEnd, { topics, files }: ClusterMetadata): void {
  forgetDifferences(end.topics, new Map(topics.map((topic) => [topic.topicId, exactJson(topic)])));
  forgetDifferences(end.files, new Map(hashed(files).map(({ path, hash }) => [path, hash])));
}

function forgetDifferences(known: Map<string, string>, seen: ReadonlyMap<string, string>): void {
  for (const key of [...known.keys(), ...seen.keys()]) if (known.get(key) !== seen.get(key)) known.set(key, UNKNOWN);
}

function hashed(files: readonly Replacement[]): HashedFile[] {
  return files.filter(({ path }) => isInIncrements(path)).map((file) => ({ ...file, hash: hashOf(file.bytes) }));
}
