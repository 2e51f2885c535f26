/**
 * Measures the latency of the operations that kaas waits for, as percentiles in ms. High latency is a warning, never a
 * failure, because kaas still works.
 */

import { DiskError } from "../../volume/disk/disk.ts";
import { type CheckContext, type CheckVerdict, type MountView, outcomeOf, writeNew } from "./check.ts";

const LEAST_SAMPLES = 20;
const MAX_SAMPLES = 20_000;
const LISTED_NAMES = 1000;
const NAMES_AT_ONCE = 16;

/** Latency of one operation; the times are null if it failed. Part of the JSON output. */
export interface Latency {
  readonly name: string;
  readonly what: string;
  readonly samples: number;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
  readonly maxMs: number | null;
  readonly verdict: CheckVerdict;
  readonly finding: string;
}

/** One kind of operation. */
export interface Measurement {
  readonly name: string;
  readonly what: string;
  /** Fraction of the time budget. */
  readonly timeFraction: number;
  /** Warning threshold for the 99th percentile, in ms. */
  readonly acceptableMs: number;
  readonly whenSlow: string;
  /** Sets up the measurement. `once` is timed, `between` runs untimed between samples, `end` closes handles. */
  prepare(context: CheckContext): Promise<{ once(): Promise<void>; between?(): Promise<void>; end?(): Promise<void> }>;
}

export const measurements: readonly Measurement[] = [
  {
    name: "write-sync",
    what: "write of 16 KiB and fdatasync",
    timeFraction: 0.1,
    acceptableMs: 50,
    whenSlow: "slow, but works: a producer with acks=all waits that long; give it larger batches",
    async prepare({ own }) {
      const handle = await own.disk.open(`${own.folder}/log`, "create");
      const block = new Uint8Array(16 * 1024).fill(0x6b);
      let writes = 0;
      return {
        async once() {
          // Wrap around after 64 MiB, so that a long run does not fill the volume.
          await handle.write((writes++ % 4096) * block.byteLength, block);
          await handle.sync();
        },
        end: () => handle.close(),
      };
    },
  },
  {
    name: "rename-sync",
    what: "rename and fsync of the folder",
    timeFraction: 0.08,
    acceptableMs: 100,
    whenSlow: "slow, but works: topic changes, moves and state commits take that much longer",
    async prepare({ own }) {
      const between = () => replaceTemporary(own);
      await between();
      return {
        async once() {
          await own.disk.rename(`${own.folder}/temporary`, `${own.folder}/state`);
          await own.disk.syncFolder(own.folder);
        },
        between,
      };
    },
  },
  {
    name: "open-close",
    what: "open and close of a file",
    timeFraction: 0.04,
    acceptableMs: 20,
    whenSlow: "slow, but works: a takeover opens some files for each partition",
    async prepare({ own }) {
      await writeNew(own.disk, `${own.folder}/opened`, new Uint8Array(100));
      return { once: async () => await (await own.disk.open(`${own.folder}/opened`, "read")).close() };
    },
  },
  {
    name: "list",
    what: "listing of a folder with up to 1,000 names",
    timeFraction: 0.08,
    acceptableMs: 200,
    whenSlow: "slow, but works: folders are listed at startup and on takeover",
    async prepare(context) {
      const { disk, folder } = context.own;
      let made = 0;
      const maker = async () => {
        while (made < LISTED_NAMES && context.hasRound(made, LISTED_NAMES)) {
          await writeNew(disk, `${folder}/name-${made++}`, new Uint8Array());
        }
      };
      // Wait for all before rethrowing, so that nothing is in flight when the folder is removed.
      const ends = await Promise.allSettled(Array.from({ length: NAMES_AT_ONCE }, maker));
      for (const end of ends) if (end.status === "rejected") throw end.reason;
      return { once: async () => void await disk.list(folder) };
    },
  },
];

async function replaceTemporary({ disk, folder }: MountView): Promise<void> {
  await writeNew(disk, `${folder}/temporary`, new Uint8Array(512));
}

/** Measures until the trial's time is over. @throws the abort signal's reason */
export async function measure(measurement: Measurement, context: CheckContext): Promise<Latency> {
  const { name, what, acceptableMs, whenSlow } = measurement;
  const times: number[] = [];
  try {
    const work = await measurement.prepare(context);
    try {
      while (context.hasRound(times.length, LEAST_SAMPLES) && times.length < MAX_SAMPLES) {
        if (times.length > 0) await work.between?.();
        const startMs = context.clock.monotonicMs();
        await work.once();
        times.push(context.clock.monotonicMs() - startMs);
      }
    } finally {
      await work.end?.();
    }
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    return failedLatency(measurement, times.length, error);
  }
  times.sort((a, b) => a - b);
  const p99Ms = percentile(times, 0.99);
  const isSlow = p99Ms > acceptableMs;
  return {
    name,
    what,
    samples: times.length,
    p50Ms: percentile(times, 0.5),
    p99Ms,
    maxMs: percentile(times, 1),
    verdict: isSlow ? "warn" : "pass",
    finding: isSlow ? whenSlow : "good",
  };
}

/** Returns the result for a failed measurement. */
export function failedLatency({ name, what }: Measurement, samples: number, error: DiskError): Latency {
  const none = { p50Ms: null, p99Ms: null, maxMs: null };
  return { name, what, samples, ...none, ...outcomeOf(error) };
}

/** Returns the nearest-rank percentile (`part` is 0 to 1), rounded to three decimals. */
export function percentile(sorted: readonly number[], part: number): number {
  const at = Math.max(0, Math.ceil(sorted.length * part) - 1);
  return Math.round(sorted[at] * 1000) / 1000;
}
