/**
 * What a share group has in flight in one partition (KIP-932). Pure: no I/O and no clock. Times are monotonic ms.
 *
 *     available ─► acquired ─┬─► done                           accepted
 *         ▲                  ├─► rejected, exhausted ─► done    once its dead letter is written
 *         └──── delayed ◄────┘                                  released, or its lock has expired
 *
 * Invariants: the runs cover the offsets from the start to the end without a hole; the first run is not done; the start
 * never moves back.
 */

import { limitReached } from "../../base/client.ts";
import { ErrorCode, type Refusal, refuse } from "../../base/errors.ts";
import { AcknowledgeType } from "../../protocol/messages/share_fetch.ts";
import type { StoredShare } from "../../storage/log/share_store.ts";

/** The position of a state is its code on the volume. */
const STATES = ["available", "delayed", "done", "rejected", "exhausted", "acquired"] as const;
type State = (typeof STATES)[number];

/** The offsets from `first` up to, but without, `end`. */
export interface OffsetSpan {
  readonly first: number;
  readonly end: number;
}

/** Offsets that share all their state. */
export interface OffsetRun extends OffsetSpan {
  readonly state: State;
  readonly deliveryCount: number;
  /** Who holds the lock; otherwise empty. */
  readonly memberId: string;
  /** When the lock or the delay ends; otherwise Infinity. */
  readonly dueMs: number;
  /** The offsets that entered the window together with these. */
  readonly origin: OffsetSpan;
}

/** The settings of a group that decide about deliveries. */
export interface DeliveryRules {
  readonly lockMs: number;
  readonly deliveryLimit: number;
  readonly maxLocks: number;
  /** The delay before the second delivery, which doubles with each further one. 0 for none. */
  readonly backoffMs: number;
  readonly maxBackoffMs: number;
  /** Empty for none. */
  readonly deadLetterTopic: string;
}

/** What a member asks for. */
export interface AcquireRequest {
  readonly memberId: string;
  readonly maxRecords: number;
  /** Whether `maxRecords` also holds inside a batch. */
  readonly isStrict: boolean;
  /** Whether the response has no other records yet. */
  readonly isFirst: boolean;
  /** The preferred length of an acquired run. */
  readonly batchSize: number;
}

/** A range of the log, and its batches that may be delivered. Its other offsets are markers, aborted or gone. */
export interface FetchedRange extends OffsetSpan {
  readonly batches: readonly OffsetSpan[];
}

export interface Acknowledgement extends OffsetSpan {
  /** An {@link AcknowledgeType}. */
  readonly type: number;
}

/**
 * A fetch acquires at most this many records, even if that splits a batch. This bounds memory, since acknowledgements
 * could turn each record into a separate run.
 */
const MAX_ACQUIRED = 20_000;

const NOT_ACQUIRED = refuse(ErrorCode.INVALID_RECORD_STATE, "The member does not hold the lock of these records.");

export class ShareWindow {
  /** Whether what {@link stored} returns has changed in a way that is worth a write. */
  isDirty = false;
  #runs: OffsetRun[] = [];
  #startOffset: number;

  constructor(startOffset: number) {
    this.#startOffset = startOffset;
  }

  /** @param dueMsOf converts the wall-clock time at which a delay ends */
  static restored({ startOffset, runs }: StoredShare, dueMsOf: (wallMs: number) => number): ShareWindow {
    const window = new ShareWindow(startOffset);
    for (const { endOffset, state, deliveryCount, retryAtMs } of runs) {
      const dueMs = STATES[state] === "delayed" ? dueMsOf(retryAtMs) : Infinity;
      window.#runs.push({ ...unseen(window.endOffset, endOffset), state: STATES[state], deliveryCount, dueMs });
    }
    return window;
  }

  /** Locks end with their leader, so a delivery is stored only when it has ended. @param wallOffsetMs wall − monotonic */
  stored(groupId: string, wallOffsetMs: number): StoredShare {
    const runs = this.#runs.map(({ end, state, deliveryCount, dueMs }) => ({
      endOffset: end,
      state: STATES.indexOf(state === "acquired" ? "available" : state),
      deliveryCount: state === "acquired" ? deliveryCount - 1 : deliveryCount,
      retryAtMs: state === "delayed" ? Math.ceil(dueMs + wallOffsetMs) : 0,
    }));
    return { groupId, startOffset: this.#startOffset, runs };
  }

  get runs(): readonly OffsetRun[] {
    return this.#runs;
  }

  /** The group is done with all offsets below. */
  get startOffset(): number {
    return this.#startOffset;
  }

  /** No offset from here on has been delivered. */
  get endOffset(): number {
    return this.#runs.at(-1)?.end ?? this.#startOffset;
  }

  /** When {@link expire} is next due; Infinity for never. */
  get dueMs(): number {
    return this.#runs.reduce((earliest, { dueMs }) => Math.min(earliest, dueMs), Infinity);
  }

  /** Returns the number of offsets in a state. */
  count(state: State): number {
    return this.#runs.reduce((sum, run) => run.state === state ? sum + run.end - run.first : sum, 0);
  }

  /** Returns the part of the log that has the next `maxRecords` offsets to deliver; null if the window is full. */
  wanted(maxRecords: number, rules: DeliveryRules): OffsetSpan | null {
    let first = Infinity;
    let end = 0;
    let left = maxRecords;
    for (const run of this.#runs) {
      if (run.state !== "available") continue;
      if (left <= 0 || run.first > first + rules.maxLocks) return { first, end };
      first = Math.min(first, run.first);
      end = Math.min(run.end, run.first + left);
      left -= run.end - run.first;
    }
    const { endOffset } = this;
    const fresh = Math.min(left, this.#room(rules));
    if (fresh > 0 && endOffset <= first + rules.maxLocks) {
      return { first: Math.min(first, endOffset), end: endOffset + fresh };
    }
    return first === Infinity ? null : { first, end };
  }

  /** Locks records of a fetched range for a member, oldest first, and returns their runs. */
  acquire(fetched: FetchedRange, request: AcquireRequest, rules: DeliveryRules, nowMs: number): OffsetRun[] {
    if (fetched.first < this.endOffset) this.#skip(holesOf(fetched));
    const { spans, left } = this.#redeliveries(fetched, request, rules);
    const fresh = this.#extend(fetched, request, Math.min(left, this.#room(rules)));
    const acquired: OffsetRun[] = [];
    const { memberId } = request;
    const dueMs = nowMs + rules.lockMs;
    this.#rewrite([...spans, ...fresh], (run) => {
      const locked: OffsetRun = { ...run, state: "acquired", deliveryCount: run.deliveryCount + 1, memberId, dueMs };
      acquired.push(locked);
      return locked;
    });
    return acquired;
  }

  /** Applies all of a member's acknowledgements, which are ascending, or none. Offsets below the start are ignored. */
  acknowledge(memberId: string, all: readonly Acknowledgement[], rules: DeliveryRules, nowMs: number): Refusal | null {
    const refusal = this.#refusalOf(memberId, all);
    if (refusal !== null) return refusal;
    const renewals = all.filter(isRenewal);
    if (renewals.length > 0) this.#rewrite(renewals, (run) => ({ ...run, dueMs: nowMs + rules.lockMs }));
    this.#rewrite(all.filter((one) => !isRenewal(one)), (run, { type }) => {
      this.isDirty = true;
      if (type === AcknowledgeType.release) return released(run, rules, nowMs);
      return unlocked(run, type === AcknowledgeType.reject && rules.deadLetterTopic !== "" ? "rejected" : "done");
    });
    return null;
  }

  /** Releases all that a member holds. The deliveries count, or a record that crashes its consumer would never end. */
  release(memberId: string, rules: DeliveryRules, nowMs: number): void {
    this.#change(this.#runs.filter((run) => run.memberId === memberId), (run) => released(run, rules, nowMs));
  }

  /** Ends the locks and delays that are due. Returns the number of expired locks. */
  expire(rules: DeliveryRules, nowMs: number): number {
    const locked = this.count("acquired");
    this.#change(
      this.#runs.filter(({ dueMs }) => dueMs <= nowMs),
      (run) => run.state === "delayed" ? unlocked(run, "available") : released(run, rules, nowMs),
    );
    return locked - this.count("acquired");
  }

  /** Gives up the records that the log has dropped. Their locks and dead letters remain. */
  follow(logStartOffset: number): void {
    if (logStartOffset <= this.#startOffset) return;
    if (logStartOffset > this.endOffset) this.#runs.push(unseen(this.endOffset, logStartOffset));
    this.#skip([{ first: 0, end: logStartOffset }]);
  }

  /** Records that the dead letters of these offsets are durable. */
  archive(spans: readonly OffsetSpan[]): void {
    this.#change(spans, (run) => unlocked(run, "done"));
  }

  /**
   * Returns how many more offsets fit into the window. As in Kafka, the limit applies to the window's whole length.
   * With a redelivery backoff, finished offsets do not count, or one failing record would block all later records.
   */
  #room({ maxLocks, backoffMs }: DeliveryRules): number {
    return maxLocks - (this.endOffset - this.#startOffset) + (backoffMs > 0 ? this.count("done") : 0);
  }

  /** Chooses among the available runs. `left` is the number of new records that may go with them. */
  #redeliveries(
    fetched: OffsetSpan,
    { maxRecords, isStrict, isFirst }: AcquireRequest,
    { deliveryLimit }: DeliveryRules,
  ) {
    const spans: OffsetSpan[] = [];
    let left = maxRecords;
    const available = this.#runs.filter((run) =>
      run.state === "available" && run.end > fetched.first && run.first < fetched.end
    );
    for (const runs of Map.groupBy(available, ({ origin }) => origin).values()) {
      const goesAlone = runs.some((run) => isNearDeliveryLimit(run.deliveryCount, deliveryLimit));
      if (left <= 0 || (goesAlone && (!isFirst || spans.length > 0))) return { spans, left: 0 };
      let most = isStrict ? left : Infinity;
      let taken = 0;
      for (const run of runs) {
        most = Math.min(most, suspectLimit(run, deliveryLimit));
        if (taken >= most) break;
        const first = Math.max(run.first, fetched.first);
        const end = Math.min(run.end, fetched.end, first + most - taken);
        spans.push({ first, end });
        taken += end - first;
      }
      left = goesAlone ? 0 : left - taken;
    }
    return { spans, left };
  }

  /** Adds the batches with the next `wanted` records to the window, and returns what to deliver of them. */
  #extend(fetched: FetchedRange, { isStrict, batchSize }: AcquireRequest, wanted: number): OffsetSpan[] {
    const fresh: OffsetSpan[] = [];
    if (wanted <= 0 || this.endOffset < fetched.first) return fresh;
    let first = this.endOffset;
    let end = this.endOffset;
    let count = 0;
    const closeRun = (next: number) => {
      if (first < end) {
        this.#runs.push(unseen(first, end));
        fresh.push({ first, end: isStrict ? end - Math.max(0, count - wanted) : end });
      }
      if (end < next) {
        this.#runs.push(unlocked(unseen(end, next), "done"));
        this.isDirty = true;
      }
      first = end = Math.max(end, next);
    };
    for (const batch of fetched.batches) {
      if (batch.end <= end) continue;
      if (count >= wanted) break;
      if (batch.first > end || (!isStrict && end - first >= batchSize)) closeRun(batch.first);
      const taken = Math.min(batch.end - end, MAX_ACQUIRED - count);
      if (taken < batch.end - end) limitReached("the bound on records in a ShareFetch");
      end += taken;
      count += taken;
    }
    closeRun(count < wanted ? fetched.end : end);
    return fresh;
  }

  #refusalOf(memberId: string, all: readonly Acknowledgement[]): Refusal | null {
    const runs = this.#runs;
    let at = 0;
    let previousEnd = this.#startOffset;
    for (const { first, end, type } of all) {
      if (end <= this.#startOffset) continue;
      if (runs.length === 0 || Math.max(first, this.#startOffset) < previousEnd) return NOT_ACQUIRED;
      if (end > this.endOffset) return refuse(ErrorCode.INVALID_REQUEST, "These offsets have not been delivered.");
      while (runs[at].end <= first) at++;
      for (let next = at; next < runs.length && runs[next].first < end; next++) {
        if (runs[next].memberId !== memberId) return NOT_ACQUIRED;
      }
      // A renewed record stays acquired, so the next acknowledgement may name it again.
      if (type !== AcknowledgeType.renew) previousEnd = end;
    }
    return null;
  }

  /** Ends the waiting offsets among these, which have no record. */
  #skip(spans: readonly OffsetSpan[]): void {
    this.#change(spans, (run) => run.state === "available" || run.state === "delayed" ? unlocked(run, "done") : run);
  }

  /** Like {@link #rewrite}, for changes that are to be stored. */
  #change(spans: readonly OffsetSpan[], change: (run: OffsetRun) => OffsetRun): void {
    if (spans.length === 0) return;
    this.#rewrite(spans, (run) => {
      const changed = change(run);
      this.isDirty ||= changed !== run;
      return changed;
    });
  }

  /** Replaces each part of a run that lies in one of the ascending `spans`, and restores the invariants. */
  #rewrite<S extends OffsetSpan>(spans: readonly S[], change: (part: OffsetRun, span: S) => OffsetRun): void {
    const runs: OffsetRun[] = [];
    const add = (run: OffsetRun) => {
      const last = runs.at(-1);
      if (last === undefined && run.state === "done") this.#startOffset = run.end;
      else if (last !== undefined && isAlike(last, run)) runs[runs.length - 1] = { ...last, end: run.end };
      else runs.push(run);
    };
    let at = 0;
    for (const run of this.#runs) {
      for (let { first } = run; first < run.end;) {
        while (at < spans.length && spans[at].end <= first) at++;
        const span = spans.at(at);
        const isInside = span !== undefined && span.first <= first;
        const end = Math.min(run.end, isInside ? span.end : span?.first ?? Infinity);
        const part = first === run.first && end === run.end ? run : { ...run, first, end };
        add(isInside ? change(part, span) : part);
        first = end;
      }
    }
    this.#runs = runs;
  }
}

/** Returns whether a run waits for its dead letters to be written. */
export function awaitsDeadLetter({ state }: OffsetRun): boolean {
  return state === "rejected" || state === "exhausted";
}

/** Returns whether records have used up half of their attempts, and at least two. */
export function isNearDeliveryLimit(failedDeliveries: number, deliveryLimit: number): boolean {
  return failedDeliveries >= Math.max(2, deliveryLimit / 2);
}

function isRenewal({ type }: Acknowledgement): boolean {
  return type === AcknowledgeType.renew;
}

function unseen(first: number, end: number): OffsetRun {
  return { first, end, state: "available", deliveryCount: 0, memberId: "", dueMs: Infinity, origin: { first, end } };
}

function unlocked(run: OffsetRun, state: State, dueMs = Infinity): OffsetRun {
  return { ...run, state, memberId: "", dueMs };
}

function released(run: OffsetRun, rules: DeliveryRules, nowMs: number): OffsetRun {
  const { deliveryLimit, deadLetterTopic, backoffMs, maxBackoffMs } = rules;
  if (run.deliveryCount >= deliveryLimit) return unlocked(run, deadLetterTopic === "" ? "done" : "exhausted");
  const delayMs = Math.min(backoffMs * 2 ** (run.deliveryCount - 1), maxBackoffMs);
  return delayMs > 0 ? unlocked(run, "delayed", nowMs + delayMs) : unlocked(run, "available");
}

/**
 * Returns how many records may be delivered together with this run's first. From half of the attempts on, deliveries
 * halve, and the last has one record, so that a bad record does not take its neighbors along.
 */
function suspectLimit({ deliveryCount, origin }: OffsetRun, deliveryLimit: number): number {
  if (!isNearDeliveryLimit(deliveryCount, deliveryLimit)) return Infinity;
  const halvings = deliveryCount + 1 - Math.ceil(deliveryLimit / 2);
  return deliveryCount + 1 >= deliveryLimit ? 1 : Math.max(1, (origin.end - origin.first) >> halvings);
}

function isAlike(a: OffsetRun, b: OffsetRun): boolean {
  return a.state === b.state && (a.state === "done" ||
    (a.origin === b.origin && a.deliveryCount === b.deliveryCount && a.memberId === b.memberId && a.dueMs === b.dueMs));
}

function holesOf({ first, end, batches }: FetchedRange): OffsetSpan[] {
  const holes: OffsetSpan[] = [];
  for (const batch of [...batches, { first: end, end }]) {
    if (batch.first > first) holes.push({ first, end: batch.first });
    first = batch.end;
  }
  return holes;
}
