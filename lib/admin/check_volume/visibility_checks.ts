/**
 * Checks that changes through one view are visible through the other: file contents after close and reopen, renamed
 * files, and folder listings. Before each change, the other view reads the old state to fill its cache.
 *
 * kaas relies on two rules, so any delay is a failure. Opening a file shows its current content (close-to-open
 * consistency). Listing a folder shows its current names, and ends any caching of what those names lead to.
 */

import { settleAll } from "../../base/async/settle_all.ts";
import { counted } from "../../base/counted.ts";
import { replaceFile } from "../../volume/disk/atomic_replace.ts";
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
const CONCURRENT_FILES = 4;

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

/**
 * Changes several names at once. An NFS 3 client keeps a listing until the folder's timestamp changes. If the server's
 * timestamps advance every 4 ms, a client that lists between changes at 1 ms and at 3 ms misses the second change. One
 * change at a time would seldom show that.
 */
function listings(context: CheckContext, prefix: string): Promise<CheckOutcome> {
  return names(context, "a file that was created or removed", async (_, round) => {
    // A slow volume has time for only two rounds, so those rounds change a single name.
    const length = round <= 2 ? 1 : CONCURRENT_FILES;
    const files = Array.from({ length }, (_, i) => `${prefix}-${round}-${i}`);
    const delays = await settleAll(files.map((name) => listingDelay(context, name)));
    return delays.every((delayMs) => delayMs !== null) ? Math.max(...delays) : null;
  });
}

/** Creates and removes a file. Returns how many ms late the other view lists either change, or null on timeout. */
async function listingDelay(context: CheckContext, name: string): Promise<number | null> {
  const { own, other } = context;
  const isListed = async () => (await other.disk.list(other.folder)).some((entry) => entry.name === name);
  await isListed();
  await createMarker(own.disk, `${own.folder}/${name}`);
  const appeared = await delayUntil(context, isListed).finally(() => own.disk.remove(`${own.folder}/${name}`));
  return appeared === 0 ? await delayUntil(context, async () => !await isListed()) : appeared;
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
