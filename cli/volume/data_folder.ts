/** Opens a data folder for admin commands. */

import { resolve } from "node:path";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { errorText } from "../../lib/base/observability/logger.ts";
import { DiskError } from "../../lib/volume/disk/disk.ts";
import { keepOwnerOf, realDisk } from "../../lib/volume/disk/real_disk.ts";
import { clusterFolderOf } from "../../lib/volume/layout.ts";
import { requireKnownFormat, UnknownFormatError } from "../../lib/volume/state/format_version.ts";
import type { CommandContext } from "../command_context.ts";
import { defaultDataFolder } from "./default_folder.ts";

/** Returns the folder that `--data` or the environment names, after {@link checkFormat}. @throws {CommandFailure} */
export async function dataFolderOf(
  { environment }: Pick<CommandContext, "environment">,
  { data }: { readonly data?: string },
): Promise<string> {
  const folder = data ?? (environment.KAAS_DATA || await defaultDataFolder());
  await checkFormat(folder);
  return folder;
}

/** Like {@link dataFolderOf}, for a command that needs an existing cluster. @throws {CommandFailure} */
export async function usedDataFolderOf(...args: Parameters<typeof dataFolderOf>): Promise<string> {
  const folder = await dataFolderOf(...args);
  if (await Deno.stat(clusterFolderOf(folder)).catch((error) => error) instanceof Deno.errors.NotFound) {
    throw new CommandFailure(
      `there is no cluster in ${resolve(folder)}; name the brokers' data folder with --data DIR`,
    );
  }
  return folder;
}

/**
 * Refuses a data folder that this version cannot read. Also makes the files that this command creates from now on belong to the
 * brokers' user.
 * @throws {CommandFailure}
 */
export async function checkFormat(dataFolder: string): Promise<void> {
  try {
    await requireKnownFormat(realDisk, dataFolder);
    await keepOwnerOf(dataFolder);
  } catch (error) {
    if (!(error instanceof UnknownFormatError || error instanceof DiskError)) throw error;
    throw new CommandFailure(errorText(error, { forPeople: true }));
  }
}

/** Resolves to the volume's state, which may take a session timeout. @throws {CommandFailure} if a broker is running */
export async function requireStopped(dataFolder: string) {
  const { readVolume } = await import("../../lib/admin/operations/volume.ts");
  const volume = await readVolume(dataFolder, { watch: true });
  if (volume.brokers.some(({ state }) => state === "up")) {
    throw new CommandFailure("a broker is running: stop all brokers first");
  }
  return volume;
}
