/** Shared memory through which a thread can wait for another thread's result, without a turn of its event loop. */

import { deserialize, serialize } from "node:v8";

/** Holds a length, followed by a serialized result of that many bytes. */
export type Mailbox = Int32Array<SharedArrayBuffer>;

const MAILBOX_BYTES = 256 * 1024;
const HEADER_BYTES = Int32Array.BYTES_PER_ELEMENT;
/** The lengths that stand for no result. */
const PENDING = 0;
const DECLINED = -1;

export function newMailbox(): Mailbox {
  return new Int32Array(new SharedArrayBuffer(MAILBOX_BYTES));
}

/** Wakes the waiting thread. Without a result, or with one that does not fit, that thread gets `"declined"`. */
export function deliver(mailbox: Mailbox, result?: { readonly value: unknown }): void {
  const bytes = result && serialize(result.value);
  const fits = bytes !== undefined && bytes.length <= MAILBOX_BYTES - HEADER_BYTES;
  if (fits) new Uint8Array(mailbox.buffer).set(bytes, HEADER_BYTES);
  Atomics.store(mailbox, 0, fits ? bytes.length : DECLINED);
  Atomics.notify(mailbox, 0);
}

/**
 * Blocks this thread until the delivery, for at most `timeoutMs`. After `"timed out"`, the mailbox must not be used again,
 * since the delivery may still come.
 */
export function collect(mailbox: Mailbox, timeoutMs: number): { readonly value: unknown } | "declined" | "timed out" {
  Atomics.wait(mailbox, 0, PENDING, timeoutMs);
  const length = Atomics.exchange(mailbox, 0, PENDING);
  if (length === PENDING) return "timed out";
  if (length === DECLINED) return "declined";
  // The value may point into the bytes that it is made from, so those are a copy.
  return { value: deserialize(new Uint8Array(mailbox.buffer, HEADER_BYTES, length).slice()) };
}
