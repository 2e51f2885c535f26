/** Views of a disk or file handle whose calls a test can observe, delay, change or fail. */

import type { Disk } from "../../../lib/volume/disk/disk.ts";

/** A pending method call. */
interface Call {
  readonly name: string;
  readonly args: readonly unknown[];
  /** Calls the original method, by default with the original arguments. */
  proceed(args?: readonly unknown[]): Promise<unknown>;
}

/** Returns a view of `target`, whose methods must be asynchronous, that passes each call to `interceptor`. */
export function intercept<T extends object>(target: T, interceptor: (call: Call) => Promise<unknown>): T {
  return new Proxy(target, {
    get(_, name: string) {
      const member = Reflect.get(target, name);
      if (typeof member !== "function") return member;
      return (...args: unknown[]) =>
        interceptor({ name, args, proceed: (given = args) => Reflect.apply(member, target, given) });
    },
  });
}

/** Returns a view of `disk` that awaits `hook` before each call. */
export function beforeEachCall(disk: Disk, hook: (operation: string, path: string) => unknown): Disk {
  return intercept(disk, async ({ name, args: [path], proceed }) => {
    await hook(name, path as string);
    return await proceed();
  });
}

/** Returns a view of `disk` in which some members are replaced. */
export function withOverrides(disk: Disk, overrides: Partial<Disk>): Disk {
  const bound = intercept(disk, ({ proceed }) => proceed());
  return new Proxy(disk, { get: (_, name: keyof Disk) => overrides[name] ?? bound[name] });
}
