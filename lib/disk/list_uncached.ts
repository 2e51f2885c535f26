import { isTemporaryName } from "../partition_state.ts";
import { temporaryName } from "./atomic_replace.ts";
import { type Disk, DiskError, type Entry } from "./disk.ts";

const LOOK = "look";

/**
 * What is in a folder on the volume now, whoever changed it a moment ago. Network file systems answer a plain
 * {@link Disk.list} from memory for up to a minute, but ask again after a change of one's own: an empty file comes and goes.
 * @throws {DiskError} `"not-found"` when there is no such folder
 */
export async function listUncached(disk: Disk, folder: string): Promise<Entry[]> {
  const change = temporaryName(disk, LOOK);
  await (await disk.open(`${folder}/${change}`, "create")).close();
  await removeIfThere(disk, `${folder}/${change}`);
  const entries = await disk.list(folder);
  // Of a process that died in between; one that is alive has no more use for it either.
  const isLook = ({ name }: Entry) => name.startsWith(`.${LOOK}.`) && isTemporaryName(name);
  for (const { name } of entries.filter(isLook)) await removeIfThere(disk, `${folder}/${name}`);
  return entries.filter((entry) => !isLook(entry));
}

async function removeIfThere(disk: Disk, path: string): Promise<void> {
  try {
    await disk.remove(path);
  } catch (error) {
    if (!(error instanceof DiskError) || error.kind !== "not-found") throw error;
  }
}
