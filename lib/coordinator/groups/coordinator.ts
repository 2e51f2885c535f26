/**
 * The entry point for group requests. Routes each request to its group, of any type, and migrates groups between types.
 *
 * - An empty group takes the protocol of the first member that joins, if either protocol is the classic one. Share
 *   groups never change their type, nor do other groups become share groups.
 * - A classic consumer group is upgraded when a consumer-protocol member joins, and downgraded when the last such
 *   member leaves, if the migration policy allows it.
 */

import type { Clock, Random } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { MemoryPool } from "../../base/memory_budget.ts";
import { CONSUMER_PROTOCOL_TYPE } from "../../protocol/messages/consumer_protocol.ts";
import type { ProducerStatus, SentMarker } from "../../protocol/records/control.ts";
import type { Journal, JournalOptions } from "../../storage/journal/journal.ts";
import { assignmentBytes, type ClassicGroup } from "./classic/classic_group.ts";
import { memoryOfClassic } from "./classic/classic_members.ts";
import type { JoinRequest, LeavingMember, SyncRequest } from "./classic/classic_requests.ts";
import { type JoinReply, refusedJoin, refusedSync, type SyncReply } from "./classic/replies.ts";
import { type ConsumerHeartbeat, heartbeatProblem } from "./consumer/consumer_heartbeat.ts";
import type { CommittedOffsets } from "./durable_offsets.ts";
import {
  type ConsumerGroupDescription,
  describeClassic,
  describeConsumer,
  type GroupDescription,
} from "./group_descriptions.ts";
import {
  downgradeGroup,
  mayDowngrade,
  mayUpgrade,
  type MigrationPolicy,
  upgradeGroup,
  upgradeRefusal,
} from "./group_migration.ts";
import { GroupOffsets, type OffsetCommit, type OffsetSettings } from "./group_offsets.ts";
import { type GroupEntry, type GroupListing, GroupRegistry } from "./group_registry.ts";
import { groupRemoval, successorRemovals } from "./group_store.ts";
import { type AnyGroup, type GroupOfType, hasType, type ManagedType, newGroup } from "./group_types.ts";
import type { GroupMembership, MembershipSettings } from "./membership/group_membership.ts";
import { emptinessProblem, type HeartbeatContext, type MemberHeartbeat } from "./membership/heartbeat.ts";
import { JOINING_EPOCH } from "./membership/member.ts";
import {
  groupIsFull,
  type GroupRefusal,
  type HeartbeatReply,
  noSuchGroup,
  refusal,
  refusedHeartbeat,
  unknownMember,
  wrongGroupType,
} from "./membership/replies.ts";
import type { TopicView } from "./membership/topic_view.ts";
import { membershipRemovals } from "./membership_store.ts";
import { combineChanges } from "./offset_ledger.ts";
import { hasMembers, subscriptionsOf } from "./offset_retention.ts";
import { type ShareHeartbeat, shareHeartbeatProblem } from "./share/share_group.ts";
import { ShareTopics } from "./share_topics.ts";
import {
  type DescriptionUpdate,
  memoryOfValue,
  type StreamsReply,
  type StreamsSettings,
} from "./streams/streams_group.ts";
import { type StreamsHeartbeat, streamsHeartbeatProblem } from "./streams/streams_heartbeat.ts";

export type { OffsetCommit, OffsetToCommit } from "./group_offsets.ts";
export type { GroupListing } from "./group_registry.ts";
export type { GroupDescription } from "./group_descriptions.ts";

/** Group settings, read on every use. */
export interface GroupSettings extends OffsetSettings {
  readonly minSessionTimeoutMs: number;
  readonly maxSessionTimeoutMs: number;
  readonly maxSize: number;
  /** Null if `group.initial.rebalance.delay.ms` is not configured; see `initial_delay.ts`. */
  readonly initialDelayMs: number | null;
  readonly consumer: ConsumerSettings;
  readonly share: MembershipSettings;
  readonly streams: StreamsSettings;
}

/** Settings of consumer-protocol groups. */
export interface ConsumerSettings extends MembershipSettings {
  /** Whether the consumer protocol is enabled. */
  readonly isServed: boolean;
  readonly migrationPolicy: MigrationPolicy;
}

export interface CoordinatorOptions {
  readonly journal: JournalOptions;
  /** Resolves when the journal's folder exists and is not otherwise in use in this process. */
  readonly ready?: Promise<void>;
  readonly clock: Clock;
  /** The clock of members' sessions and of rebalances, if `clock` can skip ahead. */
  readonly sessionClock?: Clock | undefined;
  readonly random: Random;
  readonly topics: TopicView;
  readonly memory?: MemoryPool | undefined;
  /** Returns the settings in effect: for one group if it is named, otherwise the broker's. */
  settings(groupId?: string): GroupSettings;
  /** Called when the state cannot be loaded or has an invalid entry. */
  onProblem(problem: string, error: unknown): void;
}

/** What differs between the heartbeats of the types of groups. */
interface HeartbeatSteps<Type extends ManagedType, Reply> {
  /** Returns by how many bytes the group would grow. */
  growth(group: GroupOfType<Type>): number;
  /** Replaces the entry's classic group by a group of the wanted type, or returns why not. */
  convert(entry: GroupEntry, classic: ClassicGroup, nowMs: number): GroupRefusal | null;
  handle(group: GroupOfType<Type>, context: HeartbeatContext<GroupSettings[Type]>): Reply;
}

const NOT_SAVED = refusal(ErrorCode.COORDINATOR_NOT_AVAILABLE, "The change could not be saved.");
const NO_MEMORY = "The client has reached its memory limit on this broker.";

/** The group coordinator of one shard. */
export class GroupCoordinator {
  readonly #options: Omit<CoordinatorOptions, "journal">;
  readonly #registry: GroupRegistry;
  readonly #offsets: GroupOffsets;
  readonly shareTopics: ShareTopics;
  /** Resolves when loading has finished or failed. */
  readonly loaded: Promise<void>;

  /** Starts loading the state. */
  constructor(options: CoordinatorOptions);
  /** Without a journal, rejects every request with NOT_COORDINATOR. */
  constructor(options: Omit<CoordinatorOptions, "journal">);
  constructor(options: Omit<CoordinatorOptions, "journal"> & Partial<CoordinatorOptions>) {
    this.#options = options;
    const { journal, ready, clock, sessionClock = clock, random, topics } = options;
    this.#registry = new GroupRegistry({
      clock,
      sessionClock,
      random,
      topics,
      memory: options.memory,
      sessionTimeoutMs: ({ groupId, type }) => options.settings(groupId)[type].sessionTimeoutMs,
      onProblem: (problem, error) => options.onProblem(problem, error),
      afterCommand: (entry, nowMs, wallMs) => this.#downgradeIfDue(entry, nowMs, wallMs),
    });
    this.#offsets = new GroupOffsets(this.#registry, clock, () => options.settings());
    this.shareTopics = new ShareTopics(this.#registry, (groupId) => newGroup("share", groupId, options));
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

  /** Returns the settings in effect for a group. */
  settingsOf(groupId: string): GroupSettings {
    return this.#options.settings(groupId);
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
    const isNew = present === undefined || yieldsToClassic(present);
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
        if (group.type !== "classic") {
          return group.type !== "consumer" || settings.consumer.migrationPolicy === "disabled"
            ? refusedJoin(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
            : group.classicMembers.join(request, settings.consumer, nowMs);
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
        if (group.type !== "classic") return refusedSync(ErrorCode.UNKNOWN_MEMBER_ID);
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
      const { group } = entry;
      const members = group.type === "consumer" ? group.classicMembers : group.type === "classic" ? group : null;
      return members?.heartbeat(memberId, instanceId, generationId, nowMs) ?? ErrorCode.UNKNOWN_MEMBER_ID;
    });
  }

  /** Removes members. Once that is durable, returns one code per member or one for the whole request. */
  leave(
    groupId: string,
    members: readonly LeavingMember[],
  ): ErrorCode | ErrorCode[] | Promise<ErrorCode | ErrorCode[]> {
    const refused = this.#refusalFor(groupId);
    if (refused !== ErrorCode.NONE) return refused;
    const entry = this.#registry.get(groupId);
    if (entry === undefined) return members.map(() => ErrorCode.UNKNOWN_MEMBER_ID);
    return this.#registry.runSaved<ErrorCode | ErrorCode[]>(entry, (nowMs, wallMs) => {
      const { group } = entry;
      if (group.type === "classic") return group.leave(members, nowMs, wallMs);
      if (group.type === "consumer") return group.classicMembers.leave(members, wallMs);
      return members.map(() => ErrorCode.UNKNOWN_MEMBER_ID);
    }, ErrorCode.COORDINATOR_NOT_AVAILABLE);
  }

  /** Removes a member of any type of group, as the end of its session would. Resolves once that is durable. */
  async evict(groupId: string, memberId: string): Promise<void> {
    const entry = this.#registry.active(groupId);
    if (entry === undefined) return;
    await this.#registry.runSaved(entry, (nowMs, wallMs) => {
      const { group } = entry;
      if (group.type === "classic") return void group.leave([{ memberId, groupInstanceId: null }], nowMs, wallMs);
      const managed: GroupMembership = group;
      const member = managed.members.get(memberId);
      if (member !== undefined) managed.remove(member, wallMs);
    }, undefined);
  }

  /** Handles a ConsumerGroupHeartbeat. @param apiVersion the request version */
  consumerHeartbeat(
    groupId: string,
    heartbeat: ConsumerHeartbeat,
    apiVersion: number,
  ): HeartbeatReply | Promise<HeartbeatReply> {
    const settings = this.#options.settings(groupId);
    const problem = this.#protocolRefusal("consumer") ?? emptinessProblem("GroupId", groupId) ??
      heartbeatProblem(heartbeat, { needsMemberId: apiVersion >= 1, offered: settings.consumer.assignors });
    if (problem !== null) return refusedHeartbeat(problem);
    return this.#memberHeartbeat("consumer", groupId, heartbeat, {
      growth: (group) => group.growthByHeartbeat(heartbeat),
      convert: (entry, classic, nowMs) =>
        heartbeat.memberEpoch === JOINING_EPOCH
          ? this.#openToConsumers(entry, classic, heartbeat, settings, nowMs)
          : this.#refusalByClassic(classic, heartbeat, settings),
      handle: (group, context) => group.heartbeat(heartbeat, context),
    });
  }

  /** Handles a ShareGroupHeartbeat. */
  shareHeartbeat(groupId: string, heartbeat: ShareHeartbeat): HeartbeatReply | Promise<HeartbeatReply> {
    const problem = emptinessProblem("GroupId", groupId) ?? shareHeartbeatProblem(heartbeat);
    if (problem !== null) return refusedHeartbeat(problem);
    return this.#memberHeartbeat("share", groupId, heartbeat, {
      growth: (group) => group.growthByHeartbeat(heartbeat),
      convert: () => wrongGroupType(groupId, "share"),
      handle: (group, context) => group.heartbeat(heartbeat, context),
    });
  }

  /** Handles a StreamsGroupHeartbeat. */
  streamsHeartbeat(heartbeat: StreamsHeartbeat): StreamsReply | Promise<StreamsReply> {
    const { groupId, memberEpoch } = heartbeat;
    const problem = this.#protocolRefusal("streams") ?? emptinessProblem("GroupId", groupId) ??
      streamsHeartbeatProblem(heartbeat);
    if (problem !== null) return refusedHeartbeat(problem);
    return this.#memberHeartbeat("streams", groupId, heartbeat, {
      growth: (group) => group.growthByHeartbeat(heartbeat),
      convert: (entry, classic) => {
        if (memberEpoch !== JOINING_EPOCH || hasMembers(classic)) return wrongGroupType(groupId, "streams");
        this.#registry.removeFromJournal(entry);
        entry.group = newGroup("streams", groupId, this.#options);
        return null;
      },
      handle: (group, context) => group.heartbeat(heartbeat, context),
    });
  }

  /** Stores the description of a streams group's topology. Resolves to null once that is durable, or to an error. */
  async setTopologyDescription(update: DescriptionUpdate): Promise<GroupRefusal | null> {
    const { groupId, memberId } = update;
    const group = emptinessProblem("GroupId", groupId) ?? emptinessProblem("MemberId", memberId) ??
      this.find("streams", groupId);
    if ("errorCode" in group) return group;
    if (
      !this.#registry.memory.admits(group, memoryOfValue(update.topologyDescription) - memoryOfValue(group.description))
    ) {
      return refusal(ErrorCode.STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED, NO_MEMORY);
    }
    return await this.#registry.runSaved(this.#registry.get(groupId)!, () => group.setDescription(update), NOT_SAVED);
  }

  /** Passes a valid heartbeat to its group, which a joining member creates. Answers once the changes are durable. */
  #memberHeartbeat<Type extends ManagedType, Reply>(
    type: Type,
    groupId: string,
    { memberEpoch }: MemberHeartbeat,
    steps: HeartbeatSteps<Type, Reply>,
  ): Reply | HeartbeatReply | Promise<Reply | HeartbeatReply> {
    const present = this.#registry.get(groupId)?.group;
    const isMissing = present === undefined && memberEpoch !== JOINING_EPOCH;
    const problem = this.#explainedRefusal(groupId) ?? (isMissing ? noSuchGroup(groupId) : null);
    if (problem !== null) return refusedHeartbeat(problem);
    const own = hasType(present, type) ? present : newGroup(type, groupId, this.#options);
    if (!this.#registry.memory.admits(present, memberEpoch < 0 ? 0 : steps.growth(own))) {
      return refusedHeartbeat(refusal(ErrorCode.GROUP_MAX_SIZE_REACHED, NO_MEMORY));
    }
    const entry = this.#registry.getOrCreate(groupId);
    if (present === undefined) entry.group = own;
    return this.#registry.runSaved(entry, (nowMs, wallMs) => {
      const refused = entry.group.type === "classic" ? steps.convert(entry, entry.group, nowMs) : null;
      if (!hasType(entry.group, type)) return refusedHeartbeat(refused ?? wrongGroupType(groupId, type));
      return steps.handle(entry.group, { settings: this.#options.settings(groupId)[type], nowMs, wallMs });
    }, refusedHeartbeat(NOT_SAVED));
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
    return this.#registry.active(groupId)?.offsets.isUnstable(topic, partition) === true;
  }

  /** Resolves when the group's commits in flight are visible or have failed. Null if there are none. */
  commitsOf(groupId: string): Promise<unknown> | null {
    return this.#registry.active(groupId)?.offsets.isWriting ? this.#registry.append(combineChanges([])) : null;
  }

  /** Returns the group's offsets, or undefined for an unknown group. Call only while {@link availability} is NONE. */
  offsetsOf(groupId: string): CommittedOffsets | undefined {
    return this.#registry.offsetsOf(groupId);
  }

  /** Like {@link offsetsOf}, for only their number. */
  offsetCount(groupId: string): number | undefined {
    return this.#registry.offsetCount(groupId);
  }

  /** See {@link GroupRegistry.idsWithTopic}. */
  idsWithTopic(topic: string): string[] {
    return this.#registry.idsWithTopic(topic);
  }

  /** See {@link GroupRegistry.loadedTopics}. */
  get loadedTopics(): ReadonlyMap<string, string> {
    return this.#registry.loadedTopics;
  }

  /** See {@link GroupRegistry.loadedWithoutId}. */
  get loadedWithoutId(): ReadonlySet<string> {
    return this.#registry.loadedWithoutId;
  }

  /** See {@link GroupOffsets.addTopicId}. */
  addTopicId(topic: string, topicId: string): Promise<void> {
    return this.#offsets.addTopicId(topic, topicId);
  }

  /**
   * Returns the error for an offset fetch by this member in this epoch, or NONE. Always NONE for non-members, classic
   * groups and unknown groups. Call only while {@link availability} is NONE.
   */
  fetchProblem(groupId: string, memberId: string | null, memberEpoch: number): ErrorCode {
    if (memberId === null && memberEpoch < 0) return ErrorCode.NONE;
    const type = this.#registry.typeOf(groupId);
    if (type !== "consumer" && type !== "streams") return ErrorCode.NONE;
    const group = this.#registry.active(groupId)?.group;
    if (!hasType(group, type)) return ErrorCode.UNKNOWN_MEMBER_ID;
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

  /** The number of groups. */
  get size(): number {
    return this.#registry.size;
  }

  /** Lists all groups. Call only while {@link availability} is NONE. */
  list(): GroupListing[] {
    return this.#registry.list();
  }

  /** Returns the number of members; 0 for an unknown group. */
  memberCount(groupId: string): number {
    return this.#registry.active(groupId)?.group.members.size ?? 0;
  }

  /** Returns a group for reading; undefined if it has no members. */
  withMembers(groupId: string): AnyGroup | undefined {
    return this.memberCount(groupId) > 0 ? this.#registry.active(groupId)!.group : undefined;
  }

  /** Returns the topics that a group's members read; null if it has none, or their protocol does not tell. */
  topicsReadBy(groupId: string): ReadonlySet<string> | null {
    const group = this.#registry.active(groupId)?.group;
    const topics = group && subscriptionsOf(group);
    return topics === undefined || topics === "all" || topics.size === 0 ? null : topics;
  }

  /** Describes a classic group; undefined if there is none. Call only while {@link availability} is NONE. */
  describe(groupId: string): GroupDescription | undefined {
    const group = this.#registry.peek(groupId);
    return group?.type === "classic" ? describeClassic(group) : undefined;
  }

  /** Describes a consumer-protocol group, or returns an error. */
  describeConsumer(groupId: string): ConsumerGroupDescription | GroupRefusal {
    const group = this.find("consumer", groupId);
    return "errorCode" in group ? group : describeConsumer(group, this.#options.settings().consumer);
  }

  /** Returns a group for reading, or an error if this coordinator has no such group of this type. */
  find<Type extends ManagedType>(type: Type, groupId: string): GroupOfType<Type> | GroupRefusal {
    const refused = this.#protocolRefusal(type) ?? this.#explainedRefusal(groupId);
    if (refused !== null) return refused;
    const group = this.#registry.peek(groupId);
    if (group === undefined) return noSuchGroup(groupId);
    return hasType(group, type) ? group : wrongGroupType(groupId, type);
  }

  #refusalFor(groupId: string): ErrorCode {
    return groupId === "" ? ErrorCode.INVALID_GROUP_ID : this.#registry.writability;
  }

  async #load(journal: JournalOptions, ready?: Promise<void>): Promise<void> {
    await this.#registry.load(journal, ready);
    if (this.availability === ErrorCode.NONE) this.#offsets.start();
  }

  #protocolRefusal(type: ManagedType): GroupRefusal | null {
    if (type === "share" || this.#options.settings()[type].isServed) return null;
    return refusal(ErrorCode.UNSUPPORTED_VERSION, `The ${type} group protocol is disabled.`);
  }

  #explainedRefusal(groupId: string): GroupRefusal | null {
    const code = this.#refusalFor(groupId);
    if (code === ErrorCode.NONE) return null;
    return refusal(code, groupId === "" ? "GroupId can't be empty." : "The group coordinator is not available here.");
  }

  /** Returns the group for a joining classic member. An empty group is converted to the classic protocol. */
  #openToClassic(entry: GroupEntry): AnyGroup {
    if (yieldsToClassic(entry.group)) {
      this.#registry.removeFromJournal(entry);
      entry.group = this.#registry.newClassicGroup(entry);
    }
    return entry.group;
  }

  /** Upgrades a classic group for a joining consumer-protocol member, or returns an error. */
  #openToConsumers(
    entry: GroupEntry,
    classic: ClassicGroup,
    { instanceId }: ConsumerHeartbeat,
    { consumer: { migrationPolicy, maxSize } }: GroupSettings,
    nowMs: number,
  ): GroupRefusal | null {
    const { groupId } = entry;
    const fresh = newGroup("consumer", groupId, this.#options);
    // Reserved member ids do not block the conversion: either type of group accepts them.
    // As in Kafka, a group that still waits for one of them is upgraded, and keeps its generation.
    const isUpgradable = classic.state !== "Empty" && classic.protocolType === CONSUMER_PROTOCOL_TYPE &&
      mayUpgrade(migrationPolicy);
    if (classic.members.size === 0 && !isUpgradable) {
      this.#registry.removeFromJournal(entry);
      entry.group = fresh;
      return null;
    }
    if (!mayUpgrade(migrationPolicy)) {
      return upgradeRefusal(groupId, `group.consumer.migration.policy is ${migrationPolicy}`);
    }
    const rejoins = instanceId !== null &&
      [...classic.members.values()].some(({ metadata }) => metadata.instanceId === instanceId);
    if (classic.members.size + (rejoins ? 0 : 1) > maxSize) return groupIsFull("consumer", maxSize);
    const refused = upgradeGroup(classic, fresh, nowMs);
    if (refused !== null) return refused;
    entry.group = fresh;
    this.#registry.saveChanges(entry);
    this.#registry.save(entry, [groupRemoval(groupId), ...successorRemovals(groupId, classic.predecessors.values())]);
    return null;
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
    return canJoin ? unknownMember(memberId, group.groupId) : wrongGroupType(group.groupId, "consumer");
  }

  /** Downgrades the group if only classic members are left and the settings allow it. */
  #downgradeIfDue(entry: GroupEntry, nowMs: number, wallMs: number): void {
    const { group } = entry;
    if (group.type !== "consumer" || group.isIdle || group.classicCount < group.members.size) return;
    const { maxSize, consumer: { migrationPolicy } } = this.#options.settings();
    if (!mayDowngrade(migrationPolicy) || group.members.size > maxSize) return;
    const classic = downgradeGroup(group, this.#registry.newClassicGroup(entry), nowMs);
    entry.group = classic;
    // If a static member only changed its protocol, every member keeps its assignment.
    classic.begin(group.phase !== "Stable" || group.isRaised, nowMs, wallMs);
    entry.effects.save();
    this.#registry.save(entry, membershipRemovals(group, group.members.keys()));
  }
}

/** Whether a joining classic member replaces the group by a classic one. */
function yieldsToClassic({ type, isIdle }: AnyGroup): boolean {
  return isIdle && type !== "classic" && type !== "share";
}

/** Returns by how many bytes a JoinGroup would grow its group. A member that changes nothing needs no room. */
function growthByJoin(group: GroupEntry["group"] | undefined, { memberId, metadata }: JoinRequest): number {
  const protocols = group?.type === "classic"
    ? group.members.get(memberId)?.metadata.protocols
    : group?.type === "consumer" && group.members.get(memberId)?.metadata.classic?.protocols;
  return memoryOfClassic(metadata) - (protocols ? memoryOfClassic({ ...metadata, protocols }) : 0);
}

/** Like {@link growthByJoin}, for a SyncGroup. */
function growthBySync(group: GroupEntry["group"] | undefined, { assignments }: SyncRequest): number {
  if (group?.type !== "classic" || assignments.length === 0) return 0;
  return 2 * (assignmentBytes(assignments) - assignmentBytes([...group.members.values()]));
}
