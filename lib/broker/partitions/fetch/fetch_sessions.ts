/**
 * Incremental fetch sessions (KIP-227). A session stores the partitions that a client fetches and the state last sent
 * for each, so that requests and responses contain only changes.
 *
 * Invariants:
 * - An unknown session id (error 70) or a wrong epoch (71) is rejected, never echoed. So is a request that uses topic
 *   ids in a session with topic names, or vice versa (106).
 * - Ids can be guessed, so a session exists only for the principal that created it.
 * - The cache is bounded in sessions (`max.incremental.fetch.session.cache.slots`) and by the memory budget. The least
 *   recently used session is evicted if it has been idle for {@link EVICTION_MS}. Otherwise the client with the most
 *   sessions gives one up, or a larger session replaces the least recently used one of its own client.
 */
import { currentClient, limitReached } from "../../../base/client.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { memoryBudget } from "../../../base/memory_budget.ts";
import { MAX_TOPIC_NAME_LENGTH } from "../../../cluster/topics/topic_name.ts";
import { type FetchPartition, FetchSession } from "./fetch_session.ts";

const EVICTION_MS = 120_000;
/** Approximate memory of a partition in a session. */
const PARTITION_BYTES = 450;
const NO_SESSION = 0;
const FINAL_EPOCH = -1;
const INITIAL_EPOCH = 0;
const MAX_EPOCH = 0x7fff_ffff;

/** The result of a session lookup. `full` without a session means a full response with session id 0. */
export type SessionOutcome =
  | { readonly kind: "full"; readonly session: FetchSession | null }
  | { readonly kind: "incremental"; readonly session: FetchSession }
  | { readonly kind: "refused"; readonly errorCode: ErrorCode };

/** All sessions of a broker. */
export class FetchSessionCache {
  /** Least recently used first. */
  readonly #sessions = new Map<number, FetchSession>();
  readonly #countByClient = new Map<string, number>();
  #nextId: number;

  /** @param seed a number in [0, 1) that picks the first id, so that the ids of an earlier process are unknown */
  constructor(
    private readonly maxSessions: number,
    seed: number,
    private readonly memory = memoryBudget().fetchSessions,
  ) {
    this.#nextId = 1 + Math.floor(seed * 0x7000_0000);
  }

  /** Number of cached sessions. */
  get size(): number {
    return this.#sessions.size;
  }

  /**
   * Applies the session part of a Fetch request.
   * @param requested the partitions that the request names
   * @param forgotten keys (see `sessionKey`) to drop from the session
   * @param usesTopicIds whether the request names topics by id
   * @param owner the principal that sent the request
   */
  open(
    sessionId: number,
    epoch: number,
    requested: readonly FetchPartition[],
    forgotten: readonly string[],
    nowMs: number,
    usesTopicIds = false,
    owner = "",
  ): SessionOutcome {
    if (this.#sessions.get(sessionId)?.owner !== owner) sessionId = NO_SESSION;
    if (requested.some(({ topic }) => topic.length > MAX_TOPIC_NAME_LENGTH)) {
      // No topic has such a name, and a session would keep it in memory.
      this.#close(sessionId);
      if (epoch === INITIAL_EPOCH) return { kind: "full", session: null };
    }
    if (epoch === FINAL_EPOCH) {
      this.#close(sessionId);
      return { kind: "full", session: null };
    }
    if (epoch === INITIAL_EPOCH) {
      this.#close(sessionId);
      return { kind: "full", session: this.#create(requested, nowMs, usesTopicIds, owner) };
    }
    const session = this.#sessions.get(sessionId);
    if (session === undefined) return { kind: "refused", errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND };
    if (session.epoch !== epoch) return { kind: "refused", errorCode: ErrorCode.INVALID_FETCH_SESSION_EPOCH };
    if (session.usesTopicIds !== usesTopicIds) {
      return { kind: "refused", errorCode: ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR };
    }
    this.#touch(session, nowMs);
    if (!this.memory.admits(session.client, (requested.length - session.partitions.size) * PARTITION_BYTES)) {
      return this.#drop(sessionId);
    }
    const before = session.partitions.size;
    for (const wanted of requested) session.put(wanted);
    for (const key of forgotten) session.forget(key);
    session.epoch = epoch === MAX_EPOCH ? 1 : epoch + 1;
    const growth = (session.partitions.size - before) * PARTITION_BYTES;
    const fits = this.memory.admits(session.client, growth);
    this.memory.charge(session.client, growth);
    if (session.partitions.size === 0) {
      this.#close(sessionId);
      return { kind: "full", session: null };
    }
    return fits ? { kind: "incremental", session } : this.#drop(sessionId);
  }

  #drop(id: number): SessionOutcome {
    this.#close(id);
    return { kind: "refused", errorCode: ErrorCode.FETCH_SESSION_ID_NOT_FOUND };
  }

  /** Closes a session without a request of its client. The response must have session id 0. */
  abandon(session: FetchSession): void {
    if (this.#sessions.get(session.id) === session) this.#close(session.id);
  }

  #create(
    requested: readonly FetchPartition[],
    nowMs: number,
    usesTopicIds: boolean,
    owner: string,
  ): FetchSession | null {
    if (this.maxSessions === 0) return null;
    const client = currentClient();
    const bytes = requested.length * PARTITION_BYTES;
    for (const { id, lastUsedMs } of this.#sessions.values()) {
      if (bytes <= this.memory.roomFor(client) || nowMs - lastUsedMs < EVICTION_MS) break;
      this.#close(id);
    }
    if (!this.memory.admits(client, bytes)) return null;
    if (this.#sessions.size >= this.maxSessions && !this.#evict(client, requested.length, nowMs)) return null;
    const session = new FetchSession(this.#nextId, nowMs, usesTopicIds, owner);
    this.#nextId = this.#nextId === 0x7fff_ffff ? 1 : this.#nextId + 1;
    for (const partition of requested) session.put(partition);
    this.#count(session, 1);
    this.#sessions.set(session.id, session);
    return session;
  }

  #close(id: number): void {
    const session = this.#sessions.get(id);
    if (session !== undefined) this.#count(session, -1);
    session?.close();
    this.#sessions.delete(id);
  }

  #count({ client, partitions }: FetchSession, step: 1 | -1): void {
    this.memory.charge(client, step * partitions.size * PARTITION_BYTES);
    const count = (this.#countByClient.get(client) ?? 0) + step;
    if (count === 0) this.#countByClient.delete(client);
    else this.#countByClient.set(client, count);
  }

  #evict(client: string, newSessionPartitions: number, nowMs: number): boolean {
    const [greediest, most] = this.#countByClient.entries().reduce((a, b) => b[1] > a[1] ? b : a);
    const payer = most > (this.#countByClient.get(client) ?? 0) + 1 ? greediest : client;
    const isIdle = ({ lastUsedMs }: FetchSession) => nowMs - lastUsedMs >= EVICTION_MS;
    const oldest = this.#sessions.values().find((one) => isIdle(one) || one.client === payer);
    if (oldest === undefined || !isIdle(oldest)) limitReached("max.incremental.fetch.session.cache.slots", payer);
    if (oldest === undefined) return false;
    if (!isIdle(oldest) && payer === client && oldest.partitions.size >= newSessionPartitions) return false;
    this.#close(oldest.id);
    return true;
  }

  #touch(session: FetchSession, nowMs: number): void {
    session.lastUsedMs = nowMs;
    this.#sessions.delete(session.id);
    this.#sessions.set(session.id, session);
  }
}
