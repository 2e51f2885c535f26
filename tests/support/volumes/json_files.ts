/** Reads and writes the JSON files of a volume directly, bypassing locks and fencing. */

import type { Disk } from "../../../lib/volume/disk/disk.ts";
import { JsonFile, unfenced } from "../../../lib/volume/disk/json_file.ts";

/** Returns null if the file is missing. @throws {DamagedFileError} */
export function readJson<T>(disk: Disk, path: string, parse: (json: unknown) => T): Promise<T | null> {
  return new JsonFile(disk, path, parse).readOrThrow();
}

export function replaceJson(disk: Disk, path: string, value: object): Promise<void> {
  return new JsonFile<object>(disk, path, Object).write(unfenced(disk), value);
}

/** Parses the text of a file, and leaves out its checksum. */
export function parseUnchecked(text: string): ReturnType<typeof JSON.parse> {
  const { crc32: _, ...json } = JSON.parse(text);
  return json;
}
