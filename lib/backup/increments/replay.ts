/**
 * Applies the incremental backups up to a point to the files of a base backup. After a crash, start over from the base
 * backup's files.
 */

import { Buffer } from "node:buffer";
import { mapLimited } from "../../base/async/map_limited.ts";
import { GROUP_SHARDS, journalPaths } from "../../cluster/membership/shard_layout.ts";
import type { TopicDefinition } from "../../cluster/topics/deleted_topics.ts";
import { hasOffsetsTopicRecord } from "../../coordinator/groups/offsets_topic_records.ts";
import { concatenate } from "../../protocol/records/concatenate.ts";
import { EMPTY_IMAGE } from "../../storage/image/log_image.ts";
import { applyBatches, findJournalFiles, readState, writeJournal } from "../../storage/journal/journal_files.ts";
import { JournalState } from "../../storage/journal/journal_state.ts";
import { ignoreLost } from "../../storage/remote/object_store.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, ignoreGone } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { CLUSTER_FOLDER, clusterFolderOf } from "../../volume/layout.ts";
import { partitionPath, partitionsOf, readLog } from "../repository/layout.ts";
import { REQUESTS_AT_ONCE } from "../repository/repository.ts";
import { isInIncrements, writeClusterFiles } from "../snapshots/cluster_files.ts";
import { linkPrefix } from "../snapshots/snapshot_store.ts";
import { Chain, type StoredIncrement } from "./chain.ts";
import { continues } from "./chain_end.ts";
import { type Changes, EntryKind, forEachEntry, type LogChange, logKey } from "./increment.ts";
import { LogTail, type TailImage } from "./log_tail.ts";

/** Records are buffered, so that partitions get few, large writes. The limit is this times `objectsAtOnce`. */
const UNWRITTEN_BYTES = 8 << 20;

export interface ReplayOrder {
  /** The number of the last incremental backup. */
  readonly last: number;
  /** The topics whose records are wanted. */
  readonly topics: readonly TopicDefinition[];
  /** The folder into which the base backup's `__cluster` was downloaded. The replay updates those files. */
  readonly root: string;
  /** An existing folder for the new segments. Their names begin with the `linkPrefix` of their partition. */
  readonly tailsFolder: string;
  /** The files that are not to be written, by their paths below `__cluster`. */
  readonly withheld?: readonly string[];
}

/** The logs that the incremental backups have changed, by `logKey`. */
export type Replayed = ReadonlyMap<string, TailImage>;

/**
 * Applies the incremental backups up to `last` to some logs, and reads only those that change one of them. A lost object
 * ends the replay, and what was found before it still counts.
 * @param tails by `logKey`
 * @throws {StoreError} @throws {DiskError}
 */
export async function replayLogs(chain: Chain, last: number, tails: ReadonlyMap<string, LogTail>): Promise<void> {
  const replay = async (): Promise<void> => {
    for await (const increment of chain.increments({ last })) {
      const { logs } = increment.changes();
      const begun = beginChanges(increment, logs, tails);
      for await (const part of begun.some(Boolean) ? increment.readParts() : []) {
        forEachEntry(part.bytes, (kind, index, bytes) => applyEntry(begun[index], kind, bytes, increment));
        await mapLimited(begun, REQUESTS_AT_ONCE, async (tail) => await tail?.write());
      }
      logs.forEach((log, index) => begun[index]?.end(log));
    }
  };
  await replay().catch(ignoreLost);
}

/**
 * Returns the tail for each change of a log. It is undefined, so that the change is skipped, if the log is unwanted or
 * unreadable, or the change would leave a gap. `findPoint` reports such losses.
 */
function beginChanges(
  { gaps }: StoredIncrement,
  logs: readonly LogChange[],
  tails: ReadonlyMap<string, LogTail>,
): (LogTail | undefined)[] {
  return logs.map((log) => {
    const tail = tails.get(log.key);
    if (tail === undefined || gaps[log.key] || !continues(log, tail.endOffset)) return undefined;
    tail.begin(log);
    return tail;
  });
}

function applyEntry(tail: LogTail | undefined, kind: number, bytes: Uint8Array, { takenMs }: StoredIncrement): void {
  if (kind === EntryKind.records) tail?.append(bytes, takenMs);
  if (kind === EntryKind.history) tail?.branch(JSON.parse(Buffer.from(bytes).toString()));
  if (kind === EntryKind.shares && tail) tail.shares = JSON.parse(Buffer.from(bytes).toString());
}

export class Replay {
  readonly #wanted: ReadonlyMap<string, { topicId: string; index: number }>;
  readonly #tails = new Map<string, LogTail>();
  readonly #journals = new Map<string, { readonly state: JournalState; readonly epoch: number }>();
  /** The pieces of each changed file of `__cluster`, by path; null for a removed file. */
  readonly #files = new Map<string, Uint8Array[] | null>();
  #unwrittenBytes = 0;

  constructor(private readonly disk: Disk, private readonly chain: Chain, private readonly order: ReplayOrder) {
    const partitions = partitionsOf(order.topics).map(({ topic: { topicId }, index }) => ({ topicId, index }));
    this.#wanted = new Map(partitions.map((one) => [logKey(one.topicId, one.index), one]));
  }

  /** Durable when it resolves, except for the names in `tailsFolder`. @throws {StoreError} @throws {DiskError} */
  async run(): Promise<Replayed> {
    for await (const increment of this.chain.increments({ last: this.order.last, readsAll: true })) {
      await this.#apply(increment);
    }
    await this.#writeClusterState();
    const tails = await mapLimited(
      [...this.#tails],
      REQUESTS_AT_ONCE,
      async ([key, tail]) => [key, await tail.finish()] as const,
    );
    return new Map(tails);
  }

  async #apply(increment: StoredIncrement): Promise<void> {
    const { logs, journals, files } = increment.changes();
    const isWanted = ({ key }: LogChange) => this.#wanted.has(key) && !increment.gaps[key];
    const unopened = logs.filter((log) => !this.#tails.has(log.key) && isWanted(log));
    await mapLimited(unopened, REQUESTS_AT_ONCE, ({ key }) => this.#openLog(key));
    const tails = beginChanges(increment, logs, this.#tails);
    const states = await Array.fromAsync(journals, (journal) => this.#openJournal(journal));
    for (const { path, hash } of files) if (isInIncrements(path)) this.#files.set(path, hash === null ? null : []);
    for await (const part of increment.readParts()) {
      const journalEntries: [Uint8Array, JournalState][] = [];
      forEachEntry(part.bytes, (kind, index, bytes) => {
        applyEntry(tails[index], kind, bytes, increment);
        if (kind === EntryKind.journal) journalEntries.push([bytes, states[index]]);
        if (kind === EntryKind.file) this.#files.get(files[index].path)?.push(new Uint8Array(bytes));
      });
      for (const [bytes, state] of journalEntries) {
        if (await applyBatches(bytes, state) < bytes.length) throw new DiskError("io", "replay a journal of", part.key);
      }
      this.#unwrittenBytes += part.object.length;
      if (this.#unwrittenBytes < this.chain.repository.objectsAtOnce * UNWRITTEN_BYTES) continue;
      await mapLimited([...this.#tails.values()], REQUESTS_AT_ONCE, (tail) => tail.write());
      this.#unwrittenBytes = 0;
    }
    logs.forEach((log, index) => tails[index]?.end(log));
  }

  async #openLog(key: string): Promise<void> {
    const { repository, backup } = this.chain;
    const partition = this.#wanted.get(key)!;
    const reading = readLog(repository, backup, partitionPath(partition.topicId, partition.index));
    const base = await reading.then((log) => log?.image ?? EMPTY_IMAGE, ignoreLost);
    if (base) this.#tails.set(key, new LogTail(this.disk, linkPrefix(this.order.tailsFolder, partition), base));
  }

  async #openJournal({ path, version, isWhole }: Changes["journals"][number]): Promise<JournalState> {
    if (!journalPaths.includes(path)) throw new DiskError("io", "restore the unknown journal", path);
    const { disk } = this;
    const folder = `${this.order.root}/${path}`;
    const isInFeed = path.startsWith(GROUP_SHARDS) ? hasOffsetsTopicRecord : undefined;
    const stored = async () =>
      (await readState(disk, folder, await findJournalFiles({ disk, folder, epoch: Infinity }, false), { isInFeed }))
        .live;
    const state = isWhole ? new JournalState(isInFeed) : this.#journals.get(path)?.state ?? await stored();
    this.#journals.set(path, { state, epoch: parseInt(version) });
    return state;
  }

  async #writeClusterState(): Promise<void> {
    const { disk, order: { root, withheld = [] } } = this;
    for (const below of withheld) this.#files.delete(CLUSTER_FOLDER + below);
    for (const path of [...this.#journals.keys(), ...this.#files.keys()]) {
      await disk.remove(`${root}/${path}`, { recursive: true }).then(
        () => disk.syncFolder(folderOf(`${root}/${path}`)),
        ignoreGone,
      );
    }
    for (const [path, { state, epoch }] of this.#journals) {
      if (state.size === 0 && state.feed.endOffset === 0) continue;
      await makeDurableFolder(disk, `${root}/${path}`);
      await writeJournal({ disk, folder: `${root}/${path}`, epoch }, state.snapshot());
    }
    const files = [...this.#files].flatMap(([path, pieces]) =>
      pieces ? { path, bytes: concatenate(pieces), isPrivate: true } : []
    );
    await writeClusterFiles(disk, root, files);
    await disk.syncFolder(clusterFolderOf(root));
  }
}
