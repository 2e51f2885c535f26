/** Removes the files of deleted topics and abandoned temporary files, and repairs damaged topic files. */

import { repeat, type Timer } from "../../../base/clock.ts";
import type { Component } from "../../../base/lifecycle.ts";
import { removeAbandonedTemporaries } from "../../../cluster/membership/abandoned_temporaries.ts";
import type { Topics } from "../../../cluster/topics/topic_registry.ts";
import type { FolderTopicStore } from "../../../cluster/topics/topic_store.ts";
import { ignoreDiskError } from "../../../volume/disk/disk.ts";
import { clusterFolderOf } from "../../../volume/layout.ts";
import type { Platform } from "../../../volume/platform.ts";
import { rotateRandomly } from "./log_verification.ts";

const SWEEP_INTERVAL_MS = 300_000;
/** What has expired is gone after this long: it may just have missed a sweep, and removing it takes a while. */
export const REMOVAL_MS = 3 * SWEEP_INTERVAL_MS;
/** A sweep checks the files of so many topics, so that its cost does not grow with the cluster. */
const TOPICS_PER_SWEEP = 32;

export function volumeSweeper(
  { disk, clock, random }: Platform,
  dataFolder: string,
  store: FolderTopicStore,
  topics: Topics,
): Component {
  let sweeps: Timer | null = null;
  let hasSwept = false;
  const stopping = new AbortController();
  return {
    start() {
      // Sweep at once on start, since a broker may restart more often than the interval.
      sweeps = repeat(clock, () => hasSwept ? SWEEP_INTERVAL_MS : 0, async () => {
        hasSwept = true;
        await store.deletion.sweep();
        await removeAbandonedTemporaries(disk, clock, clusterFolderOf(dataFolder));
        for (const { name } of rotateRandomly([...topics.all()], random).slice(0, TOPICS_PER_SWEEP)) {
          if (!stopping.signal.aborted) await store.repair(name).catch(ignoreDiskError);
        }
      });
    },
    stop() {
      sweeps?.cancel();
      stopping.abort();
    },
  };
}
