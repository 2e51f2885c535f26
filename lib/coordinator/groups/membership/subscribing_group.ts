/** What consumer and share groups have in common: members subscribe to topics, and are assigned their partitions. */

import { limitReached } from "../../../base/client.ts";
import type { Assignor } from "./assignor.ts";
import { GroupMembership, type MembershipSettings } from "./group_membership.ts";
import { Member, memoryOfTexts } from "./member.ts";
import { revokeUnsubscribed } from "./reconciliation.ts";
import { type GroupRefusal, invalidRequest } from "./replies.ts";
import { SubscribedTopics, type Subscriber } from "./subscribed_topics.ts";
import type { TopicPartitions } from "./topic_partitions.ts";

/** Maximum number of topic names in a subscription. */
const MAX_TOPICS = 100_000;

/** A group whose assignments have topic ids as keys. */
export abstract class SubscribingGroup<M extends Subscriber> extends GroupMembership<M> {
  readonly #subscribed = new SubscribedTopics(this.topics);
  #lists: ReadonlySet<readonly string[]> | null = null;

  protected abstract assignorOf(settings: MembershipSettings): Assignor;

  consumedTopics(): Set<string> {
    return new Set([...this.#listsInUse()].flat());
  }

  /** Bumps the group epoch if the member subscribes to anything. */
  override enter(member: Member<M>): void {
    super.enter(member);
    if (member.metadata.topicNames.length > 0 || member.metadata.regex !== null) this.raiseEpoch();
  }

  /** A changed subscription bumps the group epoch. */
  override update(member: Member<M>, metadata: M): boolean {
    const before = member.metadata;
    if (!super.update(member, metadata)) return false;
    // What a regex matches also depends on the ACLs of the user and host.
    const isSame = before.regex === metadata.regex && before.user === metadata.user &&
      sameTexts(before.topicNames, metadata.topicNames) &&
      (before.clientHost === metadata.clientHost || sameTexts(member.topics, this.#subscribed.of(metadata)));
    if (isSame) return true;
    this.changes.unsubscribed.push(member.topics);
    const formerTopics = member.topics;
    this.#subscribe(member);
    // A member must not keep a topic that it has left. Further topics can wait for the assignment interval.
    this.isUrgent ||= !new Set(formerTopics).isSubsetOf(new Set(member.topics));
    this.raiseEpoch();
    return true;
  }

  override reconcile(member: Member<M>, owned: TopicPartitions | null): void {
    super.reconcile(member, owned);
    if (member.current.state !== "unrevoked") return;
    this.setCurrent(member, revokeUnsubscribed(member.current, this.#topicIdsOf(member)));
  }

  protected memoryOf({ regex, topicNames }: M): number {
    return memoryOfTexts([regex, ...topicNames]);
  }

  protected isComplete(targets: TopicPartitions): boolean {
    // After a change of ACLs, a target may have a topic that the member's regex no longer gives it.
    const hasLostTopic = (one: Member<M>) =>
      one.metadata.regex !== null && !this.#topicIdsOf(one).isSupersetOf(one.target);
    return !this.members.values().some(hasLostTopic) &&
      [...this.consumedTopics()].flatMap((name) => this.topics.byName(name) ?? [])
        .every(({ topicId, partitionCount }) => targets.get(topicId)?.size === partitionCount);
  }

  protected noticeChanges(_: MembershipSettings): void {
    if (!this.#subscribed.renew()) return;
    // ACLs can change one member's topics while those of the whole group stay the same.
    let isChanged = false;
    for (const member of this.members.values()) {
      const before = member.topics;
      this.#subscribe(member);
      isChanged ||= before.length !== member.topics.length || member.topics.some((name, at) => name !== before[at]);
    }
    if (this.currentFingerprint() === this.fingerprint && !isChanged) return;
    this.isUrgent = true;
    if (this.epoch === this.targetEpoch) this.raiseEpoch();
  }

  protected assign(settings: MembershipSettings): ReadonlyMap<string, TopicPartitions> {
    const counts = new Map<string, number>();
    const ids = new Map<readonly string[], readonly string[]>();
    for (const list of this.#listsInUse()) {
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
    return this.assignorOf(settings)(members, counts);
  }

  protected override put(member: Member<M>): void {
    super.put(member);
    this.#subscribe(member);
  }

  protected override takeOut(member: Member<M>): void {
    super.takeOut(member);
    this.#lists = null;
  }

  #subscribe(member: Member<M>): void {
    member.topics = this.#subscribed.of(member.metadata);
    this.#lists = null;
  }

  #topicIdsOf({ topics }: Member<M>): Set<string> {
    return new Set(topics.flatMap((name) => this.keyOf(name) ?? []));
  }

  #listsInUse(): ReadonlySet<readonly string[]> {
    if (this.#lists === null) {
      this.#lists = new Set(Array.from(this.members.values(), ({ topics }) => topics));
      this.#subscribed.forgetUnused(this.#lists);
    }
    return this.#lists;
  }
}

/** Returns a member's topic names after a heartbeat; `before` itself if they are the same. */
export function topicNamesAfter(before: readonly string[], sent: readonly string[] | null): readonly string[] {
  return sent === null || sameTexts(before, sent) ? before : [...new Set(sent)];
}

/** Returns the error for a subscription that is too large, or null. */
export function subscriptionProblem(topicNames: readonly string[] | null): GroupRefusal | null {
  if ((topicNames?.length ?? 0) <= MAX_TOPICS) return null;
  limitReached("the bound on subscribed topics");
  return invalidRequest("SubscribedTopicNames has too many topics.");
}

/** Whether two lists have the same members, in any order. */
function sameTexts(a: readonly string[], b: readonly string[]): boolean {
  return a === b || new Set(a).symmetricDifference(new Set(b)).size === 0;
}
