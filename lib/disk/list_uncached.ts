import { isTemporaryName } from "../partition_state.ts";
import { temporaryName } from "./atomic_replace.ts";
import { type Disk, type Entry, ignoreNotFound } from "./disk.ts";

const LOOK = "look";

/** Whether a read may be answered from a network volume's cache, or has to see what other machines did. */
export type Freshness = "cached" | "current";

/**
 * Lists a folder, including recent changes by other machines. Network file systems serve {@link Disk.list} from a cache
 * for up to a minute, but a local change invalidates it. So this first creates and removes an empty file.
 * @throws {DiskError} `"not-found"` if the folder does not exist
 */
export async function listUncached(disk: Disk, folder: string): Promise<Entry[]> {
  const change = temporaryName(disk, LOOK);
  await (await disk.open(`${folder}/${change}`, "create")).close();
  await disk.remove(`${folder}/${change}`).catch(ignoreNotFound);
  const entries = await disk.list(folder);
  // Remove such files left by crashed processes. A live process no longer needs its file either.
  const isLook = ({ name }: Entry) => name.startsWith(`.${LOOK}.`) && isTemporaryName(name);
  for (const { name } of entries.filter(isLook)) await disk.remove(`${folder}/${name}`).catch(ignoreNotFound);
  return entries.filter((entry) => !isLook(entry));
}
