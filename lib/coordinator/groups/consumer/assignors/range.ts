/**
 * The `range` assignor. Each topic is split into one contiguous range per consumer, longer ranges first. Consumers have
 * the same order for all topics: static members first, by instance id. Topics of equal size are therefore
 * co-partitioned, and a static member keeps its range under a new member id.
 */

import { type Assignor, type AssignorMember, consumersByTopic } from "../../membership/assignor.ts";
import { PartitionsBuilder } from "../../membership/topic_partitions.ts";

/** Assigns each consumer one range of every topic that it subscribes to. */
export const assignByRange: Assignor = (members, partitionCounts) => {
  const builders = new Map(members.map(({ memberId }) => [memberId, new PartitionsBuilder()]));
  for (const [topicId, consumers] of consumersByTopic([...members].sort(inOrder))) {
    const partitionCount = partitionCounts.get(topicId) ?? 0;
    const length = Math.floor(partitionCount / consumers.length);
    const longer = partitionCount % consumers.length;
    let partition = 0;
    for (const [rank, { memberId }] of consumers.entries()) {
      const end = partition + length + (rank < longer ? 1 : 0);
      for (; partition < end; partition++) builders.get(memberId)!.add(topicId, partition);
    }
  }
  return new Map(Array.from(builders, ([memberId, builder]) => [memberId, builder.build()]));
};

function inOrder(a: AssignorMember, b: AssignorMember): number {
  if (a.instanceId !== null && b.instanceId !== null) return compare(a.instanceId, b.instanceId);
  if (a.instanceId !== null) return -1;
  if (b.instanceId !== null) return 1;
  return compare(a.memberId, b.memberId);
}

function compare(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0;
}
