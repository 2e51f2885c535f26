/**
 * All groups of one shard: loads them from the journal, saves changes, runs their timers.
 *
 * Invariants:
 * - no change is acknowledged, and no offset is visible, before it is durable;
 * - changes are applied in memory in journal order;
 * - requests fail with COORDINATOR_LOAD_IN_PROGRESS during loading, and with COORDINATOR_NOT_AVAILABLE once the journal
 *   has failed;
 * - a group without members and offsets lasts until it is deleted, or until the next expiry check;
 * - of an idle group, only an {@link IdleGroup} is kept. Using the group restores the rest from the journal;
 * - the changes that wait for the journal take bounded memory;
 * - a group is stored under one protocol. If a crash leaves both, the classic entry wins and the others are removed: an
 *   upgrade removes the classic entry last, and a downgrade writes it first.
 */

import { Buffer } from "node:buffer";
import { limitReached, NO_CLIENT, runAsClient } from "../../base/client.ts";
import { type Clock, type Random, type Timer, yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { MemoryPool } from "../../base/memory_budget.ts";
import { MalformedFrame } from "../../protocol/malformed_frame.ts";
import { Journal, type JournalEntry, type JournalOptions } from "../../storage/journal/journal.ts";
import { StateMemory } from "../state_memory.ts";
import { ClassicGroup } from "./classic/classic_group.ts";
import type { GroupEffects, GroupState } from "./classic/classic_requests.ts";
import { DurableOffsets } from "./durable_offsets.ts";
import { repeatsOffset } from "./entry_types.ts";
import {
  departuresEntry,
  departuresRemoval,
  groupEntry,
  groupRemoval,
  readEntry,
  type StoredEntry,
  type StoredGroup,
  successorEntry,
  successorRemovals,
} from "./group_store.ts";
import { type AnyGroup, type ManagedGroup, type ManagedType, newGroup } from "./group_types.ts";
import { IdleGroup } from "./idle_group.ts";
import { GroupMembership, type GroupPhase } from "./membership/group_membership.ts";
import type { TopicView } from "./membership/topic_view.ts";
import { changeEntries, membershipRemovals, StoredMembership } from "./membership_store.ts";
import { combineChanges, type OffsetChange, OffsetLedger } from "./offset_ledger.ts";
import { covers, Departures, hasMembers, toMonotonic, topicsIn } from "./offset_retention.ts";
import { type PartitionOffset, partitionOffsetOf } from "./offsets.ts";
import { hasOffsetsTopicRecord } from "./offsets_topic_records.ts";
import { ProducerEpochs } from "./producer_epochs.ts";

export interface GroupRegistryOptions {
  readonly clock: Clock;
  /** The clock of members' sessions and of rebalances. */
  readonly sessionClock: Clock;
  readonly random: Random;
  readonly topics: TopicView;
  readonly memory?: MemoryPool | undefined;
  /** Returns the session timeout of a group's members, in ms. */
  sessionTimeoutMs(group: ManagedGroup): number;
  /** Called after each command, with the group it was for. */
  afterCommand(entry: GroupEntry, nowMs: number, wallMs: number): void;
  /** Called when the state cannot be loaded or has an invalid entry. */
  onProblem(problem: string, error: unknown): void;
}

export interface GroupEntry {
  readonly groupId: string;
  group: AnyGroup;
  readonly effects: GroupEffects;
  readonly offsets: OffsetLedger;
  readonly departures: Departures;
  /** The group's latest save, while it is in flight. */
  saving: Promise<void> | null;
  /** Whether the group itself is in the journal or being written to it. */
  isSaved: boolean;
  timer: Timer | null;
  timerDueMs: number;
}

export interface GroupListing {
  readonly groupId: string;
  readonly protocolType: string;
  readonly type: AnyGroup["type"];
  readonly state: GroupState | GroupPhase;
}

/** What a pass over the journal has found of a group. Small, because most groups turn out to be idle. */
interface LoadedGroup {
  readonly offsets: DurableOffsets;
  /** The types under which the group is stored. */
  types: readonly AnyGroup["type"][];
  /** The entries of members, and pending offsets. Missing if the group is idle. */
  parts?: StoredEntry[];
  hasDepartures?: boolean;
}

/** A member id starts with the client's own id, and must fit into a string of the protocol. */
const MAX_PREFIX_LENGTH = 10_000;
/** Requests for changes are refused while those that wait for the journal take more memory than this. */
export const MAX_WAITING_BYTES = 64 * 1024 * 1024;
/** Approximate memory of a waiting change, excluding its entries. */
const CHANGE_BYTES = 2048;
/** Approximate memory of an empty group. */
const GROUP_BYTES = 4096;
/** The same for an {@link IdleGroup}. */
const IDLE_GROUP_BYTES = 240;
/** The same for the journal entry of an empty group. */
const GROUP_ENTRY_BYTES = 104;
/** This many of a shard's most recently used idle groups are not reduced to an {@link IdleGroup}. */
const WHOLE_IDLE_GROUPS = 32;
/** A larger group, such as one with a large topology, stays unpacked: restoring it would take too long. */
const MAX_RESTORED_BYTES = 16 * 1024;
const MAX_RESTORED_OFFSETS = 256;
/**
 * How many more {@link Departures} than offsets an {@link IdleGroup} may have. Departures remain after offsets are
 * deleted, but readers estimate the cost of unpacking a group from its offsets alone.
 */
const MAX_SPARE_DEPARTURES = 16;
/**
 * Up to this size, a group is saved whole when a static member restarts, so that `__consumer_offsets` shows the new
 * member at once. In a larger one, a restart of all members would write too much: the square of their number.
 */
const MAX_REWRITTEN_MEMBERS = 32;
/** The event loop runs whenever so many entries or groups have been loaded. */
const LOADED_AT_ONCE = 4096;

/** The in-memory groups of one shard, backed by its journal. */
export class GroupRegistry {
  readonly #options: GroupRegistryOptions;
  readonly #groups = new Map<string, GroupEntry | IdleGroup>();
  /** The candidates for being reduced to an {@link IdleGroup}, oldest first. */
  readonly #shrinkable = new Set<GroupEntry>();
  /** By producer id: the groups in which its transaction has pending offsets. */
  readonly pendingIn = new Map<number, Set<string>>();
  readonly producers: ProducerEpochs;
  /** The highest sequence number of any offset. */
  sequence = 0;
  /** The names of the topics in which offsets were loaded, by topic id. */
  readonly loadedTopics = new Map<string, string>();
  /** The names of the topics in which offsets without a topic id were loaded. */
  readonly loadedWithoutId = new Set<string>();
  readonly memory: StateMemory;
  /** The blank groups that stand in for those whose deletion is being written. */
  readonly #deleting = new WeakSet<AnyGroup>();
  #waitingBytes = 0;
  #journal: Journal | null = null;
  #refusal: ErrorCode = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;

  constructor(options: GroupRegistryOptions) {
    this.#options = options;
    this.memory = new StateMemory(options.memory);
    this.producers = new ProducerEpochs(options.clock, (producerId) => this.pendingIn.has(producerId));
  }

  /** NONE when requests are served. */
  get availability(): ErrorCode {
    if (this.#refusal !== ErrorCode.NONE) return this.#refusal;
    return this.#journal?.failure == null ? ErrorCode.NONE : ErrorCode.COORDINATOR_NOT_AVAILABLE;
  }

  /** NONE when requests that change something are served. */
  get writability(): ErrorCode {
    const isBehind = this.#waitingBytes > MAX_WAITING_BYTES;
    if (isBehind) limitReached("the bound on waiting commits");
    return this.availability || (isBehind ? ErrorCode.COORDINATOR_NOT_AVAILABLE : ErrorCode.NONE);
  }

  /** The journal while requests are served, or else null. */
  get journal(): Journal | null {
    return this.availability === ErrorCode.NONE ? this.#journal : null;
  }

  /** Returns a group. The entry of an idle group is valid only until other groups are used. */
  get(groupId: string): GroupEntry | undefined {
    const kept = this.#groups.get(groupId);
    return kept instanceof IdleGroup ? this.#restoreIdle(groupId, kept) : kept;
  }

  /** Returns a group for reading. An idle group stays idle, and its offsets stay packed. */
  peek(groupId: string): AnyGroup | undefined {
    const kept = this.#groups.get(groupId);
    if (!(kept instanceof IdleGroup)) return kept?.group;
    const copy = this.#newEntry(new DurableOffsets(groupId, this.#journal));
    this.#restoreGroup(copy, kept.type, []);
    return copy.group;
  }

  /** Like {@link get}, but restores no idle group. */
  active(groupId: string): GroupEntry | undefined {
    const kept = this.#groups.get(groupId);
    return kept instanceof IdleGroup ? undefined : kept;
  }

  /** Returns a group's durable offsets, for immediate use. */
  offsetsOf(groupId: string): DurableOffsets | undefined {
    const kept = this.#groups.get(groupId);
    if (kept instanceof IdleGroup) return kept.unpack(groupId, this.#journal!, this.#options.clock).offsets;
    return kept?.offsets.visible;
  }

  /** Returns the number of a group's durable offsets. */
  offsetCount(groupId: string): number | undefined {
    const kept = this.#groups.get(groupId);
    return kept instanceof IdleGroup ? kept.offsetCount : kept?.offsets.visible.size;
  }

  typeOf(groupId: string): AnyGroup["type"] | undefined {
    const kept = this.#groups.get(groupId);
    return kept instanceof IdleGroup ? kept.type : kept?.group.type;
  }

  get size(): number {
    return this.#groups.size;
  }

  list(): GroupListing[] {
    return Array.from(this.#groups, ([groupId, kept]) => listingOf(groupId, kept));
  }

  ids(): string[] {
    return [...this.#groups.keys()];
  }

  /** Returns the groups that have offsets of any stage in a topic, and possibly some that once had. */
  idsWithTopic(topic: string): string[] {
    const groupIds: string[] = [];
    for (const [groupId, kept] of this.#groups) {
      if (kept instanceof IdleGroup ? kept.mayHaveTopic(topic) : kept.offsets.hasTopic(topic)) groupIds.push(groupId);
    }
    return groupIds;
  }

  /** Loads the state once `ready` resolves. Resolves when loading has finished or failed. */
  async load(options: JournalOptions, ready?: Promise<void>): Promise<void> {
    try {
      await ready;
      const wallMs = () => this.#options.clock.wallMs();
      const journal = await Journal.open({
        ...options,
        isInFeed: hasOffsetsTopicRecord,
        isRenewal: repeatsOffset,
        wallMs,
      });
      this.#journal = journal;
      const groups = await this.#scan(journal);
      let count = 0;
      for (const [groupId, loaded] of groups) {
        if (++count % LOADED_AT_ONCE === 0) await yieldToEventLoop();
        if (loaded.parts !== undefined) continue;
        this.#restoreLoaded(loaded);
        groups.delete(groupId);
      }
      // Groups with members come last, so that their sessions begin when their heartbeats can be served.
      for (const loaded of groups.values()) this.#restoreLoaded(loaded);
      this.#refusal = ErrorCode.NONE;
    } catch (error) {
      this.#refusal = ErrorCode.COORDINATOR_NOT_AVAILABLE;
      this.#options.onProblem("group coordinator unavailable: group state cannot be read", error);
      options.onFailure?.();
    }
  }

  /** Fails pending requests, flushes changes and stops serving. */
  async stop(): Promise<void> {
    this.#refusal = ErrorCode.NOT_COORDINATOR;
    this.memory.close();
    for (const kept of this.#groups.values()) {
      if (kept instanceof IdleGroup) continue;
      kept.timer?.cancel();
      if (hasUnsavedRemoval(kept)) kept.effects.save();
      if (kept.group.type === "classic") kept.group.dissolve(ErrorCode.NOT_COORDINATOR);
    }
    await this.#journal?.close();
  }

  /** Returns the group, creating an empty classic group if none exists. */
  getOrCreate(groupId: string): GroupEntry {
    return this.get(groupId) ?? this.#create(new DurableOffsets(groupId, this.#journal));
  }

  #create(visible: DurableOffsets, departures?: Departures): GroupEntry {
    const entry = this.#newEntry(visible, departures);
    this.#groups.set(entry.groupId, entry);
    return entry;
  }

  #newEntry(visible: DurableOffsets, departures = new Departures(this.#options.clock)): GroupEntry {
    const { groupId } = visible;
    const effects: GroupEffects = {
      save: () => {
        if (entry.group.type !== "classic") return;
        entry.group.hasUnsavedRemoval = false;
        // The successors go last: until the group is durable, they are still needed.
        this.save(entry, [groupEntry(entry.group), ...successorRemovals(groupId, entry.group.predecessors.values())]);
        entry.group.predecessors.clear();
      },
      saveSuccessor: (formerId, member) => {
        const { group } = entry;
        if (group.type !== "classic") return;
        if (group.members.size <= MAX_REWRITTEN_MEMBERS) return effects.save();
        const storedId = group.predecessors.get(formerId) ?? formerId;
        group.predecessors.delete(formerId);
        group.predecessors.set(member.memberId, storedId);
        this.save(entry, [successorEntry(groupId, storedId, member)]);
      },
      answer: (give, refuse) => {
        // The broker's session may have ended while the request waited.
        if (this.#journal?.isDeposed) return refuse(ErrorCode.NOT_COORDINATOR);
        const saving = this.#savingOf(entry);
        if (saving === null) give();
        else saving.then(give, () => refuse(ErrorCode.COORDINATOR_NOT_AVAILABLE));
      },
      resubscribed: (before, after) => {
        if (entry.group.type !== "classic" || entry.offsets.isEmpty) return;
        const { protocolType } = entry.group;
        const topics = topicsIn(protocolType, before);
        if (after.length === 0 || !covers(topicsIn(protocolType, after), topics)) entry.departures.record(topics);
      },
      newMemberId: (prefix) => `${prefix.slice(0, MAX_PREFIX_LENGTH).toWellFormed()}-${this.#options.random.uuid()}`,
    };
    const entry: GroupEntry = {
      groupId,
      group: new ClassicGroup(groupId, effects, this.#options.clock.wallMs()),
      effects,
      offsets: new OffsetLedger(visible, () => this.resized(groupId)),
      departures,
      saving: null,
      isSaved: false,
      timer: null,
      timerDueMs: Infinity,
    };
    return entry;
  }

  /** Holds offsets until their transaction ends, and records the group in {@link pendingIn}. */
  hold(entry: GroupEntry, producerId: number, offsets: readonly PartitionOffset[]): OffsetChange {
    this.pendingIn.set(producerId, (this.pendingIn.get(producerId) ?? new Set<string>()).add(entry.groupId));
    return entry.offsets.hold(producerId, offsets);
  }

  newClassicGroup({ groupId, effects }: GroupEntry): ClassicGroup {
    return new ClassicGroup(groupId, effects, this.#options.clock.wallMs());
  }

  /** Appends entries of the group to the journal. Later responses wait until they are durable. */
  save(entry: GroupEntry, entries: readonly JournalEntry[]): void {
    if (entries.length > 0) entry.isSaved = true;
    if (entry.departures.hasChanged) {
      const leftAtMs = entry.departures.settle(entry.offsets.topics());
      // Departures come first: a crash must not keep a member's removal but lose the start of its offsets' retention.
      if (leftAtMs.size > 0) entries = [departuresEntry(entry.groupId, leftAtMs), ...entries];
    }
    if (this.#journal === null || entries.length === 0) return;
    const bytes = entries.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), CHANGE_BYTES);
    this.#waitingBytes += bytes;
    const saving = this.#journal.append(entries);
    entry.saving = saving;
    const done = () => {
      this.#waitingBytes -= bytes;
      if (hasUnsavedRemoval(entry)) entry.effects.save();
      if (entry.saving !== saving) return;
      entry.saving = null;
      this.resized(entry.groupId);
    };
    saving.then(done, done);
  }

  /** Returns a promise that resolves when all of the group's changes so far are durable; null if they are. */
  #savingOf(entry: GroupEntry): Promise<unknown> | null {
    this.#saveRemovals(entry);
    return hasUnsavedRemoval(entry) ? entry.saving!.then(() => entry.saving) : entry.saving;
  }

  /**
   * A classic group is saved as a whole. So the members that leave while a save is in flight share the next one, which
   * begins when that save ends.
   */
  #saveRemovals(entry: GroupEntry): void {
    if (hasUnsavedRemoval(entry) && entry.saving === null) entry.effects.save();
  }

  /** Saves a group that exists only in memory or through its offsets, so that it outlives them. */
  saveExistence(entry: GroupEntry): void {
    if (!entry.isSaved && !hasMembers(entry.group) && !this.#deleting.has(entry.group)) entry.effects.save();
  }

  /** Handles the group's expired deadlines, then runs `command`. */
  run<T>(entry: GroupEntry, command: (nowMs: number, wallMs: number) => T): T {
    const { clock, sessionClock } = this.#options;
    const nowMs = sessionClock.monotonicMs();
    const wallMs = clock.wallMs();
    entry.group.advance(nowMs, wallMs);
    const result = command(nowMs, wallMs);
    this.saveChanges(entry);
    this.#options.afterCommand(entry, nowMs, wallMs);
    this.#measure(entry);
    this.#arm(entry);
    return result;
  }

  /** Runs `command` and returns its result once its changes are durable, or `refused` if saving fails. */
  runSaved<T>(entry: GroupEntry, command: (nowMs: number, wallMs: number) => T, refused: T): T | Promise<T> {
    const result = this.run(entry, command);
    return this.#savingOf(entry)?.then(() => result, () => refused) ?? result;
  }

  /**
   * Appends a change, and applies it once it and all earlier ones are durable.
   * @param bytes the approximate memory that its entries hold until then
   */
  async append(change: OffsetChange, bytes = 0): Promise<ErrorCode> {
    if (this.#journal === null) return ErrorCode.COORDINATOR_NOT_AVAILABLE;
    this.#waitingBytes += CHANGE_BYTES + bytes;
    try {
      await this.#journal.append(change.entries);
    } catch {
      return ErrorCode.COORDINATOR_NOT_AVAILABLE;
    } finally {
      this.#waitingBytes -= CHANGE_BYTES + bytes;
    }
    change.apply();
    return ErrorCode.NONE;
  }

  /** Removes an empty group from the journal before it is replaced. Its offsets are kept. */
  removeFromJournal(entry: GroupEntry): void {
    if (entry.isSaved) this.save(entry, removalOf(entry.group));
    entry.isSaved = false;
  }

  /** Deletes a group without members, with its offsets and reserved member ids. Resolves once durable. */
  delete(entry: GroupEntry): Promise<ErrorCode> {
    const entries = [...(entry.isSaved ? removalOf(entry.group) : []), departuresRemoval(entry.groupId)];
    // A concurrent join or commit starts a new group, which is saved after the tombstones.
    const fresh = entry.group = this.newClassicGroup(entry);
    entry.isSaved = false;
    this.#deleting.add(fresh);
    const apply = () => {
      this.#deleting.delete(fresh);
      if (entry.group !== fresh || entry.isSaved || !isBlank(entry)) return;
      entry.timer?.cancel();
      this.#groups.delete(entry.groupId);
      this.memory.set(entry.groupId, 0);
    };
    return this.append(combineChanges([entry.offsets.clear(), { entries, apply }]));
  }

  /** Saves the changes that the group has accumulated. */
  saveChanges(entry: GroupEntry): void {
    this.#saveRemovals(entry);
    if (entry.group.type === "classic") return this.save(entry, []);
    const changes = entry.group.takeChanges();
    for (const topics of changes.unsubscribed) entry.departures.record(new Set(topics));
    this.save(entry, changeEntries(entry.group, changes));
  }

  #measure(entry: GroupEntry): void {
    const { groupId } = entry;
    if (this.#groups.get(groupId) !== entry) return;
    const isIdle = this.#canShrink(entry);
    this.memory.set(groupId, isIdle ? memoryOfIdle(entry) : memoryOfWhole(entry));
    this.#shrinkable.delete(entry);
    if (isIdle) this.#shrinkLater(entry);
  }

  /** Charges for a group that has changed outside {@link run}. */
  resized(groupId: string): void {
    const entry = this.#refusal === ErrorCode.NONE && this.get(groupId);
    if (entry) this.#measure(entry);
  }

  /** Whether the entry can be reduced to an {@link IdleGroup}, and be rebuilt cheaply from that and the journal. */
  #canShrink({ group, offsets, departures, saving, isSaved }: GroupEntry): boolean {
    if (!group.isIdle || saving !== null || this.#deleting.has(group)) return false;
    if (!offsets.isSettled || offsets.isRemoving) return false;
    if (group.type === "share" && group.isResetting) return false;
    if (!offsets.visible.canPack || offsets.visible.size > MAX_RESTORED_OFFSETS) return false;
    if (departures.size > offsets.visible.size + MAX_SPARE_DEPARTURES) return false;
    return (isSaved || !hadMembers(group)) && group.bytes <= MAX_RESTORED_BYTES;
  }

  #shrinkLater(entry: GroupEntry): void {
    if (this.#shrinkable.add(entry).size <= WHOLE_IDLE_GROUPS) return;
    const [oldest] = this.#shrinkable;
    this.#shrinkable.delete(oldest);
    if (this.active(oldest.groupId) !== oldest || !this.#canShrink(oldest)) return;
    oldest.timer?.cancel();
    const { groupId, protocolType, type } = listingOf(oldest.groupId, oldest);
    this.#groups.set(groupId, new IdleGroup(type, protocolType, oldest.offsets.visible, oldest.departures));
  }

  #restoreIdle(groupId: string, idle: IdleGroup): GroupEntry {
    const { offsets, departures } = idle.unpack(groupId, this.#journal!, this.#options.clock);
    const entry = this.#create(offsets, departures);
    this.#restoreGroup(entry, idle.type, []);
    this.#shrinkLater(entry);
    return entry;
  }

  /** Sorts the journal's entries by group. */
  async #scan(journal: Journal): Promise<Map<string, LoadedGroup>> {
    const groups = new Map<string, LoadedGroup>();
    let count = 0;
    for (const entry of journal.entries()) {
      if (++count % LOADED_AT_ONCE === 0) await yieldToEventLoop();
      const stored = this.#read(entry);
      if (stored === null) continue;
      const { groupId } = stored;
      const loaded = groups.get(groupId) ?? { offsets: new DurableOffsets(groupId, journal), types: [] };
      groups.set(groupId, loaded);
      if (stored.kind === "offset") loaded.offsets.set(this.#restoreOffset(stored));
      else if (stored.kind === "departures") loaded.hasDepartures = true;
      else if (stored.kind === "pending-offset" || stored.kind === "successor") (loaded.parts ??= []).push(stored);
      else if (stored.kind === "group") {
        loaded.types = ["classic", ...loaded.types];
        if (stored.group.members.length > 0 || stored.group.isRebalancing) loaded.parts ??= [];
      } else {
        if (!loaded.types.includes(stored.kind)) loaded.types = loaded.types.concat(stored.kind);
        if (stored.part !== "group") (loaded.parts ??= []).push(stored);
      }
    }
    return groups;
  }

  #restoreLoaded({ offsets, types, parts = [], hasDepartures }: LoadedGroup): void {
    const entry = this.#create(offsets);
    for (const stored of [...parts, ...hasDepartures ? this.#find([departuresRemoval(entry.groupId)]) : []]) {
      if (stored.kind === "departures") entry.departures.restore(stored.leftAtMs);
      if (stored.kind === "pending-offset") this.hold(entry, stored.producerId, [this.#restoreOffset(stored)]);
    }
    for (const type of types) this.#restoreGroup(entry, type, parts);
    const inUse = new Set(entry.group.type === "classic" ? entry.group.predecessors.values() : []);
    const obsolete = parts.flatMap((one) => one.kind === "successor" && !inUse.has(one.memberId) ? one.memberId : []);
    // A crash has cut their removal short.
    if (obsolete.length > 0) void this.append({ entries: successorRemovals(entry.groupId, obsolete), apply() {} });
    this.saveChanges(entry);
    runAsClient(NO_CLIENT, () => this.#measure(entry));
    this.#arm(entry);
  }

  /** Restores what the journal has under one type. @param parts includes the entries of the members */
  #restoreGroup(entry: GroupEntry, type: AnyGroup["type"], parts: readonly StoredEntry[]): void {
    const own = this.#find(removalOf({ type, groupId: entry.groupId }));
    if (type !== "classic") this.#restoreMembership(entry, type, [...own, ...parts]);
    else if (own[0]?.kind === "group") this.#restoreClassic(entry, own[0].group, parts);
  }

  /** Returns the entries that these tombstones would remove. */
  #find(tombstones: readonly JournalEntry[]): StoredEntry[] {
    return tombstones.flatMap(({ key }) => this.#journal!.get(key) ?? []).flatMap((found) => this.#read(found) ?? []);
  }

  #read(entry: JournalEntry): StoredEntry | null {
    try {
      return this.producers.restore(entry) ? null : readEntry(entry);
    } catch (error) {
      if (!(error instanceof MalformedFrame)) throw error;
      this.#options.onProblem("skipped an invalid entry in the group journal", error);
      return null;
    }
  }

  #restoreOffset({ topic, partition, offset }: Extract<StoredEntry, { offset: unknown }>): PartitionOffset {
    this.sequence = Math.max(this.sequence, offset.sequence);
    if (offset.topicId === undefined) this.loadedWithoutId.add(topic);
    else this.loadedTopics.set(offset.topicId, topic);
    return partitionOffsetOf(offset, topic, partition, toMonotonic(this.#options.clock, offset.committedAtMs));
  }

  #restoreClassic(entry: GroupEntry, stored: StoredGroup, parts: readonly StoredEntry[]): void {
    const nowMs = this.#options.sessionClock.monotonicMs();
    const { group } = entry;
    if (group.type !== "classic") return;
    entry.isSaved = true;
    group.generationId = stored.generationId;
    group.protocolType = stored.protocolType;
    group.leaderId = stored.leaderId;
    group.emptySinceMs = stored.emptySinceMs;
    group.state = stored.members.length > 0 ? "Stable" : "Empty";
    const successors = new Map(parts.flatMap((one) => one.kind === "successor" ? [[one.memberId, one]] : []));
    for (const { memberId, metadata, assignment } of stored.members) {
      const successor = successors.get(memberId);
      group.restore(successor?.successorId ?? memberId, successor?.metadata ?? metadata, assignment, nowMs);
      if (successor === undefined) continue;
      group.predecessors.set(successor.successorId, memberId);
      if (stored.leaderId === memberId) group.leaderId = successor.successorId;
    }
    if (stored.isRebalancing) group.begin(true, nowMs, this.#options.clock.wallMs());
    else group.adopt(stored.protocolName);
  }

  #restoreMembership(entry: GroupEntry, type: ManagedType, parts: readonly StoredEntry[]): void {
    const { groupId } = entry;
    const nowMs = this.#options.sessionClock.monotonicMs();
    const stored = new StoredMembership();
    for (const part of parts) if (part.kind === type) stored.add(part);
    const group = newGroup(type, groupId, this.#options);
    const leftOver = () => this.save(entry, membershipRemovals(group, stored.memberIds()));
    if (entry.isSaved) return leftOver();
    const state: GroupMembership = group;
    if (stored.group !== null) Object.assign(state, stored.group);
    const members = stored.members();
    if (stored.group === null && members.length === 0) return leftOver();
    for (const member of members) {
      if (state.restore(member)) state.renew(member, this.#options.sessionTimeoutMs(group), nowMs);
      else {
        this.#options.onProblem(
          `a member of group ${groupId} has a conflicting assignment and must rejoin`,
          member.memberId,
        );
      }
    }
    state.restored();
    entry.group = group;
    entry.isSaved = true;
  }

  #arm(entry: GroupEntry): void {
    const { wakeMs } = entry.group;
    if (wakeMs >= entry.timerDueMs) return;
    entry.timer?.cancel();
    entry.timerDueMs = wakeMs;
    const { sessionClock } = this.#options;
    const delayMs = Math.max(0, Math.ceil(wakeMs - sessionClock.monotonicMs()));
    entry.timer = sessionClock.schedule(delayMs, () => {
      entry.timer = null;
      entry.timerDueMs = Infinity;
      if (this.#refusal !== ErrorCode.NONE) return;
      const hadReservedIds = !entry.group.isIdle;
      this.run(entry, () => {});
      if (hadReservedIds && isBlank(entry)) void this.delete(entry);
    });
  }
}

function hasUnsavedRemoval({ group }: GroupEntry): boolean {
  return group.type === "classic" && group.hasUnsavedRemoval;
}

function memoryOfWhole({ groupId, group, offsets }: GroupEntry): number {
  return GROUP_BYTES + 3 * groupId.length + group.bytes + offsets.bytes;
}

/** Returns the approximate memory of an entry once it has shrunk to an {@link IdleGroup}. */
function memoryOfIdle({ groupId, group, offsets, departures, isSaved }: GroupEntry): number {
  const idBytes = Buffer.byteLength(groupId);
  const savedBytes = isSaved ? GROUP_ENTRY_BYTES + idBytes + group.bytes : 0;
  return IDLE_GROUP_BYTES + idBytes + savedBytes + offsets.visible.packedBytes + departures.packedBytes(idBytes);
}

function listingOf(groupId: string, kept: GroupEntry | IdleGroup): GroupListing {
  if (kept instanceof IdleGroup) return { groupId, protocolType: kept.protocolType, type: kept.type, state: "Empty" };
  const { group } = kept;
  return group.type === "classic"
    ? { groupId, protocolType: group.protocolType ?? "", type: group.type, state: group.state }
    : { groupId, protocolType: group.type, type: group.type, state: group.phase };
}

function hadMembers(group: AnyGroup): boolean {
  return group.type !== "classic" || group.protocolType !== null;
}

/** Whether the group has no offsets or reserved member ids, and never had members. */
function isBlank({ group, offsets }: GroupEntry): boolean {
  return group.isIdle && !hadMembers(group) && offsets.isEmpty;
}

/** Returns the tombstones for a group without members. */
function removalOf({ type, groupId }: Pick<AnyGroup, "type" | "groupId">): JournalEntry[] {
  return type === "classic" ? [groupRemoval(groupId)] : membershipRemovals({ type, groupId }, []);
}
