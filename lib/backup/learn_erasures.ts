/** A volume that was put back, or a standby that was behind, lacks erasures that its repository has. */

import type { BrokerConfig } from "../config/broker_config.ts";
import { type BackupState, repositoryUrl } from "./backup_state.ts";
import type { Stores } from "./store_work.ts";

interface Learner {
  readonly config: BrokerConfig;
  readonly stores: Stores;
  readonly dataFolders: readonly string[];
}

/**
 * Durably adds those to the cluster's list. It asks the repository that the cluster has left only until that has once
 * succeeded, since the original of a copied volume goes on there.
 * @throws {DiskError}
 */
export async function learnErasures({ config, stores, dataFolders }: Learner, state: BackupState): Promise<void> {
  const own = repositoryUrl(config, state);
  if (own === null || (state.url ?? state.leftUrl) === undefined) return;
  const left = state.leftUrl === state.learnedUrl ? undefined : state.leftUrl;
  for (const url of new Set([own, state.url ?? own, left ?? own])) {
    await stores.downloadErasures(url, dataFolders[0]);
  }
}
