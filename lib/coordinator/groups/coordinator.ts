/**
 * The entry point for group requests. Routes each request to its group, of either protocol, and migrates groups between
 * the protocols.
 *
 * - An empty group takes the protocol of the first member that joins.
 * - A classic consumer group is upgraded when a consumer-protocol member joins, and downgraded when the last such
 *   member leaves, if the migration policy allows it.
 */

import type { Clock, Random } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { CONSUMER_PROTOCOL_TYPE } from "../../protocol/messages/consumer_protocol.ts";
import type { ProducerStatus, SentMarker } from "../../protocol/records/control.ts";
import type { Journal, JournalOptions } from "../../storage/journal/journal.ts";
import type { ClassicGroup } from "./classic/classic_group.ts";
import type { GroupState, JoinRequest, LeavingMember, SyncRequest } from "./classic/classic_requests.ts";
import { type JoinReply, refusedJoin, refusedSync, type SyncReply } from "./classic/replies.ts";
import type { ConsumerGroup, ConsumerGroupRules } from "./consumer/consumer_group.ts";
import { assignors, type ConsumerGroupPhase } from "./consumer/consumer_group_state.ts";
import { type ConsumerHeartbeat, emptinessProblem, heartbeatProblem } from "./consumer/consumer_heartbeat.ts";
import { JOINING_EPOCH } from "./consumer/consumer_member.ts";
import {
  groupIsFull,
  type GroupRefusal,
  type HeartbeatReply,
  noSuchGroup,
  notAConsumerGroup,
  refusal,
  refusedHeartbeat,
  unknownMember,
} from "./consumer/consumer_replies.ts";
import type { TopicView } from "./consumer/topic_view.ts";
import { consumerGroupRemovals } from "./consumer_group_store.ts";
import {
  type ConsumerGroupDescription,
  describeClassic,
  describeConsumer,
  type GroupDescription,
} from "./group_descriptions.ts";
import { downgraded, mayDowngrade, mayUpgrade, type MigrationPolicy, upgraded } from "./group_migration.ts";
import { GroupOffsets, type OffsetCommit, type OffsetSettings } from "./group_offsets.ts";
import { type GroupEntry, GroupRegistry } from "./group_registry.ts";
import { groupRemoval } from "./group_store.ts";
import { inOrder } from "./offset_ledger.ts";
import { hasMembers } from "./offset_retention.ts";
import type { CommittedOffsets } from "./offsets.ts";
import { MemoryPool } from "../../base/memory_budget.ts";
import { growthByHeartbeat, growthByJoin, growthBySync } from "./group_growth.ts";

export type { OffsetCommit, OffsetToCommit } from "./group_offsets.ts";
export type { GroupDescription } from "./group_descriptions.ts";

/** Group settings, read on every use. */
export interface GroupSettings extends OffsetSettings {
  readonly minSessionTimeoutMs: number;
  readonly maxSessionTimeoutMs: number;
  readonly maxSize: number;
  /** Null if it is not configured; see `initial_delay.ts`. */
  readonly initialDelayMs: number | null;
  readonly consumer: ConsumerSettings;
}

/** Settings of consumer-protocol groups. */
export interface ConsumerSettings {
  /** Whether the consumer protocol is enabled. */
  readonly isServed: boolean;
  /** The assignors that members may request, the default first. */
  readonly assignors: readonly string[];
  readonly assignmentIntervalMs: number;
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly maxSize: number;
  readonly migrationPolicy: MigrationPolicy;
}

export interface CoordinatorOptions {
  readonly journal: JournalOptions;
  /** Resolves when the journal's folder exists and is not otherwise in use in this process. */
  readonly ready?: Promise<void>;
  readonly clock: Clock;
  readonly random: Random;
  readonly topics: TopicView;
  readonly memory?: MemoryPool | undefined;
  /** Returns the settings in effect: for one group if it is named, otherwise the broker's. */
  settings(groupId?: string): GroupSettings;
  /** Called when the state cannot be loaded or has an invalid entry. */
  onProblem(problem: string, error: unknown): void;
}

export interface GroupListing {
  readonly groupId: string;
  readonly protocolType: string;
  readonly type: "classic" | "consumer";
  readonly state: GroupState | ConsumerGroupPhase;
}

/** The group coordinator of one shard. */
export class GroupCoordinator {
  readonly #options: Omit<CoordinatorOptions, "journal">;
  readonly #registry: GroupRegistry;
  readonly #offsets: GroupOffsets;
  /** Resolves when loading has finished or failed. */
  readonly loaded: Promise<void>;

  /** Starts loading the state. */
  constructor(options: CoordinatorOptions);
  /** Without a journal, rejects every request with NOT_COORDINATOR. */
  constructor(options: Omit<CoordinatorOptions, "journal">);
  constructor(options: Omit<CoordinatorOptions, "journal"> & Partial<CoordinatorOptions>) {
    this.#options = options;
    const { journal, ready, clock, random, topics } = options;
    this.#registry = new GroupRegistry({
      clock,
      random,
      topics,
      memory: options.memory,
      sessionTimeoutMs: (groupId) => options.settings(groupId).consumer.sessionTimeoutMs,
      onProblem: (problem, error) => options.onProblem(problem, error),
    });
    this.#registry.afterCommand = (entry, nowMs, wallMs) => this.#downgradeIfDue(entry, nowMs, wallMs);
    this.#offsets = new GroupOffsets(this.#registry, clock, () => options.settings());
    this.loaded = journal === undefined ? this.#registry.stop() : this.#load(journal, ready);
  }

  /** Creates a coordinator that rejects every request with NOT_COORDINATOR. */
  static absent(options: Omit<CoordinatorOptions, "journal">): GroupCoordinator {
    return new GroupCoordinator(options);
  }

  /** NONE when requests are served. */
  get availability(): ErrorCode {
    return this.#registry.availability;
  }

  /** See {@link GroupRegistry.journal}. */
  get journal(): Journal | null {
    return this.#registry.journal;
  }

  /** Fails pending requests, flushes changes and stops serving. */
  async stop(): Promise<void> {
    await this.loaded;
    this.#offsets.stop();
    await this.#registry.stop();
  }

  join(groupId: string, request: JoinRequest): Promise<JoinReply> {
    const { memberId, metadata: { sessionTimeoutMs } } = request;
    const settings = this.#options.settings(groupId);
    const isInvalid = sessionTimeoutMs < settings.minSessionTimeoutMs ||
      sessionTimeoutMs > settings.maxSessionTimeoutMs;
    if (groupId === "") return Promise.resolve(refusedJoin(ErrorCode.INVALID_GROUP_ID, memberId));
    if (isInvalid) return Promise.resolve(refusedJoin(ErrorCode.INVALID_SESSION_TIMEOUT, memberId));
    const { writability } = this.#registry;
    if (writability !== ErrorCode.NONE) return Promise.resolve(refusedJoin(writability, ""));
    const present = this.#registry.get(groupId)?.group;
    const isNew = present === undefined || (present.type === "consumer" && present.isIdle);
    if (memberId !== "" && isNew) {
      return Promise.resolve(refusedJoin(ErrorCode.UNKNOWN_MEMBER_ID, memberId));
    }
    if (!this.#registry.memory.admits(present, growthByJoin(present, request))) {
      return Promise.resolve(refusedJoin(ErrorCode.GROUP_MAX_SIZE_REACHED, memberId));
    }
    const entry = this.#registry.getOrCreate(groupId);
    return new Promise((resolve) => {
      const reply = this.#registry.run(entry, (nowMs) => {
        const group = this.#openToClassic(entry);
        if (group.type === "consumer") {
          return settings.consumer.migrationPolicy === "disabled"
            ? refusedJoin(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
            : group.classicMembers.join(request, rulesOf(settings), nowMs);
        }
        // The group exists from now on, even if this member is refused.
        this.#registry.saveExistence(entry);
        group.join(request, resolve, settings, nowMs);
      });
      if (reply === undefined) return;
      entry.effects.answer(() => resolve(reply), (code) => resolve(refusedJoin(code, reply.memberId)));
    });
  }

  sync(groupId: string, request: SyncRequest): Promise<SyncReply> {
    const entry = this.#registry.get(groupId);
    const refused = this.#refusalFor(groupId) || (entry === undefined ? ErrorCode.UNKNOWN_MEMBER_ID : ErrorCode.NONE);
    if (refused !== ErrorCode.NONE || entry === undefined) return Promise.resolve(refusedSync(refused));
    if (!this.#registry.memory.admits(entry, growthBySync(entry.group, request))) {
      return Promise.resolve(refusedSync(ErrorCode.MESSAGE_TOO_LARGE));
    }
    return new Promise((resolve) => {
      const reply = this.#registry.run(entry, (nowMs) => {
        const { group } = entry;
        if (group.type === "consumer") return group.classicMembers.sync(request, nowMs);
        group.sync(request, resolve, nowMs);
      });
      if (reply !== undefined) entry.effects.answer(() => resolve(reply), (code) => resolve(refusedSync(code)));
    });
  }

  heartbeat(groupId: string, memberId: string, instanceId: string | null, generationId: number): ErrorCode {
    const entry = this.#registry.get(groupId);
    const refused = this.#refusalFor(groupId);
    if (refused !== ErrorCode.NONE) return refused;
    if (entry === undefined) return ErrorCode.UNKNOWN_MEMBER_ID;
    return this.#registry.run(entry, (nowMs) => {
      const group = entry.group.type === "classic" ? entry.group : entry.group.classicMembers;
      return group.heartbeat(memberId, instanceId, generationId, nowMs);
    });
  }

  /** Removes members. Returns one code per member or one for the whole request. */
  leave(
    groupId: string,
    members: readonly LeavingMember[],
  ): ErrorCode | ErrorCode[] {
    const refused = this.#refusalFor(groupId);
    if (refused !== ErrorCode.NONE) return refused;
    const entry = this.#registry.get(groupId);
    if (entry === undefined) return members.map(() => ErrorCode.UNKNOWN_MEMBER_ID);
    return this.#registry.run(
      entry,
      (nowMs, wallMs) =>
        entry.group.type === "classic"
          ? entry.group.leave(members, nowMs, wallMs)
          : entry.group.classicMembers.leave(members, wallMs),
    );
  }

  /** Handles a ConsumerGroupHeartbeat. @param apiVersion the request version */
  consumerHeartbeat(
    groupId: string,
    heartbeat: ConsumerHeartbeat,
    apiVersion: number,
  ): HeartbeatReply | Promise<HeartbeatReply> {
    const settings = this.#options.settings(groupId);
    const problem = this.#protocolRefusal() ?? emptinessProblem("GroupId", groupId) ?? heartbeatProblem(heartbeat, {
      needsMemberId: apiVersion >= 1,
      offered: settings.consumer.assignors.filter((name) => assignors.has(name)),
    }) ?? this.#consumerRefusal(groupId);
    if (problem !== null) return refusedHeartbeat(problem);
    const present = this.#registry.get(groupId)?.group;
    if (!this.#registry.memory.admits(present, growthByHeartbeat(present, groupId, heartbeat))) {
      return refusedHeartbeat(
        refusal(ErrorCode.GROUP_MAX_SIZE_REACHED, "The client has used its share of the broker's memory."),
      );
    }
    const joins = heartbeat.memberEpoch === JOINING_EPOCH;
    const entry = joins ? this.#registry.getOrCreate(groupId) : this.#registry.get(groupId);
    if (entry === undefined) return refusedHeartbeat(noSuchGroup(groupId));
    return this.#registry.runSaved(
      entry,
      (nowMs, wallMs): HeartbeatReply => {
        const group = joins ? this.#openToConsumers(entry, heartbeat, settings, nowMs) : entry.group;
        if ("errorCode" in group) return refusedHeartbeat(group);
        if (group.type === "classic") return refusedHeartbeat(this.#refusalByClassic(group, heartbeat, settings));
        return group.heartbeat(heartbeat, rulesOf(settings), nowMs, wallMs);
      },
      refusedHeartbeat(refusal(ErrorCode.COORDINATOR_NOT_AVAILABLE, "The heartbeat could not be saved.")),
    );
  }

  /** Commits offsets. Resolves once durable, with one code per offset or one for the whole request. */
  commit(commit: OffsetCommit): Promise<ErrorCode | ErrorCode[]> {
    return this.#offsets.commit(commit);
  }

  /** See {@link GroupOffsets.applyMarker}. */
  applyMarker(marker: SentMarker): Promise<ErrorCode> {
    return this.#offsets.applyMarker(marker);
  }

  /** Returns a producer's epochs, and whether it has pending offsets. */
  statusOf(producerId: number): ProducerStatus | undefined {
    return this.#registry.producers.statusOf(producerId);
  }

  /** Whether an open transaction has a pending offset for this partition. */
  isUnstable(groupId: string, topic: string, partition: number): boolean {
    return this.#registry.get(groupId)?.offsets.isUnstable(topic, partition) === true;
  }

  /** Resolves when the group's commits in flight are visible or have failed. Null if there are none. */
  commitsOf(groupId: string): Promise<unknown> | null {
    return this.#registry.get(groupId)?.offsets.isWriting ? this.#registry.append(inOrder([])) : null;
  }

  /** Returns the group's offsets, or undefined for an unknown group. Call only while {@link availability} is NONE. */
  offsetsOf(groupId: string): CommittedOffsets | undefined {
    return this.#registry.get(groupId)?.offsets.visible;
  }

  /**
   * Returns the error for an offset fetch by this member in this epoch, or NONE. Always NONE for non-members, classic
   * groups and unknown groups. Call only while {@link availability} is NONE.
   */
  fetchProblem(groupId: string, memberId: string | null, memberEpoch: number): ErrorCode {
    const group = this.#registry.get(groupId)?.group;
    if (group?.type !== "consumer" || (memberId === null && memberEpoch < 0)) return ErrorCode.NONE;
    return group.offsetsProblem(memberId ?? "", memberEpoch, true);
  }

  /** Deletes offsets. Resolves once durable, with one code per partition or one for the whole request. */
  async deleteOffsets(
    groupId: string,
    partitions: readonly { readonly topic: string; readonly partition: number }[],
  ): Promise<ErrorCode | ErrorCode[]> {
    const refused = this.#refusalFor(groupId);
    return refused === ErrorCode.NONE ? await this.#offsets.delete(groupId, partitions) : refused;
  }

  /** Deletes an empty group and all its offsets. Resolves once durable. */
  async deleteGroup(groupId: string): Promise<ErrorCode> {
    if (this.#registry.writability !== ErrorCode.NONE) return this.#registry.writability;
    const entry = this.#registry.get(groupId);
    if (entry === undefined) return ErrorCode.GROUP_ID_NOT_FOUND;
    if (hasMembers(entry.group)) return ErrorCode.NON_EMPTY_GROUP;
    return await this.#registry.delete(entry);
  }

  /** Deletes all offsets of a deleted topic. Resolves when that is durable or has failed. */
  async topicDeleted(topic: string, topicId?: string): Promise<void> {
    if (this.availability !== ErrorCode.NONE) await this.loaded;
    if (this.availability === ErrorCode.NONE) await this.#offsets.topicDeleted(topic, topicId);
  }

  /** Deletes expired offsets, and empty groups with no offsets left. Resolves when that is durable or has failed. */
  expire(): Promise<void> {
    return this.#offsets.expire();
  }

  /** Lists all groups. Call only while {@link availability} is NONE. */
  list(): GroupListing[] {
    return Array.from(this.#registry.all(), ({ groupId, group }) => ({
      groupId,
      protocolType: group.type === "consumer" ? CONSUMER_PROTOCOL_TYPE : group.protocolType ?? "",
      type: group.type,
      state: stateOf(group),
    }));
  }

  /** Returns the number of members; 0 for an unknown group. */
  memberCount(groupId: string): number {
    const group = this.#registry.get(groupId)?.group;
    return (group?.type === "consumer" ? group.state : group)?.members.size ?? 0;
  }

  /** Describes a classic group; undefined if there is none. Call only while {@link availability} is NONE. */
  describe(groupId: string): GroupDescription | undefined {
    const group = this.#registry.get(groupId)?.group;
    return group?.type === "classic" ? describeClassic(group) : undefined;
  }

  /** Describes a consumer-protocol group, or returns an error. */
  describeConsumer(groupId: string): ConsumerGroupDescription | GroupRefusal {
    const refused = this.#protocolRefusal() ?? this.#consumerRefusal(groupId);
    if (refused !== null) return refused;
    const group = this.#registry.get(groupId)?.group;
    if (group?.type !== "consumer") return group === undefined ? noSuchGroup(groupId) : notAConsumerGroup(groupId);
    return describeConsumer(group, rulesOf(this.#options.settings()));
  }

  #refusalFor(groupId: string): ErrorCode {
    return groupId === "" ? ErrorCode.INVALID_GROUP_ID : this.#registry.writability;
  }

  async #load(journal: JournalOptions, ready?: Promise<void>): Promise<void> {
    await this.#registry.load(journal, ready);
    if (this.availability === ErrorCode.NONE) this.#offsets.start();
  }

  #protocolRefusal(): GroupRefusal | null {
    if (this.#options.settings().consumer.isServed) return null;
    return refusal(ErrorCode.UNSUPPORTED_VERSION, "The consumer group protocol is disabled.");
  }

  #consumerRefusal(groupId: string): GroupRefusal | null {
    const code = this.#refusalFor(groupId);
    if (code === ErrorCode.NONE) return null;
    return refusal(code, groupId === "" ? "GroupId can't be empty." : "The group coordinator is not available here.");
  }

  /** Returns the group for a joining classic member. An empty group is converted to the classic protocol. */
  #openToClassic(entry: GroupEntry): ClassicGroup | ConsumerGroup {
    if (entry.group.type === "consumer" && entry.group.isIdle) {
      this.#registry.removeFromJournal(entry);
      entry.group = this.#registry.newClassicGroup(entry);
    }
    return entry.group;
  }

  /** Returns the group for a joining consumer-protocol member, upgraded if necessary, or an error. */
  #openToConsumers(
    entry: GroupEntry,
    { instanceId }: ConsumerHeartbeat,
    { consumer: { migrationPolicy, maxSize } }: GroupSettings,
    nowMs: number,
  ): ConsumerGroup | GroupRefusal {
    const { group: classic, groupId } = entry;
    if (classic.type === "consumer") return classic;
    const fresh = this.#registry.newConsumerGroup(groupId);
    // Reserved member ids do not block the conversion: either type of group accepts them.
    // As in Kafka, a group that still waits for one of them is upgraded, and keeps its generation.
    const isUpgradable = classic.state !== "Empty" && classic.protocolType === CONSUMER_PROTOCOL_TYPE &&
      mayUpgrade(migrationPolicy);
    if (classic.members.size === 0 && !isUpgradable) {
      this.#registry.removeFromJournal(entry);
      return entry.group = fresh;
    }
    if (!mayUpgrade(migrationPolicy)) return notAConsumerGroup(groupId);
    const rejoins = instanceId !== null &&
      [...classic.members.values()].some(({ metadata }) => metadata.instanceId === instanceId);
    if (classic.members.size + (rejoins ? 0 : 1) > maxSize) return groupIsFull(maxSize);
    const group = upgraded(classic, fresh, nowMs);
    if (group === null) return notAConsumerGroup(groupId);
    entry.group = group;
    this.#registry.saveChanges(entry);
    this.#registry.save(entry, [groupRemoval(groupId)]);
    return group;
  }

  /**
   * Returns the error for a consumer-protocol heartbeat sent to a classic group. The member may have timed out, causing
   * a downgrade, so it is allowed to rejoin. Kafka returns a fatal error here.
   */
  #refusalByClassic(
    group: ClassicGroup,
    { memberId, memberEpoch }: ConsumerHeartbeat,
    settings: GroupSettings,
  ): GroupRefusal {
    const canJoin = memberEpoch > 0 && group.protocolType === CONSUMER_PROTOCOL_TYPE &&
      mayUpgrade(settings.consumer.migrationPolicy);
    return canJoin ? unknownMember(memberId, group.groupId) : notAConsumerGroup(group.groupId);
  }

  /** Downgrades the group if only classic members are left and the settings allow it. */
  #downgradeIfDue(entry: GroupEntry, nowMs: number, wallMs: number): void {
    const { group, groupId } = entry;
    if (group.type === "classic" || group.isIdle || group.state.classicCount < group.state.members.size) return;
    const { maxSize, consumer: { migrationPolicy } } = this.#options.settings();
    if (!mayDowngrade(migrationPolicy) || group.state.members.size > maxSize) return;
    const classic = downgraded(group, this.#registry.newClassicGroup(entry), nowMs);
    entry.group = classic;
    // If a static member only changed its protocol, every member keeps its assignment.
    classic.begin(group.phase !== "Stable" || group.state.isRaised, nowMs, wallMs);
    entry.effects.save();
    this.#registry.save(entry, consumerGroupRemovals(groupId, group.state.members.keys()));
  }
}

function stateOf(group: ClassicGroup | ConsumerGroup): GroupState | ConsumerGroupPhase {
  return group.type === "classic" ? group.state : group.phase;
}

function rulesOf({ consumer }: GroupSettings): ConsumerGroupRules {
  return {
    defaultAssignor: consumer.assignors[0] ?? "uniform",
    intervalMs: consumer.assignmentIntervalMs,
    maxSize: consumer.maxSize,
    sessionTimeoutMs: consumer.sessionTimeoutMs,
  };
}
