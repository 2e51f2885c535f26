/**
 * The test for every late change: hold an owner at its 1st, 2nd … last step on the disk, let a rival finish, and let go.
 * No visible file may change any more. A call is held before, between and after the lookups of its folders.
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { setImmediate } from "node:timers";
import { whenSettled } from "../../../../../lib/base/clock.ts";
import { isTemporaryName } from "../../../../../lib/partition_state.ts";
import type { Disk } from "../../../../../lib/volume/disk/disk.ts";
import { SeededRandom } from "../../../../support/simulation/seeded_random.ts";
import { SimulatedClock } from "../../../../support/simulation/simulated_clock.ts";
import { SimulatedDisk } from "../../../../support/simulation/simulated_disk.ts";
import { type FolderNode, Volume } from "../../../../support/simulation/simulated_volume.ts";
import { isOwnerName } from "../../../../support/volumes/fenced_names.ts";

/** Two machines on one empty volume. Time passes only while a part of the race waits for it. */
export interface Machines {
  readonly ownerDisk: Disk;
  readonly rivalDisk: Disk;
  readonly clock: SimulatedClock;
}

export interface Race {
  /** The owner's operation. May reject once it has been held. */
  act(): Promise<unknown>;
  /** Deposes the owner. */
  rival(): Promise<unknown>;
  /** Further assertions, after the owner has finished. */
  check?(): Promise<unknown>;
  /** Paths that the owner may still change, because nobody reads them. */
  readonly ignored?: RegExp;
  /** The bytes after the end of a log, which the owner may still truncate. */
  readonly tornTail?: string;
}

/** Runs the race that `prepare` sets up, once for each step of the owner. */
export async function assertFenced(prepare: (machines: Machines) => Promise<Race>): Promise<void> {
  for (let step = 0;; step++) {
    const volume = new Volume();
    const clock = new SimulatedClock();
    const resumed = Promise.withResolvers<void>();
    let stepsLeft = Infinity;
    let heldAt: string | undefined;
    const delay = (call: string) => stepsLeft-- > 0 ? undefined : (heldAt ??= call, resumed.promise);
    const shared = { volume, clock, random: new SeededRandom(1), syncTurns: 1 };
    const ownerDisk = new SimulatedDisk({ ...shared, delay });
    const rivalDisk = new SimulatedDisk({ ...shared, starts: 1 });
    const runUntil = async (isDone: () => boolean) => {
      for (let ticks = 0;; ticks++) {
        for (let calls = -1; calls !== ownerDisk.operations + rivalDisk.operations;) {
          calls = ownerDisk.operations + rivalDisk.operations;
          await Promise.all([ownerDisk.settle(), rivalDisk.settle()]);
        }
        if (isDone()) return;
        assert.ok(ticks < 100_000, "the race never ends");
        await new Promise((resolve) => setImmediate(resolve));
        clock.advance(100);
      }
    };
    const finish = async <T>(work: Promise<T>, isHeld = () => false) => {
      let isDone = false;
      whenSettled(work, () => isDone = true);
      await runUntil(() => isDone || isHeld());
      return isDone ? await work : undefined;
    };

    const race = (await finish(prepare({ ownerDisk, rivalDisk, clock })))!;
    stepsLeft = step;
    const acting = race.act();
    await finish(acting, () => heldAt !== undefined);
    if (heldAt === undefined) return assert.ok(step > 0, "the owner does not use the disk");
    try {
      await finish(race.rival());
      const before = new Map(visibleFiles(volume.root, race));
      resumed.resolve();
      await finish(acting.catch(() => {}));
      const after = new Map(visibleFiles(volume.root, race));
      for (const path of new Set([...before.keys(), ...after.keys()])) {
        const was = before.get(path);
        const is = after.get(path);
        // Appends and the truncation of a torn tail are not fenced: the successor's segment hides those bytes.
        const isPastEnd = was && path.endsWith(".log") && (is?.startsWith(was) || was === `${is}${race.tornTail}`);
        assert.ok(was === is || isPastEnd, `late change of ${path}`);
      }
      if (race.check) await finish(race.check());
    } catch (cause) {
      throw new Error(`held at step ${step}, ${heldAt}: ${cause}`, { cause });
    }
  }
}

/** Yields the path of each file, with its identity and content. */
function* visibleFiles(folder: FolderNode, race: Race, prefix = ""): Iterable<[string, string]> {
  for (const [name, node] of folder.current) {
    const path = `${prefix}/${name}`;
    if (isTemporaryName(name) || isOwnerName(name) || race.ignored?.test(path)) continue;
    if (node.kind === "folder") yield* visibleFiles(node, race, path);
    else yield [path, `${node.identity} ${Buffer.from(node.bytes).toString("latin1")}`];
  }
}
