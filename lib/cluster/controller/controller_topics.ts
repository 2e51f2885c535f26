/**
 * Handles topic changes made by a standalone controller process. Notifies the controller, and delays the removal of a
 * deleted topic's files, and the reuse of its name, until no broker serves it.
 */
import { type Clock, until } from "../../base/clock.ts";
import { ChangeTimeoutError, DEFAULT_CHANGE_TIMEOUT_MS } from "../../volume/state/change_lock.ts";
import type { LeaseWatch } from "../lease/lease_watch.ts";
import { type Assignment, hasTopic } from "../membership/assignment.ts";
import type { BrokerRecord } from "../membership/broker_record.ts";
import type { TopicIdentity } from "../topics/topic_files.ts";
import type { Topic, TopicListener, Topics } from "../topics/topic_registry.ts";
import type { Controller } from "./controller.ts";
import { pendingRemovals } from "./removed_topics.ts";

/** Interval between checks of the brokers' progress. */
const POLL_MS = 20;

export interface ControllerTopicsOptions {
  readonly clock: Clock;
  readonly brokers: LeaseWatch<BrokerRecord>;
}

/** Connects the topic registry to a standalone controller. */
export class ControllerTopics implements TopicListener {
  #assignment: Assignment | null = null;
  #stopped = false;
  #controller!: Controller;
  #topics!: Topics;

  constructor(private readonly options: ControllerTopicsOptions) {}

  /** Must precede the first change. The registry and the controller call this object, so they are created after it. */
  connect(topics: Topics, controller: Controller): void {
    this.#topics = topics;
    this.#controller = controller;
    topics.subscribe(this);
  }

  /** The last assignment that the controller wrote. */
  get assignment(): Assignment | null {
    return this.#assignment;
  }

  /** Records an assignment that the controller wrote. */
  assigned(assignment: Assignment): void {
    this.#assignment = assignment;
  }

  /** Ends all waits. */
  stop(): void {
    this.#stopped = true;
  }

  /**
   * Resolves when the partitions have leaders, or cannot get any. The operator does nothing else meanwhile, so the wait
   * is bounded: a recreated topic gets no leaders while a slow broker serves the former one.
   */
  async partitionsAdded(topic: Topic): Promise<void> {
    this.#controller.topicChanged(topic.name);
    const known = () =>
      hasTopic(this.#assignment, topic) &&
      this.#assignment!.partitions.filter((entry) => entry.topic === topic.name).length >= topic.partitionCount;
    await this.#until(() => known() || this.#isDeleted(topic), DEFAULT_CHANGE_TIMEOUT_MS);
  }

  /**
   * Resolves when no live broker serves a deleted topic of this name, or this process is no longer the controller.
   * @throws {ChangeTimeoutError} after `timeoutMs`
   */
  async nameFreed(name: string, timeoutMs: number): Promise<void> {
    const hasName = (topic: { name: string }) => topic.name.toLowerCase() === name.toLowerCase();
    const isFree = () => {
      const live = this.options.brokers.observations().flatMap(({ record, alive }) => alive ? record : []);
      return this.#assignment !== null && !pendingRemovals(this.#assignment, live).some(hasName) &&
        !this.#assignment.topics?.some((topic) => hasName(topic) && this.#isDeleted(topic));
    };
    if (!await this.#until(isFree, timeoutMs)) {
      throw new ChangeTimeoutError(name, "tell all brokers of the deletion of");
    }
  }

  topicAltered(name: string): void {
    this.#controller.topicChanged(name);
  }

  /** Resolves when no live broker can have a file of the topic open, or this process is no longer the controller. */
  async closedEverywhere(topic: TopicIdentity): Promise<void> {
    const { clock, brokers } = this.options;
    this.#controller.topicChanged(topic.name);
    const isUnassigned = () => this.#assignment !== null && !hasTopic(this.#assignment, topic);
    await until(clock, () => isUnassigned() || !this.#isActive, { intervalMs: POLL_MS });
    const version = this.#assignment?.assignmentVersion ?? 0;
    const isBehind = () =>
      brokers.observations().some(({ record, alive }) => alive && record.assignmentVersion < version);
    await until(clock, () => !isBehind() || !this.#isActive, { intervalMs: POLL_MS });
  }

  /** Waits for `condition`, as long as this controller can assign partitions. Resolves to false after `timeoutMs`. */
  #until(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const { clock, brokers } = this.options;
    const canAssign = () => this.#isActive && brokers.observations().some(({ alive }) => alive);
    return until(clock, () => condition() || !canAssign(), { intervalMs: POLL_MS, timeoutMs });
  }

  #isDeleted({ topicId }: TopicIdentity): boolean {
    return this.#topics.getById(topicId) === undefined;
  }

  get #isActive(): boolean {
    return !this.#stopped && this.#controller.isActive;
  }
}
