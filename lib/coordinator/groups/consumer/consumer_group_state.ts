/**
 * The state of a consumer-protocol group (KIP-848), and the transitions shared by members of both protocols. Pure: the
 * time is passed to each call, and changes to be saved accumulate until {@link takeChanges}.
 *
 * The group epoch is bumped whenever members, subscriptions or subscribed topics change. An assignor then computes the
 * target assignment for that epoch. Each member is reconciled with its target independently.
 *
 * Invariants:
 * - a partition has at most one owner: the member it was assigned to, until that member acknowledges the revocation or
 *   leaves the group;
 * - member epoch <= target epoch <= group epoch;
 * - `wakeMs` is never later than the next deadline.
 */

import type { Assignor } from "./assignors/assignor.ts";
import { assignByRange } from "./assignors/range.ts";
import { assignUniformly } from "./assignors/uniform.ts";
import {
  ConsumerMember,
  type ConsumerMetadata,
  type Current,
  JOINING_EPOCH,
  memoryOfConsumer,
  NOTHING_YET,
  sameMetadata,
  sameSubscription,
  sameTexts,
} from "./consumer_member.ts";
import { reconcile, revokeUnsubscribed } from "./reconciliation.ts";
import { SubscribedTopics } from "./subscribed_topics.ts";
import { overlap, samePartitions, type TopicPartitions } from "./topic_partitions.ts";
import type { TopicView } from "./topic_view.ts";

/** Approximate memory of an assigned partition. */
const PARTITION_BYTES = 128;

/** Assignors by the names that members may ask for. */
export const assignors: ReadonlyMap<string, Assignor> = new Map([
  ["uniform", assignUniformly],
  ["range", assignByRange],
]);

export type ConsumerGroupPhase = "Empty" | "Assigning" | "Reconciling" | "Stable";

/** The changes to be saved, accumulated since the last `takeChanges`. */
export interface ConsumerGroupChanges {
  /** Whether the group's own epochs or topics changed. */
  group: boolean;
  readonly metadata: Set<ConsumerMember>;
  readonly targets: Set<ConsumerMember>;
  readonly currents: Set<ConsumerMember>;
  /** Ids of removed members. */
  readonly removed: Set<string>;
  /** The former topics of members that left or changed their subscription. */
  readonly unsubscribed: (readonly string[])[];
}

export interface AssignmentRules {
  /** The assignor used if no member requests one. */
  readonly defaultAssignor: string;
  /** Minimum time between two target assignments of a large group. */
  readonly intervalMs: number;
}

/** Groups with more members do not get a new target assignment for every join or leave. */
const LARGE_GROUP = 200;

/** The epochs, members and partition owners of one group. */
export class ConsumerGroupState {
  /** Starts with an empty assignment in epoch 1, because a member epoch of 0 means joining. */
  epoch = 1;
  targetEpoch = 1;
  /** Whether the current request has bumped the epoch. */
  isRaised = false;
  /** Hash of the topics for which the target assignment was computed. */
  fingerprint: number;
  emptySinceMs: number;
  /** The earliest time at which {@link expired} can return a member, in monotonic ms. */
  wakeMs = Infinity;
  readonly members = new Map<string, ConsumerMember>();
  /** How many members speak the classic protocol. */
  classicCount = 0;
  #memberBytes = 0;
  readonly #byInstance = new Map<string, string>();
  /** The member that owns, or may still own, each partition. */
  readonly #owners = new Map<string, Map<number, string>>();
  readonly #subscribed: SubscribedTopics;
  #lists: ReadonlySet<readonly string[]> | null = null;
  #isUrgent = true;
  #assignedAtMs = -Infinity;
  #changes: ConsumerGroupChanges = noChanges();

  constructor(readonly groupId: string, readonly topics: TopicView, wallMs: number) {
    this.#subscribed = new SubscribedTopics(topics);
    this.fingerprint = this.#subscribed.fingerprint(new Set());
    this.emptySinceMs = wallMs;
  }

  get phase(): ConsumerGroupPhase {
    if (this.members.size === 0) return "Empty";
    if (this.epoch > this.targetEpoch) return "Assigning";
    for (const { current: { state, epoch } } of this.members.values()) {
      if (state !== "stable" || epoch !== this.targetEpoch) return "Reconciling";
    }
    return "Stable";
  }

  byInstance(instanceId: string): ConsumerMember | undefined {
    return this.members.get(this.#byInstance.get(instanceId) ?? "");
  }

  /** Returns the subscribed topics, some of which may not exist. */
  consumedTopics(): Set<string> {
    return new Set([...this.#listsInUse()].flat());
  }

  /** Adds a new member. Bumps the group epoch if it subscribes to anything. */
  enter(member: ConsumerMember): void {
    this.#put(member);
    this.#changes.metadata.add(member);
    this.#changes.group = true;
    if (member.metadata.topicNames.length > 0 || member.metadata.regex !== null) this.raiseEpoch();
  }

  /** Restores a member after a restart or upgrade. Drops it and returns false if another owns one of its partitions. */
  restore(member: ConsumerMember): boolean {
    for (const partitions of [member.current.assigned, member.current.revoking]) {
      for (const [topicId, indexes] of partitions) {
        const owners = this.#owners.get(topicId);
        if (owners !== undefined && [...indexes].some((index) => owners.has(index))) {
          this.#changes.removed.add(member.memberId);
          this.#changes.unsubscribed.push(this.#subscribed.of(member.metadata));
          return false;
        }
      }
    }
    this.#put(member);
    this.#own(member);
    this.epoch = Math.max(this.epoch, member.current.epoch);
    this.targetEpoch = Math.max(this.targetEpoch, member.current.epoch);
    return true;
  }

  /** Finishes restoring. Targets are recomputed if a member was dropped, or a partial save has left them inconsistent. */
  restored(): void {
    if (this.#changes.removed.size > 0) return this.raiseEpoch();
    const wanted = new Map<string, Set<number>>();
    for (const { target, current } of this.members.values()) {
      if (current.epoch === JOINING_EPOCH || overlap(target, wanted)) return this.raiseEpoch();
      for (const [topicId, indexes] of target) {
        const before = wanted.get(topicId) ?? new Set();
        wanted.set(topicId, before);
        for (const index of indexes) before.add(index);
      }
    }
    if (this.epoch !== this.targetEpoch) return;
    if (!this.#coversAll(wanted) || this.members.values().some((one) => this.#hasLostTopic(one))) this.raiseEpoch();
  }

  /** Returns whether a member's target has a topic that its regex no longer gives it, as after a change of ACLs. */
  #hasLostTopic({ metadata, topics, target }: ConsumerMember): boolean {
    if (metadata.regex === null) return false;
    const subscribed = new Set(topics.map((name) => this.topics.byName(name)?.topicId));
    return target.keys().some((topicId) => !subscribed.has(topicId));
  }

  /** Finishes an upgrade. The members' assignments remain the target if they are final and cover all partitions. */
  inherit(isFinal: boolean): void {
    this.fingerprint = this.#subscribed.fingerprint(this.#listsInUse());
    if (!isFinal || !this.#coversAll(this.#owners)) this.raiseEpoch();
    this.markAll();
  }

  /** Returns whether these partitions, by topic id, are all those of the subscribed topics. */
  #coversAll(partitions: ReadonlyMap<string, { readonly size: number }>): boolean {
    return [...this.consumedTopics()].flatMap((name) => this.topics.byName(name) ?? [])
      .every(({ topicId, partitionCount }) => partitions.get(topicId)?.size === partitionCount);
  }

  /** Removes a member and releases its partitions. */
  remove(member: ConsumerMember, wallMs: number): void {
    this.#takeOut(member);
    this.raiseEpoch();
    if (this.members.size === 0) this.emptySinceMs = wallMs;
  }

  /** Replaces a static member by one with a new id, which inherits its metadata and assignment. */
  replace(old: ConsumerMember, memberId: string): ConsumerMember {
    const next = new ConsumerMember(memberId, old.metadata);
    this.#takeOut(old);
    const { assigned, assignedAt } = old.current;
    next.current = { ...NOTHING_YET, assigned, assignedAt };
    next.target = old.target;
    this.#put(next);
    this.#own(next);
    for (const set of [this.#changes.metadata, this.#changes.targets, this.#changes.currents]) set.add(next);
    return next;
  }

  /** Updates a member's metadata. A changed subscription bumps the group epoch. */
  update(member: ConsumerMember, metadata: ConsumerMetadata): void {
    const before = member.metadata;
    if (sameMetadata(before, metadata)) return;
    this.classicCount += (metadata.classic === null ? 0 : 1) - (before.classic === null ? 0 : 1);
    if (metadata.instanceId !== before.instanceId) {
      this.#nameInstance(member.memberId, before.instanceId, metadata.instanceId);
    }
    this.#count(member, -1);
    member.metadata = metadata;
    this.#count(member, 1);
    this.#changes.metadata.add(member);
    // What a regex matches also depends on the ACLs of the host.
    const isSame = sameSubscription(before, metadata) &&
      (before.clientHost === metadata.clientHost || sameTexts(member.topics, this.#subscribed.of(metadata)));
    if (isSame) return;
    this.#changes.unsubscribed.push(member.topics);
    member.topics = this.#subscribed.of(metadata);
    this.#lists = null;
    this.#isUrgent = true;
    this.raiseEpoch();
  }

  raiseEpoch(): void {
    // One bump covers all changes of a request.
    if (!this.isRaised || this.epoch === this.targetEpoch) this.epoch++;
    this.isRaised = true;
    this.#changes.group = true;
  }

  setCurrent(member: ConsumerMember, current: Current): void {
    if (current === member.current) return;
    this.#disown(member);
    member.current = current;
    this.#own(member);
    this.#changes.currents.add(member);
  }

  /** Computes a new target assignment if one is due. */
  refreshTarget(rules: AssignmentRules, nowMs: number): void {
    this.#noticeTopics();
    if (this.epoch === this.targetEpoch) return;
    const isEarly = this.members.size > LARGE_GROUP && nowMs < this.#assignedAtMs + rules.intervalMs;
    if (isEarly && !this.#isUrgent) return;
    this.#makeTarget(this.preferredAssignor(rules));
    this.#assignedAtMs = nowMs;
    this.#isUrgent = false;
  }

  /** Moves a member one step towards its target. @param owned the partitions it reports; null if not reported */
  reconcile(member: ConsumerMember, owned: TopicPartitions | null): void {
    const goal = { epoch: this.targetEpoch, partitions: member.target };
    this.setCurrent(
      member,
      reconcile(member.current, goal, owned, (topicId, partition) => this.#isTaken(member, topicId, partition)),
    );
    if (member.current.state !== "unrevoked") return;
    const topicIds = new Set(member.topics.flatMap((name) => this.topics.byName(name)?.topicId ?? []));
    this.setCurrent(member, revokeUnsubscribed(member.current, topicIds));
  }

  /** Whether another member still owns a partition of this member's target. */
  waitsForOthers(member: ConsumerMember): boolean {
    for (const [topicId, partitions] of member.target) {
      for (const partition of partitions) if (this.#isTaken(member, topicId, partition)) return true;
    }
    return false;
  }

  /** Returns the assignor that most members request. */
  preferredAssignor({ defaultAssignor }: AssignmentRules): string {
    const votes = new Map<string, number>();
    let best = defaultAssignor;
    for (const { metadata: { assignor } } of this.members.values()) {
      if (assignor === null || !assignors.has(assignor)) continue;
      const count = (votes.get(assignor) ?? 0) + 1;
      votes.set(assignor, count);
      if (count > (votes.get(best) ?? 0)) best = assignor;
    }
    return best;
  }

  /** Returns the members whose session or rebalance timeout has expired. */
  expired(nowMs: number): ConsumerMember[] {
    if (nowMs < this.wakeMs) return [];
    const gone: ConsumerMember[] = [];
    let wakeMs = Infinity;
    for (const member of this.members.values()) {
      if (member.dueMs <= nowMs) gone.push(member);
      else wakeMs = Math.min(wakeMs, member.dueMs);
    }
    this.wakeMs = wakeMs;
    return gone;
  }

  wakeBy(member: ConsumerMember): void {
    if (member.dueMs < this.wakeMs) this.wakeMs = member.dueMs;
  }

  /** Returns and clears the changes to be saved. */
  takeChanges(): ConsumerGroupChanges {
    const changes = this.#changes;
    this.#changes = noChanges();
    return changes;
  }

  /** Marks the whole state as changed. */
  markAll(): void {
    this.#changes.group = true;
    for (const set of [this.#changes.metadata, this.#changes.targets, this.#changes.currents]) {
      for (const member of this.members.values()) set.add(member);
    }
  }

  #noticeTopics(): void {
    if (this.#subscribed.renew()) {
      // ACLs can change one member's topics while those of the whole group stay the same.
      let isChanged = false;
      for (const member of this.members.values()) {
        const [before, now] = [member.topics, this.#subscribed.of(member.metadata)];
        isChanged ||= before.length !== now.length || now.some((name, at) => name !== before[at]);
        member.topics = now;
      }
      this.#lists = null;
      const fingerprint = this.#subscribed.fingerprint(this.#listsInUse());
      if (fingerprint === this.fingerprint && !isChanged) return;
      this.#isUrgent = true;
      if (this.epoch === this.targetEpoch) this.raiseEpoch();
    }
  }

  #makeTarget(assignorName: string): void {
    const lists = this.#listsInUse();
    const counts = new Map<string, number>();
    const ids = new Map<readonly string[], readonly string[]>();
    for (const list of lists) {
      const topics = list.flatMap((name) => this.topics.byName(name) ?? []);
      for (const { topicId, partitionCount } of topics) counts.set(topicId, partitionCount);
      ids.set(list, topics.map(({ topicId }) => topicId));
    }
    const members = Array.from(this.members.values(), ({ memberId, metadata: { instanceId }, topics, target }) => ({
      memberId,
      instanceId,
      topicIds: ids.get(topics) ?? [],
      target,
    }));
    const assign = assignors.get(assignorName) ?? assignUniformly;
    for (const [memberId, target] of assign(members, counts)) {
      const member = this.members.get(memberId)!;
      if (samePartitions(member.target, target)) continue;
      member.target = target;
      this.#changes.targets.add(member);
    }
    this.targetEpoch = this.epoch;
    this.fingerprint = this.#subscribed.fingerprint(lists);
    this.#changes.group = true;
  }

  #listsInUse(): ReadonlySet<readonly string[]> {
    if (this.#lists === null) {
      this.#lists = new Set(Array.from(this.members.values(), ({ topics }) => topics));
      this.#subscribed.forgetUnused(this.#lists);
    }
    return this.#lists;
  }

  #isTaken({ memberId }: ConsumerMember, topicId: string, partition: number): boolean {
    const owner = this.#owners.get(topicId)?.get(partition);
    return owner !== undefined && owner !== memberId;
  }

  /** The approximate memory of the members and their partitions. */
  get bytes(): number {
    return this.#owners.values().reduce((sum, { size }) => sum + size * PARTITION_BYTES, this.#memberBytes);
  }

  #count({ memberId, metadata }: ConsumerMember, step: 1 | -1): void {
    this.#memberBytes += step * memoryOfConsumer(this.groupId, memberId, metadata);
  }

  #put(member: ConsumerMember): void {
    const { memberId, metadata } = member;
    this.members.set(memberId, member);
    this.#count(member, 1);
    this.#changes.removed.delete(memberId);
    this.#nameInstance(memberId, null, metadata.instanceId);
    if (metadata.classic !== null) this.classicCount++;
    member.topics = this.#subscribed.of(metadata);
    this.#lists = null;
  }

  #takeOut(member: ConsumerMember): void {
    const { memberId, metadata } = member;
    this.#disown(member);
    this.members.delete(memberId);
    this.#count(member, -1);
    this.#nameInstance(memberId, metadata.instanceId, null);
    if (metadata.classic !== null) this.classicCount--;
    this.#lists = null;
    const { metadata: changed, targets, currents, removed } = this.#changes;
    for (const set of [changed, targets, currents]) set.delete(member);
    removed.add(memberId);
    this.#changes.unsubscribed.push(member.topics);
  }

  #nameInstance(memberId: string, before: string | null, now: string | null): void {
    if (before !== null && this.#byInstance.get(before) === memberId) this.#byInstance.delete(before);
    if (now !== null) this.#byInstance.set(now, memberId);
  }

  #own({ memberId, current: { assigned, revoking } }: ConsumerMember): void {
    for (const partitions of [assigned, revoking]) {
      for (const [topicId, indexes] of partitions) {
        const owners = this.#owners.get(topicId) ?? new Map<number, string>();
        this.#owners.set(topicId, owners);
        for (const index of indexes) owners.set(index, memberId);
      }
    }
  }

  #disown({ memberId, current: { assigned, revoking } }: ConsumerMember): void {
    for (const partitions of [assigned, revoking]) {
      for (const [topicId, indexes] of partitions) {
        const owners = this.#owners.get(topicId);
        if (owners === undefined) continue;
        for (const index of indexes) if (owners.get(index) === memberId) owners.delete(index);
        if (owners.size === 0) this.#owners.delete(topicId);
      }
    }
  }
}

function noChanges(): ConsumerGroupChanges {
  return {
    group: false,
    metadata: new Set(),
    targets: new Set(),
    currents: new Set(),
    removed: new Set(),
    unsubscribed: [],
  };
}
