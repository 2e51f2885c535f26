/**
 * The version of all file formats on a volume, kept in `cluster.json`. Every process checks the version before its first
 * write, because files of an unknown format would look damaged, and be "repaired".
 */

import * as z from "zod";
import type { Disk } from "../disk/disk.ts";
import { JsonFile } from "../disk/json_file.ts";

/** The format of new volumes, and of backups. */
export const FORMAT_VERSION = 1;
/** The same, but a partition's newest records may be in a write-ahead log, and the latest moves in a delta. */
export const WAL_FORMAT = 2;

/** Another format may change everything else in the file. */
const versioned = z.object({ formatVersion: z.json() });
const unversioned = z.object({ clusterId: z.string() }).transform(() => ({ formatVersion: null }));

export class UnknownFormatError extends Error {
  override readonly name = "UnknownFormatError";
}

/**
 * Only reads. A folder without `cluster.json` passes: such a folder is new, or comes from the Rust system.
 * @throws {UnknownFormatError}
 * @throws {DiskError}
 */
export async function requireKnownFormat(disk: Disk, dataFolder: string): Promise<void> {
  const path = `${dataFolder}/__cluster/cluster.json`;
  const content = await new JsonFile(disk, path, versioned.or(unversioned).parse).read();
  const found = content.kind === "damaged" ? legibleVersion(await disk.readFile(path)) : content.value ?? null;
  if (found === null || found.formatVersion === FORMAT_VERSION || found.formatVersion === WAL_FORMAT) return;
  const has = found.formatVersion === null
    ? "no formatVersion"
    : `formatVersion ${JSON.stringify(found.formatVersion)}`;
  throw new UnknownFormatError(
    `unknown data format: ${path} has ${has}, and this kaas supports only ${FORMAT_VERSION} and ${WAL_FORMAT}; ` +
      "use the version of kaas that wrote the folder",
  );
}

/** A version counts even if the checksum is wrong: restoring the file would relabel the volume with our own version. */
function legibleVersion(bytes: Uint8Array): z.infer<typeof versioned> | null {
  try {
    return versioned.parse(JSON.parse(new TextDecoder().decode(bytes)));
  } catch {
    return null;
  }
}
