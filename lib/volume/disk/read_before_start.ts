/** Reads a file that is usually missing, before a process has started its disk threads. */

import type { ReadOnlyDisk } from "./disk.ts";
import { exists } from "./exists.ts";
import type { Content, JsonFile } from "./json_file.ts";

/**
 * Resolves to null if neither the file nor its copy exists. Reading a missing file would list its folder, which could
 * block the main thread.
 * @throws {DiskError}
 */
export async function readBeforeStart<T>(disk: ReadOnlyDisk, file: JsonFile<T>): Promise<Content<T> | null> {
  const isPresent = (await Promise.all(file.paths.map((path) => exists(disk, path)))).includes(true);
  return isPresent ? await file.read() : null;
}
