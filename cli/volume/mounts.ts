/**
 * Tells a volume that is not mounted from a folder that somebody has removed. Both look empty, so the evidence must be
 * elsewhere: in `/etc/fstab`, and in a file in which this user's processes note the mount points that they have served.
 */

import { dirname, resolve, sep } from "node:path";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { hasCluster } from "../../lib/cluster/membership/cluster_id.ts";
import type { BrokerConfig } from "../../lib/config/broker_config.ts";
import { dataFoldersOf } from "../../lib/config/data_folder_settings.ts";
import { ignoreDiskError } from "../../lib/volume/disk/disk.ts";
import { fileSystemOf } from "../../lib/volume/disk/file_system.ts";
import { JsonFile, unfenced } from "../../lib/volume/disk/json_file.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import type { CommandContext } from "../command_context.ts";
import { realPath } from "./real_path.ts";

/** The kind of file system, by mount point. */
type Mounts = Readonly<Record<string, unknown>>;

type Machine = Pick<CommandContext, "environment" | "deviceOf"> & { readonly mountTable?: string };

/**
 * Refuses to create a cluster where a volume is missing, unless `cluster.create.enable` is given. Otherwise notes the
 * folder's mount point, and forgets a missing one under which a cluster is created on purpose. A user without a
 * writable home has only the protection of `/etc/fstab`.
 * @throws {CommandFailure} @throws {DiskError}
 */
export async function requireMounted(machine: Machine, config: BrokerConfig): Promise<void> {
  const [given] = dataFoldersOf(config);
  const folder = await realPath(given);
  const mountPoint = await mountPointOf(machine, folder);
  const kind = await fileSystemOf(mountPoint).catch(() => "other");
  const file = mountsFile(machine);
  const served = (await file?.read().catch(ignoreDiskError))?.value ?? {};
  // In a container the folder is always a mount point, and only its file system shows what is behind it.
  const isMissing = (path: string) =>
    path === mountPoint
      ? (served[path] ?? kind) !== kind
      : (folder + sep).startsWith(path + sep) && path.length > mountPoint.length;
  const [missing] = [...Object.keys(served), ...await listedMountPoints(machine)].filter(isMissing);
  const isDecided = config.given()["cluster.create.enable"] !== undefined;
  const lacksVolume = missing !== undefined && !await hasCluster(realDisk, given);
  if (lacksVolume && !isDecided) {
    throw new CommandFailure(
      `${given} has no cluster, and the volume at ${missing} is not mounted; mount it. To create a new cluster ` +
        "without that volume, start once with cluster.create.enable=true",
    );
  }
  // With a refusal still to come, what is there now must not replace the note of the real volume.
  if (missing !== undefined && !config.get("cluster.create.enable")) return;
  const noted = Object.fromEntries(Object.entries(served).filter(([path]) => !lacksVolume || !isMissing(path)));
  if (mountPoint !== dirname(mountPoint)) noted[mountPoint] = kind;
  if (file === null || JSON.stringify(noted) === JSON.stringify(served)) return;
  await realDisk.makeFolder(dirname(file.path))
    .then(() => file.write(unfenced(realDisk), noted)).catch(ignoreDiskError);
}

/** Several machines may share a home folder, so each has its own file. */
function mountsFile({ environment: { XDG_STATE_HOME, HOME } }: Machine): JsonFile<Mounts> | null {
  const home = XDG_STATE_HOME || (HOME && `${HOME}/.local/state`);
  return home ? new JsonFile(realDisk, `${home}/kaas/mounts-${Deno.hostname()}.json`, (json) => json) : null;
}

/** Leaves out bind mounts, which may have the device of the folder above them, and so would seem to be missing. */
async function listedMountPoints({ mountTable }: Machine): Promise<string[]> {
  // The system allows any bytes in this file's comments.
  const table = mountTable ?? await Deno.readTextFile("/etc/fstab").catch(() => "");
  return table.split("\n").map((line) => line.trim().split(/\s+/))
    .filter(([device, path = "", , options = ""]) =>
      !device.startsWith("#") && path.startsWith("/") && !/\br?bind\b/.test(options)
    )
    .map(([, path]) => resolve(path.replaceAll("\\040", " ")));
}

/** Returns the mount point of the file system that holds `path`, or would hold it. */
async function mountPointOf(machine: Machine, path: string): Promise<string> {
  const parent = dirname(path);
  if (parent === path) return path;
  const device = await machine.deviceOf(path);
  return device !== null && device !== await machine.deviceOf(parent) ? path : await mountPointOf(machine, parent);
}
