/**
 * What a check of a volume is: a name, what a failure of it would mean, and a run on a folder of its own that ends in a
 * verdict and a sentence.
 *
 * A check works through two views of one folder. With two mounts of the volume these are two views in truth. With one
 * they are one path used twice: the system calls of both still race for real, since each asynchronous one runs on a
 * thread of its own, but whatever one machine's cache hides from another stays unseen, and the finding says so.
 *
 * Invariants: a check that ends, in whatever way, has closed its handles and has nothing under way; a failed file
 * operation is a verdict, and only the abort signal and bugs are thrown.
 */

import { type Clock, sleep } from "../clock.ts";
import { type Disk, DiskError } from "../disk/disk.ts";

/** `"fail"`: kaas must not be run there. `"warn"`: it can be, with the drawback that the finding names. */
export type CheckVerdict = "pass" | "warn" | "fail" | "not-tested";

/** How a check ended: what was seen, in a sentence, and in numbers for programs. */
export interface CheckOutcome {
  readonly verdict: CheckVerdict;
  readonly finding: string;
  readonly counts?: Readonly<Record<string, number>>;
}

/** An outcome with its check's name and meaning; part of the JSON that users read, so keys keep their meaning. */
export interface CheckResult extends Required<CheckOutcome> {
  readonly name: string;
  /** What a failure means (or would mean) for kaas. */
  readonly meaning: string;
}

/** One view of the folder that a check works in. */
export interface View {
  readonly disk: Disk;
  /** Path of the check's own folder in this view. */
  readonly folder: string;
}

/** What a check is given. */
export interface Trial {
  readonly own: View;
  readonly other: View;
  /** Whether the two views are two mounts, each with a cache of its own. */
  readonly areTwoMounts: boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** How long something may stay unseen through the other view before it counts as never seen, in ms. */
  readonly boundMs: number;
  /**
   * Whether there is to be another round after `done` ones: always below `least`, then while the check has time.
   * @throws the abort signal's reason
   */
  hasRound(done: number, least: number): boolean;
}

export interface Check {
  /** Also the name of its folder. */
  readonly name: string;
  readonly meaning: string;
  /** Part of the whole time that it may take; 0 for one that has a fixed amount of work. */
  readonly share: number;
  /** May throw {@link DiskError}s, which {@link runCheck} turns into a verdict. */
  run(trial: Trial): Promise<CheckOutcome>;
}

/** Runs a check; a file operation that it did not expect to fail is a failure of the check. @throws the abort reason */
export async function runCheck(check: Check, trial: Trial): Promise<CheckResult> {
  const { name, meaning } = check;
  try {
    const { verdict, finding, counts = {} } = await check.run(trial);
    return { name, verdict, finding, meaning, counts };
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return { name, verdict: "fail", finding: failureText(error), meaning, counts: {} };
  }
}

/** A failed operation in words: `fdatasync failed: Input/output error (os error 5)`. */
export function failureText(error: DiskError): string {
  const names: Readonly<Record<string, string>> = { "sync": "fdatasync", "sync folder": "fsync of a folder" };
  const system = error.cause instanceof Error ? error.cause.message : error.kind;
  // Deno repeats the call with its paths, which are of no use to anybody after the folder is gone.
  return `${names[error.operation] ?? error.operation} failed: ${system.replace(/: [a-z]+ '.*$/s, "")}`;
}

/** Whether `error` is a failed file operation of one of these kinds. */
export function isKind(error: unknown, ...kinds: readonly DiskError["kind"][]): boolean {
  return error instanceof DiskError && kinds.includes(error.kind);
}

/** Makes the file at `path`, whole, and closes it; it must not be there. @throws {DiskError} */
export async function writeNew(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const handle = await disk.open(path, "create");
  try {
    await handle.write(0, bytes);
  } finally {
    await handle.close();
  }
}

/**
 * Asks until the answer is yes: 0 when it is at the first time, else the ms that went by; null when the bound is over.
 * @throws the abort reason, and what `ask` throws
 */
export async function delayUntil(
  { clock, boundMs, signal }: Pick<Trial, "clock" | "boundMs" | "signal">,
  ask: () => Promise<boolean>,
): Promise<number | null> {
  if (await ask()) return 0;
  const startMs = clock.monotonicMs();
  for (;;) {
    const waitedMs = clock.monotonicMs() - startMs;
    if (waitedMs >= boundMs) return null;
    await sleep(clock, Math.min(20, boundMs - waitedMs), signal);
    if (await ask()) return Math.max(1, Math.round(clock.monotonicMs() - startMs));
  }
}

/** What a check of two views says of its limits; empty with two mounts. */
export function throughWhat({ areTwoMounts }: Trial): string {
  return areTwoMounts ? " (through two mounts)" : " (through one mount)";
}

/** `1 read`, `12,000 reads`. */
export function counted(count: number, noun: string): string {
  return `${count.toLocaleString("en-US")} ${noun}${count === 1 ? "" : "s"}`;
}
