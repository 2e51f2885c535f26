/**
 * ShareFetch (1–2): applies a member's acknowledgements, then locks and returns the next records of its session's
 * partitions, waiting for them if asked to. The read overlaps with the sync of the acknowledgements.
 */

import { clientOf, limitReached } from "../../../base/client.ts";
import { sleep, yieldToEventLoop } from "../../../base/clock.ts";
import { ErrorCode, errorName, isRefusal, KafkaError, type Refusal, refuse } from "../../../base/errors.ts";
import { deferReply, type Reply, type RequestContext, withRelease } from "../../../network/server/handler.ts";
import {
  AcquireMode,
  shareFetchRequest,
  shareFetchResponse,
  ShareSessionEpoch,
} from "../../../protocol/messages/share_fetch.ts";
import type { InputOf, ValueOf } from "../../../protocol/schema.ts";
import { Access } from "../../../security/authorization/authorizer.ts";
import { partitionRefusal, type TopicIdPartition } from "../../shares/share_context.ts";
import { type Delivery, SharePartition } from "../../shares/share_partition.ts";
import { type SessionPartition, shareKey, type ShareSession } from "../../shares/share_sessions.ts";
import type { CheckingHandler } from "../shared/guard.ts";
import { MAX_REFUSED_IN_SESSION, maxResponseBytes, RecordsMemory } from "../shared/response_size.ts";
import type { Broker } from "../shared/served_broker.ts";
import { acknowledge, byTopic, type NamedPartition, namedPartitions, shareReadRefusal } from "./acknowledgements.ts";

type Request = ValueOf<typeof shareFetchRequest>;
type Response = InputOf<typeof shareFetchResponse>;

const NO_RECORDS: Uint8Array = new Uint8Array(0);
/** Clients repeat a failed fetch at once, so a response with nothing but lasting errors waits this long. */
const ERROR_WAIT_MS = 100;

export function shareFetchHandler(broker: Broker): CheckingHandler<Request, Response> {
  return {
    request: shareFetchRequest,
    response: shareFetchResponse,
    overloadError: ErrorCode.SHARE_SESSION_NOT_FOUND,
    largeReplies: true,
    async handle(request, context, access) {
      const named = namedPartitions(request);
      const acknowledged = named.some(({ batches }) => batches.length > 0) ? named : [];
      const problem = problemOf(request, acknowledged.length > 0);
      if (problem !== null) throw new KafkaError(ErrorCode.INVALID_REQUEST, problem);
      const session = await sessionOf(broker, request, context, named);
      const { saved } = await acknowledge(broker, request, context, access, acknowledged);
      const fetching = new ShareFetchOperation(broker, request, context, access, session);
      const isLast = request.shareSessionEpoch === ShareSessionEpoch.close;
      const fetched = isLast ? broker.shares.sessions.close(session) : request.isRenewAck || fetching.run();
      return deferReply(Promise.all([saved, fetched]).then(([refusals]) => fetching.reply(acknowledged, refusals)));
    },
  };
}

function problemOf(request: Request, acknowledges: boolean): string | null {
  const { shareSessionEpoch, isRenewAck, maxBytes, minBytes, maxRecords, maxWaitMs, shareAcquireMode: mode } = request;
  if (acknowledges && shareSessionEpoch === ShareSessionEpoch.open) return "A new session has nothing to acknowledge.";
  if (isRenewAck && (maxBytes || minBytes || maxRecords || maxWaitMs)) {
    return "A request that renews locks cannot also fetch records.";
  }
  return mode === AcquireMode.batchOptimized || mode === AcquireMode.recordLimit ? null : "Unknown acquire mode.";
}

async function sessionOf(
  { shares: { sessions }, clock }: Broker,
  { groupId, memberId, shareSessionEpoch: epoch, forgottenTopicsData, maxWaitMs }: Request,
  { signal }: RequestContext,
  named: readonly NamedPartition[],
): Promise<ShareSession> {
  const forgotten = forgottenTopicsData.flatMap(({ topicId, partitions }) =>
    partitions.map((partition) => ({ topicId, partition }))
  );
  try {
    const isNew = epoch === ShareSessionEpoch.open;
    const session = isNew ? sessions.open(groupId!, memberId!, signal) : sessions.resume(groupId!, memberId!, epoch);
    if (epoch !== ShareSessionEpoch.close) sessions.update(session, named, isNew ? [] : forgotten);
    return session;
  } catch (error) {
    const isFull = error instanceof KafkaError && error.code === ErrorCode.SHARE_SESSION_LIMIT_REACHED;
    if (isFull) await sleep(clock, maxWaitMs, signal).catch(() => {});
    throw error;
  }
}

/** The fetch of one request. */
class ShareFetchOperation {
  /** Null for a partition without records. */
  readonly #outcomes = new Map<SessionPartition, Delivery | Refusal | null>();
  #bytes = 0;

  constructor(
    private readonly broker: Broker,
    private readonly request: Request,
    private readonly context: RequestContext,
    private readonly access: Access,
    private readonly session: ShareSession,
  ) {}

  /** Resolves when records are locked, a partition has moved, or the wait is over. */
  async run(): Promise<void> {
    const { broker: { clock }, request: { maxWaitMs, maxRecords, maxBytes } } = this;
    const deadlineMs = clock.monotonicMs() + (maxRecords > 0 && maxBytes > 0 ? this.#waitMs() : 0);
    for (;;) {
      const open = await this.#open();
      const shares = open.map(({ share }) => share!);
      const hasMoved = this.#refusals().some(({ errorCode }) => errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER);
      const isDue = hasMoved || clock.monotonicMs() >= deadlineMs;
      if (isDue || this.#isReady(shares)) await this.#acquire(open);
      for (const share of shares) share.wake();
      if (isDue || this.#bytes > 0 || !this.#isWanted()) return;
      const healthy = open.filter((one) => this.#outcomes.get(one) === null).map(({ share }) => share!);
      if (healthy.length === 0) return await this.#wait([], Math.min(maxWaitMs, ERROR_WAIT_MS));
      // A read may have skipped only aborted records, and the next must not follow without a pause.
      if (this.#shouldWake(healthy)) await yieldToEventLoop();
      else await this.#wait(healthy, deadlineMs - clock.monotonicMs());
    }
  }

  /** Returns the response, given the outcomes of the acknowledgements. */
  reply(acknowledged: readonly TopicIdPartition[], refusals: readonly (Refusal | null)[]): Reply<Response> {
    const { broker, context } = this;
    const parts = new Map(acknowledged.map((one, at) => [shareKey(one), emptyPart(one, refusals[at])]));
    const deliveries: Delivery[] = [];
    for (const [one, outcome] of this.#outcomes) {
      if (outcome === null && one.isReported) continue;
      const part = parts.get(shareKey(one)) ?? emptyPart(one, null);
      parts.set(shareKey(one), part);
      one.isReported = outcome === null || !isRefusal(outcome);
      if (outcome === null) continue;
      if (isRefusal(outcome)) {
        part.errorCode = outcome.errorCode;
        part.errorMessage = outcome.message;
      } else {
        deliveries.push(outcome);
        part.records = outcome.records;
        part.acquiredRecords = outcome.runs.map(({ first, end, deliveryCount }) => ({
          firstOffset: first,
          lastOffset: end - 1,
          deliveryCount,
        }));
      }
      const topic = broker.topics.readable.getById(one.topicId);
      if (!topic || !one.share) continue;
      broker.traffic.of(topic.name).fetched(part.partition, part.errorCode, part.records.length);
      broker.clients.used(context, topic.name, 0, part.records.length);
    }
    context.throttle(broker.quotas.delivered(context, this.#bytes));
    const acquisitionLockTimeoutMs = broker.shares.rulesOf(this.request.groupId!).lockMs;
    return withRelease(
      { ...byTopic(broker, context, [...parts.values()]), acquisitionLockTimeoutMs },
      () => deliveries.forEach(({ release }) => release()),
    );
  }

  /**
   * Returns the long-poll timeout. A member that prefetches, as franz-go does, cannot acknowledge while its fetch
   * waits, and its locks would keep the window full for all members. So the wait is capped at the age of the member's
   * oldest lock, which doubles with each request.
   */
  #waitMs(): number {
    const { memberId, partitions } = this.session;
    return partitions.values().reduce(
      (ms, { share }) => Math.min(ms, share?.heldMs(memberId) ?? ms),
      this.request.maxWaitMs,
    );
  }

  /** Returns the partitions that can be read. */
  async #open(): Promise<SessionPartition[]> {
    const { broker, access, request: { groupId } } = this;
    const all = [...this.session.partitions.values()];
    const opening: Promise<unknown>[] = [];
    for (const one of all) {
      const refusal = shareReadRefusal(broker, access, one);
      this.#outcomes.set(one, refusal);
      if (refusal !== null) continue;
      opening.push(
        broker.shares.open(groupId!, one).then(
          (share) => one.share = share,
          (error) => this.#failed(one, partitionRefusal(error)),
        ),
      );
    }
    if (all.length - opening.length > MAX_REFUSED_IN_SESSION) {
      limitReached("the bound on unknown partitions in a session");
      void broker.shares.sessions.close(this.session);
    }
    if (await this.context.connectionState.waits.until(Promise.all(opening)) === null) return [];
    return all.filter((one) => this.#outcomes.get(one) === null);
  }

  /** During a handover, waits until the response can name the new leader. */
  async #failed(one: SessionPartition, refusal: Refusal): Promise<void> {
    this.#outcomes.set(one, refusal);
    const topic = refusal.errorCode === ErrorCode.NOT_LEADER_OR_FOLLOWER &&
      this.broker.topics.readable.getById(one.topicId);
    if (topic) await this.broker.handovers.settled(topic.name, one.partition);
  }

  async #acquire(open: readonly SessionPartition[]): Promise<void> {
    const { broker, context, request: { batchSize, shareAcquireMode }, session: { memberId, partitions } } = this;
    const isStrict = shareAcquireMode === AcquireMode.recordLimit;
    const isWanted = () => this.#isWanted();
    // Records are locked as they are read, so the wait for memory comes before their size is known.
    const allowedBytes = open.reduce(
      (most, { topicId }) => Math.max(most, broker.topics.getById(topicId)?.settings["max.message.bytes"] ?? 0),
      0,
    );
    const pool = broker.memory.responses;
    // Topics often allow far larger batches than they have.
    const batchBytes = Math.min(allowedBytes, Math.floor(pool.limitBytes / 16));
    if (batchBytes > pool.roomFor(clientOf(context)) / 2) {
      using memory = new RecordsMemory(broker, context, batchBytes);
      if (await memory.wait === false) return;
    }
    const limit = maxResponseBytes(broker, context, this.request.maxBytes);
    let { maxRecords } = this.request;
    for (const one of open) {
      if (maxRecords <= 0 || this.#bytes >= limit) return;
      const maxBytes = limit - this.#bytes;
      const isFirst = this.#bytes === 0;
      const outcome = await one.share!.acquire({
        memberId,
        maxRecords,
        isStrict,
        batchSize,
        maxBytes,
        isFirst,
        isWanted,
      });
      if (typeof outcome === "number") this.#outcomes.set(one, refuse(outcome, errorName(outcome)));
      else if (outcome !== null) {
        this.#outcomes.set(one, outcome);
        this.#bytes += outcome.records.length;
        for (const { first, end } of outcome.runs) maxRecords -= end - first;
        // The partition goes to the back, so that none starves.
        if (partitions.delete(shareKey(one))) partitions.set(shareKey(one), one);
        if (outcome.isNearDeliveryLimit) return;
      }
    }
  }

  #wait(shares: readonly SharePartition[], timeoutMs: number): Promise<void> {
    const { broker: { clock }, context: { signal } } = this;
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel();
        signal.removeEventListener("abort", end);
        for (const { waiters } of shares) waiters.delete(waiter);
        resolve();
        return true;
      };
      const waiter = { offer: () => this.#shouldWake(shares) && end() };
      const timer = clock.schedule(Math.ceil(timeoutMs), end);
      signal.addEventListener("abort", end);
      for (const { waiters } of shares) waiters.add(waiter);
    });
  }

  #shouldWake(shares: readonly SharePartition[]): boolean {
    return shares.some(({ isClosed }) => isClosed) || this.#isReady(shares);
  }

  #isReady(shares: readonly SharePartition[]): boolean {
    let missing = Math.max(1, Math.min(this.request.minBytes, this.request.maxBytes));
    return shares.some(({ readyBytes }) => (missing -= readyBytes) <= 0);
  }

  #isWanted(): boolean {
    return !this.context.signal.aborted && this.broker.shares.sessions.isOpen(this.session);
  }

  #refusals(): Refusal[] {
    return [...this.#outcomes.values()].filter((outcome) => outcome !== null && isRefusal(outcome));
  }
}

function emptyPart({ topicId, partition }: TopicIdPartition, acknowledgement: Refusal | null) {
  return {
    topicId,
    partition,
    errorCode: ErrorCode.NONE as ErrorCode,
    errorMessage: null as string | null,
    acknowledgeErrorCode: acknowledgement?.errorCode ?? ErrorCode.NONE,
    acknowledgeErrorMessage: acknowledgement?.message ?? null,
    records: NO_RECORDS,
    acquiredRecords: [] as { firstOffset: number; lastOffset: number; deliveryCount: number }[],
  };
}
