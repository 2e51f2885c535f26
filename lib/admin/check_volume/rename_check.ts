/**
 * Checks atomic rename. Readers continuously read a file while others are renamed over it. Every read must return a
 * complete file. ESTALE is allowed: a network file system may return it for a replaced file, and kaas then reopens it.
 *
 * With two mounts, all readers use the second one. This matches kaas, where a file's only writer keeps no handle on it.
 * `replace-while-open` covers handles on the writer's machine.
 */

import { counted } from "../../base/counted.ts";
import { DiskError } from "../../volume/disk/disk.ts";
import {
  type Check,
  type CheckContext,
  type CheckOutcome,
  delayUntil,
  failureText,
  isKind,
  mountsSuffix,
  type MountView,
  writeNew,
} from "./check.ts";
import { contentOf, versionOf } from "./content.ts";

/** The minimum number of renames, and of reads by each reader. */
const LEAST_ROUNDS = 100;
const READERS = 2;

/** One reader's results so far. */
interface Watch {
  reads: number;
  staleReads: number;
  fault: string | null;
  isOver: boolean;
}

export const renameCheck: Check = {
  name: "atomic-rename",
  meaning: "A broker that starts or takes over could read half a state file, or find none, and lose that state.",
  timeFraction: 0.1,
  async run(context) {
    const { own, other } = context;
    const target = (view: MountView) => `${view.folder}/state`;
    await writeNew(own.disk, target(own), contentOf(0));
    if (await delayUntil(context, () => isThere(other, target(other))) === null) {
      return { verdict: "fail", finding: "a new file could not be found through the other mount" };
    }
    const watches = Array.from(
      { length: READERS },
      (): Watch => ({ reads: 0, staleReads: 0, fault: null, isOver: false }),
    );
    const reading = watches.map((seen) => watch(other, target(other), seen));
    const seen = () => Math.min(...watches.map((one) => one.reads));
    const fault = () => watches.find((one) => one.fault !== null)?.fault ?? null;
    let renames = 0;
    try {
      while (fault() === null && context.hasRound(Math.min(renames, seen()), LEAST_ROUNDS)) {
        const temporary = `${own.folder}/next-${renames}`;
        await writeNew(own.disk, temporary, contentOf(++renames));
        await own.disk.rename(temporary, target(own));
      }
    } finally {
      for (const one of watches) one.isOver = true;
      await Promise.all(reading);
    }
    return outcome(context, renames, watches);
  },
};

function outcome(context: CheckContext, renames: number, watches: readonly Watch[]): CheckOutcome {
  const reads = watches.reduce((sum, one) => sum + one.reads, 0);
  const staleReads = watches.reduce((sum, one) => sum + one.staleReads, 0);
  const counts = { renames, reads, staleReads };
  const fault = watches.find((one) => one.fault !== null)?.fault;
  if (fault != null) return { verdict: "fail", finding: fault, counts };
  const stale = staleReads === 0 ? "" : `, ${staleReads} of them after reopening`;
  const finding = `${counted(reads, "read")} during ${counted(renames, "rename")} each found a whole file${stale}`;
  return { verdict: "pass", finding: finding + mountsSuffix(context), counts };
}

/** Reads until it is stopped or finds a fault. Never rejects. */
async function watch(view: MountView, path: string, seen: Watch): Promise<void> {
  while (!seen.isOver && seen.fault === null) {
    try {
      const bytes = await view.disk.readFile(path);
      seen.reads++;
      if (versionOf(bytes) === null) {
        seen.fault = `a reader got part of a file, or a mixture of two, while one was renamed over the other ` +
          `(${counted(bytes.byteLength, "byte")}, read ${seen.reads})`;
      }
    } catch (error) {
      seen.reads++;
      if (isKind(error, "stale")) seen.staleReads++;
      else if (isKind(error, "not-found")) {
        seen.fault = `a reader found no file while one was renamed over another (read ${seen.reads})`;
      } else if (error instanceof DiskError) seen.fault = failureText(error);
      else seen.fault = String(error);
    }
  }
}

async function isThere(view: MountView, path: string): Promise<boolean> {
  try {
    return versionOf(await view.disk.readFile(path)) !== null;
  } catch (error) {
    if (isKind(error, "not-found", "stale")) return false;
    throw error;
  }
}
