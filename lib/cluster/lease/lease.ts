/**
 * Leases as files on the volume. `DATA/__cluster/controller.lease` names the controller.
 * `DATA/__cluster/brokers/<node id>.json` shows that a broker is alive, and in which session.
 *
 * Invariants:
 * - An observer treats a lease as expired only when its content has not changed, on the observer's own clock, for the
 *   duration written in it. Timestamps from different machines are never compared.
 * - Each new holder has a higher epoch. It claims the epoch by an exclusive create of `<lease>.<epoch>` before it
 *   replaces the lease, so two candidates never win the same epoch. The holder's claim stays, and the lease is
 *   reread after a claim, so a slow candidate cannot claim a past epoch.
 * - The file is written only through the holder's fence, so no late renewal or release replaces a successor's lease.
 * - A candidate that finds a higher claim after writing its lease was passed over. Its lease starts as expired.
 * - `isValid` is false as soon as the last renewal is older than the duration, whatever the volume does.
 * - If only the wall clock shows expiry, the lease is *in doubt*: the clock was set, or the machine was suspended. It
 *   is invalid until the volume shows that no process has treated it as expired (see `lease_marks.ts`).
 * - A damaged file is rewritten by its holder. If that does not happen within the duration, it counts as expired.
 * - A lease may be revoked before it expires; see `revocation.ts`. Only `verify` is sure to notice that in time.
 * - A lease that fails an assertion is lost at once, and writes nothing more.
 * - Expiry is final. Others may have acted on it, so the holder has to acquire a new lease.
 *
 * A lease can be acquired without waiting if it was released or its holder is known to have died.
 */
import * as z from "zod";
import { type Clock, type Timer, until } from "../../base/clock.ts";
import { assert, AssertionError } from "../../base/errors.ts";
import { folderOf } from "../../volume/disk/atomic_replace.ts";
import { type Disk, DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { JsonFile } from "../../volume/disk/json_file.ts";
import { Fence, FencedError } from "../../volume/fence.ts";
import { LeaseMarks } from "./lease_marks.ts";
import { type Moment, momentOf, RevocationCheck } from "./revocation.ts";

/** Interval at which a waiting caller checks whether a doubt is resolved. */
const DOUBT_POLL_MS = 2;

const leaseSchema = z.looseObject({
  holder: z.string(),
  incarnation: z.string(),
  epoch: z.int().nonnegative(),
  durationMs: z.number().positive(),
  /** Incremented by each renewal, so that the content changes. */
  renewals: z.int().nonnegative(),
  /** Counts the changes of the holder's own keys, which can also travel by heartbeat. */
  revision: z.int().optional(),
  released: z.boolean(),
  /** The highest data format that the holder can read; 1 if absent. */
  formatVersion: z.int().optional(),
  /** The release of kaas that a broker runs; absent up to 0.8.0. */
  version: z.string().optional(),
  /** Identifies the holder's process, for operators and for {@link LeaseOptions.holderIsGone}. */
  process: z.looseObject({
    host: z.string(),
    bootMs: z.number(),
    address: z.string(),
    /** False if the process holds no lock, so that a free lock says nothing about it. */
    locked: z.boolean().optional(),
  }),
});

/** The file's content. Each kind of lease adds its own keys. */
export type LeaseRecord = z.infer<typeof leaseSchema>;

/** Validates the file's JSON. @throws {z.ZodError} */
export function parseLease(json: unknown): LeaseRecord {
  return leaseSchema.parse(json);
}

/** Returns the highest data format that the holder of a lease can read. */
export function formatOf({ formatVersion = 1 }: LeaseRecord): number {
  return formatVersion;
}

/** Another process holds the lease. */
export class LeaseHeldError extends Error {
  override readonly name = "LeaseHeldError";

  constructor(readonly lease: LeaseRecord, readonly path: string) {
    super(`${path} is held by ${lease.holder} on ${lease.process.host} (${lease.process.address})`);
  }
}

/**
 * Why a lease was lost: another process took it, its file was removed, it was not renewed in time, it was revoked, or
 * it failed an assertion.
 */
export type LeaseLoss =
  | { readonly kind: "taken"; readonly by: LeaseRecord }
  | { readonly kind: "removed" }
  | { readonly kind: "lapsed" }
  | { readonly kind: "revoked" }
  | { readonly kind: "broken"; readonly error: AssertionError };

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
  /** Returns the last epoch that other files show. Called if the lease is missing or damaged. @throws {DiskError} */
  recordedEpoch?(): Promise<number>;
  /** Called when a damaged file was replaced. */
  onRepaired?(path: string): void;
  /** Returns additional keys for the file. Called at each renewal. */
  extraFields?(): Readonly<Record<string, unknown>>;
  /** Returns whether the holder of an unreleased lease is known to have died (same machine, lock free). */
  holderIsGone(lease: LeaseRecord): boolean | Promise<boolean>;
  /**
   * Returns whether to take the lease from its holder without waiting for it to expire. That is safe only if the holder
   * makes all its changes through the lease's fence.
   */
  holderIsSuspect?(lease: LeaseRecord): boolean;
  /** An earlier look at the lease. If the lease is unchanged since, the wait for its expiry counts from then. */
  readonly observed?: ObservedLease | undefined;
  /**
   * Whether the lease is acquired only to fence its previous holder. It is then written as already released, so that no
   * observer sees a live holder.
   */
  readonly isTombstone?: boolean;
  /** Called when the lease is on the volume, before it counts as held. If this throws, the lease is released. */
  afterWrite?(): Promise<unknown>;
  /** Called once if the lease is lost. Not called on release. */
  onLost?(loss: LeaseLoss): void;
}

/** A lease, and when this process first saw its latest renewal, in monotonic ms. */
export interface ObservedLease {
  readonly lease: LeaseRecord;
  readonly sinceMs: number;
}

/** Reads a lease without competing for it. Returns undefined if the file is missing or damaged. @throws {DiskError} */
export async function observeLease(
  options: Pick<LeaseOptions, "disk" | "clock" | "path" | "observed">,
): Promise<ObservedLease | undefined> {
  const { value: lease } = await fileOf(options).read();
  return lease && { lease, sinceMs: unchangedSinceMs(options, lease) };
}

function unchangedSinceMs({ clock, observed }: Pick<LeaseOptions, "clock" | "observed">, now: LeaseRecord): number {
  const isSame = observed?.lease.incarnation === now.incarnation && observed.lease.renewals === now.renewals;
  return isSame ? observed.sinceMs : clock.monotonicMs();
}

/** A held lease, renewed in the background until `release`. */
export class HeldLease {
  #renewedMonotonicMs = 0;
  #renewedWallMs = 0;
  #lease: LeaseRecord;
  #timer: Timer | null = null;
  #expiry: Timer | null = null;
  #storedRevision: number;
  #renewing: Promise<void> | null = null;
  #verdict: Promise<boolean> | null = null;
  #ended = false;
  /** Whether the last renewal failed. The next one then comes sooner, since little time may be left. */
  #hasFailed = false;
  readonly #revocation: RevocationCheck;

  private constructor(
    private readonly options: LeaseOptions,
    /** Also guards the other files that only the holder may write. */
    readonly fence: Fence,
    lease: LeaseRecord,
    startedAt: Moment,
  ) {
    this.#lease = lease;
    this.#storedRevision = lease.revision ?? 0;
    const onRevoked = () => this.#lose({ kind: "revoked" });
    this.#revocation = new RevocationCheck({ clock: options.clock, fence, durationMs: options.durationMs, onRevoked });
    this.#markRenewed(startedAt);
  }

  /**
   * Acquires the lease. If it was not released, waits for it to expire.
   * @throws {LeaseHeldError} if its holder renews it, or another candidate wins
   * @throws {DiskError}
   * @throws what {@link LeaseOptions.afterWrite} throws
   */
  static async acquire(options: LeaseOptions): Promise<HeldLease> {
    try {
      return await HeldLease.#acquire(options);
    } catch (error) {
      const winner = error instanceof FencedError ? await readLease(options) : "missing";
      throw isRecord(winner) ? new LeaseHeldError(winner, options.path) : error;
    }
  }

  static async #acquire(options: LeaseOptions): Promise<HeldLease> {
    const { disk, path, clock } = options;
    const previous = await readLease(options);
    const epoch = isRecord(previous) ? await succeed(options, previous) : await succeedUnknown(options, previous);
    assert(!isRecord(previous) || epoch > previous.epoch, "a new holder of a lease needs a higher epoch");
    const marks = new LeaseMarks(disk, path);
    const verify = async () => await marks.highestEpoch() === epoch;
    const fence = await Fence.acquire(disk, folderOf(path), { role: leaseRole(path), epoch, verify });
    await marks.markDuration(epoch, options.durationMs);
    const startedAt = momentOf(clock);
    const lease: LeaseRecord = {
      ...options.extraFields?.(),
      holder: options.holder,
      incarnation: options.incarnation,
      epoch,
      durationMs: options.durationMs,
      renewals: 0,
      released: options.isTombstone === true,
      process: options.process,
    };
    await fileOf(options).write(fence, lease);
    if (previous === "damaged") options.onRepaired?.(path);
    await options.afterWrite?.().catch(async (error) => {
      await using _ = fence;
      await fileOf(options).write(fence, { ...lease, released: true }).catch(ignoreDiskError);
      throw error;
    });
    const ageMs = await marks.isChallenged(epoch) ? options.durationMs : 0;
    await marks.removeBelow(epoch);
    const held = new HeldLease(options, fence, lease, { ...startedAt, monotonicMs: startedAt.monotonicMs - ageMs });
    held.#scheduleRenewal();
    return held;
  }

  /** The epoch of this session; higher than any before on this volume. */
  get epoch(): number {
    return this.#lease.epoch;
  }

  /** The content that a write would have now. */
  get record(): LeaseRecord {
    return { ...this.#lease, ...this.options.extraFields?.() };
  }

  /** The content of the last write that has begun. */
  get written(): LeaseRecord {
    return this.#lease;
  }

  /** The revision of the last write that has succeeded. */
  get storedRevision(): number {
    return this.#storedRevision;
  }

  /** Returns the time since the start of the last successful renewal. */
  sinceRenewalMs(): number {
    return this.options.clock.monotonicMs() - this.#renewedMonotonicMs;
  }

  /** Returns whether this process may still acknowledge anything. Starts a renewal if the lease is in doubt. */
  isValid(): boolean {
    const status = this.#status();
    if (status === "in doubt" && !this.#hasFailed) void this.#startRenewal();
    return status === "valid";
  }

  /** Like {@link isValid}, but waits while the lease is in doubt, at most until it expires. */
  confirm(): boolean | Promise<boolean> {
    return this.isValid() || (this.#status() === "in doubt" && (this.#verdict ??= this.#resolveDoubt()));
  }

  /** Like {@link confirm}, and also makes sure that a successor would find what is durable now. May ask the volume. */
  verify(): boolean | Promise<boolean> {
    const isValid = this.confirm();
    return isValid === true ? this.#revocation.permits() : isValid && isValid.then((is) => is && this.verify());
  }

  async #resolveDoubt(): Promise<boolean> {
    const isDecided = () => this.isValid() || this.#status() !== "in doubt";
    await until(this.options.clock, isDecided, { intervalMs: DOUBT_POLL_MS });
    this.#verdict = null;
    return this.isValid();
  }

  #status(): "valid" | "in doubt" | "over" {
    const { clock, durationMs } = this.options;
    if (this.#ended || this.sinceRenewalMs() >= durationMs) return "over";
    const wallMs = clock.wallMs() - this.#renewedWallMs;
    // A clock that was set back could hide a suspension.
    return wallMs >= 0 && wallMs < durationMs ? "valid" : "in doubt";
  }

  /**
   * Renews now, to publish `extraFields`. Resolves when they are durable or the write has failed; the periodic
   * renewal then retries.
   */
  async renewNow(): Promise<void> {
    // A renewal in flight may already have read those fields, so wait for it and start another.
    await this.#renewing;
    if (this.#ended) return;
    await this.#startRenewal();
  }

  /** Releases the lease, so that the next process need not wait. @throws {DiskError} */
  async release(): Promise<void> {
    const wasHeld = !this.#ended;
    this.#ended = true;
    this.#revocation.stop();
    this.#timer?.cancel();
    this.#expiry?.cancel();
    await this.#renewing;
    await using _ = this.fence;
    if (!wasHeld) return;
    await this.#write({ ...this.record, released: true }).catch((error) => {
      if (!(error instanceof FencedError)) throw error;
    });
  }

  /** The interval counts from the start of the last renewal, as the lease does. So a slow renewal delays no other. */
  #scheduleRenewal(): void {
    if (this.#ended) return;
    const { clock, durationMs } = this.options;
    const delayMs = this.#hasFailed ? durationMs / 16 : Math.max(0, durationMs / 4 - this.sinceRenewalMs());
    this.#timer = clock.schedule(delayMs, () => void this.#startRenewal());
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
    const { clock, disk, path, incarnation } = this.options;
    if (this.#status() === "over") return this.#lose({ kind: "lapsed" });
    const startedAt = momentOf(clock);
    const marks = new LeaseMarks(disk, path);
    try {
      const found = await readLease(this.options);
      if (this.#ended) return;
      if (found === "missing") return this.#lose({ kind: "removed" });
      if (isRecord(found) && found.incarnation !== incarnation) return this.#lose({ kind: "taken", by: found });
      const isSure = isRecord(found) && this.#status() === "valid";
      // A renewal must not revive a lease that others have treated as expired.
      if (!isSure && await marks.isChallenged(this.epoch)) return this.#lose({ kind: "lapsed" });
      if (this.#status() === "over") return this.#lose({ kind: "lapsed" });
      assert(startedAt.monotonicMs >= this.#renewedMonotonicMs, "the renewals of a lease must be in order of time");
      await this.#write({ ...this.record, renewals: this.#lease.renewals + 1 });
      this.#storedRevision = this.#lease.revision ?? 0;
      if (found === "damaged") this.options.onRepaired?.(path);
      if (this.#status() === "in doubt" && await marks.isChallenged(this.epoch)) {
        return this.#lose({ kind: "lapsed" });
      }
      // A renewal that completes after expiry does not count.
      if (this.#status() !== "over") this.#markRenewed(startedAt);
      this.#hasFailed = false;
    } catch (error) {
      this.#hasFailed = true;
      if (error instanceof AssertionError) return this.#lose({ kind: "broken", error });
      if (!(error instanceof DiskError)) throw error;
      if (error instanceof FencedError) this.#lose({ kind: "revoked" });
    }
  }

  /** Replaces the file. Both compared records are this process's own, and were not read from the volume. */
  async #write(next: LeaseRecord): Promise<void> {
    const last = this.#lease;
    for (const key of ["holder", "incarnation", "epoch", "durationMs"] as const) {
      assert(next[key] === last[key], `the ${key} of a lease must not change`);
    }
    assert((next.revision ?? 0) >= (last.revision ?? 0), "the revision of a lease must not fall");
    // Others take a released lease without waiting.
    assert(next.released === (last.released || this.#ended), "a lease must be released exactly when it ends");
    this.#lease = next;
    await fileOf(this.options).write(this.fence, next);
  }

  #lose(loss: LeaseLoss): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#revocation.stop();
    this.options.onLost?.(loss);
  }

  /** Records a renewal as of the start of its write. An observer can only see the change later than that. */
  #markRenewed(at: Moment): void {
    this.#renewedMonotonicMs = at.monotonicMs;
    this.#renewedWallMs = at.wallMs;
    // A renewal that hangs must not keep the holder from learning of the expiry.
    const { clock, durationMs } = this.options;
    this.#expiry?.cancel();
    this.#expiry = clock.schedule(
      Math.max(0, durationMs - this.sinceRenewalMs()),
      () => this.#lose({ kind: "lapsed" }),
    );
  }
}

/** The content of a lease file, or why there is none. */
type Found = LeaseRecord | "missing" | "damaged";

function isRecord(found: Found): found is LeaseRecord {
  return typeof found === "object";
}

/** Returns the role of the fence that guards the lease at `path`. */
export function leaseRole(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1, path.lastIndexOf(".")).replace(/[^\w-]/g, "_");
}

function fileOf({ disk, path }: Pick<LeaseOptions, "disk" | "path">): JsonFile<LeaseRecord> {
  return new JsonFile(disk, path, parseLease);
}

async function readLease(options: LeaseOptions): Promise<Found> {
  const content = await fileOf(options).read();
  return content.kind === "present" ? content.value : content.kind;
}

/** Wins the epoch after that of `previous`. @throws {LeaseHeldError} */
async function succeed(options: LeaseOptions, previous: LeaseRecord): Promise<number> {
  const isOver = previous.released || await options.holderIsGone(previous) || await waitUntilExpired(options, previous);
  const epoch = await claimEpoch(options, previous.epoch + 1);
  const now = await readLease(options);
  if (now === "missing") return epoch;
  if (now === "damaged") return await succeedUnknown(options, now);
  // A slow read during the wait may have missed a timely renewal. It is visible now.
  const renewed = !isOver && !now.released && now.renewals !== previous.renewals;
  // A candidate whose claim was passed over may have written its lease after all.
  const isTaken = now.epoch >= epoch || (now.epoch > previous.epoch && !now.released);
  if (isTaken || renewed) throw new LeaseHeldError(now, options.path);
  return epoch;
}

/** Waits out any unknown holder, then wins an epoch above all on the volume. @throws {LeaseHeldError} */
async function succeedUnknown(options: LeaseOptions, found: "missing" | "damaged"): Promise<number> {
  const marks = new LeaseMarks(options.disk, options.path);
  const claimed = await marks.highestEpoch();
  if (found === "damaged" || claimed > 0) {
    await waitForHolder(options, 0, await marks.durationMs(options.durationMs));
  }
  const epoch = await claimEpoch(options, Math.max(claimed, await options.recordedEpoch?.() ?? 0) + 1);
  const now = await readLease(options);
  if (isRecord(now)) throw new LeaseHeldError(now, options.path);
  return epoch;
}

/**
 * Waits until `seen` has been unchanged for its duration. Resolves to true if it is released earlier, or its holder is suspect.
 * @throws {LeaseHeldError} if it is renewed
 */
async function waitUntilExpired(options: LeaseOptions, seen: LeaseRecord): Promise<boolean> {
  const timeoutMs = unchangedSinceMs(options, seen) + seen.durationMs - options.clock.monotonicMs();
  return await until(options.clock, async () => {
    if (options.holderIsSuspect?.(seen)) return true;
    const now = await readLease(options);
    if (!isRecord(now)) return false;
    if (now.released && now.epoch === seen.epoch) return true;
    if (now.epoch !== seen.epoch || now.renewals !== seen.renewals) throw new LeaseHeldError(now, options.path);
    return false;
  }, { intervalMs: Math.min(250, seen.durationMs / 8), timeoutMs });
}

/**
 * Claims the lowest free epoch from `first` on by an exclusive create. If another candidate has claimed an epoch, it
 * gets one lease duration to write the lease. After that it counts as dead and the epoch is skipped.
 * @throws {LeaseHeldError} if the other candidate wrote the lease
 */
async function claimEpoch(options: LeaseOptions, first: number): Promise<number> {
  const marks = new LeaseMarks(options.disk, options.path);
  let epoch = Math.max(first, options.epochFloor?.() ?? 0);
  while (!await marks.claim(epoch)) {
    // Failed attempts, as on a full volume, leave many claims. One wait covers them all.
    const highest = await marks.highestEpoch();
    await waitForHolder(options, epoch, options.durationMs);
    epoch = Math.max(epoch, highest) + 1;
  }
  return epoch;
}

/** Waits for `durationMs`. @throws {LeaseHeldError} if a lease of at least `epoch` appears */
async function waitForHolder(options: LeaseOptions, epoch: number, durationMs: number): Promise<void> {
  await until(options.clock, async () => {
    const now = await readLease(options);
    if (isRecord(now) && now.epoch >= epoch) throw new LeaseHeldError(now, options.path);
    return false;
  }, { intervalMs: durationMs / 16, timeoutMs: durationMs });
}
