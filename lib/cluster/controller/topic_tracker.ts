/** The controller's view of the topics: which have changed, which must be read again, and which to plan. */

import type { Assignment } from "../membership/assignment.ts";
import { brokerName, type BrokerRecord } from "../membership/broker_record.ts";
import { indexOf } from "../membership/partition_index.ts";
import type { PlannedTopic } from "./assignment_plan.ts";

/** The topics on the volume. */
export interface TopicSource {
  /** Reloads the named topics, or all, from the volume. @throws {DiskError} */
  refresh(names: readonly string[] | "all"): Promise<void>;
  /** Returns whether this process created the topic, and it is unchanged since. Any `reporter` must be this process. */
  isOwnCreation(name: string, reporter?: number): boolean;
  /** Returns the topics as of the last refresh. */
  all(): Iterable<Omit<PlannedTopic, "revision">>;
  /** Returns whether a topic could not be reloaded, or its deletion may still fail. */
  isInDoubt(name: string): boolean;
  /** Returns a hash of the partition count and settings of a topic. */
  digestOf(name: string): number;
}

export class TopicTracker {
  #refreshWanted: Set<string> | "all" | null = null;
  /** How often each topic was changed. */
  #revisions = new Map<string, number>();
  /** How many changes of each broker are in the revisions. */
  readonly #changes = new Map<string, number>();
  #controllerEpoch = -1;

  constructor(private readonly topics: TopicSource) {}

  /** A term finds the stale topics by comparing with its first assignment, so earlier requests are dropped. */
  beginTerm(controllerEpoch: number): void {
    this.#controllerEpoch = controllerEpoch;
    this.#refreshWanted = null;
  }

  /** Whether the next refresh reloads all topics. */
  get wantsFullRefresh(): boolean {
    return this.#refreshWanted === "all";
  }

  wantFullRefresh(): void {
    this.#refreshWanted = "all";
  }

  /** Restores the topic revisions and change counters from the assignment. */
  restoreCounters(assignment: Assignment | null): void {
    for (const { name, revision } of assignment?.topics ?? []) {
      this.#revisions.set(name, Math.max(revision, this.#revisions.get(name) ?? 0));
    }
    for (const { id, changes } of assignment?.brokers ?? []) {
      if (changes !== undefined && !this.#changes.has(id)) this.#changes.set(id, changes);
    }
  }

  /** Records the topic changes that brokers report. */
  collectChanges(records: readonly BrokerRecord[]): void {
    for (const { nodeId, changes } of records) {
      const id = brokerName(nodeId);
      const before = this.#changes.get(id) ?? 0;
      if (before === changes.count) continue;
      this.#changes.set(id, changes.count);
      const missed = changes.count - before;
      if (missed > 0 && missed <= changes.latest.length) {
        // Brokers read a new topic because of its id. A new revision would make them read it twice.
        this.changed(
          changes.latest.slice(-missed).filter((name) => !this.topics.isOwnCreation(name, nodeId)),
        );
      } else {
        // Too many changes were missed, or the broker restarted and counts from 0 again.
        this.#refreshWanted = "all";
        this.changed(Array.from(this.topics.all(), ({ name }) => name));
      }
    }
  }

  /** Gives topics a new revision, and requests their refresh. */
  changed(names: readonly string[]): void {
    for (const name of names) this.#revisions.set(name, (this.#revisions.get(name) ?? 0) + 1);
    this.#wantRefresh(names);
  }

  /** Requests a refresh of the topics on which the assignment and this process disagree. One of the two is stale. */
  compareWith(assignment: Assignment | null): void {
    const assigned = new Map(assignment?.topics?.map(({ name, topicId }) => [name, topicId]));
    const partitions = indexOf(assignment?.partitions ?? []);
    const mismatched: string[] = [];
    for (const { name, topicId, partitionCount } of this.topics.all()) {
      const isNew = !assigned.has(name) && this.isJustCreated(name, assignment);
      const hasGrown = partitions.get(name, partitionCount) !== undefined;
      if ((assigned.get(name) !== topicId && !isNew) || hasGrown) mismatched.push(name);
      assigned.delete(name);
    }
    this.#wantRefresh([...mismatched, ...assigned.keys()]);
  }

  /**
   * Returns whether a topic that `assignment` lacks is known to be current and empty. A topic from before this
   * controller's first assignment may have been led or deleted under an earlier controller.
   */
  isJustCreated(name: string, assignment: Assignment | null): boolean {
    return assignment?.controllerEpoch === this.#controllerEpoch && this.topics.isOwnCreation(name);
  }

  #wantRefresh(names: readonly string[]): void {
    if (this.#refreshWanted === "all" || names.length === 0) return;
    this.#refreshWanted ??= new Set();
    for (const name of names) this.#refreshWanted.add(name);
  }

  /** Reloads the requested topics. Resolves to whether there were any. @throws {DiskError} */
  async refresh(): Promise<boolean> {
    const wanted = this.#refreshWanted;
    if (wanted === null) return false;
    this.#refreshWanted = null;
    try {
      await this.topics.refresh(wanted === "all" ? "all" : [...wanted]);
      return true;
    } catch (error) {
      this.#refreshWanted = "all";
      throw error;
    }
  }

  /**
   * Returns the topics to plan, sorted by name. A partition that leaves the assignment loses its epoch and replica
   * list, and transactions skip it. So it stays until its topic is known to be deleted.
   */
  topicsAfter(previous: Assignment | null): PlannedTopic[] {
    const { topics } = this;
    const planned = new Map<string, PlannedTopic>();
    for (const { name, topicId, partitionCount, replicationFactor } of topics.all()) {
      const revision = this.#revisions.get(name) ?? 0;
      const digest = topics.digestOf(name);
      planned.set(name, { name, topicId, partitionCount, replicationFactor, revision, digest });
    }
    const assigned = indexOf(previous?.partitions ?? []);
    for (const before of previous?.topics ?? []) {
      const { name } = before;
      let topic = planned.get(name);
      if (topic?.topicId !== before.topicId) {
        if (!topics.isInDoubt(name)) continue;
        topic = { ...before, partitionCount: 0 };
      }
      let { partitionCount } = topic;
      while (assigned.get(name, partitionCount) !== undefined) partitionCount++;
      if (partitionCount > topic.partitionCount) planned.set(name, { ...topic, partitionCount });
    }
    if (this.#revisions.size > planned.size) {
      this.#revisions = new Map(planned.values().map(({ name, revision }) => [name, revision]));
    }
    return [...planned.values()].sort((a, b) => a.name < b.name ? -1 : 1);
  }
}
