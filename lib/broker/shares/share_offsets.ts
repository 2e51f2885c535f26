/** Reads and changes the offsets of a share group, at its coordinator, by asking the leaders of its partitions. */

import { currentClient } from "../../base/client.ts";
import { until, within } from "../../base/clock.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { shareStateRequest, shareStateResponse } from "../../protocol/messages/share_offsets.ts";
import { partitionRefusal } from "./share_context.ts";
import { noShareStatus, SharePartitions, type ShareStatus } from "./share_partitions.ts";

/** A partition, and for a change its new start offset. Without one, the group's state there is removed. */
interface Position extends TopicPartition {
  readonly startOffset?: number;
}

const PARTITIONS_PER_REQUEST = 100;
/** A hung partition must not stop the measuring of all groups. */
const LOCAL_TIMEOUT_MS = 5000;
/** How long to ask again for partitions that are moving or being opened. */
const TIMEOUT_MS = 2000;

/** Returns all partitions of those of these topics that exist. */
export function partitionsOfTopics(
  { context: { topics } }: SharePartitions,
  names: Iterable<string>,
): TopicPartition[] {
  return [...names].flatMap((topic) =>
    Array.from({ length: topics.get(topic)?.partitionCount ?? 0 }, (_, partition) => ({ topic, partition }))
  );
}

/**
 * Returns the group's status in each partition. A partition whose leader is away has COORDINATOR_NOT_AVAILABLE, as in
 * Kafka when the share coordinator is.
 * @param resets whether to set the start offsets first; durable where there is no error
 */
export async function fetchShareStatuses(
  shares: SharePartitions,
  groupId: string,
  positions: readonly Position[],
  { resets = false, timeoutMs = TIMEOUT_MS } = {},
): Promise<ShareStatus[]> {
  const { nodeId, topics, cluster, connections, clock } = shares.context;
  const items = positions.map(({ topic, partition, startOffset = -1 }) => {
    const { topicId = "", partitionCount = 0 } = topics.get(topic) ?? {};
    const exists = partition >= 0 && partition < partitionCount;
    const status = noShareStatus(exists ? ErrorCode.COORDINATOR_NOT_AVAILABLE : ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
    return { topic, topicId, partition, startOffset, status };
  });
  const client = new TextEncoder().encode(currentClient());
  const pending = () => items.filter(({ status }) => status.errorCode === ErrorCode.COORDINATOR_NOT_AVAILABLE);
  const ask = async ([leader, led]: [number, typeof items]) => {
    while (led.length > 0) {
      const request = {
        groupId,
        coordinatorId: nodeId,
        client,
        resets,
        partitions: led.splice(0, PARTITIONS_PER_REQUEST),
      };
      const results = leader === nodeId
        ? await within(clock, resets ? Infinity : LOCAL_TIMEOUT_MS, shares.state(request), undefined)
        : (await connections.call(leader, shareStateRequest, shareStateResponse, 0, request))?.results;
      if (results === undefined) return;
      results.forEach((status, at) => {
        if (status.errorCode === ErrorCode.NONE || status.errorCode === ErrorCode.KAFKA_STORAGE_ERROR) {
          request.partitions[at].status = status;
        }
      });
    }
  };
  await until(clock, async () => {
    const byLeader = Map.groupBy(
      pending(),
      ({ topic, partition }) => cluster.leadershipOf(topic, partition)?.nodeId ?? -1,
    );
    await Promise.all(Array.from(byLeader, ask));
    return pending().length === 0;
  }, { intervalMs: 100, timeoutMs });
  return items.map(({ status }) => status);
}

/** Removes a group's state from topics. Resolves to NONE once that is durable everywhere, or else to an error. */
export async function removeShareState(
  shares: SharePartitions,
  groupId: string,
  topics: Iterable<string>,
): Promise<ErrorCode> {
  const statuses = await fetchShareStatuses(shares, groupId, partitionsOfTopics(shares, topics), { resets: true });
  return statuses.find(({ errorCode }) => errorCode !== ErrorCode.NONE)?.errorCode as ErrorCode ?? ErrorCode.NONE;
}

/** Deletes a share group without members. Its state goes first, so that an interrupted deletion can be repeated. */
export function deleteShareGroup(shares: SharePartitions, groupId: string): Promise<ErrorCode> {
  const coordinator = shares.context.groups.of(groupId);
  return coordinator.shareTopics.whileEmpty(
    groupId,
    { creates: false },
    async ({ topics }) => await removeShareState(shares, groupId, topics) || await coordinator.deleteGroup(groupId),
  ).catch((error) => partitionRefusal(error).errorCode);
}
