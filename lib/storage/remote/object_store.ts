/**
 * What backup and tiering need of an object store. Apart from a few small ones, objects are written once, under keys
 * that are never used again.
 */

import { type Clock, finishesWithin } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";
import { DiskError } from "../../volume/disk/disk.ts";

/** Bytes `[position, position + length)` of an object. */
export interface ByteRange {
  readonly position: number;
  readonly length: number;
}

/** The objects below one URL. Every method has a deadline, and throws {@link StoreError}. */
export interface ObjectStore {
  /** The store's base URL, such as `s3://bucket/prefix`, without a trailing slash. */
  readonly url: string;
  /** Stores an object whole or not at all; durable when it resolves. */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /**
   * Like {@link put}, but resolves to false if the key exists, perhaps from an earlier attempt of this very call. An
   * object store without conditional writes overwrites the object, and the result is true.
   */
  create(key: string, bytes: Uint8Array): Promise<boolean>;
  /** Returns an object or a range of it. The bytes are not verified, and their length may differ from the range's. */
  get(key: string, range?: ByteRange): Promise<Uint8Array>;
  /**
   * Returns the sorted names of the objects and folders in `folder`, which is empty or ends with a slash.
   * @param after leaves out the names up to this name
   */
  list(folder: string, after?: string): Promise<string[]>;
  /** A missing object is no error. */
  delete(key: string): Promise<void>;
}

/** A failed request. Its kind is always `"io"`, so that a log never takes it for a missing file on the volume. */
export class StoreError extends DiskError {
  /** @param problem `missing` only if the object store has said so about this very object */
  constructor(readonly problem: "missing" | "damaged" | "unavailable", url: string, readonly detail = "") {
    super("io", "request", url);
    this.message = `${url} is ${problem}${detail && `: ${detail}`}`;
  }
}

/** Returns whether an object is missing or damaged, so that another attempt would not help. */
export function isLost(error: unknown): error is StoreError {
  return error instanceof StoreError && error.problem !== "unavailable";
}

/** A `catch` handler that rethrows unless {@link isLost}. */
export function ignoreLost(error: unknown): undefined {
  if (!isLost(error)) throw error;
}

/** Wraps `store`, so that an object counts as damaged if two reads fail while a listing between them succeeds. */
export function withUnreadableAsDamaged(store: ObjectStore): ObjectStore {
  return {
    ...store,
    get: (key, range) =>
      store.get(key, range).catch(async (error) => {
        if (isLost(error)) throw error;
        await store.list("backups/");
        return await store.get(key, range).catch((again) => {
          throw isLost(again) ? again : new StoreError("damaged", `${store.url}/${key}`, again.detail);
        });
      }),
  };
}

/** Stands in for an object store that is unavailable: it has no objects, and each change fails with `outage`. */
export function emptyStore(url: string, outage: StoreError): ObjectStore {
  const refuse = () => Promise.reject(outage);
  const get = (key: string) => Promise.reject(new StoreError("missing", `${url}/${key}`));
  return { url, get, list: () => Promise.resolve([]), put: refuse, create: refuse, delete: refuse };
}

export interface Deadline {
  readonly clock: Clock;
  readonly timeoutMs: number;
}

/** Runs a request for `url`, and aborts it at the deadline. @throws {StoreError} for any failure */
export async function withDeadline<T>(
  { clock, timeoutMs }: Deadline,
  url: string,
  request: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const late = new AbortController();
  try {
    const running = request(late.signal);
    if (await finishesWithin(clock, timeoutMs, running)) return await running;
  } catch (error) {
    throw error instanceof StoreError
      ? error
      : new StoreError("unavailable", url, errorText(error, { forPeople: true }));
  }
  late.abort();
  throw new StoreError("unavailable", url, `no answer within ${timeoutMs} ms`);
}
