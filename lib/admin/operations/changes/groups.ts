/** Resets the offsets of a group without members, and deletes groups. */

import { CommandFailure } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode } from "../../../base/errors.ts";
import type { Int64 } from "../../../base/int64.ts";
import { tableLines } from "../../../base/text_table.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { BrokerRefusal } from "../../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { EARLIEST, LATEST, offsetsAt } from "../../../network/client/offsets.ts";
import { partitionKey } from "../../../partition_state.ts";
import { commitOffsets, committedOffsets, deleteGroup, describeGroup, OffsetsRefused } from "../groups.ts";
import { existingTopics } from "../partitions.ts";
import { setStartOffsets, sharePositions } from "../queues/share_offsets.ts";
import { type Fact, topicFacts, unlessHidden, valueFact } from "./basis.ts";
import { type Plan, shortList } from "./plan.ts";

/** The position to reset offsets to. `offsets` has one for each partition, in their order. */
export type ResetTarget =
  | { readonly kind: "earliest" | "latest" | "current" }
  | { readonly kind: "offset"; readonly offset: number }
  | { readonly kind: "shift"; readonly by: number }
  | { readonly kind: "time"; readonly ms: number }
  | { readonly kind: "offsets"; readonly offsets: readonly number[] };

export interface OffsetReset {
  readonly group: string;
  /** Null for those that have a committed offset. */
  readonly partitions: readonly TopicPartition[] | null;
  readonly to: ResetTarget;
  /** Otherwise, a group that does not exist yet gets its first offsets. */
  readonly mustExist?: boolean | undefined;
}

/** A partition's current offset (null if none) and new offset. */
interface Reset extends TopicPartition {
  readonly currentOffset: Int64 | null;
  readonly newOffset: number;
}

/** The new offsets are within the logs. */
export async function planReset(
  client: ClusterClient,
  params: OffsetReset,
): Promise<Plan<OffsetReset> & { readonly resets: readonly Reset[] }> {
  const { group, to } = params;
  const type = await typeOfEmptyGroup(client, params, ", or they undo the reset");
  const positions = type === null ? [] : await (type === "share" ? sharePositions : committedOffsets)(client, group);
  const committed = new Map(positions.map((one) => [partitionKey(one), one.offset]));
  const named = (params.partitions ?? positions).map(({ topic, partition }) => ({ topic, partition }));
  if (named.length === 0) throw new CommandFailure("the group has no offsets; name its topics");
  if (to.kind === "offsets" && to.offsets.length !== named.length) {
    throw new CommandFailure("give one offset for each partition");
  }
  const partitions = named.filter((key) => to.kind !== "shift" || committed.has(partitionKey(key)));
  if (partitions.length === 0) {
    throw new CommandFailure(`${shortList(named.map(partitionKey)).join(", ")} has no committed offset to shift`);
  }
  const topics = await existingTopics(client, [...new Set(partitions.map(({ topic }) => topic))]);
  const leaders = client.leaders();
  const at = (timestamp: number) => offsetsAt(leaders, partitions, timestamp);
  const starts = await at(EARLIEST);
  const ends = await at(LATEST);
  const times = to.kind === "time" ? await at(to.ms) : [];
  const inLog = (offset: Int64, index: number) => Math.min(Math.max(Number(offset), starts[index]), ends[index]);
  const resets = partitions.map((key, index): Reset => {
    const currentOffset = committed.get(partitionKey(key)) ?? null;
    const wanted = wantedOffset(to, { index, currentOffset, start: starts[index], end: ends[index], times });
    return { ...key, currentOffset, newOffset: inLog(wanted, index) };
  });
  // Deleted records are not counted, and a partition without a commit is unread.
  const shifts = resets.map(({ currentOffset, newOffset }, index) => newOffset - inLog(currentOffset ?? 0, index));
  const total = (sign: number) => shifts.reduce((sum, shift) => sum + Math.max(0, sign * shift), 0);
  return {
    subject: `group ${group}`,
    loss: null,
    resets,
    effects: [
      ...resetLines(resets),
      "",
      `The group would read ${counted(total(-1), "record")} again, and skip ${total(1)}.`,
    ],
    pinned: { ...params, partitions, to: { kind: "offsets", offsets: resets.map(({ newOffset }) => newOffset) } },
    basis: () => [...topicFacts(topics), ...resets.map((one) => offsetFact(group, one, one.currentOffset))],
    async run() {
      const offsets = resets.map((one) => ({ ...one, offset: one.newOffset }));
      const refusal =
        await (type === "share"
          ? setStartOffsets(client, group, offsets)
          : commitOffsets(client, group, offsets, topics))
          .then(() => null, (error) => error instanceof OffsetsRefused ? error : Promise.reject(error));
      const refused = new Set(refusal?.refused.map(partitionKey));
      const result = resets.filter((one) => !refused.has(partitionKey(one)));
      const lines = result.length === 0 ? [] : [...resetLines(result), "", `${counted(result.length, "offset")} reset`];
      return { result, lines, failures: refusal ? [refusal.message] : [] };
    },
  };
}

function offsetFact(group: string, key: TopicPartition, offset: Int64 | null): Fact {
  return valueFact(`the offset of group ${group} in ${partitionKey(key)}`, offset);
}

function resetLines(resets: readonly Reset[]): string[] {
  return tableLines(
    ["TOPIC", "#PARTITION", "#OFFSET", "#NEW OFFSET"],
    resets.map((one) => [one.topic, one.partition, one.currentOffset, one.newOffset]),
  );
}

/** Returns null for a group that does not exist. @throws {CommandFailure} if the group has members */
async function typeOfEmptyGroup(
  client: ClusterClient,
  { group, mustExist }: Pick<OffsetReset, "group" | "mustExist">,
  why: string = "",
): Promise<string | null> {
  try {
    const { type, state, members } = await describeGroup(client, group);
    if (members.length === 0) return type;
    throw new CommandFailure(
      `group ${group} is ${state} with ${counted(members.length, "member")}; stop them first${why}`,
    );
  } catch (error) {
    if (mustExist || !(error instanceof BrokerRefusal) || error.code !== ErrorCode.GROUP_ID_NOT_FOUND) throw error;
    return null;
  }
}

function wantedOffset(
  target: ResetTarget,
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
    case "offsets":
      return target.offsets[index];
  }
}

export interface GroupDeletion {
  readonly groups: readonly string[];
}

export function planGroupDeletion(client: ClusterClient, { groups }: GroupDeletion): Plan {
  return {
    subject: `group ${shortList(groups).join(", ")}`,
    loss: null,
    effects: ["The committed offsets are deleted too. That cannot be undone."],
    async basis() {
      for (const group of groups) await typeOfEmptyGroup(client, { group, mustExist: true }).catch(unlessHidden);
      const offsetsOf = async (group: string) =>
        (await committedOffsets(client, group).catch(unlessHidden)).map((one) => offsetFact(group, one, one.offset));
      return (await Array.fromAsync(groups, offsetsOf)).flat();
    },
    async run() {
      const result = await Array.fromAsync(groups, async (groupId) => {
        const error = await deleteGroup(client, groupId).then(() => null, (error: Error) => error.message);
        return { groupId, deleted: error === null, error };
      });
      return {
        result,
        lines: result.flatMap(({ groupId, deleted }) => deleted ? `group ${groupId} deleted` : []),
        failures: result.flatMap(({ error }) => error ?? []),
      };
    },
  };
}
