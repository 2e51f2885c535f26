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

/** The range to read in order to find out whether an object can be read at all. */
export const PROBE: ByteRange = { position: 0, length: 1 };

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
   * @param onArchived called with the name of each object in an archive storage class. It may have been thawed.
   */
  list(folder: string, after?: string, onArchived?: (name: string) => void): Promise<string[]>;
  /** A missing object is no error. */
  delete(key: string): Promise<void>;
}

/**
 * Why a request has failed. None of these says anything about the object's content.
 * - `unavailable`: the object store is gone, does not answer, or reports a failure of its own.
 * - `throttled`: it has asked for fewer requests for as long as the deadline allowed. That passes.
 * - `refused`: it has rejected the request, for example for lack of a permission.
 * - `archived`: it has the object, but serves it only after an operator has thawed it.
 */
type Failure = "unavailable" | "throttled" | "refused" | "archived";

/** The only proofs of damage: the object store says that an object is absent, or its bytes fail their check. */
export type Evidence = "missing" | "damaged";

/** A failed request. Its kind is always `"io"`, so that a log never takes it for a missing file on the volume. */
export class StoreError<Problem extends Failure | Evidence = Failure> extends DiskError {
  /** @param detail the object store's own words, if there are any */
  constructor(readonly problem: NoInfer<Problem>, url: string, readonly detail = "") {
    super("io", "request", url);
    this.message = `${url} is ${problem}${detail && `: ${detail}`}`;
  }
}

/** Only this error lets kaas report a loss, use another copy, or give records up. */
export class LostObjectError extends StoreError<Evidence> {}

/** Returns whether an object is missing or damaged, so that another attempt would not help. */
export function isLost(error: unknown): error is LostObjectError {
  return error instanceof LostObjectError;
}

/** A `catch` handler that rethrows unless {@link isLost}. */
export function ignoreLost(error: unknown): undefined {
  if (!isLost(error)) throw error;
}

/**
 * A `catch` handler for a former object store, which may be gone or closed for good, and must not hold up the work in
 * the present one. Rethrows throttling, after which the store will answer.
 */
export function ignoreLastingFailure(error: unknown): undefined {
  if (!(error instanceof DiskError) || (error instanceof StoreError && error.problem === "throttled")) throw error;
}

/** Stands in for an object store that is unavailable: it has no objects, and each change fails with `outage`. */
export function emptyStore(url: string, outage: StoreError): ObjectStore {
  const refuse = () => Promise.reject(outage);
  const get = (key: string) => Promise.reject(new LostObjectError("missing", `${url}/${key}`));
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
