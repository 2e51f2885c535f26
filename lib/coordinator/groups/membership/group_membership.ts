/**
 * The members and epochs of a consumer (KIP-848), share (KIP-932) or streams group (KIP-1071). Pure: the time is passed
 * to each call, and changes to be saved accumulate until {@link GroupMembership.takeChanges}.
 *
 * The group epoch is bumped whenever the members or their topics change. An assignor then computes the target assignment
 * for that epoch. Each member is reconciled with its target independently.
 *
 * A member needs *claims* to work on a partition. The type of the group says which, and so what members may share.
 *
 * Invariants:
 * - a claim has at most one owner: the member that was assigned the partition, until that member acknowledges the
 *   revocation or leaves the group;
 * - member epoch <= target epoch <= group epoch;
 * - `wakeMs` is never later than the next deadline.
 */

import { ErrorCode } from "../../../base/errors.ts";
import {
  assignmentEpoch,
  type ClientMetadata,
  type CurrentAssignment,
  INITIAL_ASSIGNMENT,
  JOINING_EPOCH,
  Member,
  memoryOfMember,
} from "./member.ts";
import { reconcile } from "./reconciliation.ts";
import {
  countPartitions,
  overlap,
  PartitionsBuilder,
  samePartitions,
  type TopicPartitions,
  union,
} from "./topic_partitions.ts";
import { fingerprintOf, type TopicView } from "./topic_view.ts";

/** Approximate memory of an assigned partition. */
const PARTITION_BYTES = 128;
/** A group with more members is too costly to assign anew for every join or leave. */
const LARGE_GROUP = 200;

export type GroupPhase = "Empty" | "NotReady" | "Assigning" | "Reconciling" | "Stable";

/** The changes to be saved, accumulated since the last `takeChanges`. */
export interface GroupChanges<M extends ClientMetadata = ClientMetadata> {
  /** Whether the group's own epochs or topics changed. */
  group: boolean;
  /** The names of changed fields that are large, and have journal entries of their own. */
  readonly fields: Set<string>;
  readonly metadata: Set<Member<M>>;
  readonly targets: Set<Member<M>>;
  readonly currents: Set<Member<M>>;
  /** Ids of removed members. */
  readonly removed: Set<string>;
  /** The former topics of members that left or changed their subscription. */
  readonly unsubscribed: (readonly string[])[];
}

/** The settings that each type of group has. */
export interface MembershipSettings {
  /** The names of the available assignors, the default first. */
  readonly assignors: readonly string[];
  /** Minimum time between two target assignments, unless topics change or a member unsubscribes. */
  readonly assignmentIntervalMs: number;
  /** Kafka's default interval holds only for large groups: a delayed member is idle until its next heartbeat. */
  readonly isIntervalDefault: boolean;
  readonly sessionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  readonly maxSize: number;
}

/** The epochs, members and claims of one group. */
export abstract class GroupMembership<M extends ClientMetadata = ClientMetadata> {
  abstract readonly type: string;
  /** Starts with an empty assignment in epoch 1, because a member epoch of 0 means joining. */
  epoch = 1;
  targetEpoch = 1;
  /** Whether the current request has bumped the epoch. */
  isRaised = false;
  /** Hash of the topics for which the target assignment was computed. */
  fingerprint: number;
  /** When {@link advance} is due, in monotonic ms. */
  wakeMs = Infinity;
  readonly members = new Map<string, Member<M>>();
  protected changes: GroupChanges<M> = noChanges();
  /** Whether the next target assignment must not wait for the assignment interval. */
  protected isUrgent = true;
  #assignedAtMs = -Infinity;
  #bytes = 0;
  readonly #byInstance = new Map<string, string>();
  /** By claim and partition: the member that owns, or may still own, the partition. */
  readonly #owners = new Map<string, Map<number, string>>();

  /** @param emptySinceMs the wall-clock time at which the last member left */
  constructor(readonly groupId: string, readonly topics: TopicView, public emptySinceMs: number) {
    this.fingerprint = fingerprintOf([], topics);
  }

  /** Returns the topics that the members consume, some of which may not exist. */
  abstract consumedTopics(): Set<string>;

  /** Returns the names of the claims that a member needs for each partition under this key of an assignment. */
  protected abstract claimsOf(metadata: M, key: string): readonly string[];

  /** Returns the approximate memory of what the metadata has beyond {@link ClientMetadata}. */
  protected abstract memoryOf(metadata: M): number;

  /** Bumps the group epoch if the topics or settings have changed in a way that needs a new assignment. */
  protected abstract noticeChanges(settings: MembershipSettings): void;

  /** Computes the target assignment of every member, by member id. */
  protected abstract assign(settings: MembershipSettings): ReadonlyMap<string, TopicPartitions>;

  /** Whether the members' targets, which together have these partitions, leave nothing out. */
  protected abstract isComplete(targets: TopicPartitions): boolean;

  get phase(): GroupPhase {
    if (this.members.size === 0) return "Empty";
    if (this.epoch > this.targetEpoch) return "Assigning";
    for (const { current: { state, epoch } } of this.members.values()) {
      if (state !== "stable" || epoch !== this.targetEpoch) return "Reconciling";
    }
    return "Stable";
  }

  /** Whether the group has no members. */
  get isIdle(): boolean {
    return this.members.size === 0;
  }

  /** The approximate memory of the members and their partitions. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Returns by how much {@link bytes} would grow if a new or present member had this metadata. */
  growthBy(memberId: string, metadata: M): number {
    const before = this.members.get(memberId)?.metadata;
    if (before === undefined) return this.#bytesOf(memberId, metadata);
    return sameFields(before, metadata) ? 0 : this.#bytesOf(memberId, metadata) - this.#bytesOf(memberId, before);
  }

  byInstance(instanceId: string): Member<M> | undefined {
    return this.members.get(this.#byInstance.get(instanceId) ?? "");
  }

  /** Adds a new member. */
  enter(member: Member<M>): void {
    this.put(member);
    this.changes.metadata.add(member);
    this.changes.group = true;
  }

  /** Restores a member after a restart or upgrade. Drops it and returns false if another owns one of its partitions. */
  restore(member: Member<M>): boolean {
    if (this.waitsForOthers(member, union(member.current.assigned, member.current.revoking))) {
      this.changes.removed.add(member.memberId);
      this.changes.unsubscribed.push([...this.consumedTopics()]);
      return false;
    }
    this.put(member);
    this.epoch = Math.max(this.epoch, member.current.epoch);
    this.targetEpoch = Math.max(this.targetEpoch, member.current.epoch);
    return true;
  }

  /** Finishes restoring. Targets are recomputed if a member was dropped, or a partial save has left them inconsistent. */
  restored(): void {
    if (this.changes.removed.size > 0) return this.raiseEpoch();
    const claimed = new PartitionsBuilder();
    const targets = new PartitionsBuilder();
    for (const { metadata, target, current } of this.members.values()) {
      const claims = new Map(this.#claims(metadata, target));
      if (current.epoch === JOINING_EPOCH || overlap(claims, claimed.build())) return this.raiseEpoch();
      claimed.addAll(claims);
      targets.addAll(target);
    }
    if (this.epoch === this.targetEpoch && !this.isComplete(targets.build())) this.raiseEpoch();
  }

  /** Removes a member and releases its partitions. */
  remove(member: Member<M>, wallMs: number): void {
    this.takeOut(member);
    this.raiseEpoch();
    if (this.members.size > 0) return;
    this.emptySinceMs = wallMs;
    this.targetEpoch = this.epoch;
    this.fingerprint = this.currentFingerprint();
  }

  /** Replaces a static member by one with a new id, which inherits its metadata and assignment. */
  replace(old: Member<M>, memberId: string): Member<M> {
    const next = new Member<M>(memberId, old.metadata);
    this.takeOut(old);
    const { assigned, assignedAt } = old.current;
    next.current = { ...INITIAL_ASSIGNMENT, assigned, assignedAt };
    next.target = old.target;
    this.put(next);
    for (const set of [this.changes.metadata, this.changes.targets, this.changes.currents]) set.add(next);
    return next;
  }

  /** Updates a member's metadata. Returns whether it has changed. */
  update(member: Member<M>, metadata: M): boolean {
    if (sameFields(member.metadata, metadata)) return false;
    this.count(member, -1);
    member.metadata = metadata;
    this.count(member, 1);
    this.changes.metadata.add(member);
    return true;
  }

  raiseEpoch(): void {
    // One bump covers all changes of a request.
    if (!this.isRaised || this.epoch === this.targetEpoch) this.epoch++;
    this.isRaised = true;
    this.changes.group = true;
  }

  setCurrent(member: Member<M>, current: CurrentAssignment): void {
    if (current === member.current) return;
    this.#hold(member, -1);
    member.current = current;
    this.#hold(member, 1);
    this.changes.currents.add(member);
  }

  /** Computes a new target assignment if one is due. */
  refreshTarget(settings: MembershipSettings, nowMs: number): void {
    this.noticeChanges(settings);
    if (this.epoch === this.targetEpoch || this.isEarly(settings, nowMs)) return;
    for (const [memberId, target] of this.assign(settings)) {
      const member = this.members.get(memberId)!;
      if (samePartitions(member.target, target)) continue;
      member.target = target;
      this.changes.targets.add(member);
    }
    this.targetEpoch = this.epoch;
    this.fingerprint = this.currentFingerprint();
    this.changes.group = true;
    this.#assignedAtMs = nowMs;
    this.isUrgent = false;
  }

  /** Moves a member one step towards its target. @param owned the partitions it reports; null if not reported */
  reconcile(member: Member<M>, owned: TopicPartitions | null, partitions = member.target): void {
    const targetAssignment = { epoch: this.targetEpoch, partitions };
    this.setCurrent(
      member,
      reconcile(member.current, targetAssignment, owned, (key, index) => this.#isTaken(member, key, index)),
    );
  }

  /** Whether another member owns a claim that this member needs for the partitions. */
  waitsForOthers(member: Member<M>, partitions = member.target): boolean {
    return partitions.entries().some(([key, indexes]) =>
      indexes.values().some((index) => this.#isTaken(member, key, index))
    );
  }

  /** Precedes every request. Removes members whose session or rebalance timeout has expired. */
  advance(nowMs: number, wallMs: number): void {
    this.isRaised = false;
    if (nowMs < this.wakeMs) return;
    this.wakeMs = Infinity;
    for (const member of this.members.values()) {
      if (member.dueMs <= nowMs) this.remove(member, wallMs);
      else this.wakeBy(member);
    }
  }

  /** Starts a member's session again, and its rebalance timeout if it has partitions to revoke and none is running. */
  renew(member: Member<M>, sessionTimeoutMs: number, nowMs: number): void {
    member.sessionEndMs = nowMs + sessionTimeoutMs;
    member.rebalanceDueMs = member.current.state === "unrevoked"
      ? Math.min(member.rebalanceDueMs, nowMs + member.metadata.rebalanceTimeoutMs)
      : Infinity;
    this.wakeBy(member);
  }

  wakeBy(member: Member<M>): void {
    if (member.dueMs < this.wakeMs) this.wakeMs = member.dueMs;
  }

  /** Returns and clears the changes to be saved. */
  takeChanges(): GroupChanges<M> {
    const changes = this.changes;
    this.changes = noChanges();
    return changes;
  }

  /** Marks the whole state as changed. */
  markAll(): void {
    this.changes.group = true;
    for (const set of [this.changes.metadata, this.changes.targets, this.changes.currents]) {
      for (const member of this.members.values()) set.add(member);
    }
  }

  /**
   * Returns the error for an offset commit or fetch by this member in this epoch, or NONE.
   *
   * @param generationOrEpoch negative for a non-member
   * @param knowsEpochs whether the request version supports member epochs
   */
  offsetsProblem(memberId: string, generationOrEpoch: number, knowsEpochs: boolean): ErrorCode {
    const member = this.members.get(memberId);
    if (member === undefined) return ErrorCode.UNKNOWN_MEMBER_ID;
    if (!knowsEpochs) return ErrorCode.UNSUPPORTED_VERSION;
    return generationOrEpoch === member.current.epoch ? ErrorCode.NONE : ErrorCode.STALE_MEMBER_EPOCH;
  }

  /**
   * Like {@link offsetsProblem}, for a commit. An earlier epoch is accepted if the member has owned all the partitions
   * ever since (KIP-1251): the responses with later epochs may have crossed the commit.
   */
  commitProblem(
    memberId: string,
    epoch: number,
    knowsEpochs: boolean,
    partitions: readonly { readonly topic: string; readonly partition: number }[],
  ): ErrorCode {
    if (epoch < 0 && this.isIdle) return ErrorCode.NONE;
    const current = this.members.get(memberId)?.current;
    const isOnlyLate = current !== undefined && epoch < current.epoch &&
      partitions.every(({ topic, partition }) => assignmentEpoch(current, this.keyOf(topic) ?? "", partition) <= epoch);
    return this.offsetsProblem(memberId, isOnlyLate ? current.epoch : epoch, knowsEpochs);
  }

  /** Returns the key under which assignments have the partitions of a topic. */
  protected keyOf(topic: string): string | undefined {
    return this.topics.byName(topic)?.topicId;
  }

  protected currentFingerprint(): number {
    return fingerprintOf(this.consumedTopics(), this.topics);
  }

  /** Whether a new target assignment has to wait. */
  protected isEarly({ assignmentIntervalMs, isIntervalDefault }: MembershipSettings, nowMs: number): boolean {
    if (this.isUrgent || (isIntervalDefault && this.members.size <= LARGE_GROUP)) return false;
    return nowMs < this.#assignedAtMs + assignmentIntervalMs;
  }

  protected put(member: Member<M>): void {
    this.members.set(member.memberId, member);
    this.count(member, 1);
    this.changes.removed.delete(member.memberId);
  }

  protected takeOut(member: Member<M>): void {
    this.members.delete(member.memberId);
    this.count(member, -1);
    const { metadata, targets, currents, removed, unsubscribed } = this.changes;
    for (const set of [metadata, targets, currents]) set.delete(member);
    removed.add(member.memberId);
    unsubscribed.push(member.topics);
  }

  /** Adds (1) or removes (-1) all that is derived from a member's metadata. */
  protected count(member: Member<M>, step: 1 | -1): void {
    const { memberId, metadata } = member;
    this.#bytes += step * this.#bytesOf(memberId, metadata);
    this.#hold(member, step);
    if (metadata.instanceId !== null) setOwner(this.#byInstance, metadata.instanceId, memberId, step);
  }

  #bytesOf(memberId: string, metadata: M): number {
    return memoryOfMember(this.groupId, memberId, metadata) + this.memoryOf(metadata);
  }

  #claims(metadata: M, partitions: TopicPartitions) {
    return partitions.entries().flatMap(([key, indexes]) =>
      this.claimsOf(metadata, key).map((claim) => [claim, indexes] as const)
    );
  }

  #isTaken({ memberId, metadata }: Member<M>, key: string, index: number): boolean {
    return this.claimsOf(metadata, key).some((claim) => (this.#owners.get(claim)?.get(index) ?? memberId) !== memberId);
  }

  /** Takes (1) or releases (-1) the claims for a member's current partitions. */
  #hold({ memberId, metadata, current }: Member<M>, step: 1 | -1): void {
    for (const partitions of [current.assigned, current.revoking]) {
      this.#bytes += step * countPartitions(partitions) * PARTITION_BYTES;
      for (const [claim, indexes] of this.#claims(metadata, partitions)) {
        const owners = this.#owners.get(claim) ?? new Map<number, string>();
        for (const index of indexes) setOwner(owners, index, memberId, step);
        if (owners.size === 0) this.#owners.delete(claim);
        else this.#owners.set(claim, owners);
      }
    }
  }
}

function setOwner<Key>(owners: Map<Key, string>, key: Key, memberId: string, step: 1 | -1): void {
  if (step === 1) owners.set(key, memberId);
  else if (owners.get(key) === memberId) owners.delete(key);
}

/** Compares lists and objects by identity: metadata keeps those that a heartbeat only repeats. */
function sameFields<M extends object>(a: M, b: M): boolean {
  for (const key in { ...a, ...b }) if (a[key] !== b[key]) return false;
  return true;
}

function noChanges<M extends ClientMetadata>(): GroupChanges<M> {
  return {
    group: false,
    fields: new Set(),
    metadata: new Set(),
    targets: new Set(),
    currents: new Set(),
    removed: new Set(),
    unsubscribed: [],
  };
}
