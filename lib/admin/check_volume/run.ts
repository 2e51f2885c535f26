/**
 * Runs all checks on a volume in a temporary folder, which is removed even after a failure or an abort. The folder's
 * name is not a valid topic name, so running brokers ignore it.
 */

import { type Clock, until } from "../../base/clock.ts";
import { type Disk, DiskError } from "../../volume/disk/disk.ts";
import type { FileSystem } from "../../volume/disk/file_system.ts";
import type { LockFinding } from "../../volume/disk/machine.ts";
import { adviceFor } from "./advice.ts";
import {
  type Check,
  type CheckContext,
  type CheckResult,
  delayUntil,
  type MountView,
  outcomeOf,
  runCheck,
} from "./check.ts";
import { exclusiveCheck } from "./exclusive_check.ts";
import { appendCheck, linksCheck, namesCheck, syncCheck } from "./file_checks.ts";
import { failedLatency, type Latency, measure, type Measurement, measurements } from "./latency.ts";
import { delegationsCheck, deletionCheck, freeSpaceCheck, lockCheck, replacementCheck } from "./machine_checks.ts";
import { renameCheck } from "./rename_check.ts";
import {
  claimCheck,
  closeToOpenCheck,
  listingCheck,
  removedFolderCheck,
  renamedCheck,
  renamedFolderCheck,
  topListingCheck,
} from "./visibility_checks.ts";
import { waitsCheck } from "./waits_check.ts";

/** Half the default session timeout. kaas does not tolerate longer visibility delays. */
export const DEFAULT_BOUND_MS = 5000;
/** A check may take this long to complete its minimum number of rounds, even if that exceeds its time budget. */
const LEAST_WORK_MS = 1500;
/** No check begins after this many times the budget, or after {@link MIN_DEADLINE_MS} if that is later. */
const DEADLINE_BUDGETS = 4;
const MIN_DEADLINE_MS = 40_000;
/** The folder of the checks is named with this prefix and the writer ID of the checking process. */
export const FOLDER_PREFIX = ".kaas-check-volume~";

export interface VolumeCheckOptions {
  readonly disk: Disk;
  readonly folder: string;
  /** The same folder through another mount. `sharesCache` is true if the mounts are not independent. */
  readonly second: { readonly disk: Disk; readonly folder: string; readonly sharesCache: boolean } | null;
  readonly fileSystem: FileSystem;
  readonly clock: Clock;
  /** Approximate total run time, in ms. A slow volume takes longer; see {@link DEADLINE_BUDGETS}. */
  readonly budgetMs: number;
  /** How long to wait for a change to become visible, in ms. */
  readonly boundMs: number;
  readonly signal: AbortSignal;
  readonly probeLocks: (path: string, otherPath: string) => Promise<LockFinding>;
  /** Called with the name of each check or measurement as it starts. */
  readonly onBegin: (name: string) => void;
}

/** The output of `check-volume --json`. Existing keys are stable; new ones may be added. */
export interface VolumeReport {
  readonly folder: string;
  readonly secondMount: string | null;
  /** Whether two mounts, each with a cache of its own, were tested. */
  readonly twoMounts: boolean;
  readonly usable: boolean;
  readonly verdict: string;
  readonly checks: readonly CheckResult[];
  readonly latencies: readonly Latency[];
  /** The folder of the checks, when it could not be removed. */
  readonly leftover: string | null;
  readonly fileSystem: FileSystem;
  readonly advice: readonly string[];
}

/** A folder created through the first mount is not visible through the second. */
export class OtherVolumeError extends Error {
  override readonly name = "OtherVolumeError";
}

const writable = {
  name: "writable",
  meaning: "A broker cannot start: it must write to its data folder.",
};

/**
 * Checks the volume that contains `folder`, which must exist.
 * @throws {OtherVolumeError}
 * @throws the abort signal's reason, after cleaning up
 */
export async function checkVolume(options: VolumeCheckOptions): Promise<VolumeReport> {
  const { disk, folder, second, signal, clock } = options;
  const deadlineMs = clock.monotonicMs() + Math.max(MIN_DEADLINE_MS, DEADLINE_BUDGETS * options.budgetMs);
  const base = FOLDER_PREFIX + disk.writerId;
  const own: MountView = { disk, folder: `${folder}/${base}` };
  const other: MountView = second === null ? own : { disk: second.disk, folder: `${second.folder}/${base}` };
  const checks = [
    ...options.fileSystem === "nfs" ? [delegationsCheck] : [],
    waitsCheck,
    renameCheck,
    exclusiveCheck,
    syncCheck,
    closeToOpenCheck,
    renamedCheck,
    listingCheck,
    topListingCheck(options, second ?? options, base),
    claimCheck,
    renamedFolderCheck,
    removedFolderCheck,
    ...[
      appendCheck,
      deletionCheck,
      replacementCheck,
      linksCheck,
      namesCheck,
      lockCheck(options.probeLocks),
      freeSpaceCheck,
    ],
  ];
  signal.throwIfAborted();
  try {
    await disk.makeFolder(own.folder);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const untested = checks.map((check) => notTested(check, "nothing can be written"));
    return report(options, [{ ...writable, ...outcomeOf(error), counts: {} }, ...untested], [], null);
  }
  const results: CheckResult[] = [
    { ...writable, verdict: "pass", finding: "a folder can be created and removed", counts: {} },
  ];
  const latencies: Latency[] = [];
  let leftover: string | null = own.folder;
  try {
    if (second !== null) await meet(options, own, other);
    for (const check of checks) {
      if (foundDelegations(results)) results.push(notTested(check, "turn delegations off first"));
      else if (clock.monotonicMs() >= deadlineMs) results.push(leftOut(check));
      else results.push(await runOne(options, own, other, check));
    }
    for (const measurement of measurements) {
      if (foundDelegations(results) || clock.monotonicMs() >= deadlineMs) break;
      latencies.push(await measureOne(options, own, other, measurement));
    }
  } finally {
    leftover = await removeFolder(options, own.folder);
  }
  return report(options, results, latencies, leftover);
}

/**
 * With write delegations, each access from a second machine waits for a recall. The remaining checks could then outlast
 * the command's time limit, and the user would be told of a hanging volume instead of the cause.
 */
function foundDelegations(results: readonly CheckResult[]): boolean {
  return results.some(({ name, verdict }) => name === delegationsCheck.name && verdict === "fail");
}

async function runOne(
  options: VolumeCheckOptions,
  own: MountView,
  other: MountView,
  check: Check,
): Promise<CheckResult> {
  options.onBegin(check.name);
  try {
    const context = await contextOf(options, own, other, check);
    const result = await runCheck(check, context);
    await removeFolder(options, context.own.folder);
    return result;
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return { name: check.name, meaning: check.meaning, ...outcomeOf(error), counts: {} };
  }
}

/** A volume that is too slow for a check is not known to be safe. */
function leftOut({ name, meaning }: Check): CheckResult {
  return {
    name,
    meaning,
    verdict: "fail",
    finding: "the volume is too slow to test this in time; raise --seconds",
    counts: {},
  };
}

async function measureOne(
  options: VolumeCheckOptions,
  own: MountView,
  other: MountView,
  which: Measurement,
): Promise<Latency> {
  options.onBegin(which.name);
  try {
    const context = await contextOf(options, own, other, which);
    const latency = await measure(which, context);
    await removeFolder(options, context.own.folder);
    return latency;
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return failedLatency(which, 0, error);
  }
}

/** Creates the folder for a check, waits until both views see it, and starts the check's time budget. */
async function contextOf(
  { clock, signal, second, budgetMs, boundMs }: VolumeCheckOptions,
  own: MountView,
  other: MountView,
  { name, timeFraction }: { readonly name: string; readonly timeFraction: number },
): Promise<CheckContext> {
  const at = (view: MountView): MountView => ({ disk: view.disk, folder: `${view.folder}/${name}` });
  const views = { own: at(own), other: at(other) };
  await own.disk.makeFolder(views.own.folder);
  await delayUntil({ clock, signal, boundMs }, () => isFolder(views.other));
  const startMs = clock.monotonicMs();
  return {
    ...views,
    areTwoMounts: second !== null && !second.sharesCache,
    clock,
    signal,
    boundMs,
    hasRound(done, least) {
      signal.throwIfAborted();
      const elapsedMs = clock.monotonicMs() - startMs;
      // Always run two rounds, because some checks alternate between two cases.
      return done < 2 || elapsedMs < budgetMs * timeFraction || (done < least && elapsedMs < LEAST_WORK_MS);
    },
  };
}

/** Waits until the second mount shows the folder of the checks. @throws {OtherVolumeError} */
async function meet(options: VolumeCheckOptions, own: MountView, other: MountView): Promise<void> {
  if (await delayUntil(options, () => isFolder(other)) !== null) return;
  throw new OtherVolumeError(
    `${other.folder} does not show up within ${options.boundMs} ms after ${own.folder} was created: ` +
      "these are not two mounts of one folder",
  );
}

async function isFolder({ disk, folder }: MountView): Promise<boolean> {
  try {
    return (await disk.stat(folder)).isFolder;
  } catch (error) {
    if (error instanceof DiskError && (error.kind === "not-found" || error.kind === "stale")) return false;
    throw error;
  }
}

/** Removes a folder recursively, retrying for up to `boundMs`. Returns its path on failure. Never rejects. */
async function removeFolder({ disk, clock, boundMs }: VolumeCheckOptions, folder: string): Promise<string | null> {
  const remove = async () => {
    try {
      await disk.remove(folder, { recursive: true });
      return true;
    } catch (error) {
      return error instanceof DiskError && error.kind === "not-found";
    }
  };
  return await until(clock, remove, { intervalMs: 50, timeoutMs: boundMs }) ? null : folder;
}

function notTested({ name, meaning }: Check, finding: string): CheckResult {
  return { name, verdict: "not-tested", finding, meaning, counts: {} };
}

function report(
  { folder, second, fileSystem }: VolumeCheckOptions,
  checks: readonly CheckResult[],
  latencies: readonly Latency[],
  leftover: string | null,
): VolumeReport {
  const twoMounts = second !== null && !second.sharesCache;
  const failed = [...checks, ...latencies].filter((one) => one.verdict === "fail").map((one) => one.name);
  const warned = [...checks, ...latencies].filter((one) => one.verdict === "warn").map((one) => one.name);
  let verdict = "this volume can be used";
  if (failed.length > 0) verdict = `this volume must not be used: ${failed.join(", ")}`;
  else {
    if (warned.length > 0) verdict += `; see the warnings for ${warned.join(", ")}`;
    if (!twoMounts) {
      verdict += "; sharing it between machines was not tested (--peer or --second-mount)";
    }
  }
  const usable = failed.length === 0;
  const secondMount = second?.folder ?? null;
  const advice = adviceFor(fileSystem, checks);
  return { folder, secondMount, twoMounts, usable, verdict, checks, latencies, leftover, fileSystem, advice };
}
