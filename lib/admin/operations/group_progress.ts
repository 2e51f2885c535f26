/** Tells how far groups are behind, and whether they are getting anywhere. */

import { mapLimited } from "../../base/async/map_limited.ts";
import { ErrorCode } from "../../base/errors.ts";
import type { Int64 } from "../../base/int64.ts";
import type { TopicPartition } from "../../base/topic_partition.ts";
import { LONG_WAIT_MS } from "../../broker/partitions/arrival_times.ts";
import { BrokerRefusal, isDenial } from "../../network/client/broker_refusal.ts";
import type { ClusterClient } from "../../network/client/cluster_client.ts";
import { partitionKey } from "../../partition_state.ts";
import { committedOffsets, type DescribedGroup, describeGroup, type ListedGroup } from "./groups.ts";
import { type SharePosition, sharePositions } from "./queues/share_offsets.ts";
import { type BrokerStatus, brokerStatus, nullIfUnreachable, type PartitionUsage, probePartitions } from "./status.ts";
import { sumIfKnown } from "./topic_usage.ts";

const PATIENCE_SECONDS = LONG_WAIT_MS / 1000;
/** A consumer that assigns its partitions itself is no member. It counts as connected for this long after a commit. */
const CONNECTED_SECONDS = 30;
const ASKED_AT_ONCE = 16;

/**
 * - `behind`: records wait, but not yet for long.
 * - `slow`: records have waited for long, though the offsets move.
 * - `stuck`: a record has waited for long, and the offset before it does not move.
 * - `stopped`: the same in a group without members, in which nobody repeats the commit either.
 * - `no commit`: a member has a partition with records, and the group has never committed there. Nothing tells whether
 *   the member is blocked, or has begun at the end.
 * - `out of range`: an offset lies beyond the end of its partition, so a member that starts there is reset.
 */
export type Progress = "caught up" | "behind" | "slow" | "stuck" | "stopped" | "no commit" | "out of range";

/** Unknown values are null. */
export interface Lag {
  readonly lag: number | null;
  /** For how long the first record that the group has not consumed has waited. */
  readonly lagSeconds: number | null;
  /** For how long the offset has not moved, where there is lag. Not known of share groups. */
  readonly stillSeconds: number | null;
  /** For how long it has not been committed, not even again. */
  readonly silentSeconds?: number | undefined;
}

type Stillness = Pick<Lag, "stillSeconds" | "silentSeconds">;

/**
 * - `committed`: the group has an offset in the partition.
 * - `uncommitted`: the partition is assigned, but has no offset. Its lag counts from the log start, where the member may
 *   not have begun.
 * - `out of range`: that offset lies beyond the end.
 * - `unread`: the group has an offset, but its members now read only other topics.
 */
export type Standing = "committed" | "out of range" | "uncommitted" | "unread";

type Position =
  & TopicPartition
  & { readonly offset: Int64; readonly standing: Standing }
  & Partial<Pick<SharePosition, "lag" | "backlog">>;
export type MeasuredPosition = Omit<Position, "lag"> & PartitionUsage & Lag;
type Group = Pick<ListedGroup, "groupId" | "type" | "state"> & Partial<Pick<DescribedGroup, "members">>;

/** Returns where each group stands in the partitions that it has an offset in, or is assigned. @throws {BrokerRefusal | CommandFailure} */
export async function measuredPositions(
  client: ClusterClient,
  groups: readonly Group[],
): Promise<MeasuredPosition[][]> {
  const positions = await mapLimited(groups, ASKED_AT_ONCE, (group) => positionsOf(client, group));
  const probed = (await probePartitions(client, positions.flat())).values();
  const lags = positions.map((own) =>
    own.map((one) => {
      const usage = probed.next().value!;
      const isBeyond = one.standing === "committed" && one.offset > (usage.logEndOffset ?? Infinity);
      return {
        ...one,
        ...usage,
        lag: one.lag ?? usage.lag,
        standing: isBeyond ? "out of range" as const : one.standing,
      };
    })
  );
  const lagging = groups.filter((_, at) => lags[at].some(({ lag }) => lag)).map(({ groupId }) => groupId);
  const still = await stillSecondsOf(client, lagging);
  return groups.map(({ groupId }, at) =>
    lags[at].map((one) => ({
      ...one,
      stillSeconds: null,
      ...one.lag ? still.get(groupId)?.get(partitionKey(one)) : {},
    }))
  );
}

async function positionsOf(client: ClusterClient, group: Group): Promise<Position[]> {
  const { groupId, type, state } = group;
  const offsets = await (type === "share" ? sharePositions : committedOffsets)(client, groupId);
  const members = group.members ?? (state === "Empty" ? [] : await membersOf(client, groupId));
  const assigned = new Map(members.flatMap(({ partitions }) => partitions).map((one) => [partitionKey(one), one]));
  const topics = new Set(assigned.values().map(({ topic }) => topic));
  // During a rebalance, a topic may be without a member for a moment.
  const isUnread = ({ topic }: TopicPartition): boolean => state === "Stable" && topics.size > 0 && !topics.has(topic);
  for (const one of offsets) assigned.delete(partitionKey(one));
  return [
    ...offsets.map((one): Position => ({ ...one, standing: isUnread(one) ? "unread" : "committed" })),
    ...assigned.values().map((one): Position => ({ ...one, offset: 0, standing: "uncommitted" })),
  ];
}

/** Returns none for a group that has been deleted since it was listed, or reads a topic that the caller may not describe. */
function membersOf(client: ClusterClient, groupId: string): Promise<DescribedGroup["members"]> {
  return describeGroup(client, groupId).then(({ members }) => members, (error) => {
    if (error instanceof BrokerRefusal && (error.code === ErrorCode.GROUP_ID_NOT_FOUND || isDenial(error))) return [];
    throw error;
  });
}

/** Only a group's coordinator answers for it. */
async function stillSecondsOf(client: ClusterClient, stillOf: string[]): Promise<Map<string, Map<string, Stillness>>> {
  const nodeIds = stillOf.length === 0 ? [] : await client.nodeIds();
  const statuses = await Promise.all(nodeIds.map((id) => nullIfUnreachable(brokerStatus(client, id, { stillOf }))));
  return stillSecondsIn(statuses);
}

/** Returns for how long offsets have not moved, by group and partition. */
export function stillSecondsIn(statuses: readonly (BrokerStatus | null)[]): Map<string, Map<string, Stillness>> {
  return new Map(
    statuses.flatMap((status) => status?.still ?? []).map((
      { groupId, partitions },
    ) => [
      groupId,
      new Map(
        partitions.map((
          one,
        ) => [partitionKey(one), { stillSeconds: one.stillMs / 1000, silentSeconds: one.silentMs / 1000 }]),
      ),
    ]),
  );
}

/**
 * A group is as far behind as its slowest partition. The totals are unknown if the lag of a partition is, since its
 * backlog is largest just when it has no leader.
 */
export function totalLag(partitions: readonly Omit<Lag, "stillSeconds">[]): Omit<Lag, "stillSeconds"> {
  const lag = sumIfKnown(partitions.map(({ lag }) => lag));
  const times = partitions.map(({ lagSeconds }) => lagSeconds);
  return { lag, lagSeconds: sumIfKnown(times) === null ? null : (times as number[]).reduce((a, b) => Math.max(a, b)) };
}

/** Sums up a group from the partitions that it reads. */
export function verdictOf(
  state: string,
  positions: readonly (Lag & { readonly standing: Standing })[],
): Omit<Lag, "stillSeconds"> & { readonly progress: Progress | null } {
  const { uncertain = [], certain = [] } = Object.groupBy(
    positions.filter(({ standing }) => standing !== "unread" && standing !== "out of range"),
    ({ standing, lag, lagSeconds }) => standing === "uncommitted" && lag && lagSeconds !== 0 ? "uncertain" : "certain",
  );
  const progress = progressOf(state, certain);
  const isWorse = progress === "slow" || progress === "stuck";
  const isOutOfRange = positions.some(({ standing }) => standing === "out of range");
  const doubt = isOutOfRange ? "out of range" : uncertain.length > 0 ? "no commit" : null;
  return { ...totalLag(certain), progress: isWorse ? progress : doubt ?? progress };
}

/** Judges a group by its worst partition. Returns null if that cannot be told. */
export function progressOf(state: string, partitions: readonly Lag[]): Progress | null {
  // After a move, the new leader cannot tell the wait of a record whose timestamp is ahead. Then the offset alone counts.
  const waiting = partitions.filter(({ lag, lagSeconds, stillSeconds }) =>
    lag && (lagSeconds ?? stillSeconds ?? 0) >= PATIENCE_SECONDS
  );
  const isEmpty = state === "Empty";
  const standing = waiting.filter(({ stillSeconds }) =>
    stillSeconds === null ? isEmpty : stillSeconds >= PATIENCE_SECONDS
  );
  if (standing.length > 0) {
    return isEmpty && standing.every(({ silentSeconds = Infinity }) => silentSeconds > CONNECTED_SECONDS)
      ? "stopped"
      : "stuck";
  }
  const { lag, lagSeconds } = totalLag(partitions);
  if (lag === null) return null;
  // An offset before nothing but transaction markers has lag, but no record that waits.
  if (lag === 0 || lagSeconds === 0) return "caught up";
  const hasMoved = ({ stillSeconds }: Lag): boolean => stillSeconds !== null;
  return !isEmpty && waiting.length > 0 && waiting.every(hasMoved) ? "slow" : "behind";
}
