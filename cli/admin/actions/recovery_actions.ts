/** Implements `kaas topics deleted`, `undelete`, `clone` and `restore`. */

import { restoreBackedUpTopic } from "../../../lib/admin/operations/backup.ts";
import { cloneTopic, listDeletedTopics, undeleteTopic } from "../../../lib/admin/operations/snapshots.ts";
import { omissionLines } from "../../../lib/backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../../lib/base/advice.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { ErrorCode } from "../../../lib/base/errors.ts";
import { table, timeText } from "../../../lib/base/text_table.ts";
import { activeGroupsText } from "../../../lib/broker/backup/snapshots/active_groups.ts";
import type { CloneReport } from "../../../lib/broker/backup/snapshots/topic_recovery.ts";
import { BrokerRefusal } from "../../../lib/network/client/broker_refusal.ts";
import type { CommandContext } from "../../command_context.ts";
import { withProgress } from "../../progress_bar.ts";
import { parsePastTime } from "../../records/position.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { reportText, withJob } from "./backup_actions.ts";
import { retentionText } from "./retention_text.ts";
import { configsOf } from "./topics_actions.ts";

interface RecoveryOptions extends ConnectedOptions {
  readonly config?: string[];
}

interface CloneOptions extends RecoveryOptions {
  readonly toDatetime?: string;
  readonly snapshot?: string;
  readonly groups?: string[];
  readonly from?: string;
  readonly backup?: string;
  readonly acceptDataLoss?: true;
}

export async function deleted(context: CommandContext, options: ConnectedOptions): Promise<void> {
  printResult(context, options, await withCluster(context, options, listDeletedTopics), deletedTable);
}

export async function undelete(
  context: CommandContext,
  topic: string,
  options: RecoveryOptions & { readonly id?: string; readonly as?: string; readonly replace?: true },
): Promise<void> {
  const { id, as: newName = topic, replace: replaces = false } = options;
  const configs = configsOf(options);
  const undeleted = await withCluster(context, options, async (client) => {
    const found = (await listDeletedTopics(client)).filter((one) =>
      one.name === topic && one.topicId === (id ?? one.topicId)
    );
    if (found.length === 0) {
      throw new CommandFailure(
        `no deleted topic ${topic}${id ? " with that ID" : ""} is kept: see kaas topics deleted`,
      );
    }
    if (found.length > 1) {
      context.terminal.err(deletedTable(found));
      throw new CommandFailure(`several deleted topics are named ${topic}: choose one with --id`);
    }
    const params = { topic, topicId: found[0].topicId, newName, replaces, configs };
    return await withProgress(context.terminal, (report) => undeleteTopic(client, params, report)).catch((error) => {
      if (!(error instanceof BrokerRefusal && error.code === ErrorCode.TOPIC_ALREADY_EXISTS)) throw error;
      throw new CommandFailure(`${error.message}: use --as NAME, or --replace`);
    });
  });
  printResult(
    context,
    options,
    undeleted,
    (one) => `topic ${one.topic} is back with ${counted(one.partitions, "partition")}\n${retentionText(one)}`,
  );
  if (undeleted.leftGroupCount) {
    const groups = counted(undeleted.leftGroupCount, "group");
    context.terminal.err(
      `The offsets of ${groups} are lost: keeping them needs Read on the group and on ${newName}.\n`,
    );
  }
}

export async function clone(
  context: CommandContext,
  topic: string,
  newName: string,
  options: CloneOptions,
): Promise<void> {
  if (topic === newName) throw new UsageError(["a clone needs a new name; kaas topics restore replaces a topic"]);
  if (isFromBackup(options)) return await fromBackup(context, options, { topic, newName });
  const report = await run(context, options, { topic, newName });
  printResult(
    context,
    options,
    report,
    ({ partitions, snapshot }) =>
      `topic ${newName} created from ${topic}${snapshot ? ` in snapshot ${snapshot}` : ""}, with ${
        counted(partitions.length, "partition")
      }\n${olderRecordsText(report)}${retentionText(report)}`,
  );
  const copied = new Set([...report.offsets.map(({ groupId }) => groupId), ...report.shareGroups]);
  for (const group of new Set(options.groups).difference(copied)) {
    context.terminal.err(`Group ${group} has no offsets in ${topic}.\n`);
  }
}

export async function restore(
  context: CommandContext,
  topic: string,
  options: CloneOptions & { readonly execute?: true },
): Promise<void> {
  if (isFromBackup(options)) {
    return await fromBackup(context, options, {
      topic,
      newName: topic,
      replaces: true,
      validateOnly: !options.execute,
    });
  }
  if (options.toDatetime === undefined && options.snapshot === undefined) {
    throw new UsageError(["expected --to-datetime TIME, --snapshot SNAPSHOT or --from backup"]);
  }
  printResult(
    context,
    options,
    await run(context, options, { topic, newName: topic, validateOnly: !options.execute }),
    restoreText,
  );
}

function isFromBackup({ from, backup, acceptDataLoss }: CloneOptions): boolean {
  if (from === undefined && (backup ?? acceptDataLoss)) {
    throw new UsageError(["expected --from backup with these flags"]);
  }
  return from !== undefined;
}

async function fromBackup(
  context: CommandContext,
  options: CloneOptions,
  target: { topic: string; newName: string; replaces?: boolean; validateOnly?: boolean },
): Promise<void> {
  const { from, backup = null, acceptDataLoss: acceptsLosses } = options;
  const url = from === "backup" ? null : from!;
  const params = {
    ...target,
    url,
    backup,
    timeMs: timeOf(context, options),
    configs: configsOf(options),
    acceptsLosses,
  };
  const report = await withJob(context, options, (client, show) => restoreBackedUpTopic(client, params, show));
  const isWhole = omissionLines(report.lacks).length === 0;
  const verdict = `Topic ${target.newName} ${target.validateOnly ? "can be" : "was"} restored`;
  const flags = isWhole ? "--execute" : `--execute and ${ACCEPT_DATA_LOSS}`;
  const advice = target.validateOnly ? [`Nothing was changed. Add ${flags} to restore the topic.`] : [];
  printResult(context, options, report, () => reportText(verdict, report, advice));
}

function timeOf({ terminal }: CommandContext, { toDatetime }: CloneOptions): number {
  return toDatetime === undefined ? -1 : parsePastTime(terminal, "--to-datetime", toDatetime, Date.now());
}

function run(
  context: CommandContext,
  options: CloneOptions,
  target: { topic: string; newName: string; validateOnly?: boolean },
): Promise<CloneReport> {
  const { snapshot = null, groups = [] } = options;
  const params = { ...target, snapshot, groups, timeMs: timeOf(context, options), configs: configsOf(options) };
  return withJob(context, options, (client, show) => cloneTopic(client, params, show));
}

function olderRecordsText({ olderRecordsIn }: CloneReport): string {
  return olderRecordsIn ? `Older records have been deleted. Snapshot ${olderRecordsIn} still has some.\n` : "";
}

function restoreText(report: CloneReport): string {
  const { topic, topicId, snapshot, partitions, offsets } = report;
  const activeGroups = activeGroupsText(report);
  return [
    table(
      ["#PARTITION", "#END BEFORE", "#NEW START", "#NEW END"],
      partitions.map((one) => [one.partition, one.presentEndOffset, one.startOffset, one.endOffset]),
    ),
    offsets.length > 0 &&
    table(["GROUP", "#PARTITION", "#NEW OFFSET"], offsets.map((one) => [one.groupId, one.partition, one.offset])),
    snapshot !== null && `The records come from snapshot ${snapshot}.\n`,
    olderRecordsText(report),
    retentionText(report),
    topicId === null &&
    "A retention limit that would delete the restored records immediately is set to -1, unless you set it with " +
      "--config." +
      "\n",
    activeGroups && `Stop these groups first: ${activeGroups}\n`,
    topicId === null ? "Nothing was changed. Add --execute to restore the topic.\n" : `topic ${topic} restored\n`,
  ].filter(Boolean).join("\n");
}

function deletedTable(all: Awaited<ReturnType<typeof listDeletedTopics>>): string {
  return table(
    ["TOPIC", "#PARTITIONS", "DELETED", "KEPT UNTIL", "ID"],
    all.map((one) => [one.name, one.partitionCount, timeText(one.deletedMs), timeText(one.expiresMs), one.topicId]),
  );
}
