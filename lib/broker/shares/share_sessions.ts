/**
 * Share sessions (KIP-932): the partitions that a member fetches from this broker. A session ends with its connection, and
 * its end releases the member's locks.
 */

import { currentClient, limitReached } from "../../base/client.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { MemoryPool, MemoryReservation } from "../../base/memory_budget.ts";
import { ShareSessionEpoch } from "../../protocol/messages/share_fetch.ts";
import type { TopicIdPartition } from "./share_context.ts";
import { SharePartition } from "./share_partition.ts";

/** A partition of a session. */
export interface SessionPartition extends TopicIdPartition {
  /** Where the member may hold locks. */
  share?: SharePartition;
  /** Whether the client was last told that the partition has no error. */
  isReported?: boolean;
}

/** Approximate memory. */
const SESSION_BYTES = 1024;
const PARTITION_BYTES = 256;
const MAX_EPOCH = 2 ** 31 - 1;

export function shareKey({ topicId, partition }: TopicIdPartition): string {
  return `${topicId}/${partition}`;
}

export interface ShareSession {
  readonly key: string;
  readonly memberId: string;
  readonly client: string;
  /** By {@link shareKey}. */
  readonly partitions: Map<string, SessionPartition>;
  /** That of the next request. */
  epoch: number;
  readonly memory: MemoryReservation;
  /** Stops watching the connection. */
  detach(): void;
}

/** The sessions of one broker. Methods throw {@link KafkaError}. */
export class ShareSessions {
  readonly #sessions = new Map<string, ShareSession>();

  constructor(private readonly maxCount: () => number, private readonly pool: MemoryPool) {}

  get size(): number {
    return this.#sessions.size;
  }

  /** Starts a session. A member that replaces its session keeps its locks. @param signal ends with the connection */
  open(groupId: string, memberId: string, signal: AbortSignal): ShareSession {
    const key = keyOf(groupId, memberId);
    const client = currentClient();
    const former = this.#sessions.get(key);
    if (former !== undefined) this.#remove(former);
    if (this.size >= this.maxCount()) this.#evictFor(client);
    const close = () => void this.close(session);
    const detach = () => signal.removeEventListener("abort", close);
    const session = {
      key,
      memberId,
      client,
      partitions: new Map(),
      epoch: 1,
      memory: new MemoryReservation(this.pool),
      detach,
    };
    if (signal.aborted) throw new KafkaError(ErrorCode.SHARE_SESSION_NOT_FOUND, "The connection is closing.");
    signal.addEventListener("abort", close);
    this.#sessions.set(key, session);
    return session;
  }

  /** Returns the session that a request continues or closes, and counts the request. */
  resume(groupId: string, memberId: string, epoch: number): ShareSession {
    const session = this.#sessions.get(keyOf(groupId, memberId));
    if (epoch === ShareSessionEpoch.open) throw new KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH);
    if (session === undefined) throw new KafkaError(ErrorCode.SHARE_SESSION_NOT_FOUND);
    if (epoch === ShareSessionEpoch.close) return session;
    if (epoch !== session.epoch) throw new KafkaError(ErrorCode.INVALID_SHARE_SESSION_EPOCH);
    session.epoch = epoch === MAX_EPOCH ? 1 : epoch + 1;
    return session;
  }

  /** Adds and removes partitions. A session that exceeds its client's memory limit ends. */
  update(session: ShareSession, added: readonly TopicIdPartition[], forgotten: readonly TopicIdPartition[]): void {
    const { key, partitions, memory, client } = session;
    for (const one of added) {
      if (!partitions.has(shareKey(one))) {
        partitions.set(shareKey(one), { topicId: one.topicId, partition: one.partition });
      }
    }
    for (const one of forgotten) partitions.delete(shareKey(one));
    const bytes = SESSION_BYTES + 2 * key.length + PARTITION_BYTES * partitions.size;
    if (this.pool.admits(client, bytes - memory.bytes)) return memory.resize(bytes, client);
    void this.close(session);
    throw new KafkaError(
      ErrorCode.SHARE_SESSION_LIMIT_REACHED,
      "The client has reached its memory limit on this broker.",
    );
  }

  isOpen(session: ShareSession): boolean {
    return this.#sessions.get(session.key) === session;
  }

  /** Ends a session and releases its locks. Resolves when that is durable or has failed. */
  async close(session: ShareSession): Promise<void> {
    if (!this.isOpen(session)) return;
    this.#remove(session);
    for (const { share } of session.partitions.values()) share?.release(session.memberId);
    await Promise.allSettled(session.partitions.values().map(({ share }) => share?.saved));
  }

  #remove(session: ShareSession): void {
    this.#sessions.delete(session.key);
    session.detach();
    session.memory.release();
  }

  /** No client can keep the others out by taking all sessions. The evicted member keeps its locks. */
  #evictFor(client: string): void {
    const byClient = Map.groupBy(this.#sessions.values(), (session) => session.client);
    const most = byClient.values().reduce((a, b) => b.length > a.length ? b : a);
    if (most.length <= (byClient.get(client)?.length ?? 0) + 1) {
      limitReached("group.share.max.share.sessions");
      throw new KafkaError(ErrorCode.SHARE_SESSION_LIMIT_REACHED);
    }
    limitReached("group.share.max.share.sessions", most[0].client);
    this.#remove(most.at(-1)!);
  }
}

function keyOf(groupId: string, memberId: string): string {
  return `${memberId.length} ${memberId}${groupId}`;
}
