/**
 * Tracks which processes of a cluster are alive, by watching their leases in one folder of the volume.
 *
 * Invariants:
 * - A holder is alive until its lease stays unchanged for its duration on the observer's clock, is released, its
 *   process is known to have died, or the wait after its revocation is over.
 * - Unobserved time does not count: after a gap in polling, every lease gets its full duration again.
 * - An expiry is marked on the volume before it counts (see `lease_marks.ts`).
 * - A released lease is not read again until a successor has claimed an epoch, which the listing shows.
 * - A missing or damaged file counts as unchanged. A lease does not expire while reading it fails.
 */
import type { Clock } from "../../base/clock.ts";
import { type Disk, ignoreDiskError } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { Fence } from "../../volume/fence.ts";
import { type LeaseRecord, leaseRole } from "./lease.ts";
import { highestClaims, LeaseMarks } from "./lease_marks.ts";
import { revocationWaitMs } from "./revocation.ts";

/** Interval at which a process that hears no controller polls the leases of the others. */
export const LEASE_POLL_MS = 250;

/** A lease as last read. */
export interface Observation<Record> {
  readonly record: Record;
  readonly alive: boolean;
}

export interface LeaseWatchOptions<Record> {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly folder: string;
  /** The names of the leases in `folder`. Default: all `.json` files. */
  readonly names?: RegExp;
  /** The least duration assumed for a lease that could never be read. */
  readonly durationMs: number;
  parse(json: unknown): Record;
  /** Returns whether the holder of an unreleased lease is known to have died. Called when a renewal is overdue. */
  isGone?(record: Record): Promise<boolean>;
}

interface Seen<Record> {
  readonly path: string;
  readonly file: JsonFile<Record>;
  /** Null if the file has never been readable. */
  record: Record | null;
  /** The latest record that came by heartbeat. */
  heard?: Record | undefined;
  changedAtMs: number;
  /** Whether the lease has expired, or its process is known to have died. */
  gone: boolean;
}

/** One observer's view of the leases in a folder. */
export class LeaseWatch<Record extends LeaseRecord> {
  readonly #seen = new Map<string, Seen<Record>>();
  /** The last session of each holder that this observer has revoked, and when that ends, in monotonic ms. */
  readonly #revoked = new Map<string, { readonly epoch: number; readonly endMs: number }>();
  #observedAtMs = -Infinity;
  #currentAsOfMs = -Infinity;
  #version = 0;

  constructor(private readonly options: LeaseWatchOptions<Record>) {}

  /**
   * Returns `wantedMs`, capped at an eighth of the shortest lease duration. A gap in polling restarts the wait for each
   * lease's expiry, so with too long an interval a short lease would never expire.
   */
  pollIntervalMs(wantedMs = LEASE_POLL_MS): number {
    const held = this.observations().flatMap(({ record, alive }) => alive ? record : []);
    return Math.min(wantedMs, ...[this.options, ...held].map(({ durationMs }) => durationMs / 8));
  }

  /** Reads the leases that may have changed. @throws {DiskError} if they cannot be listed; the view is then unchanged */
  async observe(): Promise<void> {
    const { disk, clock, folder, parse, names = /^[^.].*\.json$/ } = this.options;
    const beganMs = clock.monotonicMs();
    const entries = await listIfExists(disk, folder);
    const claims = highestClaims(entries);
    const isFinal = (name: string) => {
      const record = this.#seen.get(`${folder}/${name}`)?.record;
      return record?.released === true && record.epoch === claims.get(name);
    };
    const listed = entries.filter(({ name }) => names.test(name) && !isFinal(name));
    const before = new Map(Array.from(this.#seen, ([path, { record }]) => [path, record]));
    const records = new Map(
      await Promise.all(listed.map(async ({ name }) => {
        const path = `${folder}/${name}`;
        const file = this.#seen.get(path)?.file ?? new JsonFile(disk, path, parse);
        return [path, { file, record: (await file.read().catch(ignoreDiskError))?.value ?? null }] as const;
      })),
    );
    const nowMs = clock.monotonicMs();
    const gapMs = nowMs - this.#observedAtMs;
    this.#observedAtMs = nowMs;
    this.#currentAsOfMs = Math.max(this.#currentAsOfMs, beganMs);
    for (const [path, { file, record }] of records) {
      const seen = this.#seen.get(path);
      // A poll that overlapped this one may have seen a later state, such as a new session after a released one.
      if (record && seen?.record && seen.record !== before.get(path) && isEarlier(record, seen.record)) continue;
      // Ignore an earlier lease, as from a cache or a backup: the current holder may still be alive.
      if (record && seen?.record && mayBeHeld(seen) && record.epoch < seen.record.epoch) continue;
      if (seen === undefined || (record !== null && isRenewal(record, seen.record))) {
        this.#seen.set(path, { path, file, record, heard: seen?.heard, changedAtMs: nowMs, gone: false });
      } else seen.record = record ?? seen.record;
    }
    for (const seen of this.#seen.values()) {
      if (seen.record && nowMs >= this.#revokedEndMs(seen.record)) seen.gone = true;
      if (!mayBeHeld(seen)) continue;
      const durationMs = seen.record?.durationMs ??
        await new LeaseMarks(disk, seen.path).durationMs(this.options.durationMs);
      if (gapMs > durationMs / 2) seen.changedAtMs = Math.max(seen.changedAtMs, nowMs);
      const silentMs = nowMs - seen.changedAtMs;
      // Opening a lock file blocks a thread while the volume hangs, so the lease must just have been read.
      const record = records.get(seen.path)?.record;
      if (silentMs > durationMs / 3 && record && await this.options.isGone?.(record)) {
        seen.gone = true;
      } else if (silentMs >= durationMs) await this.#expire(seen).catch(ignoreDiskError);
    }
    this.#version++;
  }

  /** Takes note of a record from its holder. That renews nothing, and only the volume can show a new session. */
  hear(record: Record): "known" | "changed" | "new session" {
    const seen = this.#seenOf(record.holder);
    if (seen === undefined || seen.record!.epoch < record.epoch) return "new session";
    if (!isRevisionOf(record, latestOf(seen)!)) return "known";
    seen.heard = record;
    this.#version++;
    return "changed";
  }

  /** Revokes a session, which a later {@link observe} finds ended. Resolves to false if it was revoked before. @throws {DiskError} */
  async revoke(record: Record): Promise<boolean> {
    const { disk, clock, folder } = this.options;
    const { holder, epoch, durationMs } = record;
    if (this.#revokedEndMs(record) < Infinity) return false;
    await Fence.revokeUpTo(disk, folder, leaseRole(this.#seenOf(holder)!.path), epoch);
    this.#revoked.set(holder, { epoch, endMs: clock.monotonicMs() + revocationWaitMs(durationMs) });
    return true;
  }

  #revokedEndMs({ holder, epoch }: Record): number {
    const revoked = this.#revoked.get(holder);
    return revoked?.epoch === epoch ? revoked.endMs : Infinity;
  }

  /** Returns when this observer first saw the latest renewal of a known holder, in monotonic ms. */
  renewedAtMs(holder: string): number {
    return this.#seenOf(holder)!.changedAtMs;
  }

  /** When the last poll that has read the leases began, in monotonic ms. A later renewal may be unknown here. */
  get currentAsOfMs(): number {
    return this.#currentAsOfMs;
  }

  /** Adopts another observer's finding that a session has expired. */
  markExpired(holder: string, epoch: number): void {
    const seen = this.#seenOf(holder);
    if (seen?.record?.epoch !== epoch || seen.gone) return;
    seen.gone = true;
    this.#version++;
  }

  #seenOf(holder: string): Seen<Record> | undefined {
    return this.#seen.values().find(({ record }) => record?.holder === holder);
  }

  /** Changes whenever the result of {@link observations} may. */
  get version(): number {
    return this.#version;
  }

  /** False while a lease that could never be read may have a live holder, who is missing from {@link observations}. */
  get isComplete(): boolean {
    return [...this.#seen.values()].every((seen) => seen.record !== null || !mayBeHeld(seen));
  }

  /** Returns all leases ever read. */
  observations(): Observation<Record>[] {
    return [...this.#seen.values()].flatMap((seen) =>
      seen.record === null ? [] : { record: latestOf(seen)!, alive: mayBeHeld(seen) }
    );
  }

  /** Returns the records of the live holders, or all records while there is none. */
  latestRecords(): Record[] {
    const all = this.observations();
    const live = all.filter(({ alive }) => alive);
    return (live.length > 0 ? live : all).map(({ record }) => record);
  }

  async #expire(seen: Seen<Record>): Promise<void> {
    const marks = new LeaseMarks(this.options.disk, seen.path);
    await marks.markExpired(seen.record?.epoch ?? await marks.highestEpoch());
    const now = (await seen.file.read()).value ?? null;
    if (now === null || now.epoch < (seen.record?.epoch ?? 0) || !isRenewal(now, seen.record)) seen.gone = true;
  }
}

function latestOf<Record extends LeaseRecord>({ record, heard }: Seen<Record>): Record | null {
  return record && heard && isRevisionOf(heard, record) ? heard : record;
}

function isRevisionOf(later: LeaseRecord, earlier: LeaseRecord): boolean {
  return later.incarnation === earlier.incarnation && !earlier.released &&
    (later.released || (later.revision ?? 0) > (earlier.revision ?? 0));
}

function mayBeHeld(seen: Seen<LeaseRecord>): boolean {
  return !seen.gone && latestOf(seen)?.released !== true;
}

function isEarlier(one: LeaseRecord, other: LeaseRecord): boolean {
  if (one.epoch !== other.epoch) return one.epoch < other.epoch;
  if (one.renewals !== other.renewals) return one.renewals < other.renewals;
  return other.released && !one.released;
}

function isRenewal(now: LeaseRecord, before: LeaseRecord | null): boolean {
  return now.epoch !== before?.epoch || now.renewals !== before.renewals || now.incarnation !== before.incarnation;
}
