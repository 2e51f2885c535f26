/** Reports topic changes made through this broker to the controller, and waits until the other brokers see them. */
import { type Clock, finishesWithin, until } from "../../base/clock.ts";
import { hasTopic } from "../../cluster/membership/assignment.ts";
import type { BrokerRecord } from "../../cluster/membership/broker_record.ts";
import type { ControllerRequests } from "../../cluster/membership/controller_requests.ts";
import type { LeaseWatch, Observation } from "../../cluster/membership/lease_watch.ts";
import type { Membership } from "../../cluster/membership/membership.ts";
import type { TopicIdentity } from "../../cluster/topics/topic_store.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import type { AssignmentView } from "./assignment_view.ts";

/** Interval at which the progress of the other brokers is polled. */
const POLL_MS = 10;
/** Longest time that a response waits for the other brokers. The client's next request may go to any of them. */
const RESPONSE_WAIT_MS = 1000;

export interface TopicPropagationOptions {
  readonly clock: Clock;
  readonly membership: Membership;
  readonly brokers: LeaseWatch<BrokerRecord>;
  readonly assignment: AssignmentView;
  readonly requests: ControllerRequests;
}

/** Every wait ends early when the session is lost or the broker stops. */
export class TopicPropagation {
  /** Deleted topics whose files may still be open on some broker, by topic id. */
  readonly #closing = new Map<string, Promise<void>>();
  #stopped = false;

  constructor(private readonly options: TopicPropagationOptions) {}

  /** Reports new partitions. Resolves when `isAssigned` holds and the other brokers have caught up. */
  async added(topic: TopicIdentity, isAssigned: () => boolean): Promise<void> {
    await this.#propagate(topic, isAssigned, RESPONSE_WAIT_MS);
  }

  /** Reports a deleted topic. Resolves when no live broker has any of its files open. */
  closedEverywhere(topic: TopicIdentity): Promise<void> {
    const { assignment } = this.options;
    const isGone = () => assignment.latest !== null && !hasTopic(assignment.latest, topic);
    const closing = this.#closing.get(topic.topicId) ??
      this.#propagate(topic, isGone, Infinity).finally(() => this.#closing.delete(topic.topicId));
    this.#closing.set(topic.topicId, closing);
    return closing;
  }

  /** Like {@link closedEverywhere}, but waits no longer than a response may. */
  async deleted(topic: TopicIdentity): Promise<void> {
    await finishesWithin(this.options.clock, RESPONSE_WAIT_MS, this.closedEverywhere(topic));
  }

  stop(): void {
    this.#stopped = true;
    this.options.assignment.notify();
  }

  async #propagate(topic: TopicIdentity, isApplied: () => boolean, othersTimeoutMs: number): Promise<void> {
    const { clock, membership, brokers, assignment, requests } = this.options;
    const mayWait = () => !this.#stopped && membership.confirm() !== false;
    await requests.topicChanged(topic.name);
    while (!isApplied() && mayWait()) await assignment.nextChange();
    const version = assignment.latest?.assignmentVersion ?? 0;
    const isBehind = ({ record, alive }: Observation<BrokerRecord>) =>
      alive && record.nodeId !== membership.nodeId && record.assignmentVersion < version;
    const isDone = () => !brokers.observations().some(isBehind) || !mayWait();
    const poll = () => isDone() || brokers.observe().catch(ignoreDiskError).then(isDone);
    await until(clock, poll, { intervalMs: POLL_MS, timeoutMs: othersTimeoutMs });
  }
}
