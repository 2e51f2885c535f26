/** The controller inside a broker. It follows the assignment, and campaigns while no other controller is heard. */

import { type Component, inOrder, polling } from "../../base/lifecycle.ts";
import { errorText } from "../../base/observability/logger.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { clusterFolderOf } from "../../volume/layout.ts";
import type { Platform } from "../../volume/platform.ts";
import type { LeaseRecord } from "../lease/lease.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import type { Assignment } from "../membership/assignment.ts";
import type { AssignmentFile } from "../membership/assignment_file.ts";
import { AssignmentFollower } from "../membership/assignment_follower.ts";
import type { BrokerRecord, BrokerRegistration } from "../membership/broker_record.ts";
import type { Heartbeats } from "../membership/heartbeats.ts";
import type { Membership } from "../membership/membership.ts";
import { workerOf } from "../membership/worker_ids.ts";
import type { DataFolders } from "../topics/data_folders.ts";
import type { Topics } from "../topics/topic_registry.ts";
import type { Controller } from "./controller.ts";
import { createController, type VolumeView, watchControllers } from "./create_controller.ts";

export interface EmbeddedControllerOptions {
  readonly volume: VolumeView;
  readonly folders: DataFolders;
  readonly listeners: BrokerRegistration["listeners"];
  readonly membership: Membership;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly heartbeats: Heartbeats;
  readonly topics: Topics;
  readonly assignmentFile: AssignmentFile;
  /** Returns the node id of the active controller; -1 unless it is a broker. */
  controllerId(): number;
  /** Called with each new assignment. */
  onAssignment(assignment: Assignment): void;
}

export class EmbeddedController implements Component {
  readonly #follower: AssignmentFollower;
  readonly #dedicatedControllers: LeaseWatch<LeaseRecord>;
  readonly #controller: Controller;
  readonly #components;
  /** Of a broker's workers, only the first campaigns. */
  readonly #isCandidate: boolean;
  /** Whether this broker has seen the leases since it last heard a controller. */
  #isWatching = false;
  /** When this broker last heard a controller or was one, in monotonic ms. */
  #informedAtMs = Infinity;

  constructor(platform: Platform, private readonly options: EmbeddedControllerOptions) {
    const { disk, clock, logger } = platform;
    const { volume, folders, listeners, membership, brokers, heartbeats, topics, assignmentFile: file } = options;
    this.#isCandidate = workerOf(membership.nodeId) === 0;
    this.#follower = new AssignmentFollower({
      disk,
      clock,
      folder: clusterFolderOf(volume.dataFolder),
      file,
      isInformed: () => this.#isInformed(),
      onAssignment(assignment) {
        options.onAssignment(assignment);
        followSessions(brokers, assignment).catch(ignoreDiskError);
      },
      onProblem: (problem, error) => logger.error(problem, { error: errorText(error) }),
    });
    this.#dedicatedControllers = watchControllers(volume);
    this.#controller = createController(platform, {
      volume,
      holder: membership.name,
      address: listeners.map(({ host, port }) => `${host}:${port}`).join(),
      brokers,
      topics,
      folders,
      file,
      heartbeats,
      host: {
        remembered: () => this.#follower.latest,
        // A dedicated controller takes precedence.
        shouldYield: () => this.#dedicatedControllers.observations().some(({ alive }) => alive) || this.#isCutOff(),
        shouldCampaign: () => this.#isWatching,
        onAssigned: (assignment) => this.#follower.accept(assignment),
      },
    });
    heartbeats.assignmentListeners.add((version) => void this.#follower.pollAgain(version));
    membership.report.addChannel(() => {
      heartbeats.announceRecord(options.controllerId());
      return this.#isInformed();
    });
    this.#components = inOrder(
      polling(clock, brokers.pollIntervalMs(), () => this.#pollLeases().catch(ignoreDiskError)),
      this.#isCandidate ? this.#controller : null,
      { start: () => void membership.report.announce() },
      this.#follower,
    );
  }

  /** Whether this broker is the active controller. */
  get isActive(): boolean {
    return this.#controller.isActive;
  }

  /** See {@link Controller.violation}. */
  get violation(): string | null {
    return this.#controller.violation;
  }

  /** See {@link Controller.problem}. */
  get problem(): string | null {
    return this.#controller.problem;
  }

  /** For how long no controller has reached this broker, in ms. */
  get unheardMs(): number {
    return this.#isInformed() ? 0 : Math.max(0, this.options.volume.clock.monotonicMs() - this.#informedAtMs);
  }

  /** What a dedicated controller reports of itself. */
  get reportedProblems(): readonly string[] {
    return this.options.heartbeats.controllerProblems;
  }

  start(): Promise<void> {
    this.#informedAtMs = this.options.volume.clock.monotonicMs();
    return this.#components.start();
  }

  /** Steps down and stops campaigning, but still follows the assignment. */
  resign(): Promise<void> {
    return this.#controller.stop();
  }

  stop(): Promise<void> {
    return this.#components.stop();
  }

  /** Clients send administrative requests to the controller, so a broker that they can reach should have that role. */
  #isCutOff(): boolean {
    const { membership, brokers } = this.options;
    const cutOff = this.#follower.latest?.brokers.filter(({ unreachable }) => unreachable).map(({ id }) => id) ?? [];
    return cutOff.includes(membership.name) &&
      brokers.observations().some(({ alive, record }) => alive && !record.draining && !cutOff.includes(record.holder));
  }

  #isInformed(): boolean {
    return this.isActive || this.options.heartbeats.hearsController;
  }

  async #pollLeases(): Promise<void> {
    const { membership, brokers, heartbeats } = this.options;
    if (this.#isInformed()) this.#informedAtMs = this.options.volume.clock.monotonicMs();
    if (this.isActive) return await this.#dedicatedControllers.observe();
    if (this.#isCandidate) heartbeats.watchController(this.options.controllerId());
    if (heartbeats.hearsController) {
      this.#isWatching = false;
      return await followSessions(brokers, this.#follower.latest);
    }
    // The next controller finds the record on the volume.
    void membership.report.store();
    await Promise.all([brokers.observe(), this.#isCandidate && this.#dedicatedControllers.observe()]);
    if (!this.#isWatching) this.#controller.wake();
    this.#isWatching = true;
  }
}

/** Adopts the controller's view of who is alive. Reads the leases only if a session has changed. @throws {DiskError} */
async function followSessions(brokers: LeaseWatch<BrokerRecord>, assignment: Assignment | null): Promise<void> {
  const observed = new Map(brokers.observations().map((one) => [one.record.holder, one]));
  const sessions = assignment?.brokers ?? [];
  const hasChanged = sessions.some(({ id, health, brokerEpoch = 0 }) => {
    const known = observed.get(id);
    if (known === undefined) return health !== "dead";
    return known.record.epoch < brokerEpoch ||
      (known.record.epoch === brokerEpoch && known.alive === (health === "dead"));
  });
  if (hasChanged) await brokers.observe();
  for (const { id, health, brokerEpoch = 0 } of sessions) if (health === "dead") brokers.markExpired(id, brokerEpoch);
}
