/**
 * The share groups of the partitions that this broker leads. A partition's groups are loaded on first use, and dropped when
 * its log closes. The coordinator is asked only once in a group's life in a partition, so that it knows of all state.
 */

import { Buffer } from "node:buffer";
import { mapLimited } from "../../base/async/map_limited.ts";
import { KeyedMutex } from "../../base/async/mutex.ts";
import { NO_CLIENT, runAsClient } from "../../base/client.ts";
import { ErrorCode, KafkaError } from "../../base/errors.ts";
import { counter, gauge, type Metric, metricsBy } from "../../base/observability/metric.ts";
import { GROUP_SHARDS, groupShardOf } from "../../cluster/membership/shard_layout.ts";
import { resetDurationMs } from "../../config/group_config.ts";
import { StateMemory } from "../../coordinator/state_memory.ts";
import {
  shareStateRequest,
  shareStateResponse,
  verifyShareTopicRequest,
  verifyShareTopicResponse,
} from "../../protocol/messages/share_offsets.ts";
import type { ValueOf } from "../../protocol/schema.ts";
import type { StoredShare } from "../../storage/log/share_store.ts";
import { PartitionLog } from "../../storage/partition_log.ts";
import type { Partition } from "../partitions/partition.ts";
import { DeadLetters } from "./dead_letters.ts";
import { partitionRefusal, type ShareContext, type TopicIdPartition, writablePartition } from "./share_context.ts";
import {
  type DeliveryCounts,
  SHARE_PARTITION_BYTES,
  SharePartition,
  type SharePartitionContext,
} from "./share_partition.ts";
import { type ShareRules, shareRulesOf } from "./share_rules.ts";
import { ShareSessions } from "./share_sessions.ts";
import { ShareWindow } from "./share_window.ts";

export type ShareStateRequest = ValueOf<typeof shareStateRequest>;
/** A group's position in a partition, or the error of the partition. */
export type ShareStatus = ValueOf<typeof shareStateResponse>["results"][number];

/** The groups of one open log. */
interface LoadedPartition extends SharePartitionContext {
  /** The groups that are in use. Null while a group is being reset. */
  readonly groups: Map<string, SharePartition | null>;
  /** Serializes the creation and replacement of each group's state. */
  readonly changes: KeyedMutex;
}

const OPENED_AT_ONCE = 16;
/** Approximate memory of stored state, excluding the group id. */
const STORED_BYTES = 200;
const STORED_RUN_BYTES = 24;

/** Returns the status of a partition in which the group has no state, or that has an error. */
export function noShareStatus(errorCode: number): ShareStatus {
  return { errorCode, startOffset: -1, leaderEpoch: 0, lag: -1, locks: [], delayed: 0, deadLetters: 0 };
}

export class SharePartitions {
  readonly rulesOf: (groupId: string) => ShareRules;
  readonly sessions: ShareSessions;
  readonly deadLetters: DeadLetters;
  readonly #counts: DeliveryCounts = { gap: 0, accept: 0, release: 0, reject: 0, renew: 0, expire: 0 };
  readonly #loaded = new WeakMap<PartitionLog, LoadedPartition>();

  constructor(readonly context: ShareContext) {
    const { config, memory } = context;
    this.rulesOf = shareRulesOf(config);
    this.sessions = new ShareSessions(() => config.get("group.share.max.share.sessions"), memory.fetchSessions);
    this.deadLetters = new DeadLetters(context);
  }

  /** Calls `use` with a group's state in a partition, if it has any. An idle group stays idle. @throws {KafkaError} */
  async withState<T>(groupId: string, at: TopicIdPartition, use: (share: SharePartition) => T): Promise<T | undefined> {
    return this.#withState(await this.#load(at), groupId, use);
  }

  /**
   * Returns the state to fetch from. New state is durable first. It starts at `share.auto.offset.reset`, or at the
   * beginning of a partition that was created after the group had subscribed.
   * @throws {KafkaError} @throws {DiskError}
   */
  async open(groupId: string, at: TopicIdPartition): Promise<SharePartition> {
    const home = await this.#load(at);
    const present = home.groups.get(groupId);
    // A running queue has its memory already, and must not stop when the pool is full.
    if (present?.isFragmented === false) return present.use();
    const known = present ?? home.log.shares.get(groupId);
    if (!home.memory.admits(known, SHARE_PARTITION_BYTES)) throw noMemory();
    return this.#restore(home, groupId)?.use() ?? await home.changes.run(groupId, async () => {
      if (home.log.shares.get(groupId) === undefined) {
        const resetOffset = await this.#initialOffset(home.log, groupId);
        const initial = await this.#verify(groupId, home.partition.topic);
        const isAdded = initial && (at.topicId !== initial.topicId || at.partition >= initial.partitionCount);
        await this.#reset(home, groupId, isAdded ? home.log.logStartOffset : resetOffset);
      }
      return this.#restore(home, groupId)!.use();
    });
  }

  /** Answers a ShareState request. Resets are durable when it resolves. */
  async state({ groupId, coordinatorId, client, resets, partitions }: ShareStateRequest): Promise<ShareStatus[]> {
    const statusOf = async (at: ShareStateRequest["partitions"][number]) => {
      const home = await this.#load(at);
      if (resets) {
        await home.changes.run(groupId, () => {
          // Only the present coordinator knows that the group has no members.
          if (coordinatorId !== this.#coordinatorOf(groupId)) throw new KafkaError(ErrorCode.NOT_COORDINATOR);
          return runAsClient(new TextDecoder().decode(client), () => {
            const isNew = at.startOffset >= 0 && home.log.shares.get(groupId) === undefined;
            if (isNew && !home.memory.admitsIdle(STORED_BYTES)) throw noMemory();
            return this.#reset(home, groupId, at.startOffset);
          });
        });
      }
      const status = await this.#withState(home, groupId, (share) => share.status());
      return { ...noShareStatus(ErrorCode.NONE), ...status && { ...status, leaderEpoch: home.log.leaderEpoch } };
    };
    return await mapLimited(
      partitions,
      OPENED_AT_ONCE,
      (at) => statusOf(at).catch((error) => noShareStatus(partitionRefusal(error).errorCode)),
    );
  }

  *metrics(): Iterable<Metric> {
    yield gauge("kaas_share_sessions", "Open share sessions.", this.sessions.size);
    yield metricsBy("outcome", Object.entries(this.#counts))
      .counter(
        "kaas_share_records_total",
        "Offsets that members have acknowledged, or whose lock has expired.",
        ([, count]) => count,
      );
    yield counter("kaas_share_dead_letters_total", "Dead letters written.", this.deadLetters.written);
  }

  #withState<T>(home: LoadedPartition, groupId: string, use: (share: SharePartition) => T): T | undefined {
    const wasIdle = !home.groups.has(groupId);
    const share = this.#restore(home, groupId);
    const result = share && use(share);
    if (wasIdle) share?.closeIfIdle();
    return result;
  }

  /** Returns a group's instance, made from the stored state if the group was idle. @throws {KafkaError} */
  #restore(home: LoadedPartition, groupId: string): SharePartition | undefined {
    const { groups, log, clock } = home;
    if (log.refusal !== null) throw new KafkaError(log.refusal);
    if (groups.has(groupId)) return groups.get(groupId) ?? undefined;
    const stored = log.shares.get(groupId);
    if (stored === undefined) return undefined;
    const { maxBackoffMs } = this.rulesOf(groupId);
    const dueMsOf = (wallMs: number) => clock.monotonicMs() + Math.min(wallMs - clock.wallMs(), maxBackoffMs);
    const share = new SharePartition(groupId, ShareWindow.restored(stored, dueMsOf), home);
    groups.set(groupId, share);
    return share;
  }

  async #load(at: TopicIdPartition): Promise<LoadedPartition> {
    const { partition, log } = await writablePartition(this.context, at);
    const stored = this.#loaded.has(log) ? [] : await log.shares.all();
    if (log.refusal !== null) throw new KafkaError(log.refusal);
    const home = this.#loaded.get(log);
    if (home !== undefined) return home;
    const fresh = this.#newHome(partition, log);
    runAsClient(NO_CLIENT, () => stored.forEach((share) => fresh.memory.set(share.groupId, memoryOfStored(share))));
    return fresh;
  }

  #newHome(partition: Partition, log: PartitionLog): LoadedPartition {
    const { context: { clock, logger, memory }, rulesOf, deadLetters } = this;
    const home: LoadedPartition = {
      partition,
      log,
      clock,
      logger,
      rulesOf,
      deadLetters,
      memory: new StateMemory(memory.coordinators),
      counts: this.#counts,
      groups: new Map(),
      changes: new KeyedMutex(),
      onIdle(groupId) {
        home.groups.delete(groupId);
        home.memory.set(groupId, memoryOfStored(log.shares.get(groupId)));
      },
    };
    log.onHighWatermark(() => {
      for (const share of home.groups.values()) {
        if (share?.isClosed) share.close();
        else share?.wake();
      }
      if (log.refusal !== null) home.memory.close();
    });
    this.#loaded.set(log, home);
    return home;
  }

  /** Forgets all deliveries, and starts at an offset. A negative one leaves no state. */
  async #reset(home: LoadedPartition, groupId: string, startOffset: number): Promise<void> {
    const { groups, log } = home;
    const former = groups.get(groupId);
    if (startOffset < 0 && log.shares.get(groupId) === undefined) return;
    groups.set(groupId, null);
    former?.close();
    await former?.saved;
    await log.shares.save(groupId, startOffset < 0 ? null : { groupId, startOffset, runs: [] });
    if (log.refusal !== null) throw new KafkaError(log.refusal);
    home.onIdle(groupId);
  }

  async #initialOffset(log: PartitionLog, groupId: string): Promise<number> {
    const { offsetReset } = this.rulesOf(groupId);
    const { highWatermark } = log;
    const ageMs = resetDurationMs(offsetReset);
    if (ageMs === null) return offsetReset === "earliest" ? log.logStartOffset : highWatermark;
    return (await log.offsetForTimestamp(Math.max(0, this.context.clock.wallMs() - ageMs)))?.offset ?? highWatermark;
  }

  /** Asks the coordinator whether the group uses the topic. Returns its initial partitions. @throws {KafkaError} */
  async #verify(groupId: string, topic: string) {
    const { nodeId, groups, connections } = this.context;
    const coordinatorId = this.#coordinatorOf(groupId) ?? nodeId;
    const reply = coordinatorId === nodeId
      ? groups.of(groupId).shareTopics.verify(groupId, topic)
      : await connections.call(coordinatorId, verifyShareTopicRequest, verifyShareTopicResponse, 0, { groupId, topic });
    if (reply?.errorCode === ErrorCode.NONE) return reply.initialPartitions.at(0);
    // Clients retry this error, and have no other for a coordinator that is away.
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "The group is not known to subscribe to this topic.");
  }

  #coordinatorOf(groupId: string): number | null {
    return this.context.cluster.coordinatorOf(GROUP_SHARDS, groupShardOf(groupId));
  }
}

function memoryOfStored(share: StoredShare | undefined): number {
  return share === undefined
    ? 0
    : STORED_BYTES + 2 * Buffer.byteLength(share.groupId) + STORED_RUN_BYTES * share.runs.length;
}

function noMemory(): KafkaError {
  return new KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "The client has reached its memory limit on this broker.");
}
