import { basename } from "node:path";
import { intersection, rangeOf } from "../../base/offset_range.ts";
import { LOSS_NAME } from "../../partition_state.ts";
import type { InheritedLosses } from "../migrations/legacy_losses.ts";
import type { Segment } from "../segment/segment.ts";
import type { ExaminedLog, Finding } from "./examination.ts";
import { type EarlierLoss, type Loss, type LossReport, reportFile } from "./loss_report.ts";
import type { Rebuilt } from "./rebuild.ts";

export interface ReportedLog extends ExaminedLog {
  /** Losses that are recorded elsewhere than in the report. */
  readonly inherited?: InheritedLosses;
}

/** @param saved undefined if the report is damaged. Every segment without evidence may then have been lost. */
export function earlierLosses(
  saved: LossReport | undefined,
  log: Pick<ReportedLog, "segments" | "inherited">,
): EarlierLoss[] {
  const unproven = log.segments.filter((one) => (one.fingerprint?.endOffset ?? 0) < one.endOffset);
  return [...saved?.losses ?? [{ doubted: unproven.map(rangeOf), isEndUnknown: true }], ...log.inherited?.losses ?? []];
}

/** `loss.json` during one repair. It is written only when it changes. */
export class Report {
  losses: readonly Loss[];
  readonly earlier: readonly EarlierLoss[];
  readonly isDerived: boolean;
  readonly wasEmpty: boolean;

  /** @param saved undefined if the file is damaged */
  private constructor(private readonly log: ReportedLog, private saved: LossReport | undefined) {
    this.losses = saved?.losses ?? [];
    this.earlier = earlierLosses(saved, log);
    this.isDerived = Boolean(saved?.isDerived || log.inherited?.isDerived);
    this.wasEmpty = saved?.losses.length === 0;
  }

  static async read(log: ReportedLog): Promise<Report> {
    const { kind, value } = await reportFile(log.fence.disk, log.fence.folder).read();
    return new Report(log, kind === "missing" ? { losses: [] } : value);
  }

  /** Whether an earlier examination has found something wrong with a segment. */
  names(segment: Segment): boolean {
    return this.saved?.losses.some((loss) => loss.segment === basename(segment.logPath)) ||
      this.earlier.some(({ doubted }) => intersection(doubted, rangeOf(segment)).length > 0);
  }

  /** Records the findings. Where nothing has changed, keeps what the backup has shown, and why a file was set aside. */
  async update(findings: readonly Finding[], hasReadRemote: boolean): Promise<void> {
    const { damage, logger, fence: { folder } } = this.log;
    await this.#save(findings.flatMap(({ segment, loss, mismatch, isMissing }) => {
      const before = this.losses.find((one) => one.segment === basename(segment.logPath));
      if (before && segment.isRemote && !hasReadRemote && loss === null) {
        damage.add("lost", before.offsets);
        return before;
      }
      if (loss === null) return [];
      if (before?.found === loss.found && mismatch === null) {
        return { ...loss, offsets: before.offsets, problem: isMissing ? before.problem : loss.problem };
      }
      logger.error(loss.mayPass ? "synced records cannot be read" : "synced records are lost", {
        folder,
        problem: loss.problem,
      });
      return loss;
    }));
  }

  /** Takes out what the backup has, and the losses that have ended. */
  async narrow(tried: readonly Rebuilt[], installed: readonly Rebuilt[]): Promise<void> {
    const resultOf = (all: readonly Rebuilt[], loss: Loss) =>
      all.find(({ finding }) => finding.loss?.segment === loss.segment);
    await this.#save(this.losses.flatMap((loss) => {
      const done = resultOf(installed, loss);
      const { finding, gaps } = done ?? resultOf(tried, loss) ?? {};
      if (finding === undefined) return loss;
      const offsets = gaps!.flatMap((gap) => intersection(finding.loss!.offsets, gap));
      if (done === undefined) return { ...loss, offsets };
      return done.givenUp.length === done.gaps.length ? [] : { ...loss, offsets, doubted: offsets };
    }));
  }

  async #save(losses: readonly Loss[]): Promise<void> {
    const { fence, fence: { disk, folder } } = this.log;
    const next = { losses: this.losses = losses, ...this.isDerived && losses.length > 0 && { isDerived: true } };
    if (JSON.stringify(next) === JSON.stringify(this.saved)) return;
    if (losses.length > 0) await reportFile(disk, folder).write(fence, next);
    else await fence.remove([`${folder}/${LOSS_NAME}`]).then(() => fence.sync());
    this.saved = next;
  }
}
