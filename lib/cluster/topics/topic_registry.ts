/**
 * The in-memory registry of the cluster's topics, backed by their folders on the volume.
 *
 * Invariants:
 * - A topic that can be looked up is durable on the volume (folder, id, settings).
 * - No two topics have equal or colliding names, and a topic id is never reused.
 * - A change rereads the topic, checks and writes while it holds the cluster's change lock, so every check holds until
 *   the change is done. It prepares new folders before, and waits for the other brokers afterwards.
 *
 * A {@link Topic} is an immutable snapshot; each change creates a new one.
 */

import { repairAdvice } from "../../base/advice.ts";
import { Barrier } from "../../base/async/barrier.ts";
import { KeyedMutex } from "../../base/async/mutex.ts";
import { settleAll } from "../../base/async/settle_all.ts";
import { type Clock, finishesWithin, type Random, whenSettled } from "../../base/clock.ts";
import { ErrorCode, isRefusal, type Refusal, refuse } from "../../base/errors.ts";
import type { Logger } from "../../base/observability/logger.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { dataFoldersOf } from "../../config/data_folder_settings.ts";
import type { SettingValue } from "../../config/setting.ts";
import {
  effectiveSettings,
  KEEP_RECORDS,
  overridesFromJson,
  overridesToJson,
  type TopicOverrides,
} from "../../config/topic_config.ts";
import { brokerSynonyms, type TopicSettingName, type TopicSettingValues } from "../../config/topic_settings.ts";
import { DiskError, ignoreDiskError, isHung } from "../../volume/disk/disk.ts";
import { unfitNameText } from "../../volume/disk/unfit_names.ts";
import {
  type ChangeFence,
  ChangeTimeoutError,
  DEFAULT_CHANGE_TIMEOUT_MS,
  refusalOfChange,
} from "../../volume/state/change_lock.ts";
import { GROUP_SHARD_COUNT } from "../membership/shard_layout.ts";
import { REPLACED, type TopicDefinition } from "./deleted_topics.ts";
import { warnIfOversized } from "./oversized_limits.ts";
import type { Replacement } from "./replacement_files.ts";
import type { StoredConfig, StoredTopic, TopicIdentity } from "./topic_files.ts";
import { collisionKey, OFFSETS_TOPIC, topicNameProblem, unknownTopic } from "./topic_name.ts";
import { type ManualLeaders, MAX_PARTITIONS_PER_REQUEST, nameTaken, type TopicPlan } from "./topic_plan.ts";
import type { FolderTopicStore } from "./topic_store.ts";

/** Limit of topics that are prepared concurrently, so that the first of a large request are done early. */
const CREATED_AT_ONCE = 64;
const RELOADED_AT_ONCE = 64;
/** Interval between attempts to reread a topic whose files are hung. */
const POSTPONE_MS = 1000;
/** How long the listeners get to close a deleted topic. A hung file must not hold up other topics. */
const CLOSE_TIMEOUT_MS = 1000;

/** `__consumer_offsets` is never created or deleted, so its id is the same on every volume. */
const OFFSETS_TOPIC_ID = "6b616173-6f66-4673-a574-730000000001";

/** An immutable snapshot of a topic. */
export interface Topic {
  readonly name: string;
  readonly topicId: string;
  /** Partitions are numbered from 0 to this, exclusive. */
  readonly partitionCount: number;
  /** The factor at creation; 1 if absent. The assignment has the current replica lists. */
  readonly replicationFactor?: number | undefined;
  /** For these two, see {@link StoredTopic}. */
  readonly origins?: readonly string[] | undefined;
  readonly lifeId?: string | undefined;
  /** Whether the topic is being replaced, and takes no records meanwhile. */
  readonly isSealed?: boolean | undefined;
  readonly overrides: TopicOverrides;
  /** The values in effect: overrides over the broker's defaults. */
  readonly settings: TopicSettingValues;
}

/** Receives topic changes. Returned promises are awaited before the change completes. */
export interface TopicListener {
  /** The topic is durable. Partitions from `firstPartition` on are new; `leaders` are their manually chosen leaders. */
  partitionsAdded?(topic: Topic, firstPartition: number, leaders: ManualLeaders): void | Promise<void>;
  /** The topic can no longer be looked up: close every handle on its files. Its deletion may still fail. */
  topicClosing?(topic: Topic): void | Promise<void>;
  /** The topic's deletion is final. */
  topicDeleted?(topic: Topic): void | Promise<void>;
  /** The topic's folder is gone without a deletion, and may come back. */
  topicVanished?(topic: Topic): void;
  /** A request to create the topic found that it exists. Another broker may have created it a moment ago. */
  topicFound?(topic: Topic): void | Promise<void>;
  /** The name is free on the volume, and may be reused when this resolves. @throws {ChangeTimeoutError} */
  nameFreed?(name: string, timeoutMs: number): void | Promise<void>;
  /** The values in effect may have changed. */
  topicConfigured?(topic: Topic): void;
  /** The topic's overrides changed here, a failed change may have taken effect, or a late reload found a change. */
  topicAltered?(name: string): void;
  /** The topic's seal was set or lifted here. Resolves when any broker that begins to lead the topic would know. */
  sealChanged?(name: string): Promise<void>;
}

export interface TopicsOptions {
  readonly store: FolderTopicStore;
  readonly clock: Clock;
  readonly config: BrokerConfig;
  readonly random: Random;
  readonly logger: Logger;
  /** Resolves when no process has a file of a deleted topic open any more; the files are removed then. */
  closedEverywhere?(topic: TopicIdentity): Promise<void>;
  /** Returns why there is no room for new partitions; null if there is. */
  noRoom?(): string | null;
  /** Returns the ID that a topic must get when it is created, if any. */
  readonly formerTopicId?: ((name: string) => string | undefined) | undefined;
}

/** The topic registry. A change that has not begun to commit after its `timeoutMs` is dropped. */
export class Topics {
  #version = 0;
  readonly #byName = new Map<string, Topic>();
  readonly #byId = new Map<string, Topic>();
  readonly #namesByCollisionKey = new Map<string, Set<string>>();
  readonly #foreignConfig = new Map<string, Readonly<Record<string, unknown>>>();
  /** The ids of the topics whose settings cannot be read. */
  readonly #lostConfigs = new Set<string>();
  /** Orders the requests to this broker, by collision key. */
  readonly #requests = new KeyedMutex();
  /** Orders reads and writes of the volume, by collision key, so that a slow read cannot undo a change in memory. */
  readonly #access = new KeyedMutex();
  readonly #creationSlots = new KeyedMutex<number>();
  #creations = 0;
  /** Topics that are created together are reported together, so that one assignment serves all. */
  readonly #written: Barrier;
  /** The same for topics that are deleted together. */
  readonly #removed: Barrier;
  /** The collision keys that this process is changing under the lock. */
  readonly #changing = new Set<string>();
  /** Topics that could not be reread because their files are hung. */
  readonly #postponed = new Set<string>();
  /** Topics that could not be reread yet, or are no longer served although their deletion may still fail. */
  readonly #inDoubt = new Set<string>();
  /** The topics that are no longer served, but whose end is known only once they can be reread. By name. */
  readonly #withdrawn = new Map<string, Topic>();
  /** The snapshots of the topics that this process created, until they are reread or changed. */
  readonly #created = new WeakSet<Topic>();
  /** The partition counts in the assignment, by topic id, while the topics are loaded. */
  #countsAtStart = new Map<string, number>();
  /** The settings that all topics without overrides share. */
  #defaults: TopicSettingValues | null = null;
  #listeners: TopicListener[] = [];
  readonly #options: TopicsOptions;

  /** The topics that clients can see and read: the stored ones and `__consumer_offsets`. */
  readonly readable: Pick<Topics, "get" | "getById" | "all"> = {
    get: (name) => name === OFFSETS_TOPIC ? this.#offsetsTopic : this.get(name),
    getById: (topicId) => topicId === OFFSETS_TOPIC_ID ? this.#offsetsTopic : this.getById(topicId),
    all: () => [...this.all(), this.#offsetsTopic],
  };
  readonly #offsetsTopic: Topic;

  private constructor(options: TopicsOptions) {
    this.#options = options;
    this.#written = new Barrier(options.clock);
    this.#removed = new Barrier(options.clock);
    const overrides: TopicOverrides = new Map<TopicSettingName, SettingValue>([
      ["cleanup.policy", ["compact"]],
      ["compression.type", "producer"],
    ]);
    this.#offsetsTopic = this.#snapshotOf(
      { name: OFFSETS_TOPIC, topicId: OFFSETS_TOPIC_ID },
      GROUP_SHARD_COUNT,
      overrides,
    );
    const affecting = new Set(Object.values(brokerSynonyms).flatMap((synonyms) => synonyms.map(({ name }) => name)));
    affecting.add("producer.id.expiration.ms").add("snapshot.interval.ms");
    const checkSizeLimit = () =>
      warnIfOversized(options.logger, "message.max.bytes", options.config.get("message.max.bytes"));
    checkSizeLimit();
    options.config.onChange((changed) => {
      if (changed.has("message.max.bytes")) checkSizeLimit();
      if ([...changed].some((name) => affecting.has(name))) this.#reconfigureAll();
    });
  }

  /** Loads all topics from the volume. @throws {DiskError} */
  static async load(options: TopicsOptions): Promise<Topics> {
    const topics = new Topics(options);
    topics.#countsAtStart = await options.store.assignedCounts();
    for (const stored of await options.store.scan()) {
      if (topics.#layoutOf(stored).missing.length === 0) topics.#register(stored);
      else await topics.reload(stored.name);
    }
    topics.#countsAtStart.clear();
    await options.store.vanished.search(({ topicId }) => topics.#byId.has(topicId));
    return topics;
  }

  /** Rereads a topic that another broker may have created, changed or deleted. @throws {DiskError} */
  async reload(name: string): Promise<void> {
    let lacksConfig = false;
    const needsRepair = await this.#access.run(collisionKey(name), async () => {
      const found = await this.#options.store.peekTopic(name, "current");
      if (found === "no id") return true;
      const stored = await this.#unlessCopy(found);
      if (stored !== null && this.#layoutOf(stored).missing.length > 0) return true;
      const config = stored && this.#lostConfigOf(stored);
      lacksConfig = config !== null;
      await this.#adopt(name, stored && config ? { ...stored, config } : stored);
      return false;
    });
    const repair = () => this.#locked(name, DEFAULT_CHANGE_TIMEOUT_MS, () => Promise.resolve());
    if (needsRepair) await repair();
    // Best effort: the topic is served without its settings files, and a failure would hold up the assignment.
    else if (lacksConfig) await repair().catch(ignoreDiskError);
  }

  /** Rereads several topics; see {@link reload}. One whose files are hung is reread later. @throws {DiskError} */
  async reloadEach(names: Iterable<string>): Promise<void> {
    const slots = new KeyedMutex<number>();
    await settleAll(
      Array.from(names, (name, at) => slots.run(at % RELOADED_AT_ONCE, () => this.#reloadOrPostpone(name))),
    );
  }

  async #reloadOrPostpone(name: string): Promise<void> {
    if (this.#postponed.has(name)) return;
    const { clock, config } = this.#options;
    const before = this.#fingerprintOf(name);
    const reloading = this.reload(name);
    try {
      // Bound the wait: a hung read fails, but the write of a change may never return.
      const limitMs = this.#changing.has(collisionKey(name)) ? POSTPONE_MS : config.get("broker.session.timeout.ms");
      if (await finishesWithin(clock, limitMs, reloading)) return;
    } catch (error) {
      if (!isHung(error)) throw error;
    }
    this.#postponed.add(name);
    this.#inDoubt.add(name);
    const catchUp = async () => {
      this.#postponed.delete(name);
      await this.#reloadOrPostpone(name).catch((error) => {
        if (!(error instanceof DiskError)) throw error;
        // Retry, because nothing else would reload the topic.
        this.#postponed.add(name);
        clock.schedule(POSTPONE_MS, catchUp);
      });
      // The last assignment used stale topic data. Notify the controller so that it plans again.
      if (this.#fingerprintOf(name) !== before) await this.#notify((listener) => listener.topicAltered?.(name));
    };
    whenSettled(reloading, () => clock.schedule(POSTPONE_MS, catchUp));
  }

  /** Stops serving a topic that the controller has found to be gone, while its files hang and it cannot be reread here. */
  async withdraw({ topicId }: TopicIdentity): Promise<void> {
    const topic = this.#byId.get(topicId);
    if (topic === undefined) return;
    this.#unregister(topic);
    this.#withdrawn.set(topic.name, topic);
    await this.#retire("topicClosing", topic);
  }

  #fingerprintOf(name: string): string {
    const topic = this.#byName.get(name);
    return topic === undefined ? "" : `${topic.topicId} ${stateOf(topic)}`;
  }

  /** Rereads all topics; see {@link reload}. @throws {DiskError} */
  async reloadAll(): Promise<void> {
    const outdated = new Set(this.#byName.keys());
    for (const stored of await this.#options.store.scan({ skipsHung: true })) {
      const present = this.#byName.get(stored.name);
      const isCurrent = present?.topicId === stored.topicId && stored.config !== null &&
        !this.#lostConfigs.has(stored.topicId) &&
        stateOf(present) ===
          stateOf({ ...stored, ...this.#layoutOf(stored), ...overridesFromJson(stored.config ?? {}) });
      if (isCurrent) outdated.delete(stored.name);
      else outdated.add(stored.name);
    }
    await this.reloadEach(outdated);
  }

  /** Rereads a topic under the lock, creates the partitions that a crash left out, and restores lost settings. */
  async #reloadLocked(fence: ChangeFence, name: string): Promise<void> {
    const { store, logger } = this.#options;
    const stored = await this.#unlessCopy(await store.readTopic(fence, name));
    const missing = stored === null ? [] : this.#layoutOf(stored).missing;
    if (stored !== null && missing.length > 0) {
      logger.warn("creating missing partitions", { topic: name, partitions: missing.join(", ") });
      await store.staging.stagePartitions(stored, missing, (publish) => publish(fence));
    }
    const config = stored && this.#lostConfigOf(stored);
    if (config) {
      logger.warn("topic settings and their copy are gone; restoring them from memory", { topic: name });
      await store.writeConfig(fence, stored, config).catch((error) => {
        if (!(error instanceof DiskError)) throw error;
        logger.error("topic settings could not be restored yet", { topic: name, error: String(error) });
      });
    }
    await this.#adopt(name, config ? { ...stored, config } : stored);
  }

  async #unlessCopy(stored: StoredTopic | null): Promise<StoredTopic | null> {
    return stored && await this.#options.store.isCopy(stored, this.#byId.get(stored.topicId)) ? null : stored;
  }

  /** Returns the settings that a topic had, if their files are gone. kaas never removes them. */
  #lostConfigOf({ topicId, config }: StoredTopic): StoredConfig | null {
    const overrides = this.#byId.get(topicId)?.overrides;
    if (config !== undefined || !overrides?.size || overrides === KEEP_RECORDS) return null;
    return { ...this.#foreignConfig.get(topicId), ...overridesToJson(overrides) };
  }

  /** Updates the registry to match the topic that is stored under `name`, if any. */
  async #adopt(name: string, stored: StoredTopic | null): Promise<void> {
    const present = this.#byName.get(name) ?? this.#withdrawn.get(name);
    if (present !== undefined && present.topicId !== stored?.topicId) {
      const end = await this.#options.store.deletion.wasDeleted(present) ? "topicDeleted" : "topicVanished";
      // Without the volume, every topic seems gone, although other brokers still serve them.
      if (end === "topicVanished") {
        await this.#options.store.requireMounted();
        await this.#options.store.vanished.check(present);
      }
      this.#unregister(present);
      await Promise.all([this.#retire("topicClosing", present), this.#retire(end, present)]);
    }
    if (stored !== null) this.#register(stored);
    this.#withdrawn.delete(name);
    this.#inDoubt.delete(name);
  }

  #register(stored: StoredTopic): void {
    const { partitionCount, ignored } = this.#layoutOf(stored);
    if (ignored !== null) {
      this.#options.logger.warn("folder ignored: partition index out of range", {
        topic: stored.name,
        folder: ignored,
      });
    }
    const present = this.#byId.get(stored.topicId);
    const topic = this.#snapshotOf(stored, partitionCount, this.#overridesOf(stored));
    if (present?.name === topic.name && stateOf(present) === stateOf(topic)) this.#created.delete(present);
    else this.#putConfigured(topic);
  }

  #layoutOf(stored: StoredTopic): PartitionLayout {
    const { topicId } = stored;
    return layoutOf(stored, this.#byId.get(topicId)?.partitionCount ?? this.#countsAtStart.get(topicId) ?? 0);
  }

  #overridesOf({ name, topicId, config, hasConfig }: StoredTopic): TopicOverrides {
    const { logger } = this.#options;
    if (config === null || (config === undefined && hasConfig)) {
      const [home] = dataFoldersOf(this.#options.config);
      logger.error(`topic settings and their copy are damaged or missing; alter them, or ${repairAdvice(home)}`, {
        topic: name,
      });
      this.#lostConfigs.add(topicId);
      const known = this.#byId.get(topicId)?.overrides;
      return known?.size ? known : KEEP_RECORDS;
    }
    this.#lostConfigs.delete(topicId);
    const { overrides, foreign } = overridesFromJson(config ?? {});
    const unknown = Object.keys(foreign);
    if (unknown.length > 0 && !this.#foreignConfig.has(topicId)) {
      logger.warn("topic settings without effect", { topic: name, keys: unknown.join(", ") });
    }
    this.#foreignConfig.set(topicId, foreign);
    return overrides;
  }

  /** Registers a listener for all future changes. Returns a function that removes it. */
  subscribe(listener: TopicListener): () => void {
    this.#listeners.push(listener);
    return () => void (this.#listeners = this.#listeners.filter((one) => one !== listener));
  }

  get(name: string): Topic | undefined {
    return this.#byName.get(name);
  }

  getById(topicId: string): Topic | undefined {
    return this.#byId.get(topicId);
  }

  /** Returns whether this process created the topic empty, and has neither changed nor reread it since. */
  isAsCreated(name: string): boolean {
    const topic = this.#byName.get(name);
    return topic !== undefined && this.#created.has(topic);
  }

  /** Returns whether the volume may have a topic of this name that {@link get} lacks or has with another id. */
  isInDoubt(name: string): boolean {
    return this.#inDoubt.has(name);
  }

  /** Returns whether a topic is known to have been deleted, rather than lost or not read yet. @throws {DiskError} */
  async wasDeleted(topic: TopicIdentity): Promise<boolean> {
    const isGone = () => this.readable.getById(topic.topicId) === undefined && !this.isInDoubt(topic.name);
    return isGone() && await this.#options.store.deletion.wasDeleted(topic) && isGone();
  }

  /** Returns the names of the topics whose folders have vanished without a deletion. */
  vanishedNames(): string[] {
    return this.#options.store.vanished.names();
  }

  /** Returns all topics, in no particular order. */
  all(): Iterable<Topic> {
    return this.#byName.values();
  }

  /** Changes whenever a topic does. */
  get version(): number {
    return this.#version;
  }

  get lostConfigCount(): number {
    return this.#lostConfigs.size;
  }

  get size(): number {
    return this.#byName.size;
  }

  /** Returns the names of the topics with this collision key. */
  namesLike(key: string): readonly string[] {
    return [...this.#namesByCollisionKey.get(key) ?? []];
  }

  /** Creates the topic that `plan` returns. Resolves when the topic of that name is durable and usable. */
  async create(name: string, plan: () => TopicPlan | Refusal, timeoutMs?: number): Promise<Topic | Refusal> {
    const outcome = await this.#request(name, timeoutMs, async (leftMs) => {
      await this.reloadEach(new Set([name, ...this.namesLike(collisionKey(name))]));
      const planned = plan();
      if (isRefusal(planned)) return planned;
      if (!await this.#options.store.staging.canHold(name)) {
        return refuse(ErrorCode.INVALID_TOPIC_EXCEPTION, unfitNameText(name));
      }
      if (planned.content === undefined && await this.#options.store.isBeingImported(name)) {
        const advice = `wait for its cut-over, or remove its copy with "kaas import-kafka --discard --topics ${name}"`;
        return refuse(ErrorCode.POLICY_VIOLATION, `topic ${name} is being imported; ${advice}`);
      }
      await this.#notify((listener) => listener.nameFreed?.(name, leftMs()));
      await this.#options.store.deletion.finishDeletion(name, leftMs());
      const write = () => this.#writeExclusively(planned, leftMs);
      // Report a topic with manually chosen leaders at once, without waiting for concurrent creations. Meanwhile a
      // controller in this process could assign the topic without knowing those leaders.
      const topic = await (planned.leaders.size > 0 ? write() : this.#written.after(write));
      return isRefusal(topic) ? topic : { topic, leaders: planned.leaders };
    });
    if (!isRefusal(outcome)) {
      await this.#notify((listener) => listener.partitionsAdded?.(outcome.topic, 0, outcome.leaders));
      return outcome.topic;
    }
    const found = outcome.errorCode === ErrorCode.TOPIC_ALREADY_EXISTS ? this.#byName.get(name) : undefined;
    if (found !== undefined) await this.#notify((listener) => listener.topicFound?.(found));
    return outcome;
  }

  /** Refuses new partitions on a full volume: they would use up the reserve that existing partitions need. */
  #refusalIfFull(): Refusal | null {
    const reason = this.#options.noRoom?.();
    return reason ? refuse(ErrorCode.KAFKA_STORAGE_ERROR, reason) : null;
  }

  async #writeExclusively(plan: TopicPlan, leftMs: () => number): Promise<Topic | Refusal> {
    const { writing } = await this.#creationSlots.run(this.#creations++ % CREATED_AT_ONCE, async () => {
      const writing = this.#write(plan, leftMs);
      // A creation that hangs gives up its slot.
      await finishesWithin(this.#options.clock, this.#options.config.get("broker.session.timeout.ms"), writing);
      return { writing };
    });
    return await writing;
  }

  /** Writes a new topic, unless another broker takes its name first. */
  async #write(plan: TopicPlan, leftMs: () => number): Promise<Topic | Refusal> {
    const { name, partitionCount, replicationFactor, origins, lifeId, overrides, content } = plan;
    if (leftMs() <= 0) throw new ChangeTimeoutError(name);
    const noRoom = this.#refusalIfFull();
    if (noRoom !== null) return noRoom;
    const config = overridesToJson(overrides);
    const partitions = range(0, partitionCount);
    const topicId = this.#options.formerTopicId?.(name) ?? this.newId();
    const stored = { name, topicId, replicationFactor, origins, lifeId, config, partitions };
    const commit = async (publish: (fence: ChangeFence) => Promise<void>, keep: () => void) => {
      if (content) await content.beforeCommit(topicId);
      if (content?.replace) {
        keep();
        await content.replace(topicId);
        return this.#byId.get(topicId) ?? unknownTopic(name);
      }
      return await this.#exclusively(name, leftMs(), async (fence) => {
        const taken = await this.#refusalIfTaken(fence, name);
        if (taken !== null) return taken;
        content?.requireConditions?.();
        await publish(fence);
        // Compute the settings only now: the broker's defaults may have changed during the write.
        const topic = this.#snapshotOf(stored, partitionCount, content?.overrides() ?? overrides);
        this.#put(topic);
        if (content === undefined) this.#created.add(topic);
        return topic;
      });
    };
    return await this.#options.store.staging.stageTopic(stored, commit, content);
  }

  /** Rereads a topic whose seal this process has set or lifted, and tells the other brokers. @throws {DiskError} */
  async announceSeal(name: string): Promise<void> {
    await this.reload(name);
    await this.#notify((listener) => listener.sealChanged?.(name));
  }

  /**
   * Publishes the new topic of a replacement, if that is still staged. Both renames are one change, so that clients rarely
   * find the name unused.
   * @param beforeDeletion if given, the former topic is deleted first, unless this throws @throws {DiskError}
   */
  async swap(replacement: Replacement, beforeDeletion?: () => void): Promise<void> {
    const { store } = this.#options;
    const { name, topicId, formerId } = replacement;
    const isOpenElsewhere = await this.#locked(name, DEFAULT_CHANGE_TIMEOUT_MS, async (fence) => {
      if (!await store.replacements.isStaged(replacement)) return false;
      beforeDeletion?.();
      if (beforeDeletion) await this.#delete(fence, this.#byId.get(formerId)!, REPLACED);
      if (store.deletion.isDeleting(name)) return true;
      await store.staging.publishKept(fence, replacement);
      await this.#reloadLocked(fence, name);
      return false;
    });
    if (isOpenElsewhere) {
      await this.#notify((listener) => listener.nameFreed?.(name, DEFAULT_CHANGE_TIMEOUT_MS));
      await store.deletion.finishDeletion(name);
      return await this.swap(replacement);
    }
    const topic = this.#byId.get(topicId);
    if (topic && !beforeDeletion) await this.#notify((listener) => listener.partitionsAdded?.(topic, 0, new Map()));
  }

  /** Checks a new topic's name against the volume, and rereads the topics with colliding names. */
  async #refusalIfTaken(fence: ChangeFence, name: string): Promise<Refusal | null> {
    const key = collisionKey(name);
    const entries = await fence.listDataFolder();
    // Only the listing shows a link that leads nowhere, or to a place that may not be read.
    const isOddEntry = entries.some((entry) => entry.isFile === entry.isFolder && entry.name === name);
    const isTaken = isOddEntry || await this.#options.store.isTaken(name);
    if (isTaken || this.#byName.has(name) || this.#inDoubt.has(name)) await this.#reloadLocked(fence, name);
    const alike = key.includes("_")
      ? entries.filter((entry) => entry.name.length === name.length && collisionKey(entry.name) === key)
      : [];
    for (const entry of alike) if (entry.name !== name) await this.#reloadLocked(fence, entry.name);
    if (await this.#options.store.replacements.reserves(fence, name)) {
      return refuse(ErrorCode.TOPIC_ALREADY_EXISTS, `topic ${name} is being replaced by a restore or undelete`);
    }
    return nameTaken(name, this.namesLike(key)) ??
      (isTaken ? folderTaken(name, entries.map((entry) => entry.name)) : null);
  }

  /** Deletes the topic with this id, if it still exists. Resolves when its name is free. @param by for people to read */
  delete(topic: Topic, timeoutMs?: number, by?: string): Promise<Refusal | null> {
    return this.#request(topic.name, timeoutMs, async (leftMs) => {
      const together = Promise.withResolvers<void>();
      const refusal = await this.#removed
        .after(() =>
          this.#change(topic, leftMs(), (fence, present) => this.#delete(fence, present, by, together.promise))
        )
        .finally(together.resolve);
      if (refusal !== null) return refusal;
      await this.#notify((listener) => listener.nameFreed?.(topic.name, leftMs()));
      // The deletion is final, even if another program still has a file open. The sweep tries again.
      await this.#options.store.deletion.finishDeletion(topic.name, leftMs()).catch(ignoreDiskError);
      return null;
    });
  }

  /** @param mayReport resolves when the controller is to hear of the deletion */
  async #delete(fence: ChangeFence, present: Topic, deletedBy?: string, mayReport = Promise.resolve()): Promise<null> {
    const { store, closedEverywhere } = this.#options;
    this.#unregister(present);
    this.#inDoubt.add(present.name);
    try {
      await this.#retire("topicClosing", present);
      await store.deletion.deleteTopic(
        fence,
        { ...definitionOf(present), deletedBy },
        () => mayReport.then(() => closedEverywhere?.(present)),
      );
    } catch (error) {
      // Restore the topic with fresh settings: the broker's defaults may have changed while it was unregistered.
      this.#put(this.#snapshotOf(present, present.partitionCount, present.overrides));
      throw error;
    } finally {
      this.#inDoubt.delete(present.name);
    }
    await this.#retire("topicDeleted", present);
    return null;
  }

  /** Increases a topic's partition count if `plan` allows it. `plan` reruns if another broker adds some first. */
  async addPartitions(
    topic: Topic,
    count: number,
    plan: (present: Topic) => { readonly leaders: ManualLeaders } | Refusal,
    timeoutMs?: number,
  ): Promise<Topic | Refusal> {
    const outcome = await this.#request(topic.name, timeoutMs, async (leftMs) => {
      await this.reload(topic.name);
      const before = this.#byId.get(topic.topicId);
      if (before === undefined) return unknownTopic(topic.name);
      const expected = plan(before);
      if (isRefusal(expected)) return expected;
      return this.#refusalIfFull() ?? await this.#options.store.staging.stagePartitions(
        topic,
        range(before.partitionCount, count),
        (publish) =>
          this.#change(topic, leftMs(), async (fence, present) => {
            const first = present.partitionCount;
            const planned = first === before.partitionCount ? expected : plan(present);
            if (isRefusal(planned)) return planned;
            await publish(fence, first);
            const grown = this.#snapshotOf(present, count, present.overrides);
            this.#put(grown);
            return { grown, first, leaders: planned.leaders };
          }),
      );
    });
    if (isRefusal(outcome)) return outcome;
    await this.#notify((listener) => listener.partitionsAdded?.(outcome.grown, outcome.first, outcome.leaders));
    return outcome.grown;
  }

  /** Replaces a topic's overrides with the result of `alter`. Resolves when they are durable and in effect here. */
  configure(topic: Topic, alter: (present: Topic) => TopicOverrides | Refusal): Promise<Topic | Refusal> {
    return this.#request(topic.name, undefined, (leftMs) =>
      this.#change(topic, leftMs(), async (fence, present) => {
        const overrides = alter(present);
        if (isRefusal(overrides)) return overrides;
        const foreign = this.#foreignConfig.get(present.topicId);
        await this.#options.store.writeConfig(fence, present, { ...foreign, ...overridesToJson(overrides) });
        const configured = this.#snapshotOf(present, present.partitionCount, overrides);
        this.#putConfigured(configured);
        for (const listener of this.#listeners) listener.topicAltered?.(topic.name);
        return configured;
      }));
  }

  /**
   * Runs `work` under the change lock, after rereading these topics.
   * @param key orders the work with that of the same key @throws {DiskError}
   */
  whileUnchanged<T>(names: readonly string[], key: string, work: (fence: ChangeFence) => Promise<T>): Promise<T> {
    return this.#options.store.locked(key, async (fence) => {
      for (const name of names.filter((name) => topicNameProblem(name) === null)) {
        await this.#access.run(collisionKey(name), () => this.#reloadLocked(fence, name));
      }
      return await work(fence);
    });
  }

  /** Runs `work` after the earlier requests for colliding names. Converts disk errors to refusals. */
  async #request<T>(
    name: string,
    timeoutMs: number | undefined,
    work: (leftMs: () => number) => Promise<T>,
  ): Promise<T | Refusal> {
    const { clock, logger } = this.#options;
    const deadlineMs = clock.monotonicMs() + (timeoutMs ?? DEFAULT_CHANGE_TIMEOUT_MS);
    try {
      return await this.#requests.run(collisionKey(name), () => work(() => deadlineMs - clock.monotonicMs()));
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      // A timeout need not be a fault of this broker: another may hold the lock.
      const level = error instanceof ChangeTimeoutError ? "warn" : "error";
      logger[level]("topic change failed", { topic: name, error: String(error) });
      for (const listener of this.#listeners) listener.topicAltered?.(name);
      return refusalOfChange(error);
    }
  }

  /** Runs `change` under the lock, after rereading the topic. */
  #locked<T>(name: string, timeoutMs: number, change: (fence: ChangeFence) => Promise<T>): Promise<T> {
    return this.#exclusively(name, timeoutMs, async (fence) => {
      await this.#reloadLocked(fence, name);
      return await change(fence);
    });
  }

  /** Runs `change` under the lock, while this process does not read the topic. */
  #exclusively<T>(name: string, timeoutMs: number, change: (fence: ChangeFence) => Promise<T>): Promise<T> {
    return this.#options.store.locked(name, (fence) =>
      this.#access.run(collisionKey(name), async () => {
        this.#changing.add(collisionKey(name));
        try {
          return await change(fence);
        } finally {
          this.#changing.delete(collisionKey(name));
        }
      }), timeoutMs);
  }

  /** Like `#locked`, but refuses if the topic with this id no longer exists. */
  #change<T>(
    topic: Topic,
    timeoutMs: number,
    change: (fence: ChangeFence, present: Topic) => Promise<T>,
  ): Promise<T | Refusal> {
    return this.#locked(topic.name, timeoutMs, async (fence) => {
      const present = this.#byId.get(topic.topicId);
      return present === undefined ? unknownTopic(topic.name) : await change(fence, present);
    });
  }

  async #retire(step: "topicClosing" | "topicDeleted" | "topicVanished", topic: Topic): Promise<void> {
    const closing = Promise.all(this.#listeners.map((listener) => listener[step]?.(topic)));
    await finishesWithin(this.#options.clock, CLOSE_TIMEOUT_MS, closing);
  }

  #snapshotOf(
    { name, topicId, replicationFactor = 1, origins, lifeId, isSealed }: Omit<
      Topic,
      "partitionCount" | "overrides" | "settings"
    >,
    partitionCount: number,
    overrides: TopicOverrides,
  ): Topic {
    const { config } = this.#options;
    const settings = overrides.size > 0
      ? effectiveSettings(overrides, config)
      : this.#defaults ??= effectiveSettings(overrides, config);
    const past = { ...origins && { origins }, ...lifeId && { lifeId }, ...isSealed && { isSealed } };
    return { name, topicId, partitionCount, replicationFactor, ...past, overrides, settings };
  }

  #put(topic: Topic): void {
    const maxBytes = topic.overrides.get("max.message.bytes");
    if (maxBytes !== this.#byId.get(topic.topicId)?.overrides.get("max.message.bytes")) {
      warnIfOversized(this.#options.logger, "max.message.bytes", Number(maxBytes ?? 0), topic.name);
    }
    this.#version++;
    this.#byName.set(topic.name, topic);
    this.#byId.set(topic.topicId, topic);
    const key = collisionKey(topic.name);
    const names = this.#namesByCollisionKey.get(key);
    if (names === undefined) this.#namesByCollisionKey.set(key, new Set([topic.name]));
    else names.add(topic.name);
  }

  #putConfigured(topic: Topic): void {
    this.#put(topic);
    for (const listener of this.#listeners) listener.topicConfigured?.(topic);
  }

  #unregister(topic: Topic): void {
    this.#version++;
    this.#byName.delete(topic.name);
    this.#byId.delete(topic.topicId);
    this.#foreignConfig.delete(topic.topicId);
    this.#lostConfigs.delete(topic.topicId);
    const key = collisionKey(topic.name);
    const names = this.#namesByCollisionKey.get(key);
    names?.delete(topic.name);
    if (names?.size === 0) this.#namesByCollisionKey.delete(key);
  }

  /** Returns a random id whose base64 form does not start with "-", so that tools accept it as an argument. */
  newId(): string {
    for (;;) {
      const id = this.#options.random.uuid();
      if (parseInt(id.slice(0, 2), 16) >> 2 !== 62 && !this.#byId.has(id)) return id;
    }
  }

  #reconfigureAll(): void {
    this.#defaults = null;
    for (const topic of [...this.#byName.values()]) {
      this.#putConfigured(this.#snapshotOf(topic, topic.partitionCount, topic.overrides));
    }
  }

  async #notify(call: (listener: TopicListener) => void | Promise<void>): Promise<void> {
    for (const listener of this.#listeners) await call(listener);
  }
}

export function definitionOf(
  { name, topicId, partitionCount, replicationFactor = 1, origins, lifeId, overrides }: Topic,
): TopicDefinition {
  return {
    name,
    topicId,
    partitionCount,
    replicationFactor,
    config: overridesToJson(overrides),
    ...origins && { origins },
    ...lifeId && { lifeId },
  };
}

/** Returns a text that differs whenever a topic's partition count, overrides or seal do. */
export function stateOf(
  { partitionCount, overrides, isSealed }: Pick<Topic, "partitionCount" | "overrides" | "isSealed">,
): string {
  return `${partitionCount} ${[...overrides].join(" ")}${isSealed ? " sealed" : ""}`;
}

/** Refuses a name whose path already exists on the volume. `present` are the names in the data folder. */
function folderTaken(name: string, present: readonly string[]): Refusal {
  const colliding = present.find((other) => other.toLowerCase() === name.toLowerCase());
  return colliding === undefined || present.includes(name)
    ? refuse(ErrorCode.TOPIC_ALREADY_EXISTS, `a folder named ${name} exists on the volume, but is not a valid topic`)
    : refuse(
      ErrorCode.INVALID_TOPIC_EXCEPTION,
      `topic name ${name} collides with an existing topic: the volume ignores case`,
    );
}

function range(first: number, end: number): number[] {
  return Array.from({ length: end - first }, (_, at) => first + at);
}

/** The partitions of a stored topic, derived from its numbered folders. */
interface PartitionLayout {
  readonly partitionCount: number;
  /** Gaps that a crash left while partitions were added. They must be created before the topic is served. */
  readonly missing: readonly number[];
  /** The first folder that is numbered too far beyond the others to be a partition, or null. */
  readonly ignored: number | null;
}

/**
 * Returns the layout of a topic that is known to have had `known` partitions. A gap below that was removed externally.
 * It is not recreated, since an empty log would reuse offsets.
 */
function layoutOf({ partitions }: StoredTopic, known: number): PartitionLayout {
  const missing: number[] = [];
  let count = 0;
  let ignored: number | null = null;
  for (const index of partitions) {
    if (index - count > MAX_PARTITIONS_PER_REQUEST) {
      ignored = index;
      break;
    }
    for (; count < index; count++) if (count >= known) missing.push(count);
    count++;
  }
  return { partitionCount: Math.max(count, known), missing, ignored };
}
