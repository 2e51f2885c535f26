/**
 * Puts a new topic in the place of a live one, for a restore or an undelete. `replacement_files.ts` has the state.
 *
 * 1. Reserve the name, and seal the former topic. A broker that has read the seal takes no record for that topic, lets it
 *    join no transaction, and has its consumers wait for their offsets.
 * 2. Wait for an assignment that makes every later leader read the seal. Have all brokers read it, and compare the ends
 *    of their partitions with those that were confirmed.
 * 3. Abort the topic's open transactions.
 * 4. Delete the former topic, and publish the new one, which is sealed too.
 * 5. Commit the groups' offsets, and only then lift the seal and free the name.
 *
 * The deletion decides. A replacement that stops before it is taken back, and one that stops after it is finished: by its
 * own broker, or by the controller if that broker's session has ended.
 */

import { CoalescedTask } from "../../../base/async/coalesced_task.ts";
import { finishesWithin, onTicks, sleep, type Timer } from "../../../base/clock.ts";
import { ErrorCode, KafkaError } from "../../../base/errors.ts";
import type { Component } from "../../../base/lifecycle.ts";
import { errorText } from "../../../base/observability/logger.ts";
import type { Replacement } from "../../../cluster/topics/replacement_files.ts";
import { stateOf, type Topic, type Topics } from "../../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import type { Platform } from "../../../volume/platform.ts";
import { type Cluster, hasSession } from "../../partitions/leadership/cluster_view.ts";
import { ActiveGroupsError, writingProducerText } from "./active_groups.ts";
import type { CoordinatorCalls } from "./coordinator_calls.ts";
import { refusalOfFailure } from "./failures.ts";
import type { Ends, Extent } from "./snapshot_participant.ts";
import type { Snapshots } from "./snapshots.ts";

const TICK_MS = 1000;
/** How long a start keeps clients waiting for the replacements that a crash has left. */
const START_MS = 5000;
/** How long a preview watches for a producer. */
const WATCH_MS = 500;

/** A topic that is to be replaced, as its leaders have described it. */
export interface ReplacedTopic {
  readonly topic: Topic;
  /** By partition; null for one that is offline. */
  readonly extents: readonly (Extent | null)[];
  readonly activeGroups: readonly string[];
  /** Whether it can be undeleted afterwards. */
  readonly isKept: boolean;
}

export interface TopicReplacementsOptions extends Pick<Platform, "clock" | "logger"> {
  readonly nodeId: number;
  readonly session: { readonly brokerEpoch: number };
  readonly cluster: Pick<Cluster, "controllerId" | "registered">;
  readonly topics: Topics;
  readonly topicStore: FolderTopicStore;
  readonly snapshots: Snapshots;
  readonly coordinatorCalls: CoordinatorCalls;
}

/** Methods throw `KafkaError` or `DiskError`. */
export class TopicReplacements implements Component {
  /** The IDs of the new topics that this broker is putting in place. */
  readonly #running = new Set<string>();
  /** The topics that this broker has seen sealed, or has not finished replacing. */
  readonly #watched = new Set<string>();
  readonly #settling = new CoalescedTask(() => this.#settleAbandoned());
  /** The live sessions at the controller's last look at the volume. */
  #seenSessions = "";
  #loggedProblem = "";
  #timer: Timer | null = null;

  constructor(private readonly options: TopicReplacementsOptions) {
    options.topics.subscribe({ topicConfigured: ({ name, isSealed }) => void (isSealed && this.#watched.add(name)) });
  }

  async start(): Promise<void> {
    const { clock, topics } = this.options;
    for (const { name, isSealed } of topics.all()) if (isSealed) this.#watched.add(name);
    this.#timer = onTicks(clock, TICK_MS, () => this.#tick());
    await finishesWithin(clock, START_MS, this.#tick());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /**
   * Describes a topic before its replacement. Unless this is a trial, refuses if it is in use.
   * @param endOffsets those that were confirmed. Default: the present ones.
   */
  async inspect(
    topic: Topic,
    order: { endOffsets?: Ends | undefined; validateOnly?: boolean },
  ): Promise<ReplacedTopic> {
    const { clock, snapshots, coordinatorCalls, topicStore } = this.options;
    let extents = await snapshots.measure(topic, "measure", order.endOffsets ?? []);
    const ends = order.endOffsets ?? endsOf(extents);
    if (order.validateOnly && !order.endOffsets) {
      extents = await sleep(clock, WATCH_MS).then(() => snapshots.measure(topic, "measure", ends));
    }
    const activeGroups = await coordinatorCalls.activeGroupsOf(topic);
    if (!order.validateOnly) requireUnused(topic.name, activeGroups, ends, extents);
    return { topic, extents, activeGroups, isKept: topicStore.deleted.retentionMs > 0 };
  }

  /**
   * Gives the name of `replaced` to a staged topic, whose folder this then owns.
   * @param requireConditions called under the change lock
   */
  async replace(
    replaced: ReplacedTopic,
    staged: Pick<Replacement, "topicId" | "offsets" | "shareGroups">,
    requireConditions: () => void,
  ): Promise<Topic> {
    const { nodeId, session: { brokerEpoch }, topics, topicStore, snapshots, coordinatorCalls } = this.options;
    const { topic, topic: { name, topicId: formerId } } = replaced;
    const one = { ...staged, name, formerId, nodeId, brokerEpoch };
    const requireUnchanged = () => {
      requireConditions();
      const present = topics.getById(formerId);
      if (present && stateOf({ ...present, isSealed: false }) === stateOf({ ...topic, isSealed: false })) return;
      throw new KafkaError(ErrorCode.INVALID_REQUEST, `topic ${name} was changed meanwhile; try again`);
    };
    let mayHaveDeleted = false;
    const steps = async () => {
      await this.settleAbandoned();
      await topicStore.replacements.prepare(one);
      await topics.whileUnchanged([name], name, async (fence) => {
        requireUnchanged();
        if (!await topicStore.replacements.reserves(fence, name)) {
          return await topicStore.replacements.begin(fence, one);
        }
        throw new KafkaError(ErrorCode.INVALID_REQUEST, `topic ${name} is being replaced already`);
      });
      await topics.announceSeal(name);
      const ends = endsOf(replaced.extents);
      const extents = await snapshots.measure(topic, "sealed", ends);
      requireUnused(name, await coordinatorCalls.activeGroupsOf(topic), ends, extents);
      await coordinatorCalls.abortTransactionsIn(name);
      await topics.swap(one, () => {
        requireUnchanged();
        mayHaveDeleted = true;
      });
    };
    this.#running.add(one.topicId);
    const [attempt] = await Promise.allSettled([steps()]);
    const [settled] = await Promise.allSettled([this.#settle(one, mayHaveDeleted)]);
    this.#running.delete(one.topicId);
    if (settled.status === "fulfilled" && settled.value) return settled.value;
    this.#watched.add(name);
    if (settled.status === "rejected" && mayHaveDeleted) {
      const problem = `the brokers will finish replacing ${name}, or take that back, as soon as they can`;
      throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, `${problem}: ${refusalOfFailure(settled.reason).message}`);
    }
    if (attempt.status === "rejected") throw attempt.reason;
    throw new KafkaError(ErrorCode.REQUEST_TIMED_OUT, `topic ${name} was changed meanwhile; check it`);
  }

  /** Finishes or takes back the replacements that nobody works on. */
  settleAbandoned(): Promise<void> {
    return this.#settling.run("");
  }

  /** Returns the topics that take no records, or are missing, because this broker fails to end their replacement. */
  unreplacedTopics(): string[] {
    return this.#loggedProblem === "" ? [] : [...this.#watched];
  }

  /** An idle cluster causes no file operation here: only the end of a session can leave a replacement behind. */
  async #tick(): Promise<void> {
    const { nodeId, cluster, logger } = this.options;
    const sessions = cluster.controllerId !== nodeId
      ? ""
      : `${cluster.registered().map(({ alive, record }) => alive && `${record.nodeId}/${record.epoch}`)}.`;
    if (sessions === this.#seenSessions && this.#watched.size === 0) return;
    const problem = await this.settleAbandoned().then(() => "", errorText);
    if (problem === "") this.#seenSessions = sessions;
    else if (problem !== this.#loggedProblem) {
      logger.error("a replacement of a topic cannot be ended yet", { error: problem });
    }
    this.#loggedProblem = problem;
  }

  async #settleAbandoned(): Promise<void> {
    const { logger, topics, topicStore } = this.options;
    const all = await topicStore.replacements.list();
    for (const { name } of all) this.#watched.add(name);
    for (const one of all.filter((one) => this.#mustSettle(one))) {
      const outcome = await this.#settle(one, true) ? "finished" : "taken back";
      logger.warn("an interrupted replacement of a topic has ended", { topic: one.name, outcome });
    }
    // Whoever has lifted a seal may have died before it could report that.
    for (const name of [...this.#watched].filter((name) => !all.some((one) => one.name === name))) {
      await topics.reload(name);
      if (!topics.get(name)?.isSealed) this.#watched.delete(name);
    }
  }

  #mustSettle({ topicId, nodeId, brokerEpoch }: Replacement): boolean {
    const { cluster } = this.options;
    if (nodeId === this.options.nodeId) return !this.#running.has(topicId);
    return cluster.controllerId === this.options.nodeId && !hasSession(cluster, { nodeId, brokerEpoch });
  }

  /**
   * Ends a replacement, from any state. Resolves to the new topic, unless that was given up.
   * @param mayHaveDeleted if not, a former topic that is gone was deleted by somebody else
   */
  async #settle(one: Replacement, mayHaveDeleted: boolean): Promise<Topic | undefined> {
    const { topics, topicStore, coordinatorCalls } = this.options;
    const { name, topicId } = one;
    const discarded = await topics.whileUnchanged([name], name, async (fence) => {
      const isDecided = mayHaveDeleted && (topics.get(name)?.topicId ?? topicId) === topicId;
      return isDecided ? null : await topicStore.replacements.takeBack(fence, one);
    });
    if (discarded === null) await topics.swap(one);
    const topic = topics.getById(topicId);
    // Until now, the offsets under this name were those of the former topic.
    if (topic) await coordinatorCalls.restoreOffsets(topic, one.offsets, one.shareGroups);
    await topicStore.replacements.end(one);
    await topics.announceSeal(name);
    if (discarded === null) return topic;
    await topicStore.leftovers.removeTopic(discarded);
  }
}

function endsOf(extents: ReplacedTopic["extents"]): Ends {
  return extents.map((one) => one?.end ?? null);
}

/** A partition that was offline at only one of the two moments may have taken records that nobody can count. */
function requireUnused(name: string, activeGroups: readonly string[], ends: Ends, extents: ReplacedTopic["extents"]) {
  if (activeGroups.length > 0) throw new ActiveGroupsError({ activeGroups });
  if (extents.some((one) => one?.isWritten)) throw new KafkaError(ErrorCode.INVALID_REQUEST, writingProducerText(name));
  const index = extents.findIndex((one, at) => (one === null) !== ((ends[at] ?? null) === null));
  if (index < 0) return;
  const change = extents[index] ? "come back" : "gone offline";
  throw new KafkaError(ErrorCode.INVALID_REQUEST, `partition ${name}/${index} has ${change} meanwhile; try again`);
}
