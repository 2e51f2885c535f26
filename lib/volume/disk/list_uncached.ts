import { isTemporaryName } from "../../partition_state.ts";
import { temporaryName } from "./atomic_replace.ts";
import { type Disk, DiskError, type Entry, ignoreNotFound } from "./disk.ts";

const PROBE = "probe";
const ATTEMPTS = 10;

/** Whether a read may be answered from a network volume's cache, or has to see what other machines did. */
export type Freshness = "cached" | "current";

/**
 * Lists a folder, including recent changes by other machines. Network file systems serve {@link Disk.list} from a cache
 * for up to a minute, but a local change invalidates it. So this creates a temporary probe file.
 * @throws {DiskError} `"not-found"` if the folder does not exist
 */
export async function listUncached(disk: Disk, folder: string): Promise<Entry[]> {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const probe = temporaryName(disk, PROBE);
    await (await disk.open(`${folder}/${probe}`, "create")).close();
    const entries = await disk.list(folder).finally(() => disk.remove(`${folder}/${probe}`).catch(ignoreNotFound));
    // Remove probe files left by crashes. Removing that of a live process does no harm.
    for (const { name } of entries.filter(isProbe)) {
      if (name !== probe) await disk.remove(`${folder}/${name}`).catch(ignoreNotFound);
    }
    // Retry if empty: another process removed the probe file, or Deno 2.6 reported an unreadable folder as empty.
    if (entries.length > 0) return entries.filter((entry) => !isProbe(entry));
  }
  throw new DiskError("io", "list", folder);
}

/** Matches files only: a topic may have a name that looks like a probe file. */
function isProbe({ name, isFolder }: Entry): boolean {
  return !isFolder && name.startsWith(`.${PROBE}.`) && isTemporaryName(name);
}
