/** The backup and the increments that a cluster or a topic is restored from, and what those lack. */

import { CommandFailure } from "../base/command_errors.ts";
import { errorText } from "../base/observability/logger.ts";
import { intersection } from "../base/offset_range.ts";
import { type BackedUpOffsets, rangeIn } from "../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { type DetachOptions, EMPTY_IMAGE, isInTransaction, linkingFrom, writeLog } from "../storage/image/log_image.ts";
import { isLost } from "../storage/remote/object_store.ts";
import type { Disk } from "../volume/disk/disk.ts";
import type { Point } from "./increments/chain.ts";
import { logKey } from "./increments/increment.ts";
import type { Replayed } from "./increments/replay.ts";
import { type Gap, gapText, isHole, partitionPath, partitionsOf } from "./repository/layout.ts";
import { SharedProgress } from "./repository/progress.ts";
import type { LogEnd } from "./repository/promotions.ts";
import { backupKey, type FoundBackup } from "./repository/repository.ts";
import type { Verification } from "./repository/verification.ts";
import type { FoundPoint } from "./restore_point.ts";
import { linkPrefix } from "./snapshots/snapshot_store.ts";
import type { Stores } from "./store_work.ts";

/** A restore can do without the journal of a shard, but not without users, ACLs or settings. */
const JOURNAL = /^__cluster\/(groups|transactions|schemas)(\/\d+)?/;
const NAMED_LOSSES = 100;

/** Below the root of a restore. No topic can have this name. */
const TAILS_FOLDER = ".tails@kaas";

interface SourceOptions extends FoundPoint {
  readonly disk: Disk;
  readonly stores: Stores;
  /** Default: the whole cluster. */
  readonly topicId?: string;
  /** Whether to restore the rest of a backup that has lost something. The whole backup is read then. */
  readonly allowsIncomplete: boolean;
  /** See `VerificationScope`. */
  readonly suspects?: readonly string[] | undefined;
}

/** What a restore has done without. */
export interface RestoreOmissions {
  readonly gaps: readonly Gap[];
  /** Such as `__cluster/groups/3`. */
  readonly lostJournals: readonly string[];
  /** What keeps the restore from a later point. */
  readonly lostIncrement?: string | undefined;
}

/** Returns one line for each thing that is lacking. */
export function omissionLines({ gaps, lostJournals, lostIncrement }: RestoreOmissions): string[] {
  const contentOf = (path: string) =>
    path.includes("groups")
      ? "committed offsets"
      : path.includes("schemas")
      ? "all schemas"
      : "the outcomes of the last transactions";
  return [
    ...gaps.map(gapText),
    ...lostJournals.map((path) => `${path} is lost, with ${contentOf(path)}`),
    ...lostIncrement ? [`all later changes are lost: ${lostIncrement}`] : [],
  ];
}

/** Every method throws `DiskError`. */
export class RestoreSource {
  /** Complete after {@link writeClusterFiles}. */
  lacks: RestoreOmissions;
  /** The topics to restore. */
  readonly topics: readonly TopicDefinition[];
  readonly lostKeys: readonly string[];
  /** Of the partitions that have been written, by `logKey`. */
  readonly ends: Record<string, LogEnd> = {};
  #tails: Replayed["tails"] = new Map();
  #tailsFolder = "";
  readonly #lostPaths: ReadonlySet<string>;

  private constructor(
    private readonly options: SourceOptions,
    readonly backup: FoundBackup,
    readonly point: Point,
    readonly offsets: BackedUpOffsets,
    { losses, gaps }: Verification,
  ) {
    this.#lostPaths = new Set(losses.flatMap(({ paths }) => paths));
    const lostJournals = new Set([...this.#lostPaths].flatMap((path) => JOURNAL.exec(path)?.[0] ?? []));
    this.lostKeys = losses.map(({ key }) => key);
    this.topics = point.topics.filter(({ topicId }) => topicId === (options.topicId ?? topicId));
    // The increments may have deleted a topic of the backup, and created a namesake.
    const kept = new Set(
      this.topics.filter(({ topicId }) => !backup.chain || offsets[topicId]).map(({ name }) => name),
    );
    this.lacks = {
      gaps: gaps.filter(({ topic }) => kept.has(topic)),
      lostJournals: [...lostJournals],
      lostIncrement: point.loss?.message,
    };
  }

  /** Checks that the store has the backup's objects. @throws {CommandFailure} that names what is lost */
  static async open(options: SourceOptions): Promise<RestoreSource> {
    const { stores, url, id, topicId, suspects, allowsIncomplete } = options;
    const found = await stores.verify(
      url,
      id,
      { readsAll: allowsIncomplete && !suspects, suspects, topicId },
      new SharedProgress(),
    );
    const earlier = `choose another backup with --backup ID (kaas admin backup status ${url} lists them)`;
    const isVital = (path: string) => path === "/" || (/^__cluster(\/|$)/.test(path) && !JOURNAL.test(path));
    const vital = found.losses.find(({ paths }) => paths.some(isVital));
    if (vital !== undefined) {
      throw new CommandFailure(
        `${url}/${vital.key} is ${vital.problem}, so backup ${id} lacks its topics, settings or users: ${earlier}`,
      );
    }
    const backup = await stores.backup(url, backupKey(id));
    const point = options.point ?? await stores.point(backup, { last: 0 });
    if (point.loss && !allowsIncomplete) throw lostIncrementFailure(point);
    const source = new RestoreSource(options, backup, point, (await stores.coverage(backup)).offsets, found);
    if (allowsIncomplete || source.isWhole) return source;
    const lines = omissionLines(source.lacks);
    throw new CommandFailure([
      `backup ${id} is incomplete:`,
      ...lines.slice(0, NAMED_LOSSES).map((line) => `- ${line}`),
      ...lines.length > NAMED_LOSSES
        ? [`- ${lines.length - NAMED_LOSSES} more, which kaas admin backup verify names`]
        : [],
      `Add --allow-incomplete to restore the rest, or ${earlier}`,
    ].join("\n"));
  }

  /** Whether nothing is lost. Some partitions may still be older than the rest. */
  get isWhole(): boolean {
    return !this.lacks.gaps.some(isHole) && this.lacks.lostJournals.length === 0;
  }

  /** Keeps the backup's objects from the sweeps of the cluster that has made it. Resolves to an error's text, or null. */
  pin(key: string): Promise<string | null> {
    const { url, ...backup } = this.backup;
    // A restore must also work with a store that is full or read-only.
    return this.options.stores.publish(url, key, backup).then(
      () => null,
      (error) => errorText(error, { forPeople: true }),
    );
  }

  /**
   * Creates `root/__cluster`, and replays the increments; durable once `root` is synced.
   * @throws {CommandFailure} if an increment is damaged
   */
  async writeClusterFiles(root: string): Promise<void> {
    const { disk, stores } = this.options;
    const skipped = this.lacks.lostJournals.map((path) => path.slice("__cluster".length));
    await disk.makeFolder(`${root}/__cluster`);
    await stores.downloadClusterFiles(this.backup, `${root}/__cluster`, skipped);
    const { backup, topics, point: { number: last } } = this;
    if (last === (backup.chain?.after ?? 0)) return;
    const tailsFolder = this.#tailsFolder = `${root}/${TAILS_FOLDER}`;
    await disk.makeFolder(tailsFolder);
    const replayed = await stores.replay(backup, { last, topics, root, tailsFolder }).catch(async (error) => {
      const point = isLost(error) ? await stores.point(backup, { last, readsAll: true }) : undefined;
      throw point?.loss ? lostIncrementFailure(point) : error;
    });
    this.#tails = replayed.tails;
    this.lacks = { ...this.lacks, gaps: [...this.lacks.gaps.filter(isHole), ...this.#olderAfter(replayed)] };
  }

  /** Returns the gaps of the partitions that are older than the point. */
  #olderAfter({ tails, behind }: Replayed): Gap[] {
    const inBackup = new Map(
      this.lacks.gaps.filter((gap) => !isHole(gap)).map((gap) => [`${gap.topic}/${gap.partition}`, gap.cause]),
    );
    return partitionsOf(this.topics).flatMap(({ topic: { name, topicId }, index }) => {
      const key = logKey(topicId, index);
      const isContinued = tails.has(key) && !behind.has(key);
      const cause = this.point.gaps[key] ?? (isContinued ? undefined : inBackup.get(`${name}/${index}`));
      if (cause === undefined && !behind.has(key)) return [];
      const firstOffset = tails.get(key)?.logEndOffset ?? rangeIn(this.offsets, topicId, index)?.endOffset ?? 0;
      return { topic: name, partition: index, firstOffset, endOffset: null, cause: cause ?? "unreadable" };
    });
  }

  /** Removes what {@link writeClusterFiles} has left beside `__cluster`, once all partitions are written. */
  async tidy(): Promise<void> {
    if (this.#tailsFolder !== "") await this.options.disk.remove(this.#tailsFolder, { recursive: true });
  }

  /** Fills a partition's empty folder; durable when it resolves. See {@link writeLog}. */
  async writePartition(
    { name, topicId }: TopicDefinition,
    index: number,
    folder: string,
    detachment: DetachOptions,
  ): Promise<string[]> {
    const { disk, stores } = this.options;
    const holes = this.lacks.gaps
      .filter((gap) => isHole(gap) && gap.topic === name && gap.partition === index)
      .map(({ firstOffset, endOffset, cause }) => ({ firstOffset, endOffset: endOffset ?? Infinity, cause }));
    const key = logKey(topicId, index);
    const tail = this.#tails.get(key);
    const selection = { path: partitionPath(topicId, index), startOffset: tail?.logStartOffset ?? 0, holes };
    const downloaded = this.#lostPaths.has(`${name}/${index}`)
      ? undefined
      : await stores.downloadLog(this.backup, folder, selection);
    const endOffset = rangeIn(this.offsets, topicId, index)?.endOffset ?? 0;
    const base = downloaded ?? { ...EMPTY_IMAGE, logStartOffset: endOffset, logEndOffset: endOffset };
    const image = tail
      ? {
        ...base,
        ...tail,
        logStartOffset: Math.max(base.logStartOffset, tail.logStartOffset),
        segments: [...base.segments, ...tail.segments],
      }
      : base;
    // In an older image, a producer's open transaction is not the transaction that the journals know.
    const committing = this.endOfOlder(name, index) < Infinity ? new Set() : detachment.committing;
    const aborted = image.producers.filter((one) => isInTransaction(one) && !committing.has(one.producerId))
      .map(({ producerId, transactionFirstOffset }) => ({ producerId, firstOffset: transactionFirstOffset }));
    const lost = intersection(holes.filter(({ cause }) => cause === "lost"), { firstOffset: 0, endOffset });
    this.ends[key] = { endOffset: image.logEndOffset, aborted, ...lost.length > 0 && { lost } };
    return await writeLog(disk, folder, image, {
      place: linkingFrom(disk, linkPrefix(this.#tailsFolder, { topicId, index })),
      detachment: { ...detachment, committing },
    });
  }

  /** Returns the end of a partition that is older than the rest of the backup; Infinity for any other partition. */
  endOfOlder(topic: string, partition: number): number {
    const isOlder = (gap: Gap) => gap.endOffset === null && gap.topic === topic && gap.partition === partition;
    return this.lacks.gaps.find(isOlder)?.firstOffset ?? Infinity;
  }
}

function lostIncrementFailure({ loss, takenMs }: Point): CommandFailure {
  const expiry = loss!.problem === "missing" ? " (increments expire after backup.increment.retention.ms)" : "";
  return new CommandFailure(
    `${loss!.message}${expiry}. The last consistent point is ${
      new Date(takenMs).toISOString()
    }; add --allow-incomplete to go on from there`,
  );
}
