/**
 * How the volume deletes and replaces open files, locks, and how much room it has. None of these is something that kaas's
 * correctness rests on, so that what differs from a local folder is said and no more.
 */

import { DiskError, type FileHandle } from "../disk/disk.ts";
import type { LockFinding } from "../disk/machine.ts";
import { unreachable } from "../errors.ts";
import { type Check, type CheckOutcome, delayUntil, failureText, isKind, type Trial, writeNew } from "./check.ts";
import { contentOf, versionOf } from "./content.ts";

/** Room for one segment of the default size. */
const LITTLE_ROOM = 1024 * 1024 * 1024;

/** What becomes of a file that is removed while it is open, and of its folder. */
export const deletionCheck: Check = {
  name: "delete-while-open",
  meaning: "Deleted topics and segments would keep their room, or their names.",
  share: 0,
  async run(trial) {
    const { disk, folder } = trial.own;
    const [closed, open] = [`${folder}/closed`, `${folder}/open`];
    await disk.makeFolder(closed);
    await writeNew(disk, `${closed}/file`, new Uint8Array(10));
    await disk.remove(`${closed}/file`);
    if (await delayUntil(trial, () => canRemoveFolder(trial, closed)) === null) {
      return { verdict: "fail", finding: "a folder whose only file was closed and removed could not be removed" };
    }
    await disk.makeFolder(open);
    const handle = await disk.open(`${open}/file`, "create");
    const seen = await removeOpen(trial, open, handle);
    if (await delayUntil(trial, () => canRemoveFolder(trial, open)) === null) {
      const finding = `a folder could not be removed ${trial.boundMs} ms after its last removed file was closed`;
      return { verdict: "fail", finding };
    }
    return seen;
  },
};

/** Removes a file that `handle` has open, looks at what is left, and closes it. */
async function removeOpen(trial: Trial, folder: string, handle: FileHandle): Promise<CheckOutcome> {
  const { disk } = trial.own;
  const remedy = "kaas closes a file before it removes it, and tries folders that are still busy again later";
  try {
    await handle.write(0, new Uint8Array(10));
    try {
      await disk.remove(`${folder}/file`);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      await handle.close();
      await disk.remove(`${folder}/file`);
      return { verdict: "warn", finding: `an open file cannot be removed (${failureText(error)}); ${remedy}` };
    }
    const hidden = (await disk.list(folder)).map((entry) => entry.name);
    if (hidden.length > 0) {
      const finding = `a file that is removed while open stays as ${hidden[0]}, in a folder that cannot be removed, ` +
        `until it is closed; ${remedy}`;
      return { verdict: "warn", finding, counts: { hidden: hidden.length } };
    }
    if (!await canRemoveFolder(trial, folder)) {
      const finding = `the folder of a removed file stays as long as the file is open; ${remedy}`;
      return { verdict: "warn", finding, counts: { hidden: 0 } };
    }
    const finding = "a removed file leaves no name, though it is open, and its folder can be removed";
    return { verdict: "pass", finding, counts: { hidden: 0 } };
  } finally {
    await handle.close();
  }
}

async function canRemoveFolder({ own }: Trial, folder: string): Promise<boolean> {
  try {
    await own.disk.remove(folder);
    return true;
  } catch (error) {
    if (isKind(error, "not-found")) return true;
    // A busy folder is EBUSY or ENOTEMPTY.
    if (isKind(error, "not-empty", "io", "exists")) return false;
    throw error;
  }
}

/** What becomes of a file that another one is renamed over while this machine has it open. */
export const replacementCheck: Check = {
  name: "replace-while-open",
  meaning: "Whoever looks at a state file in the moment of its replacement may find none.",
  share: 0,
  async run({ own: { disk, folder } }) {
    await writeNew(disk, `${folder}/state`, contentOf(1));
    const handle = await disk.open(`${folder}/state`, "read");
    try {
      await writeNew(disk, `${folder}/next`, contentOf(2));
      await disk.rename(`${folder}/next`, `${folder}/state`);
      const hidden = (await disk.list(folder)).map((entry) => entry.name).filter((name) => name !== "state");
      if (versionOf(await disk.readFile(`${folder}/state`)) !== 2) {
        return { verdict: "fail", finding: "an open file was renamed over, and its name still leads to the old one" };
      }
      if (hidden.length > 0) {
        const finding =
          `a file that is open is renamed to ${hidden[0]} before it is replaced: for a moment there is none ` +
          "of its name. kaas opens state files only for as long as it takes to read them; let nothing else have them open";
        return { verdict: "warn", finding, counts: { hidden: hidden.length } };
      }
      return { verdict: "pass", finding: "an open file can be replaced and leaves no name", counts: { hidden: 0 } };
    } finally {
      await handle.close();
    }
  },
};

/** Free bytes; `"not-tested"` where the process or the volume has no word on it. */
export const roomCheck: Check = {
  name: "free-space",
  meaning: "A full volume refuses every write: partitions stall until there is room.",
  share: 0,
  async run({ own }) {
    let space: { freeBytes: number; totalBytes: number };
    try {
      space = await own.disk.space(own.folder);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return { verdict: "not-tested", finding: "this process may not ask, or the volume does not say" };
    }
    const { freeBytes, totalBytes } = space;
    if (totalBytes === 0) return { verdict: "not-tested", finding: "the volume does not say how large it is" };
    const counts = { freeBytes, totalBytes };
    const finding = `${gibibytes(freeBytes)} of ${gibibytes(totalBytes)} GiB are free`;
    if (freeBytes >= LITTLE_ROOM) return { verdict: "pass", finding, counts };
    return { verdict: "warn", finding: `${finding}: not enough for one full segment of 1 GiB`, counts };
  },
};

function gibibytes(bytes: number): string {
  return (bytes / 2 ** 30).toLocaleString("en-US", { maximumFractionDigits: bytes < 10 * 2 ** 30 ? 2 : 0 });
}

/** Locks of files; `probe` is told the path of one file in both views, which it makes. */
export function lockCheck(probe: (path: string, otherPath: string) => Promise<LockFinding>): Check {
  return {
    name: "locks",
    meaning: "Nothing but time: a broker that restarts on the same machine waits for its old lease to run out.",
    share: 0,
    async run({ own, other }) {
      const found = await probe(`${own.folder}/lock`, `${other.folder}/lock`);
      switch (found) {
        case "exclusive":
          return {
            verdict: "pass",
            finding: "file locks work on this machine; kaas needs none, they only make restarts faster",
          };
        case "shared":
          return {
            verdict: "warn",
            finding: "two holders got one lock at once; kaas needs none, restarts may wait for a lease",
          };
        case "unsupported":
          return { verdict: "warn", finding: "files cannot be locked; kaas needs no locks, restarts wait for a lease" };
        default:
          return unreachable(found);
      }
    },
  };
}
