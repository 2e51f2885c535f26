/**
 * Checks that changes through one view are visible through the other: file contents after close and reopen, renamed
 * files, and folder listings. Before each change, the other view reads the old state to fill its cache.
 *
 * Contents must be visible immediately (close-to-open consistency), because recovery depends on it. Names may be
 * delayed, since network file systems cache them. A delay up to `boundMs` is a warning; a longer one is a failure.
 */

import { counted } from "../../base/counted.ts";
import { replaceFile } from "../../volume/disk/atomic_replace.ts";
import {
  type Check,
  type CheckContext,
  type CheckOutcome,
  delayUntil,
  isKind,
  throughWhat,
  type View,
  writeNew,
} from "./check.ts";
import { contentOf, versionOf } from "./content.ts";

const LEAST_ROUNDS = 20;

export const closeToOpenCheck: Check = {
  name: "close-to-open",
  meaning:
    "A broker that takes a partition over could miss the last acknowledged records, and hand out their offsets again.",
  share: 0.1,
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
    return { verdict: "pass", finding: finding + throughWhat(context), counts: { rounds } };
  },
};

export const renamedCheck: Check = {
  name: "rename-visible",
  meaning: "Brokers would keep using old assignments and leases after they were replaced.",
  share: 0.1,
  run: (context) =>
    names(context, "a file that was renamed into place", async ({ own, other }, round) => {
      const fresh = `fresh-${round}`;
      await sees(other, "state", round - 1);
      await sees(other, fresh, round);
      await replaceFile(own.disk, `${own.folder}/state`, contentOf(round));
      const replaced = await delayUntil(context, () => sees(other, "state", round));
      if (replaced === null) return null;
      await replaceFile(own.disk, `${own.folder}/${fresh}`, contentOf(round));
      const appeared = await delayUntil(context, () => sees(other, fresh, round));
      await own.disk.remove(`${own.folder}/${fresh}`);
      return appeared === null ? null : Math.max(replaced, appeared);
    }),
};

export const listingCheck: Check = {
  name: "listing-visible",
  meaning: "Other brokers would not notice when brokers and topics are added or removed.",
  share: 0.1,
  run: (context) =>
    names(context, "a file that was created or removed", async ({ own, other }, round) => {
      const name = `listed-${round}`;
      const isListed = async () => (await other.disk.list(other.folder)).some((entry) => entry.name === name);
      await isListed();
      await writeNew(own.disk, `${own.folder}/${name}`, new Uint8Array(1));
      const appeared = await delayUntil(context, isListed);
      await own.disk.remove(`${own.folder}/${name}`);
      const gone = appeared === null ? null : await delayUntil(context, async () => !await isListed());
      return appeared === null || gone === null ? null : Math.max(appeared, gone);
    }),
};

/** Runs rounds of a name change. `change` returns the visibility delay in ms, or null on timeout. */
async function names(
  context: CheckContext,
  what: string,
  change: (context: CheckContext, round: number) => Promise<number | null>,
): Promise<CheckOutcome> {
  let [rounds, late, maxDelayMs] = [0, 0, 0];
  while (context.hasRound(rounds, LEAST_ROUNDS)) {
    const delayMs = await change(context, ++rounds);
    if (delayMs === null) return { ...neverFound(context, what), counts: { rounds, late, maxDelayMs } };
    if (delayMs > 0) late++;
    maxDelayMs = Math.max(maxDelayMs, delayMs);
    // Delayed rounds are slow, and a few are enough.
    if (late >= 5) break;
  }
  const counts = { rounds, late, maxDelayMs };
  if (late === 0) {
    const finding = `${counted(rounds, "change")} visible immediately${throughWhat(context)}`;
    return { verdict: "pass", finding, counts };
  }
  const finding = `${what} was seen late ${late} of ${counted(rounds, "time")}, up to ${maxDelayMs} ms: ` +
    "partition moves and leader changes take that much longer; mount it without a lookup cache (NFS: " +
    "lookupcache=none, or a small acdirmax)";
  return { verdict: "warn", finding, counts };
}

function neverFound({ boundMs }: CheckContext, what: string): CheckOutcome {
  return { verdict: "fail", finding: `${what} was not seen through the other view within ${boundMs} ms` };
}

async function overwrite(view: View, name: string, bytes: Uint8Array): Promise<void> {
  const handle = await view.disk.open(`${view.folder}/${name}`, "write");
  try {
    await handle.write(0, bytes);
    await handle.truncate(bytes.byteLength);
  } finally {
    await handle.close();
  }
}

/** Reports whether a fresh open finds the file with exactly this version. */
async function sees(view: View, name: string, version: number): Promise<boolean> {
  try {
    return versionOf(await view.disk.readFile(`${view.folder}/${name}`)) === version;
  } catch (error) {
    if (isKind(error, "not-found", "stale")) return false;
    throw error;
  }
}
