/**
 * What a broker reports to the controller: the changing part of its record. A change travels by heartbeat if a controller
 * listens, and otherwise through the session's lease. Each request stays in the report until an assignment covers it.
 */

import type { TopicPartition } from "../../base/topic_partition.ts";
import { partitionKey } from "../../partition_state.ts";
import { HeldLease } from "../lease/lease.ts";
import {
  brokerName,
  type BrokerRecord,
  type BrokerRegistration,
  type LeaderChoice,
  type PartitionAtEpoch,
  type Release,
} from "./broker_record.ts";

/** Maximum number of changed topics listed for the controller. Beyond that, it reloads all topics. */
const NAMED_CHANGES = 1000;

/** The brokers that an operator chose to lead a partition. */
export interface ChosenLeader extends TopicPartition {
  /** Node ids, the preferred leader first. */
  readonly replicas: readonly number[];
}

/** The fields that other components measure. */
type Measurements = Pick<BrokerRegistration, "silence" | "takeovers">;

export class BrokerReport {
  #draining = false;
  #isClosing = false;
  #assignmentVersion = 0;
  #revision = 0;
  #publishedRevision = 0;
  #released: Release[] = [];
  /** By partition. */
  readonly #leaderChoices = new Map<string, LeaderChoice>();
  #changes: BrokerRegistration["changes"] = { count: 0, latest: [] };
  readonly #channels: (() => boolean)[] = [];
  readonly #sources: (() => Measurements)[] = [];

  /** @param lease returns the lease of the current session; null between sessions */
  constructor(private readonly lease: () => HeldLease | null) {}

  /** @param send sends the record to the controller, and returns false unless a controller is known to listen */
  addChannel(send: () => boolean): void {
    this.#channels.push(send);
  }

  /** @param measure called whenever the record is written or sent */
  addSource(measure: () => Measurements): void {
    this.#sources.push(measure);
  }

  /** Sends the record. Returns whether a controller is known to listen. */
  announce(): boolean {
    return this.#channels.some((send) => send());
  }

  /** Returns the report as keys of the broker's record. */
  fields() {
    const measurements: Measurements = Object.assign({}, ...this.#sources.map((measure) => measure()));
    return {
      revision: this.#revision,
      silence: measurements.silence,
      takeovers: measurements.takeovers || undefined,
      isClosing: this.#isClosing || undefined,
      draining: this.#draining,
      assignmentVersion: this.#assignmentVersion,
      given: this.#released,
      leaderChoices: [...this.#leaderChoices.values()],
      changes: this.#changes,
    };
  }

  /** Drops the requests of a session that has ended. */
  clearRequests(): void {
    this.#released = [];
    // Stale choices would overrule what an operator has chosen in the meantime.
    this.#leaderChoices.clear();
  }

  /** Version of the applied assignment; 0 before the first. */
  get assignmentVersion(): number {
    return this.#assignmentVersion;
  }

  get isDraining(): boolean {
    return this.#draining;
  }

  /** Reports partitions as closed or stalled under these leader epochs. See {@link publish}. */
  async release(
    partitions: readonly PartitionAtEpoch[],
    why: Release["why"],
  ): Promise<void> {
    this.#released = [...this.#released, ...partitions.map((partition) => ({ ...partition, why }))];
    await this.publish();
  }

  /** The partitions that were released, until an assignment shows their next epoch. */
  get released(): readonly PartitionAtEpoch[] {
    return this.#released;
  }

  /**
   * Records the applied assignment, and drops the released partitions, leader choices and topic changes it covers.
   * @param changesSeen the number of topic changes that the controller has seen
   */
  assigned(
    { version, changesSeen }: { version: number; changesSeen: number },
    isSettled: (release: PartitionAtEpoch) => boolean,
    isGranted: (choice: LeaderChoice) => boolean,
  ): void {
    this.#revision++;
    this.#assignmentVersion = version;
    this.#changes = { count: this.#changes.count, latest: this.changesAfter(changesSeen) };
    this.#released = this.#released.filter((release) => !isSettled(release));
    const leaderChoices = this.#leaderChoices.size;
    for (const [key, choice] of this.#leaderChoices) if (isGranted(choice)) this.#leaderChoices.delete(key);
    if (this.#leaderChoices.size === leaderChoices) return;
    // A choice that stayed in the record could undo a later one, also under the next controller.
    void this.publish();
    if ((this.lease()?.written as BrokerRecord | undefined)?.leaderChoices.length) void this.store();
  }

  /** Returns the names of the topics that this process reported after its first `seen` reports. */
  changesAfter(seen: number): string[] {
    const { count, latest } = this.#changes;
    return latest.slice(Math.max(0, latest.length - Math.max(0, count - seen)));
  }

  /** Publishes manual leader choices, which replace earlier ones for the same partitions. See {@link publish}. */
  async chooseLeaders(choices: readonly ChosenLeader[]): Promise<void> {
    for (const { topic, partition, replicas } of choices) {
      const names = replicas.map(brokerName);
      const choice = { topic, partition, broker: names[0], ...names.length > 1 && { replicas: names } };
      this.#leaderChoices.set(partitionKey(choice), choice);
    }
    await this.publish();
  }

  /** The number of leader choices that no assignment has yet. */
  get pendingChoices(): number {
    return this.#leaderChoices.size;
  }

  /** Reports that a topic was changed on the volume. See {@link publish}. */
  async topicChanged(name: string): Promise<void> {
    const { count, latest } = this.#changes;
    this.#changes = { count: count + 1, latest: [...latest, name].slice(-NAMED_CHANGES) };
    await this.publish();
  }

  /** Tells the controller of a change of the record: by heartbeat, or else by writing the lease. */
  async publish(): Promise<void> {
    this.#publishedRevision = ++this.#revision;
    if (!this.announce()) await this.store();
  }

  /** Whether the lease has all published changes. */
  get isStored(): boolean {
    return (this.lease()?.storedRevision ?? Infinity) >= this.#publishedRevision;
  }

  /** Writes published changes to the lease. If that fails, the next renewal writes them. */
  async store(): Promise<void> {
    if (!this.isStored) await this.lease()?.renewNow();
  }

  /** Requests or cancels a drain. See {@link publish}. */
  async drain(draining: boolean): Promise<void> {
    this.#draining = draining;
    await this.publish();
    // Commands and the operator read this from the volume.
    await this.store();
  }

  /** Says on the volume that the listeners are about to close, so that nobody takes the broker for dead. */
  async announceClosing(): Promise<void> {
    this.#isClosing = true;
    await this.publish();
    await this.store();
  }
}
