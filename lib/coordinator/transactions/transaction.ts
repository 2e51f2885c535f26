/**
 * The state of one transactional id: its producer, and the partitions and outcome of its transaction. Pure: no clock,
 * no I/O, no waiting. The coordinator saves the changes and writes the markers.
 *
 *     Empty ──add──▶ Ongoing ──end──▶ PrepareCommit ──complete──▶ CompleteCommit ──add──▶ Ongoing …
 *                       └──end, fence──▶ PrepareAbort ──complete──▶ CompleteAbort
 *
 * Invariants:
 * - once a transaction is prepared, its outcome never changes;
 * - the epoch of a producer id only increases; when epochs are exhausted, a new id starts at 0;
 * - only the current producer id and epoch can change the state. The previous epoch is recognised until another
 *   producer takes over, so that a retry gets the response that was lost (KIP-360, KIP-890).
 *
 * Both transaction protocols are supported. In protocol 2 (KIP-890) every commit or abort bumps the epoch, so that late
 * writes cannot become part of the next transaction. In protocol 1 the epoch stays until the next InitProducerId.
 */

import { ErrorCode, unreachable } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { MAX_PRODUCER_EPOCH } from "../../protocol/records/control.ts";

export const transactionStates = [
  "Empty",
  "Ongoing",
  "PrepareCommit",
  "PrepareAbort",
  "CompleteCommit",
  "CompleteAbort",
] as const;
export type TransactionState = (typeof transactionStates)[number];

/** Which protocol a producer speaks: `transaction.version` 0 and 1, or 2. */
export type TransactionProtocol = 1 | 2;

/** A producer id and epoch. */
export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

export const NO_PRODUCER: ProducerIdentity = { producerId: -1, producerEpoch: -1 };

export interface InitRequest {
  /** The producer's existing id and epoch (KIP-360); null for a new producer. */
  readonly expected: ProducerIdentity | null;
  readonly timeoutMs: number;
}

export interface EndRequest extends ProducerIdentity {
  readonly commits: boolean;
  readonly protocol: TransactionProtocol;
}

/** The result of a request. `needs-producer-id`: nothing changed; retry with a new producer id. */
export type TransitionOutcome =
  | { readonly kind: "refused"; readonly errorCode: ErrorCode }
  | { readonly kind: "unchanged" }
  | { readonly kind: "changed" }
  | { readonly kind: "needs-producer-id" };

const UNCHANGED: TransitionOutcome = { kind: "unchanged" };
const CHANGED: TransitionOutcome = { kind: "changed" };
const NEEDS_PRODUCER_ID: TransitionOutcome = { kind: "needs-producer-id" };

/** The maximum epoch is never given to a producer, so that its last transaction can still be ended. */
export const LAST_EPOCH = MAX_PRODUCER_EPOCH - 1;

/** The state machine of one transactional id. */
export class Transaction {
  state: TransactionState = "Empty";
  producerId = -1;
  producerEpoch = -1;
  /** The previous id, if its epochs were exhausted; −1 otherwise. */
  previousProducerId = -1;
  /** The producer's id once the prepared transaction completes; −1 if it keeps the current one. */
  nextProducerId = -1;
  /** The previous epoch, if it belonged to the current producer; −1 otherwise. */
  lastProducerEpoch = -1;
  timeoutMs = 0;
  /** Wall-clock ms; −1 if no transaction has started since the producer initialised. */
  startedAtMs = -1;
  /** Wall-clock ms of the last change. */
  updatedAtMs = 0;
  /** Whether the last commit or abort bumped the epoch. */
  endBumpedEpoch = false;
  /** How often markers of this id had to be sent again. Never decreases. */
  markerRetries = 0;
  readonly partitions = new Map<string, Set<number>>();
  /** The ID that each topic had when it joined the transaction, if the coordinator knew the topic. */
  readonly topicIds = new Map<string, string>();

  constructor(readonly transactionalId: string) {}

  /** Whether the outcome is decided but the transaction is not yet complete. */
  get isPrepared(): boolean {
    return this.state === "PrepareCommit" || this.state === "PrepareAbort";
  }

  /** Whether no transaction is ongoing or prepared. */
  get isIdle(): boolean {
    return this.state !== "Ongoing" && !this.isPrepared;
  }

  /** The producer id and epoch that apply once any prepared transaction completes. */
  get identity(): ProducerIdentity {
    if (this.nextProducerId >= 0) return { producerId: this.nextProducerId, producerEpoch: 0 };
    return { producerId: this.producerId, producerEpoch: this.producerEpoch };
  }

  /** Returns the partitions in the transaction. */
  participants(): TopicPartition[] {
    const participants: TopicPartition[] = [];
    for (const [topic, indexes] of this.partitions) {
      for (const partition of indexes) participants.push({ topic, partition });
    }
    return participants;
  }

  /**
   * Handles InitProducerId: makes the caller the only producer. Fails with CONCURRENT_TRANSACTIONS if a transaction
   * must end first. The coordinator must abort an ongoing one with {@link fence} if {@link mayInit} is true.
   * @param freshId a new producer id, or null until one is needed
   */
  init(request: InitRequest, freshId: number | null, nowMs: number): TransitionOutcome {
    if (!this.isPrepared && !this.mayInit(request)) return refused(ErrorCode.PRODUCER_FENCED);
    if (!this.isIdle) return refused(ErrorCode.CONCURRENT_TRANSACTIONS);
    const { expected, timeoutMs } = request;
    // After a lost response or an abort by the coordinator, the epoch has already been bumped.
    const outcome = expected !== null && this.#isLast(expected) ? this.#leaveMaxEpoch(freshId) : this.#bump(freshId);
    if (outcome === NEEDS_PRODUCER_ID) return outcome;
    if (expected === null) this.lastProducerEpoch = -1;
    this.state = "Empty";
    this.timeoutMs = timeoutMs;
    this.startedAtMs = -1;
    this.updatedAtMs = nowMs;
    return CHANGED;
  }

  /** Whether the producer may initialise: a new one always, an existing one unless it has been superseded. */
  mayInit({ expected }: InitRequest): boolean {
    if (expected === null || this.producerId < 0) return true;
    if (this.#isPresent(expected)) return true;
    return this.state !== "Ongoing" && this.#isLast(expected);
  }

  /**
   * Adds partitions, starting a transaction if none is ongoing. Serves AddPartitionsToTxn, AddOffsetsToTxn and the
   * implicit adds of protocol 2.
   */
  add(producer: ProducerIdentity, participants: readonly TopicPartition[], nowMs: number): TransitionOutcome {
    if (this.isPrepared) return refused(ErrorCode.CONCURRENT_TRANSACTIONS);
    const refusal = this.#refusalFor(producer);
    if (refusal !== ErrorCode.NONE) return refused(refusal);
    if (this.#isOngoingIn(participants)) return UNCHANGED;
    if (this.state !== "Ongoing") {
      this.state = "Ongoing";
      this.startedAtMs = nowMs;
    }
    for (const { topic, partition } of participants) {
      const indexes = this.partitions.get(topic);
      if (indexes === undefined) this.partitions.set(topic, new Set([partition]));
      else indexes.add(partition);
    }
    this.updatedAtMs = nowMs;
    return CHANGED;
  }

  /** Returns NONE if the producer may write to these partitions; TRANSACTION_ABORTABLE if one was never added. */
  verify(producer: ProducerIdentity, participants: readonly TopicPartition[]): ErrorCode {
    const refusal = this.#refusalFor(producer);
    if (refusal !== ErrorCode.NONE) return refusal;
    if (this.isPrepared) return ErrorCode.CONCURRENT_TRANSACTIONS;
    return this.#isOngoingIn(participants) ? ErrorCode.NONE : ErrorCode.TRANSACTION_ABORTABLE;
  }

  /**
   * Handles EndTxn. A retry after completion is `unchanged`. Requesting the opposite outcome, or ending when there is
   * no transaction, is refused. In protocol 2, an abort without a transaction succeeds and bumps the epoch.
   * @param freshId a new producer id, or null until one is needed
   */
  end(request: EndRequest, freshId: number | null, nowMs: number): TransitionOutcome {
    const { commits, protocol } = request;
    const isRepeat = protocol === 2 && this.#isLast(request);
    if (protocol === 1 || !(isRepeat || this.isPrepared)) {
      const refusal = this.#refusalFor(request);
      if (refusal !== ErrorCode.NONE) return refused(refusal);
    }
    switch (this.state) {
      case "Ongoing":
        return isRepeat ? refused(ErrorCode.PRODUCER_FENCED) : this.#prepare(request, freshId, nowMs);
      case "PrepareCommit":
      case "PrepareAbort":
        return refused(ErrorCode.CONCURRENT_TRANSACTIONS);
      case "CompleteCommit":
      case "CompleteAbort": {
        const isSame = commits === (this.state === "CompleteCommit");
        // The coordinator has aborted it, as after a timeout. Clients cannot recover from INVALID_TXN_STATE.
        if (isRepeat && commits && !isSame) return refused(ErrorCode.PRODUCER_FENCED);
        if (protocol === 1 || isRepeat) {
          return isSame ? this.#leaveMaxEpoch(freshId) : refused(ErrorCode.INVALID_TXN_STATE);
        }
        return commits ? refused(ErrorCode.INVALID_TXN_STATE) : this.#abortNothing(freshId, nowMs);
      }
      case "Empty":
        if (isRepeat) return refused(ErrorCode.PRODUCER_FENCED);
        if (commits || protocol === 1) return refused(ErrorCode.INVALID_TXN_STATE);
        return this.#abortNothing(freshId, nowMs);
      default:
        return unreachable(this.state);
    }
  }

  /**
   * Aborts the ongoing transaction and fences its producer by bumping the epoch. Until another producer initialises, it
   * may recover with InitProducerId or, in protocol 2, with an abort (KIP-588).
   */
  fence(nowMs: number): void {
    this.lastProducerEpoch = this.producerEpoch;
    this.producerEpoch++;
    this.endBumpedEpoch = true;
    this.state = "PrepareAbort";
    this.updatedAtMs = nowMs;
  }

  /** Removes partitions that have their marker. */
  remove(participants: readonly TopicPartition[]): void {
    for (const { topic, partition } of participants) {
      const indexes = this.partitions.get(topic);
      indexes?.delete(partition);
      if (indexes?.size === 0) this.partitions.delete(topic);
    }
  }

  /** Completes the prepared transaction after all markers are written. */
  complete(nowMs: number): void {
    this.state = this.state === "PrepareCommit" ? "CompleteCommit" : "CompleteAbort";
    if (this.nextProducerId >= 0) this.#changeId(this.nextProducerId);
    this.partitions.clear();
    this.topicIds.clear();
    this.updatedAtMs = nowMs;
  }

  #prepare({ commits, protocol }: EndRequest, freshId: number | null, nowMs: number): TransitionOutcome {
    if (protocol === 2) {
      if (this.producerEpoch >= LAST_EPOCH) {
        if (freshId === null) return NEEDS_PRODUCER_ID;
        this.nextProducerId = freshId;
      }
      this.lastProducerEpoch = this.producerEpoch;
      this.producerEpoch++;
    }
    this.endBumpedEpoch = protocol === 2;
    this.state = commits ? "PrepareCommit" : "PrepareAbort";
    this.updatedAtMs = nowMs;
    return CHANGED;
  }

  #abortNothing(freshId: number | null, nowMs: number): TransitionOutcome {
    if (this.#bump(freshId) === NEEDS_PRODUCER_ID) return NEEDS_PRODUCER_ID;
    this.state = "CompleteAbort";
    this.startedAtMs = nowMs;
    this.updatedAtMs = nowMs;
    return CHANGED;
  }

  /** Moves to the next epoch that a producer may use, under a new id if there is none. */
  #bump(freshId: number | null): TransitionOutcome {
    const { producerId, producerEpoch } = this;
    if (producerId >= 0 && producerEpoch < LAST_EPOCH) this.producerEpoch++;
    else if (freshId === null) return NEEDS_PRODUCER_ID;
    else this.#changeId(freshId);
    this.lastProducerEpoch = producerEpoch;
    return CHANGED;
  }

  /** Changes the id if {@link fence} has reached the epoch that only markers may have. */
  #leaveMaxEpoch(freshId: number | null): TransitionOutcome {
    if (this.producerEpoch <= LAST_EPOCH) return UNCHANGED;
    if (freshId === null) return NEEDS_PRODUCER_ID;
    this.#changeId(freshId);
    return CHANGED;
  }

  #changeId(producerId: number): void {
    this.previousProducerId = this.producerId;
    this.producerId = producerId;
    this.producerEpoch = 0;
    this.nextProducerId = -1;
  }

  #refusalFor({ producerId, producerEpoch }: ProducerIdentity): ErrorCode {
    if (producerId !== this.producerId) {
      // The new producer id is valid only once the prepared transaction completes.
      const isNext = producerId === this.nextProducerId && producerId >= 0 && producerEpoch === 0;
      return isNext ? ErrorCode.CONCURRENT_TRANSACTIONS : ErrorCode.INVALID_PRODUCER_ID_MAPPING;
    }
    return producerEpoch === this.producerEpoch && producerEpoch <= LAST_EPOCH
      ? ErrorCode.NONE
      : ErrorCode.PRODUCER_FENCED;
  }

  #isPresent({ producerId, producerEpoch }: ProducerIdentity): boolean {
    return producerId === this.producerId && producerEpoch === this.producerEpoch;
  }

  /** Whether this is the current producer's identity from before its last epoch bump or id change. */
  #isLast({ producerId, producerEpoch }: ProducerIdentity): boolean {
    if (producerEpoch < 0 || producerEpoch !== this.lastProducerEpoch) return false;
    return producerId === this.producerId
      ? producerEpoch + 1 === this.producerEpoch
      : producerId === this.previousProducerId && producerEpoch >= LAST_EPOCH && this.producerEpoch === 0;
  }

  #isOngoingIn(participants: readonly TopicPartition[]): boolean {
    return this.state === "Ongoing" &&
      participants.every(({ topic, partition }) => this.partitions.get(topic)?.has(partition) === true);
  }
}

function refused(errorCode: ErrorCode): TransitionOutcome {
  return { kind: "refused", errorCode };
}
