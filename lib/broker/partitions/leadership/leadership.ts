/**
 * Applies assignments to this broker: leads the partitions and shards assigned to it, hands over those that move, and
 * drops those that are gone.
 *
 * Only an assignment that names the current session is applied. Its epochs are durable before anything is led under
 * them. A partition that another process may still write to is taken over at once, which fences that process. Any other
 * is opened on first use.
 */

import { Mutex } from "../../../base/async/mutex.ts";
import { type Clock, until } from "../../../base/clock.ts";
import { errorText, type Logger } from "../../../base/observability/logger.ts";
import {
  type Assignment,
  hasManualReplicas,
  hasTopic,
  leadershipKey,
  type PartitionAssignment,
  type Vacancy,
} from "../../../cluster/membership/assignment.ts";
import { isOfOtherTopic, type PartitionAtEpoch } from "../../../cluster/membership/broker_record.ts";
import type { Membership, MembershipListener } from "../../../cluster/membership/membership.ts";
import type { PartitionIndex } from "../../../cluster/membership/partition_index.ts";
import { PartitionMap } from "../../../cluster/membership/partition_map.ts";
import { GROUP_SHARDS, hash } from "../../../cluster/membership/shard_layout.ts";
import type { ManualLeaders } from "../../../cluster/topics/topic_plan.ts";
import { stateOf, type Topic, type TopicListener, type Topics } from "../../../cluster/topics/topic_registry.ts";
import { parsePartitionKey, partitionKey } from "../../../partition_state.ts";
import { DiskError } from "../../../volume/disk/disk.ts";
import type { Partition } from "../partition.ts";
import type { Arrival } from "../partition_moves.ts";
import type { Partitions } from "../partitions.ts";
import type { AssignmentView } from "./assignment_view.ts";
import type { TopicPropagation } from "./topic_propagation.ts";

/** The number of incoming handovers that are pending here is reported to the controller in steps of this size. */
const REPORTED_TAKEOVERS = 8;
/** Pause before an assignment is applied again after an error. */
const RETRY_MS = 500;
/** How long the creation of partitions waits for them to move to the brokers that its request names. */
const CHOSEN_LEADERS_WAIT = { intervalMs: 10, timeoutMs: 5000 };

/** Receives changes of coordinator shards, which are assigned like partitions. */
export interface CoordinatorListener {
  /** This broker now owns the shard. */
  lead(kind: string, shard: number, epoch: number): void;
  /** This broker no longer owns the shard. Resolves when nothing more is acknowledged for it. */
  resign(kind: string, shard: number): Promise<void>;
}

export interface LeadershipOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly membership: Membership;
  readonly topics: Topics;
  readonly partitions: Partitions;
  readonly coordinators: CoordinatorListener;
  readonly assignment: AssignmentView;
  readonly propagation: TopicPropagation;
  folderOf(topic: string, partition: number): string;
}

/** The partitions and shards that this broker leads, and their epochs. */
export class Leadership implements TopicListener, MembershipListener {
  #led = new PartitionMap<PartitionAssignment>();
  /** The assignment that `#led` matches in full, if any. */
  #followed: PartitionIndex | null = null;
  readonly #ledShards = new Map<string, { readonly epoch: number; handedOver: boolean }>();
  readonly #applying = new Mutex();
  #newest: Assignment | null = null;
  /** The handovers that are queued or running. */
  #handovers = 0;
  #stopped = false;
  readonly #firstApplied = Promise.withResolvers<void>();
  /** Resolves when the first assignment for this session has been applied. */
  readonly ready: Promise<void> = this.#firstApplied.promise;

  constructor(private readonly options: LeadershipOptions) {
    options.topics.subscribe(this);
    options.membership.listen(this);
    options.membership.report.addSource(() => ({ takeovers: this.#handovers - this.#handovers % REPORTED_TAKEOVERS }));
  }

  /** Applies an assignment after all earlier ones. */
  apply(assignment: Assignment): void {
    this.#newest = assignment;
    this.#applying.run(() => this.#apply(assignment)).catch((error) => {
      if (!(error instanceof DiskError)) reportError(error);
      this.options.logger.error("failed to apply the assignment; retrying", { error: errorText(error) });
      this.options.clock.schedule(RETRY_MS, () => {
        if (this.#newest === assignment) this.apply(assignment);
      });
    });
  }

  /** Ignores further assignments. Resolves when the current one has been applied. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#applying.settled;
  }

  async partitionsAdded(topic: Topic, firstPartition: number, leaders: ManualLeaders): Promise<void> {
    if (leaders.size > 0) {
      await this.options.membership.report.chooseLeaders(
        Array.from(leaders, ([partition, replicas]) => ({ topic: topic.name, partition, replicas })),
      );
    }
    const { clock, propagation } = this.options;
    const isServed = () => this.#isServedOrGone(topic, firstPartition);
    await propagation.added(topic, isServed);
    // The controller can find the partitions before it hears of the choices. It then moves them at once.
    if (this.#hasChosenLeaders(topic, leaders)) return;
    await until(clock, () => this.#hasChosenLeaders(topic, leaders), CHOSEN_LEADERS_WAIT);
    await propagation.added(topic, isServed);
  }

  async topicFound(topic: Topic): Promise<void> {
    if (!this.#isServedOrGone(topic, 0)) await this.partitionsAdded(topic, 0, new Map());
  }

  async topicClosing(topic: Topic): Promise<void> {
    for (let index = 0; index < topic.partitionCount; index++) this.#led.delete(topic.name, index);
    this.#followed = null;
    this.options.assignment.notify();
    await this.options.partitions.abandonTopic(topic.name);
  }

  topicConfigured(topic: Topic): void {
    this.options.partitions.applyConfig(topic.name);
  }

  topicAltered(name: string): void {
    void this.options.membership.report.topicChanged(name);
  }

  sealChanged(name: string): Promise<void> {
    return this.options.propagation.altered(name);
  }

  nameFreed(name: string, timeoutMs: number): Promise<void> {
    return this.options.propagation.nameFreed(name, this.options.topics, timeoutMs);
  }

  /** Reapplies the assignment, which may have arrived before this broker's write of its new lease returned. */
  sessionStarted(): void {
    if (this.#newest !== null) this.apply(this.#newest);
  }

  async sessionLost(): Promise<void> {
    // This comes first: nothing may be written after the session is lost.
    const closing = [this.options.partitions.abandonAll()];
    for (const key of this.#ledShards.keys()) {
      const { topic: kind, partition: shard } = parsePartitionKey(key)!;
      closing.push(this.options.coordinators.resign(kind, shard));
    }
    this.#led = new PartitionMap();
    this.#followed = null;
    this.#ledShards.clear();
    this.options.assignment.notify();
    await Promise.all(closing);
  }

  async #apply(assignment: Assignment): Promise<void> {
    if (this.#stopped) return;
    const { membership, topics } = this.options;
    const me = assignment.brokers.find(({ id }) => id === membership.name);
    const changesSeen = me?.changes ?? 0;
    const changed = await this.#followTopics(assignment, changesSeen);
    if (changed.size > 0) this.#followed = null;
    await membership.confirm();
    const before = this.options.assignment.partitions;
    this.options.assignment.update(assignment);
    this.options.propagation.reconcile(changed, topics);
    const known = new Set(
      assignment.topics?.filter(({ name, topicId }) => topics.get(name)?.topicId === topicId).map(({ name }) => name),
    );
    // An assignment with another broker epoch was made for an earlier session.
    if (membership.isValid() && me?.brokerEpoch === membership.brokerEpoch) {
      const isFirst = membership.report.assignmentVersion === 0;
      const gained = this.#follow(known, before);
      // A partition that appears after the start has records only if its topic is a copy, such as a clone.
      void this.options.partitions.openDoubtful(gained.filter((one) => isFirst || !one.hasFirstEpoch));
      this.#followShards(assignment.coordinators ?? []);
      if (this.options.assignment.isDrained(membership.nodeId)) this.#releaseUnused(assignment.partitions);
      const acted = { version: assignment.assignmentVersion, changesSeen };
      membership.report.assigned(acted, (released) => this.#isSettled(released), (choice) => {
        const entry = this.options.assignment.entryOf(choice.topic, choice.partition);
        const isGranted = entry !== undefined && hasManualReplicas(entry, choice.replicas ?? [choice.broker]);
        return isGranted || (choice.topic !== GROUP_SHARDS && topics.get(choice.topic) === undefined);
      });
      // The broker that changed a topic waits for this, and so do the moves to a broker that is starting.
      if (changed.size > 0 || isFirst) void membership.report.publish();
      this.#firstApplied.resolve();
    }
    this.options.assignment.notify();
  }

  #isSettled(released: PartitionAtEpoch): boolean {
    const { assignment } = this.options;
    const entry = assignment.entryOf(released.topic, released.partition);
    return entry === undefined || entry.epoch > released.epoch ||
      isOfOtherTopic(released, assignment.topicOf(released.topic));
  }

  /** Reloads the topics that changed, or on which this broker and the assignment disagree. Resolves to their names. */
  async #followTopics(assignment: Assignment, changesSeen: number): Promise<Set<string>> {
    const { topics, membership } = this.options;
    if (assignment.topics === undefined) return new Set();
    const view = this.options.assignment;
    const changed = new Set([...topics.all(), ...view.latest?.topics ?? []].map(({ name }) => name));
    // New topics that this process has just created or read. Topics that the controller has not seen yet are checked
    // against the assignment that follows their report.
    const current = new Set(
      membership.report.changesAfter(changesSeen).filter((name) => topics.isAsCreated(name) && !view.topicOf(name)),
    );
    for (const { name, topicId, revision, digest } of assignment.topics) {
      const before = view.topicOf(name);
      const known = topics.get(name);
      const isSame = before?.topicId === topicId && before.revision === revision && before.digest === digest;
      if (isSame && known?.topicId === topicId) changed.delete(name);
      else changed.add(name);
      if (before === undefined && known?.topicId === topicId && hash(stateOf(known)) === digest) current.add(name);
      else current.delete(name);
    }
    await topics.reloadEach(changed.difference(current));
    for (const name of changed) {
      const former = view.topicOf(name);
      if (former !== undefined && topics.isInDoubt(name) && !hasTopic(assignment, former)) {
        await topics.withdraw(former);
      }
    }
    return changed;
  }

  /**
   * Returns the partitions that are new to this broker, except those whose takeover it has queued.
   * @param known the topics that have the same id here and in the assignment
   */
  #follow(known: ReadonlySet<string>, before: PartitionIndex): Partition[] {
    const { membership: { name, report: { released } }, partitions, topics, assignment } = this.options;
    const index = assignment.partitions;
    const changes = this.#followed && index.changesSince(this.#followed);
    this.#followed = null;
    let isComplete = true;
    const gained: Partition[] = [];
    const vacancies = new Map(assignment.latest?.vacancies?.flatMap((one) => one.ended.map((key) => [key, one])));
    const releasedEpochs = new PartitionMap(
      released.filter((one) => !isOfOtherTopic(one, assignment.topicOf(one.topic))),
    );
    const isMine = (entry?: PartitionAssignment) => entry?.broker === name && known.has(entry.topic);
    for (const entry of changes ? new Set([...changes, ...index.moving()]) : index.entries) {
      if (entry.broker !== name) continue;
      const { topic, partition, epoch, moveTo } = entry;
      if (!known.has(topic) || partition >= (topics.get(topic)?.partitionCount ?? 0)) {
        isComplete = false;
        continue;
      }
      const ledEpoch = this.#led.get(topic, partition)?.epoch;
      if (ledEpoch !== epoch) {
        this.#led.set(entry);
        const { topicId } = topics.get(topic)!;
        const folder = this.options.folderOf(topic, partition);
        const former = before.get(topic, partition);
        const arrival = former && arrivalOf(entry, former, vacancies);
        const led = partitions.lead({ topic, topicId, index: partition, folder, leaderEpoch: epoch, arrival });
        // A failed topic deletion makes this broker lead the same epoch again. A released epoch must stay closed.
        if (releasedEpochs.get(topic, partition)?.epoch === epoch) void led.abandon();
        else if (arrival !== undefined || (former && former.broker !== name)) void this.#takeOverSoon(led);
        else if (ledEpoch === undefined) gained.push(led);
      }
      if (moveTo !== undefined) this.#handOver(entry);
    }
    for (const { topic, partition } of changes ?? this.#led.values()) {
      if (!this.#led.get(topic, partition) || isMine(index.get(topic, partition))) continue;
      this.#led.delete(topic, partition);
      // Another broker leads it, so further writes from here would never be read.
      void partitions.drop(topic, partition);
    }
    if (isComplete) this.#followed = index;
    return gained;
  }

  /** Releases all unopened partitions of a draining broker at once, since they need no closing. */
  #releaseUnused(entries: readonly PartitionAssignment[]): void {
    const { partitions, membership } = this.options;
    const unused = entries.filter(({ broker, topic, partition, epoch, moveTo }) => {
      if (broker !== membership.name || moveTo !== undefined) return false;
      const led = partitions.get(topic, partition);
      return led?.state === "unopened" && led.leaderEpoch === epoch;
    });
    if (unused.length === 0) return;
    for (const { topic, partition } of unused) void partitions.get(topic, partition)!.abandon();
    const endedMs = this.options.clock.wallMs();
    const released = unused.map(({ topic, partition, epoch }) => ({
      topic,
      topicId: partitions.get(topic, partition)?.topicId,
      partition,
      epoch,
      endedMs,
    }));
    void membership.report.release(released, "closed");
  }

  /** Called when a partition is led again after a folder move. Starts a handover requested in the meantime. */
  resumed(topic: string, partition: number): void {
    const entry = this.options.assignment.entryOf(topic, partition);
    if (entry?.broker === this.options.membership.name && entry.moveTo !== undefined) this.#handOver(entry);
    this.options.assignment.notify();
  }

  /** Closes a partition, cleanly unless it hangs, and releases it. */
  #handOver({ topic, partition, epoch }: PartitionAssignment): void {
    const { partitions, membership, logger } = this.options;
    const led = partitions.get(topic, partition);
    if (led === undefined || led.leaderEpoch !== epoch || led.isLeaving) return;
    const closing = led.relinquish().catch((error) => {
      if (!(error instanceof DiskError)) throw error;
      logger.error("failed to close partition cleanly", { topic, partition, error: errorText(error) });
    });
    void led.unlessHung(closing).then((isClosed) => {
      // The successor fences a hung write, as it does that of a broker without a session.
      if (!isClosed) void led.abandon();
      const syncedOffset = isClosed ? led.syncedOffset : undefined;
      const { closedMs: endedMs, topicId } = led;
      return membership.report.release([{ topic, topicId, partition, epoch, endedMs, syncedOffset }], "closed");
    });
  }

  #followShards(entries: readonly PartitionAssignment[]): void {
    const { membership, coordinators } = this.options;
    const mine = new Set<string>();
    for (const { broker, topic: kind, partition: shard, epoch, moveTo } of entries) {
      if (broker !== membership.name) continue;
      const key = partitionKey({ topic: kind, partition: shard });
      mine.add(key);
      if (this.#ledShards.get(key)?.epoch !== epoch) {
        this.#ledShards.set(key, { epoch, handedOver: false });
        coordinators.lead(kind, shard, epoch);
      }
      const led = this.#ledShards.get(key);
      if (moveTo === undefined || led === undefined || led.handedOver) continue;
      led.handedOver = true;
      void coordinators.resign(kind, shard)
        .then(() => membership.report.release([{ topic: kind, partition: shard, epoch }], "closed"));
    }
    for (const key of [...this.#ledShards.keys()]) {
      if (mine.has(key)) continue;
      this.#ledShards.delete(key);
      const { topic: kind, partition: shard } = parsePartitionKey(key)!;
      void coordinators.resign(kind, shard);
    }
  }

  async #takeOverSoon(partition: Partition): Promise<void> {
    const { partitions, membership } = this.options;
    const isHandover = partition.arrival?.handover !== undefined;
    if (isHandover) this.#handovers++;
    await partitions.takeovers.openWhenRoom(partition);
    if (isHandover && this.#handovers-- % REPORTED_TAKEOVERS === 0) void membership.report.publish();
  }

  #hasChosenLeaders({ name }: Topic, leaders: ManualLeaders): boolean {
    return leaders.entries().every(([partition, [preferred]]) => {
      const leadership = this.options.assignment.leadershipOf(name, partition);
      if (leadership === null) return true;
      return (leadership.replicas?.[0] ?? leadership.chosen) === preferred && leadership.movesTo === null;
    });
  }

  #isServedOrGone(topic: Topic, firstPartition: number): boolean {
    if (this.options.topics.getById(topic.topicId) === undefined) return true;
    if (this.options.assignment.topicOf(topic.name)?.topicId !== topic.topicId) return false;
    const { name, partitionCount } = topic;
    for (let partition = firstPartition; partition < partitionCount; partition++) {
      const entry = this.options.assignment.entryOf(name, partition);
      if (entry === undefined) return false;
      if (entry.broker === this.options.membership.name && !this.#led.get(name, partition)) return false;
    }
    return true;
  }
}

/** Returns how a partition has moved between two assignments; undefined if it has not. @param vacancies by leadership */
function arrivalOf(
  { topic, partition, broker, epoch }: PartitionAssignment,
  former: PartitionAssignment,
  vacancies: ReadonlyMap<string, Vacancy>,
): Arrival | undefined {
  // Without a higher epoch, the topic was recreated.
  if (epoch <= former.epoch) return undefined;
  const ended = leadershipKey({ topic, partition, epoch: epoch - 1 });
  const vacancy = vacancies.get(ended);
  // A handover that finds no successor brings the partition back to the same broker.
  if (former.broker === broker && vacancy?.cause !== "handover") return undefined;
  const syncedOffset = vacancy?.syncedOffsets?.[ended];
  return { from: former.broker, vacancy, handover: syncedOffset === undefined ? undefined : { syncedOffset } };
}
