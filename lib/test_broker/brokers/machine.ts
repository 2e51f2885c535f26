/**
 * The machine of one test broker: its disk, clocks, locks and log. All brokers share one process, so a crash is a
 * machine that is switched off: its timers never fire and its file operations never end. The broker's code then stands
 * still, as that of a killed process would, and is collected as garbage.
 */

import { type Clock, systemClock, systemRandom, type Timer } from "../../base/clock.ts";
import type { Disk, FileHandle } from "../../volume/disk/disk.ts";
import type { MachineLocks } from "../../volume/disk/machine.ts";
import { scratchDisk } from "./scratch_disk.ts";
import type { SkippingClock } from "./skipping_clock.ts";

/** The machine that last took each lock, by path. */
export type LockHolders = Map<string, Machine>;

export class Machine {
  /** For leases, which a skip must not end. It has only the skipping clock's wall time. */
  readonly clock: Clock;
  readonly coordinatorClock: Clock;
  readonly disk: Disk;
  readonly locks: MachineLocks;
  #isOn = true;
  readonly #timers = new Set<Timer>();
  readonly #handles = new Set<FileHandle>();
  readonly #operations = new Set<Promise<unknown>>();

  constructor(skipping: SkippingClock, holders: LockHolders) {
    this.clock = this.#clockOn({ ...systemClock, wallMs: skipping.wallMs });
    this.coordinatorClock = this.#clockOn(skipping);
    const open: Disk["open"] = async (...args) => {
      const handle = await scratchDisk.open(...args);
      this.#handles.add(handle);
      const close = () => handle.close().then(() => void this.#handles.delete(handle));
      return this.#switched(handle, { close });
    };
    const writerId = systemRandom.uuid().replaceAll("-", "").slice(0, scratchDisk.writerId.length);
    this.disk = this.#switched(scratchDisk, { writerId, open });
    this.locks = {
      lockForLife: (path) => Promise.resolve(holders.get(path)?.isOn ? "held" : holders.set(path, this) && "locked"),
      isLockFree: (path) => Promise.resolve(holders.get(path)?.isOn === false),
      unlock: (path) => Promise.resolve(void holders.delete(path)),
    };
  }

  get isOn(): boolean {
    return this.#isOn;
  }

  /** Takes effect at once. Resolves when the operations that had begun are over, and all files are closed. */
  async switchOff(): Promise<void> {
    this.#isOn = false;
    for (const timer of this.#timers) timer.cancel();
    await Promise.allSettled(this.#operations);
    await Promise.all(Array.from(this.#handles, (handle) => handle.close()));
  }

  #clockOn(clock: Clock): Clock {
    const schedule: Clock["schedule"] = (delayMs, fire) => {
      const cancel = () => {
        timer.cancel();
        this.#timers.delete(own);
      };
      const own = { cancel };
      const timer = clock.schedule(delayMs, () => {
        cancel();
        fire();
      });
      if (this.#isOn) this.#timers.add(own);
      else cancel();
      return own;
    };
    return { wallMs: clock.wallMs, monotonicMs: clock.monotonicMs, schedule };
  }

  /** Returns an object whose methods, which all return promises, work only while the machine is on. */
  #switched<T extends object>(target: T, overrides: Partial<T>): T {
    const members = [...Object.getOwnPropertyNames(Object.getPrototypeOf(target)), ...Object.keys(target)]
      .filter((name) => !(name in Object.prototype)) as (keyof T)[];
    return Object.fromEntries(members.map((name) => {
      const member = overrides[name] ?? target[name];
      return [
        name,
        typeof member === "function" ? (...args: unknown[]) => this.#run(() => member.apply(target, args)) : member,
      ];
    })) as T;
  }

  #run(operation: () => Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (!this.#isOn) return;
      const running = operation();
      this.#operations.add(running);
      const settle = (pass: (outcome: unknown) => void) => (outcome: unknown) => {
        this.#operations.delete(running);
        if (this.#isOn) pass(outcome);
      };
      running.then(settle(resolve), settle(reject));
    });
  }
}
