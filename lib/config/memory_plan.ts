/** Divides the memory limit of a container among a broker's budgets. Pure. Sizes are bytes. */

import { DEFAULT_BUDGET_BYTES } from "../base/memory_budget.ts";
import type { BrokerConfig } from "./broker_config.ts";

const MIB = 1 << 20;
/** The runtime's code, the helper threads that come and go, and the kernel's memory for sockets and files. */
const PROCESS_BYTES = 80 * MIB;
/** The memory of an idle worker and of a disk thread, each including the young generation of its V8 heap. */
const WORKER_BYTES = 80 * MIB;
const DISK_THREAD_BYTES = 40 * MIB;
/** The object store thread, which runs while backups are enabled, including the objects being transferred. */
const BACKUP_BYTES = 128 * MIB;
/** With less for its budgets, a worker has no room for a few batches of the default size. */
const MIN_BUDGETS_BYTES = 96 * MIB;
/** Half of a worker's memory above the minimum, up to this size, is left for freed memory that malloc retains. */
const MAX_SLACK_BYTES = 256 * MIB;
/** A worker's caches, buffers, write-ahead log and garbage at their full sizes. */
const FULL_BUFFER_BYTES = 1536 * MIB;
const GARBAGE_PART = 1 / 3;
/**
 * The largest request, as a fraction of a worker's budgets. A request may exceed its pool, and is then in memory twice:
 * as a frame, and as records that wait for the volume.
 */
const REQUEST_PART = 3 / 8;
/** `max.connections` defaults to the budgets divided by this size. An idle connection takes about a quarter of it. */
const CONNECTION_BYTES = 96 << 10;
/** `num.workers=auto` starts at most one worker per this many bytes of the memory limit. */
export const AUTO_WORKER_BYTES = 1024 * MIB;

/**
 * Returns the settings with defaults that fit. Settings that were given stay.
 * @param diskThreads of each worker
 * @throws {Error} if the limit is too small
 */
export function fitToMemory(config: BrokerConfig, limitBytes: number, diskThreads: number): BrokerConfig {
  const { workers } = config;
  const backupBytes = config.get("backup.url") ? BACKUP_BYTES : 0;
  const fixedBytes = PROCESS_BYTES + workers * (WORKER_BYTES + diskThreads * DISK_THREAD_BYTES + backupBytes);
  const leastBytes = fixedBytes + workers * MIN_BUDGETS_BYTES;
  if (limitBytes < leastBytes) {
    const need = `this broker needs at least ${leastBytes / MIB} MiB${workers > 1 ? ", or fewer workers" : ""}`;
    throw new Error(`the memory limit is ${Math.floor(limitBytes / MIB)} MiB, and ${need}`);
  }
  const surplusBytes = (limitBytes - leastBytes) / workers;
  const budgetsBytes = MIN_BUDGETS_BYTES + surplusBytes - Math.min(surplusBytes / 2, MAX_SLACK_BYTES);
  const scale = budgetsBytes / (DEFAULT_BUDGET_BYTES + FULL_BUFFER_BYTES);
  const requestBytes = Math.floor(REQUEST_PART * budgetsBytes);
  const shrinking = [
    "client.memory.max.bytes",
    "log.cleaner.dedupe.buffer.size",
    "max.unauthenticated.connections",
  ] as const;
  return config.with({
    ...scale < 1 && Object.fromEntries(shrinking.map((name) => [name, Math.floor(scale * config.get(name))])),
    ...requestBytes < config.get("socket.request.max.bytes") && { "socket.request.max.bytes": requestBytes },
    "max.connections": Math.floor(workers * budgetsBytes / CONNECTION_BYTES),
    "buffer.memory.max.bytes": Math.floor(scale * FULL_BUFFER_BYTES),
    ...config.given(),
  });
}

/** The sizes of a worker's caches and buffers. */
export type BufferSizes = ReturnType<typeof sizesAt>;

/** The sizes without a memory limit. They are the defaults of the components. */
export const FULL_SIZES = sizesAt(1);

/** Returns the sizes that fit `buffer.memory.max.bytes`, if each cache and buffer has so many `copies`. */
export function bufferSizes(config: BrokerConfig, copies = 1): BufferSizes {
  return sizesAt(Math.min(bufferBytes(config) / copies / FULL_BUFFER_BYTES, 1));
}

/** Like {@link bufferSizes}, for a command that works on backups in a broker's container. */
export function commandSizes(limitBytes: number): BufferSizes {
  const budgetsBytes = Math.max(limitBytes - PROCESS_BYTES - WORKER_BYTES - BACKUP_BYTES, MIN_BUDGETS_BYTES);
  return sizesAt(Math.min(budgetsBytes / (DEFAULT_BUDGET_BYTES + FULL_BUFFER_BYTES), 1));
}

/** @param scale the part of their full size that the buffers get; 1 at most */
function sizesAt(scale: number) {
  const wholeMib = (full: number) => Math.ceil(scale * full) * MIB;
  const cacheBytes = Math.max(scale * 64, 8) * MIB;
  // The number of concurrent object store transfers shrinks only when `scale` is below a quarter.
  const transfers = (full: number) => Math.ceil(Math.min(4 * scale, 1) * full);
  // Even the smallest broker takes a schema of a few thousand fields.
  const schemaScale = Math.max(scale, 0.1);
  return {
    /** The buffers for large requests that are kept for reuse. */
    frameBytes: scale * 64 * MIB,
    /** The size to which a new batch may decompress. */
    producedBatchBytes: Math.floor(scale * 128 * MIB),
    /** The largest set of files in a write-ahead log. Its batches stay in memory until their write-back. */
    walSetBytes: scale * 128 * MIB,
    /** The blocks of remote segments that are kept for readers. */
    remoteCacheBytes: cacheBytes,
    /** The parts of an incremental backup that are uploaded at a time. Each is in memory on two threads. */
    partsAtOnce: transfers(4),
    logs: {
      /** Read buffers that are lent at a time, and kept for reuse. Read-ahead may use half. */
      readBufferBytes: wholeMib(64),
      /** Recent appends that are kept for readers. */
      tailBytes: wholeMib(32),
      /** With so much unwritten, all produce requests wait; see `PartitionLog.whenRoom`. */
      unwrittenBytes: wholeMib(256),
    },
    stores: {
      /** How many whole objects a reader or writer may hold. */
      objectsAtOnce: transfers(8),
      /** The cache of downloaded objects, used while a backup is read. */
      cacheBytes,
      /** By how much the thread's memory may grow between garbage collections; Infinity leaves that to V8. */
      maxGarbageBytes: scale < 1 ? scale * 256 * MIB : Infinity,
    },
    schemas: {
      /** The most brackets and separators in a new schema, which bounds the memory of all later tasks. */
      maxParts: Math.floor(schemaScale * 100_000),
      maxGarbageBytes: schemaScale * 64 * MIB,
      /** The replies to lookups by ID that a broker repeats by itself. */
      lookupBytes: schemaScale * 8 * MIB,
      /** The thread ends when it has been idle this long, since it takes memory that clients may need. */
      idleMs: Math.ceil(scale * 60_000),
    },
  };
}

/** Returns by how much a worker's memory may grow between garbage collections; Infinity leaves that to V8. */
export function maxGarbageBytes(config: BrokerConfig): number {
  return GARBAGE_PART * bufferBytes(config);
}

/** Returns how many further disk threads a queue may start while the volume is slow. */
export function affordableSpareThreads(config: Pick<BrokerConfig, "get">): number {
  return Math.floor(bufferBytes(config) / 4 / DISK_THREAD_BYTES);
}

function bufferBytes(config: Pick<BrokerConfig, "get">): number {
  const bytes = config.get("buffer.memory.max.bytes");
  return bytes > 0 ? Math.max(bytes, MIN_BUDGETS_BYTES / 2) : Infinity;
}
