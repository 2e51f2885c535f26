/** Wires up the topic, config and quota stores of one process, as a broker does. */

import assert from "node:assert/strict";
import { type Clock, type Random, systemRandom } from "../../../lib/base/clock.ts";
import { type Logger, silentLogger } from "../../../lib/base/observability/logger.ts";
import { ConfigStore } from "../../../lib/cluster/broker_config_store.ts";
import type { DataFolders } from "../../../lib/cluster/topics/data_folders.ts";
import type { StoredConfig, StoredTopic, TopicIdentity } from "../../../lib/cluster/topics/topic_files.ts";
import { type Topic, Topics } from "../../../lib/cluster/topics/topic_registry.ts";
import { FolderTopicStore } from "../../../lib/cluster/topics/topic_store.ts";
import { BrokerConfig } from "../../../lib/config/broker_config.ts";
import { Accounts } from "../../../lib/security/authentication/accounts.ts";
import { UserStore } from "../../../lib/security/authentication/user_store.ts";
import { QuotaStore } from "../../../lib/security/quotas/quota_store.ts";
import type { Disk } from "../../../lib/volume/disk/disk.ts";
import type { Platform } from "../../../lib/volume/platform.ts";
import { type ChangeFence, ChangeLock } from "../../../lib/volume/state/change_lock.ts";

/** The disk, clock and identity of the process that loads the stores. */
export interface StatePlace {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dataFolder: string;
  readonly random?: Random;
  readonly logger?: Logger;
  readonly folders?: DataFolders;
  readonly nodeId?: number;
  retentionMs?(): number;
}

/** How long a claim on the change lock lasts without progress. */
export const LOCK_EXPIRY_MS = 10_000;

/** Returns the options of the stores, with a change lock of their own. */
export function stateOptions(
  { random = systemRandom, logger = silentLogger, nodeId = 0, disk, clock, dataFolder, folders, retentionMs }:
    StatePlace,
) {
  const platform: Platform = { disk, clock, random, logger };
  const lock = new ChangeLock({
    ...platform,
    dataFolder,
    holder: `kaas-${nodeId}`,
    expiryMs: LOCK_EXPIRY_MS,
    isFrozen: () => false,
  });
  return { ...platform, dataFolder, folders, nodeId, retentionMs, lock };
}

/** Loads all stores. They do not poll. */
export async function loadState(place: StatePlace, config = BrokerConfig.of()) {
  const options = stateOptions(place);
  const { clock, random, logger } = options;
  const configStore = new ConfigStore(options, config, options.nodeId);
  await configStore.load();
  const quotaStore = await QuotaStore.load(options);
  const store = new FolderTopicStore(options);
  const users = new UserStore(options);
  const accounts = new Accounts({ clock, users, tokens: null });
  return {
    config,
    lock: options.lock,
    authentication: { users, accounts, tokens: null, reloadTls: () => Promise.resolve([]) },
    configStore,
    quotaStore,
    store,
    topics: await Topics.load({ clock, random, logger, config, store }),
  };
}

export type ClusterState = Awaited<ReturnType<typeof loadState>>;

/** A topic store whose changes take the lock themselves, and resolve when it is released. */
export class LockingTopicStore extends FolderTopicStore {
  readonly #lock: ChangeLock;

  constructor(place: StatePlace) {
    const options = stateOptions(place);
    super(options);
    this.#lock = options.lock;
  }

  override locked<T>(name: string, change: (fence: ChangeFence) => Promise<T>): Promise<T> {
    return super.locked(name, change).finally(() => this.#lock.stop());
  }

  createTopic(topic: StoredTopic): Promise<void> {
    return this.staging.stageTopic(topic, (publish) => this.locked(topic.name, publish));
  }

  addPartitions(topic: TopicIdentity, partitions: readonly number[]): Promise<void> {
    return this.staging.stagePartitions(topic, partitions, (publish) => this.locked(topic.name, publish));
  }

  configure(topic: TopicIdentity, config: StoredConfig): Promise<void> {
    return this.locked(topic.name, (fence) => this.writeConfig(fence, topic, config));
  }

  delete(topic: TopicIdentity): Promise<void> {
    return this.locked(topic.name, (fence) => this.deletion.deleteTopic(fence, topic));
  }
}

/** Creates a topic without a request. */
export async function addTopic(
  { topics }: { readonly topics: Topics },
  name: string,
  partitionCount = 1,
): Promise<Topic> {
  const plan = { name, partitionCount, replicationFactor: 1, overrides: new Map(), leaders: new Map() };
  const topic = await topics.create(name, () => plan);
  assert.ok("topicId" in topic, `${name} was not created`);
  return topic;
}
