/**
 * This broker's view of the cluster: live brokers, partition leaders and shard owners. All metadata that clients get
 * about other brokers comes from here.
 */

import { type Clock, finishesWithin } from "../../../base/clock.ts";
import type { LeaseWatch, Observation } from "../../../cluster/lease/lease_watch.ts";
import type { BrokerRecord } from "../../../cluster/membership/broker_record.ts";
import type { ChosenLeader } from "../../../cluster/membership/broker_report.ts";
import { clusterReport, type ReportEntry } from "../../../cluster/membership/cluster_report.ts";
import type { ExternalAddress } from "../../../cluster/membership/external_addresses.ts";
import { Membership } from "../../../cluster/membership/membership.ts";
import { GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { retiredWorkers } from "../../../cluster/membership/worker_ids.ts";
import { OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";
import type { AssignmentView, PartitionLeadership } from "./assignment_view.ts";

/** Maximum leader choices sent at once. They are part of the broker's record. */
const CHOICES_AT_ONCE = 5000;
/** After this long without an answer from the controller, the rest is sent anyway. */
const PORTION_WAIT_MS = 5000;
const ASSIGNMENT_WAIT_MS = 500;

/** A live broker's address for the requesting client. */
export interface BrokerAddress {
  readonly nodeId: number;
  readonly host: string;
  readonly port: number;
  readonly rack: string | null;
}

/** Cluster metadata for request handlers. */
export interface Cluster {
  /** Returns the advertised addresses of the brokers that have this listener; by default, of the live ones. */
  addresses(listener: string, among?: "live" | "registered"): BrokerAddress[];
  /** Returns the node ids of the live brokers, ascending. */
  nodeIds(): number[];
  /** Like {@link nodeIds}, with those that are down. As in Kafka, these are the brokers that a topic may use. */
  registeredIds(): number[];
  isAlive(nodeId: number): boolean;
  /** Returns whether clients are told of a broker. They would wait in vain for a broker that is dead or cut off. */
  isListed(nodeId: number): boolean;
  /** Returns whether a broker is given no partitions because of a drain. */
  isDrained(nodeId: number): boolean;
  /** Returns a partition's leader; null if unknown. */
  leadershipOf(topic: string, partition: number): PartitionLeadership | null;
  /** Requests these leaders. The request is durable when it resolves; the moves happen later. */
  chooseLeaders(chosen: readonly ChosenLeader[]): Promise<void>;
  /** Returns whether `condition` becomes true within `timeoutMs`. It is checked on every assignment change. */
  eventually(condition: () => boolean, timeoutMs: number): Promise<boolean>;
  /** Returns the owner of a coordinator shard; null if unknown. */
  coordinatorOf(kind: string, shard: number): number | null;
  /** The broker to which clients send requests that change the cluster. */
  readonly controllerId: number;
  /** Returns the details that `kaas admin` shows. */
  report(): ReportEntry[];
  /** Returns the records of all nodes that are alive or may return. */
  registered(): Observation<BrokerRecord>[];
}

/** Returns whether a broker's session still lasts. This broker may not have heard of that session yet. */
export function hasSession(
  cluster: Pick<Cluster, "registered">,
  { nodeId, brokerEpoch }: { readonly nodeId: number; readonly brokerEpoch: number },
): boolean {
  return cluster.registered().some(({ alive, record }) =>
    alive && record.nodeId === nodeId && record.epoch <= brokerEpoch
  );
}

/** Implements {@link Cluster} from the leases and the assignment on the volume. */
export class ClusterView implements Cluster {
  #alive: readonly BrokerRecord[] = [];
  #aliveIds: ReadonlySet<number> = new Set();
  #brokersVersion = -1;
  /** By listener and node id. */
  #external: ReadonlyMap<string, ExternalAddress> = new Map();

  constructor(
    private readonly nodeId: number,
    private readonly brokers: LeaseWatch<BrokerRecord>,
    private readonly assignment: AssignmentView,
    private readonly membership: Membership,
    private readonly clock: Clock,
  ) {}

  addresses(listener: string, among: "live" | "registered" = "live"): BrokerAddress[] {
    const records = among === "live" ? this.#liveBrokers() : this.registered().map(({ record }) => record);
    const addresses: BrokerAddress[] = [];
    for (const { nodeId, listeners, rack } of records) {
      const own = listeners.find(({ name }) => name === listener);
      if (own === undefined) continue;
      const { host, port } = this.#external.get(`${listener} ${nodeId}`) ?? own;
      addresses.push({ nodeId, host, port, rack });
    }
    return addresses;
  }

  /** Sets the external addresses, which override the advertised ones. */
  setExternalAddresses(addresses: readonly ExternalAddress[]): void {
    this.#external = new Map(addresses.map((address) => [`${address.listener} ${address.nodeId}`, address]));
  }

  nodeIds(): number[] {
    return this.#liveBrokers().map(({ nodeId }) => nodeId);
  }

  registeredIds(): number[] {
    return this.registered().map(({ record }) => record.nodeId).sort((a, b) => a - b);
  }

  isAlive(nodeId: number): boolean {
    this.#liveBrokers();
    return nodeId === this.nodeId || this.#aliveIds.has(nodeId);
  }

  isListed(nodeId: number): boolean {
    return nodeId === this.nodeId || (this.isAlive(nodeId) && !this.assignment.isCutOff(nodeId));
  }

  isDrained(nodeId: number): boolean {
    return this.assignment.isDrained(nodeId);
  }

  leadershipOf(topic: string, partition: number): PartitionLeadership | null {
    return this.assignment.leadershipOf(topic, partition);
  }

  async chooseLeaders(chosen: readonly ChosenLeader[]): Promise<void> {
    const isFull = () => this.membership.report.pendingChoices >= CHOICES_AT_ONCE;
    let isAnswered = true;
    for (let at = 0; at < chosen.length; at += CHOICES_AT_ONCE) {
      while (isAnswered && isFull()) isAnswered = await this.eventually(() => !isFull(), PORTION_WAIT_MS);
      await this.#choose(chosen.slice(at, at + CHOICES_AT_ONCE));
    }
  }

  async #choose(chosen: readonly ChosenLeader[]): Promise<void> {
    await this.membership.report.chooseLeaders(
      chosen.map((choice) => choice.topic === OFFSETS_TOPIC ? { ...choice, topic: GROUP_SHARDS } : choice),
    );
    // Only a new assignment clears a choice from the lease, so force one for choices that may change nothing.
    const repeated = chosen.filter(({ topic, partition, replicas }) =>
      this.leadershipOf(topic, partition)?.chosen === replicas[0]
    );
    const topics = new Set(repeated.map(({ topic }) => topic));
    await Promise.all(Array.from(topics, (topic) => this.membership.report.topicChanged(topic)));
    // The next assignment makes the choices durable, which saves two writes of the lease.
    const isDurable = () => this.membership.report.isStored || this.membership.report.pendingChoices === 0;
    if (!await this.eventually(isDurable, ASSIGNMENT_WAIT_MS)) await this.membership.report.store();
  }

  async eventually(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const deadline = this.clock.monotonicMs() + timeoutMs;
    while (!condition()) {
      const leftMs = deadline - this.clock.monotonicMs();
      if (leftMs <= 0) return false;
      await finishesWithin(this.clock, leftMs, this.assignment.nextChange());
    }
    return true;
  }

  coordinatorOf(kind: string, shard: number): number | null {
    return this.assignment.coordinatorOf(kind, shard);
  }

  report(): ReportEntry[] {
    return clusterReport(this.assignment.latest, this.registered());
  }

  registered(): Observation<BrokerRecord>[] {
    const all = this.brokers.observations();
    const retired = retiredWorkers(all.map(({ record }) => record));
    return all.filter(({ record, alive }) => alive || !retired.has(record.nodeId));
  }

  get controllerId(): number {
    const { controllerId } = this.assignment;
    // A broker that is cut off must not choose itself either, because the result also decides who runs the backups.
    const isEligible = (nodeId: number) => this.isAlive(nodeId) && !this.assignment.isCutOff(nodeId);
    if (controllerId >= 0 && isEligible(controllerId)) return controllerId;
    return this.nodeIds().find(isEligible) ?? this.nodeId;
  }

  /** Returns the live brokers. This broker counts as alive regardless of its observed lease. */
  #liveBrokers(): readonly BrokerRecord[] {
    if (this.#brokersVersion === this.brokers.version) return this.#alive;
    this.#brokersVersion = this.brokers.version;
    this.#alive = this.brokers.observations()
      .filter(({ record, alive }) => alive || record.nodeId === this.nodeId)
      .map(({ record }) => record)
      .sort((a, b) => a.nodeId - b.nodeId);
    this.#aliveIds = new Set(this.#alive.map(({ nodeId }) => nodeId));
    return this.#alive;
  }
}
