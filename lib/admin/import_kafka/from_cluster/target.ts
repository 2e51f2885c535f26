/** What kaas has, as far as a comparison with the source needs it. Only reads. */

import { readJournal } from "../../../backup/snapshots/stored_coordinators.ts";
import { retry } from "../../../base/async/retry.ts";
import { type Clock, within } from "../../../base/clock.ts";
import { CommandFailure } from "../../../base/command_errors.ts";
import type { TopicPartition } from "../../../base/topic_partition.ts";
import { GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { isTopicFolderName } from "../../../cluster/topics/topic_files.ts";
import { BrokerConfig } from "../../../config/broker_config.ts";
import { scopedSetting } from "../../../config/listener_scope.ts";
import { listenerSecurities } from "../../../config/listener_security.ts";
import { readEntry } from "../../../coordinator/groups/group_store.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { CLIENT_BACKOFF } from "../../../network/client/leaders.ts";
import { listIfExists } from "../../../volume/disk/list_if_exists.ts";
import { topicFolders } from "../../../volume/own_entries.ts";
import { type BrokerPolicy, policyOf } from "../../operations/acls.ts";
import { type BrokerSettings, describeBrokerConfigs } from "../../operations/configs.ts";
import { servedBrokers } from "../../operations/served_cluster.ts";
import type { Watch } from "./activity.ts";
import type { Plan, PlanOptions } from "./plan.ts";
import { isSourceFailure } from "./source.ts";

/** Applications wait for a cut-over, so a silent broker must not cost them the client's whole timeout. */
const ANSWER_MS = 5000;
/** Matches the settings that decide whether a listener asks for a login. */
const LOGIN_SETTINGS = /^(listeners|listener\.security\.protocol\.map|controller\.listener\.names|ssl\.client\.auth)$/;

/** A running broker of kaas. Brokers can differ, for example while a cluster is being secured. */
export interface TargetBroker {
  readonly nodeId: number;
  readonly settings: BrokerSettings;
  readonly policy: BrokerPolicy;
  readonly enforcesAcls: boolean;
  /** The name of a listener that serves clients without a login; null if there is none. */
  readonly openListener: string | null;
}

export interface Target {
  /** Null if no broker runs. The brokers are sorted by ID. */
  readonly running: { readonly client: ClusterClient; readonly brokers: readonly TargetBroker[] } | null;
  readonly topics: readonly string[];
  /** The IDs of all groups, and of the share groups among them. */
  readonly groups: ReadonlySet<string>;
  readonly shareGroups: ReadonlySet<string>;
  /** The committed offsets of consumer groups, by {@link positionKey}. */
  readonly offsets: ReadonlyMap<string, number>;
}

/** What each rule of the comparison is given. */
export interface Sides {
  readonly options: PlanOptions;
  readonly plan: Plan;
  readonly watch: Watch;
  readonly target: Target;
}

/** @throws {KafkaError} @throws {CommandFailure} @throws {DiskError} @throws {DamagedFileError} */
export async function readTarget(
  { disk, dataFolder, clock }: PlanOptions,
  client: ClusterClient | null,
): Promise<Target> {
  const foldersIn = async (folder: string) =>
    (await listIfExists(disk, folder)).filter(({ isFolder }) => isFolder).map(({ name }) => name);
  const groups = new Set<string>();
  const shareGroups = new Set<string>();
  const offsets = new Map<string, number>();
  for (const shard of await foldersIn(`${dataFolder}/${GROUP_SHARDS}`)) {
    for (const entry of (await readJournal(disk, `${dataFolder}/${GROUP_SHARDS}/${shard}`)).entries()) {
      const stored = readEntry(entry);
      if (stored !== null) groups.add(stored.groupId);
      if (stored?.kind === "share") shareGroups.add(stored.groupId);
      if (stored?.kind === "offset") offsets.set(positionKey(stored.groupId, stored), Number(stored.offset.offset));
    }
  }
  const topics = (await topicFolders(disk, dataFolder)).filter(isTopicFolderName);
  const running = client && { client, brokers: await readBrokers(client, clock) };
  return { running, topics, groups, shareGroups, offsets };
}

export function positionKey(groupId: string, { topic, partition }: TopicPartition): string {
  return [topic, partition, groupId].join();
}

/** Waits until a broker that has just died counts as down. */
function readBrokers(client: ClusterClient, clock: Clock): Promise<TargetBroker[]> {
  const readAll = async () => {
    // Metadata always has the broker that answers, but omits those that lack the client's listener.
    const { brokers: listed } = await client.metadata([]);
    const reported = (await servedBrokers(client)).filter(({ state }) => state === "up");
    const nodeIds = new Set([...listed, ...reported].map(({ nodeId }) => nodeId));
    return await Promise.all(
      [...nodeIds].sort((a, b) => a - b).map(async (nodeId) => {
        const broker = await within(clock, ANSWER_MS, readBroker(client, nodeId), null);
        if (broker === null) throw new CommandFailure(`broker ${nodeId} of kaas does not answer`);
        return broker;
      }),
    );
  };
  return retry(clock, readAll, { backoff: CLIENT_BACKOFF, timeoutMs: client.timeoutMs, isRetriable: isSourceFailure });
}

async function readBroker(client: ClusterClient, nodeId: number): Promise<TargetBroker> {
  const settings = await describeBrokerConfigs(client, nodeId);
  const policy = policyOf(settings);
  const hasAuthorizer = Boolean(settings.get("authorizer.class.name")?.value);
  const ofLogins = settings.values()
    .filter(({ name, value }) => value && LOGIN_SETTINGS.test(scopedSetting(name)?.setting.name ?? name));
  const config = BrokerConfig.of(Object.fromEntries(ofLogins.map(({ name, value }) => [name, value])));
  const openListener = listenerSecurities(config).find(({ admitsAnonymous }) => admitsAnonymous)?.name ?? null;
  return { nodeId, settings, policy, enforcesAcls: hasAuthorizer && !policy.isTrial, openListener };
}
