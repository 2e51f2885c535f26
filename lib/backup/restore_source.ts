/** A backup that a cluster or a topic is restored from, and what that backup lacks. */

import { CommandFailure } from "../base/command_errors.ts";
import { errorText } from "../base/observability/logger.ts";
import { type BackedUpOffsets, rangeIn } from "../cluster/topics/backed_up_offsets.ts";
import type { TopicDefinition } from "../cluster/topics/deleted_topics.ts";
import { type DetachOptions, EMPTY_IMAGE, writeLog } from "../storage/image/log_image.ts";
import type { Disk } from "../volume/disk/disk.ts";
import { type Gap, gapText, isHole, partitionPath } from "./repository/layout.ts";
import { SharedProgress } from "./repository/progress.ts";
import { backupKey, type FoundBackup } from "./repository/repository.ts";
import type { Verification } from "./repository/verification.ts";
import type { Stores } from "./store_work.ts";

/** A restore can do without the journal of a shard, but not without users, ACLs or settings. */
const JOURNAL = /^__cluster\/(groups|transactions|schemas)(\/\d+)?/;
const NAMED_LOSSES = 100;

interface SourceOptions {
  readonly disk: Disk;
  readonly stores: Stores;
  /** The repository. */
  readonly url: string;
  readonly id: string;
  /** Default: the whole cluster. */
  readonly topicId?: string;
  /** Whether to restore the rest of a backup that has lost something. The whole backup is read then. */
  readonly allowsIncomplete: boolean;
}

/** What a restore has done without. */
export interface RestoreOmissions {
  readonly gaps: readonly Gap[];
  /** Such as `__cluster/groups/3`. */
  readonly lostJournals: readonly string[];
}

/** Returns one line for each thing that is lacking. */
export function omissionLines({ gaps, lostJournals }: RestoreOmissions): string[] {
  const contentOf = (path: string) =>
    path.includes("groups")
      ? "committed offsets"
      : path.includes("schemas")
      ? "all schemas"
      : "the outcomes of the last transactions";
  return [...gaps.map(gapText), ...lostJournals.map((path) => `${path} is lost, with ${contentOf(path)}`)];
}

/** Every method throws `DiskError`. */
export class RestoreSource {
  readonly lacks: RestoreOmissions;
  readonly #lostPaths: ReadonlySet<string>;

  private constructor(
    private readonly options: SourceOptions,
    readonly backup: FoundBackup,
    readonly offsets: BackedUpOffsets,
    { losses, gaps }: Verification,
  ) {
    this.#lostPaths = new Set(losses.flatMap(({ paths }) => paths));
    const lostJournals = new Set([...this.#lostPaths].flatMap((path) => JOURNAL.exec(path)?.[0] ?? []));
    this.lacks = { gaps, lostJournals: [...lostJournals] };
  }

  /** Checks that the store has the backup's objects. @throws {CommandFailure} that names what is lost */
  static async open(options: SourceOptions): Promise<RestoreSource> {
    const { stores, url, id, topicId, allowsIncomplete } = options;
    const found = await stores.verify(url, id, { readsAll: allowsIncomplete, topicId }, new SharedProgress());
    const earlier = `choose another backup with --backup ID (kaas admin backup status ${url} lists them)`;
    const isVital = (path: string) => path === "/" || (/^__cluster(\/|$)/.test(path) && !JOURNAL.test(path));
    const vital = found.losses.find(({ paths }) => paths.some(isVital));
    if (vital !== undefined) {
      throw new CommandFailure(
        `${url}/${vital.key} is ${vital.problem}, so backup ${id} lacks its topics, settings or users: ${earlier}`,
      );
    }
    const backup = await stores.backup(url, backupKey(id));
    const source = new RestoreSource(options, backup, (await stores.coverage(backup)).offsets, found);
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

  /** Creates `root/__cluster`; durable once `root` is synced. */
  async writeClusterFiles(root: string): Promise<void> {
    const { disk, stores } = this.options;
    const skipped = this.lacks.lostJournals.map((path) => path.slice("__cluster".length));
    await disk.makeFolder(`${root}/__cluster`);
    await stores.downloadClusterFiles(this.backup, `${root}/__cluster`, skipped);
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
      .map(({ firstOffset, endOffset }) => ({ firstOffset, endOffset: endOffset ?? Infinity }));
    const downloaded = this.#lostPaths.has(`${name}/${index}`)
      ? undefined
      : await stores.downloadLog(this.backup, partitionPath(topicId, index), folder, holes);
    const endOffset = rangeIn(this.offsets, topicId, index)?.endOffset ?? 0;
    const image = downloaded ?? { ...EMPTY_IMAGE, logStartOffset: endOffset, logEndOffset: endOffset };
    // In an older image, a producer's open transaction is not the transaction that the journals know.
    const committing = this.endOfOlder(name, index) < Infinity ? new Set() : detachment.committing;
    return await writeLog(disk, folder, image, {
      place: () => Promise.resolve(),
      detachment: { ...detachment, committing },
    });
  }

  /** Returns the end of a partition that is older than the rest of the backup; Infinity for any other partition. */
  endOfOlder(topic: string, partition: number): number {
    const isOlder = (gap: Gap) => gap.endOffset === null && gap.topic === topic && gap.partition === partition;
    return this.lacks.gaps.find(isOlder)?.firstOffset ?? Infinity;
  }
}
