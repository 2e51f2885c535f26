/**
 * Leases as files on the volume. `DATA/__cluster/controller.lease` names the controller.
 * `DATA/__cluster/brokers/<node id>.json` shows that a broker is alive, and in which session.
 *
 * Invariants:
 * - An observer treats a lease as expired only when its content has not changed, on the observer's own clock, for the
 *   duration written in it. Timestamps from different machines are never compared.
 * - Each new holder has a higher epoch. It claims the epoch by an exclusive create of `<lease>.<epoch>` before it
 *   replaces the lease, so two candidates never win the same epoch. The holder's claim file stays, and the lease is
 *   reread after a claim, so a slow candidate cannot claim a past epoch.
 * - `isValid` is false as soon as the last renewal is older than the duration, whatever the volume does. It uses the
 *   larger of monotonic and wall time, since one of them pauses or jumps while a machine is suspended.
 * - Expiry is final. Others may have acted on it, so the holder has to acquire a new lease.
 *
 * A lease can be acquired without waiting if it was released or its holder is known to have died.
 */
import * as z from "zod";
import { type Clock, sleep, type Timer } from "../clock.ts";
import { DamagedFileError, readJson, replaceJson } from "../disk/atomic_replace.ts";
import { type Disk, DiskError } from "../disk/disk.ts";

const leaseSchema = z.looseObject({
  holder: z.string(),
  incarnation: z.string(),
  epoch: z.int().nonnegative(),
  durationMs: z.number().positive(),
  /** Incremented by each renewal, so that the content changes. */
  renewals: z.int().nonnegative(),
  released: z.boolean(),
  /** Identifies the holder's process, for operators and for {@link LeaseOptions.holderIsGone}. */
  process: z.looseObject({ host: z.string(), bootMs: z.number(), address: z.string() }),
});

/** The file's content. Each kind of lease adds its own keys. */
export type LeaseRecord = z.infer<typeof leaseSchema>;

/** Validates the file's JSON. @throws {z.ZodError} */
export function parseLease(json: unknown): LeaseRecord {
  return leaseSchema.parse(json);
}

/** Another process holds the lease. */
export class LeaseHeldError extends Error {
  override readonly name = "LeaseHeldError";

  constructor(readonly lease: LeaseRecord, readonly path: string) {
    super(`${path} is held by ${lease.holder} on ${lease.process.host} (${lease.process.address})`);
  }
}

/** Why a lease was lost: another process took it, its file was removed, or it was not renewed in time. */
export type LeaseLoss =
  | { readonly kind: "taken"; readonly by: LeaseRecord }
  | { readonly kind: "removed" }
  | { readonly kind: "lapsed" };

export interface LeaseOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The file. */
  readonly path: string;
  readonly holder: string;
  /** Unique to this session. */
  readonly incarnation: string;
  readonly process: LeaseRecord["process"];
  readonly durationMs: number;
  /** Returns a lower bound for the new epoch, regardless of the epoch on the volume. */
  epochFloor?(): number;
  /** Returns additional keys for the file. Called at each renewal. */
  facts?(): Readonly<Record<string, unknown>>;
  /** Returns whether the holder of an unreleased lease is known to have died (same machine, lock free). */
  holderIsGone(lease: LeaseRecord): boolean | Promise<boolean>;
  /** Called once if the lease is lost. Not called on release. */
  onLost?(loss: LeaseLoss): void;
}

/** A held lease, renewed in the background until `release`. */
export class HeldLease {
  #renewedMonotonicMs = 0;
  #renewedWallMs = 0;
  #lease: LeaseRecord;
  #timer: Timer | null = null;
  #renewing: Promise<void> | null = null;
  #ended = false;
  /** Whether the last renewal failed. The next one then comes sooner, since little time may be left. */
  #hasFailed = false;

  private constructor(private readonly options: LeaseOptions, lease: LeaseRecord, startedAt: Moment) {
    this.#lease = lease;
    this.#markRenewed(startedAt);
  }

  /**
   * Acquires the lease. If it was not released, waits for it to expire.
   * @throws {LeaseHeldError} if its holder renews it, or another candidate wins
   * @throws {DiskError}
   */
  static async acquire(options: LeaseOptions): Promise<HeldLease> {
    const { disk, path, clock } = options;
    const previous = await readLease(options);
    const isOver = previous === null || previous.released || await options.holderIsGone(previous);
    if (!isOver) await waitUntilExpired(options, previous);
    const epoch = await claimEpoch(options, Math.max((previous?.epoch ?? 0) + 1, options.epochFloor?.() ?? 0));
    const now = await readLease(options);
    // A slow read during the wait may have missed a timely renewal. It is visible now.
    const renewed = !isOver && now !== null && !now.released && now.renewals !== previous.renewals;
    if (now !== null && (now.epoch >= epoch || renewed)) throw new LeaseHeldError(now, path);
    const startedAt = momentOf(clock);
    const lease: LeaseRecord = {
      ...options.facts?.(),
      holder: options.holder,
      incarnation: options.incarnation,
      epoch,
      durationMs: options.durationMs,
      renewals: 0,
      released: false,
      process: options.process,
    };
    await replaceJson(disk, path, lease);
    await removeClaimsBelow(disk, path, epoch);
    const held = new HeldLease(options, lease, startedAt);
    held.#scheduleRenewal();
    return held;
  }

  /** The epoch of this session; higher than any before on this volume. */
  get epoch(): number {
    return this.#lease.epoch;
  }

  /** Returns the time since the start of the last successful renewal. */
  sinceRenewalMs(): number {
    return this.options.clock.monotonicMs() - this.#renewedMonotonicMs;
  }

  /** Returns whether this process may still acknowledge anything. */
  isValid(): boolean {
    const { clock, durationMs } = this.options;
    const elapsedMs = Math.max(
      clock.monotonicMs() - this.#renewedMonotonicMs,
      clock.wallMs() - this.#renewedWallMs,
    );
    return !this.#ended && elapsedMs < durationMs;
  }

  /**
   * Renews now, to publish the current `facts`. Resolves when they are durable or the write has failed; the periodic
   * renewal then retries.
   */
  async renewNow(): Promise<void> {
    // A renewal in flight may already have read the facts, so wait for it and start another.
    await this.#renewing;
    if (this.#ended) return;
    await this.#startRenewal();
  }

  /** Releases the lease, so that the next process need not wait. @throws {DiskError} */
  async release(): Promise<void> {
    const wasHeld = !this.#ended;
    this.#ended = true;
    this.#timer?.cancel();
    await this.#renewing;
    if (!wasHeld) return;
    const found = await readLease(this.options);
    if (found?.incarnation !== this.options.incarnation) return;
    await replaceJson(this.options.disk, this.options.path, {
      ...this.#lease,
      ...this.options.facts?.(),
      released: true,
    });
  }

  #scheduleRenewal(): void {
    if (this.#ended) return;
    const delayMs = this.options.durationMs / (this.#hasFailed ? 16 : 4);
    this.#timer = this.options.clock.schedule(delayMs, () => void this.#startRenewal());
  }

  /** Starts a renewal unless one is in flight. */
  #startRenewal(): Promise<void> {
    this.#timer?.cancel();
    this.#renewing ??= this.#renew().finally(() => {
      this.#renewing = null;
      this.#scheduleRenewal();
    });
    return this.#renewing;
  }

  /** Renews once. A failure is retried by the timer; meanwhile `isValid` expires on its own. */
  async #renew(): Promise<void> {
    const { clock, disk, path, incarnation, facts } = this.options;
    if (!this.isValid()) return this.#lose({ kind: "lapsed" });
    const startedAt = momentOf(clock);
    try {
      const found = await readLease(this.options);
      if (this.#ended) return;
      if (found === null) return this.#lose({ kind: "removed" });
      if (found.incarnation !== incarnation) return this.#lose({ kind: "taken", by: found });
      if (!this.isValid()) return this.#lose({ kind: "lapsed" });
      const renewals = this.#lease.renewals + 1;
      this.#lease = { ...this.#lease, ...facts?.(), renewals };
      await replaceJson(disk, path, this.#lease);
      // A renewal that completes after expiry does not count.
      if (this.isValid()) this.#markRenewed(startedAt);
      this.#hasFailed = false;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#hasFailed = true;
    }
  }

  #lose(loss: LeaseLoss): void {
    if (this.#ended) return;
    this.#ended = true;
    this.options.onLost?.(loss);
  }

  /** Records a renewal as of the start of its write. An observer can only see the change later than that. */
  #markRenewed(at: Moment): void {
    this.#renewedMonotonicMs = at.monotonicMs;
    this.#renewedWallMs = at.wallMs;
  }
}

interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

function momentOf(clock: Clock): Moment {
  return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
}

/** Reads the lease; null if there is none. A damaged file counts as an I/O error, since its holder is unknown. */
async function readLease({ disk, path }: LeaseOptions): Promise<LeaseRecord | null> {
  try {
    return await readJson(disk, path, parseLease);
  } catch (error) {
    if (!(error instanceof DamagedFileError)) throw error;
    throw new DiskError("io", "read lease", path, { cause: error });
  }
}

/** Waits until `seen` has been unchanged for its duration, or is released. @throws {LeaseHeldError} if it is renewed */
async function waitUntilExpired(options: LeaseOptions, seen: LeaseRecord): Promise<void> {
  const { clock } = options;
  const start = momentOf(clock);
  while (clock.monotonicMs() - start.monotonicMs < seen.durationMs) {
    await sleep(clock, Math.min(250, seen.durationMs / 8));
    const now = await readLease(options);
    if (now === null) continue;
    if (now.released && now.epoch === seen.epoch) return;
    if (now.epoch !== seen.epoch || now.renewals !== seen.renewals) throw new LeaseHeldError(now, options.path);
  }
}

/**
 * Claims the lowest free epoch from `first` on by an exclusive create. If another candidate has claimed an epoch, it
 * gets one lease duration to write the lease. After that it counts as dead and the epoch is skipped.
 * @throws {LeaseHeldError} if the other candidate wrote the lease
 */
async function claimEpoch(options: LeaseOptions, first: number): Promise<number> {
  for (let epoch = first;; epoch++) {
    try {
      await (await options.disk.open(`${options.path}.${epoch}`, "create")).close();
      return epoch;
    } catch (error) {
      if (!(error instanceof DiskError) || error.kind !== "exists") throw error;
    }
    const start = options.clock.monotonicMs();
    while (options.clock.monotonicMs() - start < options.durationMs) {
      await sleep(options.clock, options.durationMs / 16);
      const now = await readLease(options);
      if (now !== null && now.epoch >= epoch) throw new LeaseHeldError(now, options.path);
    }
  }
}

async function removeClaimsBelow(disk: Disk, path: string, epoch: number): Promise<void> {
  const slash = path.lastIndexOf("/");
  const prefix = `${path.slice(slash + 1)}.`;
  for (const { name } of await disk.list(path.slice(0, slash))) {
    const claimed = name.startsWith(prefix) ? name.slice(prefix.length) : "";
    if (/^\d+$/.test(claimed) && Number(claimed) < epoch) await disk.remove(`${path}.${claimed}`);
  }
}
