/** The transactional ids without a transaction. Their state is only in the journal, since applications leave very many. */

import { currentClient } from "../../base/client.ts";
import type { MemoryPool } from "../../base/memory_budget.ts";

/** Approximate memory of an id with its journal entry, excluding the characters. */
const IDLE_ID_BYTES = 256;

/** Knows since when each id is idle, in monotonic ms, and charges the client that used the id last. */
export class IdleIds {
  /** Each client's ids, oldest first. */
  readonly #byClient = new Map<string, Map<string, number>>();

  constructor(private readonly pool: MemoryPool) {}

  get size(): number {
    return this.#byClient.values().reduce((sum, ids) => sum + ids.size, 0);
  }

  clients(): string[] {
    return [...this.#byClient.keys()];
  }

  *[Symbol.iterator](): Generator<string> {
    for (const ids of this.#byClient.values()) yield* ids.keys();
  }

  /** Adds an absent id as the newest of its client. */
  add(id: string, client: string, sinceMs: number): void {
    this.#byClient.set(client, (this.#byClient.get(client) ?? new Map<string, number>()).set(id, sinceMs));
    this.pool.charge(client, memoryOf(id));
  }

  /** Returns who is charged for an id; undefined if the id is absent. */
  clientOf(id: string): string | undefined {
    const owns = (client: string) => this.#byClient.get(client)?.has(id);
    return owns(currentClient()) ? currentClient() : this.#byClient.keys().find(owns);
  }

  delete(id: string, client: string): void {
    const ids = this.#byClient.get(client)!;
    ids.delete(id);
    if (ids.size === 0) this.#byClient.delete(client);
    this.pool.charge(client, -memoryOf(id));
  }

  /** Removes and returns a client's oldest ids, as far as they were idle at `untilMs`. */
  take(client: string, untilMs: number, maxCount = Infinity): string[] {
    const taken: string[] = [];
    for (const [id, sinceMs] of this.#byClient.get(client) ?? []) {
      if (sinceMs > untilMs || taken.length === maxCount) break;
      this.delete(id, client);
      taken.push(id);
    }
    return taken;
  }

  clear(): void {
    for (const client of this.clients()) this.take(client, Infinity);
  }
}

function memoryOf(id: string): number {
  return IDLE_ID_BYTES + 3 * id.length;
}
