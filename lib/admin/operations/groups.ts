/** Group queries. Results have the same shape for all types of groups. */

import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient, TopicMetadata } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";
import {
  consumerGroupDescribeRequest,
  consumerGroupDescribeResponse,
} from "../../protocol/messages/consumer_group_describe.ts";
import { type NamedPartitions, readAssignment } from "../../protocol/messages/consumer_protocol.ts";
import { deleteGroupsRequest, deleteGroupsResponse } from "../../protocol/messages/delete_groups.ts";
import { describeGroupsRequest, describeGroupsResponse } from "../../protocol/messages/describe_groups.ts";
import { listGroupsRequest, listGroupsResponse } from "../../protocol/messages/list_groups.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../protocol/messages/offset_commit.ts";
import { offsetFetchRequest, offsetFetchResponse } from "../../protocol/messages/offset_fetch.ts";
import { shareGroupDescribeRequest, shareGroupDescribeResponse } from "../../protocol/messages/share_group_describe.ts";
import {
  streamsGroupDescribeRequest,
  streamsGroupDescribeResponse,
} from "../../protocol/messages/streams_group_describe.ts";
import { type InputOf, type Message, ZERO_UUID } from "../../protocol/schema.ts";

export const groupTypes = ["classic", "consumer", "share", "streams"] as const;

/** A group in a list. `coordinator` is a node id. */
export interface ListedGroup {
  readonly groupId: string;
  readonly type: string;
  readonly protocolType: string;
  readonly state: string;
  readonly coordinator: number;
}

export interface DescribedMember {
  readonly memberId: string;
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly host: string;
  readonly partitions: readonly TopicPartition[];
  /** In a streams group: task ids, such as `1_0` for partition 0 of subtopology 1. */
  readonly tasks?: { readonly active: readonly string[]; readonly standby: readonly string[] };
}

export interface DescribedGroup {
  readonly groupId: string;
  readonly type: typeof groupTypes[number];
  readonly state: string;
  readonly assignor: string;
  readonly members: readonly DescribedMember[];
}

/** A committed offset. */
export interface CommittedPartitionOffset extends TopicPartition {
  readonly offset: Int64;
  readonly metadata: string;
}

/** Lists the groups of these brokers, or of all, sorted by id. */
export async function listGroups(client: ClusterClient, nodeIds?: readonly number[]): Promise<ListedGroup[]> {
  const groups: ListedGroup[] = [];
  for (const coordinator of nodeIds ?? await client.nodeIds()) {
    const reply = await client.node(coordinator, listGroupsRequest, listGroupsResponse, {
      statesFilter: [],
      typesFilter: [],
    });
    if (reply.errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`groups of broker ${coordinator}`, reply.errorCode);
    for (const { groupId, groupType, protocolType, groupState } of reply.groups) {
      groups.push({ groupId, type: groupType.toLowerCase(), protocolType, state: groupState, coordinator });
    }
  }
  return groups.sort((a, b) => a.groupId < b.groupId ? -1 : 1);
}

/** Describes a group of any type. @throws {BrokerRefusal} if it does not exist */
export async function describeGroup(client: ClusterClient, groupId: string): Promise<DescribedGroup> {
  const classic = await client.coordinator(
    groupId,
    describeGroupsRequest,
    describeGroupsResponse,
    { groups: [groupId], includeAuthorizedOperations: false },
    ({ groups }) => groups[0].errorCode,
  );
  const [{ errorCode, groupState, protocolData, members }] = classic.groups;
  if (errorCode === ErrorCode.NONE && groupState !== "Dead") {
    return {
      groupId,
      type: "classic",
      state: groupState,
      assignor: protocolData,
      members: members.map((one) =>
        memberOf({ ...one, instanceId: one.groupInstanceId }, readAssignment(one.memberAssignment) ?? [])
      ),
    };
  }
  const group = await describeSubscribers(client, groupId, "consumer") ??
    await describeSubscribers(client, groupId, "share") ?? await describeStreams(client, groupId);
  if (group === null) {
    throw new BrokerRefusal(`group ${groupId}`, errorCode || ErrorCode.GROUP_ID_NOT_FOUND, null, "Describe");
  }
  return group;
}

/** Returns null if the group is of another type, or the type is disabled. @throws {BrokerRefusal} */
async function describeWith<Group extends { errorCode: number }>(
  client: ClusterClient,
  groupId: string,
  request: Message<unknown, InputOf<typeof consumerGroupDescribeRequest>>,
  response: Message<{ groups: Group[] }, unknown>,
): Promise<Group | null> {
  const asked = { groupIds: [groupId], includeAuthorizedOperations: false };
  const { groups: [group] } = await client.coordinator(
    groupId,
    request,
    response,
    asked,
    ({ groups }) => groups[0].errorCode,
  );
  if (group.errorCode === ErrorCode.NONE) return group;
  if (group.errorCode === ErrorCode.GROUP_ID_NOT_FOUND || group.errorCode === ErrorCode.UNSUPPORTED_VERSION) {
    return null;
  }
  throw new BrokerRefusal(`group ${groupId}`, group.errorCode, null, "Describe");
}

async function describeSubscribers(
  client: ClusterClient,
  groupId: string,
  type: "consumer" | "share",
): Promise<DescribedGroup | null> {
  const group = type === "consumer"
    ? await describeWith(client, groupId, consumerGroupDescribeRequest, consumerGroupDescribeResponse)
    : await describeWith(client, groupId, shareGroupDescribeRequest, shareGroupDescribeResponse);
  if (group === null) return null;
  const members = group.members.map((one) =>
    memberOf(one, one.assignment.topicPartitions.map(({ topicName: topic, partitions }) => ({ topic, partitions })))
  );
  return { groupId, type, state: group.groupState, assignor: group.assignorName, members };
}

async function describeStreams(client: ClusterClient, groupId: string): Promise<DescribedGroup | null> {
  const group = await describeWith(client, groupId, streamsGroupDescribeRequest, streamsGroupDescribeResponse);
  if (group === null) return null;
  const sources = new Map(
    group.topology?.subtopologies?.map((
      one,
    ) => [one.subtopologyId, [...one.sourceTopics, ...one.repartitionSourceTopics.map(({ name }) => name)]]),
  );
  // A subtopology has as many tasks as its largest source has partitions.
  const { topics } = await client.metadata([...sources.values()].flat());
  const sizes = new Map(topics.map(({ name, partitions }) => [name, partitions.length]));
  const members = group.members.map(({ assignment: { activeTasks, standbyTasks }, ...one }) => {
    const [active, standby] = [activeTasks, standbyTasks].map((tasks) =>
      tasks.flatMap(({ subtopologyId, partitions }) => partitions.map((partition) => `${subtopologyId}_${partition}`))
    );
    const consumed = activeTasks.flatMap(({ subtopologyId, partitions }) =>
      sources.get(subtopologyId)?.map((topic) => ({
        topic,
        partitions: partitions.filter((index) => index < (sizes.get(topic) ?? 0)),
      })) ?? []
    );
    return { ...memberOf(one, consumed), tasks: { active, standby } };
  });
  return { groupId, type: "streams", state: group.groupState, assignor: group.assignorName ?? "", members };
}

function memberOf(
  member: { memberId: string; instanceId?: string | null; clientId: string; clientHost: string },
  assigned: readonly NamedPartitions[],
): DescribedMember {
  const { memberId, instanceId = null, clientId, clientHost } = member;
  const partitions = sorted(
    assigned.flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition }))),
  );
  return { memberId, instanceId, clientId, host: clientHost.replace(/^\//, ""), partitions };
}

/** Returns whether a share group has this ID. @throws {BrokerRefusal} */
export async function isShareGroup(client: ClusterClient, groupId: string): Promise<boolean> {
  return await client.serves((await client.nodeIds())[0], shareGroupDescribeRequest) &&
    await describeSubscribers(client, groupId, "share") !== null;
}

/** Returns a group's committed offsets, sorted by topic and partition. */
export async function committedOffsets(client: ClusterClient, groupId: string): Promise<CommittedPartitionOffset[]> {
  const fetched = await fetchOffsets(client, groupId, { topics: null, requireStable: false });
  return sorted(
    fetched.filter(({ committedOffset }) => committedOffset >= 0).map((one) => ({
      topic: one.topic,
      partition: one.partition,
      offset: one.committedOffset,
      metadata: one.metadata ?? "",
    })),
  );
}

/**
 * Returns those of the partitions for which an open transaction may yet commit an offset (KIP-447). Empty before Kafka 2.5.
 * @param among null for those that have a committed offset, which misses a group's first offsets
 */
export async function unstablePartitions(
  client: ClusterClient,
  groupId: string,
  among: readonly NamedPartitions[] | null,
): Promise<TopicPartition[]> {
  const topics = among?.map(({ topic, partitions }) => ({
    name: topic,
    topicId: ZERO_UUID,
    partitionIndexes: partitions,
  })) ?? null;
  const fetched = await fetchOffsets(client, groupId, { topics, requireStable: true });
  return fetched.filter(({ errorCode }) => errorCode === ErrorCode.UNSTABLE_OFFSET_COMMIT);
}

interface OffsetQuery {
  /** Null for all partitions that have a committed offset. */
  readonly topics: { name: string; topicId: string; partitionIndexes: readonly number[] }[] | null;
  readonly requireStable: boolean;
}

async function fetchOffsets(client: ClusterClient, groupId: string, { topics, requireStable }: OffsetQuery) {
  const reply = await client.coordinator(
    groupId,
    offsetFetchRequest,
    offsetFetchResponse,
    { groupId, topics, groups: [{ groupId, topics }], requireStable },
    ({ errorCode, groups }) => groups[0]?.errorCode ?? errorCode,
  );
  const code = reply.groups[0]?.errorCode ?? reply.errorCode;
  if (code !== ErrorCode.NONE) throw new BrokerRefusal(`group ${groupId}`, code, null, "Describe");
  const answered = reply.groups[0]?.topics ?? reply.topics;
  return answered.flatMap(({ name, partitions }) =>
    partitions.map((one) => ({ ...one, topic: name, partition: one.partitionIndex }))
  );
}

/**
 * Commits offsets of a consumer group without members. Resolves when they are durable.
 * @param known the topics that the offsets belong to. A later topic of the same name then refuses them
 * @throws {OffsetsRefused}
 */
export async function commitOffsets(
  client: ClusterClient,
  groupId: string,
  offsets: readonly (TopicPartition & { readonly offset: number; readonly metadata?: string })[],
  known: readonly TopicMetadata[] = [],
): Promise<void> {
  const ids = new Map(known.map(({ name, topicId }) => [name, topicId]));
  const names = new Map(known.map(({ name, topicId }) => [topicId, name]));
  const reply = await client.coordinator(
    groupId,
    offsetCommitRequest,
    offsetCommitResponse,
    {
      groupId,
      memberId: "",
      topics: [...Map.groupBy(offsets, ({ topic }) => topic)].map(([name, partitions]) => ({
        name,
        topicId: ids.get(name) ?? ZERO_UUID,
        partitions: partitions.map(({ partition, offset, metadata = "" }) => ({
          partitionIndex: partition,
          committedOffset: offset,
          committedMetadata: metadata,
        })),
      })),
    },
    ({ topics }) => topics[0]?.partitions[0]?.errorCode ?? ErrorCode.NONE,
  );
  requireAccepted(groupId, reply.topics.map((one) => ({ ...one, name: one.name || names.get(one.topicId)! })));
}

type RefusedOffset = TopicPartition & { readonly errorCode: number };

/** Some offsets of a request were refused. The others are committed. */
export class OffsetsRefused extends BrokerRefusal {
  constructor(groupId: string, readonly refused: readonly RefusedOffset[]) {
    const more = refused.length > 1 ? ` and ${refused.length - 1} more` : "";
    super(`${partitionKey(refused[0])}${more} of group ${groupId}`, refused[0].errorCode, null, "Read");
  }
}

/** @throws {OffsetsRefused} */
export function requireAccepted(
  groupId: string,
  topics: readonly { name: string; partitions: readonly { partitionIndex: number; errorCode: number }[] }[],
): void {
  const refused = topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partitionIndex: partition, errorCode }) => errorCode ? { topic, partition, errorCode } : [])
  );
  if (refused.length > 0) throw new OffsetsRefused(groupId, refused);
}

/** @throws {BrokerRefusal} */
export async function deleteGroup(client: ClusterClient, groupId: string): Promise<void> {
  const { results } = await client.coordinator(
    groupId,
    deleteGroupsRequest,
    deleteGroupsResponse,
    { groupsNames: [groupId] },
    ({ results }) => results[0].errorCode,
  );
  const { errorCode } = results[0];
  if (errorCode !== ErrorCode.NONE) throw new BrokerRefusal(`group ${groupId}`, errorCode, null, "Delete");
}

function sorted<Key extends TopicPartition>(keys: readonly Key[]): Key[] {
  return [...keys].sort((a, b) => a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1);
}
