/**
 * The entry point for transaction requests. Holds the transactions, saves each change before responding, writes end
 * markers, and aborts transactions that time out.
 *
 * Invariants:
 * - no change is acknowledged before it is durable; the journal has changes in the order they were applied in memory;
 * - a transaction may write to a partition only once the partition's addition is durable;
 * - markers are written only once the decision is durable. The transaction completes only when they are durable in
 *   every partition. After a crash they are sent again; a second marker ends nothing;
 * - each attempt to send markers has a higher coordinator epoch than all earlier ones: the shard's epoch plus the id's
 *   retries. So a marker that was given up on is refused if it arrives during the producer's next transaction;
 * - a deleted topic stays in a transaction, since its name may belong to a new topic by now. A spare marker ends nothing;
 * - requests fail with COORDINATOR_LOAD_IN_PROGRESS during loading, and with COORDINATOR_NOT_AVAILABLE once the journal
 *   has failed.
 *
 * The completed state need not be durable before the response: a coordinator that loads the prepared state writes the
 * markers again. So the completion is saved only after a pause, unless the producer's next transaction has replaced it
 * by then. That transaction would otherwise wait for the completion's sync, and then for its own.
 */

import { Backoff } from "../../base/async/retry.ts";
import { currentClient, NO_CLIENT, runAsClient } from "../../base/client.ts";
import { type Clock, finishesWithin, inheritedAgeMs, repeat, sleep, soonThen, type Timer } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { MemoryPool } from "../../base/memory_budget.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { partitionKey } from "../../partition_state.ts";
import { MalformedFrame } from "../../protocol/malformed_frame.ts";
import type { SentMarker } from "../../protocol/records/control.ts";
import { Journal, type JournalEntry, type JournalOptions } from "../../storage/journal/journal.ts";
import { StateMemory } from "../state_memory.ts";
import { IdleIds } from "./idle_ids.ts";
import {
  type EndRequest,
  type InitRequest,
  NO_PRODUCER,
  type ProducerIdentity,
  Transaction,
  type TransitionOutcome,
} from "./transaction.ts";
import { readTransaction, transactionEntry, transactionKey, transactionRemoval } from "./transaction_store.ts";

/** Transaction settings, read on every use. */
export interface TransactionSettings {
  readonly maxTimeoutMs: number;
  /** Maximum interval between checks for timed-out transactions. */
  readonly timeoutIntervalMs: number;
  readonly idExpirationMs: number;
  readonly idExpiryIntervalMs: number;
}

/** The broker services that the coordinator needs. */
export interface TransactionEnvironment {
  /** Returns a producer id that was never used, or null if none is available now. */
  newProducerId(): Promise<number | null>;
  /**
   * Writes the end marker to these partitions. Resolves with one code per partition: NONE if the marker is
   * durable or the partition no longer exists. The coordinator retries on any other code.
   * @param topicIds see {@link Transaction.topicIds}
   */
  writeMarkers(
    participants: readonly TopicPartition[],
    marker: SentMarker,
    topicIds: ReadonlyMap<string, string>,
  ): Promise<ErrorCode[]>;
  /** Returns the ID of the topic that has this name now. */
  topicIdOf(topic: string): string | undefined;
  /** Returns whether the topic is being replaced. Producers that add it must retry. */
  isSealed(topic: string): boolean;
}

/** Selects the transactions that include a topic of some name. */
export interface TopicAbort {
  readonly topic: string;
  /** Transactions that the topic has joined under this ID continue. */
  readonly sparedTopicId: string;
}

export interface TransactionCoordinatorOptions {
  readonly journal: JournalOptions;
  /** Resolves when the journal's folder exists and is not otherwise in use in this process. */
  readonly ready?: Promise<void>;
  readonly clock: Clock;
  readonly memory?: MemoryPool | undefined;
  readonly environment: TransactionEnvironment;
  settings(): TransactionSettings;
  /** Called when the state cannot be loaded, an entry is invalid, or marker writes keep failing. */
  onProblem(problem: string, error: unknown): void;
}

/** A response with the producer's current id and epoch. */
export interface IdentityReply extends ProducerIdentity {
  readonly errorCode: ErrorCode;
}

interface TransactionEntry {
  readonly transaction: Transaction;
  /** The latest save, while it is in flight. Resolves with an error code and never rejects. */
  saving: Promise<ErrorCode> | null;
  /** Partitions whose addition is not yet durable. */
  readonly unsaved: Set<string>;
  /** Set while markers are being written. */
  finishing: Promise<void> | null;
  /** Set while the completion waits to be saved. */
  completing: Timer | null;
  /** When the ongoing transaction times out, in monotonic ms. */
  deadlineMs: number;
}

/** How long EndTxn and a stop wait for the markers. They then succeed anyway, because the outcome is final. */
const END_TIMEOUT_MS = 1000;
const COMPLETION_PAUSE_MS = 50;
const MARKER_BACKOFF = { minMs: 50, maxMs: 2000 };
/** Failing markers are reported after this many retries. A normal partition move finishes well before. */
const REPORTED_RETRIES = 4;
/** Minimum interval between checks for timed-out transactions. */
const MIN_CHECK_INTERVAL_MS = 20;
/** When memory is short, ids expire after this time, a few at once. */
const EARLY_EXPIRY_MS = 60 * 60 * 1000;
const EARLY_EXPIRY_COUNT = 256;
/** Approximate memory of a transactional id, of a topic in its transaction, and of a partition. */
const ID_BYTES = 1024;
const TOPIC_BYTES = 512;
const PARTITION_BYTES = 32;

/** The transaction coordinator of one shard. */
export class TransactionCoordinator {
  readonly #options: Omit<TransactionCoordinatorOptions, "journal">;
  readonly #coordinatorEpoch: number;
  /** The ids with a transaction or a save in flight. All others are in `#idle`. */
  readonly #entries = new Map<string, TransactionEntry>();
  readonly #idle: IdleIds;
  readonly #memory: StateMemory;
  readonly #stopping = new AbortController();
  #journal: Journal | null = null;
  #refusal: ErrorCode = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
  #timeoutTimer: Timer | null = null;
  #nextCheckMs = Infinity;
  #expiryTimer: Timer | null = null;
  /** Resolves when loading has finished or failed. */
  readonly loaded: Promise<void>;

  /** Starts loading the state. */
  constructor(options: TransactionCoordinatorOptions);
  /** Without a journal, rejects every request with NOT_COORDINATOR. */
  constructor(options: Omit<TransactionCoordinatorOptions, "journal">);
  constructor(options: Omit<TransactionCoordinatorOptions, "journal"> & Partial<TransactionCoordinatorOptions>) {
    this.#options = options;
    this.#memory = new StateMemory(options.memory);
    this.#idle = new IdleIds(this.#memory.pool);
    this.#coordinatorEpoch = options.journal?.epoch ?? -1;
    if (options.journal === undefined) this.#refusal = ErrorCode.NOT_COORDINATOR;
    this.loaded = options.journal === undefined ? Promise.resolve() : this.#load(options.journal);
  }

  /** NONE when requests are served. */
  get availability(): ErrorCode {
    if (this.#refusal !== ErrorCode.NONE) return this.#refusal;
    return this.#journal?.failure == null ? ErrorCode.NONE : ErrorCode.COORDINATOR_NOT_AVAILABLE;
  }

  /** Null unless requests are served. */
  get journal(): Journal | null {
    return this.availability === ErrorCode.NONE ? this.#journal : null;
  }

  /** Flushes changes and stops serving. The shard's next owner completes any prepared transactions. */
  async stop(): Promise<void> {
    await this.loaded;
    for (const entry of this.#entries.values()) if (entry.completing !== null) this.#save(entry);
    this.#refusal = ErrorCode.NOT_COORDINATOR;
    this.#stopping.abort();
    this.#memory.close();
    this.#memory.pool.reclaimers.delete(this.#reclaim);
    this.#idle.clear();
    this.#timeoutTimer?.cancel();
    this.#expiryTimer?.cancel();
    // A marker may wait for a hung partition. The next owner sends it again, under a higher epoch.
    const finishing = Promise.all(Array.from(this.#entries.values(), ({ finishing }) => finishing));
    await finishesWithin(this.#options.clock, END_TIMEOUT_MS, finishing);
    await this.#journal?.close();
  }

  /** Handles InitProducerId for a transactional id. */
  async init(transactionalId: string, request: InitRequest): Promise<IdentityReply> {
    const { maxTimeoutMs } = this.#options.settings();
    const isInvalid = request.timeoutMs <= 0 || request.timeoutMs > maxTimeoutMs;
    const refusal = isInvalid ? ErrorCode.INVALID_TRANSACTION_TIMEOUT : this.availability;
    if (refusal !== ErrorCode.NONE) return refusedIdentity(refusal);
    return await this.#withProducerId((freshId) => {
      let entry = this.#entryOf(transactionalId);
      if (entry === undefined) {
        if (!this.#memory.admits(entry, ID_BYTES)) return Promise.resolve(refusedIdentity(ErrorCode.POLICY_VIOLATION));
        if (freshId === null) return null;
        entry = newEntry(new Transaction(transactionalId));
      }
      const { transaction } = entry;
      if (transaction.state === "Ongoing" && transaction.mayInit(request)) this.#fence(entry);
      return this.#reply(entry, transaction.init(request, freshId, this.#options.clock.wallMs()));
    });
  }

  /**
   * Adds partitions to the producer's transaction, starting one if necessary. Resolves once that is durable; returns
   * synchronously if it already is.
   */
  add(
    transactionalId: string,
    producer: ProducerIdentity,
    participants: readonly TopicPartition[],
  ): ErrorCode | Promise<ErrorCode> {
    const entry = this.#entryOf(transactionalId);
    const refusal = this.#refusalFor(transactionalId, entry);
    if (refusal !== ErrorCode.NONE || entry === undefined) return refusal;
    const { clock, environment } = this.#options;
    if (participants.some(({ topic }) => environment.isSealed(topic))) return ErrorCode.CONCURRENT_TRANSACTIONS;
    const { transaction } = entry;
    const added = participants.filter(({ topic, partition }) => !transaction.partitions.get(topic)?.has(partition));
    if (!this.#memory.admits(entry, added.length * PARTITION_BYTES)) return ErrorCode.COORDINATOR_NOT_AVAILABLE;
    const wasOngoing = transaction.state === "Ongoing";
    const outcome = transaction.add(producer, participants, clock.wallMs());
    if (outcome.kind === "refused") return outcome.errorCode;
    if (outcome.kind === "unchanged") return entry.saving ?? ErrorCode.NONE;
    if (!wasOngoing) this.#setDeadline(entry, clock.monotonicMs() + transaction.timeoutMs);
    for (const { topic } of added) {
      const topicId = transaction.topicIds.get(topic) ?? environment.topicIdOf(topic);
      if (topicId !== undefined) transaction.topicIds.set(topic, topicId);
    }
    return this.#saveAdded(entry, participants);
  }

  /**
   * Aborts the selected transactions that are ongoing, as a timeout does. Resolves with NONE once that is durable, or with
   * CONCURRENT_TRANSACTIONS while a decided commit has yet to reach the topic.
   */
  async abortIn({ topic, sparedTopicId }: TopicAbort): Promise<ErrorCode> {
    if (this.availability !== ErrorCode.NONE) return this.availability;
    const selected = [...this.#entries.values()].filter(({ transaction }) =>
      transaction.partitions.has(topic) && transaction.topicIds.get(topic) !== sparedTopicId
    );
    for (const entry of selected) if (entry.transaction.state === "Ongoing") this.#fence(entry);
    if (selected.some(({ transaction }) => transaction.state === "PrepareCommit")) {
      return ErrorCode.CONCURRENT_TRANSACTIONS;
    }
    const saved = await Promise.all(selected.map(({ saving }) => saving ?? ErrorCode.NONE));
    return saved.find((errorCode) => errorCode !== ErrorCode.NONE) ?? ErrorCode.NONE;
  }

  /** Begins to abort a transaction that is ongoing, as a timeout does. */
  abort(transactionalId: string): void {
    const entry = this.#entries.get(transactionalId);
    if (this.availability === ErrorCode.NONE && entry?.transaction.state === "Ongoing") this.#fence(entry);
  }

  /** Returns NONE if the transaction may write to these partitions now, or else the error. */
  verify(transactionalId: string, producer: ProducerIdentity, participants: readonly TopicPartition[]): ErrorCode {
    const entry = this.#entryOf(transactionalId);
    const refusal = this.#refusalFor(transactionalId, entry);
    if (refusal !== ErrorCode.NONE || entry === undefined) return refusal;
    const verdict = entry.transaction.verify(producer, participants);
    if (verdict !== ErrorCode.NONE || entry.unsaved.size === 0) return verdict;
    return participants.some((participant) => entry.unsaved.has(partitionKey(participant)))
      ? ErrorCode.CONCURRENT_TRANSACTIONS
      : ErrorCode.NONE;
  }

  /**
   * Handles EndTxn. Resolves with the producer's next id and epoch once all markers are written, or at the latest
   * {@link END_TIMEOUT_MS} after the decision is durable.
   */
  end(transactionalId: string, request: EndRequest): Promise<IdentityReply> {
    return this.#withProducerId((freshId) => {
      const entry = this.#entryOf(transactionalId);
      const refusal = this.#refusalFor(transactionalId, entry);
      if (refusal !== ErrorCode.NONE || entry === undefined) return Promise.resolve(refusedIdentity(refusal));
      const { clock } = this.#options;
      const outcome = entry.transaction.end(request, freshId, clock.wallMs());
      const replying = this.#reply(entry, outcome);
      if (replying === null || outcome.kind !== "changed" || !entry.transaction.isPrepared) return replying;
      const finishing = this.#finish(entry);
      return replying.then(async (reply) => {
        await finishesWithin(clock, END_TIMEOUT_MS, finishing);
        return reply;
      });
    });
  }

  /** The number of transactional ids. */
  get size(): number {
    return this.#idle.size + this.#entries.size;
  }

  /** Yields the state of every transactional id. Call only while {@link availability} is NONE. */
  *list(): Iterable<Transaction> {
    // The caller may pause, while ids change between idle and busy.
    for (const id of [...this.#idle, ...this.#entries.keys()]) {
      const transaction = this.describe(id);
      if (transaction !== undefined) yield transaction;
    }
  }

  /** Returns the state of a transactional id, or undefined. Call only while {@link availability} is NONE. */
  describe(transactionalId: string): Transaction | undefined {
    return this.#entryOf(transactionalId)?.transaction;
  }

  /** Removes expired transactional ids. Resolves when that is durable or has failed. */
  async expire(): Promise<void> {
    if (this.availability !== ErrorCode.NONE) return;
    const untilMs = this.#options.clock.monotonicMs() - this.#options.settings().idExpirationMs;
    await this.#remove(this.#idle.clients().flatMap((client) => this.#idle.take(client, untilMs)));
  }

  readonly #reclaim = (client: string): boolean => {
    const ids = this.#idle.take(client, this.#options.clock.monotonicMs() - EARLY_EXPIRY_MS, EARLY_EXPIRY_COUNT);
    if (ids.length > 0) void this.#remove(ids);
    return ids.length > 0;
  };

  async #remove(ids: readonly string[]): Promise<void> {
    // A concurrent InitProducerId for such an id is appended after its tombstone.
    await this.#journal?.append(ids.values().map(transactionRemoval)).catch(() => {});
  }

  /** Returns the entry of an id. For an idle id that is a copy, which is kept only if it is saved. */
  #entryOf(id: string): TransactionEntry | undefined {
    const entry = this.#entries.get(id);
    if (entry !== undefined || this.#idle.clientOf(id) === undefined) return entry;
    return newEntry(readTransaction(this.#journal!.get(transactionKey(id))!)!);
  }

  #refusalFor(transactionalId: string, entry: TransactionEntry | undefined): ErrorCode {
    if (transactionalId === "") return ErrorCode.INVALID_REQUEST;
    if (this.availability !== ErrorCode.NONE) return this.availability;
    return entry === undefined ? ErrorCode.INVALID_PRODUCER_ID_MAPPING : ErrorCode.NONE;
  }

  /** Runs `attempt`. If it returns null, runs it again with a new producer id. */
  async #withProducerId(attempt: (freshId: number | null) => Promise<IdentityReply> | null): Promise<IdentityReply> {
    let replying = attempt(null);
    if (replying === null) {
      const freshId = await this.#options.environment.newProducerId();
      if (this.availability === ErrorCode.NONE) replying = attempt(freshId);
    }
    return await replying ?? refusedIdentity(this.availability || ErrorCode.COORDINATOR_NOT_AVAILABLE);
  }

  /**
   * Saves a change, and replies once the state that the reply rests on is durable. Returns null if the transition needs
   * a producer id.
   */
  #reply(entry: TransactionEntry, outcome: TransitionOutcome): Promise<IdentityReply> | null {
    if (outcome.kind === "needs-producer-id") return null;
    if (outcome.kind === "changed") this.#save(entry);
    const reply = outcome.kind === "refused"
      ? refusedIdentity(outcome.errorCode)
      : { errorCode: ErrorCode.NONE, ...entry.transaction.identity };
    return Promise.resolve(entry.saving).then((failure) => failure ? refusedIdentity(failure) : reply);
  }

  /** Keeps an entry as busy, and charges for its present size. */
  #keep(entry: TransactionEntry): void {
    const { transactionalId, partitions } = entry.transaction;
    const payer = this.#entries.has(transactionalId) ? undefined : this.#idle.clientOf(transactionalId);
    if (payer !== undefined) this.#idle.delete(transactionalId, payer);
    this.#entries.set(transactionalId, entry);
    const bytes = partitions.values().reduce((sum, { size }) => sum + TOPIC_BYTES + size * PARTITION_BYTES, ID_BYTES);
    this.#memory.set(entry, bytes + 3 * transactionalId.length);
  }

  #save(entry: TransactionEntry): void {
    entry.completing?.cancel();
    entry.completing = null;
    this.#keep(entry);
    if (this.#journal === null) return;
    const saving = this.#journal.append([transactionEntry(entry.transaction)]).then(
      () => ErrorCode.NONE,
      () => ErrorCode.COORDINATOR_NOT_AVAILABLE,
    );
    entry.saving = saving;
    const changedAtMs = this.#options.clock.monotonicMs();
    void saving.then((errorCode) => {
      if (entry.saving !== saving) return;
      entry.saving = null;
      const { isIdle, transactionalId } = entry.transaction;
      if (!isIdle || errorCode !== ErrorCode.NONE || this.#stopping.signal.aborted) return;
      this.#entries.delete(transactionalId);
      this.#memory.set(entry, 0);
      this.#idle.add(transactionalId, currentClient(), changedAtMs);
    });
  }

  async #saveAdded(entry: TransactionEntry, participants: readonly TopicPartition[]): Promise<ErrorCode> {
    const keys = participants.map(partitionKey);
    for (const key of keys) entry.unsaved.add(key);
    this.#save(entry);
    const errorCode = await entry.saving ?? ErrorCode.NONE;
    if (errorCode === ErrorCode.NONE) { for (const key of keys) entry.unsaved.delete(key); }
    return errorCode;
  }

  #fence(entry: TransactionEntry): void {
    entry.transaction.fence(this.#options.clock.wallMs());
    this.#save(entry);
    void this.#finish(entry);
  }

  #finish(entry: TransactionEntry): Promise<void> {
    entry.deadlineMs = Infinity;
    const finishing = this.#writeMarkers(entry).finally(() => {
      if (entry.finishing === finishing) entry.finishing = null;
    });
    return entry.finishing = finishing;
  }

  /** Writes the markers once the decision is durable, retrying until all succeed, and completes the transaction. */
  async #writeMarkers(entry: TransactionEntry): Promise<void> {
    const { clock, environment, onProblem } = this.#options;
    const { transaction } = entry;
    const { producerId, producerEpoch, transactionalId, endBumpedEpoch: bumpsEpoch, updatedAtMs: decidedMs } =
      transaction;
    const result = transaction.state === "PrepareCommit" ? "commit" : "abort";
    const backoff = new Backoff(MARKER_BACKOFF);
    for (;;) {
      if ((await entry.saving ?? ErrorCode.NONE) !== ErrorCode.NONE) return;
      const coordinatorEpoch = this.#coordinatorEpoch + transaction.markerRetries;
      const marker: SentMarker = { result, producerId, producerEpoch, coordinatorEpoch, bumpsEpoch, decidedMs };
      const participants = transaction.participants();
      const codes = participants.length === 0
        ? []
        : await environment.writeMarkers(participants, marker, transaction.topicIds);
      const problem = codes.find((code) => code !== ErrorCode.NONE);
      if (problem === undefined) break;
      if (backoff.failures === REPORTED_RETRIES && !this.#stopping.signal.aborted) {
        onProblem(`failed to write transaction markers for ${transactionalId}; retrying`, problem);
      }
      transaction.remove(participants.filter((_, at) => codes[at] === ErrorCode.NONE));
      try {
        await sleep(clock, backoff.nextMs(), this.#stopping.signal);
      } catch {
        return;
      }
      transaction.markerRetries++;
      this.#save(entry);
    }
    if (this.#journal?.failure != null) return;
    transaction.complete(clock.wallMs());
    if (this.#stopping.signal.aborted) this.#save(entry);
    else entry.completing = clock.schedule(COMPLETION_PAUSE_MS, () => this.#save(entry));
  }

  async #load(options: JournalOptions): Promise<void> {
    try {
      await this.#options.ready;
      const journal = await Journal.open(options);
      this.#restore(journal);
      this.#journal = journal;
      // Confirm the session before sending markers: if it has ended, a successor may have loaded a different state.
      await journal.append([]);
      this.#refusal = ErrorCode.NONE;
      for (const entry of this.#entries.values()) this.#resume(entry);
      this.#scheduleCheck();
      this.#memory.pool.reclaimers.add(this.#reclaim);
      const { clock, settings } = this.#options;
      this.#expiryTimer = repeat(clock, soonThen(() => settings().idExpiryIntervalMs), () => this.expire());
    } catch (error) {
      this.#refusal = ErrorCode.COORDINATOR_NOT_AVAILABLE;
      this.#options.onProblem("transaction coordinator unavailable: transaction state cannot be read", error);
      options.onFailure?.();
    }
  }

  #restore(journal: Journal): void {
    const { clock, settings } = this.#options;
    const { idExpirationMs } = settings();
    const idle: { id: string; ageMs: number }[] = [];
    for (const stored of journal.entries()) {
      const transaction = this.#read(stored);
      if (transaction === null) continue;
      const { transactionalId: id, updatedAtMs, isIdle } = transaction;
      if (isIdle) idle.push({ id, ageMs: inheritedAgeMs(clock, updatedAtMs, idExpirationMs) });
      else runAsClient(NO_CLIENT, () => this.#keep(newEntry(transaction)));
    }
    const nowMs = clock.monotonicMs();
    for (const { id, ageMs } of idle.sort((a, b) => b.ageMs - a.ageMs)) this.#idle.add(id, NO_CLIENT, nowMs - ageMs);
  }

  #read(entry: JournalEntry): Transaction | null {
    try {
      return readTransaction(entry);
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error;
      this.#options.onProblem("skipped an invalid entry in the transaction journal", error);
      return null;
    }
  }

  /** Resumes the timeouts and markers of the previous owner. */
  #resume(entry: TransactionEntry): void {
    const { transaction } = entry;
    const { clock } = this.#options;
    const { startedAtMs, timeoutMs } = transaction;
    const nowMs = clock.monotonicMs();
    if (transaction.isPrepared) void this.#finish(entry);
    else entry.deadlineMs = nowMs + timeoutMs - inheritedAgeMs(clock, startedAtMs, timeoutMs);
  }

  /** Sets the transaction's deadline and ensures that a timeout check runs then. */
  #setDeadline(entry: TransactionEntry, deadlineMs: number): void {
    entry.deadlineMs = deadlineMs;
    if (deadlineMs < this.#nextCheckMs) this.#scheduleCheck(deadlineMs);
  }

  #scheduleCheck(earliestMs = Infinity): void {
    const { clock, settings } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const { deadlineMs } of this.#entries.values()) earliestMs = Math.min(earliestMs, deadlineMs);
    const delayMs = Math.max(
      MIN_CHECK_INTERVAL_MS,
      Math.min(earliestMs - nowMs, settings().timeoutIntervalMs),
    );
    this.#timeoutTimer?.cancel();
    this.#nextCheckMs = nowMs + delayMs;
    this.#timeoutTimer = clock.schedule(Math.ceil(delayMs), () => {
      this.#abortTimedOut();
      if (this.#refusal === ErrorCode.NONE) this.#scheduleCheck();
    });
  }

  #abortTimedOut(): void {
    if (this.availability !== ErrorCode.NONE) return;
    const nowMs = this.#options.clock.monotonicMs();
    for (const entry of this.#entries.values()) {
      if (entry.deadlineMs <= nowMs && entry.transaction.state === "Ongoing") this.#fence(entry);
    }
  }
}

function newEntry(transaction: Transaction): TransactionEntry {
  return { transaction, saving: null, unsaved: new Set(), finishing: null, completing: null, deadlineMs: Infinity };
}

function refusedIdentity(errorCode: ErrorCode): IdentityReply {
  return { errorCode, ...NO_PRODUCER };
}
