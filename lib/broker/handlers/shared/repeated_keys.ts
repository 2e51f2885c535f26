/** Finds repeated items in a request, and limits the size of their answers. */

import { limitReached } from "../../../base/client.ts";
import { CloseConnection } from "../../../network/server/handler.ts";

/** Limit of the approximate size of all repeated answers in one response. */
const MAX_REPEATED_BYTES = 64 << 20;
const FIELD_BYTES = 4;

/** Returns the keys that several items have. */
export function repeatedKeys<T>(items: readonly T[], keyOf: (item: T) => string): ReadonlySet<string> {
  const seen = new Set<string>();
  const repeated = new Set<string>();
  for (const key of items.map(keyOf)) (seen.has(key) ? repeated : seen).add(key);
  return repeated;
}

/**
 * The answers of one response. Kafka answers a repeated key each time, so a small request could ask for gigabytes. Any
 * handler whose answer to one item can be large must use this, or drop the repeats.
 */
export class RepeatedKeyResponses {
  readonly #answers = new Map<unknown, { readonly answer: unknown; bytes?: number }>();
  #repeatedBytes = 0;

  /**
   * Returns the answer for `key`, and builds it only the first time.
   * @throws {CloseConnection} if the repeats get too large
   */
  of<T>(key: string | object, build: () => T): T {
    let known = this.#answers.get(key);
    if (known === undefined) this.#answers.set(key, known = { answer: build() });
    else this.#repeatedBytes += known.bytes ??= sizeOf(known.answer);
    if (this.#repeatedBytes > MAX_REPEATED_BYTES) {
      limitReached("the bound on repeated names");
      throw new CloseConnection("the request has too many duplicate entries");
    }
    return known.answer as T;
  }
}

function sizeOf(value: unknown): number {
  if (typeof value === "string" || value instanceof Uint8Array) return FIELD_BYTES + value.length;
  if (typeof value !== "object" || value === null) return FIELD_BYTES;
  return Object.values(value).reduce((sum, field) => sum + sizeOf(field), FIELD_BYTES);
}
