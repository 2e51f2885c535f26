/** Says in words what is wrong with a cluster's backups. */

import type { BackupState } from "../../backup/backup_state.ts";
import { gapText } from "../../backup/repository/layout.ts";
import { SNAPSHOTS_FOLDER } from "../../backup/snapshots/snapshot_store.ts";
import { counted } from "../../base/counted.ts";
import { DELETED_FOLDER } from "../../volume/state/change_lock.ts";

/** As in the alert `KaasBackupOld`. */
const OVERDUE_MS = 15 * 60_000;
const NAMED_GAPS = 10;

/** Returns whether the caller may know that a topic exists. */
export type TopicVisibility = (topic: string) => boolean;

/** Lists the records that cannot be read back. */
export function lossProblems({ lost, gaps, stubs }: BackupState, sees: TopicVisibility): string[] {
  const problems = gaps.filter(({ topic }) => sees(topic)).slice(0, NAMED_GAPS).map(gapText);
  if (gaps.length > problems.length) {
    problems.push(`${counted(gaps.length - problems.length, "further gap")} in the latest backup`);
  }
  if (gaps.some(({ cause }) => cause === "vanished")) {
    problems.push("bring a vanished topic back with restore --topic, or give it up with backup run --accept-losses");
  }
  if (lost.length > 0) problems.push(`${counted(lost.length, "object")} missing or damaged`);
  for (const [holder, paths] of Map.groupBy(stubs.unreadable, holderOf)) {
    problems.push(`${counted(paths.length, "remote segment")} of ${holder} cannot be read`);
  }
  return problems;
}

/** @param ageMs of the latest backup; without one, the time since backups were turned on */
export function overdueProblems(
  hasBackup: boolean,
  { ageMs, intervalMs }: { ageMs: number; intervalMs: number },
): string[] {
  if (intervalMs === 0 || ageMs <= intervalMs + OVERDUE_MS) return [];
  const minutes = Math.round(ageMs / 60_000);
  return [hasBackup ? `the latest is ${minutes} minutes old` : `the first is overdue, after ${minutes} minutes`];
}

function holderOf(stubPath: string): string {
  const steps = stubPath.split("/");
  if (steps.includes(SNAPSHOTS_FOLDER)) return `snapshot ${steps[steps.indexOf(SNAPSHOTS_FOLDER) + 1]}`;
  return steps.includes(DELETED_FOLDER) ? "deleted topics" : "topics";
}
