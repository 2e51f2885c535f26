/** Reports topic changes made through this broker to the controller, and waits until the other brokers see them. */
import { Backoff } from "../../../base/async/retry.ts";
import { type Clock, finishesWithin, type Timer, until } from "../../../base/clock.ts";
import { hasTopic } from "../../../cluster/membership/assignment.ts";
import { Heartbeats } from "../../../cluster/membership/heartbeats.ts";
import type { Membership } from "../../../cluster/membership/membership.ts";
import { hash } from "../../../cluster/membership/shard_layout.ts";
import type { TopicIdentity } from "../../../cluster/topics/topic_files.ts";
import { stateOf, Topics } from "../../../cluster/topics/topic_registry.ts";
import { ChangeTimeoutError } from "../../../volume/state/change_lock.ts";
import type { AssignmentView } from "./assignment_view.ts";

/** Interval at which the progress of the other brokers is polled. */
const POLL_MS = 10;
/** Longest time that a creation waits for the other brokers. The client's next request may go to any of them. */
const RESPONSE_WAIT_MS = 1000;
const RECONCILE_BACKOFF = { minMs: 1000, maxMs: 60_000 };

export interface TopicPropagationOptions {
  readonly clock: Clock;
  readonly membership: Membership;
  readonly heartbeats: Heartbeats;
  readonly assignment: AssignmentView;
}

/** Every wait ends early when the session is lost or the broker stops. */
export class TopicPropagation {
  /** Deleted topics whose files may still be open on some broker, by topic id. */
  readonly #closing = new Map<string, Promise<void>>();
  /** The topics that differed from the last assignment. */
  #suspects = new Set<string>();
  readonly #backoff = new Backoff(RECONCILE_BACKOFF);
  #reconciling: Timer | null = null;
  #stopped = false;

  constructor(private readonly options: TopicPropagationOptions) {}

  /** Reports new partitions. Resolves when `isAssigned` holds and the other brokers have caught up. */
  async added(topic: TopicIdentity, isAssigned: () => boolean): Promise<void> {
    await this.#propagate(topic, isAssigned, RESPONSE_WAIT_MS);
  }

  /** Reports a changed topic. Resolves when the assignment has a revision that makes all brokers reread it. */
  altered(name: string): Promise<void> {
    return this.#propagate({ name }, () => !this.options.membership.report.changesAfter(0).includes(name), 0);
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

  /**
   * Resolves when no live broker takes records or offsets for a deleted topic of this name any more.
   * @throws {ChangeTimeoutError} if that is not certain after `timeoutMs`, or when the session ends
   */
  async nameFreed(name: string, topics: Topics, timeoutMs: number): Promise<void> {
    const { clock, assignment } = this.options;
    const waits = [...assignment.topicsInAnyCase(name)].filter(({ topicId }) => topics.getById(topicId) === undefined)
      .map((former) => this.closedEverywhere(former));
    const key = name.toLowerCase();
    const removal = assignment.latest?.removed?.findLast((removed) => removed.name === key);
    if (removal !== undefined) waits.push(this.#appliedEverywhere(removal.version, timeoutMs + RESPONSE_WAIT_MS));
    if (waits.length === 0) return;
    if (!await finishesWithin(clock, timeoutMs, Promise.all(waits)) || !this.#mayWait) {
      throw new ChangeTimeoutError(name, "tell all brokers of the deletion of");
    }
  }

  /**
   * Follows up on topics that have just been read. While one differs from the assignment, this broker or the controller
   * has had an outdated answer from the volume. A report makes both read the topic again.
   */
  reconcile(names: Iterable<string>, topics: Topics): void {
    const { clock, membership, assignment } = this.options;
    const differs = (name: string) => {
      const known = topics.get(name);
      const assigned = assignment.topicOf(name);
      return !topics.isInDoubt(name) &&
        (known?.topicId !== assigned?.topicId || (known !== undefined && hash(stateOf(known)) !== assigned?.digest));
    };
    const before = this.#suspects;
    this.#suspects = new Set([...before, ...names].filter(differs));
    if (!this.#suspects.isSubsetOf(before)) this.#backoff.reset();
    if (this.#suspects.size === 0 || this.#stopped) return;
    // A topic that differs only later may simply be ahead of the assignment.
    const suspects = this.#suspects;
    this.#reconciling ??= clock.schedule(this.#backoff.nextMs(), () => {
      this.#reconciling = null;
      for (const name of suspects) if (differs(name)) void membership.report.topicChanged(name);
      this.reconcile([], topics);
    });
  }

  stop(): void {
    this.#reconciling?.cancel();
    this.#stopped = true;
    this.options.assignment.notify();
  }

  async #propagate(topic: { name: string }, isApplied: () => boolean, othersTimeoutMs: number): Promise<void> {
    const { membership, assignment } = this.options;
    await membership.report.topicChanged(topic.name);
    while (!isApplied() && this.#mayWait) await assignment.nextChange();
    await this.#appliedEverywhere(assignment.latest?.assignmentVersion ?? 0, othersTimeoutMs);
  }

  async #appliedEverywhere(version: number, timeoutMs: number): Promise<void> {
    const { clock, heartbeats } = this.options;
    await until(clock, () => !this.#mayWait || heartbeats.haveApplied(version), { intervalMs: POLL_MS, timeoutMs });
  }

  get #mayWait(): boolean {
    return !this.#stopped && this.options.membership.confirm() !== false;
  }
}
