/** Describes the problems of a cluster's backups. */

import type { BackupState } from "../../backup/backup_state.ts";
import { type Gap, gapText } from "../../backup/repository/layout.ts";
import { omissionLines, unreadLines } from "../../backup/verdict.ts";
import { ACCEPT_DATA_LOSS } from "../../base/advice.ts";
import { counted } from "../../base/counted.ts";
import { DELETED_FOLDER, SNAPSHOTS_FOLDER } from "../../volume/layout.ts";
import type { Outcome } from "./store_check.ts";

/** As in the alert `KaasBackupOld`. */
const OVERDUE_MS = 15 * 60_000;
const NAMED_GAPS = 10;

/** Returns whether the caller may know that a topic exists. */
export type TopicVisibility = (topic: string) => boolean;

/** Lists the records that cannot be read back. */
export function lossProblems({ lost, gaps, stubs }: BackupState, sees: TopicVisibility): string[] {
  const problems = gapLines(gaps, sees);
  if (gaps.some(({ cause }) => cause === "vanished")) {
    problems.push(
      "restore the missing topic with topics restore --from backup, or accept its loss with backup run " +
        ACCEPT_DATA_LOSS,
    );
  }
  if (lost.length > 0) problems.push(`${counted(lost.length, "object")} missing or damaged`);
  for (const [holder, paths] of Map.groupBy(stubs.unreadable, holderOf)) {
    problems.push(`${counted(paths.length, "remote segment")} of ${holder} cannot be read`);
  }
  return problems;
}

/** Puts the outcome of a `StoreCheck` into words. @param nowMs monotonic */
export function checkedLines(outcome: Outcome | undefined, nowMs: number, sees: TopicVisibility) {
  if (outcome === undefined) {
    return { problems: ["the object store is still being checked; ask again in a moment"], notes: [] };
  }
  const { found, startMs } = outcome;
  if (typeof found === "string") return { problems: [`the object store cannot be checked: ${found}`], notes: [] };
  const { best, losses } = found;
  if (typeof best === "string") return { problems: [`nothing can be restored: ${best}`], notes: [] };
  const seconds = Math.round((nowMs - startMs) / 1000);
  return {
    problems: [
      ...omissionLines({ ...best.lacks, gaps: [] }),
      ...gapLines(best.lacks.gaps, sees),
      ...losses.length > 0 ? [`${counted(losses.length, "object")} missing or damaged`] : [],
    ],
    notes: [...seconds > 5 ? [`The object store was checked ${seconds} s ago.`] : [], ...unreadLines(best.unreadBytes)],
  };
}

function gapLines(gaps: readonly Gap[], sees: TopicVisibility): string[] {
  const lines = gaps.filter(({ topic }) => sees(topic)).slice(0, NAMED_GAPS).map(gapText);
  const further = gaps.length - lines.length;
  return further > 0 ? [...lines, `${counted(further, "further gap")} in the latest backup`] : lines;
}

/** @param ageMs of the latest backup; without one, the time since backups were turned on */
export function overdueProblems(
  hasBackup: boolean,
  { ageMs, intervalMs }: { ageMs: number; intervalMs: number },
): string[] {
  if (intervalMs === 0 || ageMs <= intervalMs + OVERDUE_MS) return [];
  const minutes = Math.round(ageMs / 60_000);
  return [
    hasBackup
      ? `the latest base backup is ${minutes} minutes old`
      : `the first base backup is overdue, after ${minutes} minutes`,
  ];
}

function holderOf(stubPath: string): string {
  const steps = stubPath.split("/");
  if (steps.includes(SNAPSHOTS_FOLDER)) return `snapshot ${steps[steps.indexOf(SNAPSHOTS_FOLDER) + 1]}`;
  return steps.includes(DELETED_FOLDER) ? "deleted topics" : "topics";
}
