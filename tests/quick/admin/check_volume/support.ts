/**
 * What the tests of the volume check share: folders of their own, trials with the least amount of work, a clock that does
 * not wait, and disks that are the real one but for the faults given.
 */

import assert from "node:assert/strict";
import { type Check, type CheckContext, type CheckResult, runCheck } from "../../../../lib/admin/check_volume/check.ts";
import { checkVolume, type VolumeCheckOptions } from "../../../../lib/admin/check_volume/run.ts";
import type { Clock } from "../../../../lib/base/clock.ts";
import type { Disk, FileHandle } from "../../../../lib/volume/disk/disk.ts";
import { probeLocks } from "../../../../lib/volume/disk/machine.ts";
import { realDisk } from "../../../../lib/volume/disk/real_disk.ts";
import { openBelow } from "../../../support/processes/open_descriptors.ts";
import { withFolder } from "../../../support/volumes/temporary_folder.ts";

/** Time that passes by itself only where somebody waits for it, and then at once. */
export class HastyClock implements Clock {
  #nowMs = 0;

  wallMs(): number {
    return this.#nowMs;
  }
  monotonicMs(): number {
    return this.#nowMs;
  }
  schedule(delayMs: number, fire: () => void) {
    this.#nowMs += delayMs;
    let isCancelled = false;
    queueMicrotask(() => {
      if (!isCancelled) fire();
    });
    return { cancel: () => void (isCancelled = true) };
  }
}

/** A test with a folder of its own, in which nothing may be open afterwards. */
export function folderTest(name: string, test: (folder: string) => Promise<void>, ignore = false): void {
  Deno.test(name, { ignore }, () =>
    withFolder(async (folder) => {
      await test(folder);
      assert.deepEqual(openBelow(folder), []);
    }));
}

/** The real disk, but for what is given. */
export function faultyDisk(faults: Partial<Disk>): Disk {
  return { ...realDisk, ...faults };
}

/** The real disk, whose open files are changed by `change`. */
export function diskWithHandles(change: (handle: FileHandle) => Partial<FileHandle>): Disk {
  return faultyDisk({
    async open(path, mode) {
      const handle = await realDisk.open(path, mode);
      const same: FileHandle = {
        path,
        read: (position, into) => handle.read(position, into),
        write: (position, bytes) => handle.write(position, bytes),
        sync: () => handle.sync(),
        truncate: (size) => handle.truncate(size),
        size: () => handle.size(),
        identity: () => handle.identity(),
        close: () => handle.close(),
      };
      return { ...same, ...change(handle) };
    },
  });
}

/** Runs one check with its least amount of work; `other` is the disk of the second view. */
export function runOne(check: Check, folder: string, own: Disk, other: Disk = own): Promise<CheckResult> {
  const context: CheckContext = {
    own: { disk: own, folder },
    other: { disk: other, folder },
    areTwoMounts: own !== other,
    clock: new HastyClock(),
    signal: new AbortController().signal,
    boundMs: 5000,
    hasRound: (done, least) => done < least,
  };
  return runCheck(check, context);
}

/** All checks with their least amount of work. */
export function checkAll(folder: string, options: Partial<VolumeCheckOptions> = {}) {
  return checkVolume({
    disk: realDisk,
    folder,
    second: null,
    fileSystem: "local",
    clock: new HastyClock(),
    budgetMs: 0,
    boundMs: 5000,
    signal: new AbortController().signal,
    probeLocks,
    onBegin: () => {},
    ...options,
  });
}
