/**
 * Checks that changes through one view are visible through the other: file contents after close and reopen, renamed
 * files, and folder listings. Before each change, the other view reads the old state to fill its cache.
 *
 * kaas relies on two rules, so any delay is a failure. Opening a file shows its current content (close-to-open
 * consistency). Listing a folder shows its names as of the last `syncFolder` or later, and ends any caching of what
 * those names lead to.
 */

import { counted } from "../../base/counted.ts";
import { replaceFile } from "../../volume/disk/atomic_replace.ts";
import { createClaim } from "../../volume/disk/claim.ts";
import { isGone } from "../../volume/disk/disk.ts";
import { createMarker } from "../../volume/disk/marker_file.ts";
import {
  type Check,
  type CheckContext,
  type CheckOutcome,
  delayUntil,
  mountsSuffix,
  type MountView,
  writeNew,
} from "./check.ts";
import { contentOf, versionOf } from "./content.ts";

const LEAST_ROUNDS = 20;

export const closeToOpenCheck: Check = {
  name: "close-to-open",
  meaning:
    "A broker that takes a partition over could miss the last acknowledged records, and hand out their offsets again.",
  timeFraction: 0.05,
  async run(context) {
    await writeNew(context.own.disk, `${context.own.folder}/content`, contentOf(0));
    if (await delayUntil(context, () => sees(context.other, "content", 0)) === null) {
      return neverFound(context, "a new file");
    }
    let rounds = 0;
    while (context.hasRound(rounds, LEAST_ROUNDS)) {
      const [writer, reader] = rounds % 2 === 0 ? [context.own, context.other] : [context.other, context.own];
      await sees(reader, "content", rounds);
      await overwrite(writer, "content", contentOf(++rounds));
      const delayMs = await delayUntil(context, () => sees(reader, "content", rounds));
      if (delayMs !== 0) {
        const later = delayMs === null ? `did not appear within ${context.boundMs} ms` : `appeared ${delayMs} ms later`;
        const finding = `a file that was written and closed was stale at the next open; the new content ${later}`;
        return { verdict: "fail", finding, counts: { rounds } };
      }
    }
    const finding = `${counted(rounds, "file")} written and closed, each read whole at the next open`;
    return { verdict: "pass", finding: finding + mountsSuffix(context), counts: { rounds } };
  },
};

export const renamedCheck: Check = {
  name: "rename-visible",
  meaning: "Brokers would keep using old assignments and leases after they were replaced.",
  timeFraction: 0.05,
  run: (context) =>
    names(context, "a file that was renamed into place", async ({ own, other }, round) => {
      const fresh = `fresh-${round}`;
      await sees(other, "state", round - 1);
      await sees(other, fresh, round);
      await replaceFile(own.disk, `${own.folder}/state`, contentOf(round));
      const replaced = await delayUntil(context, () => seesAfterListing(other, "state", round));
      if (replaced === null) return null;
      await replaceFile(own.disk, `${own.folder}/${fresh}`, contentOf(round));
      const appeared = await delayUntil(context, () => seesAfterListing(other, fresh, round));
      await own.disk.remove(`${own.folder}/${fresh}`);
      return appeared === null ? null : Math.max(replaced, appeared);
    }),
};

export const listingCheck: Check = {
  name: "listing-visible",
  meaning: "A broker that takes a partition over could miss its newest segment, or its previous leader.",
  timeFraction: 0.05,
  run: (context) => listings(context, "listed"),
};

/**
 * Returns the listing check for the folder that the user named. That may be the root of a mount, which clients cache
 * by other rules. The names of the check's files start with `prefix`.
 */
export function topListingCheck(own: MountView, other: MountView, prefix: string): Check {
  return {
    name: "top-listing-visible",
    meaning: "Other brokers would not notice when topics are added or removed.",
    timeFraction: 0,
    run: (context) => listings({ ...context, own, other }, prefix),
  };
}

/** Fences, leases and the change lock do not sync their claims. Each rival makes its own claim, and then lists. */
export const claimCheck: Check = {
  name: "claim-visible",
  meaning: "Two brokers could both believe that they own a partition or hold a lock.",
  timeFraction: 0,
  run: (context) =>
    names(context, "the earlier of two claims", async ({ own, other }, round) => {
      const earlier = `earlier-${round}`;
      await isListed(other, earlier);
      await createClaim(own.disk, `${own.folder}/${earlier}`);
      await createClaim(other.disk, `${other.folder}/later-${round}`);
      return await delayUntil(context, () => isListed(other, earlier));
    }),
};

export const renamedFolderCheck: Check = {
  name: "folder-renamed",
  meaning: "After a topic was deleted and created again, a broker could write to the deleted topic.",
  timeFraction: 0.05,
  run: (context) =>
    names(
      context,
      "a folder that was recreated under the same name",
      async ({ own: { disk, folder }, other }, round) => {
        await disk.makeFolder(`${folder}/next`);
        await writeNew(disk, `${folder}/next/id`, contentOf(round));
        if (round > 1) await disk.rename(`${folder}/topic`, `${folder}/deleted-${round}`);
        await disk.rename(`${folder}/next`, `${folder}/topic`);
        await disk.syncFolder(folder);
        return await delayUntil(
          context,
          () => other.disk.refresh(other.folder).then(() => sees(other, "topic/id", round)),
        );
      },
    ),
};

/** Checks what `lib/volume/fence.ts` assumes. */
export const removedFolderCheck: Check = {
  name: "folder-removed",
  meaning: "A former leader could still change or remove the files of its successor.",
  timeFraction: 0.05,
  async run(context) {
    const { own, other: { disk, folder } } = context;
    await writeNew(disk, `${folder}/file`, contentOf(0));
    const uses = Object.entries({
      "opened": (owner: string) => disk.refresh(owner),
      "listed": (owner: string) => disk.list(owner),
      "renamed into": (owner: string) => disk.rename(`${folder}/file`, `${owner}/file`),
    });
    let rounds = 0;
    for (; context.hasRound(rounds, LEAST_ROUNDS); rounds++) {
      const owner = `${folder}/owner-${rounds}`;
      await disk.makeFolder(owner, { parents: false });
      await disk.list(owner);
      await disk.refresh(owner);
      await own.disk.remove(`${own.folder}/owner-${rounds}`);
      // Try only one operation on each removed folder, since a failed operation may refresh the client's cache.
      const [used, use] = uses[rounds % uses.length];
      try {
        await use(owner);
        return { verdict: "fail", finding: `a removed folder could still be ${used}` };
      } catch (error) {
        if (!isGone(error)) throw error;
      }
    }
    const finding = `${counted(rounds, "removed folder")} could not be opened, listed or renamed into`;
    return { verdict: "pass", finding: finding + mountsSuffix(context), counts: { rounds } };
  },
};

function listings(context: CheckContext, prefix: string): Promise<CheckOutcome> {
  return names(context, "a file that was created or removed", async ({ own: { disk, folder }, other }, round) => {
    const name = `${prefix}-${round}`;
    await isListed(other, name);
    await createMarker(disk, `${folder}/${name}`);
    try {
      await disk.syncFolder(folder);
      const appeared = await delayUntil(context, () => isListed(other, name));
      if (appeared !== 0) return appeared;
    } finally {
      await disk.remove(`${folder}/${name}`);
    }
    await disk.syncFolder(folder);
    return await delayUntil(context, async () => !await isListed(other, name));
  });
}

async function isListed({ disk, folder }: MountView, name: string): Promise<boolean> {
  return (await disk.list(folder)).some((entry) => entry.name === name);
}

/** Runs rounds of a name change. `change` returns the visibility delay in ms, or null on timeout. */
async function names(
  context: CheckContext,
  what: string,
  change: (context: CheckContext, round: number) => Promise<number | null>,
): Promise<CheckOutcome> {
  let rounds = 0;
  while (context.hasRound(rounds, LEAST_ROUNDS)) {
    const delayMs = await change(context, ++rounds);
    if (delayMs === null) return { ...neverFound(context, what), counts: { rounds } };
    if (delayMs > 0) {
      return { verdict: "fail", finding: `${what} was seen ${delayMs} ms late`, counts: { rounds, delayMs } };
    }
  }
  const finding = `${counted(rounds, "change")} visible immediately${mountsSuffix(context)}`;
  return { verdict: "pass", finding, counts: { rounds } };
}

function neverFound({ boundMs }: CheckContext, what: string): CheckOutcome {
  return { verdict: "fail", finding: `${what} was not seen through the other mount within ${boundMs} ms` };
}

async function overwrite(view: MountView, name: string, bytes: Uint8Array): Promise<void> {
  const handle = await view.disk.open(`${view.folder}/${name}`, "write");
  try {
    await handle.write(0, bytes);
    await handle.truncate(bytes.byteLength);
  } finally {
    await handle.close();
  }
}

async function seesAfterListing(view: MountView, name: string, version: number): Promise<boolean> {
  await view.disk.list(view.folder);
  return await sees(view, name, version);
}

/** Reports whether a fresh open finds the file with exactly this version. */
async function sees(view: MountView, name: string, version: number): Promise<boolean> {
  try {
    return versionOf(await view.disk.readFile(`${view.folder}/${name}`)) === version;
  } catch (error) {
    if (isGone(error)) return false;
    throw error;
  }
}
