/**
 * Tracks which processes of a cluster are alive, by watching their leases in one folder of the volume.
 *
 * Invariants:
 * - A holder is alive until its lease stays unchanged for its duration on the observer's clock, is released, or its
 *   process is known to have died.
 * - Unobserved time does not count: after a gap in polling, every lease gets its full duration again.
 * - A file that cannot be read or parsed changes nothing.
 */
import type { Clock } from "../clock.ts";
import { DamagedFileError, JsonFile } from "../disk/atomic_replace.ts";
import { type Disk, DiskError } from "../disk/disk.ts";
import { listIfExists } from "../disk/list_if_exists.ts";
import type { LeaseRecord } from "./lease.ts";

/** Interval at which a process that is not the active controller polls the leases of the others. */
export const LEASE_POLL_MS = 250;

/** A lease as last read. */
export interface Sighting<Record> {
  readonly record: Record;
  readonly alive: boolean;
}

export interface LeaseWatchOptions<Record> {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Holds one lease in each of its `.json` files. */
  readonly folder: string;
  parse(json: unknown): Record;
  /** Returns whether the holder of an unreleased lease is known to have died. Called when a renewal is overdue. */
  isGone?(record: Record): Promise<boolean>;
}

interface Seen<Record> {
  record: Record;
  changedAtMs: number;
  gone: boolean;
}

/** One observer's view of the leases in a folder. */
export class LeaseWatch<Record extends LeaseRecord> {
  readonly #seen = new Map<string, Seen<Record>>();
  readonly #files = new Map<string, JsonFile<Record>>();
  #observedAtMs = -Infinity;
  #looks = 0;

  constructor(private readonly options: LeaseWatchOptions<Record>) {}

  /** Reads all leases. @throws {DiskError} if they cannot be listed; the view is then unchanged */
  async observe(): Promise<void> {
    const { disk, clock, folder } = this.options;
    const names = (await listIfExists(disk, folder)).map(({ name }) => name)
      .filter((name) => !name.startsWith(".") && name.endsWith(".json"));
    const records = await Promise.all(names.map((name) => this.#read(name)));
    const nowMs = clock.monotonicMs();
    const isFresh = this.#observedAtMs === -Infinity;
    const gapMs = nowMs - this.#observedAtMs;
    for (const [at, name] of names.entries()) {
      const record = records[at];
      if (record === null) continue;
      const seen = this.#seen.get(name);
      if (seen === undefined) {
        this.#seen.set(name, { record, changedAtMs: nowMs, gone: false });
        continue;
      }
      const changed = seen.record.epoch !== record.epoch || seen.record.renewals !== record.renewals ||
        seen.record.incarnation !== record.incarnation;
      if (changed || (!isFresh && gapMs > record.durationMs / 2)) seen.changedAtMs = nowMs;
      if (changed) seen.gone = false;
      seen.record = record;
      const isOverdue = nowMs - seen.changedAtMs > record.durationMs / 2;
      if (isOverdue && !seen.gone && !record.released) seen.gone = await this.options.isGone?.(record) ?? false;
    }
    this.#observedAtMs = nowMs;
    this.#looks++;
  }

  /** Number of completed polls. The result of {@link sightings} changes only when this does. */
  get looks(): number {
    return this.#looks;
  }

  /** Returns all leases ever seen, as of the last {@link observe}. */
  sightings(): Sighting<Record>[] {
    return Array.from(this.#seen.values(), (seen) => ({ record: seen.record, alive: this.#isAlive(seen) }));
  }

  #isAlive({ record, changedAtMs, gone }: Seen<Record>): boolean {
    return !record.released && !gone && this.#observedAtMs - changedAtMs < record.durationMs;
  }

  async #read(name: string): Promise<Record | null> {
    const { disk, folder, parse } = this.options;
    let file = this.#files.get(name);
    if (file === undefined) this.#files.set(name, file = new JsonFile(disk, `${folder}/${name}`, parse));
    try {
      return await file.read();
    } catch (error) {
      if (error instanceof DamagedFileError || error instanceof DiskError) return null;
      throw error;
    }
  }
}
