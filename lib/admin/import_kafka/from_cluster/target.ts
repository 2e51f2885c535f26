/** What kaas has, as far as a comparison with the source needs it. Only reads. */

import { readJournal } from "../../../backup/snapshots/stored_coordinators.ts";
import { GROUP_SHARDS } from "../../../cluster/membership/shard_layout.ts";
import { isTopicFolderName } from "../../../cluster/topics/topic_store.ts";
import { readEntry } from "../../../coordinator/groups/group_store.ts";
import type { ClusterClient } from "../../../network/client/cluster_client.ts";
import { listIfExists } from "../../../volume/disk/list_if_exists.ts";
import { describeBrokerConfigs, type DescribedConfig } from "../../operations/configs.ts";
import type { Watch } from "./activity.ts";
import type { Plan, PlanOptions } from "./plan.ts";
import type { Volume } from "./topic_copy.ts";

export interface Target {
  /** Null if no broker runs. The settings are those of one broker, by name. */
  readonly running: { readonly client: ClusterClient; readonly settings: ReadonlyMap<string, DescribedConfig> } | null;
  readonly topics: readonly string[];
  /** The IDs of all groups, and of the share groups among them. */
  readonly groups: ReadonlySet<string>;
  readonly shareGroups: ReadonlySet<string>;
}

/** What each rule of the comparison is given. */
export interface Sides {
  readonly options: PlanOptions;
  readonly plan: Plan;
  readonly watch: Watch;
  readonly target: Target;
}

/** @throws {KafkaError} @throws {CommandFailure} @throws {DiskError} @throws {DamagedFileError} */
export async function readTarget({ disk, dataFolder }: Volume, client: ClusterClient | null): Promise<Target> {
  const foldersIn = async (folder: string) =>
    (await listIfExists(disk, folder)).filter(({ isFolder }) => isFolder).map(({ name }) => name);
  const groups = new Set<string>();
  const shareGroups = new Set<string>();
  for (const shard of await foldersIn(`${dataFolder}/${GROUP_SHARDS}`)) {
    for (const entry of (await readJournal(disk, `${dataFolder}/${GROUP_SHARDS}/${shard}`)).entries()) {
      const stored = readEntry(entry);
      if (stored !== null) groups.add(stored.groupId);
      if (stored?.kind === "share") shareGroups.add(stored.groupId);
    }
  }
  const topics = (await foldersIn(dataFolder)).filter(isTopicFolderName);
  return { running: client && { client, settings: await describeBrokerConfigs(client) }, topics, groups, shareGroups };
}
