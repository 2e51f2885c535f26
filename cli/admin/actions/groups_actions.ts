/** Implements `kaas groups` except for `reset-offsets`. */

import { planGroupDeletion } from "../../../lib/admin/operations/changes/groups.ts";
import { measuredPositions, verdictOf } from "../../../lib/admin/operations/group_progress.ts";
import { type GroupReport, groupReport } from "../../../lib/admin/operations/group_report.ts";
import { groupTypes, isShareGroup, listGroups } from "../../../lib/admin/operations/groups.ts";
import { type HoldCause, redrive, type RedriveReport } from "../../../lib/admin/operations/queues/redrive.ts";
import { heldGroupOf } from "../../../lib/admin/operations/queues/redrive_progress.ts";
import { deleteShareOffsets } from "../../../lib/admin/operations/queues/share_offsets.ts";
import { shellWord } from "../../../lib/base/advice.ts";
import { CommandFailure, UsageError } from "../../../lib/base/command_errors.ts";
import { counted } from "../../../lib/base/counted.ts";
import { ErrorCode, errorName } from "../../../lib/base/errors.ts";
import { offsetsText } from "../../../lib/base/offset_range.ts";
import { printable, table } from "../../../lib/base/text_table.ts";
import type { TopicPartition } from "../../../lib/base/topic_partition.ts";
import { BrokerRefusal } from "../../../lib/network/client/broker_refusal.ts";
import { partitionKey } from "../../../lib/partition_state.ts";
import { offsetDeleteRequest, offsetDeleteResponse } from "../../../lib/protocol/messages/offset_delete.ts";
import type { CommandContext } from "../../command_context.ts";
import { type ConnectedOptions, printResult, withCluster } from "../cluster_options.ts";
import { perform } from "../perform.ts";
import { topicsAndPartitions } from "../topic_arguments.ts";

const SHOWN_RANGES = 20;
const HOLD_CAUSES: Record<HoldCause, string> = {
  gone: "the original is gone, or its transaction was aborted",
  different: "another record may have the original's offset, since the topic was restored or created again",
  foreign: "the original is not in a topic that the group reads and you may describe",
};

export async function list(
  context: CommandContext,
  options: ConnectedOptions & { readonly state?: string[] | undefined; readonly type?: string | undefined },
): Promise<void> {
  const type = options.type?.toLowerCase();
  if (type !== undefined && !groupTypes.some((known) => known === type)) {
    throw new UsageError([
      `--type: ${JSON.stringify(options.type)} is not accepted, expected one of ${groupTypes.join(", ")}`,
    ]);
  }
  const states = options.state?.map((state) => state.toLowerCase());
  await withCluster(context, options, async (client) => {
    const groups = (await listGroups(client)).filter((group) =>
      (type === undefined || group.type === type) && (states?.includes(group.state.toLowerCase()) ?? true)
    );
    const positions = await measuredPositions(client, groups);
    const measured = groups.map((group, at) => ({ ...group, ...verdictOf(group.state, positions[at]) }));
    printResult(context, options, measured, (groups) =>
      table(
        ["GROUP", "TYPE", "PROTOCOL", "STATE", "#COORDINATOR", "#LAG", "#SECONDS", "PROGRESS"],
        groups.map((group) => [
          group.groupId,
          group.type,
          group.protocolType || "-",
          group.state,
          group.coordinator,
          group.lag,
          group.lagSeconds?.toFixed(1) ?? null,
          group.progress,
        ]),
      ));
  });
}

export async function describe(context: CommandContext, groupIds: string[], options: ConnectedOptions): Promise<void> {
  await withCluster(context, options, async (client) => {
    const reports: GroupReport[] = [];
    for (const groupId of groupIds) reports.push(await groupReport(client, groupId));
    printResult(context, options, reports, (reports) => reports.map(reportText).join("\n"));
  });
}

function reportText(report: GroupReport): string {
  const { groupId, type, state, assignor, members, offsets, progress } = report;
  const isLagPartial = progress === "out of range" || progress === "no commit";
  const head = printable(`${groupId}: ${type} group, ${state}${assignor === "" ? "" : `, assignor ${assignor}`}, `) +
    `${counted(members.length, "member")}, lag ${isLagPartial ? report.totalLag || "-" : report.totalLag}${
      progress && progress !== "caught up" ? `, ${progress}` : ""
    }\n`;
  const memberTable = members.length === 0 ? "" : table(
    ["MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS", ...type === "streams" ? ["TASKS", "STANDBY"] : []],
    members.map((member) => [
      member.memberId,
      member.instanceId,
      member.clientId,
      member.host,
      partitionsText(member.partitions),
      ...Object.values(member.tasks ?? {}).map((ids) => ids.join(",") || "-"),
    ]),
  );
  const offsetTable = offsets.length === 0 ? "" : table(
    [
      "TOPIC",
      "#PARTITION",
      "#OFFSET",
      "#END",
      "#LAG",
      "#SECONDS",
      ...type === "share" ? BACKLOG_TITLES : ["#STILL", "MEMBER"],
    ],
    offsets.map((
      one,
    ) => [
      one.topic,
      one.partition,
      one.currentOffset,
      one.logEndOffset,
      one.lag,
      one.lagSeconds?.toFixed(1) ?? null,
      ...type === "share" ? backlogCells(one) : [one.stillSeconds?.toFixed(1) ?? null, one.memberId],
    ]),
  );
  const unread = new Set(offsets.filter(({ standing }) => standing === "unread").map(({ topic }) => topic));
  const notes = Array.from(
    unread,
    (topic) =>
      `The group no longer reads ${topic}, so that lag does not count. To remove it: ` +
      printable(`kaas groups delete-offsets ${shellWord(groupId)} --topic ${topic}`) + "\n",
  );
  return [head, memberTable, offsetTable, notes.join("")].filter((part) => part !== "").join("\n");
}

const BACKLOG_TITLES = ["#WAITING", "#DELAYED", "#DEAD", "#LOCKED", "LOCKED BY"];

function backlogCells({ backlog }: GroupReport["offsets"][number]) {
  if (backlog === undefined) return BACKLOG_TITLES.map(() => null);
  const { waiting, delayed, deadLetters, locked, locks } = backlog;
  return [
    waiting,
    delayed,
    deadLetters,
    locked,
    locks.map(({ memberId, count }) => `${memberId} (${count})`).join(", ") || null,
  ];
}

/** Formats partitions as `orders:0,1 payments:3`. */
function partitionsText(partitions: readonly TopicPartition[]): string {
  const byTopic = Map.groupBy(partitions, ({ topic }) => topic);
  const parts = [...byTopic].map(([topic, own]) => `${topic}:${own.map(({ partition }) => partition).join(",")}`);
  return parts.join(" ") || "-";
}

export function deleteGroups(context: CommandContext, groups: string[], options: ConnectedOptions): Promise<void> {
  return perform(context, options, planGroupDeletion, { groups });
}

export async function deleteOffsets(
  context: CommandContext,
  groupId: string,
  options: ConnectedOptions & { readonly topic: string[] },
): Promise<void> {
  await withCluster(context, options, async (client) => {
    const keys = await topicsAndPartitions(client, options.topic, "--topic");
    if (await isShareGroup(client, groupId)) {
      if (options.topic.some((name) => name.includes(":"))) {
        throw new UsageError(["--topic: name whole topics for a share group"]);
      }
      for (const topic of new Set(options.topic)) await deleteShareOffsets(client, groupId, topic);
      return printResult(
        context,
        options,
        keys.map((key) => ({ ...key, error: null })),
        () => `offsets deleted: ${partitionsText(keys)}\n`,
      );
    }
    const reply = await client.coordinator(
      groupId,
      offsetDeleteRequest,
      offsetDeleteResponse,
      {
        groupId,
        topics: [...Map.groupBy(keys, ({ topic }) => topic)].map(([name, partitions]) => ({
          name,
          partitions: partitions.map(({ partition }) => ({ partitionIndex: partition })),
        })),
      },
      ({ errorCode }) => errorCode,
    );
    if (reply.errorCode !== ErrorCode.NONE) {
      throw new BrokerRefusal(`group ${groupId}`, reply.errorCode, null, "Delete");
    }
    const outcomes = reply.topics.flatMap(({ name, partitions }) =>
      partitions.map(({ partitionIndex, errorCode }) => ({
        topic: name,
        partition: partitionIndex,
        error: errorCode === ErrorCode.NONE ? null : errorName(errorCode),
        refusal: errorCode === ErrorCode.NONE
          ? null
          : new BrokerRefusal(partitionKey({ topic: name, partition: partitionIndex }), errorCode, null, "Read")
            .message,
      }))
    );
    const shown = outcomes.map(({ refusal: _, ...outcome }) => outcome);
    printResult(context, options, shown, () => {
      const done = outcomes.filter(({ error }) => error === null);
      return done.length === 0 ? "" : `offsets deleted: ${partitionsText(done)}\n`;
    });
    failIfAny(outcomes.flatMap(({ refusal }) => refusal ?? []));
  });
}

export async function redriveDeadLetters(
  context: CommandContext,
  groupId: string,
  options: ConnectedOptions & { readonly execute?: true | undefined; readonly trustCopies?: true | undefined },
): Promise<void> {
  const isDryRun = options.execute !== true;
  const trustsCopies = options.trustCopies === true;
  const report = await withCluster(context, options, (client) => redrive(client, groupId, { isDryRun, trustsCopies }));
  printResult(context, options, report, () => redriveText(groupId, report, isDryRun));
  if (report.sentCopies > 0) {
    const letters = counted(report.sentCopies, "dead letter");
    context.terminal.err(`Warning: the original of ${letters} is gone, aborted or different. ${forgeryText(report)}\n`);
  }
  failIfAny(
    Object.entries(report.skippedFor).map(([cause, count]) =>
      `${counted(count, "dead letter")} cannot be sent back: ${HOLD_CAUSES[cause as HoldCause]}`
    ),
  );
}

function redriveText(groupId: string, report: RedriveReport, isDryRun: boolean): string {
  const { deadLetterTopic, sent, originals, skipped, stillSkipped, heldCopies } = report;
  const lines = Object.entries(sent).map(([topic, count]) =>
    `${counted(count, "record")} ${isDryRun ? "would be sent" : "sent"} back to ${topic}`
  );
  if (lines.length + skipped === 0) lines.push(`${deadLetterTopic} has no new dead letters of group ${groupId}`);
  else if (isDryRun) {
    for (const [partition, ranges] of Object.entries(originals)) {
      const more = ranges.length > SHOWN_RANGES ? ", and more, which --json shows" : "";
      lines.push(`  ${partition}: ${offsetsText(ranges.slice(0, SHOWN_RANGES))}${more}`);
    }
    lines.push("nothing was changed: add --execute to apply");
  }
  if (stillSkipped > 0) {
    const giveUp = `kaas groups delete ${shellWord(heldGroupOf(groupId))}`;
    lines.push(`Still held back: ${counted(stillSkipped, "earlier dead letter")}. To give up, run: ${giveUp}`);
  }
  if (heldCopies > 0) {
    lines.push(`--trust-copies sends the own copy of ${counted(heldCopies, "dead letter")}. ${forgeryText(report)}`);
  }
  return lines.map((line) => `${line}\n`).join("");
}

function forgeryText({ deadLetterTopic }: RedriveReport): string {
  return `Whoever may write to ${deadLetterTopic} can forge a copy.`;
}

function failIfAny(errors: readonly string[]): void {
  if (errors.length > 0) throw new CommandFailure(errors.join("; "));
}
