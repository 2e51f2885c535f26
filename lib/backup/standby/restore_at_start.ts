/**
 * A restore in front of the brokers' start, as in an init container. Every pod runs it at every start, so it acts only
 * on a data folder that no broker has used. Dedicated controllers may be running there already: they leave when they
 * see the restore's marker, and are restarted.
 */

import { sleep, until } from "../../base/clock.ts";
import { CommandFailure } from "../../base/command_errors.ts";
import { watchControllers } from "../../cluster/controller/create_controller.ts";
import { brokersFolder } from "../../cluster/membership/membership.ts";
import { ignoreDiskError } from "../../volume/disk/disk.ts";
import { makeDurableFolder } from "../../volume/disk/durable_folder.ts";
import { exists } from "../../volume/disk/exists.ts";
import { listIfExists } from "../../volume/disk/list_if_exists.ts";
import { CLUSTER_FOLDER, clusterFolderOf, DELETED_FOLDER, UNFINISHED_RESTORE } from "../../volume/layout.ts";
import { ownNames } from "../../volume/own_entries.ts";
import { findBackups } from "../catalog.ts";
import { StoreWork } from "../store_work.ts";
import { drill, type PromotionOptions, type PromotionReport, restore } from "./promotion.ts";
import { standbyStateFile } from "./standby_state.ts";

type DataFolder = Pick<PromotionOptions, "disk" | "clock" | "dataFolder">;

const POLL = { intervalMs: 500 };
/** A controller that checked for the restore marker just before its creation shows up on the volume in this time. */
const CONTROLLER_START_MS = 2000;
/** The session timeout to assume for a controller whose lease file cannot be read. */
const SESSION_MS = 10_000;

/**
 * Node 0 restores, and the other nodes wait for that. Resolves to null if this call has restored nothing.
 * @throws the errors of {@link restore}
 */
export async function restoreAtStart(
  options: PromotionOptions,
  { url, nodeId, isDrill }: { readonly url: string; readonly nodeId: number; readonly isDrill: boolean },
): Promise<PromotionReport | null> {
  const { disk, clock, id, dataFolder } = options;
  // There is no prompt here, so confirm everything except stopping a live site: a second installation must never stop
  // the first.
  const run = () =>
    isDrill ? drill(options, dataFolder, url) : restore({ confirmed: "all but stopping a site", ...options }, url);
  if (nodeId !== 0) await until(clock, async () => await stateOf(options) === "used", POLL);
  if (await stateOf(options) === "used") return null;
  if (await isInterrupted(options)) return await run();
  // Check the URL before creating the marker, which makes the controllers exit.
  await findBackups(new StoreWork(options, options.access), url, id);
  // Check again, since a broker may have started meanwhile. Once the marker exists, kaas's other files may be removed.
  if (await stateOf(options) === "used") return null;
  await makeDurableFolder(disk, `${dataFolder}/${UNFINISHED_RESTORE}`);
  await sleep(clock, CONTROLLER_START_MS);
  const controllers = watchControllers({ disk, clock, dataFolder, durationMs: SESSION_MS });
  await until(
    clock,
    () => controllers.observe().then(() => controllers.observations().every(({ alive }) => !alive)),
    POLL,
  );
  if (await hasBrokers(options)) {
    await disk.remove(`${dataFolder}/${UNFINISHED_RESTORE}`);
    throw new CommandFailure(`a broker has started on ${dataFolder}`);
  }
  if ((await disk.list(dataFolder)).some(({ name }) => name === CLUSTER_FOLDER)) {
    await disk.remove(clusterFolderOf(dataFolder), { recursive: true });
  }
  return await run();
}

/**
 * For a dedicated controller: resolves to true when a restore begins, and to false once the data folder is in use,
 * which rules a restore out.
 */
export async function restoreBegins(folder: DataFolder): Promise<boolean> {
  for (;;) {
    const state = await stateOf(folder).catch(ignoreDiskError);
    if (state === "restoring" || state === "used") return state === "restoring";
    await sleep(folder.clock, POLL.intervalMs);
  }
}

async function stateOf(folder: DataFolder): Promise<"unused" | "restoring" | "used"> {
  const { disk, dataFolder } = folder;
  const namesIn = async (path: string) => (await listIfExists(disk, path)).map(({ name }) => name);
  const wasRestored = (await namesIn(clusterFolderOf(dataFolder))).includes("generation.json");
  const names = await ownNames(disk, dataFolder);
  if (await hasBrokers(folder)) return "used";
  if (names.includes(UNFINISHED_RESTORE) || await isInterrupted(folder)) return "restoring";
  const hasData = names.some((name) => name !== CLUSTER_FOLDER && name !== DELETED_FOLDER) ||
    (await namesIn(`${dataFolder}/${DELETED_FOLDER}`)).length > 0;
  return hasData || wasRestored ? "used" : "unused";
}

/** Returns whether a restore has begun to take the repository over. */
async function isInterrupted(folder: DataFolder): Promise<boolean> {
  const file = standbyStateFile(folder);
  return await exists(folder.disk, file.path) && (await file.read()).value?.isRestore === true;
}

async function hasBrokers({ disk, dataFolder }: DataFolder): Promise<boolean> {
  return (await listIfExists(disk, brokersFolder(dataFolder))).length > 0;
}
