/**
 * Finds the names that a volume cannot hold. Windows, and SMB or FAT volumes on any system, drop a dot at the end of a
 * name and reserve the names of devices. Some encrypted volumes allow only short names.
 */

import { type Disk, DiskError, isHung } from "./disk.ts";

const DOUBTFUL = /\.$|^(con|prn|aux|nul|com\d|lpt\d)(\.|$)|^.{100}/i;

/** Returns whether some volumes refuse this name, or take it for another. */
export function isDoubtfulName(name: string): boolean {
  return DOUBTFUL.test(name);
}

/**
 * Returns those of `names` that cannot be folders side by side, each under exactly its own name. Tries only the names
 * that are doubtful, or that differ from another only in case.
 * @param scratch a path on the volume, at which a folder is created and removed again
 * @throws {DiskError}
 */
export async function unfitNames(disk: Disk, scratch: string, names: readonly string[]): Promise<string[]> {
  const alike = Map.groupBy(names, (name) => name.toLowerCase());
  const isTried = (name: string) => isDoubtfulName(name) || alike.get(name.toLowerCase())!.length > 1;
  // A name with a separator would lead out of the scratch folder.
  const tried = names.filter((name) => isTried(name) && !/[/\\]/.test(name));
  if (tried.length === 0) return [];
  await disk.makeFolder(scratch);
  try {
    for (const name of tried) {
      // Each system has errors of its own for such names.
      await disk.makeFolder(`${scratch}/${name}`, { parents: false }).catch((error) => {
        if (!(error instanceof DiskError) || error.kind === "no-space" || isHung(error)) throw error;
      });
    }
    const listed = new Set((await disk.list(scratch)).map(({ name }) => name));
    return tried.filter((name) => !listed.has(name));
  } finally {
    await disk.remove(scratch, { recursive: true });
  }
}

/** Says why a topic cannot exist on this volume. */
export function unfitNameText(name: string): string {
  return `the volume cannot hold a folder named ${name}: it may ignore case or a final dot, reserve the name, or limit its length`;
}
