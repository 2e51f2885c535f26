/**
 * Decides on which threads a broker or controller uses its data folders.
 *
 * A folder that may be on a network gets disk threads. A local folder does not need them (see `disk/real_disk.ts`), and
 * is spared their memory and two thread hops for each operation. It gets one thread only while it has thousands of
 * partitions to write back; see `disk/write_through.ts`.
 *
 * On either kind of folder, an overloaded thread blocks for the operations on leases, so that it renews them in time. No
 * other thread renews a lease, so a thread that is stuck loses its leases.
 */

import { within } from "../../base/clock.ts";
import { Overload } from "../../base/overload.ts";
import { dataFoldersOf } from "../../config/data_folder_settings.ts";
import { affordableSpareThreads } from "../../config/memory_plan.ts";
import { blockingDisk } from "../disk/blocking_disk.ts";
import type { WriteDelegations } from "../disk/delegation_probe.ts";
import { DiskThread, type DiskThreadOptions, threadDisk, threadLocks, withWriterThread } from "../disk/disk_thread.ts";
import { fileSystemOf } from "../disk/file_system.ts";
import { type MachineLocks, machineLocks } from "../disk/machine.ts";
import { GuardedDisk, type GuardedDiskOptions } from "./guarded_disk.ts";

/** A folder that does not report its file system in this time gets disk threads, which suit any file system. */
const STATFS_TIMEOUT_MS = 1000;
const SPARE_IDLE_MS = 10_000;

interface VolumeAccess {
  readonly disk: GuardedDisk;
  readonly locks: MachineLocks;
  /** A probe for NFS write delegations, for each data folder that may be on a network. */
  readonly delegationProbes: { readonly folder: string; probe(): Promise<WriteDelegations> }[];
}

/**
 * Returns the disk and the file locks of a process that serves clients. Its disk threads last until the process ends.
 * @param module the program's main module, or null to start no threads
 */
export async function accessVolume(
  { disk, clock, logger, config }: Pick<GuardedDiskOptions, "disk" | "clock" | "logger" | "config">,
  module: string | null,
): Promise<VolumeAccess> {
  if (module === null) {
    return { disk: new GuardedDisk({ disk, clock, logger, config }), locks: machineLocks, delegationProbes: [] };
  }
  const areLocal = await localFolders({ clock, config });
  const starts: Promise<unknown>[] = [];
  const overload = new Overload(clock);
  const startThread = (options?: DiskThreadOptions) => {
    const thread = new DiskThread(module, clock, options);
    starts.push(thread.start());
    return thread;
  };
  const control = areLocal[0] ? undefined : startThread();
  const threads = areLocal.map((local) => local ? undefined : startThread());
  const pools = {
    ...control && { control: threadDisk(control), leases: threadDisk(startThread({ overload })) },
    folders: threads.map((thread) => thread && threadDisk(thread, startThread())),
  };
  await Promise.all(starts);
  const sparePool = () => threadDisk(new DiskThread(module, clock, { idleMs: SPARE_IDLE_MS }));
  const folderDisk = () => withWriterThread(disk, new DiskThread(module, clock, { idleMs: SPARE_IDLE_MS }));
  const leaseDisk = control ? undefined : blockingDisk(disk, overload);
  return {
    disk: new GuardedDisk({
      disk,
      clock,
      logger,
      config,
      leaseDisk,
      overload,
      pools,
      sparePool,
      ...affordableSpareThreads(config) > 0 && { folderDisk },
    }),
    locks: control ? threadLocks(control) : machineLocks,
    delegationProbes: dataFoldersOf(config).flatMap((folder, at) => {
      const thread = threads[at];
      return thread ? { folder, probe: () => thread.insist<WriteDelegations>("probeDelegations", folder) } : [];
    }),
  };
}

/** Returns how many disk threads {@link accessVolume} starts. */
export async function diskThreadCount(options: Pick<GuardedDiskOptions, "clock" | "config">): Promise<number> {
  const areLocal = await localFolders(options);
  return (areLocal[0] ? 0 : 2) + 2 * areLocal.filter((local) => !local).length;
}

function localFolders({ clock, config }: Pick<GuardedDiskOptions, "clock" | "config">): Promise<boolean[]> {
  const isLocal = (folder: string) =>
    within(clock, STATFS_TIMEOUT_MS, fileSystemOf(folder).then((kind) => kind === "local", () => false), false);
  return Promise.all(dataFoldersOf(config).map(isLocal));
}
