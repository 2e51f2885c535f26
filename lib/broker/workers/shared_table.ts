/**
 * Numbers by key, in memory that threads share. Clients choose the keys, so the size is fixed: a key belongs to one
 * set of rows, and a new key replaces the row of its set whose first number is lowest. Each set has a lock.
 */
import type { Random } from "../../base/clock.ts";

const SETS = 8192;
const ROWS_IN_SET = 16;
/** The hash of the key, and three numbers. */
const ROW_LENGTH = 4;

/** What a thread needs to open the table. */
export interface TableMemory {
  readonly rows: Float64Array<SharedArrayBuffer>;
  readonly locks: Int32Array<SharedArrayBuffer>;
  /** Keeps clients from choosing keys that collide. */
  readonly seed: number;
}

/** Allocates an empty table. */
export function tableMemory(random: Random): TableMemory {
  return {
    rows: new Float64Array(new SharedArrayBuffer(SETS * ROWS_IN_SET * ROW_LENGTH * 8)),
    locks: new Int32Array(new SharedArrayBuffer(SETS * 4)),
    seed: Math.floor(random.next() * 2 ** 32),
  };
}

/** Runs `change` on the three numbers of a key, under its set's lock. The numbers of a new key are 0. */
export function updateRow<T>({ rows, locks, seed }: TableMemory, key: string, change: (row: Float64Array) => T): T {
  const set = hashOf(key, seed) % SETS;
  const hash = hashOf(key, ~seed) + 1;
  // A holder is done within a microsecond unless it is preempted, so waiters poll and need no wake-up.
  while (Atomics.exchange(locks, set, 1) === 1) Atomics.wait(locks, set, 1, 0.01);
  try {
    const at = findRow(rows, set, hash);
    return change(rows.subarray(at + 1, at + ROW_LENGTH));
  } finally {
    Atomics.store(locks, set, 0);
  }
}

function findRow(rows: Float64Array, set: number, hash: number): number {
  const first = set * ROWS_IN_SET * ROW_LENGTH;
  let lowest = first;
  for (let at = first; at < first + ROWS_IN_SET * ROW_LENGTH; at += ROW_LENGTH) {
    if (rows[at] === hash) return at;
    if (rows[at + 1] < rows[lowest + 1]) lowest = at;
  }
  rows.fill(0, lowest, lowest + ROW_LENGTH)[lowest] = hash;
  return lowest;
}

function hashOf(key: string, seed: number): number {
  let hash = seed;
  for (let at = 0; at < key.length; at++) {
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  return hash >>> 0;
}
