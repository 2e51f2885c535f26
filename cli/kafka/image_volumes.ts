/**
 * Compose files mount a volume where the image of Confluent, Apache, Bitnami or wurstmeister keeps its data, and often do
 * not name that folder. Records in any other folder would be lost with the container.
 */

import { posix } from "node:path";
import { UsageError } from "../../lib/base/command_errors.ts";
import type { Logger } from "../../lib/base/observability/logger.ts";
import { clusterFolderOf } from "../../lib/volume/layout.ts";
import type { CommandContext } from "../command_context.ts";

const OWN_FOLDER = "/data";

/** The data folder of each image, and the mount points that can hold it. */
const IMAGE_FOLDERS: Readonly<Record<string, readonly string[]>> = {
  "/var/lib/kafka/data": ["/var/lib/kafka/data", "/var/lib/kafka"],
  "/tmp/kraft-combined-logs": ["/tmp/kraft-combined-logs"],
  "/tmp/kafka-logs": ["/tmp/kafka-logs"],
  "/bitnami/kafka/data": ["/bitnami/kafka/data", "/bitnami/kafka", "/bitnami"],
  "/kafka/kafka-logs": ["/kafka"],
};

type Machine = Pick<CommandContext, "deviceOf">;

/** @throws {UsageError} if a data volume is mounted, but `folder` is on the container's own file system */
export async function requireVolumeUsed(machine: Machine, folder: string): Promise<void> {
  const [volume] = await mountedFolders(machine);
  if (volume === undefined || await deviceAbove(machine, folder) !== await machine.deviceOf("/")) return;
  throw new UsageError([
    `the data folder ${folder} is not on a mounted volume, so its records would be lost with the container; set ` +
    `KAFKA_LOG_DIRS=${volume}, where a volume is mounted, or mount that volume at ${folder}`,
  ]);
}

/** Returns the data folder of a container whose settings name none. @throws {UsageError} if it is unclear which is meant */
export async function containerFolder(machine: Machine): Promise<string> {
  const volumes = await mountedFolders(machine);
  if (volumes.length === 0) return OWN_FOLDER;
  const used: string[] = [];
  for (const folder of [OWN_FOLDER, ...volumes]) {
    if (await machine.deviceOf(clusterFolderOf(folder)) !== null) used.push(folder);
  }
  const candidates = used.length > 0 ? used : volumes;
  if (candidates.length === 1 && candidates[0] !== OWN_FOLDER) return candidates[0];
  const folders = [...new Set([...used, ...volumes])].map((one) => used.includes(one) ? `${one} (has a cluster)` : one);
  throw new UsageError([`the data folder could be ${folders.join(" or ")}; name it in KAFKA_LOG_DIRS`]);
}

/** Warns of the data folders whose records the next container will not have, or may not have. */
export async function warnOfLostRecords(
  machine: Machine,
  logger: Pick<Logger, "warn">,
  folders: readonly string[],
  isNewCluster: boolean,
): Promise<void> {
  for (const folder of folders) {
    if (await deviceAbove(machine, folder) === await machine.deviceOf("/")) {
      logger.warn("the data folder is not on a volume, so its records are lost with the container", { folder });
    } else if (isNewCluster && folder === OWN_FOLDER) {
      // Docker gives this folder an anonymous volume, which looks like any other from inside.
      logger.warn("the new cluster outlives this container only if you have mounted a volume at its folder", {
        folder,
      });
    }
  }
}

async function mountedFolders(machine: Machine): Promise<string[]> {
  const mounted = new Set<string>();
  for (const [folder, mountPoints] of Object.entries(IMAGE_FOLDERS)) {
    for (const path of mountPoints) {
      const device = await machine.deviceOf(path);
      if (device !== null && device !== await deviceAbove(machine, parentOf(path))) mounted.add(folder);
    }
  }
  return [...mounted];
}

/** Returns the device of a folder, or of the folder in which it would be created. */
async function deviceAbove(machine: Machine, path: string): Promise<number | null> {
  return await machine.deviceOf(path) ?? (path === parentOf(path) ? null : await deviceAbove(machine, parentOf(path)));
}

function parentOf(path: string): string {
  // An image is always of Linux.
  return posix.resolve(path, "..");
}
