/**
 * Copies the selected topics of the source into the data folder, in rounds. A round fetches from all leaders, while the
 * records of the previous round are being written. So memory holds two rounds, however much there is to copy.
 */

import { mapLimited } from "../../../base/async/map_limited.ts";
import { Backoff } from "../../../base/async/retry.ts";
import { type Clock, sleep } from "../../../base/clock.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { EARLIEST, LATEST } from "../../../network/client/offsets.ts";
import { partitionKey } from "../../../partition_state.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import { FencedError } from "../../../volume/fence.ts";
import { keptFreeBytes } from "../../../volume/isolation/folder_space.ts";
import { ImportError } from "../outcome.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import { type Answers, isSourceFailure, type Source, SourceProblem, type SourceTopic } from "./source.ts";
import { FILES_AT_ONCE, isSameTopic, standingsOf, TopicCopy, type TopicCopyOptions } from "./topic_copy.ts";

export interface CopierOptions extends TopicCopyOptions {
  readonly source: Source;
  /** Bytes per second; Infinity for no limit. */
  readonly rateLimit: number;
  /** The sizes of the source's partitions, from which the time left is estimated. See {@link Source.sizes}. */
  readonly sizes: ReadonlyMap<string, number> | null;
  /** Ends the work after the present round. */
  readonly signal: AbortSignal;
}

export interface CopyProgress {
  readonly topics: number;
  readonly partitions: number;
  readonly copiedBytes: number;
  /** What this process has fetched. */
  readonly fetchedBytes: number;
  /** Offsets that the source has and the copy has not; null until all partitions have been heard of. */
  readonly lag: number | null;
  /** An estimate. */
  readonly lagBytes: number;
  /** The copy has all that the source had at this time, in ms since 1970. Meaningful only without lag. */
  readonly completeAsOfMs: number;
  readonly problems: readonly string[];
}

const ROUND_BYTES = 16 * 1024 * 1024;
/** The pause between two rounds that leave nothing to copy. Each round syncs all partitions that have new records. */
const IDLE_MS = 250;
const DISCOVERY_MS = 5000;
const SETTINGS_MS = 60_000;
const MIN_CHECKPOINT_MS = 1000;
/** Checkpoints take at most about a fifth of the time. */
const CHECKPOINT_PAUSE_FACTOR = 4;

/** Asynchronous methods throw `ImportError` and `DiskError`. All that was copied up to the last checkpoint stays. */
export class Copier implements AsyncDisposable {
  readonly topics = new Map<string, TopicCopy>();
  /** Why a topic is not being copied, by name; under "" why the source as a whole cannot be read. */
  readonly #problems = new Map<string, SourceProblem>();
  /** The partitions that have failed since the last discovery. */
  readonly #paused = new Set<PartitionCopy>();
  /** When each partition was last served. Those that have waited longest come first in a fetch. */
  readonly #servedRound = new WeakMap<PartitionCopy, number>();
  readonly #backoff = new Backoff({ minMs: 100, maxMs: DISCOVERY_MS });
  readonly #clock: Clock;
  #writing = Promise.resolve();
  #round = 0;
  #fetchedBytes = 0;
  /** Set while following the source continuously. An import command that starts later may then take the topics over. */
  #yields = false;
  // All in monotonic ms.
  #discoveryDueMs = 0;
  #settingsDueMs = 0;
  #checkpointDueMs = 0;
  #advancedMs = 0;

  constructor(private readonly options: CopierOptions) {
    this.#clock = options.clock;
  }

  get partitions(): PartitionCopy[] {
    return [...this.topics.values()].flatMap(({ partitions }) => partitions);
  }

  get progress(): CopyProgress {
    const { partitions } = this;
    const sum = (of: (partition: PartitionCopy) => number) => partitions.reduce((sum, one) => sum + of(one), 0);
    const copiedBytes = sum(({ log }) => log.bytes);
    const usualBytesPerOffset = copiedBytes / Math.max(1, sum(({ log }) => log.endOffset - log.startOffset));
    return {
      topics: this.topics.size,
      partitions: partitions.length,
      copiedBytes,
      fetchedBytes: this.#fetchedBytes,
      lag: this.#round > 0 && partitions.every(({ sourceRange }) => sourceRange !== null)
        ? sum(({ lag }) => lag)
        : null,
      lagBytes: Math.round(sum((one) => one.lag * (this.#bytesPerOffset(one) ?? usualBytesPerOffset))),
      completeAsOfMs: partitions.reduce((oldest, one) => Math.min(oldest, one.completeAsOfMs), this.#clock.wallMs()),
      problems: this.#problemsOf(partitions).map(({ text }) => text),
    };
  }

  /** Copies until the signal, whatever the source's problems are. */
  async follow(): Promise<void> {
    await this.#discover();
    this.#yields = true;
    await this.checkFiles();
    while (!this.options.signal.aborted) await this.#runRound(() => true);
    await this.#finishWriting();
  }

  /** Copies all that the source has now, durably. Fails when only problems are left, or nothing moves for the timeout. */
  async catchUp(): Promise<void> {
    const { source, signal } = this.options;
    await this.#discover();
    for (const partition of this.partitions) partition.setNewGoal();
    this.#advancedMs = this.#clock.monotonicMs();
    for (;;) {
      const behind = this.partitions.filter(({ hasReachedGoal }) => !hasReachedGoal);
      const problems = this.#problemsOf(behind);
      const mayAdvance = behind.some(({ problem }) => problem?.isTransient ?? true) ||
        problems.some(({ isTransient }) => isTransient);
      const isStalled = this.#clock.monotonicMs() - this.#advancedMs > source.client.timeoutMs;
      if (mayAdvance && !isStalled && !signal.aborted) {
        await this.#runRound(({ hasReachedGoal }) => !hasReachedGoal);
        continue;
      }
      await this.#finishWriting();
      if (signal.aborted) throw new ImportError("interrupted");
      const silent = behind.filter(({ problem }) => problem === null)
        .map((one) => `${partitionKey(one)}: the source sends nothing at offset ${one.fetchOffset}`);
      const reasons = [...this.#problemsOf(behind).map(({ text }) => text), ...silent];
      if (reasons.length > 0) throw ImportError.listing("the copy is not complete", reasons);
      return;
    }
  }

  /** Drops what is damaged on the volume. Returns whether all was intact. */
  async checkFiles(): Promise<boolean> {
    const before = this.progress.copiedBytes;
    await mapLimited(this.partitions, FILES_AT_ONCE, (partition) => partition.checkFiles());
    return this.progress.copiedBytes === before;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writing.catch(() => {});
    await mapLimited([...this.topics.values()], FILES_AT_ONCE, (topic) => this.#close(topic));
  }

  async #runRound(isWanted: (partition: PartitionCopy) => boolean): Promise<void> {
    const { source, rateLimit, signal } = this.options;
    const startMs = this.#clock.monotonicMs();
    if (startMs >= this.#discoveryDueMs) await this.#discover();
    const ready = () => this.partitions.filter((one) => isWanted(one) && !this.#paused.has(one));
    await this.#locate(ready().filter(({ phase }) => phase === "locating"));

    const asked = ready().filter(({ phase }) => phase !== "locating");
    asked.sort((a, b) => (this.#servedRound.get(a) ?? 0) - (this.#servedRound.get(b) ?? 0));
    const sentMs = this.#clock.wallMs();
    source.throttleMs = 0;
    const answers = await source.fetch(asked, (one) => one.fetchOffset, Math.min(ROUND_BYTES, rateLimit / 2));
    await this.#writing;
    this.#round++;
    let bytes = 0;
    for (const [partition, fetched] of this.#answered(answers)) {
      bytes += fetched.records?.length ?? 0;
      if (partition.takeFetched(fetched, sentMs)) this.#servedRound.set(partition, this.#round);
      if (partition.problem !== null) this.#pause(partition, partition.problem);
    }
    this.#fetchedBytes += bytes;
    this.#writing = this.#write({ hasGrown: bytes > 0 });
    // The next round awaits the result.
    this.#writing.catch(() => {});

    const hasAdvanced = asked.some((one) => this.#servedRound.get(one) === this.#round);
    const left = this.partitions.filter(isWanted);
    const hasWork = left.length === 0 ? !this.#yields : left.some((one) => one.lag > 0 || one.phase !== "copying");
    const limitedMs = startMs + 1000 * bytes / rateLimit - this.#clock.monotonicMs();
    const pauseMs = Math.max(limitedMs, source.throttleMs, hasAdvanced && hasWork ? 0 : IDLE_MS);
    if (pauseMs > 0) await sleep(this.#clock, pauseMs, signal).catch(() => {});
    if (hasAdvanced || source.throttleMs > 0) this.#advancedMs = this.#clock.monotonicMs();
  }

  /** Determines the offset at which the copy of each partition starts or resumes. */
  async #locate(partitions: readonly PartitionCopy[]): Promise<void> {
    if (partitions.length === 0) return;
    const { source } = this.options;
    await this.#writing;
    const starts = this.#answered(await source.offsetsAt(partitions, EARLIEST));
    for (const [partition, { offset }] of starts) partition.takeStart(offset);

    const begun = [...starts.keys()].filter(({ log }) => log.last !== undefined);
    const empty = [...starts.keys()].filter(({ log }) => log.last === undefined);
    const ends = this.#answered(await source.endsOfEpochs(begun, ({ log }) => log.last!.epoch));
    for (const [partition, end] of ends) partition.takeEpochEnd(end);

    for (const [sinceMs, own] of Map.groupBy(empty, ({ topic }) => this.topics.get(topic)?.sinceMs ?? null)) {
      if (sinceMs === null) {
        for (const partition of own) partition.beginAt(starts.get(partition)!.offset);
        continue;
      }
      // Ask for the end offsets before searching by time, so that a record that arrives in between is not skipped.
      const latest = this.#answered(await source.offsetsAt(own, LATEST));
      for (const [partition, { offset }] of this.#answered(await source.offsetsAt([...latest.keys()], sinceMs))) {
        partition.beginAt(offset >= 0 ? offset : latest.get(partition)!.offset);
      }
    }
  }

  /** Pauses the partitions that have a problem, and returns the answers of the others. */
  #answered<Answer>(answers: Answers<PartitionCopy, Answer>): Map<PartitionCopy, Answer> {
    const answered = new Map<PartitionCopy, Answer>();
    for (const [partition, answer] of answers) {
      if (answer instanceof SourceProblem) this.#pause(partition, answer);
      else answered.set(partition, answer);
    }
    return answered;
  }

  #pause(partition: PartitionCopy, problem: SourceProblem): void {
    partition.fail(problem);
    if (this.#paused.size === 0 && problem.isTransient) this.#discoverSoon();
    this.#paused.add(partition);
  }

  #discoverSoon(): void {
    this.#discoveryDueMs = Math.min(this.#discoveryDueMs, this.#clock.monotonicMs() + this.#backoff.nextMs());
  }

  /** Follows the source's topics, partitions and leaders. */
  async #discover(): Promise<void> {
    await this.#writing;
    this.#discoveryDueMs = this.#clock.monotonicMs() + DISCOVERY_MS;
    if (this.#paused.size + this.#problems.size === 0) this.#backoff.reset();
    try {
      const { clusterId, topics } = await this.options.source.metadata();
      if (clusterId !== this.options.clusterId) {
        throw new ImportError(`the source is now the cluster ${clusterId}, and was ${this.options.clusterId}`);
      }
      await this.#adopt(topics);
      // A cut-over does not begin again, since applications wait for it.
      if (this.#yields) await this.#restartOversized();
    } catch (error) {
      if (!isSourceFailure(error)) throw error;
      this.#problems.set("", new SourceProblem(error.message, true));
    }
    this.#paused.clear();
    if (this.#problems.values().some(({ isTransient }) => isTransient)) this.#discoverSoon();
  }

  async #restartOversized(): Promise<void> {
    const candidates = this.partitions.filter(({ mayBeOversized }) => mayBeOversized);
    if (candidates.length === 0) return;
    const sizes = await this.options.source.sizes(candidates);
    for (const partition of candidates) partition.restartIfOversized(sizes?.get(partitionKey(partition)));
  }

  async #adopt(topics: readonly SourceTopic[]): Promise<void> {
    const { source, note } = this.options;
    const standings = await standingsOf(this.options, topics.map(({ name }) => name));
    const free = new Map(
      topics.filter(({ name }) => standings.get(name)!.kind === "free").map((one) => [one.name, one]),
    );
    for (const copy of [...this.topics.values()]) {
      const topic = free.get(copy.name);
      if (topic !== undefined && isSameTopic(copy, topic)) {
        copy.update(topic);
        continue;
      }
      if (!standings.has(copy.name)) note(`${copy.name}: the source no longer lists the topic. Its copy is kept.`);
      if (standings.get(copy.name)?.kind === "published") note(`${copy.name}: the topic has been published.`);
      else await this.#asOwner(copy, () => copy.checkpoint());
      await this.#close(copy);
    }

    const isDue = this.#clock.monotonicMs() >= this.#settingsDueMs;
    const settings = await source.settingsOf([...free.keys()].filter((name) => isDue || !this.topics.has(name)));
    if (isDue) this.#settingsDueMs = this.#clock.monotonicMs() + SETTINGS_MS;
    const problems = new Map<string, SourceProblem>();
    for (const [name, standing] of standings) {
      if (standing.kind === "refused") problems.set(name, new SourceProblem(standing.why, false));
    }
    await mapLimited([...settings], FILES_AT_ONCE, async ([name, found]) => {
      if (found instanceof SourceProblem) return void problems.set(name, found);
      if (this.topics.has(name)) return this.topics.get(name)!.configure(found);
      try {
        this.topics.set(name, await TopicCopy.open(this.options, free.get(name)!, found, { yields: this.#yields }));
      } catch (error) {
        if (!(error instanceof ImportError || error instanceof FencedError)) throw error;
        problems.set(name, error instanceof ImportError ? new SourceProblem(error.message, false) : takenOver(name));
      }
    });
    this.#problems.clear();
    for (const [name, problem] of problems) this.#problems.set(name, problem);
  }

  async #write({ hasGrown }: { readonly hasGrown: boolean }): Promise<void> {
    const unflushed = this.partitions.filter(({ log }) => log.hasUnflushed);
    await mapLimited(unflushed, FILES_AT_ONCE, async ({ topic, log }) => {
      const copy = this.topics.get(topic);
      if (copy !== undefined) await this.#asOwner(copy, () => log.flush());
    });
    const isFull = hasGrown && await this.#isFull();
    if (isFull || this.#clock.monotonicMs() >= this.#checkpointDueMs) await this.#checkpoint();
    if (!isFull) return;
    const folder = this.options.dataFolder;
    throw new ImportError(`the volume of ${folder} is nearly full, and brokers need the rest; make room or enlarge it`);
  }

  async #finishWriting(): Promise<void> {
    await this.#writing;
    await this.#checkpoint();
  }

  async #checkpoint(): Promise<void> {
    const startMs = this.#clock.monotonicMs();
    const changed = [...this.topics.values()].filter(({ hasChanged }) => hasChanged);
    await mapLimited(changed, FILES_AT_ONCE, (copy) => this.#asOwner(copy, () => copy.checkpoint()));
    const endMs = this.#clock.monotonicMs();
    this.#checkpointDueMs = endMs + Math.max(MIN_CHECKPOINT_MS, CHECKPOINT_PAUSE_FACTOR * (endMs - startMs));
  }

  async #isFull(): Promise<boolean> {
    const { freeBytes, totalBytes } = await this.options.disk.space(this.options.dataFolder);
    return totalBytes > 0 && freeBytes < keptFreeBytes(BrokerConfig.of(), totalBytes);
  }

  /** Runs `work` on a topic's files. If that fails because another import owns the topic now, gives the topic up. */
  async #asOwner(copy: TopicCopy, work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      const isFenced = await copy.fence.check().then(() => false, (reason) => reason instanceof FencedError);
      if (!isFenced) throw error;
      this.#problems.set(copy.name, takenOver(copy.name));
      await this.#close(copy);
    }
  }

  async #close(copy: TopicCopy): Promise<void> {
    this.topics.delete(copy.name);
    await copy.fence.release();
  }

  #problemsOf(partitions: readonly PartitionCopy[]): SourceProblem[] {
    return [...this.#problems.values(), ...partitions.flatMap(({ problem }) => problem ?? [])];
  }

  #bytesPerOffset(partition: PartitionCopy): number | undefined {
    const { log, sourceRange } = partition;
    if (log.last !== undefined) return log.bytes / Math.max(1, log.endOffset - log.startOffset);
    const size = this.options.sizes?.get(partitionKey(partition));
    return size && sourceRange ? size / Math.max(1, sourceRange.endOffset - sourceRange.startOffset) : undefined;
  }
}

function takenOver(topic: string): SourceProblem {
  return new SourceProblem(`${topic}: another import has taken the topic over`, false);
}
