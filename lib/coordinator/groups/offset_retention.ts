/**
 * When offsets expire (KIP-211). Offsets of subscribed topics never do. For the others, retention runs from the commit
 * or from when the topic's last subscriber left, whichever is later. In a group without members, it starts no earlier
 * than when the last member left. OffsetCommit v2 to v4 can set the retention time.
 *
 * Retention counts elapsed time. The wall clock only carries ages from one coordinator to the next.
 */

import { type Clock, expiryMs } from "../../base/clock.ts";
import { CONSUMER_PROTOCOL_TYPE, subscribedTopics } from "../../protocol/messages/consumer_protocol.ts";
import type { MemberProtocol } from "./classic/group_member.ts";
import type { AnyGroup } from "./group_types.ts";
import type { PartitionOffset } from "./offsets.ts";

/** Topic names, or "all" if they cannot be known. */
export type SubscribedTopicNames = ReadonlySet<string> | "all";

/** Stands for the group as a whole. No topic has this name. */
export const WHOLE_GROUP = "";

/** Converts a stored wall-clock time to monotonic ms. A time in the future counts as now. */
export function toMonotonic(clock: Clock, wallMs: number): number {
  return clock.monotonicMs() - Math.max(0, expiryMs(clock) - wallMs);
}

/** {@link Departures} in a form that JSON can hold. */
export type PackedDepartures = [topic: string, monotonicMs: number][];

/** Approximate memory, excluding strings: of the departures' journal entry, and of a topic there and in packed form. */
const ENTRY_BYTES = 80;
const DEPARTURE_BYTES = 24;

/** When a subscriber last left each topic for which one group has offsets. */
export class Departures {
  /** In monotonic ms. */
  #leftAtMs: Map<string, number> | null = null;
  /** The topics that were left since the last {@link settle}; null if there is nothing to save. */
  #recent: Set<string> | "all" | null = null;

  /** @param packed the result of {@link pack} */
  constructor(readonly clock: Clock, packed: PackedDepartures = []) {
    if (packed.length > 0) this.#leftAtMs = new Map(packed);
  }

  get size(): number {
    return this.#leftAtMs?.size ?? 0;
  }

  pack(): PackedDepartures {
    return Array.from(this.#leftAtMs ?? [], ([topic, leftAtMs]) => [topic, Math.ceil(leftAtMs)]);
  }

  /** Returns the approximate memory in packed form, with the journal entry. */
  packedBytes(idBytes: number): number {
    if (!this.#leftAtMs?.size) return 0;
    return this.#leftAtMs.keys().reduce(
      (sum, topic) => sum + DEPARTURE_BYTES + 2 * topic.length,
      ENTRY_BYTES + idBytes,
    );
  }

  /** Whether {@link settle} is due. */
  get hasChanged(): boolean {
    return this.#recent !== null;
  }

  /** Notes that a member has left the group, or these topics. */
  record(topics: SubscribedTopicNames): void {
    if (topics === "all" || this.#recent === "all") this.#recent = "all";
    else {
      this.#recent ??= new Set();
      for (const topic of [WHOLE_GROUP, ...topics]) this.#recent.add(topic);
    }
  }

  /** Timestamps new departures, and forgets all but `topics`. Returns the times to store, in wall-clock ms. */
  settle(topics: ReadonlySet<string>): Map<string, number> {
    const nowMs = this.clock.monotonicMs();
    const wallMs = this.clock.wallMs();
    const before = new Map(this.#leftAtMs);
    this.#leftAtMs = new Map();
    for (const topic of topics.size === 0 ? [] : [WHOLE_GROUP, ...topics]) {
      const leftAtMs = this.#recent === "all" || this.#recent?.has(topic) ? nowMs : before.get(topic);
      if (leftAtMs !== undefined) this.#leftAtMs.set(topic, leftAtMs);
    }
    this.#recent = null;
    return new Map(Array.from(this.#leftAtMs, ([topic, leftAtMs]) => [topic, Math.ceil(wallMs - nowMs + leftAtMs)]));
  }

  /** Restores the result of {@link settle}. */
  restore(stored: Iterable<[topic: string, wallMs: number]>): void {
    this.#leftAtMs ??= new Map();
    for (const [topic, wallMs] of stored) this.#leftAtMs.set(topic, toMonotonic(this.clock, wallMs));
  }

  /** Returns when an offset of a topic without subscribers expires, in monotonic ms. */
  expiryOf(offset: PartitionOffset, retentionMs: number, hasMembers: boolean): number {
    const isCustom = offset.expiresAtMs >= 0;
    const leftAtMs = this.#leftAtMs?.get(hasMembers || isCustom ? offset.topic : WHOLE_GROUP) ?? -Infinity;
    return Math.max(offset.sinceMs, leftAtMs) + (isCustom ? offset.expiresAtMs - offset.committedAtMs : retentionMs);
  }
}

/** Whether the group has members. Reserved member ids do not count. */
export function hasMembers(group: AnyGroup): boolean {
  return group.type !== "classic" ? !group.isIdle : group.state !== "Empty";
}

/** Returns the topics that the group's members subscribe to. */
export function subscriptionsOf(group: AnyGroup): SubscribedTopicNames {
  if (group.type !== "classic") return group.consumedTopics();
  return topicsIn(group.protocolType, [...group.members.values()].flatMap(({ metadata }) => metadata.protocols));
}

/** Returns the topics that classic members subscribe to with these protocols. */
export function topicsIn(protocolType: string | null, protocols: readonly MemberProtocol[]): SubscribedTopicNames {
  const topics = new Set<string>();
  for (const { metadata } of protocols) {
    const named = protocolType === CONSUMER_PROTOCOL_TYPE ? subscribedTopics(metadata) : null;
    if (named === null) return "all";
    for (const topic of named) topics.add(topic);
  }
  return topics;
}

/** Whether `whole` has all topics of `part`. */
export function covers(whole: SubscribedTopicNames, part: SubscribedTopicNames): boolean {
  return whole === "all" || (part !== "all" && part.isSubsetOf(whole));
}
