/** Puts an `Assessment` into words, the same for every command. */

import { ACCEPT_DATA_LOSS } from "../base/advice.ts";
import { CommandFailure } from "../base/command_errors.ts";
import { counted } from "../base/counted.ts";
import type { Assessment, Omissions, RecoveryPoint } from "./assessment.ts";
import { gapText } from "./repository/layout.ts";

/** How much of the base backup, and how much of its incremental backups, a quick assessment reads. */
export const SAMPLE_BYTES = 16 << 20;
/** How much a restore verifies, beyond that sample, of the segments that have no fallback. That takes some seconds. */
export const RESTORE_SAMPLE_BYTES = 512 << 20;
const NAMED_LOSSES = 100;

/** Returns one line for each thing that is lacking. */
export function omissionLines({ gaps, lostJournals, lostChanges }: Omissions): string[] {
  const contentOf = (path: string) =>
    path.includes("groups")
      ? "committed offsets"
      : path.includes("schemas")
      ? "all schemas"
      : "the outcomes of the last transactions";
  return [
    ...lostChanges ? [`all later changes are missing: ${lostChanges}`] : [],
    ...lostJournals.map((path) => `${path} is lost, with ${contentOf(path)}`),
    ...gaps.map(gapText),
  ];
}

/** Returns whether a restore brings back everything up to the point's time. */
export function isComplete(best: Assessment["best"]): boolean {
  return typeof best !== "string" && omissionLines(best.lacks).length === 0;
}

/** Returns the verdict in a sentence, and then a line for each thing that is lacking. */
export function verdictLines({ best, losses }: Pick<Assessment, "best" | "losses">): string[] {
  if (typeof best === "string") return [`Nothing can be restored: ${best}.`];
  const time = new Date(best.takenMs).toISOString();
  const lines = omissionLines(best.lacks);
  if (lines.length > 0) {
    return [`Not everything can be restored. The last consistent point is ${time}:`, ...listOf(lines)];
  }
  const despite = losses.length > 0 ? `, though the object store has lost ${counted(losses.length, "object")}` : "";
  const isDamaged = losses.some(({ problem }) => problem === "damaged");
  return [
    `Everything up to ${time} can be restored${despite}.`,
    ...isDamaged
      ? [
        "Restore with --verify: without it, a restore misses damage of tiered records, and does not use the intact copy.",
      ]
      : [],
    ...unreadLines(best.unreadBytes),
  ];
}

/** The result of `backup verify`. */
export interface VerifiedStore extends Pick<Assessment, "url" | "losses">, Omissions {
  /**
   * The ID of the base backup that a restore would use. `takenMs` is the wall-clock time that the restore would reach.
   * Both are null if nothing can be restored.
   */
  readonly id: string | null;
  readonly takenMs: number | null;
  readonly isComplete: boolean;
  /** See {@link verdictLines}. */
  readonly verdict: readonly string[];
}

export function verifiedStore(found: Assessment): VerifiedStore {
  const { url, losses, best } = found;
  const point = typeof best === "string"
    ? { id: null, takenMs: null, gaps: [], lostJournals: [] }
    : { id: best.backup.id, takenMs: best.takenMs, ...best.lacks };
  return { url, ...point, losses, isComplete: isComplete(best), verdict: verdictLines(found) };
}

/** Returns a line that says how much data was assumed intact without being read; no line if all was read. */
export function unreadLines(unreadBytes: number): string[] {
  const size = `${Math.ceil(unreadBytes / 2 ** 20)} MiB`;
  return unreadBytes > 0
    ? [`The object store lists ${size} of records that were not read; "kaas backup verify" reads them.`]
    : [];
}

/** Returns the point to restore. @throws {CommandFailure} that names what is lost, unless a person has accepted that */
export function requirePoint(found: Assessment, acceptsLosses: boolean | undefined): RecoveryPoint {
  if (typeof found.best === "string") throw new CommandFailure(found.best);
  if (acceptsLosses || isComplete(found.best)) return found.best;
  throw new CommandFailure(
    [...verdictLines(found), `Add ${ACCEPT_DATA_LOSS} to continue without the missing data`].join("\n"),
  );
}

/** Formats lines as a bulleted list. Lines beyond {@link NAMED_LOSSES} are only counted. */
export function listOf(lines: readonly string[]): string[] {
  const more = lines.length - NAMED_LOSSES;
  const shown = more > 0 ? [...lines.slice(0, NAMED_LOSSES), `${more} more, which --json shows`] : lines;
  return shown.map((line) => `- ${line}`);
}
