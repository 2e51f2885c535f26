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
 * Durably adds those to the cluster's list. It also asks the repository that the cluster is just leaving, but no earlier
 * one, which may belong to another cluster by now.
 * @throws {DiskError}
 */
export async function learnErasures({ config, stores, dataFolders }: Learner, state: BackupState): Promise<void> {
  const own = repositoryUrl(config, state);
  if (own === null || (state.url ?? state.leftUrl) === undefined) return;
  for (const url of new Set([own, state.url ?? own, state.leftUrl ?? own])) {
    await stores.downloadErasures(url, dataFolders[0]);
  }
}
