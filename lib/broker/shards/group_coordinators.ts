/**
 * The group coordinators of this broker and their settings. A group belongs to the shard that its id hashes to, and a
 * shard to the broker that the assignment names.
 */

import type { Clock, Random } from "../../base/clock.ts";
import { errorText } from "../../base/observability/logger.ts";
import { ANONYMOUS_PRINCIPAL, userPrincipal } from "../../base/principal.ts";
import { groupShardOf } from "../../cluster/membership/shard_layout.ts";
import { DeletedTopics, type GroupOffset } from "../../cluster/topics/deleted_topics.ts";
import type { TopicIdentity } from "../../cluster/topics/topic_files.ts";
import { Topics } from "../../cluster/topics/topic_registry.ts";
import type { BrokerConfig } from "../../config/broker_config.ts";
import { groupSettingValue } from "../../config/group_config.ts";
import {
  type CoordinatorOptions,
  GroupCoordinator,
  type GroupListing,
  type GroupSettings,
} from "../../coordinator/groups/coordinator.ts";
import type { MigrationPolicy } from "../../coordinator/groups/group_migration.ts";
import type { ManagedType } from "../../coordinator/groups/group_types.ts";
import type { MembershipSettings } from "../../coordinator/groups/membership/group_membership.ts";
import type { TopicView } from "../../coordinator/groups/membership/topic_view.ts";
import type { StreamsSettings } from "../../coordinator/groups/streams/streams_group.ts";
import type { Authorizer } from "../../security/authorization/authorizer.ts";
import type { Journal } from "../../storage/journal/journal.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { OffsetsPartition } from "./offsets_partition.ts";
import { OwnedShards, type OwnedShardsOptions, problemLogger } from "./owned_shards.ts";

export interface GroupCoordinatorsOptions {
  readonly shards: OwnedShardsOptions;
  readonly topics: Topics;
  readonly deleted: DeletedTopics;
  readonly random: Random;
  readonly sessionClock?: Clock | undefined;
  readonly config: BrokerConfig;
  readonly authorizer: Authorizer;
}

/** The offsets of a deleted topic are saved in files of about so many, and the event loop runs in between. */
const OFFSETS_PER_FILE = 4096;

/** The owned group shards. */
export class GroupCoordinators extends OwnedShards<GroupCoordinator, GroupListing> {
  readonly #partitions = new WeakMap<Journal, OffsetsPartition>();
  readonly #options: GroupCoordinatorsOptions;

  constructor(options: GroupCoordinatorsOptions) {
    const common = coordinatorOptions(options);
    super(options.shards, {
      absent: GroupCoordinator.absent(common),
      shardOf: groupShardOf,
      create: (journal, ready) => new GroupCoordinator({ ...common, journal, ready }),
    });
    this.#options = options;
    options.topics.subscribe({
      topicDeleted: async (topic) =>
        void await Promise.all(Array.from(this.owned, ([shard, one]) => dropOffsets(options, shard, one, topic))),
    });
  }

  override lead(shard: number, epoch: number): void {
    super.lead(shard, epoch);
    const coordinator = this.owned.get(shard)!;
    void addTopicIds(this.#options.topics, coordinator);
    void dropMissedDeletions(this.#options, shard, coordinator);
  }

  /** Returns a shard as a partition of `__consumer_offsets`; undefined unless it is served here. */
  offsetsPartition(shard: number): OffsetsPartition | undefined {
    const { journal } = this.ofShard(shard);
    if (journal === null) return undefined;
    if (!this.#partitions.has(journal)) this.#partitions.set(journal, new OffsetsPartition(shard, journal));
    return this.#partitions.get(journal);
  }
}

/**
 * Ties the offsets that version 0.1.0 imported to their topics. Without a topic id, they would apply to any later topic
 * of the same name. Those whose topic is gone are dropped.
 */
async function addTopicIds(topics: Topics, coordinator: GroupCoordinator): Promise<void> {
  await coordinator.loaded;
  for (const name of coordinator.loadedWithoutId) {
    if (topics.isInDoubt(name)) continue;
    const topic = topics.readable.get(name);
    await (topic === undefined ? coordinator.topicDeleted(name) : coordinator.addTopicId(name, topic.topicId));
  }
}

/** Drops the offsets of the topics that were deleted while a shard had no coordinator. */
async function dropMissedDeletions(
  options: GroupCoordinatorsOptions,
  shard: number,
  coordinator: GroupCoordinator,
): Promise<void> {
  await coordinator.loaded;
  for (const [topicId, name] of coordinator.loadedTopics) {
    const wasDeleted = await options.topics.wasDeleted({ name, topicId }).catch(ignoreDiskError);
    if (!wasDeleted) continue;
    try {
      await options.deleted.salvage();
    } catch {
      // Without their topic's folder the offsets cannot be saved, so they stay for the next coordinator.
      return;
    }
    if (coordinator.journal === null) return;
    await dropOffsets(options, shard, coordinator, { name, topicId });
  }
}

/** Moves the offsets of a deleted topic from a coordinator into that topic's folder. */
async function dropOffsets(
  { deleted, random, shards: { logger } }: GroupCoordinatorsOptions,
  shard: number,
  coordinator: GroupCoordinator,
  { name, topicId }: TopicIdentity,
): Promise<void> {
  await coordinator.loaded;
  const owner = `${shard}-${coordinator.journal?.epoch}`;
  try {
    if (deleted !== undefined && deleted.retentionMs !== 0) {
      for (const offsets of offsetsIn(coordinator, { name, topicId })) {
        await deleted.saveOffsets({ name, topicId }, `${owner}-${random.uuid()}`, offsets);
      }
    }
  } catch (error) {
    logger.warn("offsets of a deleted topic could not be saved", { topic: name, error: errorText(error) });
  }
  await coordinator.topicDeleted(name, topicId);
}

/** Returns a topic's offsets, those of one file at a time. */
function* offsetsIn(coordinator: GroupCoordinator, { name, topicId }: TopicIdentity): Generator<GroupOffset[]> {
  const offsets: GroupOffset[] = [];
  for (const groupId of coordinator.idsWithTopic(name)) {
    for (const one of coordinator.offsetsOf(groupId)?.ofTopic(name) ?? []) {
      const { partition, offset, metadata } = one;
      if ((one.topicId ?? topicId) === topicId) offsets.push({ groupId, partition, offset, metadata });
    }
    if (offsets.length >= OFFSETS_PER_FILE) yield offsets.splice(0);
  }
  yield offsets;
}

function coordinatorOptions(options: GroupCoordinatorsOptions): Omit<CoordinatorOptions, "journal"> {
  const { clock } = options.shards;
  const { random, config, sessionClock } = options;
  const delay = "group.initial.rebalance.delay.ms";
  const initialDelayMs = config.layersOf(delay)[0].layer === "default" ? null : config.get(delay);
  const settingsOf: CoordinatorOptions["settings"] = (groupId) => ({
    minSessionTimeoutMs: config.get("group.min.session.timeout.ms"),
    maxSessionTimeoutMs: config.get("group.max.session.timeout.ms"),
    maxSize: config.get("group.max.size"),
    initialDelayMs,
    offsetMetadataMaxBytes: config.get("offset.metadata.max.bytes"),
    offsetRetentionMs: config.get("offsets.retention.minutes") * 60_000,
    expiryIntervalMs: config.get("offsets.retention.check.interval.ms"),
    consumer: {
      ...membershipSettingsOf("consumer", config, groupId),
      isServed: config.get("group.coordinator.rebalance.protocols").includes("consumer"),
      migrationPolicy: config.get("group.consumer.migration.policy").toLowerCase() as MigrationPolicy,
    },
    share: membershipSettingsOf("share", config, groupId),
    streams: streamsSettingsOf(config, groupId),
  });
  // Every commit and heartbeat needs settings. All groups without overrides have the same.
  let cache = new WeakMap<object, GroupSettings>();
  config.onChange(() => cache = new WeakMap());
  return {
    clock,
    sessionClock,
    random,
    memory: options.shards.memory,
    topics: topicViewOf(options),
    settings(groupId) {
      const key = (groupId === undefined ? undefined : config.groupOverrides.get(groupId)) ?? config;
      if (!cache.has(key)) cache.set(key, settingsOf(groupId));
      return cache.get(key)!;
    },
    onProblem: problemLogger(options.shards),
  };
}

/** Returns the settings of a type of group, with the overrides of the named group. */
function membershipSettingsOf(type: ManagedType, config: BrokerConfig, groupId?: string): MembershipSettings {
  const own = groupId === undefined ? undefined : config.groupOverrides.get(groupId);
  const interval = `${type}.assignment.interval.ms` as const;
  return {
    assignors: config.get(`group.${type}.assignors`),
    assignmentIntervalMs: groupSettingValue(interval, own, config),
    isIntervalDefault: !own?.has(interval) && config.layersOf(`group.${interval}`)[0].layer === "default",
    sessionTimeoutMs: groupSettingValue(`${type}.session.timeout.ms`, own, config),
    heartbeatIntervalMs: groupSettingValue(`${type}.heartbeat.interval.ms`, own, config),
    maxSize: config.get(`group.${type}.max.size`),
  };
}

function streamsSettingsOf(config: BrokerConfig, groupId?: string): StreamsSettings {
  const own = groupId === undefined ? undefined : config.groupOverrides.get(groupId);
  return {
    ...membershipSettingsOf("streams", config, groupId),
    isServed: config.get("group.coordinator.rebalance.protocols").includes("streams"),
    initialDelayMs: groupSettingValue("streams.initial.rebalance.delay.ms", own, config),
    standbyReplicas: groupSettingValue("streams.num.standby.replicas", own, config),
    rackAwareTags: groupSettingValue("streams.rack.aware.assignment.tags", own, config),
  };
}

function topicViewOf({ topics, authorizer, shards: { clock } }: GroupCoordinatorsOptions): TopicView {
  return {
    monotonicMs: () => clock.monotonicMs(),
    byName: (name) => topics.readable.get(name),
    byId: (topicId) => topics.readable.getById(topicId),
    *names() {
      for (const { name } of topics.readable.all()) yield name;
    },
    visible(names, { user = ANONYMOUS_PRINCIPAL.name, clientHost }) {
      if (authorizer.mode === "off") return names;
      // Members have their address in Java's form, after a slash.
      const caller = { principal: userPrincipal(user), clientHost: clientHost.slice(1) };
      const access = authorizer.accessOf(caller, "ConsumerGroupHeartbeat");
      return names.filter((name) => access.sees("topic", name));
    },
    get version() {
      return topics.version + authorizer.version;
    },
  };
}
