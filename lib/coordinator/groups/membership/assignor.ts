/** Types and helpers shared by the server-side assignors (KIP-848). */

import type { TopicPartitions } from "./topic_partitions.ts";

export interface AssignorMember {
  readonly memberId: string;
  readonly instanceId: string | null;
  /** Unique ids of the subscribed topics that exist. Members may share one array. */
  readonly topicIds: readonly string[];
  /** The member's previous target assignment. */
  readonly target: TopicPartitions;
}

/**
 * Assigns every partition to members that subscribe to its topic: to exactly one, except in share groups.
 *
 * @param partitionCounts by topic id; covers at least all subscribed topics
 * @returns the assignment of every member, by member id
 */
export type Assignor = (
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<string, number>,
) => Map<string, TopicPartitions>;

/** Returns the subscribers of each topic, in the order of `members`. */
export function consumersByTopic<M extends AssignorMember>(members: readonly M[]): Map<string, M[]> {
  const consumers = new Map<string, M[]>();
  for (const member of members) {
    for (const topicId of member.topicIds) {
      const others = consumers.get(topicId);
      if (others === undefined) consumers.set(topicId, [member]);
      else others.push(member);
    }
  }
  return consumers;
}
