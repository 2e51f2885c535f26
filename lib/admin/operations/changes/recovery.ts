/** Brings topics back: undeletes them, or clones or restores them from the volume or a backup. */

import { omissionLines } from "../../../backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../../base/advice.ts";
import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { tableLines } from "../../../base/text_table.ts";
import { activeGroupsText } from "../../../broker/backup/snapshots/active_groups.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import type { Output } from "../../../operations/table.ts";
import { call } from "../call.ts";
import { restoreLines, retentionLines } from "../restore_text.ts";
import { deletedTopicLines, holeLines, listDeletedTopics } from "../snapshots.ts";
import { conditionsOf, identityFact, topicFacts } from "./basis.ts";
import { atMostDropped, countDropped, droppedLine } from "./dropped_records.ts";
import { jointLoss, type Plan, type Progress } from "./plan.ts";
import { spansOf } from "./record_counts.ts";
import { endangeredRecords } from "./removed_records.ts";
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
  const [present] = (await client.metadata([newName])).topics;
  const isTaken = present.errorCode === ErrorCode.NONE;
  if (isTaken && !replaces) {
    throw new CommandFailure(
      `topic ${newName} already exists: choose another name (--as NAME), or replace that topic (--replace)`,
    );
  }
  const order = { topic, topicId: found[0].topicId, newName, replaces: isTaken, configs: configsOf(params.settings) };
  const subject = `topic ${newName}`;
  // The deleted topic goes once it is back, so no copy of these records stays.
  const endangered = endangeredRecords(order.configs).map((text) =>
    `${newName}: records ${text} may be deleted for good.`
  );
  const spans = isTaken ? await spansOf(client, present) : null;
  const count = spans &&
    await countDropped(
      client,
      spans,
      await call(client, "TryUndelete", { topic, topicId: order.topicId, newName }, { subject }),
    );
  const dropped = isTaken ? [droppedLine(newName, count)] : [];
  return {
    subject: `the deleted topic ${topic}`,
    loss: jointLoss([
      !isTaken ? null : {
        question: `Replace ${newName}?`,
        effects: [`The present ${newName} is deleted.`],
        estimate: { lines: dropped, count: count?.count ?? 0 },
      },
      endangered.length === 0 ? null : {
        question: `Undelete ${topic} with settings that may delete its records?`,
        effects: [
          ...endangered,
          "To have them counted first, undelete the topic without these settings, and then alter it.",
        ],
      },
    ]),
    effects: [
      endangered.length === 0
        ? `${topic} comes back with its records, its settings and its groups' offsets.`
        : `${topic} comes back with the records that these settings keep, its other settings and its groups' offsets.`,
      LIFTED_RETENTION,
    ],
    basis: () => [identityFact(`the deleted topic ${topic}`, order.topicId), ...topicFacts([present])],
    async run(progress) {
      const result = await call(client, "UndeleteTopic", order, {
        subject,
        conditions: conditionsOf([present]),
        progress,
      });
      const left = counted(result.leftGroupCount, "group");
      return {
        result,
        lines: [
          `topic ${newName} is back with ${counted(result.partitions, "partition")}`,
          ...dropped,
          ...retentionLines(result),
        ],
        warnings: [
          ...endangered,
          ...result.leftGroupCount
            ? [`The offsets of ${left} are lost: keeping them needs Read on the group and on ${newName}.`]
            : [],
        ],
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
    & { readonly acceptsLosses?: boolean | undefined }
    & (
      | { readonly snapshot: string | null; readonly groups?: readonly string[] | undefined }
      /** `url` is null for the cluster's own repository, and `backup` for the latest state. */
      | { readonly url: string | null; readonly backup: string | null }
    );
}

type CloneReport = Output<"CloneTopic">;
type TopicRestoreReport = Output<"RestoreTopic">;

/** What a broker has done for a copy, or would do. */
interface Attempt {
  readonly report: CloneReport | TopicRestoreReport;
  /** What a person should know about the source. */
  readonly notes: readonly string[];
  lines(notes: readonly string[]): string[];
  readonly warnings?: readonly string[];
}

export async function planCopy(client: ClusterClient, params: Copy): Promise<Plan> {
  const { kind, topic, newName, timeMs = -1, isDryRun = false, from } = params;
  if (kind === "clone" && topic === newName) {
    throw new UsageError(["a clone needs a new name; kaas topics restore replaces a topic"]);
  }
  const replaces = kind === "restore";
  const isOfLive = "snapshot" in from && from.snapshot === null;
  const { topics } = await client.metadata(replaces || isOfLive ? [topic] : []);
  const replaced = topics.find(({ errorCode }) => replaces && errorCode === ErrorCode.NONE);
  const order = { topic, newName, timeMs, replaces: replaced !== undefined, configs: configsOf(params.settings) };
  const attempt = async (validateOnly: boolean, progress?: Progress): Promise<Attempt> => {
    const options = { subject: `topic ${newName}`, conditions: conditionsOf(topics), progress };
    if ("backup" in from) {
      const given = { ...order, ...from, validateOnly, acceptsLosses: from.acceptsLosses && !validateOnly };
      const report = await call(client, "RestoreTopic", given, options);
      return { report, notes: earlierTopicLines(params, report), lines: (notes) => backupLines(params, report, notes) };
    }
    const { snapshot, groups = [], acceptsLosses = false } = from;
    const report = await call(
      client,
      "CloneTopic",
      { ...order, snapshot, groups, validateOnly, acceptsLosses },
      options,
    );
    const notes = holeLines(report.holes);
    if (replaces) return { report, notes, lines: (notes) => rewindLines(report, notes) };
    const warnings = absentGroups(topic, groups, report);
    return { report, notes, lines: (notes) => [...cloneLines(params, report), ...notes], warnings };
  };
  const mayUseSnapshot = "snapshot" in from && (from.snapshot !== null || timeMs >= 0);
  const trial = replaced || isDryRun || mayUseSnapshot ? await attempt(true) : null;
  if (mayUseSnapshot && trial!.notes.length > 0 && !isDryRun && !from.acceptsLosses) {
    throw new CommandFailure(`${trial!.notes.join(" ")} Add ${ACCEPT_DATA_LOSS} to continue without those records.`);
  }
  const spans = replaced ? await spansOf(client, replaced) : null;
  const count = spans && await countDropped(client, spans, trial!.report.kept);
  /** Includes the records that the replaced topic has received since it was counted. */
  const droppedLines = ({ former, kept }: Attempt["report"]): string[] => {
    // The backup may have moved on since the trial.
    if (spans && JSON.stringify(kept) !== JSON.stringify(trial!.report.kept)) {
      return [droppedLine(topic, atMostDropped(former ?? spans, kept))];
    }
    const late = spans?.reduce((sum, { end }, at) => sum + Math.max(0, (former?.[at]?.end ?? 0) - end), 0) ?? 0;
    const total = count && { count: count.count + late, isExact: count.isExact && late === 0 };
    return replaced ? [droppedLine(topic, total)] : [];
  };
  const givenUp = "backup" in from && from.acceptsLosses ? ["The records that the backup lacks are given up."] : [];
  // The source of a copy keeps these records, so they alone are no reason to ask.
  const endangered = endangeredRecords(order.configs).map((text) => `${newName}: records ${text} may be deleted.`);
  return {
    subject: `topic ${topic}`,
    loss: !replaced || isDryRun ? null : {
      question: `Replace ${topic}?`,
      effects: [
        `The present ${topic} is deleted, and its groups go back to the restored offsets.`,
        "The restore is refused if a producer writes to the topic while it runs.",
      ],
      estimate: { lines: droppedLines(trial!.report), count: count?.count ?? 0 },
    },
    effects: [
      ..."backup" in from && from.backup ? [`What was written after base backup ${from.backup} is left out.`] : [],
      ...givenUp,
      ...trial?.notes ?? [],
      ...endangered,
      LIFTED_RETENTION,
    ],
    basis: () => [
      ...topicFacts(topics),
      ...trial && "snapshot" in trial.report ? [identityFact("the snapshot", trial.report.snapshot)] : [],
    ],
    async run(progress) {
      const done = isDryRun ? trial! : await attempt(false, progress);
      const warnings = [...done.warnings ?? [], ...endangered];
      return { result: done.report, lines: done.lines([...done.notes, ...droppedLines(done.report)]), warnings };
    },
  };
}

function earlierTopicLines({ topic }: Copy, { earlierTopicMs }: TopicRestoreReport): string[] {
  if (!earlierTopicMs) return [];
  const flag = `--to-datetime ${new Date(earlierTopicMs).toISOString()}`;
  return [`The backup also has an earlier topic named ${topic}, which was deleted. For its records, give ${flag}.`];
}

function backupLines({ newName, isDryRun }: Copy, report: TopicRestoreReport, notes: readonly string[]): string[] {
  const flags = omissionLines(report.lacks).length === 0 ? "--execute" : `--execute and ${ACCEPT_DATA_LOSS}`;
  return [
    ...restoreLines(`Topic ${newName} ${isDryRun ? "can be" : "was"} restored`, report),
    ...notes,
    ...isDryRun ? [`Nothing was changed. Add ${flags} to restore the topic.`] : [
      ...report.kept.length > 0
        ? [`The former ${newName} was deleted${report.former ? ", and can be undeleted" : ""}.`]
        : [],
      "The brokers download the records in the background, and read them from the backup until then.",
    ],
  ];
}

function cloneLines({ topic, newName }: Copy, report: CloneReport): string[] {
  const source = report.snapshot ? `${topic} in snapshot ${report.snapshot}` : topic;
  return [
    `topic ${newName} created from ${source}, with ${counted(report.partitions.length, "partition")}`,
    ...olderRecordsLines(report),
    ...retentionLines(report),
  ];
}

function absentGroups(topic: string, groups: readonly string[], { offsets, shareGroups }: CloneReport): string[] {
  const copied = new Set([...offsets.map(({ groupId }) => groupId), ...shareGroups]);
  return Array.from(new Set(groups).difference(copied), (group) => `Group ${group} has no offsets in ${topic}.`);
}

function olderRecordsLines({ olderRecordsIn }: CloneReport): string[] {
  return olderRecordsIn ? [`Older records have been deleted. Snapshot ${olderRecordsIn} still has some.`] : [];
}

function rewindLines(report: CloneReport, notes: readonly string[]): string[] {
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
    notes,
    snapshot === null ? [] : [`The records come from snapshot ${snapshot}.`],
    olderRecordsLines(report),
    retentionLines(report),
    topicId === null ? [LIFTED_RETENTION] : [],
    activeGroups ? [`Stop these groups first: ${activeGroups}`] : [],
    [topicId === null ? "Nothing was changed. Add --execute to restore the topic." : `topic ${topic} restored`],
  ];
  return paragraphs.flatMap((lines) => lines.length === 0 ? [] : ["", ...lines]).slice(1);
}
