/**
 * The one procedure that records and ends the losses of a log. A takeover runs it before the log is open, and
 * `healing.ts` while the log serves. `lib/storage/repair/README.md` has the rules.
 */

import { difference } from "../../base/offset_range.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import type { TemporaryPath } from "../../volume/fence.ts";
import { isTiered, type LogConfig } from "../log/log_config.ts";
import type { Segment } from "../segment/segment.ts";
import { examine, type Finding, type StoredExtent } from "./examination.ts";
import { install, type Plan } from "./installation.ts";
import { type Loss, requestFile } from "./loss_report.ts";
import { type BackedUpLog, rebuild, type Rebuilt } from "./rebuild.ts";
import { Report, type ReportedLog } from "./report_update.ts";

export interface HealingOptions {
  /** Yields the log in the latest backup, and then in earlier backups as long as objects turn out to be lost. */
  backups(): AsyncIterable<BackedUpLog> | Iterable<BackedUpLog>;
  readonly storedExtent?: StoredExtent;
  /** Whether to look for lost objects of the suspect remote segments, which downloads those. */
  readonly readsRemote?: boolean;
  hasFreeSpace(bytes: number): Promise<boolean>;
  onHealed?(path: string): void;
  /** Whether this process has healed that file before. */
  wasHealed?(path: string): boolean;
}

export const WITHOUT_BACKUP: HealingOptions = { backups: () => [], hasFreeSpace: () => Promise.resolve(true) };

export interface RepairedLog extends ReportedLog {
  readonly config: LogConfig;
  /** Runs `change` when nothing else uses the log's files. Afterwards, only a takeover may use them. */
  exclusively(change: () => Promise<void>): Promise<void>;
}

export interface RepairOutcome {
  readonly findings: readonly Finding[];
  readonly losses: readonly Loss[];
  readonly hasChanged: boolean;
}

/**
 * Examines `suspects`, and the segments that are missing or were reported before. Records the result in `log.damage` and
 * in the report, and sets wrong files aside.
 * @param healing without this, no segment is healed or given up
 * @throws {DiskError}
 */
export async function repair(
  log: RepairedLog,
  suspects: readonly Segment[],
  healing: HealingOptions | undefined,
): Promise<RepairOutcome> {
  const { fence, fence: { disk, folder } } = log;
  const report = await Report.read(log);
  const examineOne = (segment: Segment) => {
    const { storedExtent, readsRemote = false } = healing ?? {};
    const isRead = storedExtent !== undefined && (readsRemote || report.names(segment));
    return examine(log, segment, { earlier: report.earlier, storedExtent, readsRemote: isRead });
  };
  const isDue = (one: Segment) => suspects.includes(one) || one.listed.isMissing || report.names(one);
  const findings = await Array.fromAsync(log.segments.filter(isDue), examineOne);
  for (const finding of findings) note(log, finding);
  const request = requestFile(disk, folder);
  // A request that is older than the report was meant for a loss that has ended since.
  if (report.wasEmpty) await fence.remove([request.path]);
  await report.update(findings, healing?.storedExtent !== undefined);

  const temporaries: TemporaryPath[] = [];
  try {
    const temporaryFor = async (path: string, bytes: number) => {
      if (!await healing!.hasFreeSpace(bytes)) throw new DiskError("no-space", "heal", folder);
      temporaries.push(fence.temporaryFor(path));
      return temporaries.at(-1)!;
    };
    const accepted = (await request.read()).value?.losses ?? [];
    const { wasHealed } = healing ?? {};
    const policy = { isTiered: isTiered(log.config), compacts: log.config.compacts };
    const options = { log, accepted, ...policy, wasHealed, examine: examineOne, temporaryFor };
    let latest: readonly Rebuilt[] | undefined;
    let chosen: Plan = { rebuilt: [], backup: undefined };
    for await (const backup of healing ? thenNone(healing.backups()) : []) {
      const results = await rebuild({ ...options, backup }, findings);
      latest ??= results;
      chosen = { rebuilt: results.filter(({ files }) => files.length > 0), backup };
      if (chosen.rebuilt.length > 0) break;
    }
    const wrong = findings.filter(({ mismatch }) => mismatch !== null);
    const hasChanged = chosen.rebuilt.length + wrong.length > 0;
    const conclude = async () => {
      if (hasChanged) await install(log, chosen, wrong, report.isDerived);
      await report.narrow(latest ?? [], chosen.rebuilt);
      // After a change, the next round may need the request for another segment.
      const isSettled = healing !== undefined && (!hasChanged || report.losses.length === 0);
      // A request that has come in meanwhile is for the next round.
      const isRead = isSettled && accepted.length > 0 &&
        JSON.stringify((await request.read()).value?.losses) === JSON.stringify(accepted);
      if (isRead) await fence.remove([request.path]);
    };
    await (hasChanged ? log.exclusively(conclude) : conclude());
    for (const { finding: { segment, loss }, gaps, undoesCompaction } of chosen.backup ? chosen.rebuilt : []) {
      const isHealed = undoesCompaction || !loss || difference(loss.offsets, gaps).length > 0 || gaps.length === 0;
      if (isHealed) healing?.onHealed?.(segment.logPath);
    }
    return { findings, losses: report.losses, hasChanged };
  } finally {
    for (const temporary of temporaries) await fence.discard(temporary);
  }
}

async function* thenNone(backups: ReturnType<HealingOptions["backups"]>): AsyncIterable<BackedUpLog | undefined> {
  yield* backups;
  yield undefined;
}

/** Keeps consumers from what a segment lacks, and from a file that must not be served as it is. */
function note({ damage }: RepairedLog, finding: Finding): void {
  const { segment, endOffset, gaps, readError } = finding;
  const whole = [{ firstOffset: segment.baseOffset, endOffset }];
  const isRefused = finding.isUnconfirmed || finding.hasGivenUp;
  damage.remove("unreadable", whole);
  damage.add(readError && finding.isProvable && !finding.hasGivenUp ? "unreadable" : "lost", isRefused ? whole : gaps);
  if (isRefused || gaps.length > 0 || finding.mismatch !== null || segment.endOffset === Infinity) return;
  segment.listed.bytes = 0;
  segment.fingerprint ??= finding.fingerprint ?? null;
}
