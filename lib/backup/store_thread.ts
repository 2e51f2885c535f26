/**
 * Runs `store_work.ts` on a helper thread, which starts with the first call. Checksums, TLS and a `file://` volume that
 * hangs then delay no client.
 */

import { Thread } from "../base/async/thread.ts";
import { LostObjectError, StoreError } from "../storage/remote/object_store.ts";
import { requireDescriptors } from "../volume/disk/machine.ts";
import type { StoreAccess, Stores, StoreWork } from "./store_work.ts";

export interface StoreCall {
  readonly id: number;
  readonly access: StoreAccess;
  readonly method: keyof Stores;
  readonly args: unknown[];
}

/** A `StoreError`, or the text of any other error. */
export type StoreFailure = Pick<StoreError | LostObjectError, "problem" | "path" | "detail"> | string;

function errorOf(failure: StoreFailure): Error {
  if (typeof failure === "string") return new Error(failure);
  const { problem, path, detail } = failure;
  return problem === "missing" || problem === "damaged"
    ? new LostObjectError(problem, path, detail)
    : new StoreError(problem, path, detail);
}

/**
 * Returns the stores, and a function that ends the thread and fails all calls from then on.
 * @param module the program's main module, or null to work on this thread, with `machine`
 */
export function connectStores(
  module: string | null,
  machine: ConstructorParameters<typeof StoreWork>[0],
  access: StoreAccess,
): { readonly stores: Stores; close(): void } {
  const thread = module === null
    ? null
    : new Thread<StoreCall, StoreFailure>({ name: "store", module, requireDescriptors, errorOf });
  let inline: Promise<StoreWork> | undefined;
  let isClosed = false;
  const call = async (method: keyof Stores, args: unknown[]) => {
    if (isClosed) throw new Error("the broker is stopping");
    if (thread !== null) return await thread.call((id) => ({ id, access, method, args }));
    const work = await (inline ??= import("./store_work.ts").then(({ StoreWork }) => new StoreWork(machine, access)));
    return await Reflect.apply(work[method], work, args);
  };
  return {
    stores: new Proxy({} as Stores, { get: (_, method: keyof Stores) => (...args: unknown[]) => call(method, args) }),
    close() {
      isClosed = true;
      thread?.end();
    },
  };
}
