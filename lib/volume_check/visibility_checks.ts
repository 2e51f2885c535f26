/**
 * What one view sees of what was done through the other: contents at the next open after a close, files that were renamed
 * into place, and names in a folder. Before each change the other view looks at the old state, so that whatever it caches
 * is in its cache.
 *
 * Contents must be right at once: that is what "close-to-open" means, and recovery rests on it. Names may come late, as
 * network file systems keep them for a while: that is a warning up to the bound, and a failure beyond it.
 */

import { replaceFile } from "../disk/atomic_replace.ts";
import {
  type Check,
  type CheckOutcome,
  counted,
  delayUntil,
  isKind,
  throughWhat,
  type Trial,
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
  async run(trial) {
    await writeNew(trial.own.disk, `${trial.own.folder}/content`, contentOf(0));
    if (await delayUntil(trial, () => sees(trial.other, "content", 0)) === null) return neverFound(trial, "a new file");
    let rounds = 0;
    while (trial.hasRound(rounds, LEAST_ROUNDS)) {
      const [writer, reader] = rounds % 2 === 0 ? [trial.own, trial.other] : [trial.other, trial.own];
      await sees(reader, "content", rounds);
      await overwrite(writer, "content", contentOf(++rounds));
      const delayMs = await delayUntil(trial, () => sees(reader, "content", rounds));
      if (delayMs !== 0) {
        const later = delayMs === null ? `not within ${trial.boundMs} ms either` : `only ${delayMs} ms later`;
        const finding = `a file that was written and closed was read with other content at the next open, ${later}`;
        return { verdict: "fail", finding, counts: { rounds } };
      }
    }
    const finding = `${counted(rounds, "file")} written and closed, each read whole at the next open`;
    return { verdict: "pass", finding: finding + throughWhat(trial), counts: { rounds } };
  },
};

export const renamedCheck: Check = {
  name: "rename-visible",
  meaning: "Brokers would go on with old assignments and leases after they were replaced.",
  share: 0.1,
  run: (trial) =>
    names(trial, "a file that was renamed into place", async ({ own, other }, round) => {
      const fresh = `fresh-${round}`;
      await sees(other, "state", round - 1);
      await sees(other, fresh, round);
      await replaceFile(own.disk, `${own.folder}/state`, contentOf(round));
      const replaced = await delayUntil(trial, () => sees(other, "state", round));
      if (replaced === null) return null;
      await replaceFile(own.disk, `${own.folder}/${fresh}`, contentOf(round));
      const appeared = await delayUntil(trial, () => sees(other, fresh, round));
      await own.disk.remove(`${own.folder}/${fresh}`);
      return appeared === null ? null : Math.max(replaced, appeared);
    }),
};

export const listingCheck: Check = {
  name: "listing-visible",
  meaning: "Brokers and topics that are new would stay unknown to others, and deleted ones would not go.",
  share: 0.1,
  run: (trial) =>
    names(trial, "a file that was made or removed", async ({ own, other }, round) => {
      const name = `listed-${round}`;
      const isListed = async () => (await other.disk.list(other.folder)).some((entry) => entry.name === name);
      await isListed();
      await writeNew(own.disk, `${own.folder}/${name}`, new Uint8Array(1));
      const appeared = await delayUntil(trial, isListed);
      await own.disk.remove(`${own.folder}/${name}`);
      const gone = appeared === null ? null : await delayUntil(trial, async () => !await isListed());
      return appeared === null || gone === null ? null : Math.max(appeared, gone);
    }),
};

/** Rounds of a change of names: `change` resolves to how late it was seen, in ms; null for never. */
async function names(
  trial: Trial,
  what: string,
  change: (trial: Trial, round: number) => Promise<number | null>,
): Promise<CheckOutcome> {
  let [rounds, late, maxDelayMs] = [0, 0, 0];
  while (trial.hasRound(rounds, LEAST_ROUNDS)) {
    const delayMs = await change(trial, ++rounds);
    if (delayMs === null) return { ...neverFound(trial, what), counts: { rounds, late, maxDelayMs } };
    if (delayMs > 0) late++;
    maxDelayMs = Math.max(maxDelayMs, delayMs);
    // Each late one takes long, and a few say it all.
    if (late >= 5) break;
  }
  const counts = { rounds, late, maxDelayMs };
  if (late === 0) {
    const finding = `${counted(rounds, "change")} seen at the first look${throughWhat(trial)}`;
    return { verdict: "pass", finding, counts };
  }
  const finding = `${what} was seen late ${late} of ${counted(rounds, "time")}, up to ${maxDelayMs} ms: ` +
    "moves of partitions and changes of leaders take that much longer; mount it without a cache of names (NFS: " +
    "lookupcache=none, or a small acdirmax)";
  return { verdict: "warn", finding, counts };
}

function neverFound({ boundMs }: Trial, what: string): CheckOutcome {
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

/** Whether a new open finds the file, and in it exactly that content. */
async function sees(view: View, name: string, version: number): Promise<boolean> {
  try {
    return versionOf(await view.disk.readFile(`${view.folder}/${name}`)) === version;
  } catch (error) {
    if (isKind(error, "not-found", "stale")) return false;
    throw error;
  }
}
