/** The periodic work of a broker: retention, compaction, verification, load reports, cleanup and external addresses. */
import { repeat, type Timer } from "../base/clock.ts";
import { inOrder, type Part, polling } from "../base/lifecycle.ts";
import { removeAbandonedTemporaries } from "../cluster/membership/abandoned_temporaries.ts";
import { addressesFile } from "../cluster/membership/external_addresses.ts";
import { ignoreDiskError } from "../volume/disk/disk.ts";
import type { Internals } from "./instruments.ts";
import type { LeadingPart } from "./leading_part.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import { LogMaintenance } from "./partitions/log_maintenance.ts";
import { PartitionLoad } from "./partitions/partition_load.ts";
import type { SessionPart } from "./session_part.ts";
import { FileWatch, WATCH_INTERVAL_MS } from "../volume/state/file_watch.ts";
import { fromRandomStart } from "./partitions/log_verification.ts";

/** Interval between sweeps for the files of deleted topics, abandoned temporary files and damaged topic files. */
const SWEEP_INTERVAL_MS = 300_000;
/** A sweep checks the files of so many topics, so that its cost does not grow with the cluster. */
const TOPICS_PER_SWEEP = 32;

/** Creates the part. Stopping it waits for the retention or compaction step in progress. */
export function backgroundPart(
  { disk, guard, clock, random, logger, config, dataFolder, cleaning, reloadConfig }: ClusterNodeOptions,
  { membership, cluster }: SessionPart,
  { store, topics, partitions, logSettings }: LeadingPart,
): Part & Pick<Internals, "maintainLogs"> {
  let sweeps: Timer | null = null;
  let hasSwept = false;
  const stopping = new AbortController();
  const sweeping: Part = {
    start() {
      // Sweep at once on start, since a broker may restart more often than the interval.
      sweeps = repeat(clock, () => hasSwept ? SWEEP_INTERVAL_MS : 0, async () => {
        hasSwept = true;
        await store.sweep();
        await removeAbandonedTemporaries(disk, clock, `${dataFolder}/__cluster`);
        for (const { name } of fromRandomStart([...topics.all()], random).slice(0, TOPICS_PER_SWEEP)) {
          if (!stopping.signal.aborted) await store.repair(name).catch(ignoreDiskError);
        }
      });
    },
    stop() {
      sweeps?.cancel();
      stopping.abort();
    },
  };
  const addresses = addressesFile(disk, dataFolder);
  const watch = new FileWatch(disk, clock, addresses.paths);
  const readAddresses = async () => {
    const { kind, value } = await addresses.read();
    if (kind !== "damaged") cluster.setExternalAddresses(value?.addresses ?? []);
  };
  const maintenance = new LogMaintenance({
    random,
    disk,
    clock,
    logger,
    config,
    partitions,
    session: membership,
    logConfigOf: logSettings,
    async reloadSettings(topic) {
      await reloadConfig?.();
      await topics.reload(topic);
    },
    cleaning,
    isFull: () => guard?.spaces.some(({ refusal }) => refusal !== null) === true,
  });
  const parts = inOrder(
    maintenance,
    new PartitionLoad({ disk, clock, dataFolder, nodeId: membership.nodeId, partitions }),
    sweeping,
    polling(clock, WATCH_INTERVAL_MS, () => watch.ifChanged(readAddresses).catch(ignoreDiskError)),
  );
  return { ...parts, maintainLogs: () => maintenance.enforceRetention().then(() => maintenance.compact()) };
}
