/**
 * The `simple` assignor of share groups (KIP-932). All partitions get the same number of members: the smallest that
 * leaves no member idle. The members' loads differ by at most one, and they keep their partitions as far as that allows.
 * If the members' subscriptions differ, this holds for each topic on its own.
 */

import { type Assignor, type AssignorMember, consumersByTopic } from "../membership/assignor.ts";
import { PartitionsBuilder } from "../membership/topic_partitions.ts";

/** A partition, and how many more members it takes. */
interface Slot {
  readonly topicId: string;
  readonly index: number;
  room: number;
}

interface Sharer extends AssignorMember {
  readonly assigned: PartitionsBuilder;
}

/** Computes a balanced, sticky assignment in which members may share partitions. */
export const assignSimply: Assignor = (members, partitionCounts) => {
  const sharers = members.map((member) => ({ ...member, assigned: new PartitionsBuilder() }));
  const byTopic = consumersByTopic(sharers);
  if (byTopic.values().every(({ length }) => length === members.length)) {
    spread(sharers, [...byTopic.keys()], partitionCounts);
  } else for (const [topicId, subscribers] of byTopic) spread(subscribers, [topicId], partitionCounts);
  return new Map(sharers.map(({ memberId, assigned }) => [memberId, assigned.build()]));
};

/** Assigns the partitions of topics to members that subscribe to them all. */
function spread(members: readonly Sharer[], topicIds: readonly string[], counts: ReadonlyMap<string, number>): void {
  const total = topicIds.reduce((sum, topicId) => sum + counts.get(topicId)!, 0);
  if (total === 0) return;
  const room = Math.ceil(members.length / total);
  const slots = topicIds.map((topicId) =>
    Array.from({ length: counts.get(topicId)! }, (_, index): Slot => ({ topicId, index, room }))
  );
  const least = Math.floor(total * room / members.length);
  const hands = members.map(({ target, assigned }) => ({
    assigned,
    held: new Set<Slot>(),
    previous: topicIds.flatMap((topicId, at) =>
      [...target.get(topicId) ?? []].flatMap((index) => slots[at][index] ?? [])
    ),
  }));
  const fill = ({ held, assigned }: typeof hands[number], offered: Iterable<Slot>, size: number) => {
    for (const slot of offered) {
      if (held.size >= size) break;
      if (slot.room === 0 || held.has(slot)) continue;
      held.add(slot);
      assigned.add(slot.topicId, slot.index);
      if (--slot.room === 0) free.delete(slot);
    }
    return held.size >= size;
  };
  const free = new Set(slots.flat());
  let larger = total * room % members.length;
  for (const hand of hands) fill(hand, hand.previous, least);
  for (const hand of hands) if (larger > 0 && fill(hand, hand.previous, least + 1)) larger--;
  for (const size of [least, least + 1]) for (const hand of hands) fill(hand, free, size);
}
