/** Checks on single files: syncs, sizes and positions after reopening, and file names. */

import { counted } from "../../base/counted.ts";
import { MAX_NAME_BYTES, replaceFile } from "../../volume/disk/atomic_replace.ts";
import type { FileHandle } from "../../volume/disk/disk.ts";
import {
  type Check,
  type CheckContext,
  type CheckOutcome,
  isKind,
  mountsSuffix,
  type MountView,
  writeNew,
} from "./check.ts";

const LEAST_SYNCS = 20;

/** Checks that fdatasync and folder fsync are supported and report success. */
export const syncCheck: Check = {
  name: "fsync",
  meaning: "Writes would not be durable: acknowledged records could be lost.",
  timeFraction: 0.05,
  async run(context) {
    const { disk, folder } = context.own;
    const handle = await disk.open(`${folder}/synced`, "create");
    let syncs = 0;
    try {
      const block = new Uint8Array(4096).fill(0x6b);
      while (context.hasRound(syncs, LEAST_SYNCS)) {
        await handle.write((syncs % 256) * block.byteLength, block);
        await handle.sync();
        await replaceFile(disk, `${folder}/state`, block);
        syncs++;
      }
    } finally {
      await handle.close();
    }
    const finding = `${counted(syncs * 2, "sync")} of files and ${syncs} of a folder reported success; ` +
      "durability across a power cut cannot be tested";
    return { verdict: "pass", finding, counts: { syncs } };
  },
};

/** Checks file sizes, appending after a reopen, and truncation. */
export const appendCheck: Check = {
  name: "append",
  meaning: "Records would be written over others, or with holes between them.",
  timeFraction: 0.05,
  async run(context) {
    let expected = new Uint8Array();
    await writeNew(context.own.disk, `${context.own.folder}/log`, expected);
    let rounds = 0;
    for (; context.hasRound(rounds, 16) && rounds < 64; rounds++) {
      // Alternate views, like a new leader that continues a log written on another machine.
      const view = rounds % 2 === 0 ? context.own : context.other;
      const appended = new Uint8Array(997 + rounds * 31).fill(rounds + 1);
      const handle = await view.disk.open(`${view.folder}/log`, "write");
      try {
        const fault = await sizeFault(handle, expected.byteLength, "after it was opened again");
        if (fault !== null) return fault;
        await handle.write(expected.byteLength, appended);
        expected = joined(expected, appended);
        if (rounds % 5 === 4) {
          // Simulate truncating a torn tail.
          await handle.truncate(expected.byteLength - 100);
          expected = expected.slice(0, -100);
        }
        const after = await sizeFault(handle, expected.byteLength, "after a write at its end");
        if (after !== null) return after;
        await handle.sync();
      } finally {
        await handle.close();
      }
      const read = await view.disk.readFile(`${view.folder}/log`);
      if (read.byteLength !== expected.byteLength || read.some((byte, at) => byte !== expected[at])) {
        return { verdict: "fail", finding: "after an append, a file's content differs from the bytes written" };
      }
    }
    const finding = `${counted(rounds, "write")} at the end of a reopened file: sizes and bytes as written`;
    return { verdict: "pass", finding: finding + mountsSuffix(context), counts: { rounds } };
  },
};

async function sizeFault(handle: FileHandle, expected: number, when: string): Promise<CheckOutcome | null> {
  const size = await handle.size();
  if (size === expected) return null;
  return { verdict: "fail", finding: `a file has ${size} bytes ${when}, where ${expected} were written` };
}

function joined(a: Uint8Array, b: Uint8Array): Uint8Array<ArrayBuffer> {
  const whole = new Uint8Array(a.byteLength + b.byteLength);
  whole.set(a);
  whole.set(b, a.byteLength);
  return whole;
}

/** Checks that a hard link can be created, and survives the removal of the original name. */
export const linksCheck: Check = {
  name: "hard-links",
  meaning: "Snapshots, clones and backups would fail, and undeleting a topic would copy it.",
  timeFraction: 0,
  async run({ own: { disk, folder } }) {
    await writeNew(disk, `${folder}/first`, new Uint8Array(1));
    try {
      await disk.link(`${folder}/first`, `${folder}/second`);
    } catch (error) {
      if (isKind(error, "permission", "io")) {
        return { verdict: "warn", finding: "none: no snapshots, clones or backups" };
      }
      throw error;
    }
    await disk.remove(`${folder}/first`);
    return (await disk.readFile(`${folder}/second`)).length === 1
      ? { verdict: "pass", finding: "a hard link keeps its content after the original is removed" }
      : { verdict: "fail", finding: "a hard link loses its content when the original is removed" };
  },
};

/** Checks long names, names that differ only in case, and names that end in a dot. */
export const namesCheck: Check = {
  name: "file-names",
  meaning: "Some topic names that Kafka allows could not be used, or two topics would share one folder.",
  timeFraction: 0,
  async run({ own }: CheckContext) {
    const remarks: string[] = [];
    const longest = await longestName(own);
    if (longest < MAX_NAME_BYTES) {
      remarks.push(`names are limited to ${longest} bytes: topics with names near that length cannot be created`);
    }
    if (!await takes(own, "Case") || !await takes(own, "case")) {
      remarks.push("names are case-insensitive: topic names must differ in more than case");
    }
    if (!await takes(own, "dot.")) remarks.push("a dot at the end of a name is lost: no topic may end in one");
    if (remarks.length > 0) return { verdict: "warn", finding: remarks.join("; "), counts: { longest } };
    const finding = `names of up to ${MAX_NAME_BYTES} bytes, upper and lower case, a dot at the end`;
    return { verdict: "pass", finding, counts: { longest } };
  },
};

async function longestName(view: MountView): Promise<number> {
  if (await takes(view, "n".repeat(MAX_NAME_BYTES))) return MAX_NAME_BYTES;
  let works = 0;
  let fails = MAX_NAME_BYTES;
  while (fails - works > 1) {
    const middle = (works + fails) >> 1;
    if (await takes(view, "n".repeat(middle))) works = middle;
    else fails = middle;
  }
  return works;
}

/** Reports whether a file can be created with this name and is listed under it. */
async function takes({ disk, folder }: MountView, name: string): Promise<boolean> {
  try {
    await writeNew(disk, `${folder}/${name}`, new Uint8Array(1));
  } catch (error) {
    // ENAMETOOLONG and EINVAL have no kind of their own.
    if (isKind(error, "exists", "io", "not-found", "permission")) return false;
    throw error;
  }
  return (await disk.list(folder)).some((entry) => entry.name === name);
}
