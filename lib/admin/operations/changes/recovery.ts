/** Brings topics back: undeletes them, or clones or restores them from the volume or a backup. */

import { omissionLines } from "../../../backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../../base/advice.ts";
import { CommandFailure, UsageError } from "../../../base/command_errors.ts";
import { counted } from "../../../base/counted.ts";
import { ErrorCode } from "../../../base/errors.ts";
import { tableLines } from "../../../base/text_table.ts";
import { activeGroupsText } from "../../../broker/backup/snapshots/active_groups.ts";
import type { Ends } from "../../../broker/backup/snapshots/snapshot_participant.ts";
import type { ClusterClient, TopicMetadata } from "../../../network/client/cluster_client.ts";
import type { Output } from "../../../operations/table.ts";
import { call } from "../call.ts";
import { restoreLines, retentionLines } from "../restore_text.ts";
import { deletedTopicLines, holeLines, listDeletedTopics } from "../snapshots.ts";
import { conditionsOf, identityFact, topicFacts } from "./basis.ts";
import { dropOf, isWritten, requireUnused } from "./dropped_records.ts";
import { jointLoss, type Plan, type Progress, shortList } from "./plan.ts";
import { endangeredRecords } from "./removed_records.ts";
import { configsOf, type Settings } from "./settings.ts";

const LIFTED_RETENTION =
  "A retention limit that would delete the restored records immediately is set to -1, unless you set it yourself.";
const LAST_RECORDS =
  "A backup may lack what a topic got in its last second. If kaas topics deleted lists it, an undelete has all.";

interface Recovery {
  readonly topic: string;
  readonly newName: string;
  /** Override the topic's former settings. */
  readonly settings?: Settings | undefined;
  /** The replaced topic as it was in the preview that was confirmed. */
  readonly counted?: { readonly topicId: string; readonly endOffsets?: Ends | undefined } | undefined;
}

/** The ends of another topic of that name say nothing. The plan's basis tells that it was replaced. */
function confirmedEnds({ counted }: Recovery, replaced: TopicMetadata | undefined): Ends | undefined {
  return counted?.topicId === replaced?.topicId ? counted?.endOffsets : undefined;
}

export interface Undeletion extends Recovery {
  /** Needed if several deleted topics had the name. */
  readonly topicId?: string | undefined;
  /** Whether a topic that has the new name is deleted. */
  readonly replaces?: boolean | undefined;
}

export async function planUndeletion(client: ClusterClient, params: Undeletion): Promise<Plan<Undeletion>> {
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
  const tried = { topic, topicId: order.topicId, newName, endOffsets: confirmedEnds(params, present) };
  const trial = isTaken ? await call(client, "TryUndelete", tried, { subject }) : null;
  if (trial) requireUnused(newName, trial);
  const drop = trial && await dropOf(client, newName, trial);
  const dropped = drop ? [drop.line()] : [];
  const endOffsets = tried.endOffsets ?? drop?.endOffsets;
  return {
    subject: `the deleted topic ${topic}`,
    pinned: drop ? { ...params, counted: { topicId: present.topicId, endOffsets } } : params,
    loss: jointLoss([
      !isTaken ? null : {
        question: `Replace ${newName}?`,
        effects: [`The present ${newName} is deleted.`],
        estimate: { lines: dropped, count: drop?.amount().count ?? 0, isCeiling: true },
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
      const result = await call(
        client,
        "UndeleteTopic",
        { ...order, endOffsets },
        { subject, conditions: conditionsOf([present]), progress },
      );
      const left = counted(result.leftGroupCount, "group");
      return {
        result: { ...result, dropped: drop?.amount() },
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
  /** Whether to take the backup's earlier topic of this name. Undefined where a person chooses that by a time. */
  readonly isEarlier?: boolean | undefined;
  readonly isDryRun?: boolean | undefined;
  readonly from:
    & { readonly acceptsLosses?: boolean | undefined; readonly groups?: readonly string[] | undefined }
    & (
      | { readonly snapshot: string | null }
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

/** @param bringSchemas needed for another cluster's backup */
export async function planCopy(
  client: ClusterClient,
  params: Copy,
  bringSchemas?: (client: ClusterClient, schemas: TopicRestoreReport["schemas"]) => Promise<void>,
): Promise<Plan<Copy>> {
  const { kind, topic, newName, isDryRun = false, from, from: { groups = [] } } = params;
  if (kind === "clone" && topic === newName) {
    throw new UsageError(["a clone needs a new name; kaas topics restore replaces a topic"]);
  }
  const replaces = kind === "restore";
  const isOfLive = "snapshot" in from && from.snapshot === null;
  const { topics } = await client.metadata(replaces || isOfLive ? [topic] : []);
  const replaced = topics.find(({ errorCode }) => replaces && errorCode === ErrorCode.NONE);
  const timeMs = params.isEarlier ? await earlierTopicMs(client, params) : params.timeMs ?? -1;
  const isOfDeleted = params.isEarlier || ("url" in from && from.url === null && from.backup === null && timeMs < 0 &&
    (await client.metadata([topic])).topics[0].errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION);
  const order = { topic, newName, timeMs, replaces: replaced !== undefined, configs: configsOf(params.settings) };
  const attempt = async (validateOnly: boolean, endOffsets?: Ends, progress?: Progress): Promise<Attempt> => {
    const options = { subject: `topic ${newName}`, conditions: conditionsOf(topics), progress };
    const given = { ...order, validateOnly, endOffsets };
    if ("backup" in from) {
      // A dry run shows what is missing, instead of being refused for it.
      const acceptsLosses = from.acceptsLosses || isDryRun;
      const report = await call(client, "RestoreTopic", { ...given, ...from, acceptsLosses }, options);
      const warnings = validateOnly ? [] : absentGroups(topic, groups, report.groups);
      const [{ partitions }] = report.topics;
      const fewer = `${topic} has ${counted(partitions, "partition")} in the backup, and loses its other ones.`;
      const notes = [
        ...earlierTopicLines(params, report),
        ...isOfDeleted || (report.earlierTopicMs && params.isEarlier === undefined) ? [LAST_RECORDS] : [],
        ...replaced && partitions < replaced.partitions.length ? [fewer] : [],
      ];
      return { report, notes, lines: (notes) => backupLines(params, report, notes), warnings };
    }
    const report = await call(client, "CloneTopic", { ...given, ...from }, options);
    const notes = holeLines(report.holes);
    if (replaces) return { report, notes, lines: (notes) => rewindLines(report, notes) };
    const warnings = absentGroups(topic, groups, [
      ...report.offsets.map(({ groupId }) => groupId),
      ...report.shareGroups,
    ]);
    return { report, notes, lines: (notes) => [...cloneLines(params, report), ...notes], warnings };
  };
  // A plain clone has no preview, and its trial would take a second snapshot.
  const trial = isOfLive && timeMs < 0 && !replaces ? null : await attempt(true, confirmedEnds(params, replaced));
  if (trial && !isDryRun) requireUnused(topic, trial.report);
  if ("snapshot" in from && trial?.notes.length && !isDryRun && !from.acceptsLosses) {
    throw new CommandFailure(`${trial.notes.join(" ")} Add ${ACCEPT_DATA_LOSS} to continue without those records.`);
  }
  const drop = trial && await dropOf(client, topic, trial.report);
  const endOffsets = confirmedEnds(params, replaced) ?? drop?.endOffsets;
  const schemas = trial && "schemas" in trial.report ? trial.report.schemas : { versions: [], highestIds: [] };
  const givenUp = "backup" in from && from.acceptsLosses ? ["The records that the backup lacks are given up."] : [];
  // The source of a copy keeps these records, so they alone are no reason to ask.
  const endangered = endangeredRecords(order.configs).map((text) => `${newName}: records ${text} may be deleted.`);
  return {
    subject: `topic ${topic}`,
    pinned: replaced ? { ...params, counted: { topicId: replaced.topicId, endOffsets } } : params,
    loss: !drop || isDryRun ? null : {
      question: `Replace ${topic}?`,
      effects: [`The present ${topic} is deleted, and its groups go back to the restored offsets.`],
      estimate: { lines: [drop.line()], count: drop.amount().count, isCeiling: true },
    },
    effects: [
      ..."backup" in from && from.backup ? [`What was written after base backup ${from.backup} is left out.`] : [],
      ...givenUp,
      ...trial?.notes ?? [],
      ...schemaLines(schemas),
      ...endangered,
      LIFTED_RETENTION,
    ],
    basis: () => [
      ...topicFacts(topics),
      ...trial && "snapshot" in trial.report ? [identityFact("the snapshot", trial.report.snapshot)] : [],
    ],
    async run(progress) {
      // The schemas come first, so that no consumer meets a record without its schema.
      if (!isDryRun) await bringSchemas?.(client, schemas);
      const done = isDryRun ? trial! : await attempt(false, endOffsets, progress);
      const dropped = drop ? [drop.line(done.report.kept)] : [];
      const notes = [...done.notes, ...schemaLines(schemas), ...dropped, ...obstacleLines(done.report)];
      return {
        result: { ...done.report, dropped: drop?.amount(done.report.kept) },
        lines: done.lines(notes),
        warnings: [...done.warnings ?? [], ...endangered],
      };
    },
  };
}

/** Returns the last moment of the topic that had the name before. */
async function earlierTopicMs(client: ClusterClient, { kind, topic, newName, from }: Copy): Promise<number> {
  const order = { url: null, backup: null, ...from, topic, newName, replaces: kind === "restore", validateOnly: true };
  const { earlierTopicMs } = await call(
    client,
    "RestoreTopic",
    { ...order, searchesAll: true },
    { subject: `topic ${newName}` },
  );
  if (earlierTopicMs === null) throw new CommandFailure(`the backup has no earlier topic named ${topic}`);
  return earlierTopicMs;
}

function earlierTopicLines({ topic, isEarlier }: Copy, { earlierTopicMs }: TopicRestoreReport): string[] {
  if (!earlierTopicMs || isEarlier) return [];
  const way = isEarlier === false
    ? "choose the earlier topic"
    : `give --to-datetime ${new Date(earlierTopicMs).toISOString()}`;
  return [`The backup also has an earlier topic named ${topic}, which was deleted. For its records, ${way}.`];
}

function schemaLines({ versions, highestIds }: TopicRestoreReport["schemas"]): string[] {
  const subjects = shortList([...new Set(versions.map(({ subject }) => subject))]).join(", ");
  return [
    ...subjects ? [`The schemas come along under their IDs, in these subjects: ${subjects}.`] : [],
    ...highestIds.length > 0 ? ["New schemas here get higher IDs than those in the backup."] : [],
  ];
}

/** Only a dry run gets this far with a topic that is in use. */
function obstacleLines(report: Attempt["report"]): string[] {
  const groups = activeGroupsText(report);
  return [
    ...groups ? [`Stop these groups first: ${groups}`] : [],
    ...isWritten(report) ? ["A producer is writing to the topic. Stop it first."] : [],
  ];
}

function backupLines({ newName, isDryRun }: Copy, report: TopicRestoreReport, notes: readonly string[]): string[] {
  const flags = omissionLines(report.lacks).length === 0 ? "--execute" : `--execute and ${ACCEPT_DATA_LOSS}`;
  return [
    ...restoreLines(`Topic ${newName} ${isDryRun ? "can be" : "was"} restored`, report),
    ...notes,
    ...isDryRun ? [`Nothing was changed. Add ${flags} to restore the topic.`] : [
      ...report.replaced
        ? [`The former ${newName} was deleted${report.replaced.isKept ? ", and can be undeleted" : ""}.`]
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

function absentGroups(topic: string, groups: readonly string[], copied: readonly string[]): string[] {
  return Array.from(
    new Set(groups).difference(new Set(copied)),
    (group) => `Group ${group} has no offsets in ${topic}.`,
  );
}

function olderRecordsLines({ olderRecordsIn }: CloneReport): string[] {
  return olderRecordsIn ? [`Older records have been deleted. Snapshot ${olderRecordsIn} still has some.`] : [];
}

function rewindLines(report: CloneReport, notes: readonly string[]): string[] {
  const { topic, topicId, snapshot, partitions, offsets } = report;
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
    [topicId === null ? "Nothing was changed. Add --execute to restore the topic." : `topic ${topic} restored`],
  ];
  return paragraphs.flatMap((lines) => lines.length === 0 ? [] : ["", ...lines]).slice(1);
}
