/** Reads and changes the offsets of share groups. All functions throw {@link BrokerRefusal}. */

import { ErrorCode } from "../../../base/errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { BrokerRefusal, type Permission } from "../../../network/client/broker_refusal.ts";
import { ClusterClient, isMoving } from "../../../network/client/cluster_client.ts";
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
} from "../../../protocol/messages/share_offsets.ts";
import { Message } from "../../../protocol/schema.ts";
import { requireAccepted } from "../groups.ts";

/** What a share group's lag in a partition consists of, in offsets. Apache Kafka reports all of it as waiting. */
export interface Backlog {
  readonly waiting: number;
  readonly locked: number;
  readonly delayed: number;
  /** Not yet written to the dead-letter topic. */
  readonly deadLetters: number;
  readonly locks: readonly { readonly memberId: string; readonly count: number }[];
}

export interface SharePosition extends TopicPartition {
  /** The start offset. */
  readonly offset: number;
  readonly lag: number;
  readonly backlog: Backlog;
}

/** Returns the positions in the partitions in which a group has begun. */
export async function sharePositions(client: ClusterClient, groupId: string): Promise<SharePosition[]> {
  return (await allSharePositions(client, groupId)).filter(({ offset }) => offset >= 0);
}

/** Returns the positions in all partitions of a group's topics. The offset is −1 where the group has not begun. */
export async function allSharePositions(client: ClusterClient, groupId: string): Promise<SharePosition[]> {
  const request = { groups: [{ groupId, topics: null }] };
  const { groups: [{ topics }] } = await ask(
    client,
    groupId,
    describeShareGroupOffsetsRequest,
    describeShareGroupOffsetsResponse,
    request,
    ({ groups }) => [...groups, ...groups[0].topics.flatMap(({ partitions }) => partitions)],
  );
  return topics.flatMap(({ topicName: topic, partitions }) =>
    partitions.map(
      ({ partitionIndex, startOffset, lag, locks, delayed, deadLetters }) => {
        const locked = locks.reduce((sum, { count }) => sum + count, 0);
        const backlog = { waiting: lag - locked - delayed - deadLetters, locked, delayed, deadLetters, locks };
        return { topic, partition: partitionIndex, offset: startOffset, lag, backlog };
      },
    )
  );
}

/** Sets the start offsets of a group without members, which need not exist. Durable when it resolves. */
export async function setStartOffsets(
  client: ClusterClient,
  groupId: string,
  starts: readonly (TopicPartition & { readonly offset: number })[],
): Promise<void> {
  const topics = Array.from(Map.groupBy(starts, ({ topic }) => topic), ([topicName, some]) => (
    { topicName, partitions: some.map(({ partition, offset }) => ({ partitionIndex: partition, startOffset: offset })) }
  ));
  const { responses } = await ask(
    client,
    groupId,
    alterShareGroupOffsetsRequest,
    alterShareGroupOffsetsResponse,
    { groupId, topics },
    (
      reply,
    ) => [
      reply,
      ...reply.responses.flatMap(({ partitions }) => partitions.filter(({ errorCode }) => isMoving(errorCode))),
    ],
    "Read",
  );
  requireAccepted(groupId, responses.map(({ topicName: name, partitions }) => ({ name, partitions })));
}

/** Removes the state of a group without members from a topic. Durable when it resolves. */
export async function deleteShareOffsets(client: ClusterClient, groupId: string, topicName: string): Promise<void> {
  await ask(client, groupId, deleteShareGroupOffsetsRequest, deleteShareGroupOffsetsResponse, {
    groupId,
    topics: [{ topicName }],
  }, (reply) => [reply, ...reply.responses]);
}

/** Asks the coordinator, and throws the first error among the parts of its reply. */
async function ask<Input, Value>(
  client: ClusterClient,
  groupId: string,
  request: Message<unknown, Input>,
  response: Message<Value, unknown>,
  value: Input,
  partsOf: (reply: Value) => readonly { readonly errorCode: number }[],
  needs: Permission = "Describe",
): Promise<Value> {
  const codeOf = (reply: Value) => partsOf(reply).find(({ errorCode }) => errorCode)?.errorCode ?? ErrorCode.NONE;
  const reply = await client.coordinator(groupId, request, response, value, codeOf);
  if (codeOf(reply) !== ErrorCode.NONE) throw new BrokerRefusal(`share group ${groupId}`, codeOf(reply), null, needs);
  return reply;
}
