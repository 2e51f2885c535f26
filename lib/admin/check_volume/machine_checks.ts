/**
 * Checks deleting and replacing open files, file locks and free space. Correctness does not depend on these, so the
 * usual differences from a local file system are only warnings.
 */

import { unreachable } from "../../base/errors.ts";
import { DELEGATIONS_PROBLEM, probeDelegations } from "../../volume/disk/delegation_probe.ts";
import { DiskError, type FileHandle } from "../../volume/disk/disk.ts";
import type { LockFinding } from "../../volume/disk/machine.ts";
import {
  type Check,
  type CheckContext,
  type CheckOutcome,
  delayUntil,
  failureText,
  isKind,
  writeNew,
} from "./check.ts";
import { contentOf, versionOf } from "./content.ts";

/** Space for one segment of the default size. */
const LITTLE_ROOM = 1024 * 1024 * 1024;

/** Checks the effect of removing an open file, on the file and on its folder. */
export const deletionCheck: Check = {
  name: "delete-while-open",
  meaning: "Deleted topics and segments would not free their space or their names.",
  timeFraction: 0,
  async run(context) {
    const { disk, folder } = context.own;
    const closed = `${folder}/closed`;
    const open = `${folder}/open`;
    await disk.makeFolder(closed);
    await writeNew(disk, `${closed}/file`, new Uint8Array(10));
    await disk.remove(`${closed}/file`);
    if (await delayUntil(context, () => canRemoveFolder(context, closed)) === null) {
      return { verdict: "fail", finding: "a folder whose only file was closed and removed could not be removed" };
    }
    await disk.makeFolder(open);
    const handle = await disk.open(`${open}/file`, "create");
    const seen = await removeOpen(context, open, handle);
    if (await delayUntil(context, () => canRemoveFolder(context, open)) === null) {
      const finding = `a folder could not be removed ${context.boundMs} ms after its last removed file was closed`;
      return { verdict: "fail", finding };
    }
    return seen;
  },
};

/** Removes the file that `handle` has open, checks for leftovers, and closes the handle. */
async function removeOpen(context: CheckContext, folder: string, handle: FileHandle): Promise<CheckOutcome> {
  const { disk } = context.own;
  const remedy = "kaas closes a file before it removes it, and retries busy folders later";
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
    if (!await canRemoveFolder(context, folder)) {
      const finding = `the folder of a removed file stays as long as the file is open; ${remedy}`;
      return { verdict: "warn", finding, counts: { hidden: 0 } };
    }
    const finding = "a file removed while open leaves no entry, and its folder can be removed";
    return { verdict: "pass", finding, counts: { hidden: 0 } };
  } finally {
    await handle.close();
  }
}

async function canRemoveFolder({ own }: CheckContext, folder: string): Promise<boolean> {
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

/** Checks the effect of renaming over a file that this machine has open. */
export const replacementCheck: Check = {
  name: "replace-while-open",
  meaning: "A reader may not find a state file while it is being replaced.",
  timeFraction: 0,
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
        const finding = `a file that is open is renamed to ${hidden[0]} before it is replaced: its name is briefly ` +
          "missing. kaas keeps state files open only while reading them; other programs must not hold them open";
        return { verdict: "warn", finding, counts: { hidden: hidden.length } };
      }
      return { verdict: "pass", finding: "an open file can be replaced without leftovers", counts: { hidden: 0 } };
    } finally {
      await handle.close();
    }
  },
};

/** Checks free space. The verdict is `"not-tested"` if it cannot be queried. */
export const freeSpaceCheck: Check = {
  name: "free-space",
  meaning: "A full volume refuses every write: partitions stall until space is freed.",
  timeFraction: 0,
  async run({ own }) {
    let space: { freeBytes: number; totalBytes: number };
    try {
      space = await own.disk.space(own.folder);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return { verdict: "not-tested", finding: "permission denied, or the volume does not report free space" };
    }
    const { freeBytes, totalBytes } = space;
    if (totalBytes === 0) return { verdict: "not-tested", finding: "the volume does not report its size" };
    const counts = { freeBytes, totalBytes };
    const finding = `${gibibytes(freeBytes)} of ${gibibytes(totalBytes)} GiB are free`;
    if (freeBytes >= LITTLE_ROOM) return { verdict: "pass", finding, counts };
    return { verdict: "warn", finding: `${finding}: not enough for one full segment of 1 GiB`, counts };
  },
};

function gibibytes(bytes: number): string {
  return (bytes / 2 ** 30).toLocaleString("en-US", { maximumFractionDigits: bytes < 10 * 2 ** 30 ? 2 : 0 });
}

/** Returns the file lock check. `probe` receives the path of one file in both views, and creates the file. */
export function lockCheck(probe: (path: string, otherPath: string) => Promise<LockFinding>): Check {
  return {
    name: "locks",
    meaning: "Only a delay: a broker that restarts on the same machine waits for its old lease to expire.",
    timeFraction: 0,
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

const DELEGATION_OUTCOMES = {
  granted: { verdict: "fail", finding: DELEGATIONS_PROBLEM },
  none: { verdict: "pass", finding: "the server grants no write delegations" },
  unclear: {
    verdict: "not-tested",
    finding: "the times of opening a file do not show whether the server delegates it",
  },
} as const;

/** For NFS only. */
export const delegationsCheck: Check = {
  name: "delegations",
  meaning: "The partitions of a dead machine would be unavailable until its NFS lease has expired.",
  timeFraction: 0,
  run: async ({ own }) => DELEGATION_OUTCOMES[await probeDelegations(own.folder)],
};
