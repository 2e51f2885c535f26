/**
 * Tells kaas's entries in a data folder from those of other programs, which kaas must neither fail on nor remove.
 * Whatever walks or empties a data folder starts from {@link ownEntries}.
 *
 * Invariant: a folder that the assignment names is a topic, even if it cannot be read. Its errors reach the caller, so
 * that it is never taken for deleted.
 */

import { mapLimited } from "../base/async/map_limited.ts";
import { CommandFailure } from "../base/command_errors.ts";
import { type Disk, DiskError, type Entry, ignoreGone, type ReadOnlyDisk } from "./disk/disk.ts";
import { JsonFile } from "./disk/json_file.ts";
import { listIfExists } from "./disk/list_if_exists.ts";
import { clusterPath, DELETED_FOLDER, FOLDER_IDENTITY, HOME_NAMES, isReservedName, TOPIC_ID_NAME } from "./layout.ts";

const READ_AT_ONCE = 16;
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;

/**
 * Returns kaas's entries in any data folder, sorted by name.
 * @param listed the folder's entries; by default they are read, and a missing folder has none
 * @throws {DiskError}
 */
export async function ownEntries(disk: ReadOnlyDisk, dataFolder: string, listed?: readonly Entry[]): Promise<Entry[]> {
  const entries = listed ?? await listIfExists(disk, dataFolder);
  // An additional data folder names its topics by their ids.
  const isHome = entries.some(({ name }) => HOME_NAMES.includes(name));
  const isAdditional = !isHome && entries.some(({ name }) => name === FOLDER_IDENTITY);
  let assigned: Promise<ReadonlyMap<string, string> | null> | undefined;
  const assignedIds = () => assigned ??= assignedTopics(disk, dataFolder);
  let deleted: Promise<ReadonlySet<string>> | undefined;
  const deletedIds = () => deleted ??= listIfExists(disk, `${dataFolder}/${DELETED_FOLDER}`).then(idsOfDeleted);
  const areOwn = await mapLimited(entries, READ_AT_ONCE, async ({ name, isFolder }) => {
    if (isReservedName(name)) return true;
    if (!isFolder) return false;
    const inside = await disk.list(`${dataFolder}/${name}`).catch((error) =>
      isDenied(error) ? null : ignoreGone(error)
    );
    if (isAdditional && UUID.test(name) && inside) return inside.every((entry) => /^\d+$/.test(entry.name));
    const topicIds = await assignedIds();
    if (topicIds?.has(name)) return true;
    if (!inside?.some((entry) => entry.name.startsWith(TOPIC_ID_NAME))) return topicIds === null && inside === null;
    // A copy of a topic's folder, or a link to it, belongs to whoever has made it.
    const idOf = ({ topicId }: Record<string, unknown>) => String(topicId);
    const { value: topicId } = await new JsonFile(disk, `${dataFolder}/${name}/${TOPIC_ID_NAME}`, idOf).read();
    const hasOriginal = entries.some((entry) => topicIds?.get(entry.name) === topicId);
    return topicId === undefined ||
      !(hasOriginal || (await deletedIds()).has(topicId));
  });
  return entries.filter((_, at) => areOwn[at]);
}

/** Returns the ids of the topics among the entries of `.deleted`. */
export function idsOfDeleted(entries: readonly Entry[]): Set<string> {
  return new Set(entries.flatMap(({ name }) => /(?<!^\.new)-(.{36})$/.exec(name)?.[1] ?? []));
}

/** Returns the names of {@link ownEntries}. @throws {DiskError} */
export async function ownNames(disk: ReadOnlyDisk, dataFolder: string): Promise<string[]> {
  return (await ownEntries(disk, dataFolder)).map(({ name }) => name);
}

/** Returns the names of the topics' folders, also of those that were set aside. @throws {DiskError} */
export async function topicFolders(disk: ReadOnlyDisk, dataFolder: string): Promise<string[]> {
  return (await ownNames(disk, dataFolder)).filter((name) => !isReservedName(name));
}

/** Returns whether `error`, from a use of the entry `name`, shows that it is another user's. @throws {DiskError} */
export async function showsForeign(
  disk: ReadOnlyDisk,
  dataFolder: string,
  name: string,
  error: unknown,
): Promise<boolean> {
  return isDenied(error) && (await assignedTopics(disk, dataFolder))?.has(name) === false;
}

/** Checks that nothing has the names of topics that are about to be written. @throws {CommandFailure} @throws {DiskError} */
export async function refuseTakenNames(disk: ReadOnlyDisk, dataFolder: string, names: Iterable<string>): Promise<void> {
  const wanted = new Set(Array.from(names, (name) => name.toLowerCase()));
  const taken = (await listIfExists(disk, dataFolder)).find(({ name }) => wanted.has(name.toLowerCase()));
  if (taken) throw new CommandFailure(`${dataFolder}/${taken.name} has the name of a topic; move it away`);
}

/**
 * Durably removes these of a data folder's own entries. After a crash, {@link ownEntries} has all that is left of them.
 * @throws {DiskError}
 */
export async function removeOwnEntries(disk: Disk, dataFolder: string, names: readonly string[]): Promise<void> {
  if (names.length === 0) return;
  const deleted = `${dataFolder}/${DELETED_FOLDER}`;
  // A half-removed topic may lack its id, so it must not stay under its name.
  await disk.remove(deleted, { recursive: true }).catch(ignoreGone);
  await disk.makeFolder(deleted, { parents: false });
  await disk.syncFolder(dataFolder);
  for (const name of names) if (!isReservedName(name)) await disk.rename(`${dataFolder}/${name}`, `${deleted}/${name}`);
  await disk.syncFolder(deleted);
  await disk.syncFolder(dataFolder);
  for (const name of new Set([...names.filter(isReservedName), DELETED_FOLDER])) {
    await disk.remove(`${dataFolder}/${name}`, { recursive: true });
  }
  await disk.syncFolder(dataFolder);
}

/** Returns the assigned topics' ids by name; null if the assignment is damaged, so that any folder may be a topic. */
async function assignedTopics(disk: ReadOnlyDisk, dataFolder: string): Promise<ReadonlyMap<string, string> | null> {
  const idsIn = ({ topics }: Record<string, unknown>) =>
    new Map((topics as { name: string; topicId: string }[]).map(({ name, topicId }) => [name, topicId]));
  const { kind, value } = await new JsonFile(disk, clusterPath(dataFolder, "assignment.json"), idsIn).read();
  return kind === "damaged" ? null : value ?? new Map();
}

function isDenied(error: unknown): boolean {
  return error instanceof DiskError && error.kind === "permission";
}
