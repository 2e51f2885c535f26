/** Opens logs that no broker leads: those of deleted topics, and scratch copies. */

import { retry } from "../base/async/retry.ts";
import { Fence, FencedError, LEADER_ROLE } from "../volume/fence.ts";
import type { Platform } from "../volume/platform.ts";
import { CommitBarrier } from "./commit_barrier.ts";
import { defaultLogConfig } from "./log/log_config.ts";
import type { FolderResources } from "./log/resources.ts";
import { PartitionLog } from "./partition_log.ts";
import { WITHOUT_BACKUP } from "./repair/repair.ts";
import { readManifest } from "./side_files/manifest.ts";
import { readPartitionFolder } from "./takeover/partition_folder.ts";

const BACKOFF = { minMs: 50, maxMs: 1000 };

/**
 * Recovers a log, and closes it after `use`.
 * @param attempts how often to try, if another process recovers the same log meanwhile
 * @param compacts the topic's policy. If its checkpoints are lost, nothing else tells merged segments from missing ones.
 * @throws {DiskError}
 */
export function withUnservedLog<T>(
  { disk, clock, logger, resources }: Platform & { readonly resources?: FolderResources },
  directory: string,
  use: (log: PartitionLog) => Promise<T>,
  { attempts = 4, compacts = false } = {},
): Promise<T> {
  const attempt = async () => {
    const { state } = await readPartitionFolder(disk, directory);
    const manifest = await readManifest(disk, directory);
    const leaderEpoch = Math.max(state.epoch, manifest.value?.epoch ?? 0) + 1;
    const fence = await Fence.acquire(disk, directory, { role: LEADER_ROLE, epoch: leaderEpoch });
    const log = await PartitionLog.takeOver(fence, {
      clock,
      logger,
      barrier: CommitBarrier.withoutSession(clock),
      isUnserved: true,
      config: { ...defaultLogConfig, compacts },
      resources: resources?.shared,
      leaderEpoch,
      healing: WITHOUT_BACKUP,
    });
    return await log.tidy().then(() => use(log)).finally(() => log.abandon());
  };
  const isRetriable = (error: unknown, failures: number) => error instanceof FencedError && failures < attempts;
  return retry(clock, attempt, { backoff: BACKOFF, isRetriable });
}
