/**
 * Types and helpers for volume checks. Each check runs in its own folder and returns a verdict and a finding.
 *
 * A check uses two views of one folder. With two mounts or machines the views are independent. With one mount they are the same
 * path: their system calls still race, since each asynchronous call runs on its own thread, but cache effects between
 * machines go undetected. The finding notes this.
 *
 * Invariants: however a check ends, its handles are closed and no operation is in flight. A failed file operation
 * becomes a verdict; only aborts and bugs throw.
 */

import { type Clock, until } from "../../base/clock.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";

/** `"fail"`: kaas must not run on this volume. `"warn"`: it can, with the drawback given in the finding. */
export type CheckVerdict = "pass" | "warn" | "fail" | "not-tested";

/** The outcome of a check: a verdict, a one-sentence finding and machine-readable counts. */
export interface CheckOutcome {
  readonly verdict: CheckVerdict;
  readonly finding: string;
  readonly counts?: Readonly<Record<string, number>>;
}

/** An outcome with the check's name and meaning. Part of the JSON output, so the keys are stable. */
export interface CheckResult extends Required<CheckOutcome> {
  readonly name: string;
  /** The consequence of a failure for kaas. */
  readonly meaning: string;
}

/** One view of the folder that a check works in. */
export interface MountView {
  readonly disk: Disk;
  /** Path of the check's own folder in this view. */
  readonly folder: string;
}

/** The inputs of a check. */
export interface CheckContext {
  readonly own: MountView;
  readonly other: MountView;
  /** Whether the two views are two mounts, each with a cache of its own. */
  readonly areTwoMounts: boolean;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** How long to wait for a change to become visible through the other view, in ms. */
  readonly boundMs: number;
  /**
   * Reports whether to run another round: until the check's time is up, and a little longer while `done < least`.
   * @throws the abort signal's reason
   */
  hasRound(done: number, least: number): boolean;
}

export interface Check {
  /** Also the name of the check's folder. */
  readonly name: string;
  readonly meaning: string;
  /** Fraction of the time budget; 0 for a check with a fixed amount of work. */
  readonly timeFraction: number;
  /** May throw {@link DiskError}s, which {@link runCheck} turns into a verdict. */
  run(context: CheckContext): Promise<CheckOutcome>;
}

/** Runs a check. An unexpected disk error ends it; see {@link outcomeOf}. @throws the abort reason */
export async function runCheck(check: Check, context: CheckContext): Promise<CheckResult> {
  const { name, meaning } = check;
  try {
    const { verdict, finding, counts = {} } = await check.run(context);
    return { name, verdict, finding, meaning, counts };
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return { name, ...outcomeOf(error), meaning, counts: {} };
  }
}

/**
 * Judges a failed operation. Lack of space is only a warning: the check runs before brokers start, and only a broker can
 * make room.
 */
export function outcomeOf(error: DiskError): Pick<CheckOutcome, "verdict" | "finding"> {
  return error.kind === "no-space"
    ? { verdict: "warn", finding: `not tested, because the volume is full: ${failureText(error)}` }
    : { verdict: "fail", finding: failureText(error) };
}

/** Describes a failed operation: `fdatasync failed: Input/output error (os error 5)`. */
export function failureText(error: DiskError): string {
  const names: Readonly<Record<string, string>> = { "sync": "fdatasync", "sync folder": "fsync of a folder" };
  const system = error.cause instanceof Error ? error.cause.message : error.kind;
  // Deno appends the call and its paths, which are useless once the folder is removed.
  return `${names[error.operation] ?? error.operation} failed: ${system.replace(/: [a-z]+ '.*$/s, "")}`;
}

/** Reports whether `error` is a `DiskError` of one of these kinds. */
export function isKind(error: unknown, ...kinds: readonly DiskError["kind"][]): boolean {
  return error instanceof DiskError && kinds.includes(error.kind);
}

/** Creates, writes and closes the file at `path`, which must not exist. @throws {DiskError} */
export async function writeNew(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  const handle = await disk.open(path, "create");
  try {
    await handle.write(0, bytes);
  } finally {
    await handle.close();
  }
}

/**
 * Polls `ask` until it returns true. Returns the elapsed ms, 0 if the first call succeeds, or null after `boundMs`.
 * @throws the abort reason, and any error from `ask`
 */
export async function delayUntil(
  { clock, boundMs, signal }: Pick<CheckContext, "clock" | "boundMs" | "signal">,
  ask: () => Promise<boolean>,
): Promise<number | null> {
  if (await ask()) return 0;
  const startMs = clock.monotonicMs();
  const cameTrue = await until(clock, ask, { intervalMs: 20, timeoutMs: boundMs, signal });
  return cameTrue ? Math.max(1, Math.round(clock.monotonicMs() - startMs)) : null;
}

/** Returns a suffix for a finding that says whether one or two mounts were tested. */
export function mountsSuffix({ areTwoMounts }: CheckContext): string {
  return areTwoMounts ? " (through two mounts)" : " (through one mount)";
}
