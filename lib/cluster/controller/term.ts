/**
 * One term of a controller, from its election until it steps down. Each round observes the brokers and the assignment,
 * refreshes the topics, plans, and publishes the result. Invariants:
 * - The assignment is written only while the lease is valid, and only after reading the one on the volume. So planning
 *   continues from the file that a failed write or a predecessor left.
 * - If brokers or topics cannot be read, the assignment stays as it is.
 *
 * The assignment is written through the lease's fence. A paused predecessor's late write could otherwise make a plan
 * give out a leader epoch twice.
 */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/observability/logger.ts";
import { type Disk, DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { FileWatch } from "../../volume/state/file_watch.ts";
import { HeldLease } from "../lease/lease.ts";
import { LEASE_POLL_MS, type LeaseWatch } from "../lease/lease_watch.ts";
import { type Assignment, isNewerAssignment } from "../membership/assignment.ts";
import { AssignmentFile } from "../membership/assignment_file.ts";
import { type BrokerRecord, nodeIdOf } from "../membership/broker_record.ts";
import { Heartbeats } from "../membership/heartbeats.ts";
import { indexOf, movesOf } from "../membership/partition_index.ts";
import { brokerIdOf } from "../membership/worker_ids.ts";
import { FailureDetector } from "./failure_detector.ts";
import type { ObservedBroker, Planner } from "./planner.ts";
import type { TopicTracker } from "./topic_tracker.ts";

/** Poll interval for broker leases. */
const POLL_INTERVAL_MS = 100;
/** Poll interval while partitions are moving. */
const MOVING_POLL_INTERVAL_MS = 5;
/** Interval between reloads of all topics, to catch unreported changes. */
const REFRESH_INTERVAL_MS = 30_000;
/** Lengthens that interval when there are many topics, so that an idle controller does little I/O. */
const REFRESH_MS_PER_TOPIC = 200;
/** Delay of that reload when the live sessions change: a broker may have died mid-change, but failover comes first. */
const EARLY_REFRESH_MS = 1000;
/** Interval between checks that the assignment on the volume is intact. */
const VERIFY_INTERVAL_MS = 1000;

/** The other users of the assignment in the controller's process. */
export interface AssignmentHolder {
  /** Returns the last assignment that this process has seen. */
  remembered(): Assignment | null;
  /** Called after an assignment was written. */
  onAssigned(assignment: Assignment): void;
}

export interface TermOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly lease: HeldLease;
  readonly file: AssignmentFile;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly heartbeats: Heartbeats;
  readonly failures: FailureDetector;
  readonly topics: TopicTracker;
  readonly planner: Planner;
  readonly host: AssignmentHolder;
}

/** What a term knows of the assignment on the volume. */
type StoredAssignment =
  | { readonly kind: "unread" }
  /** A write has failed, so either version may be on the volume. */
  | { readonly kind: "in doubt" }
  /** `assignment` is null if the cluster has none yet. */
  | { readonly kind: "known"; readonly assignment: Assignment | null };

export class Term {
  #stored: StoredAssignment = { kind: "unread" };
  /** When the assignment is next verified, and all topics are next reloaded, in monotonic ms. */
  #verifyAtMs = 0;
  #refreshAtMs: number;
  /** A fingerprint of the live sessions. */
  #sessions = "";
  readonly #watch: FileWatch;

  constructor(private readonly options: TermOptions) {
    const { disk, clock, file, lease, topics } = options;
    this.#watch = new FileWatch(disk, clock, file.paths);
    this.#refreshAtMs = clock.monotonicMs() + REFRESH_INTERVAL_MS;
    topics.beginTerm(lease.epoch);
  }

  /** @throws {DiskError} @throws {DamagedFileError} */
  async round(): Promise<void> {
    await this.#observeBrokers();
    const current = await this.#observeAssignment();
    await this.#refreshTopics(current);
    const next = await this.#plan(current);
    await this.#publish(current, next);
  }

  /** Polls fast for a quick failover, unless there is only one broker: its workers die together. */
  pollIntervalMs(): number {
    if (this.options.planner.inputs.sawMoves) return MOVING_POLL_INTERVAL_MS;
    const { brokers } = this.options;
    const live = new Set(brokers.observations().flatMap(({ record, alive }) => alive ? brokerIdOf(record.nodeId) : []));
    return brokers.pollIntervalMs(live.size === 1 ? LEASE_POLL_MS : POLL_INTERVAL_MS);
  }

  async #observeBrokers(): Promise<void> {
    const { clock, brokers, heartbeats } = this.options;
    // A term must not begin with what was read before the election.
    await (this.#stored.kind === "known" ? heartbeats : brokers).observe();
    await this.#revokeDead();
    const sessions = this.#brokers().map(({ record, alive }) => alive ? record.epoch : "").join();
    if (sessions === this.#sessions) return;
    this.#sessions = sessions;
    this.#refreshAtMs = Math.min(this.#refreshAtMs, clock.monotonicMs() + EARLY_REFRESH_MS);
  }

  /** Resolves to the current assignment. Reads it and the operator requests from the volume if that is due. */
  async #observeAssignment(): Promise<Assignment | null> {
    const { clock, topics, planner } = this.options;
    const stored = this.#stored;
    if (stored.kind === "known" && clock.monotonicMs() < this.#verifyAtMs) return stored.assignment;
    const known = stored.kind === "known" ? stored.assignment : null;
    const assignment = known === null ? await this.#read() : await this.#verify(known);
    if (stored.kind === "unread") planner.inherit(assignment);
    this.#stored = { kind: "known", assignment };
    this.#verifyAtMs = clock.monotonicMs() + VERIFY_INTERVAL_MS;
    topics.restoreCounters(assignment);
    topics.compareWith(assignment);
    // If this fails, the next rounds plan with the requests that were last known.
    await planner.inputs.refresh();
    return assignment;
  }

  async #refreshTopics(current: Assignment | null): Promise<void> {
    const { clock, topics, planner } = this.options;
    if (clock.monotonicMs() >= this.#refreshAtMs) topics.wantFullRefresh();
    topics.collectChanges(this.#brokers().map(({ record }) => record));
    const isFull = topics.wantsFullRefresh;
    if (await topics.refresh()) planner.topicsChanged();
    if (!isFull) return;
    // A full reload can miss a topic that is being created or deleted.
    topics.compareWith(current);
    await topics.refresh();
    const intervalMs = Math.max(REFRESH_INTERVAL_MS, REFRESH_MS_PER_TOPIC * (current?.topics?.length ?? 0));
    this.#refreshAtMs = clock.monotonicMs() + intervalMs;
  }

  async #plan(current: Assignment | null): Promise<Assignment | null> {
    const { brokers, planner, lease } = this.options;
    // A broker that is missing from the plan would lose its partitions, although it may be alive.
    if (!brokers.isComplete) return null;
    return await planner.plan(current, this.#brokers(), { name: lease.written.holder, epoch: lease.epoch });
  }

  /** Writes the planned assignment, if there is one, and announces the latest version to the brokers. */
  async #publish(current: Assignment | null, next: Assignment | null): Promise<void> {
    const { logger, lease, heartbeats, planner } = this.options;
    let latest = current;
    if (next !== null && lease.isValid()) {
      this.#stored = { kind: "in doubt" };
      latest = await this.#write(next);
      this.#stored = { kind: "known", assignment: latest };
      if (current !== null) logChanges(logger, current, next);
    }
    heartbeats.announceAssignment(latest?.assignmentVersion ?? 0);
    planner.inputs.observe(latest);
  }

  /**
   * Revokes the sessions of brokers that seem dead. A later plan moves their partitions, once the wait after the
   * revocation is over.
   * @throws {DiskError}
   */
  async #revokeDead(): Promise<void> {
    const { logger, lease, brokers, failures } = this.options;
    for (const { record, alive } of this.#brokers()) {
      const evidence = alive && failures.evidenceAgainst(record);
      // Verify the lease first: a controller that has been replaced must not revoke sessions.
      if (!evidence || !await lease.verify()) continue;
      if (!await brokers.revoke(record)) continue;
      logger.warn("revoked the session of a broker that seems dead", { broker: record.nodeId, evidence });
    }
  }

  /** Reads the assignment without knowing what the file should have. */
  async #read(): Promise<Assignment | null> {
    const { value: found } = await this.options.file.read();
    const remembered = this.options.host.remembered();
    // If `assignment-delta.json` is lost, `assignment.json` looks valid but is stale. So compare with memory.
    if (!found || (remembered && isNewerAssignment(remembered, found))) return this.#remembered();
    // After a failed write, the file may have a version that is neither durable nor delivered.
    return found.controllerEpoch === this.options.lease.epoch ? await this.#write(found) : found;
  }

  /** Returns the assignment on the volume. Rewrites ours if the file was lost, or replaced by an earlier one. */
  async #verify(known: Assignment): Promise<Assignment> {
    let verified = known;
    await this.#watch.ifChanged(async () => {
      const { value: found } = await this.options.file.read();
      if (found === undefined || isNewerAssignment(known, found)) {
        verified = await this.#write({ ...known, assignmentVersion: known.assignmentVersion + 1 });
      } else if (isNewerAssignment(found, known)) verified = found;
    });
    // Another program that has read the file may hold an NFS delegation, which would block our writes if its machine
    // died. Opening the file for writing recalls that delegation now.
    for (const path of this.options.file.paths) {
      await this.options.disk.open(path, "write", { isProbe: true }).then((file) => file.close(), ignoreDiskError);
    }
    return verified;
  }

  /** Replaces the assignment durably, and returns it. @throws {DiskError} */
  async #write(assignment: Assignment): Promise<Assignment> {
    await this.options.file.write(this.options.lease.fence, assignment);
    this.options.host.onAssigned(assignment);
    return assignment;
  }

  /**
   * Returns the assignment that a new controller starts from if the file is lost. Without a copy in memory the leaders
   * are unknown, so it can start from scratch only if no live broker uses the old assignment.
   */
  #remembered(): Assignment | null {
    const remembered = this.options.host.remembered();
    if (remembered !== null) return { ...remembered, assignmentVersion: remembered.assignmentVersion + 1 };
    const acting = this.#brokers().find(({ record, alive }) => alive && record.assignmentVersion > 0);
    if (acting === undefined) return null;
    const { path } = this.options.file;
    const problem =
      `${path} is lost while broker ${acting.record.holder} uses it; stop that broker or restore the file`;
    throw new DiskError("io", problem, path);
  }

  /** Returns the brokers sorted by node id, so that planning is deterministic. */
  #brokers(): ObservedBroker[] {
    const { brokers, heartbeats } = this.options;
    return brokers.observations()
      .map(({ record, alive }) => ({ record, alive, isRefused: heartbeats.wasRefusedBy(record.nodeId) }))
      .sort((a, b) => a.record.nodeId - b.record.nodeId);
  }
}

/** Logs why partitions move, and where they are afterwards. */
function logChanges(logger: Logger, previous: Assignment, next: Assignment): void {
  for (const { id, health, unreachable } of next.brokers) {
    const before = previous.brokers.find((broker) => broker.id === id);
    const fields = { broker: nodeIdOf(id), partitions: indexOf(previous.partitions).countOf(id) };
    if (health === "dead") {
      if (fields.partitions > 0) logger.info("reassigned the partitions of a broker that is down", fields);
    } else if (unreachable && !before?.unreachable) logger.warn("draining a broker that cannot be reached", fields);
    else if (health === "alive" && before?.unreachable) {
      logger.info("broker is reachable again, and will be assigned partitions", fields);
    }
  }
  if (movesOf(previous).length === 0 || movesOf(next).length > 0) return;
  const index = indexOf(next.partitions);
  const led = index.leaders().sort().map((id) => `${nodeIdOf(id)}=${index.countOf(id)}`).join();
  if (led !== "") logger.info("partitions moved", { led });
}
