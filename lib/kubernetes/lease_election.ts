/**
 * Leader election with a Lease object (coordination.k8s.io/v1). The holder may act as the controller.
 *
 * Invariants:
 * - another holder's lease expires only after it has been unchanged for the duration *recorded in it*, measured on the
 *   local monotonic clock from the last observed change; its timestamps are informational and never compared;
 * - the holder gives up earlier, regardless of the API server: after {@link RENEW_FRACTION} of the duration, measured from
 *   the *start* of the last renewal on the monotonic clock;
 * - a jump of the wall clock ends no term, but the machine may have slept: see {@link LeaseElection.isCertain};
 * - a deleted lease is recreated by its holder; candidates that saw the lease wait one duration after it vanishes;
 * - no error ends the campaign;
 * - every update carries the resource version that was read, so only one candidate wins;
 * - `leaseTransitions` never decreases, even on release or deletion of the object, and respects `atLeast`.
 *
 * A holder that missed its deadline but is still named in the lease resumes. This counts as a new term, because {@link
 * LeaseElection.isHeld} was false in between.
 */
import * as z from "zod";
import { Backoff } from "../base/async/retry.ts";
import { type Clock, type Random, sleep } from "../base/clock.ts";
import { errorText } from "../base/observability/logger.ts";
import { apiVersionOf, type KubeApi, KubeError, type KubeObject, leases } from "./api.ts";
import { malformed, parseResponsePart } from "./responses.ts";

export interface LeaseElectionOptions {
  readonly api: KubeApi;
  readonly clock: Clock;
  readonly random: Random;
  /** The Lease's name. */
  readonly name: string;
  /** Unique to this process. */
  readonly identity: string;
  /** How long the lease lasts without renewal. Rounded up to whole seconds, the Lease's unit. */
  readonly durationMs: number;
  readonly labels?: Readonly<Record<string, string>>;
  /** Called when lease requests start failing, and again when the error changes. */
  onProblem(problem: string, error: unknown): void;
}

/** The fraction of the lease duration after which a holder that could not renew steps down. */
const RENEW_FRACTION = 2 / 3;
/** Attempts to acquire or renew per lease duration. */
const POLLS_PER_DURATION = 5;
/** The first pause after a failure. Later pauses grow to the usual interval. */
const MIN_PAUSE_MS = 100;
/** Losing a race is normal. More conflicts in a row than this are a problem. */
const USUAL_CONFLICTS = 3;

/** The Lease fields used here. */
const leaseSpec = z.looseObject({
  holderIdentity: z.string().optional(),
  leaseDurationSeconds: z.int32().nonnegative().optional(),
  leaseTransitions: z.int32().nonnegative().optional(),
}).default({});
type LeaseSpec = z.infer<typeof leaseSpec>;

interface Moment {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** One candidate in the election. */
export class LeaseElection {
  #renewedAt: Moment | null = null;
  /** The last observed version of the Lease (null if it was missing), and when it was first observed. */
  #seen: { readonly version: string | null; readonly sinceMs: number } | null = null;
  /** The duration in the last observed Lease; initially 0, so that a new cluster need not wait. */
  #recordedMs = 0;
  #transitions = 0;
  #floor = 0;
  #holder = "";
  #problem: string | null = "the lease has not been read yet";
  #running: Promise<void> | null = null;
  readonly #stopping = new AbortController();

  constructor(private readonly options: LeaseElectionOptions) {}

  /** Starts campaigning. */
  start(): void {
    this.#running ??= this.#run();
  }

  /** Stops campaigning and releases the lease if it is held. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
    if (!this.isHeld) return;
    this.#renewedAt = null;
    try {
      await this.#release();
    } catch (error) {
      if (!(error instanceof KubeError)) throw error;
    }
  }

  /** A qualified name that distinguishes this lease from others. */
  get name(): string {
    const { api, name } = this.options;
    return `kubernetes:${api.namespace}/${name}`;
  }

  /** Whether this process's term lasts. */
  get isHeld(): boolean {
    return this.#isRecent("monotonicMs");
  }

  /**
   * Whether the term also lasts by the wall clock. The monotonic clock stops while a machine sleeps, so after a jump
   * only the next renewal proves that nobody has taken over.
   */
  get isCertain(): boolean {
    return this.isHeld && this.#isRecent("wallMs");
  }

  /** Why this process cannot take part in the election; null if it can. */
  get problem(): string | null {
    return this.#problem;
  }

  /** The number of lease transitions, as last read or written. */
  get transitions(): number {
    return this.#transitions;
  }

  /** The last observed holder; empty if there is none. */
  get holder(): string {
    return this.#holder;
  }

  /** Sets a lower bound for `leaseTransitions`, effective from the next renewal. */
  atLeast(transitions: number): void {
    this.#floor = Math.max(this.#floor, transitions);
  }

  get #durationMs(): number {
    return Math.ceil(this.options.durationMs / 1000) * 1000;
  }

  #now(): Moment {
    const { clock } = this.options;
    return { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  }

  #isRecent(by: keyof Moment): boolean {
    return this.#renewedAt !== null && this.#now()[by] - this.#renewedAt[by] < this.#durationMs * RENEW_FRACTION;
  }

  async #run(): Promise<void> {
    const { clock, random } = this.options;
    const intervalMs = this.#durationMs / POLLS_PER_DURATION;
    const backoff = new Backoff({ minMs: MIN_PAUSE_MS, maxMs: intervalMs }, random);
    while (!this.#stopping.signal.aborted) {
      const startedAt = this.#now();
      let pauseMs = intervalMs * (0.8 + 0.4 * random.next());
      try {
        if (await this.#poll()) this.#renewedAt = startedAt;
        else this.#renewedAt = null;
        this.#problem = null;
        backoff.reset();
      } catch (error) {
        pauseMs = backoff.nextMs();
        const isRace = error instanceof KubeError && error.isConflict && backoff.failures <= USUAL_CONFLICTS;
        if (!isRace) this.#report(error);
      }
      await sleep(clock, pauseMs, this.#stopping.signal).catch(() => {});
    }
  }

  /** Tries to acquire or renew the lease. Resolves to whether this process now holds it. */
  async #poll(): Promise<boolean> {
    const { api, name, identity } = this.options;
    const found = await api.get(leases, name);
    if (found === null) {
      // What this process saw last may be stale, so it says nothing about who held the deleted lease.
      if (!this.#hasExpired(null) && !this.isCertain) return false;
      return this.#confirms(await api.create(leases, this.#object(null, {})));
    }
    const spec = parseResponsePart(leaseSpec, found.spec);
    this.#noteSpec(spec);
    const hasExpired = this.#hasExpired(found.metadata.resourceVersion ?? "");
    if (!hasExpired && this.#holder !== "" && this.#holder !== identity) return false;
    return this.#confirms(await api.replace(leases, this.#object(found, spec)));
  }

  /** Checks the response to a write. @throws {KubeError} unless it names this process */
  #confirms(written: KubeObject): true {
    const spec = parseResponsePart(leaseSpec, written.spec);
    if (spec.holderIdentity !== this.options.identity) throw malformed("the written lease names another holder");
    this.#noteSpec(spec);
    this.#seen = null;
    return true;
  }

  /** Records an observation. Returns whether it has been the same for the lease's duration. */
  #hasExpired(version: string | null): boolean {
    const nowMs = this.#now().monotonicMs;
    if (this.#seen?.version !== version) this.#seen = { version, sinceMs: nowMs };
    return nowMs - this.#seen.sinceMs >= this.#recordedMs;
  }

  #noteSpec({ leaseTransitions = 0, holderIdentity = "", leaseDurationSeconds = 0 }: LeaseSpec): void {
    this.#recordedMs = leaseDurationSeconds * 1000 || this.#durationMs;
    this.#transitions = leaseTransitions;
    this.#floor = Math.max(this.#floor, leaseTransitions);
    this.#holder = holderIdentity;
  }

  /** Builds the Lease with this process as its holder. */
  #object(found: KubeObject | null, before: LeaseSpec): KubeObject {
    const { name, identity, labels } = this.options;
    const now = microTime(this.options.clock.wallMs());
    const isOurs = before.holderIdentity === identity;
    const transitions = Math.max(this.#floor, (before.leaseTransitions ?? 0) + (isOurs || found === null ? 0 : 1));
    return {
      ...(found ?? { apiVersion: apiVersionOf(leases), kind: leases.kind }),
      metadata: found?.metadata ?? { name, labels },
      spec: {
        ...before,
        holderIdentity: identity,
        leaseDurationSeconds: this.#durationMs / 1000,
        leaseTransitions: transitions,
        acquireTime: isOurs ? before.acquireTime : now,
        renewTime: now,
      },
    };
  }

  /** Clears the holder. Keeps the duration and transition count, which other candidates need. */
  async #release(): Promise<void> {
    const { api, name, identity, clock } = this.options;
    const found = await api.get(leases, name);
    const spec = parseResponsePart(leaseSpec, found?.spec);
    if (found === null || spec.holderIdentity !== identity) return;
    const leaseTransitions = Math.max(this.#floor, spec.leaseTransitions ?? 0);
    const released = { ...spec, leaseTransitions, holderIdentity: "", renewTime: microTime(clock.wallMs()) };
    await api.replace(leases, { ...found, spec: released });
  }

  #report(error: unknown): void {
    const { name, api, onProblem } = this.options;
    const problem = `the lease ${name} in namespace ${api.namespace} cannot be accessed`;
    this.#problem = `${problem}: ${errorText(error)}`;
    onProblem(problem, error);
  }
}

/** Formats a Kubernetes MicroTime: RFC 3339 with six fractional digits. */
function microTime(wallMs: number): string {
  return new Date(wallMs).toISOString().replace("Z", "000Z");
}
