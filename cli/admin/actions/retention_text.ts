/** Prints the retention of restored and undeleted topics; see `lib/backup/restored_settings.ts`. */

import type { RetentionReport } from "../../../lib/backup/restored_settings.ts";

interface RestoredTopic {
  readonly topic: string;
  readonly retention: RetentionReport;
}

/** Returns the limits in one line, without a line break. */
export function limitsText({ retention }: RestoredTopic): string {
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
export function retentionText(topic: RestoredTopic): string {
  return [`Retention: ${limitsText(topic)}`, ...liftedRetentionLines([topic]), ""].join("\n");
}
