/**
 * The controller: the holder of `DATA/__cluster/controller.lease` assigns partitions to brokers.
 *
 * A candidate waits for the lease. The holder runs the rounds of a {@link Term}, until it loses the lease or is stopped.
 */

import { atNextTick, sleep } from "../../base/clock.ts";
import { AssertionError } from "../../base/errors.ts";
import { errorText } from "../../base/observability/logger.ts";
import { DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { DamagedFileError, type FileReplacer } from "../../volume/disk/json_file.ts";
import { FencedError } from "../../volume/fence.ts";
import { entryPath } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import { UnknownFormatError } from "../../volume/state/format_version.ts";
import {
  HeldLease,
  LeaseHeldError,
  type LeaseLoss,
  type LeaseOptions,
  type LeaseRecord,
  type ObservedLease,
  observeLease,
} from "../lease/lease.ts";
import { LEASE_POLL_MS, type LeaseWatch } from "../lease/lease_watch.ts";
import { AssignmentFile } from "../membership/assignment_file.ts";
import type { BrokerRecord } from "../membership/broker_record.ts";
import { Heartbeats } from "../membership/heartbeats.ts";
import type { PlanInput } from "./assignment_plan.ts";
import { FailureDetector } from "./failure_detector.ts";
import { Planner } from "./planner.ts";
import type { PlanningReader } from "./planning_inputs.ts";
import { type AssignmentHolder, Term } from "./term.ts";
import { type TopicSource, TopicTracker } from "./topic_tracker.ts";

/** The process in which a controller runs: a broker, or a dedicated controller. */
export interface ControllerHost extends AssignmentHolder {
  /** Returns whether a preferred candidate exists. If so, this one steps down and does not campaign. */
  shouldYield(): boolean;
  /** Returns false while another controller is known to work, so that its lease need not be watched. */
  shouldCampaign(): boolean;
  /** Called when this candidate has become the controller, with its epoch. */
  onElected(epoch: number): void;
}

export interface ControllerOptions extends Platform {
  /** `DATA/__cluster`. */
  readonly folder: string;
  readonly file: AssignmentFile;
  readonly lease: Omit<LeaseOptions, "disk" | "clock" | "path" | "onLost" | "incarnation">;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly heartbeats: Heartbeats;
  readonly topics: TopicSource;
  readonly coordinators: PlanInput["coordinators"];
  readonly reader: PlanningReader;
  /** See `PlannerOptions`. */
  readonly rebalanceIntervalMs?: number | null;
  readonly host: ControllerHost;
}

/** The pause after a round that the volume has failed. */
const RETRY_MS = 100;
/** The pause before stepping down after an unexpected error, which each successor may meet too. */
const STEP_DOWN_MS = 1000;

/** Campaigns for the controller lease, and maintains the assignment while it holds it. */
export class Controller {
  #lease: HeldLease | null = null;
  #observed: ObservedLease | undefined;
  #stopped = false;
  #violation: string | null = null;
  /** Since when no round has succeeded, in monotonic ms, and the last error. It outlasts a term that the error ends. */
  #behind: { readonly sinceMs: number; error?: unknown } | null = null;
  #running: Promise<void> | null = null;
  #woken = Promise.withResolvers<void>();
  readonly #topics: TopicTracker;
  readonly #planner: Planner;
  readonly #failures: FailureDetector;

  constructor(private readonly options: ControllerOptions) {
    const { clock, brokers, heartbeats, reader, coordinators, rebalanceIntervalMs } = options;
    this.#topics = new TopicTracker(options.topics);
    this.#planner = new Planner({ clock, reader, coordinators, rebalanceIntervalMs, topics: this.#topics });
    this.#failures = new FailureDetector(clock, brokers, heartbeats);
    heartbeats.recordListeners.add(() => this.wake());
  }

  /** Whether this candidate holds the lease. */
  get isActive(): boolean {
    return this.#lease?.isValid() === true;
  }

  /** The last assertion that has failed, and ended a term; null if none has. */
  get violation(): string | null {
    return this.#violation;
  }

  /** Why this controller has been unable to update the assignment for a session timeout; null if it has not. */
  get problem(): string | null {
    const { clock, lease } = this.options;
    if (this.#behind === null || this.#stopped) return null;
    const { sinceMs, error = "the volume or the machine is unresponsive" } = this.#behind;
    const behindMs = clock.monotonicMs() - sinceMs;
    if (behindMs < lease.durationMs) return null;
    return `cannot update the assignment for ${Math.round(behindMs / 1000)} s: ${
      errorText(error, { forPeople: true })
    }`;
  }

  /** Guards the files in `DATA/__cluster` that only the controller writes. @throws {FencedError} between terms */
  get fence(): FileReplacer {
    if (this.#lease === null) throw new FencedError(this.options.folder);
    return this.#lease.fence;
  }

  /** Starts campaigning. */
  start(): void {
    this.#running ??= this.#campaign();
  }

  /** Wakes the control loop, because something may have changed. */
  wake(): void {
    this.#woken.resolve();
  }

  /** Records that this process changed a topic on the volume. */
  topicChanged(name: string): void {
    this.#topics.changed([name]);
    this.wake();
  }

  /** Steps down and stops campaigning. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.wake();
    await this.#running;
  }

  async #campaign(): Promise<void> {
    const { clock, host, heartbeats } = this.options;
    const pauseMs = this.options.lease.durationMs / 16;
    while (!this.#stopped) {
      if (host.shouldYield() || !host.shouldCampaign()) {
        this.#behind = null;
        this.#woken = Promise.withResolvers();
        // The preferred controller sends no heartbeats, and may be dead. Start observing the controller lease now, so
        // that the wait for its expiry overlaps with the wait for that controller's presence lease.
        if (host.shouldCampaign()) {
          this.#observed = await observeLease(this.#leaseFile).catch(ignoreDiskError) ?? undefined;
        }
        await this.#sleepUntilWoken(Math.min(pauseMs, LEASE_POLL_MS));
        continue;
      }
      const lease = await this.#acquire();
      if (lease === "held") {
        this.#behind = null;
        // The holder has just renewed. If that was its last renewal, a pause here would delay the failover.
        continue;
      }
      if (lease !== null) {
        this.#lease = lease;
        host.onElected(lease.epoch);
        try {
          await this.#runTerm(lease);
        } finally {
          this.#lease = null;
          await lease.release().catch((error) => this.#report("cannot release the controller lease", error));
          heartbeats.announceResignation();
        }
      }
      if (!this.#stopped) await sleep(clock, pauseMs);
    }
  }

  get #leaseFile() {
    const { disk, clock, folder } = this.options;
    return { disk, clock, path: entryPath(folder, "controller.lease"), observed: this.#observed };
  }

  async #acquire(): Promise<HeldLease | "held" | null> {
    const incarnation = this.options.random.uuid();
    const holderIsSuspect = ({ holder }: LeaseRecord) =>
      this.options.brokers.observations().some(({ record, alive }) =>
        alive && record.holder === holder && this.#failures.evidenceAgainst(record)
      );
    const onLost = (loss: LeaseLoss) => {
      if (loss.kind === "broken") this.#noteViolation(loss.error);
    };
    try {
      return await HeldLease.acquire({
        ...this.options.lease,
        ...this.#leaseFile,
        incarnation,
        holderIsSuspect,
        onLost,
      });
    } catch (error) {
      if (error instanceof LeaseHeldError) return "held";
      // The process exits when it fails to start its next session.
      if (error instanceof UnknownFormatError) this.#stopped = true;
      else this.#report("cannot take part in the controller election", error);
      return null;
    }
  }

  async #runTerm(lease: HeldLease): Promise<void> {
    const { disk, clock, logger, file, brokers, heartbeats, host } = this.options;
    const term = new Term({
      disk,
      clock,
      logger,
      lease,
      file,
      brokers,
      heartbeats,
      host,
      failures: this.#failures,
      topics: this.#topics,
      planner: this.#planner,
    });
    while (await lease.confirm() && !this.#stopped && !host.shouldYield()) {
      this.#woken = Promise.withResolvers();
      const behind = this.#behind ??= { sinceMs: clock.monotonicMs() };
      try {
        await term.round();
        this.#behind = null;
        await this.#sleepUntilWoken(term.pollIntervalMs());
      } catch (error) {
        behind.error = error;
        this.#report("controller cannot update the assignment; retrying", error);
        if (error instanceof FencedError) return;
        // Step down after an unexpected error: the next term starts from the state on the volume.
        if (!isVolumeError(error)) return await sleep(clock, STEP_DOWN_MS);
        await sleep(clock, RETRY_MS);
      }
    }
  }

  async #sleepUntilWoken(ms: number): Promise<void> {
    const woken = this.#woken.promise;
    const timer = atNextTick(this.options.clock, ms, () => this.#woken.resolve());
    await woken;
    timer.cancel();
  }

  #report(problem: string, error: unknown): void {
    // Never rethrow: nothing would restart the campaign, and each successor might hit the same error.
    if (isVolumeError(error)) this.options.logger.error(problem, { error: errorText(error) });
    else if (error instanceof AssertionError) this.#noteViolation(error);
    else reportError(error);
  }

  #noteViolation(error: AssertionError): void {
    this.#violation = error.message;
    this.options.logger.error("controller steps down: an invariant is violated", { error: errorText(error) });
  }
}

function isVolumeError(error: unknown): boolean {
  return error instanceof DiskError || error instanceof DamagedFileError;
}
