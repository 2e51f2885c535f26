/** Describes restored and undeleted topics, and their retention; see `lib/backup/restored_settings.ts`. */

import { type RestoreReport } from "../../backup/restore.ts";
import type { RetentionReport } from "../../backup/restored_settings.ts";
import { listOf, omissionLines, unreadLines } from "../../backup/verdict.ts";
import { tableLines } from "../../base/text_table.ts";

interface RestoredTopic {
  readonly topic: string;
  readonly retention: RetentionReport;
}

/** Returns the limits in one line, without a line break. */
function limitsText({ retention }: RestoredTopic): string {
  return retention.map(({ name, value }) => `${name}=${value}`).join(" ") || "no limit by age or size";
}

/** Returns the lines that name the lifted limits, and the commands that set them again. */
export function liftedRetentionLines(topics: readonly RestoredTopic[]): string[] {
  const commands = topics.flatMap(({ topic, retention }) => {
    const flags = retention.flatMap(({ name, liftedFrom }) => liftedFrom ? `--config ${name}=${liftedFrom}` : []);
    return flags.length > 0 ? `  kaas topics alter ${topic} ${flags.join(" ")}` : [];
  });
  return commands.length === 0 ? [] : [
    "Retention limits that would have deleted records immediately are now -1. Set them again once those records " +
    "may be deleted:",
    ...commands,
  ];
}

/** Formats one topic's retention limits, followed by the lines about lifted limits. */
export function retentionLines(topic: RestoredTopic): string[] {
  return [`Retention: ${limitsText(topic)}`, ...liftedRetentionLines([topic])];
}

/**
 * Formats the report of a restore, starting with the verdict and any missing data.
 * @param verdict the start of a sentence, to which "as of TIME" is appended
 */
export function restoreLines(
  verdict: string,
  { topics, id, increments, takenMs, lacks, unreadBytes, pinProblem, generationProblem }: RestoreReport,
): string[] {
  const lacking = omissionLines(lacks);
  return [
    `${verdict} as of ${new Date(takenMs).toISOString()}${lacking.length > 0 ? ", but some data is missing:" : "."}`,
    ...listOf(lacking),
    ...lacks.gaps.length > 0 ? ["Transactions that wrote to these partitions may be incomplete."] : [],
    ...unreadLines(unreadBytes),
    ...pinProblem === null ? [] : [`Until the brokers can write to the object store, ${pinProblem}`],
    ...generationProblem
      ? [
        "This restore could not be recorded in the object store, so the next restore needs a correct clock: " +
        `${generationProblem}`,
      ]
      : [],
    "",
    ...tableLines(
      ["TOPIC", "#PARTITIONS", "RETENTION"],
      topics.map((one) => [one.topic, one.partitions, limitsText(one)]),
    ),
    "",
    ...liftedRetentionLines(topics),
    `The records come from base backup ${id}${increments > 0 ? " and the incremental backups after it" : ""}.`,
  ];
}
