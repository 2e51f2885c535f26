/**
 * The version of all file formats on a volume, kept in `cluster.json`. Every process checks the version before its
 * first write, because files of an unknown format would look damaged, and be "repaired". Brokers and controllers check
 * it again in each session; see `lib/cluster/controller/format_upgrade.ts`.
 */

import * as z from "zod";
import type { Disk } from "../disk/disk.ts";
import { JsonFile } from "../disk/json_file.ts";
import { listIfExists } from "../disk/list_if_exists.ts";
import { clusterFolderOf, clusterPath } from "../layout.ts";

/** The format that this version writes. It reads all earlier ones; docs/guides/upgrade.md lists them. */
export const FORMAT_VERSION = 5;
/** During a rolling upgrade, this version also runs on a volume of this format, beside the processes that need it. */
export const OLDEST_PEER_FORMAT = 4;

/** Until the volume has {@link FORMAT_VERSION}, no log begins a history, and backups keep their former format. */
export interface VolumeFormat {
  readonly isCurrent: boolean;
}

/** Requires only `formatVersion`, because a later format may change everything else in `cluster.json`. */
const versioned = z.object({ formatVersion: z.json() });
const unversioned = z.object({ clusterId: z.string() }).transform(() => ({ formatVersion: null }));

export class UnknownFormatError extends Error {
  override readonly name = "UnknownFormatError";
}

/** Returns the path of the empty file that announces a format, before `cluster.json` has that format. */
export function announcementPath(dataFolder: string, format: number): string {
  return `${clusterPath(dataFolder, "format-")}${format}`;
}

/**
 * Only reads. Resolves to the format in `cluster.json`, or to null if that file is missing or illegible: such a folder
 * may be new, or come from the Rust implementation.
 * @param known the highest format that the caller can read
 * @throws {UnknownFormatError} if the volume has or announces another format
 * @throws {DiskError}
 */
export async function requireKnownFormat(
  disk: Disk,
  dataFolder: string,
  known = FORMAT_VERSION,
): Promise<number | null> {
  const refusal = (finding: string) =>
    new UnknownFormatError(
      `unknown data format: ${finding}, and this kaas supports only 1 to ${known}; ` +
        "use the version of kaas that wrote the folder",
    );
  const path = clusterPath(dataFolder, "cluster.json");
  const content = await new JsonFile(disk, path, versioned.or(unversioned).parse).read();
  const found = content.kind === "damaged" ? legibleVersion(await disk.readFile(path)) : content.value ?? null;
  if (found?.formatVersion === null) throw refusal(`${path} has no formatVersion`);
  const format = z.int().min(1).max(known).optional().safeParse(found?.formatVersion);
  if (!format.success) throw refusal(`${path} has formatVersion ${JSON.stringify(found?.formatVersion)}`);

  for (const { name } of await listIfExists(disk, clusterFolderOf(dataFolder))) {
    const announced = Number(/^format-(\d+)$/.exec(name)?.[1]);
    if (announced > known) throw refusal(`${dataFolder} is being upgraded to formatVersion ${announced}`);
  }
  return format.data ?? null;
}

/**
 * Reads the version from a `cluster.json` that seems damaged, ignoring the checksum. A newer kaas may have written the
 * file, and "repairing" it would label the volume with this program's older version.
 */
function legibleVersion(bytes: Uint8Array): z.infer<typeof versioned> | null {
  try {
    return versioned.parse(JSON.parse(new TextDecoder().decode(bytes)));
  } catch {
    return null;
  }
}
