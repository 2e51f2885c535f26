/** `kaas admin downgrade`: returns a data folder to the format of 0.1.0. */

import { Command } from "@commander-js/extra-typings";
import { CommandFailure } from "../../lib/base/command_errors.ts";
import { silentLogger } from "../../lib/base/observability/logger.ts";
import { AssignmentFile } from "../../lib/cluster/membership/assignment_file.ts";
import { setFormat } from "../../lib/cluster/membership/format_upgrade.ts";
import { DataFolders } from "../../lib/cluster/topics/data_folders.ts";
import { WAL_FOLDER } from "../../lib/partition_state.ts";
import { hasWalFiles } from "../../lib/storage/wal/wal_folder.ts";
import { unfenced } from "../../lib/volume/disk/json_file.ts";
import { listIfExists } from "../../lib/volume/disk/list_if_exists.ts";
import { realDisk } from "../../lib/volume/disk/real_disk.ts";
import { FORMAT_VERSION } from "../../lib/volume/state/format_version.ts";
import type { CommandContext } from "../command_context.ts";
import { requireStopped, usedDataFolderOf } from "./data_folder.ts";

export function downgradeCommand(context: CommandContext) {
  return new Command("downgrade")
    .description("Let kaas 0.1.0 use a data folder again. All brokers must have been stopped cleanly.")
    .option("--data <DIR>", "data folder (default: ./data; environment: KAAS_DATA)")
    .action(async (options) => {
      const data = await usedDataFolderOf(context, options);
      const { assignment } = await requireStopped(data);
      const folders = await DataFolders.known(realDisk, data, silentLogger);
      for (const path of folders.paths) {
        if (!await folders.isUsable(path)) throw new CommandFailure(`the data folder ${path} is not available`);
        await refuseWalFiles(path);
      }
      // Version 0.1.0 reads no delta.
      if (assignment !== null) {
        await new AssignmentFile(realDisk, `${data}/__cluster`).write(unfenced(realDisk), assignment);
      }
      if (!await setFormat(realDisk, data, FORMAT_VERSION)) throw new CommandFailure(`${data} has no cluster.json`);
      context.terminal.out(`${data} has format ${FORMAT_VERSION} now.\n`);
    });
}

async function refuseWalFiles(dataFolder: string): Promise<void> {
  for (const { name, isFolder } of await listIfExists(realDisk, `${dataFolder}/${WAL_FOLDER}`)) {
    const folder = `${dataFolder}/${WAL_FOLDER}/${name}`;
    if (isFolder && await hasWalFiles(realDisk, folder)) {
      throw new CommandFailure(
        `${folder} has records that 0.1.0 would lose: run a broker of this version until it is healthy, and stop it`,
      );
    }
  }
}
