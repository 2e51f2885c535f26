/** Plans and commits new offsets for a group without members. */

import { CommandFailure } from "../../base/command_errors.ts";
import { counted } from "../../base/counted.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { BrokerRefusal } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../network/client/offsets.ts";
import { partitionKey } from "../../partition_state.ts";
import { offsetCommitRequest, offsetCommitResponse } from "../../protocol/messages/offset_commit.ts";
import { committedOffsets, describeGroup, isShareGroup } from "./groups.ts";
import { setStartOffsets, sharePositions } from "./queues/share_offsets.ts";

/** A partition's current offset (null if none) and new offset. */
interface Reset extends TopicPartition {
  readonly currentOffset: Int64 | null;
  readonly newOffset: number;
}

/** The position to reset offsets to. */
export type OffsetResetTarget =
  | { readonly kind: "earliest" | "latest" | "current" }
  | { readonly kind: "offset"; readonly offset: number }
  | { readonly kind: "shift"; readonly by: number }
  | { readonly kind: "time"; readonly ms: number }
  | { readonly kind: "file"; readonly offsets: readonly (TopicPartition & { readonly offset: number })[] };

/** @throws {CommandFailure} if the group has members */
export async function requireEmptyGroup(client: ClusterClient, groupId: string): Promise<void> {
  try {
    const { state, members } = await describeGroup(client, groupId);
    if (members.length === 0) return;
    throw new CommandFailure(
      `group ${groupId} is ${state} with ${counted(members.length, "member")}; stop them first, or they undo the reset`,
    );
  } catch (error) {
    // A group that does not exist yet can be given initial offsets.
    if (!(error instanceof BrokerRefusal) || error.code !== ErrorCode.GROUP_ID_NOT_FOUND) throw error;
  }
}

/** Returns the offsets by `TOPIC/PARTITION`. */
export async function committedOf(client: ClusterClient, groupId: string): Promise<Map<string, Int64>> {
  const read = await isShareGroup(client, groupId) ? sharePositions : committedOffsets;
  const offsets = await read(client, groupId).catch((error) => {
    if (error instanceof BrokerRefusal && error.code === ErrorCode.GROUP_ID_NOT_FOUND) return [];
    throw error;
  });
  return new Map(offsets.map(({ topic, partition, offset }) => [partitionKey({ topic, partition }), offset]));
}

/** Returns the new offsets, which are within the logs. */
export async function planResets(
  client: ClusterClient,
  keys: readonly TopicPartition[],
  committed: ReadonlyMap<string, Int64>,
  target: OffsetResetTarget,
): Promise<Reset[]> {
  const at = (timestamp: number) => offsetsAt(client.leaders(), keys, timestamp);
  const starts = await at(EARLIEST);
  const ends = await at(LATEST);
  const times = target.kind === "time" ? await at(target.ms) : [];
  return keys.map(({ topic, partition }, index) => {
    const currentOffset = committed.get(partitionKey({ topic, partition })) ?? null;
    if (target.kind === "shift" && currentOffset === null) {
      throw new CommandFailure(`${topic}/${partition} has no committed offset to shift`);
    }
    const wanted = wantedOffset(target, { index, currentOffset, start: starts[index], end: ends[index], times });
    return {
      topic,
      partition,
      currentOffset,
      newOffset: Math.min(Math.max(Number(wanted), starts[index]), ends[index]),
    };
  });
}

function wantedOffset(
  target: OffsetResetTarget,
  { index, currentOffset, start, end, times }: {
    readonly index: number;
    readonly currentOffset: Int64 | null;
    readonly start: number;
    readonly end: number;
    readonly times: readonly number[];
  },
): number | bigint {
  switch (target.kind) {
    case "earliest":
      return start;
    case "latest":
      return end;
    case "current":
      return currentOffset ?? end;
    case "offset":
      return target.offset;
    case "shift":
      return BigInt(currentOffset!) + BigInt(target.by);
    case "time":
      return times[index] < 0 ? end : times[index];
    case "file":
      return target.offsets[index].offset;
  }
}

/** Commits the new offsets. Resolves when they are durable. @throws {BrokerRefusal} */
export async function commitResets(
  client: ClusterClient,
  groupId: string,
  resets: readonly Omit<Reset, "currentOffset">[],
): Promise<void> {
  const commit = await isShareGroup(client, groupId) ? setStartOffsets : commitOffsets;
  await commit(client, groupId, resets.map((one) => ({ ...one, offset: one.newOffset })));
}

/** Commits offsets of a consumer group without members. Resolves when they are durable. @throws {BrokerRefusal} */
export async function commitOffsets(
  client: ClusterClient,
  groupId: string,
  offsets: readonly (TopicPartition & { readonly offset: number; readonly metadata?: string })[],
): Promise<void> {
  const reply = await client.coordinator(
    groupId,
    offsetCommitRequest,
    offsetCommitResponse,
    {
      groupId,
      memberId: "",
      topics: [...Map.groupBy(offsets, ({ topic }) => topic)].map(([name, partitions]) => ({
        name,
        topicId: "00000000-0000-0000-0000-000000000000",
        partitions: partitions.map(({ partition, offset, metadata = "" }) => ({
          partitionIndex: partition,
          committedOffset: offset,
          committedMetadata: metadata,
        })),
      })),
    },
    ({ topics }) => topics[0]?.partitions[0]?.errorCode ?? ErrorCode.NONE,
  );
  for (const { name, partitions } of reply.topics) {
    for (const { partitionIndex, errorCode } of partitions) {
      if (errorCode !== ErrorCode.NONE) {
        throw new BrokerRefusal(`${name}/${partitionIndex} of group ${groupId}`, errorCode);
      }
    }
  }
}
