/** Lookups in the latest assignment that this broker has seen. */

import {
  type AssignedTopic,
  type Assignment,
  avoidsBroker,
  type PartitionAssignment,
} from "../../../cluster/membership/assignment.ts";
import { nodeIdOf } from "../../../cluster/membership/broker_record.ts";
import { indexOf, type PartitionIndex } from "../../../cluster/membership/partition_index.ts";
import { GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { OFFSETS_TOPIC } from "../../../cluster/topics/topic_name.ts";

/** The leader of a partition. */
export interface PartitionLeadership {
  readonly nodeId: number;
  readonly leaderEpoch: number;
  /** The broker that the partition is moving to, or null. */
  readonly movesTo: number | null;
  /** The leader that an operator chose, or null. */
  readonly chosen: number | null;
  /** Absent with replication factor 1; see {@link replicasOf}. */
  readonly replicas?: readonly number[] | undefined;
}

/** Returns the replicas that clients are told of, the preferred leader first. */
export function replicasOf({ replicas, nodeId }: PartitionLeadership): readonly number[] {
  return replicas ?? [nodeId];
}

/** Returns the broker that a reassignment moves the partition to, or null. Ignores moves within its list. */
export function reassignedTo({ replicas, nodeId, movesTo }: PartitionLeadership): number | null {
  return movesTo === null || replicas?.includes(nodeId) || replicas?.includes(movesTo) === false ? null : movesTo;
}

/** An assignment, indexed by partition and shard. Only `Leadership` updates it. */
export class AssignmentView {
  /** Called with the version of an assignment that has taken the last duties from another broker that does not respond. */
  readonly silenceListeners = new Set<(version: number) => void>();
  #assignment: Assignment | null = null;
  #entries = indexOf([]);
  #shards = indexOf([]);
  /** By name in lower case. */
  #topics = new Map<string, AssignedTopic[]>();
  #cutOff: readonly number[] = [];
  #change = Promise.withResolvers<void>();

  /** `broker` is this broker's name; `initial` is the assignment found at start. */
  constructor(private readonly broker: string, initial: Assignment | null) {
    if (initial !== null) this.update(initial);
  }

  get latest(): Assignment | null {
    return this.#assignment;
  }

  /** The entries of all partitions. An update replaces the index. */
  get partitions(): PartitionIndex {
    return this.#entries;
  }

  update(assignment: Assignment): void {
    const listed = this.#assignment?.brokers.filter(({ id, health }) =>
      health !== "dead" && !this.isCutOff(nodeIdOf(id))
    );
    this.#assignment = assignment;
    this.#topics = Map.groupBy(assignment.topics ?? [], ({ name }) => name.toLowerCase());
    this.#entries = indexOf(assignment.partitions);
    this.#shards = indexOf(assignment.coordinators ?? []);
    this.#cutOff = assignment.brokers
      .filter(({ id, unreachable, silent }) => (unreachable || silent) && this.#dutyCountOf(id) === 0)
      .map(({ id }) => nodeIdOf(id));
    if (!listed?.some(({ id }) => id !== this.broker && this.isCutOff(nodeIdOf(id)))) return;
    for (const listener of this.silenceListeners) listener(assignment.assignmentVersion);
  }

  /** Returns the entry of a topic. */
  topicOf(name: string): AssignedTopic | undefined {
    return this.topicsInAnyCase(name).find((topic) => topic.name === name);
  }

  /** Returns the topics whose names equal `name` ignoring case. On some volumes they would share a folder. */
  topicsInAnyCase(name: string): readonly AssignedTopic[] {
    return this.#topics.get(name.toLowerCase()) ?? [];
  }

  /** Returns the entry of a partition or shard. */
  entryOf(topic: string, partition: number): PartitionAssignment | undefined {
    return this.#entries.get(topic, partition) ?? this.#shards.get(topic, partition);
  }

  /** Returns the leader of a partition, or null if it is unknown. */
  leadershipOf(topic: string, partition: number): PartitionLeadership | null {
    const entry = topic === OFFSETS_TOPIC ? this.entryOf(GROUP_SHARDS, partition) : this.#entries.get(topic, partition);
    if (entry === undefined) return null;
    const { broker, epoch, moveTo, preferred } = entry;
    const isWanted = preferred !== undefined && preferred !== broker && this.#isAliveByName(preferred) &&
      !avoidsBroker(entry, preferred) && !entry.displaced;
    const target = moveTo ?? (isWanted ? preferred : undefined);
    return {
      nodeId: nodeIdOf(broker),
      leaderEpoch: epoch,
      movesTo: target === undefined ? null : nodeIdOf(target),
      chosen: preferred === undefined ? null : nodeIdOf(preferred),
      replicas: entry.replicas?.map(nodeIdOf),
    };
  }

  /** Returns the node id of the owner of a shard, or null if it is unknown. */
  coordinatorOf(kind: string, shard: number): number | null {
    const entry = this.#shards.get(kind, shard);
    return entry === undefined ? null : nodeIdOf(entry.broker);
  }

  /** The node id of the controller; -1 if it is unknown or not a broker. */
  get controllerId(): number {
    return nodeIdOf(this.#assignment?.controller ?? "");
  }

  /** Returns whether a broker is being drained, and others can lead in its place. */
  isDrained(nodeId: number): boolean {
    const brokers = this.#assignment?.brokers ?? [];
    return brokers.some(({ id, health }) => health === "draining" && nodeIdOf(id) === nodeId) &&
      brokers.some(({ health }) => health === "alive");
  }

  /** Returns whether a broker has lost all its duties because it does not respond. */
  isCutOff(nodeId: number): boolean {
    return this.#cutOff.includes(nodeId);
  }

  /** Returns the partitions and shards assigned to this broker. */
  duties(): PartitionAssignment[] {
    return [...this.#entries.entries, ...this.#shards.entries].filter(({ broker }) => broker === this.broker);
  }

  /** The number of {@link duties}. */
  get dutyCount(): number {
    return this.#dutyCountOf(this.broker);
  }

  /** Resolves when the next assignment has been applied, the session is lost, or the broker stops. */
  nextChange(): Promise<void> {
    return this.#change.promise;
  }

  /** Resolves {@link nextChange}. */
  notify(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers();
  }

  #dutyCountOf(broker: string): number {
    return this.#entries.countOf(broker) + this.#shards.countOf(broker);
  }

  #isAliveByName(name: string): boolean {
    return this.#assignment?.brokers.some(({ id, health }) => id === name && health === "alive") === true;
  }
}
