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

import { limitReached, NO_CLIENT, runAsClient } from "../../base/client.ts";
import { type Clock, type Random, type Timer, yieldToEventLoop } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import { MemoryPool } from "../../base/memory_budget.ts";
import { MalformedFrame } from "../../protocol/malformed_frame.ts";
import { Journal, type JournalEntry, type JournalOptions } from "../../storage/journal/journal.ts";
import { StateMemory } from "../state_memory.ts";
import { ClassicGroup } from "./classic/classic_group.ts";
import type { GroupEffects, GroupState } from "./classic/classic_requests.ts";
import {
  departuresEntry,
  departuresRemoval,
  groupEntry,
  groupRemoval,
  readEntry,
  type StoredEntry,
  type StoredGroup,
} from "./group_store.ts";
import { type AnyGroup, type ManagedGroup, newGroup } from "./group_types.ts";
import { GroupMembership, type GroupPhase } from "./membership/group_membership.ts";
import type { TopicView } from "./membership/topic_view.ts";
import { changeEntries, membershipRemovals, StoredMembership } from "./membership_store.ts";
import { combineChanges, type OffsetChange, OffsetLedger } from "./offset_ledger.ts";
import { covers, Departures, hasMembers, toMonotonic, topicsIn } from "./offset_retention.ts";
import type { CommittedOffsets, PartitionOffset } from "./offsets.ts";
import { hasOffsetsTopicRecord } from "./offsets_topic_records.ts";
import { ProducerEpochs } from "./producer_epochs.ts";

export interface GroupRegistryOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly topics: TopicView;
  readonly memory?: MemoryPool | undefined;
  /** Returns the session timeout of a group's members, in ms. */
  sessionTimeoutMs(group: ManagedGroup): number;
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

/** What remains in memory of a group without members or changes in flight. */
export interface IdleGroup extends GroupListing {
  readonly visible: CommittedOffsets;
  readonly departures: Departures;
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
const IDLE_GROUP_BYTES = 1024;
/** So many idle groups of a shard stay whole, those that were used last. */
const WHOLE_IDLE_GROUPS = 32;
/** A larger group, such as one with a large topology, would take long to restore. */
const MAX_RESTORED_BYTES = 16 * 1024;
/** The event loop runs whenever so many entries have been loaded. */
const LOADED_AT_ONCE = 4096;

/** The in-memory groups of one shard, backed by its journal. */
export class GroupRegistry {
  readonly #options: GroupRegistryOptions;
  readonly #groups = new Map<string, GroupEntry | IdleGroup>();
  /** The entries that may shrink next, oldest first. */
  readonly #shrinkable = new Set<GroupEntry>();
  /** By producer id: the groups in which its transaction has pending offsets. */
  readonly pendingIn = new Map<number, Set<string>>();
  readonly producers: ProducerEpochs;
  /** The highest sequence number of any offset. */
  sequence = 0;
  readonly memory: StateMemory;
  /** The blank groups that stand in for those whose deletion is being written. */
  readonly #deleting = new WeakSet<AnyGroup>();
  #waitingBytes = 0;
  #journal: Journal | null = null;
  #refusal: ErrorCode = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS;
  /** Called after each command, with the group it was for. */
  afterCommand: (entry: GroupEntry, nowMs: number, wallMs: number) => void = () => {};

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
    return kept === undefined || "group" in kept ? kept : this.#restoreIdle(kept);
  }

  /** Like {@link get}, but restores no idle group. */
  active(groupId: string): GroupEntry | undefined {
    const kept = this.#groups.get(groupId);
    return kept && "group" in kept ? kept : undefined;
  }

  /** Returns a group's durable offsets. */
  offsetsOf(groupId: string): CommittedOffsets | undefined {
    const kept = this.#groups.get(groupId);
    return kept && "group" in kept ? kept.offsets.visible : kept?.visible;
  }

  list(): GroupListing[] {
    return Array.from(this.#groups.values(), listingOf);
  }

  /** Returns all groups, except the idle groups that are not wanted. */
  *all(isWanted?: (idle: IdleGroup) => boolean): Iterable<GroupEntry> {
    for (const kept of this.#groups.values()) {
      if ("group" in kept) yield kept;
      else if (isWanted?.(kept)) yield this.#restoreIdle(kept);
    }
  }

  /** Loads the state once `ready` resolves. Resolves when loading has finished or failed. */
  async load(options: JournalOptions, ready?: Promise<void>): Promise<void> {
    try {
      await ready;
      const wallMs = () => this.#options.clock.wallMs();
      const journal = await Journal.open({ ...options, isInFeed: hasOffsetsTopicRecord, wallMs });
      this.#journal = journal;
      const memberships = new Map<string, StoredMembership>();
      const classicGroups = new Map<string, StoredGroup>();
      let count = 0;
      for (const entry of journal.entries()) {
        if (++count % LOADED_AT_ONCE === 0) await yieldToEventLoop();
        const stored = this.#read(entry);
        if (stored?.kind === "group") classicGroups.set(stored.groupId, stored.group);
        else if (stored?.kind === "offset" || stored?.kind === "pending-offset") this.#restoreOffset(stored);
        else if (stored?.kind === "departures") this.getOrCreate(stored.groupId).departures.restore(stored.leftAtMs);
        else if (stored !== null) {
          const key = `${stored.kind} ${stored.groupId}`;
          if (!memberships.has(key)) memberships.set(key, new StoredMembership(stored.kind, stored.groupId));
          memberships.get(key)!.add(stored);
        }
      }
      // The sessions of members begin when their heartbeats can be served.
      const nowMs = this.#options.clock.monotonicMs();
      for (const [groupId, stored] of classicGroups) this.#restoreClassic(groupId, stored, nowMs);
      for (const stored of memberships.values()) this.#restoreMembership(stored, nowMs);
      this.#refusal = ErrorCode.NONE;
      for (const entry of this.all()) {
        runAsClient(NO_CLIENT, () => this.#measure(entry));
        this.#arm(entry);
      }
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
    for (const { group, timer } of this.all()) {
      timer?.cancel();
      if (group.type === "classic") group.dissolve(ErrorCode.NOT_COORDINATOR);
    }
    await this.#journal?.close();
  }

  /** Returns the group, creating an empty classic group if none exists. */
  getOrCreate(groupId: string): GroupEntry {
    return this.get(groupId) ?? this.#create(groupId);
  }

  #create(groupId: string, idle?: IdleGroup): GroupEntry {
    const effects: GroupEffects = {
      save: () => {
        if (entry.group.type === "classic") this.save(entry, [groupEntry(entry.group)]);
      },
      answer: (give, refuse) => {
        // The broker's session may have ended while the request waited.
        if (this.#journal?.isDeposed) refuse(ErrorCode.NOT_COORDINATOR);
        else if (entry.saving === null) give();
        else entry.saving.then(give, () => refuse(ErrorCode.COORDINATOR_NOT_AVAILABLE));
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
      offsets: new OffsetLedger(groupId, () => this.#resized(groupId), idle?.visible),
      departures: idle?.departures ?? new Departures(this.#options.clock),
      saving: null,
      isSaved: false,
      timer: null,
      timerDueMs: Infinity,
    };
    this.#groups.set(groupId, entry);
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
      if (entry.saving !== saving) return;
      entry.saving = null;
      this.#resized(entry.groupId);
    };
    saving.then(done, done);
  }

  /** Saves a group that exists only in memory or through its offsets, so that it outlives them. */
  saveExistence(entry: GroupEntry): void {
    if (!entry.isSaved && !hasMembers(entry.group) && !this.#deleting.has(entry.group)) entry.effects.save();
  }

  /** Handles the group's expired deadlines, then runs `command`. */
  run<T>(entry: GroupEntry, command: (nowMs: number, wallMs: number) => T): T {
    const { clock } = this.#options;
    const nowMs = clock.monotonicMs();
    const wallMs = clock.wallMs();
    entry.group.advance(nowMs, wallMs);
    const result = command(nowMs, wallMs);
    this.saveChanges(entry);
    this.afterCommand(entry, nowMs, wallMs);
    this.#measure(entry);
    this.#arm(entry);
    return result;
  }

  /** Runs `command` and returns its result once its changes are durable, or `refused` if saving fails. */
  runSaved<T>(entry: GroupEntry, command: (nowMs: number, wallMs: number) => T, refused: T): T | Promise<T> {
    const result = this.run(entry, command);
    return entry.saving === null ? result : entry.saving.then(() => result, () => refused);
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
    return this.append(combineChanges([entry.offsets.delete((offsets) => offsets.all()), { entries, apply }]));
  }

  /** Saves the changes that the group has accumulated. */
  saveChanges(entry: GroupEntry): void {
    if (entry.group.type === "classic") return this.save(entry, []);
    const changes = entry.group.takeChanges();
    for (const topics of changes.unsubscribed) entry.departures.record(new Set(topics));
    this.save(entry, changeEntries(entry.group, changes));
  }

  #measure(entry: GroupEntry): void {
    const { groupId, group, offsets } = entry;
    if (this.#groups.get(groupId) !== entry) return;
    const isIdle = this.#canShrink(entry);
    this.memory.set(
      groupId,
      (isIdle ? IDLE_GROUP_BYTES : GROUP_BYTES) + 3 * groupId.length + group.bytes + offsets.bytes,
    );
    this.#shrinkable.delete(entry);
    if (isIdle) this.#shrinkLater(entry);
  }

  #resized(groupId: string): void {
    const entry = this.#refusal === ErrorCode.NONE && this.get(groupId);
    if (entry) this.#measure(entry);
  }

  /** Whether the journal and an {@link IdleGroup} together have all of the entry. */
  #canShrink({ group, offsets, saving, isSaved }: GroupEntry): boolean {
    if (!group.isIdle || !offsets.isSettled || saving !== null || this.#deleting.has(group)) return false;
    if (group.type === "share" && group.isResetting) return false;
    return (isSaved || !hadMembers(group)) && group.bytes <= MAX_RESTORED_BYTES;
  }

  #shrinkLater(entry: GroupEntry): void {
    if (this.#shrinkable.add(entry).size <= WHOLE_IDLE_GROUPS) return;
    const [oldest] = this.#shrinkable;
    this.#shrinkable.delete(oldest);
    if (this.active(oldest.groupId) !== oldest || !this.#canShrink(oldest)) return;
    oldest.timer?.cancel();
    const { groupId, protocolType, type, state } = listingOf(oldest);
    const { offsets: { visible }, departures } = oldest;
    this.#groups.set(groupId, { groupId, protocolType, type, state, visible, departures });
  }

  #restoreIdle(idle: IdleGroup): GroupEntry {
    const { groupId, type } = idle;
    const entry = this.#create(groupId, idle);
    const nowMs = this.#options.clock.monotonicMs();
    if (type !== "classic") entry.group = newGroup(type, groupId, this.#options);
    for (const { key } of removalOf(idle)) {
      const found = this.#journal!.get(key);
      const stored = found && this.#read(found);
      if (!stored || !("group" in stored)) continue;
      if (stored.kind === "group") this.#restoreClassic(groupId, stored.group, nowMs);
      else Object.assign(entry.group, stored.group);
      entry.isSaved = true;
    }
    if (entry.group.type !== "classic") entry.group.restored();
    this.#shrinkLater(entry);
    return entry;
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

  #restoreOffset(stored: Extract<StoredEntry, { offset: unknown }>): void {
    const { groupId, topic, partition, offset } = stored;
    const one = { topic, partition, ...offset, sinceMs: toMonotonic(this.#options.clock, offset.committedAtMs) };
    this.sequence = Math.max(this.sequence, offset.sequence);
    if (stored.kind === "offset") this.getOrCreate(groupId).offsets.visible.set(one);
    else this.hold(this.getOrCreate(groupId), stored.producerId, [one]);
  }

  #restoreClassic(groupId: string, stored: StoredGroup, nowMs: number): void {
    const entry = this.getOrCreate(groupId);
    const { group } = entry;
    if (group.type !== "classic") return;
    entry.isSaved = true;
    group.generationId = stored.generationId;
    group.protocolType = stored.protocolType;
    group.leaderId = stored.leaderId;
    group.emptySinceMs = stored.emptySinceMs;
    group.state = stored.members.length > 0 ? "Stable" : "Empty";
    for (const { memberId, metadata, assignment } of stored.members) {
      group.restore(memberId, metadata, assignment, nowMs);
    }
    if (stored.isRebalancing) group.begin(true, nowMs, this.#options.clock.wallMs());
    else group.adopt(stored.protocolName);
  }

  #restoreMembership(stored: StoredMembership, nowMs: number): void {
    const { type, groupId } = stored;
    const entry = this.getOrCreate(groupId);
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
    this.saveChanges(entry);
  }

  #arm(entry: GroupEntry): void {
    const { wakeMs } = entry.group;
    if (wakeMs >= entry.timerDueMs) return;
    entry.timer?.cancel();
    entry.timerDueMs = wakeMs;
    const { clock } = this.#options;
    const delayMs = Math.max(0, Math.ceil(wakeMs - clock.monotonicMs()));
    entry.timer = clock.schedule(delayMs, () => {
      entry.timer = null;
      entry.timerDueMs = Infinity;
      if (this.#refusal !== ErrorCode.NONE) return;
      const hadReservedIds = !entry.group.isIdle;
      this.run(entry, () => {});
      if (hadReservedIds && isBlank(entry)) void this.delete(entry);
    });
  }
}

function listingOf(kept: GroupEntry | IdleGroup): GroupListing {
  const { groupId } = kept;
  if (!("group" in kept)) return { groupId, protocolType: kept.protocolType, type: kept.type, state: kept.state };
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
function removalOf({ type, groupId }: AnyGroup | IdleGroup): JournalEntry[] {
  return type === "classic" ? [groupRemoval(groupId)] : membershipRemovals({ type, groupId }, []);
}
