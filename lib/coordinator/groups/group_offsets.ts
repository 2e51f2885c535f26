/**
 * Committed offsets of all groups in a shard: validates and stores commits, deletes and expires offsets and groups.
 * `offset_ledger.ts` orders the changes, and `offset_retention.ts` has the rules of expiry.
 */

import { limitReached } from "../../base/client.ts";
import { type Clock, FIRST_RUN_MS, repeat, type Timer, yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { markerRefusal, type SentMarker } from "../../protocol/records/control.ts";
import type { JournalEntry } from "../../storage/journal/journal.ts";
import { DurableOffsets } from "./durable_offsets.ts";
import { type GroupEntry, type GroupRegistry, MAX_WAITING_BYTES } from "./group_registry.ts";
import { combineChanges, OffsetLedger, type OffsetSelector } from "./offset_ledger.ts";
import { hasMembers, subscriptionsOf, topicsIn } from "./offset_retention.ts";
import { type PartitionOffset, reachedAtMs } from "./offsets.ts";

export interface OffsetSettings {
  readonly offsetMetadataMaxBytes: number;
  readonly offsetRetentionMs: number;
  readonly expiryIntervalMs: number;
}

export interface OffsetCommit {
  /** For a transactional commit: the producer. The offsets become visible when its transaction commits. */
  readonly producerId?: number;
  readonly producerEpoch?: number;
  readonly groupId: string;
  readonly memberId: string;
  readonly instanceId: string | null;
  /** Generation or member epoch; negative for a commit by a non-member. */
  readonly generationId: number;
  /** Whether the request version has the errors for member epochs. */
  readonly knowsEpochs?: boolean;
  /** Whether the offsets are restored together with their topic. That is allowed even if the group has members. */
  readonly isRestored?: boolean;
  /** Retention of the offsets, in ms; negative for the broker's setting. */
  readonly retentionMs: number;
  readonly offsets: readonly OffsetToCommit[];
}

export interface OffsetToCommit {
  readonly topic: string;
  readonly topicId?: string;
  readonly partition: number;
  readonly offset: Int64;
  readonly leaderEpoch: number;
  readonly metadata: string;
}

/** Approximate memory of an offset, excluding its strings. */
const OFFSET_BYTES = 128;
/** A sweep pauses after so many groups and offsets. */
const SWEPT_AT_ONCE = 2048;
/** What a changed group adds to that count, because it stays unpacked in memory until the change is durable. */
const CHANGE_WEIGHT = 32;

/** The offset operations of one group coordinator. */
export class GroupOffsets {
  readonly #registry: GroupRegistry;
  readonly #clock: Clock;
  readonly #settings: () => OffsetSettings;
  #firstTimer: Timer | null = null;
  #timer: Timer | null = null;

  constructor(registry: GroupRegistry, clock: Clock, settings: () => OffsetSettings) {
    this.#registry = registry;
    this.#clock = clock;
    this.#settings = settings;
  }

  /** Commits offsets. Resolves once durable, with one code per offset or one for the whole request. */
  async commit(commit: OffsetCommit): Promise<ErrorCode | ErrorCode[]> {
    const { groupId, retentionMs, producerId } = commit;
    const refused = this.#registry.writability;
    if (refused !== ErrorCode.NONE) return refused;
    if (commit.offsets.length === 0) return [];
    const maxLength = this.#settings().offsetMetadataMaxBytes;
    const committedAtMs = this.#clock.wallMs();
    const sinceMs = this.#clock.monotonicMs();
    const expiresAtMs = retentionMs < 0 ? -1 : committedAtMs + retentionMs;
    const sequence = ++this.#registry.sequence;
    const present = this.#registry.get(groupId);
    const taken: PartitionOffset[] = [];
    let bytes = 0;
    const codes = commit.offsets.map(({ topic, topicId, partition, offset, leaderEpoch, metadata }) => {
      // Despite the setting's name, Kafka counts characters.
      if (metadata.length > maxLength) {
        limitReached("offset.metadata.max.bytes");
        return ErrorCode.OFFSET_METADATA_TOO_LARGE;
      }
      const former = present?.offsets.visible.get(topic, partition);
      taken.push({
        topic,
        topicId,
        partition,
        offset,
        leaderEpoch,
        metadata,
        committedAtMs,
        firstCommittedAtMs: former?.offset === offset && former.topicId === topicId ? reachedAtMs(former) : -1,
        expiresAtMs,
        sequence,
        sinceMs,
      });
      bytes += OFFSET_BYTES + groupId.length + topic.length + metadata.length;
      return ErrorCode.NONE;
    });
    const problem = commit.isRestored ? ErrorCode.NONE : this.#commitProblem(commit, taken);
    if (problem !== ErrorCode.NONE) return problem;
    if (bytes > MAX_WAITING_BYTES) {
      limitReached("the bound on offset commits");
      return ErrorCode.INVALID_COMMIT_OFFSET_SIZE;
    }
    const growth = (present?.offsets ?? new OffsetLedger(new DurableOffsets(groupId, null))).growthBy(
      taken,
      producerId,
    );
    const { memory } = this.#registry;
    if (!(present ? memory.admits(present, growth) : memory.admitsIdle(growth))) {
      return ErrorCode.INVALID_COMMIT_OFFSET_SIZE;
    }
    const entry = this.#registry.getOrCreate(groupId);
    if (producerId !== undefined) {
      void this.#save(this.#registry.producers.record(producerId, commit.producerEpoch ?? 0));
    }
    const change = producerId === undefined
      ? entry.offsets.commit(taken)
      : this.#registry.hold(entry, producerId, taken);
    return await this.#registry.append(change, bytes) || codes;
  }

  /**
   * Publishes (commit) or discards (abort) the producer's pending offsets in all groups, unless the marker is stale.
   * Resolves once durable. The caller must retry on error.
   */
  async applyMarker(marker: SentMarker): Promise<ErrorCode> {
    const { producerId, producerEpoch, coordinatorEpoch, result } = marker;
    const registry = this.#registry;
    const refusal = registry.writability || markerRefusal(marker, registry.producers.statusOf(producerId));
    if (refusal !== ErrorCode.NONE) return refusal;
    const groups = [...registry.pendingIn.get(producerId) ?? []].flatMap((groupId) => registry.get(groupId) ?? []);
    const changes = groups.map((entry) => {
      if (result !== "commit" && entry.offsets.visible.isEmpty) registry.saveExistence(entry);
      return entry.offsets.endTransaction(producerId, result === "commit");
    });
    registry.pendingIn.delete(producerId);
    // The epochs come last: if a crash kept them and the pending offsets, the repeated marker would look stale.
    const entries = registry.producers.record(producerId, producerEpoch, coordinatorEpoch);
    return await registry.append(combineChanges([...changes, { entries, apply() {} }]));
  }

  #save(entries: readonly JournalEntry[]): Promise<ErrorCode> {
    return this.#registry.append({ entries, apply() {} });
  }

  #commitProblem(commit: OffsetCommit, partitions: readonly TopicPartition[]): ErrorCode {
    const { memberId, instanceId, generationId, producerId, knowsEpochs = false } = commit;
    const type = this.#registry.get(commit.groupId)?.group.type ?? "classic";
    if (type === "share") return ErrorCode.GROUP_ID_NOT_FOUND;
    // Before KIP-447, producers send no consumer group metadata.
    const isAnonymous = (type === "classic" ? generationId < 0 : generationId === -1) && memberId === "" &&
      instanceId === null;
    if (producerId !== undefined && isAnonymous) return ErrorCode.NONE;
    const problem = this.#membershipProblem(commit, partitions, knowsEpochs || producerId !== undefined);
    if (producerId === undefined) return problem;
    switch (problem) {
      // The generation matches, so a transactional commit is allowed during a rebalance.
      case ErrorCode.REBALANCE_IN_PROGRESS:
        return ErrorCode.NONE;
      case ErrorCode.STALE_MEMBER_EPOCH:
      case ErrorCode.GROUP_ID_NOT_FOUND:
        return knowsEpochs ? problem : ErrorCode.ILLEGAL_GENERATION;
      default:
        return problem;
    }
  }

  #membershipProblem(
    { groupId, memberId, instanceId, generationId }: OffsetCommit,
    partitions: readonly TopicPartition[],
    knowsEpochs: boolean,
  ): ErrorCode {
    const entry = this.#registry.get(groupId);
    if (entry === undefined) {
      if (generationId < 0) return ErrorCode.NONE;
      return knowsEpochs ? ErrorCode.GROUP_ID_NOT_FOUND : ErrorCode.ILLEGAL_GENERATION;
    }
    return this.#registry.run(entry, (nowMs) => {
      const { group } = entry;
      if (group.type === "classic") return group.commitProblem(memberId, instanceId, generationId, nowMs);
      return group.commitProblem(memberId, generationId, knowsEpochs, partitions);
    });
  }

  /** Deletes offsets. Resolves once durable, with one code per partition or one for the whole request. */
  async delete(groupId: string, partitions: readonly TopicPartition[]): Promise<ErrorCode | ErrorCode[]> {
    const entry = this.#registry.get(groupId);
    if (entry === undefined || entry.group.type === "share") return ErrorCode.GROUP_ID_NOT_FOUND;
    const { group } = entry;
    if (group.type === "classic" && group.state !== "Empty" && group.protocolType !== "consumer") {
      return ErrorCode.NON_EMPTY_GROUP;
    }
    // During a rebalance, the members of the last generation still consume.
    const subscribed = group.type === "classic" && group.protocolName !== null
      ? topicsIn(group.protocolType, group.elected)
      : subscriptionsOf(group);
    const isInUse = (topic: string) => subscribed === "all" || subscribed.has(topic);
    const unused = Map.groupBy(partitions.filter(({ topic }) => !isInUse(topic)), ({ topic }) => topic);
    const select: OffsetSelector = (offsets) =>
      [...unused].flatMap(([topic, named]) => {
        const indexes = new Set(named.map(({ partition }) => partition));
        return [...indexes].flatMap((index) => offsets.get(topic, index) ?? []);
      });
    const code = await this.#delete(entry, select, partitions.length * OFFSET_BYTES);
    if (code !== ErrorCode.NONE) return code;
    return partitions.map(({ topic }) => isInUse(topic) ? ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC : ErrorCode.NONE);
  }

  /**
   * Deletes all offsets of a deleted topic. Resolves when that is durable or has failed. The shard's previous owner may
   * have known of the deletion earlier, and have accepted offsets for a new topic of that name. These are kept.
   */
  async topicDeleted(topic: string, topicId?: string): Promise<void> {
    const select: OffsetSelector = (offsets) =>
      offsets.ofTopic(topic).filter((one) => (one.topicId ?? topicId) === topicId);
    await this.#sweep(this.#registry.idsWithTopic(topic), (groupId) => {
      const entry = this.#registry.get(groupId);
      return entry?.offsets.hasTopic(topic) ? this.#delete(entry, select) : null;
    });
  }

  /** Stores a topic's id with those of its offsets that have none. Resolves when that is durable or has failed. */
  async addTopicId(topic: string, topicId: string): Promise<void> {
    await this.#sweep(this.#registry.idsWithTopic(topic), (groupId) => {
      const change = this.#registry.get(groupId)?.offsets.addTopicId(topic, topicId);
      return change ? this.#registry.append(change) : null;
    });
  }

  /** Starts the periodic expiry check. The loaded groups are also checked soon: they may have missed earlier checks. */
  start(): void {
    const loadedIds = this.#registry.ids();
    this.#firstTimer = this.#clock.schedule(FIRST_RUN_MS, () => void this.expire(loadedIds.splice(0)));
    this.#timer = repeat(this.#clock, () => this.#settings().expiryIntervalMs, () => this.expire());
  }

  stop(): void {
    this.#firstTimer?.cancel();
    this.#timer?.cancel();
  }

  /** Deletes expired offsets, and empty groups with no offsets left. Resolves when that is durable or has failed. */
  async expire(groupIds = this.#registry.ids()): Promise<void> {
    if (this.#registry.availability !== ErrorCode.NONE) return;
    await Promise.all([
      this.#save(this.#registry.producers.expire()),
      this.#sweep(groupIds, (groupId) => this.#expire(groupId)),
    ]);
  }

  #expire(groupId: string): Promise<ErrorCode> | null {
    // A share group has its progress at the partitions, and lasts until it is deleted.
    if (this.#registry.typeOf(groupId) === "share") return null;
    const nowMs = this.#clock.monotonicMs();
    const retentionMs = this.#settings().offsetRetentionMs;
    const visible = this.#registry.offsetsOf(groupId);
    if (visible === undefined || (!visible.isEmpty && visible.retainedUntilMs(retentionMs) > nowMs)) return null;
    const entry = this.#registry.get(groupId)!;
    const { group, offsets, departures } = entry;
    // During a rebalance, the group's subscriptions are not known.
    if (group.type === "classic" && group.state !== "Empty" && group.state !== "Stable") return null;
    const subscribed = subscriptionsOf(group);
    if (subscribed === "all") return null;
    const unused = [...offsets.topics().difference(subscribed)].flatMap((topic) => offsets.visible.ofTopic(topic));
    const gone = unused.filter((one) =>
      departures.expiryOf(one, retentionMs, hasMembers(group)) <= nowMs && !offsets.isChanging(one)
    );
    if (group.isIdle && offsets.isSettled && gone.length === unused.length) return this.#registry.delete(entry);
    return gone.length > 0 ? this.#registry.append(offsets.remove(gone)) : null;
  }

  /** Changes groups a few at a time, to leave memory and time for requests. Stops if the shard is no longer served. */
  async #sweep(groupIds: readonly string[], change: (groupId: string) => Promise<ErrorCode> | null): Promise<void> {
    const changes: (Promise<ErrorCode> | null)[] = [];
    let count = 0;
    for (const groupId of groupIds) {
      if (this.#registry.availability !== ErrorCode.NONE) break;
      count += 1 + (this.#registry.offsetCount(groupId) ?? 0);
      changes.push(change(groupId));
      if (changes.at(-1) !== null) count += CHANGE_WEIGHT;
      if (count < SWEPT_AT_ONCE) continue;
      await Promise.all([...changes.splice(0), yieldToEventLoop()]);
      count = 0;
    }
    await Promise.all(changes);
  }

  #delete(entry: GroupEntry, select: OffsetSelector, bytes = 0): Promise<ErrorCode> {
    this.#registry.saveExistence(entry);
    return this.#registry.append(entry.offsets.delete(select), bytes);
  }
}
