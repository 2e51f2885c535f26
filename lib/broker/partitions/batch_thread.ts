/**
 * Work on the records inside batches: validation, recompression, conversion for old clients, search by time. A 100 KiB
 * batch may decompress to 128 MiB, which takes seconds. So anything larger than a usual batch runs on a helper thread,
 * one batch at a time, and clients take turns. A client whose queued batches exceed its memory limit
 * has to retry the further batches.
 *
 * Invariant: the result is the same on either thread.
 */

import { FairMutex } from "../../base/async/mutex.ts";
import { Thread } from "../../base/async/thread.ts";
import { currentClient } from "../../base/client.ts";
import type { Clock, Timer } from "../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { memoryBudget, MemoryPool } from "../../base/memory_budget.ts";
import { CloseConnection } from "../../network/server/handler.ts";
import { MAX_UNPACKED_BYTES } from "../../protocol/records/compression.ts";
import { payloadsOf } from "../../protocol/records/dead_letter.ts";
import { RecordsFault } from "../../protocol/records/fault.ts";
import { downConvert, type LegacyMagic } from "../../protocol/records/legacy.ts";
import { prepareBatch, type PrepareBatchParams } from "../../protocol/records/prepare_batch.ts";
import { summarizeRecords } from "../../protocol/records/summary.ts";
import { findByTime, type TimeQuery } from "../../protocol/records/time_lookup.ts";
import { type RecordPart, schemaIdsOf } from "../../registry/schema_ids.ts";
import { requireDescriptors } from "../../volume/disk/machine.ts";

/** Slightly more than the clients' default maximum batch size. */
const USUAL_BYTES = 1024 * 1024 + 64 * 1024;
/** A broker that accepts no larger batches handles them inline, because it cannot spare the thread's 40 MiB. */
const THREADLESS_BYTES = 6 * 1024 * 1024;
/** The thread is terminated after being idle this long. */
const IDLE_MS = 60_000;

/** The operations. Each takes the maximum decompressed size of a batch. */
const kinds = {
  prepare: (maxBytes: number, records: Uint8Array | null, prepareParams: PrepareBatchParams) =>
    prepareBatch(records, prepareParams, maxBytes),
  downConvert: (maxBytes: number, batch: Uint8Array, to: LegacyMagic, fromOffset: number) =>
    downConvert(batch, to, fromOffset, maxBytes),
  payloads: (maxBytes: number, batch: Uint8Array, offsets: readonly number[], limitBytes: number) =>
    payloadsOf(batch, offsets, limitBytes, maxBytes),
  summarize: (maxBytes: number, batch: Uint8Array) => summarizeRecords(batch, maxBytes),
  schemaIds: (maxBytes: number, batch: Uint8Array, part: RecordPart) => schemaIdsOf(batch, part, maxBytes),
  findByTime: (maxBytes: number, batch: Uint8Array, query: TimeQuery) => findByTime(batch, query, maxBytes),
};
type Kinds = typeof kinds;
type Kind = keyof Kinds;
type ParametersOf<K extends Kind> = Parameters<Kinds[K]> extends [number, ...infer Rest] ? Rest : never;
type OutcomeOf<K extends Kind> = ReturnType<Kinds[K]>;

/** A message to the thread. */
export interface BatchCall {
  readonly id: number;
  readonly kind: Kind;
  readonly parameters: readonly unknown[];
  /** See {@link BatchThread.maxProducedBytes}. */
  readonly maxProducedBytes: number;
}

/** A serialized result. A fault would otherwise lose its class between threads. */
type Sent = { readonly outcome: unknown } | { readonly fault: Pick<RecordsFault, "errorCode" | "message"> };

export interface BatchThreadOptions {
  /** The program's main module, see {@link Thread}. If null, everything runs on the calling thread. */
  readonly module: string | null;
  readonly clock: Clock;
  readonly memory?: MemoryPool;
  /** See {@link BatchThread.maxProducedBytes}. At most {@link MAX_UNPACKED_BYTES}. */
  readonly maxProducedBytes?: number;
}

/** The client has no room for another waiting batch. */
class BatchQueueFull extends KafkaError {
  constructor() {
    super(ErrorCode.REQUEST_TIMED_OUT, "too many large batches queued for decompression");
  }
}

/** Resolves like `work`, or to the result of `refuse` if the queue is full. */
export function unlessQueueFull<T, R>(work: Promise<T>, refuse: (error: KafkaError) => R): Promise<T | R> {
  return work.catch((error) => error instanceof BatchQueueFull ? refuse(error) : Promise.reject(error));
}

/** Runs batch operations inline, or on the helper thread for large batches. */
export class BatchThread {
  /** The size to which a new batch may decompress. */
  readonly maxProducedBytes: number;
  /** What reports call {@link maxProducedBytes}: the setting that raises the limit, if there is any. */
  readonly limitName: string;
  readonly #inlineBytes: number;
  readonly #thread: Thread<BatchCall, string> | null;
  readonly #clock: Clock;
  readonly #memory: MemoryPool;
  #waiting = 0;
  readonly #calls = new FairMutex();
  /** Number of calls to {@link close}. */
  #endings = 0;
  #idle: Timer | null = null;

  constructor(
    { module, clock, memory = memoryBudget().decompression, maxProducedBytes = MAX_UNPACKED_BYTES }: BatchThreadOptions,
  ) {
    this.maxProducedBytes = maxProducedBytes;
    const isReduced = maxProducedBytes < MAX_UNPACKED_BYTES;
    this.limitName = isReduced ? "buffer.memory.max.bytes" : "the bound on decompressed batches";
    this.#inlineBytes = this.maxProducedBytes <= THREADLESS_BYTES ? this.maxProducedBytes : USUAL_BYTES;
    const errorOf = (message: string) => new Error(`on the batches thread: ${message}`);
    this.#thread = module === null ? null : new Thread({ name: "batches", module, requireDescriptors, errorOf });
    this.#clock = clock;
    this.#memory = memory;
  }

  /**
   * Runs the operation synchronously for a batch of usual size. Otherwise queues it and returns a promise; `isWanted`
   * is checked when it reaches the front of the queue.
   * @throws {BatchQueueFull} (as a rejection)
   * @throws {CloseConnection} (as a rejection) if the result is no longer wanted
   */
  run<K extends Kind>(
    kind: K,
    parameters: ParametersOf<K>,
    isWanted: () => boolean = () => true,
  ): OutcomeOf<K> | Promise<OutcomeOf<K>> {
    const thread = this.#thread;
    const maxBytes = limitOf(kind, this.maxProducedBytes);
    if (thread === null || maxBytes <= this.#inlineBytes) return runInline(kind, maxBytes, parameters);
    const outcome = runInline(kind, this.#inlineBytes, parameters);
    return isTooLarge(outcome) ? this.#runOnThread(thread, kind, parameters, isWanted) : outcome;
  }

  /** Terminates the thread. Running and queued calls fail. */
  close(): void {
    this.#endings++;
    this.#idle?.cancel();
    this.#thread?.end();
  }

  async #runOnThread<K extends Kind>(
    thread: Thread<BatchCall, string>,
    kind: K,
    parameters: ParametersOf<K>,
    isWanted: () => boolean,
  ): Promise<OutcomeOf<K>> {
    const bytes = parameters.reduce((sum: number, one) => sum + (one instanceof Uint8Array ? one.length : 0), 0);
    const client = currentClient();
    if (this.#calls.isBusy(client) && !this.#memory.admits(client, bytes)) {
      throw new BatchQueueFull();
    }
    this.#memory.charge(client, bytes);
    this.#waiting++;
    this.#idle?.cancel();
    const endings = this.#endings;
    return await this.#calls.run(client, async () => {
      if (endings !== this.#endings) throw new Error("the batches thread was terminated");
      if (!isWanted()) throw new CloseConnection("request cancelled before its large batch was decompressed");
      // Posting a view would copy its whole buffer, which holds an entire frame.
      const compact = parameters.map((one) => one instanceof Uint8Array ? one.slice() : one);
      const { maxProducedBytes } = this;
      const sent = await thread.call((id) => ({ id, kind, parameters: compact, maxProducedBytes })) as Sent;
      if ("outcome" in sent) return sent.outcome as OutcomeOf<K>;
      return new RecordsFault(sent.fault.errorCode, sent.fault.message) as OutcomeOf<K>;
    }).finally(() => {
      this.#memory.charge(client, -bytes);
      if (--this.#waiting === 0) this.#idle = this.#clock.schedule(IDLE_MS, () => thread.end());
    });
  }
}

/** A stored batch keeps the full limit, so that what a larger broker has accepted does not count as damaged. */
function limitOf(kind: Kind, maxProducedBytes: number): number {
  return kind === "prepare" ? maxProducedBytes : MAX_UNPACKED_BYTES;
}

function runInline<K extends Kind>(kind: K, maxBytes: number, parameters: ParametersOf<K>): OutcomeOf<K> {
  const work = kinds[kind] as unknown as (maxBytes: number, ...parameters: ParametersOf<K>) => OutcomeOf<K>;
  return work(maxBytes, ...parameters);
}

function isTooLarge(outcome: object | null): boolean {
  return outcome !== null && "isTooLarge" in outcome && outcome.isTooLarge === true;
}

/** Executes a call in the thread. */
export function answerBatchCall({ kind, parameters, maxProducedBytes }: BatchCall): Sent {
  const outcome = runInline(kind, limitOf(kind, maxProducedBytes), parameters as ParametersOf<Kind>);
  if (!(outcome instanceof RecordsFault)) return { outcome };
  const { errorCode, message } = outcome;
  return { fault: { errorCode, message } };
}
