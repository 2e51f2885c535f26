/** The rule for groups of every type: each goes on in kaas from the position at which it has stopped at the source. */

import { counted } from "../../../base/counted.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { offsetsAt } from "../../../network/client/offsets.ts";
import { partitionKey } from "../../../partition_state.ts";
import { sharePositions } from "../../operations/queues/share_offsets.ts";
import { type ObservedGroup, offsetsText } from "./activity.ts";
import { type Finding, findings } from "./findings.ts";
import { positionKey, type Sides, type Target } from "./target.ts";

export async function compareGroups(sides: Sides): Promise<Finding[]> {
  const { groups, deniedGroups } = sides.watch.after;
  const denied = deniedGroups.map((groupId) =>
    `this user lacks the right Describe on the group ${groupId} at the source, so its offsets are not imported`
  );
  const rules = [activityOf, openCommitsOf, typeConflictOf, redeliveriesOf];
  return [
    ...findings("hidden", denied),
    ...groups.flatMap((group) => rules.flatMap((rule) => rule(sides, group))),
    ...await movedGroups(sides),
    ...await overtakenGroups(sides),
  ];
}

function activityOf({ plan, watch: { before, after, copies } }: Sides, group: ObservedGroup): Finding[] {
  const { groupId, members } = group;
  const isPending = ({ topic }: TopicPartition) => !plan.published.has(topic);
  const offsets = group.offsets.filter(isPending);
  const former = before.groups.find((one) => one.groupId === groupId)?.offsets.filter(isPending) ?? [];
  const membersText = members.length === 0 ? "" : ` (${members.join(", ")})`;
  if (offsetsText(former) !== offsetsText(offsets)) {
    return [{ kind: "client", text: `the group ${groupId} still commits offsets${membersText}` }];
  }
  if (members.length === 0) return [];
  // Only a copy tells whether the last offsets are transaction markers, which no consumer needs to read.
  const endOf = (key: TopicPartition) =>
    copies.get(key.topic)?.partitions[key.partition]?.log.dataEndOffset ??
      after.bounds.get(partitionKey(key))!.endOffset;
  const committed = new Set(offsets.map(partitionKey));
  const uncommitted = group.assigned.filter((key) => isPending(key) && !committed.has(partitionKey(key)));
  const hasRecords = (key: TopicPartition) => after.bounds.get(partitionKey(key))!.startOffset < endOf(key);
  const hasUnread = [...offsets.filter((one) => one.lag !== 0 && one.offset < endOf(one)), ...uncommitted].some(
    hasRecords,
  );
  return hasUnread
    ? [{ kind: "client", text: `the group ${groupId} has members and records left to read${membersText}` }]
    : [{ kind: "note", text: `The group ${groupId} has members at the source${membersText}.` }];
}

/** A transaction that commits offsets need not write to a selected topic, so the topics' stable offsets may not show it. */
function openCommitsOf({ plan }: Sides, { groupId, unstable }: ObservedGroup): Finding[] {
  return Array.from(new Set(unstable.map(({ topic }) => topic)), (topic) => ({
    kind: plan.published.has(topic) ? "risk" : "client",
    text: `the group ${groupId} has offsets of ${topic} in an open transaction at the source`,
  }));
}

function typeConflictOf({ plan, target }: Sides, { groupId, isShare, offsets }: ObservedGroup): Finding[] {
  const isImported = offsets.some(({ topic }) => !plan.published.has(topic));
  if (!isImported || !target.groups.has(groupId) || target.shareGroups.has(groupId) === isShare) return [];
  return [{ kind: "obstacle", text: `the group ${groupId} is a share group on only one side; delete it in kaas` }];
}

/** No API tells which records after its start offset a share group has finished, but the lag tells how many. */
function redeliveriesOf({ plan, watch: { after } }: Sides, { groupId, offsets }: ObservedGroup): Finding[] {
  const count = offsets.filter(({ topic, lag = 0 }) => lag > 0 && !plan.published.has(topic))
    .reduce((sum, one) => sum + after.bounds.get(partitionKey(one))!.endOffset - Number(one.offset) - one.lag!, 0);
  const text = `The share group ${groupId} gets ${counted(count, "finished record")} again, because it has a backlog.`;
  return count > 0 ? [{ kind: "note", text }] : [];
}

/** Finds the groups that have moved in published topics since the cut-over, and are now ahead of kaas. */
async function movedGroups({ options, plan, watch, target }: Sides): Promise<Finding[]> {
  const found: Finding[] = [];
  const imported = new Set<string>();
  for (const [topic, { positions }] of plan.published) {
    for (const { groupId, partition, offset } of positions ?? []) {
      imported.add([topic, partition, offset, groupId].join());
    }
    if (positions !== undefined) continue;
    found.push({ kind: "note", text: `Not compared: the groups of ${topic}, which kaas 0.3.0 has published.` });
  }
  for (const { groupId, isShare, offsets } of watch.after.groups) {
    const moved = offsets.filter(({ topic, partition, offset }) =>
      plan.published.get(topic)?.positions && !imported.has([topic, partition, Number(offset), groupId].join())
    );
    if (moved.length === 0) continue;
    const own = isShare ? await startOffsetsIn(target, groupId) : target.offsets;
    const ahead = moved.filter((one) => one.offset > (own.get(positionKey(groupId, one)) ?? -1));
    const text = `the group ${groupId} has moved at the source since the cut-over, to ${offsetsText(ahead)}`;
    if (ahead.length === 0) continue;
    // The source of a sample stays in use.
    if (options.isSample) found.push({ kind: "warning", text });
    else found.push({ kind: "loss", text: `${text}; move it as far in kaas, with "kaas groups reset-offsets"` });
  }
  return found;
}

/** Returns a share group's start offsets by {@link positionKey}; none if no broker runs that could tell them. */
async function startOffsetsIn({ running, shareGroups }: Target, groupId: string): Promise<Map<string, number>> {
  const positions = running && shareGroups.has(groupId) ? await sharePositions(running.client, groupId) : [];
  return new Map(positions.map((one) => [positionKey(groupId, one), one.offset]));
}

/** Finds the groups that have yet to read records which `--since` leaves out. */
async function overtakenGroups({ options, plan, watch: { after } }: Sides): Promise<Finding[]> {
  const { source: { client }, sinceMs } = options;
  if (sinceMs === null) return [];
  const pending = new Set(plan.topics.map(({ topic }) => topic).filter((topic) => plan.settings.has(topic)));
  const offsets = after.groups.flatMap(({ groupId, offsets }) =>
    offsets.filter(({ topic }) => pending.has(topic)).map((one) => ({ ...one, groupId }))
  );
  const byPartition = [...Map.groupBy(offsets, partitionKey).values()];
  const firsts = await offsetsAt(client.leaders(), byPartition.map(([one]) => one), sinceMs);
  const behind = byPartition.flatMap((own, at) => {
    const { startOffset, endOffset } = after.bounds.get(partitionKey(own[0]))!;
    const first = firsts[at] < 0 ? endOffset : firsts[at];
    return own.filter(({ offset, lag }) => lag !== 0 && offset < first && startOffset < first);
  });
  const texts = behind.map(({ groupId, topic }) =>
    `the group ${groupId} has yet to read records of ${topic} that --since leaves out`
  );
  return findings("risk", [...new Set(texts)]);
}
