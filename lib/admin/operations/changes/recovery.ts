/** Brings topics back: undeletes them, or clones or restores them from the volume or a backup. */

import { omissionLines } from "../../../backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../../base/advice.ts";
import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { tableLines } from "../../../base/text_table.ts";
import { activeGroupsText } from "../../../broker/backup/snapshots/active_groups.ts";
import type { CloneReport } from "../../../broker/backup/snapshots/topic_recovery.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { restoreBackedUpTopic } from "../backup.ts";
import { restoreLines, retentionLines } from "../restore_text.ts";
import { cloneTopic, deletedTopicLines, listDeletedTopics, undeleteTopic } from "../snapshots.ts";
import type { Outcome, Plan } from "./plan.ts";
import { configsOf, type Settings } from "./settings.ts";

const LIFTED_RETENTION =
  "A retention limit that would delete the restored records immediately is set to -1, unless you set it yourself.";

interface Recovery {
  readonly topic: string;
  readonly newName: string;
  /** Override the topic's former settings. */
  readonly settings?: Settings | undefined;
}

export interface Undeletion extends Recovery {
  /** Needed if several deleted topics had the name. */
  readonly topicId?: string | undefined;
  /** Whether a topic that has the new name is deleted. */
  readonly replaces?: boolean | undefined;
}

export async function planUndeletion(client: ClusterClient, params: Undeletion): Promise<Plan> {
  const { topic, topicId, newName, replaces = false } = params;
  const found = (await listDeletedTopics(client)).filter((one) =>
    one.name === topic && one.topicId === (topicId ?? one.topicId)
  );
  if (found.length === 0) {
    throw new CommandFailure(
      `no deleted topic ${topic}${
        topicId ? " with that ID" : ""
      } is kept, or you may not describe it: see kaas topics deleted`,
    );
  }
  if (found.length > 1) {
    const lines = deletedTopicLines(found);
    throw new CommandFailure([`several deleted topics are named ${topic}: choose one with --id`, ...lines].join("\n"));
  }
  const isTaken = !replaces && (await client.metadata([newName])).topics[0].errorCode === ErrorCode.NONE;
  if (isTaken) {
    throw new CommandFailure(
      `topic ${newName} already exists: choose another name (--as NAME), or delete it first (--replace)`,
    );
  }
  const order = { topic, topicId: found[0].topicId, newName, replaces, configs: configsOf(params.settings) };
  return {
    effects: [`${topic} comes back with its records, its settings and its groups' offsets.`, LIFTED_RETENTION],
    async run(progress) {
      const result = await undeleteTopic(client, order, progress);
      const left = counted(result.leftGroupCount, "group");
      return {
        result,
        lines: [`topic ${newName} is back with ${counted(result.partitions, "partition")}`, ...retentionLines(result)],
        warnings: result.leftGroupCount
          ? [`The offsets of ${left} are lost: keeping them needs Read on the group and on ${newName}.`]
          : [],
      };
    },
  };
}

export interface Copy extends Recovery {
  /** A restore replaces the topic. A clone has another name. */
  readonly kind: "clone" | "restore";
  /** Only the records up to this time. */
  readonly timeMs?: number | undefined;
  readonly isDryRun?: boolean | undefined;
  readonly from:
    | { readonly snapshot: string | null; readonly groups?: readonly string[] | undefined }
    /** `url` is null for the cluster's own repository, and `backup` for the latest state. */
    | { readonly url: string | null; readonly backup: string | null; readonly acceptsLosses?: boolean | undefined };
}

export async function planCopy(client: ClusterClient, params: Copy): Promise<Plan> {
  const { kind, topic, newName, timeMs = -1, isDryRun: validateOnly = false, from } = params;
  if (kind === "clone" && topic === newName) {
    throw new UsageError(["a clone needs a new name; kaas topics restore replaces a topic"]);
  }
  const order = { topic, newName, timeMs, validateOnly, configs: configsOf(params.settings) };
  const { topics } = await client.metadata(kind === "restore" ? [topic] : []);
  const replaced = topics.find(({ errorCode }) => errorCode === ErrorCode.NONE);
  const effects = [
    ...replaced ? [`The present ${topic} is deleted, and its groups go back to the restored offsets.`] : [],
    ..."backup" in from && from.backup ? [`What was written after base backup ${from.backup} is left out.`] : [],
    ..."backup" in from && from.acceptsLosses ? ["The records that the backup lacks are given up."] : [],
    LIFTED_RETENTION,
  ];
  return {
    effects,
    basis: replaced?.topicId,
    async run(progress) {
      if ("snapshot" in from) {
        const { snapshot, groups = [] } = from;
        const report = await cloneTopic(client, { ...order, snapshot, groups }, progress);
        return kind === "clone" ? cloneOutcome(params, groups, report) : { result: report, lines: rewindLines(report) };
      }
      const result = await restoreBackedUpTopic(client, { ...order, ...from, replaces: kind === "restore" }, progress);
      const flags = omissionLines(result.lacks).length === 0 ? "--execute" : `--execute and ${ACCEPT_DATA_LOSS}`;
      const advice = validateOnly ? [`Nothing was changed. Add ${flags} to restore the topic.`] : [];
      const verdict = `Topic ${newName} ${validateOnly ? "can be" : "was"} restored`;
      const deletion = replaced && !validateOnly ? [`The former ${topic} was deleted.`] : [];
      return { result, lines: [...restoreLines(verdict, result), ...deletion, ...advice] };
    },
  };
}

function cloneOutcome({ topic, newName }: Copy, groups: readonly string[], report: CloneReport): Outcome {
  const { partitions, snapshot, offsets, shareGroups } = report;
  const copied = new Set([...offsets.map(({ groupId }) => groupId), ...shareGroups]);
  const source = snapshot ? `${topic} in snapshot ${snapshot}` : topic;
  return {
    result: report,
    lines: [
      `topic ${newName} created from ${source}, with ${counted(partitions.length, "partition")}`,
      ...olderRecordsLines(report),
      ...retentionLines(report),
    ],
    warnings: Array.from(new Set(groups).difference(copied), (group) => `Group ${group} has no offsets in ${topic}.`),
  };
}

function olderRecordsLines({ olderRecordsIn }: CloneReport): string[] {
  return olderRecordsIn ? [`Older records have been deleted. Snapshot ${olderRecordsIn} still has some.`] : [];
}

function rewindLines(report: CloneReport): string[] {
  const { topic, topicId, snapshot, partitions, offsets } = report;
  const activeGroups = activeGroupsText(report);
  const paragraphs = [
    tableLines(
      ["#PARTITION", "#END BEFORE", "#NEW START", "#NEW END"],
      partitions.map((one) => [one.partition, one.presentEndOffset, one.startOffset, one.endOffset]),
    ),
    offsets.length === 0 ? [] : tableLines(
      ["GROUP", "#PARTITION", "#NEW OFFSET"],
      offsets.map((one) => [one.groupId, one.partition, one.offset]),
    ),
    snapshot === null ? [] : [`The records come from snapshot ${snapshot}.`],
    olderRecordsLines(report),
    retentionLines(report),
    topicId === null ? [LIFTED_RETENTION] : [],
    activeGroups ? [`Stop these groups first: ${activeGroups}`] : [],
    [topicId === null ? "Nothing was changed. Add --execute to restore the topic." : `topic ${topic} restored`],
  ];
  return paragraphs.flatMap((lines) => lines.length === 0 ? [] : ["", ...lines]).slice(1);
}
