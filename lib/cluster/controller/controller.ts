/**
 * The controller: the holder of `DATA/__cluster/controller.lease` assigns partitions to brokers.
 *
 * A candidate waits for the lease. The holder reads brokers and topics, plans, and writes the assignment, until it
 * loses the lease or is stopped. Invariants:
 * - The assignment is written only while the lease is valid, and only after reading the one on the volume. So planning
 *   continues from the file that a failed write or a predecessor left.
 * - If brokers or topics cannot be read, the assignment stays as it is.
 *
 * The assignment is written through the lease's fence. A paused predecessor's late write could otherwise make a plan
 * give out a leader epoch twice.
 */

import { mapLimited } from "../../base/async/map_limited.ts";
import { atNextTick, type Clock, sleep } from "../../base/clock.ts";
import { partitionKey } from "../../base/topic_partition.ts";
import { type Disk, DiskError, ignoreDiskError } from "../../volume/disk/disk.ts";
import { DamagedFileError, type FileReplacer } from "../../volume/disk/json_file.ts";
import { FencedError } from "../../volume/fence.ts";
import { FileWatch } from "../../volume/state/file_watch.ts";
import { UnknownFormatError } from "../../volume/state/format_version.ts";
import {
  HeldLease,
  LeaseHeldError,
  type LeaseOptions,
  type LeaseRecord,
  type ObservedLease,
  observeLease,
} from "../lease/lease.ts";
import { LEASE_POLL_MS, type LeaseWatch } from "../lease/lease_watch.ts";
import { type Assignment, isNewerAssignment } from "../membership/assignment.ts";
import { AssignmentFile } from "../membership/assignment_file.ts";
import type { PartitionLoads } from "../membership/broker_load.ts";
import { brokerName, type BrokerRecord, isOfOtherTopic, nodeIdOf } from "../membership/broker_record.ts";
import { Heartbeats } from "../membership/heartbeats.ts";
import { indexOf } from "../membership/partition_index.ts";
import { PartitionMap } from "../membership/partition_map.ts";
import { brokerIdOf, byBroker, retiredWorkers } from "../membership/worker_ids.ts";
import { planAssignment, type PlannedTopic } from "./assignment_plan.ts";
import { type Evidence, FailureDetector } from "./failure_detector.ts";
import { PlanSchedule } from "./plan_schedule.ts";
import { type OperatorRequests, PlanningInputs } from "./planning_inputs.ts";
import { UnreachableBrokers } from "./unreachable_brokers.ts";

/** The topics on the volume. */
export interface TopicSource {
  /** Reloads the named topics, or all, from the volume. @throws {DiskError} */
  refresh(names: readonly string[] | "all"): Promise<void>;
  /** Returns whether this process created the topic, and it is unchanged since. Any `reporter` must be this process. */
  isOwnCreation?(name: string, reporter?: number): boolean;
  /** Returns the topics as of the last refresh. */
  all(): Iterable<Omit<PlannedTopic, "revision">>;
  /** Returns whether a topic could not be reloaded, or its deletion may still fail. */
  isInDoubt?(name: string): boolean;
  /** Returns a hash of the partition count and settings of a topic. */
  digestOf?(name: string): number;
}

export interface ControllerOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** `DATA/__cluster`. */
  readonly folder: string;
  /** The assignment file, if this process shares it. */
  readonly file?: AssignmentFile | undefined;
  readonly lease: Omit<LeaseOptions, "disk" | "clock" | "path" | "onLost" | "incarnation">;
  /** Returns a unique id for each session. */
  newIncarnation(): string;
  readonly brokers: LeaseWatch<BrokerRecord>;
  /** Without heartbeats, the controller reads all leases in every round. */
  readonly heartbeats?: Heartbeats;
  readonly topics: TopicSource;
  readonly coordinators: readonly { readonly name: string; readonly partitionCount: number }[];
  /** Returns the first leader epoch of the cluster's generation. Default: 0. @throws {DiskError} */
  firstLeaderEpoch?(): Promise<number>;
  /** Returns the highest epoch in the segment names of a partition or shard; -1 for none. @throws {DiskError} */
  epochOnDisk(topic: string, partition: number): Promise<number>;
  /** Reads the operator requests. @throws {DiskError} */
  operatorRequests?(): Promise<OperatorRequests>;
  /** Reads the partition loads. @throws {DiskError} */
  loads?(): Promise<PartitionLoads>;
  /** Returns the last assignment that this process has seen. */
  remembered?(): Assignment | null;
  /** Returns whether a preferred candidate exists. If so, this one steps down and does not campaign. */
  shouldYield?(): boolean;
  /** Returns false while another controller is known to work, so that its lease need not be watched. */
  shouldCampaign?(): boolean;
  /** Called when this candidate has become the controller, with its epoch. */
  onElected?(epoch: number): void;
  /** Called when a broker's session has been revoked. */
  onRevoked?(nodeId: number, evidence: Evidence): void;
  /** Called after an assignment was written. */
  onAssigned?(assignment: Assignment): void;
  /** Called when a plan has replaced an assignment. */
  onChanged?(previous: Assignment, next: Assignment): void;
  onProblem(problem: string, error: unknown): void;
}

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
/** Concurrent moves for balancing in a small cluster. A drain there moves one partition at a time. */
const BALANCING_MOVES = 8;
const SMALL_CLUSTER_PARTITIONS = 64;
/** One more move may run for every this many further partitions. */
const PARTITIONS_PER_MOVE = 8;
/** More moves would finish a drain sooner, but records would wait longer: closed partitions queue for the volume. */
const MAX_MOVES = 16;
const LISTED_AT_ONCE = 64;

/** Campaigns for the controller lease, and maintains the assignment while it holds it. */
export class Controller {
  #lease: HeldLease | null = null;
  #observed: ObservedLease | undefined;
  #stopped = false;
  #running: Promise<void> | null = null;
  #woken = Promise.withResolvers<void>();
  #refreshWanted: Set<string> | "all" | null = null;
  /** How often each topic was changed. */
  #revisions = new Map<string, number>();
  /** How many changes of each broker are in the revisions. */
  readonly #changes = new Map<string, number>();
  readonly #epochs = new Map<string, number>();
  #firstLeaderEpoch: number | undefined;
  readonly #inputs: PlanningInputs;
  readonly #unreachable: UnreachableBrokers;
  readonly #failures: FailureDetector | undefined;
  readonly #schedule = new PlanSchedule();
  readonly #file: AssignmentFile;
  readonly #watch: FileWatch;

  constructor(private readonly options: ControllerOptions) {
    this.#file = options.file ?? new AssignmentFile(options.disk, options.folder);
    this.#watch = new FileWatch(options.disk, options.clock, this.#file.paths);
    this.#inputs = new PlanningInputs(options);
    this.#unreachable = new UnreachableBrokers(options.clock);
    this.#failures = options.heartbeats && new FailureDetector(options.clock, options.brokers, options.heartbeats);
    if (options.heartbeats) options.heartbeats.onRecord = () => this.wake();
  }

  /** Whether this candidate holds the lease. */
  get isActive(): boolean {
    return this.#lease?.isValid() === true;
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
    this.#changed([name]);
    this.wake();
  }

  /** Steps down and stops campaigning. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.wake();
    await this.#running;
  }

  async #campaign(): Promise<void> {
    const { clock, shouldYield, shouldCampaign, heartbeats } = this.options;
    const pauseMs = this.options.lease.durationMs / 16;
    while (!this.#stopped) {
      if (shouldYield?.() === true || shouldCampaign?.() === false) {
        this.#woken = Promise.withResolvers();
        // The preferred controller sends no heartbeats, and may be dead. Start observing the controller lease now, so
        // that the wait for its expiry overlaps with the wait for that controller's presence lease.
        if (shouldCampaign?.()) {
          this.#observed = await observeLease(this.#leaseFile).catch(ignoreDiskError) ?? undefined;
        }
        await this.#sleepUntilWoken(Math.min(pauseMs, LEASE_POLL_MS));
        continue;
      }
      const lease = await this.#acquire();
      // The holder has just renewed. If that was its last renewal, a pause here would delay the failover.
      if (lease === "held") continue;
      if (lease !== null) {
        this.#lease = lease;
        this.options.onElected?.(lease.epoch);
        try {
          await this.#runTerm(lease);
        } finally {
          this.#lease = null;
          await lease.release().catch((error) => this.#report("cannot release the controller lease", error));
          heartbeats?.announceResignation();
        }
      }
      if (!this.#stopped) await sleep(clock, pauseMs);
    }
  }

  get #leaseFile() {
    const { disk, clock, folder } = this.options;
    return { disk, clock, path: `${folder}/controller.lease`, observed: this.#observed };
  }

  async #acquire(): Promise<HeldLease | "held" | null> {
    const incarnation = this.options.newIncarnation();
    const holderIsSuspect = ({ holder }: LeaseRecord) =>
      this.#brokers().some(({ record, alive }) =>
        alive && record.holder === holder && this.#failures?.evidenceAgainst(record)
      );
    try {
      return await HeldLease.acquire({ ...this.options.lease, ...this.#leaseFile, incarnation, holderIsSuspect });
    } catch (error) {
      if (error instanceof LeaseHeldError) return "held";
      // The process exits when it fails to start its next session.
      if (error instanceof UnknownFormatError) this.#stopped = true;
      else this.#report("cannot take part in the controller election", error);
      return null;
    }
  }

  async #runTerm(lease: HeldLease): Promise<void> {
    const { clock, brokers, heartbeats } = this.options;
    this.#refreshWanted = null;
    this.#schedule.reset();
    this.#epochs.clear();
    let current: Assignment | null | undefined;
    let refreshAtMs = clock.monotonicMs() + REFRESH_INTERVAL_MS;
    let sessions = "";
    let verifiedAtMs = -Infinity;
    while (await lease.confirm() && !this.#stopped && this.options.shouldYield?.() !== true) {
      this.#woken = Promise.withResolvers();
      try {
        // A term must not begin with what was read before the election.
        await (current === undefined ? brokers : heartbeats ?? brokers).observe();
        await this.#revokeDead(lease);
        const live = this.#brokers().map(({ record, alive }) => alive ? record.epoch : "").join();
        if (live !== sessions) refreshAtMs = Math.min(refreshAtMs, clock.monotonicMs() + EARLY_REFRESH_MS);
        sessions = live;
        if (clock.monotonicMs() >= refreshAtMs) this.#refreshWanted = "all";
        if (current === undefined || clock.monotonicMs() - verifiedAtMs >= VERIFY_INTERVAL_MS) {
          const verified = await this.#verified(current, lease);
          if (verifiedAtMs === -Infinity) {
            this.#inputs.inherit(verified);
            this.#unreachable.inherit(verified);
          }
          current = verified;
          verifiedAtMs = clock.monotonicMs();
          this.#restoreCounters(current);
          this.#wantRefresh(this.#mismatched(current));
          // If this fails, the next rounds plan with the requests that were last known.
          await this.#inputs.refresh();
        }
        this.#collectChanges();
        const refreshesAll = this.#refreshWanted === "all";
        await this.#refreshTopics();
        if (refreshesAll) {
          // A full reload can miss a topic that is being created or deleted.
          this.#wantRefresh(this.#mismatched(current));
          await this.#refreshTopics();
          const intervalMs = Math.max(REFRESH_INTERVAL_MS, REFRESH_MS_PER_TOPIC * (current?.topics?.length ?? 0));
          refreshAtMs = clock.monotonicMs() + intervalMs;
        }
        // A broker that is missing from the plan would lose its partitions, although it may be alive.
        const next = brokers.isComplete ? await this.#plan(current, lease) : null;
        if (next !== null && lease.isValid()) {
          const previous = current;
          // If the write fails, either version may be on the volume.
          current = undefined;
          current = await this.#write(next, lease);
          if (previous !== null) this.options.onChanged?.(previous, next);
        }
        heartbeats?.announceAssignment(current?.assignmentVersion ?? 0);
      } catch (error) {
        this.#report("controller cannot update the assignment; retrying", error);
        if (error instanceof FencedError) return;
        // Step down after an unexpected error: the next term starts from the state on the volume.
        if (!isVolumeError(error)) return await sleep(clock, VERIFY_INTERVAL_MS);
        await sleep(clock, POLL_INTERVAL_MS);
        continue;
      }
      this.#inputs.observe(current ?? null);
      await this.#sleepUntilWoken(this.#pollIntervalMs());
    }
  }

  /**
   * Revokes the sessions of brokers that seem dead. A later plan moves their partitions, once the wait after the
   * revocation is over.
   * @throws {DiskError}
   */
  async #revokeDead(lease: HeldLease): Promise<void> {
    for (const { record, alive } of this.#brokers()) {
      const evidence = alive && this.#failures?.evidenceAgainst(record);
      // Verify the lease first: a controller that has been replaced must not revoke sessions.
      if (!evidence || !await lease.verify()) continue;
      if (await this.options.brokers.revoke(record)) this.options.onRevoked?.(record.nodeId, evidence);
    }
  }

  /** Polls fast for a quick failover, unless there is only one broker: its workers die together. */
  #pollIntervalMs(): number {
    if (this.#inputs.sawMoves) return MOVING_POLL_INTERVAL_MS;
    const { brokers } = this.options;
    const live = new Set(brokers.observations().flatMap(({ record, alive }) => alive ? brokerIdOf(record.nodeId) : []));
    return brokers.pollIntervalMs(live.size === 1 ? LEASE_POLL_MS : POLL_INTERVAL_MS);
  }

  /** Returns the assignment on the volume. Rewrites ours if the file was lost, or replaced by an earlier one. */
  async #verified(known: Assignment | null | undefined, lease: HeldLease): Promise<Assignment | null> {
    if (!known) {
      const { value: found } = await this.#file.read();
      const remembered = this.options.remembered?.();
      // If `assignment-delta.json` is lost, `assignment.json` looks valid but is stale. So compare with memory.
      if (!found || (remembered && isNewerAssignment(remembered, found))) return this.#remembered();
      // After a failed write, the file may have a version that is neither durable nor delivered.
      return found.controllerEpoch === lease.epoch ? await this.#write(found, lease) : found;
    }
    let verified = known;
    await this.#watch.ifChanged(async () => {
      const { value: found } = await this.#file.read();
      if (found === undefined || isNewerAssignment(known, found)) {
        verified = await this.#write({ ...known, assignmentVersion: known.assignmentVersion + 1 }, lease);
      } else if (isNewerAssignment(found, known)) verified = found;
    });
    // Another program that has read the file may hold an NFS delegation, which would block our writes if its machine
    // died. Opening the file for writing recalls that delegation now.
    for (const path of this.#file.paths) {
      await this.options.disk.open(path, "write").then((file) => file.close(), ignoreDiskError);
    }
    return verified;
  }

  /** Replaces the assignment durably, and returns it. @throws {DiskError} */
  async #write(assignment: Assignment, lease: HeldLease): Promise<Assignment> {
    await this.#file.write(lease.fence, assignment);
    this.options.onAssigned?.(assignment);
    return assignment;
  }

  /**
   * Returns the assignment that a new controller starts from if the file is lost. Without a copy in memory the leaders
   * are unknown, so it can start from scratch only if no live broker uses the old assignment.
   */
  #remembered(): Assignment | null {
    const remembered = this.options.remembered?.() ?? null;
    if (remembered !== null) return { ...remembered, assignmentVersion: remembered.assignmentVersion + 1 };
    const acting = this.#brokers().find(({ record, alive }) => alive && record.assignmentVersion > 0);
    if (acting === undefined) return null;
    const problem =
      `${this.#file.path} is lost while broker ${acting.record.holder} uses it; stop that broker or restore the file`;
    throw new DiskError("io", problem, this.#file.path);
  }

  async #plan(previous: Assignment | null, lease: HeldLease): Promise<Assignment | null> {
    const { coordinators, clock } = this.options;
    const retired = retiredWorkers(this.#brokers().map(({ record }) => record));
    // The workers of a broker drain together, so that none passes partitions to another.
    const draining = byBroker(this.#brokers().flatMap(({ record, alive }) => alive && record.draining ? record : []));
    const isLeaving = ({ nodeId }: BrokerRecord) => draining.has(brokerIdOf(nodeId)) || this.#inputs.isDrained(nodeId);
    this.#unreachable.observe(
      this.#brokers().flatMap(({ record, alive }) => alive && !isLeaving(record) ? record : []),
    );
    const hasReleases = this.#brokers().some(({ record }) => record.given.length > 0);
    const assigned = new Map(hasReleases ? previous?.topics?.map((topic) => [topic.name, topic]) : []);
    const registered = this.#brokers().map(({ record, alive }) => ({
      id: brokerName(record.nodeId),
      alive,
      gone: this.#inputs.isGone(record, alive) || (!alive && retired.has(record.nodeId)),
      isStarting: record.assignmentVersion === 0,
      rack: record.rack,
      draining: isLeaving(record) || this.#unreachable.has(record.nodeId),
      unreachable: this.#unreachable.has(record.nodeId),
      brokerEpoch: record.epoch,
      given: record.given.filter((one) => !isOfOtherTopic(one, assigned.get(one.topic))),
      diedMs: alive ? undefined : record.writtenMs,
      changes: record.changes.count,
    }));
    // A broker whose lease has expired unread keeps its place in replica lists, like any other that is down.
    const unread = previous?.brokers.filter(({ id }) => !registered.some((one) => one.id === id)) ?? [];
    const brokers = [
      ...registered,
      ...unread.flatMap(({ id, brokerEpoch = 0, changes = 0 }) =>
        this.#inputs.isGone({ nodeId: nodeIdOf(id), epoch: brokerEpoch }, false)
          ? []
          : { id, alive: false, draining: false, brokerEpoch, changes, given: [] }
      ),
    ];
    // A broker that has not applied the current assignment may lead partitions that are not in it.
    const isBehind = previous !== null &&
      this.#brokers().some(({ record, alive }) => alive && record.assignmentVersion < previous.assignmentVersion);
    // A dead broker cannot withdraw its leader choices. They count until an assignment has noted its death.
    const dead = new Set(previous?.brokers.flatMap(({ id, health }) => health === "dead" ? id : []));
    const chosen = this.#brokers().flatMap(({ record, alive }) =>
      alive || !dead.has(brokerName(record.nodeId)) ? record.leaderChoices : []
    );
    this.#inputs.observe(previous);
    const releases = brokers.flatMap(({ id, given }) => given.map((one) => [id, one]));
    // Unfinished takeovers count against the limit on moves. Otherwise more partitions would be closed, and
    // unavailable, while their new leaders are still busy opening others.
    const takeovers = this.#brokers().reduce((sum, { record, alive }) => sum + (alive ? record.takeovers ?? 0 : 0), 0);
    const isDraining = brokers.some((one) => one.alive && one.draining);
    const room = Math.max(0, movesAtOnce(previous?.partitions.length ?? 0, isDraining) - takeovers);
    const basis = {
      state: JSON.stringify([
        brokers.map(({ given: _, ...state }) => state),
        lease.epoch,
        this.#inputs.fingerprint,
        room,
      ]),
      requests: new Set([...releases, ...chosen].map((request) => JSON.stringify(request))),
      previous,
      isBehind,
      atMs: clock.monotonicMs(),
    };
    if (!this.#schedule.isDue(basis)) return null;
    const present = this.#topicsAfter(previous);
    if (this.#revisions.size > present.length) {
      this.#revisions = new Map(present.map((one) => [one.name, one.revision]));
    }
    await this.#findEpochs(present, brokers.flatMap(({ given }) => given), previous);
    const leaderChoices = new PartitionMap(
      chosen.map((choice) => ({ ...choice, replicas: choice.replicas ?? [choice.broker] })),
    );
    let awaitsBrokers = false;
    const next = planAssignment({
      previous,
      topics: present,
      coordinators,
      brokers,
      controller: { name: this.options.lease.holder, epoch: lease.epoch },
      wallMs: clock.wallMs(),
      epochOnDisk: (topic, partition) => this.#epochs.get(`${topic}/${partition}`) ?? -1,
      firstLeaderEpoch: this.#firstLeaderEpoch,
      mayBeLed: () => awaitsBrokers = isBehind,
      wanted: (topic, partition) => leaderChoices.get(topic, partition)?.replicas,
      chosen,
      movesAtOnce: room,
      isStuck: (entry) => this.#inputs.isStuck(entry),
      balance: this.#inputs.balance,
      costOf: (topic, partition) => this.#inputs.costOf(topic, partition),
    });
    this.#schedule.planned(basis, next, awaitsBrokers);
    return next;
  }

  /**
   * Returns the topics to plan, sorted by name. A partition that leaves the assignment loses its epoch and replica
   * list, and transactions skip it. So it stays until its topic is known to be deleted.
   */
  #topicsAfter(previous: Assignment | null): PlannedTopic[] {
    const { topics } = this.options;
    const planned = new Map<string, PlannedTopic>();
    for (const { name, topicId, partitionCount, replicationFactor } of topics.all()) {
      const revision = this.#revisions.get(name) ?? 0;
      const digest = topics.digestOf?.(name);
      planned.set(name, { name, topicId, partitionCount, replicationFactor, revision, digest });
    }
    const assigned = indexOf(previous?.partitions ?? []);
    for (const before of previous?.topics ?? []) {
      const { name } = before;
      let topic = planned.get(name);
      if (topic?.topicId !== before.topicId) {
        if (!topics.isInDoubt?.(name)) continue;
        topic = { ...before, partitionCount: 0 };
      }
      let { partitionCount } = topic;
      while (assigned.get(name, partitionCount) !== undefined) partitionCount++;
      if (partitionCount > topic.partitionCount) planned.set(name, { ...topic, partitionCount });
    }
    return [...planned.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }

  /** Reads the on-disk epochs of stalled partitions and of those missing from `previous`. */
  async #findEpochs(
    topics: readonly PlannedTopic[],
    given: BrokerRecord["given"],
    previous: Assignment | null,
  ): Promise<void> {
    this.#firstLeaderEpoch ??= await this.options.firstLeaderEpoch?.();
    this.#epochs.clear();
    const partitions = indexOf(previous?.partitions ?? []);
    const shards = indexOf(previous?.coordinators ?? []);
    const ids = new Map(previous?.topics?.map(({ name, topicId }) => [name, topicId]));
    const unknown: { topic: string; partition: number }[] = given.filter(({ why }) => why === "stalled");
    for (const { name, topicId, partitionCount } of [...topics, ...this.options.coordinators.map(asTopic)]) {
      if (!ids.has(name) && this.#isJustCreated(name, previous)) continue;
      const isAnother = ids.has(name) && ids.get(name) !== topicId;
      if (!isAnother && partitions.covers(name, partitionCount)) continue;
      for (let partition = 0; partition < partitionCount; partition++) {
        const isKnown = !isAnother && (partitions.get(name, partition) ?? shards.get(name, partition));
        if (!isKnown) unknown.push({ topic: name, partition });
      }
    }
    await mapLimited(unknown, LISTED_AT_ONCE, async (key) => {
      this.#epochs.set(partitionKey(key), await this.options.epochOnDisk(key.topic, key.partition));
    });
    // A partition that was never opened shows its epoch only in the record of the broker that released it.
    for (const one of previous === null ? given : []) {
      this.#epochs.set(partitionKey(one), Math.max(one.epoch, this.#epochs.get(partitionKey(one)) ?? -1));
    }
  }

  /** Returns the brokers sorted by node id, so that planning is deterministic. */
  #brokers() {
    return this.options.brokers.observations().sort((a, b) => a.record.nodeId - b.record.nodeId);
  }

  /** Restores the topic revisions and change counters from the assignment. */
  #restoreCounters(assignment: Assignment | null): void {
    for (const { name, revision } of assignment?.topics ?? []) {
      this.#revisions.set(name, Math.max(revision, this.#revisions.get(name) ?? 0));
    }
    for (const { id, changes } of assignment?.brokers ?? []) {
      if (changes !== undefined && !this.#changes.has(id)) this.#changes.set(id, changes);
    }
  }

  /** Records the topic changes that brokers report. */
  #collectChanges(): void {
    for (const { record: { nodeId, changes } } of this.#brokers()) {
      const id = brokerName(nodeId);
      const before = this.#changes.get(id) ?? 0;
      if (before === changes.count) continue;
      this.#changes.set(id, changes.count);
      const missed = changes.count - before;
      if (missed > 0 && missed <= changes.latest.length) {
        // Brokers read a new topic because of its id. A new revision would make them read it twice.
        this.#changed(
          changes.latest.slice(-missed).filter((name) => !this.options.topics.isOwnCreation?.(name, nodeId)),
        );
      } else {
        // Too many changes were missed, or the broker restarted and counts from 0 again.
        this.#refreshWanted = "all";
        this.#changed(Array.from(this.options.topics.all(), ({ name }) => name));
      }
    }
  }

  #changed(names: readonly string[]): void {
    for (const name of names) this.#revisions.set(name, (this.#revisions.get(name) ?? 0) + 1);
    this.#wantRefresh(names);
  }

  /** Returns the topics on which the assignment and this process disagree. One of the two is stale. */
  #mismatched(assignment: Assignment | null): string[] {
    const assigned = new Map(assignment?.topics?.map(({ name, topicId }) => [name, topicId]));
    const partitions = indexOf(assignment?.partitions ?? []);
    const mismatched: string[] = [];
    for (const { name, topicId, partitionCount } of this.options.topics.all()) {
      const isNew = !assigned.has(name) && this.#isJustCreated(name, assignment);
      const hasGrown = partitions.get(name, partitionCount) !== undefined;
      if ((assigned.get(name) !== topicId && !isNew) || hasGrown) mismatched.push(name);
      assigned.delete(name);
    }
    return [...mismatched, ...assigned.keys()];
  }

  /**
   * Returns whether a topic that `assignment` lacks is known to be current and empty. A topic from before this
   * controller's first assignment may have been led or deleted under an earlier controller.
   */
  #isJustCreated(name: string, assignment: Assignment | null): boolean {
    return assignment?.controllerEpoch === this.#lease?.epoch && this.options.topics.isOwnCreation?.(name) === true;
  }

  #wantRefresh(names: readonly string[]): void {
    if (this.#refreshWanted === "all" || names.length === 0) return;
    this.#refreshWanted ??= new Set();
    for (const name of names) this.#refreshWanted.add(name);
  }

  async #refreshTopics(): Promise<void> {
    const wanted = this.#refreshWanted;
    if (wanted === null) return;
    this.#schedule.reset();
    this.#refreshWanted = null;
    try {
      await this.options.topics.refresh(wanted === "all" ? "all" : [...wanted]);
    } catch (error) {
      this.#refreshWanted = "all";
      throw error;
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
    if (isVolumeError(error)) this.options.onProblem(problem, error);
    else reportError(error);
  }
}

function isVolumeError(error: unknown): boolean {
  return error instanceof DiskError || error instanceof DamagedFileError;
}

/**
 * Returns the limit on concurrent moves. Only a small share of the partitions is interrupted at once. The cost of a new
 * assignment grows with the number of partitions, so a larger cluster starts more moves with each assignment.
 */
function movesAtOnce(partitions: number, isDraining: boolean): number {
  const more = Math.floor(Math.max(0, partitions - SMALL_CLUSTER_PARTITIONS) / PARTITIONS_PER_MOVE);
  return Math.min(MAX_MOVES, (isDraining ? 1 : BALANCING_MOVES) + more);
}

function asTopic({ name, partitionCount }: { readonly name: string; readonly partitionCount: number }) {
  return { name, partitionCount, topicId: "" };
}
