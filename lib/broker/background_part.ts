/** The periodic work of a broker: retention, compaction, load reports, cleanup and external addresses. */
import { repeat, type Timer } from "../base/clock.ts";
import { inOrder, type Part, polling } from "../base/lifecycle.ts";
import { removeAbandonedTemporaries } from "../cluster/membership/abandoned_temporaries.ts";
import { readExternalAddresses } from "../cluster/membership/external_addresses.ts";
import { DiskError, ignoreDiskError } from "../volume/disk/disk.ts";
import type { Internals } from "./instruments.ts";
import type { LeadingPart } from "./leading_part.ts";
import type { ClusterNodeOptions } from "./node_options.ts";
import { LogMaintenance } from "./partitions/log_maintenance.ts";
import { PartitionLoad } from "./partitions/partition_load.ts";
import type { SessionPart } from "./session_part.ts";
import { DamagedFileError } from "../volume/disk/json_file.ts";

/** Interval between sweeps for the files of deleted topics, abandoned temporary files and damaged topic files. */
const SWEEP_INTERVAL_MS = 300_000;
const ADDRESS_POLL_MS = 2000;

/** Creates the part. Stopping it waits for the retention or compaction step in progress. */
export function backgroundPart(
  { disk, guard, clock, logger, config, dataFolder, cleaning, reloadConfig }: ClusterNodeOptions,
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
        for (const { name } of [...topics.all()]) {
          if (!stopping.signal.aborted) await store.repair(name).catch(ignoreDiskError);
        }
      });
    },
    stop() {
      sweeps?.cancel();
      stopping.abort();
    },
  };
  const readAddresses = async () => {
    try {
      cluster.setExternalAddresses(await readExternalAddresses(disk, dataFolder));
    } catch (error) {
      // The previous addresses stay in effect.
      if (!(error instanceof DiskError || error instanceof DamagedFileError)) throw error;
    }
  };
  const maintenance = new LogMaintenance({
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
    polling(clock, ADDRESS_POLL_MS, readAddresses),
  );
  return { ...parts, maintainLogs: () => maintenance.enforceRetention().then(() => maintenance.compact()) };
}
