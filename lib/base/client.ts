/**
 * The unit of fairness. Memory, time, the change lock and the audit trail are divided among *clients*: a client is a
 * principal with all its connections, or an address if there is no authentication.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { ANONYMOUS_PRINCIPAL, type Principal } from "./principal.ts";

/** Stands for the process's own work, and for state that was loaded from the volume. */
export const NO_CLIENT = "";

/** The client ID of `kaas import-kafka` at its source. */
export const IMPORT_CLIENT_ID = "kaas-import";

type ReportLimit = (setting: string, client: string) => void;

const acting = new AsyncLocalStorage<{ readonly client: string; readonly reportLimit?: ReportLimit }>();

/** Returns the name of a client: `User:NAME`, or an address. */
export function clientOf(
  { principal, clientHost }: { readonly principal?: Principal; readonly clientHost: string },
): string {
  return principal === undefined || principal.id === ANONYMOUS_PRINCIPAL.id ? clientHost : principal.id;
}

/**
 * Runs `work` for a client. All that `work` starts, also asynchronously, has this {@link currentClient}.
 * @param reportLimit gets the reports of {@link limitReached}. Given where a request enters, and inherited from there on.
 */
export function runAsClient<T>(client: string, work: () => T, reportLimit = acting.getStore()?.reportLimit): T {
  return acting.run({ client, reportLimit }, work);
}

/** Returns the client to charge for the present work. Not for access control: shared work keeps its first client. */
export function currentClient(): string {
  return acting.getStore()?.client ?? NO_CLIENT;
}

/**
 * Reports to the broker of the present request that a limit has acted. Does nothing outside a request, so code that also
 * runs there (to accept, read or time out a connection) is given the broker's `ReportLimit` instead.
 * @param setting or, for a fixed bound, "the bound on …"
 */
export function limitReached(setting: string, client = currentClient()): void {
  acting.getStore()?.reportLimit?.(setting, client);
}

/** A map of bounded size. When the map is full, the client with the most entries loses its oldest. */
export class FairCache<Value> {
  readonly #entries = new Map<string, { readonly value: Value; readonly client: string }>();
  readonly #keysByClient = new Map<string, Set<string>>();

  /** @param bound the name under which evictions are reported, if they matter to clients */
  constructor(private readonly maxSize: number, private readonly bound?: string) {}

  get size(): number {
    return this.#entries.size;
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  /** Adds or replaces an entry, as the newest of the current client. */
  set(key: string, value: Value): void {
    const client = currentClient();
    this.delete(key);
    this.#entries.set(key, { value, client });
    this.#keysByClient.set(client, (this.#keysByClient.get(client) ?? new Set<string>()).add(key));
    if (this.size <= this.maxSize) return;
    const [oldest] = this.#keysByClient.values().reduce((most, own) => own.size > most.size ? own : most);
    if (this.bound) limitReached(this.bound, this.#entries.get(oldest)!.client);
    this.delete(oldest);
  }

  delete(key: string): void {
    const client = this.#entries.get(key)?.client;
    if (client === undefined) return;
    this.#entries.delete(key);
    const keys = this.#keysByClient.get(client)!;
    if (keys.delete(key) && keys.size === 0) this.#keysByClient.delete(client);
  }
}
